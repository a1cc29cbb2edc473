/**
 * Monitors the disk of the Raft log: whether it keeps up with writes, and whether the log files
 * still exist. A stalled disk is probed with small writes until it recovers.
 */

import type { Logger } from '../../lib/environment.js';
import type { LogStore } from '../../storage/wal.js';
import { LOG_FILE_CHECK_INTERVAL_MS } from '../limits.js';

export interface LogDiskDeps {
  readonly log: Pick<LogStore, 'append' | 'hasCurrentSegmentFile'>;
  readonly logger: Logger;
  healthChanged(isStalled: boolean): void;
  /** Called on a fatal disk error, after which nothing written to the disk can be trusted. */
  failed(reason: unknown): void;
}

/**
 * Starts monitoring the log's disk. A write that takes longer than `limitMs` marks the disk as
 * stalled.
 */
export function watchLogDisk(
  { log, logger, healthChanged, failed }: LogDiskDeps,
  options: { readonly limitMs: number; readonly tickMs: number },
) {
  /** Detector of disk stalls. The caller must notify it of the start and end of every log write. */
  const health = new DiskHealth(options);
  const checkLogPresent = createLogPresenceCheck(log, failed);
  /** Probes the disk with an empty append, which performs only an fsync. */
  const probe = (): void => {
    health.onWriteStarted(true);
    log.append({ runs: [] }).then(() => health.onWriteCompleted(), failed);
  };
  /**
   * Checks the disk on a timer, because a stalled disk never completes the write that would trigger
   * a check.
   */
  const tick = (nowMs: number): void => {
    const wasStalled = health.isStalled;
    checkLogPresent(nowMs);
    health.tick(nowMs);
    if (health.takeProbe()) probe();
    if (health.isStalled === wasStalled) return;
    healthChanged(health.isStalled);
    const waitingMs = Math.round(health.waitingMs);
    if (!health.isStalled) return logger.info({}, 'the log disk has recovered');
    const text = 'the log disk has stalled: this member will not be leader until it recovers';
    logger.error({ event: 'disk.stalled', waitingMs }, text);
  };
  return { health, tick };
}

interface PendingWrite {
  readonly startedAtMs: number;
  readonly isProbe: boolean;
}

/**
 * A write counts as fast if it takes at most this fraction of the stall timeout. A stalled disk is
 * considered recovered after several consecutive fast probe writes.
 */
const FAST_PROBE_FRACTION = 0.25;
const FAST_PROBES_TO_RECOVER = 5;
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
  readonly #writes: PendingWrite[] = [];
  #isStalled = false;
  #fastProbeCount = 0;
  #probedAtMs = 0;

  constructor(options: { readonly limitMs: number; readonly tickMs: number }) {
    this.#limitMs = options.limitMs;
    this.#tickMs = options.tickMs;
  }

  get isStalled(): boolean {
    return this.#isStalled;
  }

  /** True if there is nothing to time. Otherwise `tick` must be called on every tick. */
  get isIdle(): boolean {
    return this.#writes.length === 0 && !this.#isStalled;
  }

  /** How long the oldest write in flight has been waiting. */
  get waitingMs(): number {
    const oldestWrite = this.#writes[0];
    return oldestWrite === undefined ? 0 : this.#nowMs - oldestWrite.startedAtMs;
  }

  onWriteStarted(isProbe = false): void {
    this.#writes.push({ startedAtMs: this.#nowMs, isProbe });
  }

  onWriteCompleted(): void {
    const durationMs = this.waitingMs;
    const write = this.#writes.shift();
    if (durationMs > this.#limitMs * FAST_PROBE_FRACTION) this.#fastProbeCount = 0;
    else if (write?.isProbe === true) this.#fastProbeCount++;
  }

  /** Advances the clock and updates `isStalled`, which changes only here. */
  tick(nowMs: number): void {
    const elapsedMs = nowMs - (this.#tickedAtMs ?? nowMs);
    this.#tickedAtMs = nowMs;
    this.#nowMs += Math.min(elapsedMs, 2 * this.#tickMs);
    if (this.waitingMs > this.#limitMs) {
      this.#isStalled = true;
      this.#fastProbeCount = 0;
    } else if (this.#fastProbeCount >= FAST_PROBES_TO_RECOVER) {
      this.#isStalled = false;
      this.#fastProbeCount = 0;
    }
  }

  /** Returns true if a probe write is due, and records that it is being started. */
  takeProbe(): boolean {
    if (!this.#isStalled || this.#writes.some(({ isProbe }) => isProbe)) return false;
    if (this.#nowMs - this.#probedAtMs < PROBE_INTERVAL_MS) return false;
    this.#probedAtMs = this.#nowMs;
    return true;
  }
}

const LOG_MISSING_MESSAGE =
  'the log was removed from the data directory, or its volume was unmounted: restore it and restart this member';

/**
 * Checks that the log files are still where the next start expects them. A process can keep writing
 * to open files after their directory is deleted, and would then acknowledge writes that are lost.
 */
function createLogPresenceCheck(
  log: Pick<LogStore, 'hasCurrentSegmentFile'>,
  onLost: (error: unknown) => void,
) {
  let lastCheckAtMs = 0;
  let isChecking = false;
  /** Checks that the log file still exists, unless a check is in progress or ran recently. */
  return (nowMs: number): void => {
    if (isChecking || nowMs - lastCheckAtMs < LOG_FILE_CHECK_INTERVAL_MS) return;
    lastCheckAtMs = nowMs;
    isChecking = true;
    const handleResult = (isPresent: boolean): void => {
      if (!isPresent) onLost(new Error(LOG_MISSING_MESSAGE));
    };
    const check = log.hasCurrentSegmentFile().then(handleResult, onLost);
    void check.finally(() => {
      isChecking = false;
    });
  };
}
