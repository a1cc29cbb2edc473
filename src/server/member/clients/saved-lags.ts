/**
 * Saves the readers' lags in the data directory, so that the drain wait survives a restart of all
 * members. The member works without the file, so no error here stops it.
 *
 * The file has no times. Pollers keep their lists during an outage of any length, so a saved lag
 * counts until its reader has had the time to be measured again.
 */
import type { DrainWaits } from '../../../common/catalog/drain-wait.js';
import type { Cancel, Disk, Logger, Time } from '../../../common/lib/environment.js';
import { toErrorMessage } from '../../../common/model/errors.js';
import { POLLER_IDLE_TIMEOUT_MS } from '../../../common/model/limits.js';
import { LAG_SCOPES, type Lag } from '../../../common/model/reader-lag.js';
import {
  getCountField,
  getField,
  getStringField,
  readStoredJson,
  writeStoredJson,
} from '../../storage/checksummed-json-file.js';

export const SAVED_LAGS_FILE = 'reader-lags.json';
/** The shortest time between two writes, which compete with the log for the disk. */
export const SAVE_LAGS_MS = 5_000;

type SavedLag = Omit<Lag, 'ttlMs'>;

interface SavedLagsDeps {
  readonly disk: Disk;
  readonly time: Pick<Time, 'nowMs' | 'every'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly drainWaits: Pick<DrainWaits, 'merge' | 'listShared'>;
  hasQuorum(): boolean;
}

export class SavedLags {
  readonly #deps: SavedLagsDeps;
  /** The lags from the file that are still being renewed. */
  #restored: readonly SavedLag[] = [];
  /** When the member first had a quorum. Before that, it may have served no poll. */
  #servingSinceMs: number | undefined;
  /** Summarizes the file's lags. Undefined if it is unreadable, so that it gets replaced. */
  #savedSummary: string | undefined;
  #hasWriteFailed = false;
  #pendingWrite: Promise<void> | undefined;
  #stopTimer: Cancel | undefined;

  constructor(deps: SavedLagsDeps) {
    this.#deps = deps;
  }

  /** Restores the saved lags, and begins to save changes. Call it before any listener opens. */
  async start(): Promise<void> {
    const { disk, time, logger } = this.#deps;
    try {
      this.#restored = await readLags(disk);
      this.#savedSummary = summarize(this.#restored);
    } catch (error) {
      logger.warn(
        { event: 'drain.lags_unreadable', error: toErrorMessage(error) },
        `cannot read ${SAVED_LAGS_FILE}: drains may end too early until every poller has read twice`,
      );
    }
    this.#renewRestored();
    this.#stopTimer = time.every(SAVE_LAGS_MS, () => {
      this.#renewRestored();
      void this.#save();
    });
  }

  /** Saves the latest lags, and stops. Never rejects. */
  async stop(): Promise<void> {
    this.#stopTimer?.();
    await this.#pendingWrite;
    await this.#save();
  }

  /**
   * Renews each restored lag until its reader's first poll is due. The lag's life then covers the
   * time until the second poll, which measures it.
   */
  #renewRestored(): void {
    const { time, drainWaits, hasQuorum } = this.#deps;
    for (const lag of this.#restored) drainWaits.merge({ ...lag, ttlMs: POLLER_IDLE_TIMEOUT_MS });
    if (hasQuorum()) this.#servingSinceMs ??= time.nowMs();
    const servedMs = time.nowMs() - (this.#servingSinceMs ?? time.nowMs());
    this.#restored = this.#restored.filter(({ lagMs }) => lagMs > servedMs);
  }

  #save(): Promise<void> {
    this.#pendingWrite ??= this.#writeIfChanged().finally(() => {
      this.#pendingWrite = undefined;
    });
    return this.#pendingWrite;
  }

  async #writeIfChanged(): Promise<void> {
    const { disk, logger, drainWaits } = this.#deps;
    const lags = drainWaits.listShared().map(({ ttlMs: _, ...lag }) => lag);
    const summary = summarize(lags);
    if (summary === this.#savedSummary) return;
    try {
      await writeStoredJson(disk, SAVED_LAGS_FILE, { lags });
      this.#savedSummary = summary;
      this.#hasWriteFailed = false;
    } catch (error) {
      if (!this.#hasWriteFailed)
        logger.warn(
          { event: 'drain.lags_not_saved', error: toErrorMessage(error) },
          `cannot write ${SAVED_LAGS_FILE}: after a restart of all members, drains may end too early`,
        );
      this.#hasWriteFailed = true;
    }
  }
}

/** Returns a key that changes when the file must be rewritten. A reader's name is no reason. */
function summarize(lags: readonly SavedLag[]): string {
  return lags
    .map(({ root, service, scope, lagMs, isCaching }) =>
      JSON.stringify([root, service, scope, lagMs, isCaching === true]),
    )
    .sort()
    .join();
}

async function readLags(disk: Disk): Promise<readonly SavedLag[]> {
  const stored = await readStoredJson(disk, SAVED_LAGS_FILE);
  if (stored.type === 'missing') return [];
  const lags = stored.type === 'value' ? getField(stored.value, 'lags') : undefined;
  if (Array.isArray(lags) && lags.every(isSavedLag)) return lags;
  throw new Error('the file is damaged');
}

function isSavedLag(value: unknown): value is SavedLag {
  return (
    getCountField(value, 'lagMs') !== undefined &&
    ['root', 'reader'].every((name) => getStringField(value, name) !== undefined) &&
    ['string', 'undefined'].includes(typeof getField(value, 'service')) &&
    LAG_SCOPES.some((scope) => scope === getField(value, 'scope'))
  );
}
