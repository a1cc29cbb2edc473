/**
 * Writes the data directory for the sole member of a new cluster epoch: the complete state, an
 * empty log that follows it, and a new member ID.
 */

import type { History } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import type { Index } from '../../model/ids.js';
import { RESTORE_BATCH_BYTES } from '../../model/limits.js';
import type {
  CheckpointMeta,
  CheckpointRow,
  Configuration,
  ConfiguredMember,
  MembershipAct,
  SnapshotMeta,
} from '../../model/raft-log.js';
import type { Tree } from '../../state/state-machine.js';
import { StoredDigest } from '../../state/stored-digest.js';
import type { CheckpointStore } from '../../storage/checkpoint-store.js';
import { type Identity, mintMemberId } from '../../storage/identity.js';
import { createCryptoRandom, openStorage } from '../../storage/open.js';
import type { Reached, Survivor } from './survivor.js';

export interface NextHistory {
  readonly history: History;
  /** The first log index of the new epoch. */
  readonly index: Index;
  /** The actor and time of the recovery, for the audit log. */
  readonly who: string;
  readonly nowMs: number;
}

/** A checkpoint as read from storage. */
export interface StoredState {
  readonly meta: CheckpointMeta;
  readonly rows: AsyncIterable<readonly CheckpointRow[]>;
}

const MARK_PARTS = 4;
const SLICE_ROWS = 1_000;
/**
 * Audit log text is limited in length. Only the reason needs truncating, because names are short.
 */
const WHY_LENGTH_MAX = 250;

export async function writeNextHistory(
  directory: string,
  { holding, opened }: Survivor,
  { tree, time }: Reached,
  { history, index, who, nowMs }: NextHistory,
): Promise<void> {
  const { name, configuration, last } = holding;
  const self = createSelf(name, configuration, ({ id }) => id === holding.memberId);
  const lost = configuration.voters.map((voter) => voter.name).join(', ');
  const reason = `a majority of ${lost} was lost`;
  const act = {
    action: 'recover',
    subject: `generation ${history.generation}`,
    actor: who,
    reason,
  } as const;
  const alone = aloneAfter(configuration, self, act);
  tree.reconfigure(alone, { revision: index, term: last.term, time: nowMs });
  const snapshot = { index, term: last.term, configuration: alone };
  await saveChanges(opened.checkpoints, tree, { snapshot, time, digest: tree.digest() });
  await beginHistory(directory, { history, self }, (await opened.checkpoints.load())!);
}

/**
 * Generates a random nonce that distinguishes two cluster epochs recovered from the same
 * predecessor.
 */
export function drawMark(): string {
  const random = createCryptoRandom();
  const parts = Array.from({ length: MARK_PARTS }, () => random.below(0x10000));
  return parts.map((part) => part.toString(16).padStart(4, '0')).join('');
}

/**
 * Creates this member's configuration entry with a new ID. If its address is unknown, a placeholder
 * is used until it announces the real one at startup.
 */
export function createSelf(
  name: string,
  { voters, learners }: Configuration,
  wasSelf: (member: ConfiguredMember) => boolean,
): ConfiguredMember {
  const known = [...voters, ...learners].find(wasSelf);
  const peerAddress = known?.peerAddress ?? '127.0.0.1:8656';
  return { id: mintMemberId(createCryptoRandom()), name, peerAddress };
}

/**
 * Returns a configuration with `self` as the only member. The other members are dropped and may
 * join again.
 */
export function aloneAfter(
  configuration: Configuration,
  self: ConfiguredMember,
  act: MembershipAct | undefined,
): Configuration {
  const { act: _, barred: before, ...lasting } = configuration;
  const barred = before?.filter((name) => name !== self.name) ?? [];
  return {
    ...lasting,
    voters: [self],
    learners: [],
    ...(barred.length > 0 && { barred }),
    ...(act && { act: { ...act, reason: act.reason.slice(0, WHY_LENGTH_MAX) } }),
  };
}

/**
 * Saves the tree's unsaved changes to the checkpoint store. `digest` must cover the entire stored
 * state after the save.
 */
export async function saveChanges(
  checkpoints: CheckpointStore,
  tree: Tree,
  at: Pick<CheckpointMeta, 'snapshot' | 'time' | 'digest'>,
): Promise<void> {
  const dirty = tree.takeDirty();
  const changes = (function* () {
    for (let slice = dirty.next(SLICE_ROWS); slice; slice = dirty.next(SLICE_ROWS))
      yield {
        puts: slice.puts.map(({ key, value }) => [key, value] as const),
        deletes: slice.deletes,
      };
  })();
  await checkpoints.save({ ...at, formatVersion: tree.version }, changes);
}

/**
 * Creates a data directory from a stored state. `advanceState` may modify and save the state, and
 * returns the snapshot that the new log follows.
 */
export async function beginHistory(
  directory: string,
  { history, self }: { readonly history: History; readonly self: ConfiguredMember },
  stored: StoredState,
  goOn: (checkpoints: CheckpointStore) => Promise<SnapshotMeta> = async () => stored.meta.snapshot,
): Promise<void> {
  const founders = { voters: [self], learners: [] };
  const identity: Identity = { memberId: self.id, history, founders, boot: 1, name: self.name };
  const storage = await openStorage(directory);
  try {
    await storage.writeIdentity(identity);
    const { log, checkpoints } = await storage.openLog();
    await copyRows(checkpoints, stored);
    const snapshot = await goOn(checkpoints);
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
  const arriving = await checkpoints.beginInstall(meta);
  let written = Promise.resolve();
  for await (const batch of inBatches(rows)) {
    for (const [key, value] of batch) digest.add(key, value);
    await written;
    written = arriving.add(batch);
    // Avoid an unhandled rejection: the promise is awaited only after the next batch is read.
    written.catch(() => {});
  }
  await written;
  if (digest.text() !== meta.digest)
    throw new RollcallError('CORRUPT', 'the rows do not match the digest of their checkpoint');
  await arriving.finish();
  await arriving.switchTo();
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
