/**
 * The disk of the log while the member runs: whether it keeps up with the writes, and whether the log is still there.
 * Once it has stalled it is tried with small writes until it is well again.
 */

import type { Logger } from '../../lib/environment.js';
import { LOG_PLACE_CHECK_MS } from '../../model/limits.js';
import type { LogStore } from '../../storage/wal.js';

export interface LogDiskPorts {
  readonly log: Pick<LogStore, 'append' | 'isInPlace'>;
  readonly logger: Logger;
  healthChanged(isSick: boolean): void;
  /** Nothing that is written there can be relied on. */
  failed(reason: unknown): void;
}

/** `limitMs`: a write that takes longer makes it sick. */
export function watchLogDisk(
  { log, logger, healthChanged, failed }: LogDiskPorts,
  options: { readonly limitMs: number; readonly tickMs: number },
) {
  /** Is told of each write. */
  const health = new DiskHealth(options);
  const lookForLog = watchPlace(log, failed);
  /** Nothing but a sync. */
  const probe = (): void => {
    health.began(true);
    log.append({ runs: [] }).then(() => health.ended(), failed);
  };
  /** Looks at the clock, since a disk that stalls ends no write. */
  const tick = (nowMs: number): void => {
    const wasSick = health.isSick;
    lookForLog(nowMs);
    health.tick(nowMs);
    if (health.takeProbe()) probe();
    if (health.isSick === wasSick) return;
    healthChanged(health.isSick);
    const waitingMs = Math.round(health.waitingMs);
    if (!health.isSick) return logger.info({}, 'the disk of the log works again');
    const text = 'the disk of the log has stalled: this member does not lead until it works again';
    logger.error({ event: 'disk.stalled', waitingMs }, text);
  };
  return { health, tick };
}

interface Write {
  readonly begunAtMs: number;
  readonly isProbe: boolean;
}

/** Of the bound for a write: a probe this slow says that the disk is not well yet. */
const QUICK_SHARE = 0.25;
const QUICK_PROBES = 5;
const PROBE_INTERVAL_MS = 500;

/**
 * Whether the log's disk keeps up. A write that does not end within the bound makes it sick, at once; it is well
 * again when that write has ended and several small ones of our own, some time apart, were quick. Time is credited a
 * few ticks at most, so that a process that stood still does not blame its disk for it.
 */
export class DiskHealth {
  readonly #limitMs: number;
  readonly #tickMs: number;
  /** The credited time. */
  #nowMs = 0;
  #tickedAtMs: number | undefined;
  /** Under way, oldest first: they end in this order. */
  readonly #writes: Write[] = [];
  #isSick = false;
  #quickProbes = 0;
  #probedAtMs = 0;

  constructor(options: { readonly limitMs: number; readonly tickMs: number }) {
    this.#limitMs = options.limitMs;
    this.#tickMs = options.tickMs;
  }

  get isSick(): boolean {
    return this.#isSick;
  }

  /** Of the oldest write under way. */
  get waitingMs(): number {
    const oldest = this.#writes[0];
    return oldest === undefined ? 0 : this.#nowMs - oldest.begunAtMs;
  }

  began(isProbe = false): void {
    this.#writes.push({ begunAtMs: this.#nowMs, isProbe });
  }

  ended(): void {
    const tookMs = this.waitingMs;
    const write = this.#writes.shift();
    if (tookMs > this.#limitMs * QUICK_SHARE) this.#quickProbes = 0;
    else if (write?.isProbe === true) this.#quickProbes++;
  }

  /** Changes `isSick`, which nothing else does. */
  tick(nowMs: number): void {
    const passedMs = nowMs - (this.#tickedAtMs ?? nowMs);
    this.#tickedAtMs = nowMs;
    this.#nowMs += Math.min(passedMs, 2 * this.#tickMs);
    if (this.waitingMs > this.#limitMs) {
      this.#isSick = true;
      this.#quickProbes = 0;
    } else if (this.#quickProbes >= QUICK_PROBES) {
      this.#isSick = false;
      this.#quickProbes = 0;
    }
  }

  /** True when a small write of our own is due. */
  takeProbe(): boolean {
    if (!this.#isSick || this.#writes.some(({ isProbe }) => isProbe)) return false;
    if (this.#nowMs - this.#probedAtMs < PROBE_INTERVAL_MS) return false;
    this.#probedAtMs = this.#nowMs;
    return true;
  }
}

const LOST =
  'the log was removed from the data directory, or its volume unmounted: put it back, and start this member again';

/**
 * Whether the log is still where the next start will look for it. A process keeps what it holds open though its
 * directory was removed under it, and would acknowledge what nobody can find again.
 */
function watchPlace(log: Pick<LogStore, 'isInPlace'>, lost: (error: unknown) => void) {
  let askedAtMs = 0;
  let isAsking = false;
  /** Asks now and then, never twice at once. */
  return (nowMs: number): void => {
    if (isAsking || nowMs - askedAtMs < LOG_PLACE_CHECK_MS) return;
    askedAtMs = nowMs;
    isAsking = true;
    const judge = (isThere: boolean): void => {
      if (!isThere) lost(new Error(LOST));
    };
    const answered = log.isInPlace().then(judge, lost);
    void answered.finally(() => {
      isAsking = false;
    });
  };
}
