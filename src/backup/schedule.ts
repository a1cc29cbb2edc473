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
import type { Logger } from '../lib/environment.js';
import { makeDirectory, PRIVATE_FOLDER } from '../lib/fs/directories.js';
import { type History, historyToken } from '../model/cluster-epoch.js';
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
  readonly history: History;
  readonly take: () => AsyncIterable<Uint8Array>;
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
const HISTORY_DIGITS = 8;
/**
 * Matches the part of a file name after the member's prefix, such as 20261222T141209Z.backup.
 * Sorting by name sorts by time.
 */
const REST = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(\.unfinished-[0-9a-f-]+)?$/;

interface Found {
  readonly file: string;
  readonly timeMs: number;
  readonly state: 'whole' | 'unfinished';
}

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  /** The prefix of this member's backup file names. */
  readonly #owner: string;
  /** Monotonic time of the latest backup, or of startup if there is none. */
  #latestAtMs = performance.now();

  constructor(options: ScheduleOptions) {
    const { cluster, history, member } = options;
    const hash = createHash('sha256').update(historyToken(history)).digest('hex');
    this.#options = options;
    this.#owner = `${cluster}-${hash.slice(0, HISTORY_DIGITS)}-${member}-`;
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
    let dueAtMs = await this.#firstDue();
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
  async #firstDue(): Promise<number> {
    const nowMs = Date.now();
    // Ignore directory errors here. They are reported when the backup is attempted.
    const found = await this.#found('whole').catch(() => []);
    const latest = found.findLast(({ timeMs }) => timeMs <= nowMs);
    if (latest === undefined) return performance.now();
    this.#latestAtMs = performance.now() - (nowMs - latest.timeMs);
    return this.#latestAtMs + this.#options.everyMs;
  }

  async #takeNext(signal: AbortSignal): Promise<void> {
    const { dir, keep, take, logger } = this.#options;
    await makeDirectory(dir, PRIVATE_FOLDER);
    // Delete partial files left by a process that was killed during a backup.
    for (const { file } of await this.#found('unfinished')) await rm(join(dir, file));
    const before = await this.#found('whole');
    const name = this.#nameAt(Date.now(), before);
    const file = join(dir, name);
    const bytes = await writeBackup(file, until(signal, take()));
    logger.info({ file, bytes }, 'backup completed');
    await this.#removeOldest(before, before.length + 1 - keep);
  }

  /**
   * Deletes the `count` oldest backups. A failure, as in an append-only archive, is logged and does
   * not affect the schedule.
   */
  async #removeOldest(found: readonly Found[], count: number): Promise<void> {
    const { dir, logger } = this.#options;
    for (const { file } of inOrder(found, Date.now()).slice(0, Math.max(0, count)))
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
  #nameAt(nowMs: number, before: readonly Found[]): string {
    const stamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
    const name = `${this.#owner}${stamp}.backup`;
    return before.some(({ file }) => file === name) ? this.#nameAt(nowMs + 1_000, before) : name;
  }

  /** Lists this member's backup files in the given state, sorted by name. */
  async #found(state: Found['state']): Promise<Found[]> {
    const files = await readdir(this.#options.dir).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
    return files
      .filter((file) => file.startsWith(this.#owner))
      .sort()
      .map((file) => parse(file, file.slice(this.#owner.length)))
      .filter((each) => each !== undefined && each.state === state) as Found[];
  }
}

/**
 * Orders backups for pruning, oldest first. Backups with a future timestamp count as the oldest.
 */
function inOrder(found: readonly Found[], nowMs: number): Found[] {
  const isAhead = ({ timeMs }: Found): boolean => timeMs > nowMs;
  return [...found.filter(isAhead), ...found.filter((each) => !isAhead(each))];
}

function parse(file: string, rest: string): Found | undefined {
  const [, year, month, day, hour, minute, second, unfinished] = REST.exec(rest) ?? [];
  if (year === undefined) return undefined;
  const timeMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  return { file, timeMs, state: unfinished === undefined ? 'whole' : 'unfinished' };
}

async function sleepUntil(atMs: number, signal: AbortSignal): Promise<void> {
  for (let leftMs = atMs - performance.now(); leftMs > 0; leftMs = atMs - performance.now())
    await sleep(Math.min(leftMs, SLEEP_MS_MAX), undefined, { signal });
}

async function* until<T>(signal: AbortSignal, items: AsyncIterable<T>): AsyncGenerator<T> {
  for await (const item of items) {
    signal.throwIfAborted();
    yield item;
  }
}
