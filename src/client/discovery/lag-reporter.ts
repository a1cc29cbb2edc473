/**
 * Sends the lags of the readers behind this client to its member, at most once a second. Members
 * keep them only in memory, so all recent ones are repeated on every new stream.
 */
import { LagTable } from '../../common/catalog/lag-table.js';
import { type PollInterval, toPollIntervals } from '../../common/codec/poll-interval.js';
import type { Time } from '../../common/lib/environment.js';
import { POLL_REPORT_MS, POLL_REPORT_ROWS_MAX } from '../../common/model/limits.js';
import type { Lag } from '../../common/model/reader-lag.js';
import { DeadlineTimer } from '../core/timers.js';

interface LagReporterDeps {
  readonly time: Time;
  /** Calls `takePolls` and sends its result, if a stream can take a report now. */
  sendReport(takePolls: (stream: object) => readonly PollInterval[]): void;
}

export class LagReporter {
  readonly #deps: LagReporterDeps;
  readonly #timer: DeadlineTimer;
  readonly #recent: LagTable;
  readonly #unsent: LagTable;
  #stream: object | undefined;
  #state: 'idle' | 'running' | 'closed' = 'idle';

  constructor(deps: LagReporterDeps) {
    this.#deps = deps;
    this.#timer = new DeadlineTimer(deps.time, () => this.#onTimer());
    this.#recent = new LagTable(deps.time);
    this.#unsent = new LagTable(deps.time);
  }

  report(lag: Lag): void {
    if (this.#state === 'closed') return;
    if (this.#state === 'idle') this.#timer.fireBy(this.#deps.time.nowMs());
    this.#state = 'running';
    this.#recent.merge(lag);
    this.#unsent.merge(lag);
  }

  close(): void {
    this.#state = 'closed';
    this.#timer.stop();
  }

  #onTimer(): void {
    const recent = this.#recent.sweep();
    this.#unsent.sweep();
    this.#deps.sendReport((stream) => {
      if (stream !== this.#stream) for (const lag of recent.flat()) this.#unsent.merge(lag);
      this.#stream = stream;
      return this.#unsent.take(POLL_REPORT_ROWS_MAX / 2).flatMap(toPollIntervals);
    });
    if (recent.length === 0) this.#state = 'idle';
    else this.#timer.fireBy(this.#deps.time.nowMs() + POLL_REPORT_MS);
  }
}
