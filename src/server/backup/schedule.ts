/**
 * Scheduled backups: a member periodically writes a backup to a directory and prunes the oldest
 * ones. Existing files count, so a restarted member takes the next backup when it is due. A failed
 * backup is logged and retried soon.
 *
 * Invariant: a member prunes only its own backups of the current cluster epoch, and never the
 * latest one, even if the clock is or was wrong. Backups from before a disaster recovery are kept,
 * because they may contain data that the recovery lost.
 */
import { createHash } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from '../../common/lib/environment.js';
import { makeDirectory, PRIVATE_DIR_MODE } from '../../common/lib/fs/directories.js';
import { type ClusterEpoch, formatEpochToken } from '../../common/model/cluster-epoch.js';
import { writeBackup } from './backup-file.js';

export interface BackupPlan {
  readonly dir: string;
  readonly everyMs: number;
  /** Number of backups to retain. */
  readonly keep: number;
}

export interface ScheduleOptions extends BackupPlan {
  /**
   * The member name, which is part of each file name together with the cluster name and epoch.
   * Other members, even of another cluster with the same names, may share the directory.
   */
  readonly member: string;
  readonly cluster: string;
  readonly clusterEpoch: ClusterEpoch;
  readonly takeBackup: () => AsyncIterable<Uint8Array>;
  readonly logger: Logger;
}

const RETRY_MS = 60_000;
/**
 * Maximum duration of a single sleep. Longer waits are split, because Node.js timers overflow after
 * about 24 days.
 */
const SLEEP_MS_MAX = 3_600_000;
/**
 * Number of hex digits of the cluster epoch's hash in file names, enough to tell a few clusters
 * apart.
 */
const EPOCH_HASH_DIGITS = 8;
/**
 * Matches the part of a file name after the member's prefix, such as 20261222T141209Z.backup.
 * Sorting by name sorts by time.
 */
const FILE_SUFFIX_PATTERN =
  /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(\.unfinished-[0-9a-f-]+)?$/;

