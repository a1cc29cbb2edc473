/**
 * Writes the data directory for the sole member of a new cluster epoch: the complete state, an
 * empty log that follows it, and a new member ID.
 */

import type { ClusterEpoch } from '../../../common/model/cluster-epoch.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { Index } from '../../../common/model/id-types.js';
import type {
  CheckpointMeta,
  CheckpointRow,
  Configuration,
  ConfiguredMember,
  MembershipChange,
  SnapshotMeta,
} from '../../../common/model/raft-log.js';
import type { Tree } from '../../state/state-machine.js';
import { StoredDigest } from '../../state/stored-digest.js';
import type { CheckpointStore } from '../../storage/checkpoint-store.js';
import {
  type Exposure,
  generateMemberId,
  type Identity,
  inferExposure,
  listPeerAddresses,
} from '../../storage/member-identity.js';
import { createCryptoRandom, openStorage } from '../../storage/open-storage.js';
import { RESTORE_BATCH_BYTES } from '../limits.js';
import type { ReplayedState, Survivor } from './surviving-data-dir.js';

export interface NewEpochOptions {
  readonly clusterEpoch: ClusterEpoch;
  /** The first log index of the new epoch. */
  readonly index: Index;
  /** The user who performed the recovery, for the audit log. */
  readonly actor: string;
  /** Time of the recovery, in milliseconds since the Unix epoch. */
  readonly nowMs: number;
}

/** A checkpoint as read from storage. */
export interface StoredState {
  readonly meta: CheckpointMeta;
  readonly rows: AsyncIterable<readonly CheckpointRow[]>;
}

const NONCE_PARTS = 4;
const SLICE_ROWS = 1_000;
/**
 * Maximum length of the reason recorded in the audit log for a membership change. Longer reasons
 * are truncated.
 */
const REASON_LENGTH_MAX = 250;

export async function writeRecoveredDataDir(
  directory: string,
  { summary, opened, exposure }: Survivor,
  { tree, time }: ReplayedState,
  { clusterEpoch, index, actor, nowMs }: NewEpochOptions,
): Promise<void> {
  const { name, configuration, last } = summary;
  const self = createNewSelf(name, configuration, ({ id }) => id === summary.memberId);
  const voterNames = configuration.voters.map((voter) => voter.name).join(', ');
  const reason = `a majority of ${voterNames} was lost`;
  const change = {
    action: 'recover',
    subject: `generation ${clusterEpoch.generation}`,
    actor,
    reason,
  } as const;
  const singleMemberConfig = toSingleMemberConfiguration(configuration, self, change);
  tree.reconfigure(singleMemberConfig, { revision: index, term: last.term, time: nowMs });
  const snapshot = { index, term: last.term, configuration: singleMemberConfig };
  await saveChanges(opened.checkpoints, tree, { snapshot, time, digest: tree.digest() });
  const stored = (await opened.checkpoints.load())!;
  await initializeEpoch(directory, { clusterEpoch, self, exposure }, stored);
}

/**
 * Generates a random nonce that distinguishes two cluster epochs recovered from the same
 * predecessor.
 */
export function generateEpochNonce(): string {
  const random = createCryptoRandom();
  const parts = Array.from({ length: NONCE_PARTS }, () => random.below(0x10000));
  return parts.map((part) => part.toString(16).padStart(4, '0')).join('');
}

/**
 * Creates this member's configuration entry with a new ID. If its address is unknown, a placeholder
 * is used until it announces the real one at startup.
 */
export function createNewSelf(
  name: string,
  { voters, learners }: Configuration,
  wasSelf: (member: ConfiguredMember) => boolean,
): ConfiguredMember {
  const previousSelf = [...voters, ...learners].find(wasSelf);
  const peerAddress = previousSelf?.peerAddress ?? '127.0.0.1:8656';
  return { id: generateMemberId(createCryptoRandom()), name, peerAddress };
}

/**
 * Returns a configuration with `self` as the only member. The other members are dropped and may
 * join again.
 */
