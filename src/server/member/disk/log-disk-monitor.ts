/**
 * Monitors the disk of the Raft log: whether it keeps up with writes, and whether the log files
 * still exist. A stalled disk is probed with small writes until it recovers.
 */

import type { Logger } from '../../../common/lib/environment.js';
import type { DiskStatus } from '../../../common/model/peer-messages.js';
import type { LogStore } from '../../storage/wal.js';
import { DISK_HUNG_MS, LOG_FILE_CHECK_INTERVAL_MS } from '../limits.js';

export interface LogDiskDeps {
  readonly log: Pick<LogStore, 'append' | 'hasCurrentSegmentFile'>;
  readonly logger: Logger;
  /** Called on every tick. See `DiskHealth` for `isOutlier`. */
  report(status: DiskStatus, isOutlier: boolean): void;
  /** Called on a fatal disk error, after which nothing written to the disk can be trusted. */
  failed(reason: unknown): void;
}

interface DiskHealthOptions {
  /** A disk is never an outlier because of writes that complete within this time. */
  readonly limitMs: number;
  readonly tickMs: number;
  /** Returns the write latency of the fastest quorum without this member, or Infinity. */
  getPeerLatencyMs(): number;
}

/** Starts monitoring the log's disk. */
export function watchLogDisk(
  { log, logger, report, failed }: LogDiskDeps,
  options: DiskHealthOptions,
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
  const tick = (nowMs: number, count = 1): void => {
    const wasStalled = health.isStalled;
    checkLogPresent(nowMs);
    health.tick(nowMs, count);
    if (health.takeProbe()) probe();
    report(health.status, health.isOutlier);
    if (health.isStalled === wasStalled) return;
    const waitingMs = Math.round(health.waitingMs);
    if (!health.isStalled) return logger.info({}, 'the log disk is no longer stalled');
    const text = health.isOutlier
      ? 'the log disk has stalled: this member will not be leader until it recovers'
      : 'the log disk has stalled, and no quorum has faster disks: check the storage of all members';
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
 * How many times slower than a quorum an outlier is. Equal disks can appear to differ by less: a
 * write may wait for the previous one, and a peer's figure may be half of its current one.
 */
const OUTLIER_RATIO = 4;

/**
 * Stall detector for the log's disk. The disk is stalled if it hangs or is an outlier. It becomes an
 * outlier when a write exceeds the limit while a quorum of the other voters is much faster. It stays
 * one until several spaced probe writes are fast, or there is no such quorum. The clock runs at most
 * one tick ahead of those that were counted, so that a paused process does not blame its disk.
 */
export class DiskHealth {
  readonly #options: DiskHealthOptions;
  /** Elapsed time, excluding process pauses. */
  #nowMs = 0;
  #tickedAtMs: number | undefined;
  /** Writes in flight, oldest first. They complete in this order. */
  readonly #writes: PendingWrite[] = [];
  #isOutlier = false;
  #isHung = false;
  #lastDurationMs = 0;
  #completedAtMs = 0;
  #fastProbeCount = 0;
  #probedAtMs = 0;

  constructor(options: DiskHealthOptions) {
    this.#options = options;
  }

  get isStalled(): boolean {
    return this.#isOutlier || this.#isHung;
  }

  /** True if the cluster is better off with another leader. */
  get isOutlier(): boolean {
    return this.#isOutlier;
  }

  get status(): DiskStatus {
    const { waitingMs } = this;
    return {
      disk: this.isStalled ? 'stalled' : 'ok',
      diskWaitMs: Math.floor(Math.min(waitingMs, this.#nowMs - this.#completedAtMs)),
      diskLatencyMs: Math.floor(Math.max(waitingMs, this.#lastDurationMs)),
    };
  }

  /** True if there is nothing to time. Otherwise `tick` must be called on every tick. */
  get isIdle(): boolean {
    return this.#writes.length === 0 && !this.isStalled;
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
    // Writes that share a sync complete together, and the first has waited longest.
    if (this.#completedAtMs < this.#nowMs) this.#lastDurationMs = durationMs;
    this.#completedAtMs = this.#nowMs;
    if (durationMs > this.#options.limitMs * FAST_PROBE_FRACTION) this.#fastProbeCount = 0;
    else if (write?.isProbe === true) this.#fastProbeCount++;
  }

  /** Advances the clock after `count` ticks. */
  advance(nowMs: number, count: number): void {
    const elapsedMs = nowMs - (this.#tickedAtMs ?? nowMs);
    this.#tickedAtMs = nowMs;
    this.#nowMs += Math.min(elapsedMs, (count + 1) * this.#options.tickMs);
  }

  /** Advances the clock and updates `isStalled`, which changes only here. */
  tick(nowMs: number, count = 1): void {
    this.advance(nowMs, count);
    const { limitMs, getPeerLatencyMs } = this.#options;
    const { diskWaitMs, diskLatencyMs } = this.status;
    this.#isHung = diskWaitMs >= DISK_HUNG_MS;
    if (this.waitingMs > limitMs) this.#fastProbeCount = 0;
    const isRecovering = this.#isOutlier && this.#fastProbeCount < FAST_PROBES_TO_RECOVER;
    this.#isOutlier =
      (this.waitingMs > limitMs || isRecovering) &&
      Math.max(diskLatencyMs, limitMs) > OUTLIER_RATIO * getPeerLatencyMs();
  }

  /** Returns true if a probe write is due, and records that it is being started. */
  takeProbe(): boolean {
    if (!this.#isOutlier || this.#writes.some(({ isProbe }) => isProbe)) return false;
    // While real writes show that the disk is slow, a probe would only delay them further.
    const isSlow = this.status.diskLatencyMs > this.#options.limitMs;
    const isBusy = this.#writes.length > 0 || this.#nowMs - this.#completedAtMs < PROBE_INTERVAL_MS;
    if (isSlow && isBusy) return false;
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
