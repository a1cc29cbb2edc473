/**
 * Writes a member's typical on-disk state, and checks what the next start recovers from it. The
 * state has an identity, a vote, a checkpoint, and a log that starts before the checkpoint and
 * extends past it. Each start is classified, and the loaded data is compared with what was stored,
 * so that corruption cannot pass as intact.
 */

import { decodeCommand } from '../../../src/common/codec/command.js';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { isRollcallError } from '../../../src/common/model/errors.js';
import {
  asClusterId,
  asIndex,
  asMemberId,
  asRevision,
  asTerm,
} from '../../../src/common/model/id-types.js';
import type {
  Configuration,
  HardState,
  LogBatch,
  SnapshotMeta,
} from '../../../src/common/model/raft-log.js';
import { recoverMember } from '../../../src/server/member/replica/startup-recovery.js';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import type { Tree } from '../../../src/server/state/state-machine.js';
import type { MemberStorage } from '../../../src/server/storage/open-storage.js';
import { create, Driver, encodeEntry } from '../state/driver.js';
import { makeBatchFromEntries } from './wal-support.js';

export const MEMBER = asMemberId('0000000000000001');
export const CLUSTER = asClusterId('c'.repeat(32));
const INITIAL_CONFIGURATION = {
  voters: [{ id: MEMBER, name: 'r1', peerAddress: '127.0.0.1:1' }],
  learners: [],
};
const ENTRY_COUNT = 30;
const CHECKPOINT_INDEX = 20;
const TIME = 1_790_000_000_000;

/** Everything that was stored, and that a later start may therefore legitimately recover. */
export interface StoredHistory {
  /** The state digest after each log entry, by index. */
  readonly digests: readonly string[];
  readonly votes: readonly HardState[];
}

export interface StartResult {
  readonly kind: 'whole' | 'quarantine' | 'refused';
  /** Why the start did not find the data intact. */
  readonly reason: string;
  /** Describes corrupt data that was loaded undetected, or undefined if there was none. */
  readonly bad: string | undefined;
  /** The last log index that was recovered. */
  readonly index: number;
}

interface StoreOptions {
  /** Whether to trim the log, so that it starts after the checkpoint. */
  readonly trim: boolean;
  /** The initial members. They must include r1, the member being stored. */
  readonly initialConfiguration?: Configuration;
}

/** Writes a member's identity, log and checkpoint to `storage`, and then closes it. */
export async function storeMember(
  storage: MemberStorage,
  { trim, initialConfiguration = INITIAL_CONFIGURATION }: StoreOptions,
): Promise<StoredHistory> {
  await storage.writeIdentity({
    memberId: MEMBER,
    clusterEpoch: initialEpoch(CLUSTER),
    initialConfiguration,
    boot: 1,
  });
  const { log, checkpoints } = await storage.openLog();
  const driver = new Driver();
  const digests = [driver.tree.digest()];
  const votes: HardState[] = [];
  for (let index = 1; index <= ENTRY_COUNT; index++) {
    const path = `/n${index}`;
    driver.apply(create(path));
    digests.push(driver.tree.digest());
    const term = asTerm(1 + Math.floor(index / 8));
    const hardState = { term, votedFor: MEMBER, commitIndex: asIndex(index) };
    votes.push(hardState);
    await log.append({
      runs: [makeBatchFromEntries(index, [encodeEntry(create(path))], term)],
      hardState,
    });
    if (index !== CHECKPOINT_INDEX) continue;
    const snapshot = { index: asIndex(index), term, configuration: initialConfiguration };
    await saveCheckpoint(checkpoints, driver.tree, snapshot);
    if (trim) await log.trim(snapshot);
  }
  await storage.close();
  return { digests, votes };
}

async function saveCheckpoint(
  checkpoints: Awaited<ReturnType<MemberStorage['openLog']>>['checkpoints'],
  tree: Tree,
  snapshot: SnapshotMeta,
): Promise<void> {
  const dirty = tree.takeDirty();
  const slice = dirty.next(1_000)!;
  const puts = slice.puts.map(({ key, value }) => [key, value] as const);
  const meta = { formatVersion: 1, snapshot, time: TIME, digest: dirty.digest };
  await checkpoints.save(meta, [{ puts, deletes: slice.deletes }]);
}

/**
 * Runs a member's startup recovery and classifies the result. Rethrows any error that recovery must
 * never produce.
 */
export async function startMember(
  open: () => Promise<MemberStorage>,
  stored: StoredHistory,
): Promise<StartResult> {
  let storage: MemberStorage | undefined;
  try {
    storage = await open();
    return await recover(storage, stored);
  } catch (error) {
    if (!isRollcallError(error, 'CORRUPT') && !isRollcallError(error, 'WRONG_CLUSTER')) throw error;
    return { kind: 'refused', reason: error.message, bad: undefined, index: 0 };
  } finally {
    await storage?.close();
  }
}

async function recover(storage: MemberStorage, stored: StoredHistory): Promise<StartResult> {
  // An emptied directory becomes a new member, as it would through `takeIdentity` and cluster
  // bootstrap.
  if (storage.identity === undefined) {
    const memberId = asMemberId('0000000000000002');
    const identity = {
      memberId,
      clusterEpoch: initialEpoch(CLUSTER),
      initialConfiguration: INITIAL_CONFIGURATION,
      boot: 1,
    };
    await storage.writeIdentity(identity);
  }
  const logLines: string[] = [];
  const record = (fields: object, text: string) =>
    void logLines.push(`${text} ${JSON.stringify(fields)}`);
  const logger = { debug() {}, info() {}, warn: record, error: record };
  const { recovered, state, quarantine } = await recoverMember({
    storage,
    tuning: DEFAULT_TUNING,
    logger,
  });
  const { tree, meta } = state;
  const isCheckpointWrong = tree.digest() !== stored.digests[meta.index];
  const replayed = replay(tree, recovered.runs, meta.index);
  const isReplayWrong = tree.digest() !== stored.digests[tree.revision];
  // The last vote may be lost only if recovery truncated a torn tail. An earlier vote then applies.
  const votes = logLines.some((text) => text.includes('log.truncated'))
    ? stored.votes
    : stored.votes.slice(-1);
  const isKnownVote = votes.some(isSameVote(recovered.hardState));
  const bad = [
    isCheckpointWrong
      ? `the checkpoint at index ${meta.index} differs from the stored state`
      : undefined,
    isReplayWrong || !replayed
      ? `the entries up to index ${tree.revision} differ from the stored log`
      : undefined,
    isKnownVote
      ? undefined
      : `recovered a vote that was never stored: ${JSON.stringify(recovered.hardState)}`,
  ].find((text) => text !== undefined);
  const reason = quarantine ?? logLines.join('; ');
  return {
    kind: quarantine === undefined ? 'whole' : 'quarantine',
    reason,
    bad,
    index: tree.revision,
  };
}

function isSameVote(a: HardState): (b: HardState) => boolean {
  return (b) => a.term === b.term && a.votedFor === b.votedFor;
}

function replay(tree: Tree, runs: readonly LogBatch[], from: number): boolean {
  for (const { first, term, count, offsets, bytes } of runs) {
    for (let i = 0; i < count; i++) {
      if (first + i <= from) continue;
      const command = decodeCommand(bytes.subarray(offsets[i], offsets[i + 1]));
      if (command === undefined || first + i !== tree.revision + 1) return false;
      tree.apply(command, {
        revision: asRevision(first + i),
        term,
        time: TIME + 1_000 * (first + i),
      });
    }
  }
  return true;
}

export const LAST_INDEX = ENTRY_COUNT;