interface BackupFileInfo {
  readonly file: string;
  readonly timeMs: number;
  readonly state: 'complete' | 'unfinished';
}

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  /** The prefix of this member's backup file names. */
  readonly #filePrefix: string;
  /** Monotonic time of the latest backup, or of startup if there is none. */
  #latestAtMs = performance.now();

  constructor(options: ScheduleOptions) {
    const { cluster, clusterEpoch, member } = options;
    const hash = createHash('sha256').update(formatEpochToken(clusterEpoch)).digest('hex');
    this.#options = options;
    this.#filePrefix = `${cluster}-${hash.slice(0, EPOCH_HASH_DIGITS)}-${member}-`;
  }

  /** Time since the latest backup, or since startup if there is none. */
  get ageMs(): number {
    return performance.now() - this.#latestAtMs;
  }

  get everyMs(): number {
    return this.#options.everyMs;
  }

  /** Takes backups on schedule until the signal aborts. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { everyMs, dir, logger } = this.#options;
    let dueAtMs = await this.#getFirstDueTime();
    while (!signal.aborted) {
      try {
        await sleepUntil(dueAtMs, signal);
        await this.#takeNext(signal);
        this.#latestAtMs = performance.now();
        dueAtMs = this.#latestAtMs + everyMs;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn(
          { event: 'backup.failed', dir, error: String(error) },
          'backup failed; retrying soon',
        );
        dueAtMs = performance.now() + Math.min(RETRY_MS, everyMs);
      }
    }
  }

  /**
   * Returns the monotonic time at which the first backup is due. Backups with a future timestamp
   * are ignored, because they were taken while the clock was wrong and their age is unknown.
   */
  async #getFirstDueTime(): Promise<number> {
    const nowMs = Date.now();
    // Ignore directory errors here. They are reported when the backup is attempted.
    const backups = await this.#listBackups('complete').catch(() => []);
    const latestBackup = backups.findLast(({ timeMs }) => timeMs <= nowMs);
    if (latestBackup === undefined) return performance.now();
    this.#latestAtMs = performance.now() - (nowMs - latestBackup.timeMs);
    return this.#latestAtMs + this.#options.everyMs;
  }

  async #takeNext(signal: AbortSignal): Promise<void> {
    const { dir, keep, takeBackup, logger } = this.#options;
    await makeDirectory(dir, PRIVATE_DIR_MODE);
    // Delete partial files left by a process that was killed during a backup.
    for (const { file } of await this.#listBackups('unfinished')) await rm(join(dir, file));
    const existingBackups = await this.#listBackups('complete');
    const name = this.#chooseFileName(Date.now(), existingBackups);
    const file = join(dir, name);
    const bytes = await writeBackup(file, iterateUntilAborted(signal, takeBackup()));
    logger.info({ file, bytes }, 'backup completed');
    await this.#removeOldest(existingBackups, existingBackups.length + 1 - keep);
  }

  /**
   * Deletes the `count` oldest backups. A failure, as in an append-only archive, is logged and does
   * not affect the schedule.
   */
  async #removeOldest(backups: readonly BackupFileInfo[], count: number): Promise<void> {
    const { dir, logger } = this.#options;
    for (const { file } of sortOldestFirst(backups, Date.now()).slice(0, Math.max(0, count)))
      await rm(join(dir, file)).catch((error) => {
        logger.warn(
          { event: 'backup.prune_failed', dir, error: String(error) },
          'failed to delete an old backup',
        );
      });
  }

  /**
   * Returns an unused file name for the given time. If the clock was set back, the name for this
   * second may exist, and the next free second is used.
   */
  #chooseFileName(nowMs: number, existingBackups: readonly BackupFileInfo[]): string {
    const stamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
    const name = `${this.#filePrefix}${stamp}.backup`;
    return existingBackups.some(({ file }) => file === name)
      ? this.#chooseFileName(nowMs + 1_000, existingBackups)
      : name;
  }

  /** Lists this member's backup files in the given state, sorted by name. */
  async #listBackups(state: BackupFileInfo['state']): Promise<BackupFileInfo[]> {
    const files = await readdir(this.#options.dir).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
    return files
      .filter((file) => file.startsWith(this.#filePrefix))
      .sort()
      .map((file) => parseBackupFileName(file, file.slice(this.#filePrefix.length)))
      .filter((backup) => backup !== undefined && backup.state === state) as BackupFileInfo[];
  }
}

/**
 * Orders backups for pruning, oldest first. Backups with a future timestamp count as the oldest.
 */
function sortOldestFirst(backups: readonly BackupFileInfo[], nowMs: number): BackupFileInfo[] {
  const isInFuture = ({ timeMs }: BackupFileInfo): boolean => timeMs > nowMs;
  return [...backups.filter(isInFuture), ...backups.filter((backup) => !isInFuture(backup))];
}

function parseBackupFileName(file: string, suffix: string): BackupFileInfo | undefined {
  const [, year, month, day, hour, minute, second, unfinishedSuffix] =
    FILE_SUFFIX_PATTERN.exec(suffix) ?? [];
  if (year === undefined) return undefined;
  const timeMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return { file, timeMs, state: unfinishedSuffix === undefined ? 'complete' : 'unfinished' };
}

async function sleepUntil(atMs: number, signal: AbortSignal): Promise<void> {
  for (
    let remainingMs = atMs - performance.now();
    remainingMs > 0;
    remainingMs = atMs - performance.now()
  )
    await sleep(Math.min(remainingMs, SLEEP_MS_MAX), undefined, { signal });
}

async function* iterateUntilAborted<T>(
  signal: AbortSignal,
  items: AsyncIterable<T>,
): AsyncGenerator<T> {
  for await (const item of items) {
    signal.throwIfAborted();
    yield item;
  }
}
