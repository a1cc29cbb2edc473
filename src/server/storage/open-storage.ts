/**
 * Opens a member's storage in the required order: first the directory lock, then the identity, and,
 * once the cluster is known, the log and checkpoints together. It then reconciles the log with the
 * checkpoint:
 *
 * - If the log lacks the checkpoint's last entry, it has lost synced writes. It restarts after the
 *   checkpoint, and the member does not vote.
 * - If there is a gap between the checkpoint and the first log entry, it is reported as corruption.
 * - If the checkpoint is unusable, the member starts with empty data and does not vote until it has
 *   caught up (quarantine).
 */

import { randomInt } from 'node:crypto';
import { assert } from '../../common/lib/assert.js';
import type { Clock, Disk, Random, Time } from '../../common/lib/environment.js';
import { makeDirectory, PRIVATE_DIR_MODE } from '../../common/lib/fs/directories.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { FIRST_VERSION } from '../../common/model/cluster-version.js';
import type { SnapshotMeta } from '../../common/model/raft-log.js';
import {
  type CheckpointMeta,
  type CheckpointStore,
  openCheckpointStore,
} from './checkpoint-store.js';
import { lockDirectory } from './data-dir-lock.js';
import { recoverInterruptedSwap } from './data-dir-swap.js';
import { createFileDisk } from './file-disk.js';
import { createLevelDatabases } from './level-state-database.js';
import {
  advanceBootNumber,
  type Identity,
  readIdentity,
  writeIdentity,
} from './member-identity.js';
import { StateDamage, type StateDatabases } from './state-database.js';
import { type LogStore, openWal, type RecoveredLog } from './wal.js';

export interface StorageOptions {
  readonly clock?: Clock;
  readonly onSync?: (ms: number) => void;
  readonly segmentBytes?: number;
  readonly allocateBytes?: number;
}

export interface MemoryStorageOptions extends StorageOptions {
  readonly disk: Disk;
  readonly databases: StateDatabases;
  readonly random: Random;
  readonly timer?: Pick<Time, 'after'>;
}

export interface OpenedLog {
  readonly log: LogStore;
  readonly recovered: RecoveredLog;
  readonly checkpoints: CheckpointStore;
  /**
   * Metadata of the checkpoint that `checkpoints.load` will return, or undefined if there is no
   * checkpoint.
   */
  readonly checkpoint: CheckpointMeta | undefined;
  /** The cluster version with which the cluster was created, before any log entry. */
  readonly firstVersion: number;
  /**
   * If set, the reason why the state cannot be restored from this disk. The member must then
   * install a snapshot before it applies any entry.
   */
  readonly stateDamage: string | undefined;
}

/**
 * Returns a cryptographically secure `Random`, for on-disk values that must be unique or
 * unforgeable.
 */
export function createCryptoRandom(): Random {
  return { below: (bound) => randomInt(bound) };
}

