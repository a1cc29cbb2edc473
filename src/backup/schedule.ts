/**
 * Backups that a member takes by itself, again and again, into a folder of which its oldest go. What is there already
 * counts: a member that starts again takes the next when it is due. One that fails is said, and tried again soon.
 *
 * Invariant: nothing goes but what this member took of this history of its cluster, and never the latest of that, whatever
 * the clock says or said. What was saved before a recovery may hold what that has lost.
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
  /** So many are kept. */
  readonly keep: number;
}

export interface ScheduleOptions extends BackupPlan {
  /** Others may use the same folder: members of this cluster, and those of another that are called the same. */
  readonly member: string;
  readonly cluster: string;
  readonly history: History;
  readonly take: () => AsyncIterable<Uint8Array>;
  readonly logger: Logger;
}

const RETRY_MS = 60_000;
/** Timers end after 24 days at most. */
const SLEEP_MS_MAX = 3_600_000;
/** Of the hash of a history: enough to tell a few clusters apart. */
const HISTORY_DIGITS = 8;
/** What follows the owner, as in 20261222T141209Z.backup: the order of names is that of time. */
const REST = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(\.unfinished-[0-9a-f-]+)?$/;

interface Found {
  readonly file: string;
  readonly timeMs: number;
  readonly state: 'whole' | 'unfinished';
}

export class BackupSchedule {
  readonly #options: ScheduleOptions;
  /** What the names of its own begin with. */
  readonly #owner: string;
  /** When the latest was taken, by a clock that nobody sets; the start, when there is none. */
  #latestAtMs = performance.now();

  constructor(options: ScheduleOptions) {
    const { cluster, history, member } = options;
    const hash = createHash('sha256').update(historyToken(history)).digest('hex');
    this.#options = options;
    this.#owner = `${cluster}-${hash.slice(0, HISTORY_DIGITS)}-${member}-`;
  }

  /** Since the latest was taken, or since the start when there is none. */
  get ageMs(): number {
    return performance.now() - this.#latestAtMs;
  }

  get everyMs(): number {
    return this.#options.everyMs;
  }

  /** Until it is aborted. Never rejects. */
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
          'no backup was taken, and the next is tried soon',
        );
        dueAtMs = performance.now() + Math.min(RETRY_MS, everyMs);
      }
    }
  }

  /** One whose time is still to come was taken while a clock was wrong: nobody knows when. */
  async #firstDue(): Promise<number> {
    const nowMs = Date.now();
    // What is wrong with the folder is said when one is taken.
    const found = await this.#found('whole').catch(() => []);
    const latest = found.findLast(({ timeMs }) => timeMs <= nowMs);
    if (latest === undefined) return performance.now();
    this.#latestAtMs = performance.now() - (nowMs - latest.timeMs);
    return this.#latestAtMs + this.#options.everyMs;
  }

  async #takeNext(signal: AbortSignal): Promise<void> {
    const { dir, keep, take, logger } = this.#options;
    await makeDirectory(dir, PRIVATE_FOLDER);
    // A process that was killed while it took one has left its part.
    for (const { file } of await this.#found('unfinished')) await rm(join(dir, file));
    const before = await this.#found('whole');
    const name = this.#nameAt(Date.now(), before);
    const file = join(dir, name);
    const bytes = await writeBackup(file, until(signal, take()));
    logger.info({ file, bytes }, 'took a backup');
    await this.#removeOldest(before, before.length + 1 - keep);
  }

  /** Where that is not allowed, as in an archive that only grows, the next is taken when it is due all the same. */
  async #removeOldest(found: readonly Found[], count: number): Promise<void> {
    const { dir, logger } = this.#options;
    for (const { file } of inOrder(found, Date.now()).slice(0, Math.max(0, count)))
      await rm(join(dir, file)).catch((error) => {
        logger.warn(
          { event: 'backup.prune_failed', dir, error: String(error) },
          'an old backup cannot be removed, and stays',
        );
      });
  }

  /** Where a clock was set back, one of that second may be there already. */
  #nameAt(nowMs: number, before: readonly Found[]): string {
    const stamp = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, '');
    const name = `${this.#owner}${stamp}.backup`;
    return before.some(({ file }) => file === name) ? this.#nameAt(nowMs + 1_000, before) : name;
  }

  /** Its own, in the order of their names. */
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

/** Oldest first: what claims to be of the future is older than what is known to be of the past. */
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
