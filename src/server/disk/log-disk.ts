/**
 * Monitors the disk of the Raft log: whether it keeps up with writes, and whether the log files
 * still exist. A stalled disk is probed with small writes until it recovers.
 */

import type { Logger } from '../../lib/environment.js';
import { LOG_PLACE_CHECK_MS } from '../../model/limits.js';
import type { LogStore } from '../../storage/wal.js';

export interface LogDiskPorts {
  readonly log: Pick<LogStore, 'append' | 'isInPlace'>;
  readonly logger: Logger;
  healthChanged(isSick: boolean): void;
  /** Called on a fatal disk error, after which nothing written to the disk can be trusted. */
  failed(reason: unknown): void;
}

/**
 * Starts monitoring the log's disk. A write that takes longer than `limitMs` marks the disk as
 * stalled.
 */
export function watchLogDisk(
  { log, logger, healthChanged, failed }: LogDiskPorts,
  options: { readonly limitMs: number; readonly tickMs: number },
) {
  /** Must be notified of the start and end of every log write. */
  const health = new DiskHealth(options);
  const lookForLog = watchPlace(log, failed);
  /** Probes the disk with an empty append, which performs only an fsync. */
  const probe = (): void => {
    health.began(true);
    log.append({ runs: [] }).then(() => health.ended(), failed);
  };
  /**
   * Checks the disk on a timer, because a stalled disk never completes the write that would trigger
   * a check.
   */
  const tick = (nowMs: number): void => {
    const wasSick = health.isSick;
    lookForLog(nowMs);
    health.tick(nowMs);
    if (health.takeProbe()) probe();
    if (health.isSick === wasSick) return;
    healthChanged(health.isSick);
    const waitingMs = Math.round(health.waitingMs);
    if (!health.isSick) return logger.info({}, 'the log disk has recovered');
    const text = 'the log disk has stalled: this member will not be leader until it recovers';
    logger.error({ event: 'disk.stalled', waitingMs }, text);
  };
  return { health, tick };
}

interface Write {
  readonly begunAtMs: number;
  readonly isProbe: boolean;
}

/**
 * A write counts as fast if it takes at most this fraction of the stall limit. A slower one
 * restarts the recovery count.
 */
const QUICK_SHARE = 0.25;
const QUICK_PROBES = 5;
const PROBE_INTERVAL_MS = 500;

/**
 * Stall detector for the log's disk. The disk is stalled as soon as a write exceeds the limit. It
 * recovers after that write completes and several spaced probe writes are fast. Each tick adds at
 * most two tick lengths to the clock, so that a paused process does not blame its disk.
 */
export class DiskHealth {
  readonly #limitMs: number;
  readonly #tickMs: number;
  /** Elapsed time, excluding process pauses. */
  #nowMs = 0;
  #tickedAtMs: number | undefined;
  /** Writes in flight, oldest first. They complete in this order. */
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

  /** How long the oldest write in flight has been waiting. */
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

  /** Advances the clock and updates `isStalled`, which changes only here. */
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

  /** Returns true if a probe write is due, and records that it is being started. */
  takeProbe(): boolean {
    if (!this.#isSick || this.#writes.some(({ isProbe }) => isProbe)) return false;
    if (this.#nowMs - this.#probedAtMs < PROBE_INTERVAL_MS) return false;
    this.#probedAtMs = this.#nowMs;
    return true;
  }
}

const LOST =
  'the log was removed from the data directory, or its volume was unmounted: restore it and restart this member';

/**
 * Checks that the log files are still where the next start expects them. A process can keep writing
 * to open files after their directory is deleted, and would then acknowledge writes that are lost.
 */
function watchPlace(log: Pick<LogStore, 'isInPlace'>, lost: (error: unknown) => void) {
  let askedAtMs = 0;
  let isAsking = false;
  /** Runs the check periodically, never concurrently. */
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