export async function openStorage(
  directory: string,
  options: StorageOptions = {},
): Promise<MemberStorage> {
  await makeDirectory(directory, PRIVATE_DIR_MODE);
  const lock = await lockDirectory(directory);
  try {
    await recoverInterruptedSwap(directory);
    const disk = createFileDisk(directory);
    const databases = createLevelDatabases(directory);
    const random = createCryptoRandom();
    const storageOptions = { ...options, disk, databases, random, timer: systemTime };
    return await MemberStorage.open(storageOptions, () => lock.release());
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/**
 * Opens storage on in-memory disks. The disks outlive the storage, so the next call finds whatever
 * a simulated crash left behind.
 */
export function openMemoryStorage(options: MemoryStorageOptions): Promise<MemberStorage> {
  return MemberStorage.open(options, async () => {});
}

export class MemberStorage {
  readonly #options: MemoryStorageOptions;
  readonly #release: () => Promise<void>;
  #identity: Identity | undefined;
  #opened: OpenedLog | undefined;

  static async open(
    options: MemoryStorageOptions,
    release: () => Promise<void>,
  ): Promise<MemberStorage> {
    const storedIdentity = await readIdentity(options.disk);
    const identity =
      storedIdentity && (await advanceBootNumber(options.disk, storedIdentity, options));
    return new MemberStorage(options, release, identity);
  }

  constructor(
    options: MemoryStorageOptions,
    release: () => Promise<void>,
    identity: Identity | undefined,
  ) {
    this.#options = options;
    this.#release = release;
    this.#identity = identity;
  }

  /**
   * The member's identity, with the number of the current boot. Undefined if the data directory is
   * empty.
   */
  get identity(): Identity | undefined {
    return this.#identity;
  }

  /**
   * Writes the identity and resolves when it is durable. Called once for an empty directory, and
   * again when the cluster ID is known.
   */
  async writeIdentity(identity: Identity): Promise<Identity> {
    const currentIdentity = this.#identity;
    assert(
      currentIdentity === undefined || currentIdentity.memberId === identity.memberId,
      'the member ID must not change',
    );
    await writeIdentity(this.#options.disk, identity);
    this.#identity = identity;
    return identity;
  }

  /**
   * Opens and recovers the log and the checkpoints. Call it only once, and only after the identity
   * includes its cluster.
   */
  async openLog(): Promise<OpenedLog> {
    const {
      memberId,
      clusterEpoch,
      initialConfiguration,
      version = FIRST_VERSION,
    } = this.#identity ?? {};
    assert(this.#opened === undefined, 'the log is already open');
    assert(
      memberId !== undefined && clusterEpoch !== undefined,
      'cannot open the log before the cluster is known',
    );
    const { disk, databases } = this.#options;
    const identity = {
      memberId,
      clusterId: clusterEpoch.clusterId,
      initialConfiguration: initialConfiguration!,
    };
    const openedWal = await openWal(disk, { ...this.#options, ...identity });
    try {
      const { checkpoint, startsOver } = openedWal.recovered;
      const checkpointResult = await openCheckpointStore(disk, databases, checkpoint);
      if (startsOver) {
        await checkpointResult.store.setAside();
        await openedWal.log.finishStartOver();
      }
      this.#opened = {
        ...(await reconcileLogAndCheckpoint(openedWal, checkpointResult)),
        firstVersion: version,
      };
      return this.#opened;
    } catch (error) {
      await openedWal.log.close();
      throw error;
    }
  }

  /**
   * Discards a corrupt state: renames the checkpoint and log files for diagnosis, and reopens both
   * empty. The intent is first recorded on disk (in the quarantine record), so the reset is
   * completed even after a crash.
   */
  async startOver(reason: string): Promise<OpenedLog> {
    const openedLog = this.#opened;
    assert(openedLog !== undefined, 'the log must be open before starting over');
    const { log, recovered: recoveredLog, checkpoints } = openedLog;
    const { hardStateIntact } = recoveredLog;
    await log.quarantine(recoveredLog.damage ?? reason, { hardStateIntact, startsOver: true });
    await log.close();
    await checkpoints.close();
    this.#opened = undefined;
    return this.openLog();
  }

  async close(): Promise<void> {
    await this.#opened?.log.close();
    await this.#opened?.checkpoints.close();
    await this.#release();
  }
}

async function reconcileLogAndCheckpoint(
  openedWal: { readonly log: LogStore; readonly recovered: RecoveredLog },
  checkpointResult: { readonly store: CheckpointStore; readonly damage: string | undefined },
): Promise<Omit<OpenedLog, 'firstVersion'>> {
  const { log, recovered: recoveredLog } = openedWal;
  const checkpoints = checkpointResult.store;
  const { meta: checkpoint, damage } = await readMeta(checkpoints);
  const index = checkpoint?.snapshot.index ?? 0;
  const stateDamage = checkpointResult.damage ?? damage;
  if (checkpoint === undefined || coversEntry(recoveredLog, checkpoint.snapshot)) {
    const gap = index < recoveredLog.base.index ? describeGap(index, recoveredLog.base) : undefined;
    return {
      log,
      recovered: recoveredLog,
      checkpoints,
      checkpoint,
      stateDamage: stateDamage ?? gap,
    };
  }
  const rebasedLog = await resetLogToCheckpoint(
    openedWal,
    checkpoint.snapshot,
    checkpoints.directory,
  );
  return { log, recovered: rebasedLog, checkpoints, checkpoint, stateDamage };
}

/**
 * Quarantines a log that lacks the checkpoint's last entry, and restarts it at the checkpoint. Only
 * synced entries are applied, so no crash explains this. Unless recovery found damage and salvaged
 * the hard state, the log has lost a tail of unknown length, which may have held a vote.
 */
async function resetLogToCheckpoint(
  openedWal: { readonly log: LogStore; readonly recovered: RecoveredLog },
  snapshotMeta: SnapshotMeta,
  checkpoint: string,
): Promise<RecoveredLog> {
  const { log, recovered: recoveredLog } = openedWal;
  const hasTerm = recoveredLog.hardState.term >= snapshotMeta.term;
  // A lost tail that held a trim looks like damage: the log seems to lack its oldest segments.
  const { damagedLastIndex = snapshotMeta.index } = recoveredLog;
  const hasLostTail = recoveredLog.damage === undefined || damagedLastIndex < snapshotMeta.index;
  const isIntact = !hasLostTail && hasTerm && recoveredLog.hardStateIntact;
  const missing = hasTerm ? `entry ${snapshotMeta.index}` : `term ${snapshotMeta.term}`;
  const damage =
    recoveredLog.damage ?? `the log has no record of ${missing}, which the checkpoint has`;
  await log.quarantine(damage, { hardStateIntact: isIntact });
  await log.reset(snapshotMeta, checkpoint);
  return {
    ...recoveredLog,
    base: snapshotMeta,
    checkpoint,
    runs: [],
    damage,
    hardStateIntact: isIntact,
  };
}

async function readMeta(
  checkpoints: CheckpointStore,
): Promise<{ readonly meta: CheckpointMeta | undefined; readonly damage: string | undefined }> {
  try {
    return { meta: (await checkpoints.load())?.meta, damage: undefined };
  } catch (error) {
    if (!(error instanceof StateDamage)) throw error;
    return { meta: undefined, damage: error.message };
  }
}

/** Returns whether the log contains the entry, or starts after it. */
function coversEntry({ base, runs }: RecoveredLog, { index, term }: SnapshotMeta): boolean {
  return index <= base.index || runs.find((run) => index < run.first + run.count)?.term === term;
}

function describeGap(index: number, logStart: SnapshotMeta): string {
  return `the checkpoint ends at index ${index}, but the log starts after index ${logStart.index}`;
}
