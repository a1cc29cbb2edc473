/**
 * Startup recovery: loads the checkpoint, verifies its digest, and opens the log that follows it. A
 * damaged checkpoint or log is never served or repaired by guessing. It is set aside, and the
 * member starts in quarantine with whatever is intact, possibly nothing. A member that may have
 * lost a vote does not start at all.
 */

import { getRequiredVersion } from '../../../common/codec/command.js';
import { decodeConfiguration } from '../../../common/codec/log-batch.js';
import type { Logger } from '../../../common/lib/environment.js';
import {
  assertConfigurationReadable,
  newerVersionError,
} from '../../../common/model/cluster-version.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { Revision } from '../../../common/model/id-types.js';
import type { CheckpointRow, LogBatch, SnapshotMeta } from '../../../common/model/raft-log.js';
import type { EventHistoryOptions } from '../../state/event-history.js';
import { Tree, type TreeLoader } from '../../state/state-machine.js';
import type { RowDigest } from '../../storage/checkpoint-store.js';
import type { MemberStorage, OpenedLog } from '../../storage/open-storage.js';
import { StateDamage } from '../../storage/state-database.js';
import type { RecoveredLog } from '../../storage/wal.js';
import type { Tuning } from '../tuning-parameters.js';

interface RecoveryDeps {
  readonly storage: Pick<MemberStorage, 'openLog' | 'startOver'>;
  readonly tuning: Tuning;
  readonly logger: Logger;
}

interface RecoveredState {
  readonly meta: SnapshotMeta;
  readonly time: number;
  readonly tree: Tree;
}

const LOST_VOTE_HINT =
  'remove this member from the cluster, empty its data directory, and add it as a new one; if the other members have no quorum, keep the directory and see `rollcall recover --help`';

/**
 * Recovers a member's state and log from disk. Rejects with CORRUPT if a vote may be lost, in which
 * case only a new member ID is safe. Rejects with NEWER_VERSION, without changing anything, if a
 * newer build wrote the data.
 */
export async function recoverMember(deps: RecoveryDeps) {
  const openedLog = await deps.storage.openLog();
  ensureSupportedVersion(openedLog, deps.tuning.maxSupportedVersion);
  ensureVoteIntact(openedLog.recovered);
  const loadedState = await loadState(openedLog, deps.tuning);
  const usableData =
    typeof loadedState === 'string'
      ? await discardAndReload(deps, loadedState)
      : { opened: openedLog, loaded: loadedState };
  const { log, recovered, checkpoints } = usableData.opened;
  logRecovery(deps.logger, recovered);
  /** If set, the reason why this member must not vote until it has refetched its state. */
  const quarantine = recovered.damage;
  return { log, recovered, checkpoints, state: usableData.loaded, quarantine };
}

/**
 * Throws NEWER_VERSION if the checkpoint or log on disk needs a newer build. Uncommitted entries
 * are checked too, because an entry is proposed only after all members have claimed support for its
 * version.
 */
export function ensureSupportedVersion(
  { recovered, checkpoint }: OpenedLog,
  maxSupportedVersion: number,
): void {
  const requiredVersion = checkpoint?.formatVersion ?? 0;
  if (requiredVersion > maxSupportedVersion)
    throw newerVersionError('the state on this disk', {
      needed: requiredVersion,
      known: maxSupportedVersion,
    });
  assertConfigurationReadable(recovered.base.configuration);
  for (const run of recovered.runs)
    if (run.kind === 'configuration') assertConfigurationReadable(decodeConfiguration(run.bytes)!);
    else ensureSupportedEntries(run, maxSupportedVersion);
}

function ensureSupportedEntries(
  { first, count, offsets, bytes }: LogBatch,
  maxSupportedVersion: number,
): void {
  // A no-op has no bytes.
  for (let i = 0; i < count && bytes.length > 0; i++) {
    const requiredVersion = getRequiredVersion(bytes, offsets[i]);
    if (requiredVersion > maxSupportedVersion)
      throw newerVersionError(`entry ${first + i} on this disk`, {
        needed: requiredVersion,
        known: maxSupportedVersion,
      });
  }
}

function ensureVoteIntact({ damage, hardStateIntact }: RecoveredLog): void {
  if (hardStateIntact) return;
  const reason = damage ?? 'the record of the last vote is missing';
  throw new RollcallError('CORRUPT', `${reason}; a vote may have been lost: ${LOST_VOTE_HINT}`);
}

function logRecovery(logger: Logger, { damage, cutBytes }: RecoveredLog): void {
  if (cutBytes > 0)
    logger.warn(
      { event: 'log.truncated', bytes: cutBytes },
      'truncated a torn write at the end of the log; it was never acknowledged',
    );
  if (damage !== undefined)
    logger.error(
      { event: 'quarantine.started', reason: damage },
      'quarantined: the damaged data was set aside, and this member will not vote or serve clients ' +
        'until it has refetched the state from the leader',
    );
}

async function discardAndReload(
  { storage, tuning }: RecoveryDeps,
  reason: string,
): Promise<{ readonly opened: OpenedLog; readonly loaded: RecoveredState }> {
  const openedLog = await storage.startOver(reason);
  const loadedState = await loadState(openedLog, tuning);
  if (typeof loadedState === 'string') throw new RollcallError('CORRUPT', loadedState);
  return { opened: openedLog, loaded: loadedState };
}

/** Loads the state from the checkpoint, or returns the reason why it is unusable. */
async function loadState(openedLog: OpenedLog, tuning: Tuning): Promise<RecoveredState | string> {
  if (openedLog.stateDamage !== undefined) return openedLog.stateDamage;
  try {
    return await readState(openedLog, tuning);
  } catch (error) {
    if (error instanceof StateDamage) return `the checkpoint cannot be read: ${error.message}`;
    throw error;
  }
}

export async function readState(
  openedLog: OpenedLog,
  tuning: Tuning,
): Promise<RecoveredState | string> {
  const { base } = openedLog.recovered;
  const storedCheckpoint = await openedLog.checkpoints.load();
  if (storedCheckpoint === undefined) {
    if (base.index === 0)
      return {
        meta: base,
        time: 0,
        tree: Tree.createForNewCluster(openedLog.firstVersion, tuning),
      };
    return 'the checkpoint that precedes the log is missing';
  }
  const { snapshot, digest, time } = storedCheckpoint.meta;
  if (base.index > snapshot.index)
    return 'there is a gap between the latest checkpoint and the start of the log';
  const treeLoader = new LoadingTree(snapshot.index, tuning);
  for await (const rows of storedCheckpoint.rows) treeLoader.add(rows);
  if (treeLoader.finish() !== digest || treeLoader.tree === undefined)
    return 'the checkpoint does not match its digest';
  return { meta: snapshot, time, tree: treeLoader.tree };
}

/**
 * Builds the state machine from checkpoint rows as they are read, and computes the digest for
 * verification. Used both for loading and for installing a checkpoint.
 */
export class LoadingTree implements RowDigest {
  readonly #loader: TreeLoader;
  /** Set by `finish`, unless the rows do not form a valid state. */
  tree: Tree | undefined;

  constructor(revision: Revision, options: EventHistoryOptions) {
    this.#loader = Tree.load(revision, options);
  }

  add(rows: readonly CheckpointRow[]): void {
    this.#loader.add(rows.map(([key, value]) => ({ key, value })));
  }

  /**
   * Completes the tree and returns its digest, or an empty string if the rows do not form a valid
   * state.
   */
  finish(): string {
    this.tree = this.#loader.finish();
    return this.tree?.digest() ?? '';
  }
}