export function toSingleMemberConfiguration(
  configuration: Configuration,
  self: ConfiguredMember,
  change: MembershipChange | undefined,
): Configuration {
  const { change: _, barred: previouslyBarred, ...unchangedFields } = configuration;
  const barred = previouslyBarred?.filter((name) => name !== self.name) ?? [];
  return {
    ...unchangedFields,
    voters: [self],
    learners: [],
    ...(barred.length > 0 && { barred }),
    ...(change && { change: { ...change, reason: change.reason.slice(0, REASON_LENGTH_MAX) } }),
  };
}

/**
 * Saves the tree's unsaved changes to the checkpoint store. `digest` must cover the entire stored
 * state after the save.
 */
export async function saveChanges(
  checkpoints: CheckpointStore,
  tree: Tree,
  meta: Pick<CheckpointMeta, 'snapshot' | 'time' | 'digest'>,
): Promise<void> {
  const unsavedChanges = tree.takeDirty();
  const changes = (function* () {
    for (
      let slice = unsavedChanges.next(SLICE_ROWS);
      slice;
      slice = unsavedChanges.next(SLICE_ROWS)
    )
      yield {
        puts: slice.puts.map(({ key, value }) => [key, value] as const),
        deletes: slice.deletes,
      };
  })();
  await checkpoints.save({ ...meta, formatVersion: tree.version }, changes);
}

interface EpochIdentity {
  readonly clusterEpoch: ClusterEpoch;
  readonly self: ConfiguredMember;
  /** If undefined, it is inferred from the peer addresses of the stored state. */
  readonly exposure?: Exposure | undefined;
}

/**
 * Creates a data directory from a stored state. `advanceState` may modify and save the state, and
 * returns the snapshot that the new log follows.
 */
export async function initializeEpoch(
  directory: string,
  { clusterEpoch, self, exposure }: EpochIdentity,
  stored: StoredState,
  advanceState: (checkpoints: CheckpointStore) => Promise<SnapshotMeta> = async () =>
    stored.meta.snapshot,
): Promise<void> {
  const initialConfiguration = { voters: [self], learners: [] };
  const identity: Identity = {
    memberId: self.id,
    clusterEpoch,
    initialConfiguration,
    boot: 1,
    name: self.name,
    exposure: exposure ?? inferExposure(listPeerAddresses(stored.meta.snapshot.configuration)),
  };
  const storage = await openStorage(directory);
  try {
    await storage.writeIdentity(identity);
    const { log, checkpoints } = await storage.openLog();
    await copyRows(checkpoints, stored);
    const snapshot = await advanceState(checkpoints);
    const hardState = { term: snapshot.term, votedFor: undefined, commitIndex: snapshot.index };
    await log.append({ runs: [], hardState });
    await log.reset(snapshot, checkpoints.directory);
  } finally {
    await storage.close();
  }
}

/**
 * Copies the checkpoint rows and verifies their digest on the way. Corruption on the target disk is
 * detected when the member starts.
 */
async function copyRows(checkpoints: CheckpointStore, { meta, rows }: StoredState): Promise<void> {
  const digest = new StoredDigest();
  const install = await checkpoints.beginInstall(meta);
  let pendingWrite = Promise.resolve();
  for await (const batch of inBatches(rows)) {
    for (const [key, value] of batch) digest.add(key, value);
    await pendingWrite;
    pendingWrite = install.add(batch);
    // Avoid an unhandled rejection: the promise is awaited only after the next batch is read.
    pendingWrite.catch(() => {});
  }
  await pendingWrite;
  if (digest.toHex() !== meta.digest)
    throw new RollcallError('CORRUPT', 'the rows do not match the digest of their checkpoint');
  await install.finish();
  await install.switchTo();
}

/**
 * Groups rows into large batches. Each write wakes a thread, so a few large writes cost half as
 * much as many small ones.
 */
async function* inBatches(
  slices: AsyncIterable<readonly CheckpointRow[]>,
): AsyncGenerator<readonly CheckpointRow[]> {
  let rows: CheckpointRow[] = [];
  let bytes = 0;
  for await (const slice of slices) {
    for (const row of slice) {
      rows.push(row);
      bytes += row[1].length;
    }
    if (bytes < RESTORE_BATCH_BYTES) continue;
    yield rows;
    rows = [];
    bytes = 0;
  }
  yield rows;
}
