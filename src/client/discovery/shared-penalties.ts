/**
 * A caller's part in the shared penalties of one service (`model/shared-penalty.ts`). It applies
 * them, and reports an instance that has calls in flight and has responded to none for unusually long.
 */
import type { Time } from '../../common/lib/environment.js';
import { OVERDUE_MS_MIN } from '../../common/model/shared-penalty.js';
import { DeadlineTimer } from '../core/timers.js';
import type { AbortThreshold } from '../health/abort-threshold.js';

/** The caller's connection to the cluster, for one service. */
export interface PenaltySource {
  isPenalized(id: string): boolean;
  reportOverdue(id: string): void;
}

interface SharedPenaltiesDeps {
  readonly time: Time;
  readonly source: PenaltySource;
  readonly threshold: Pick<AbortThreshold, 'overdueMs'>;
}

export class SharedPenalties {
  readonly #deps: SharedPenaltiesDeps;
  readonly #timer: DeadlineTimer;
  /** The start of the wait for each instance, oldest first. */
  readonly #waits = new Map<string, number>();

  constructor(deps: SharedPenaltiesDeps) {
    this.#deps = deps;
    this.#timer = new DeadlineTimer(deps.time, (wasPaused) => this.#onTimer(wasPaused));
  }

  readonly has = (id: string): boolean => this.#deps.source.isPenalized(id);

  onCallStarted(id: string, nowMs: number): void {
    if (this.#waits.has(id)) return;
    this.#waits.set(id, nowMs);
    this.#timer.fireBy(nowMs + OVERDUE_MS_MIN);
  }

  /** Called when a call has response headers, or has ended. */
  onResponse(id: string): void {
    this.#waits.delete(id);
  }

  close(): void {
    this.#timer.stop();
  }

  #onTimer(wasPaused: boolean): void {
    const { time, source, threshold } = this.#deps;
    const nowMs = time.nowMs();
    let overdueMs: number | undefined;
    for (const [id, sinceMs] of this.#waits) {
      // After a pause of this process, the response may be waiting in its socket.
      if (wasPaused || nowMs < sinceMs + OVERDUE_MS_MIN)
        return this.#timer.fireBy(sinceMs + OVERDUE_MS_MIN);
      overdueMs ??= threshold.overdueMs;
      if (nowMs < sinceMs + overdueMs) return this.#timer.fireBy(sinceMs + overdueMs);
      this.#waits.delete(id);
      if (!source.isPenalized(id)) source.reportOverdue(id);
    }
  }
}
