/**
 * Reports the requests that this client has in flight on instances that it no longer picks, so that
 * a drain can wait for them. Each report replaces the previous one. Members keep reports only in
 * memory and let them expire, so the latest is resent periodically and on every new stream.
 * Invariant: a client without such requests sends nothing, and has no timer.
 */

import type { Time } from '../../common/lib/environment.js';
import type { InstanceRequests } from '../../common/model/active-requests.js';
import {
  ACTIVE_REPORT_GAP_MS,
  ACTIVE_REPORT_ROWS_MAX,
  ACTIVE_REPORT_TTL_MS,
} from '../../common/model/limits.js';
import { DeadlineTimer } from '../core/timers.js';

/** How often the requests are counted while some remain. Polling adds no cost to each call. */
const POLL_INTERVAL_MS = 250;
const RENEWAL_INTERVAL_MS = ACTIVE_REPORT_TTL_MS / 5;
const NO_ROWS = JSON.stringify([]);

/** Lists the active requests of one discovery view. */
export type ActiveRequestSource = () => readonly InstanceRequests[];

interface ActiveRequestReporterDeps {
  readonly time: Time;
  /** Returns a value that identifies the stream, if one can take a report now. */
  getStream(): object | undefined;
  sendReport(instances: readonly InstanceRequests[]): void;
}

export class ActiveRequestReporter {
  readonly #deps: ActiveRequestReporterDeps;
  readonly #timer: DeadlineTimer;
  readonly #sources = new Set<ActiveRequestSource>();
  #sent: { readonly stream?: object; readonly rows: string; readonly atMs: number } = {
    rows: NO_ROWS,
    atMs: Number.NEGATIVE_INFINITY,
  };
  #isClosed = false;

  constructor(deps: ActiveRequestReporterDeps) {
    this.#deps = deps;
    this.#timer = new DeadlineTimer(deps.time, () => this.#onTimer());
  }

  /** Reports a view's requests until it has none. Called when its instance list has changed. */
  track(source: ActiveRequestSource): void {
    if (this.#isClosed) return;
    this.#sources.add(source);
    this.#timer.fireBy(Math.max(this.#deps.time.nowMs(), this.#sent.atMs + ACTIVE_REPORT_GAP_MS));
  }

  /** Sends a last report, so that no drain waits for requests that have just ended. */
  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
    this.#report();
  }

  #onTimer(): void {
    this.#report();
    if (this.#sources.size > 0) this.#timer.fireBy(this.#deps.time.nowMs() + POLL_INTERVAL_MS);
  }

  #report(): void {
    const instances = this.#collectRows();
    const rows = JSON.stringify(instances);
    const [stream, atMs] = [this.#deps.getStream(), this.#deps.time.nowMs()];
    if (stream === undefined) return;
    const isFresh = stream === this.#sent.stream && atMs < this.#sent.atMs + RENEWAL_INTERVAL_MS;
    if (rows === this.#sent.rows && (isFresh || rows === NO_ROWS)) return;
    this.#sent = { stream, rows, atMs };
    this.#deps.sendReport(instances);
  }

  /** Collects the rows of all views, and forgets the views that have none. */
  #collectRows(): readonly InstanceRequests[] {
    const rows = [...this.#sources].flatMap((source) => {
      const ownRows = source();
      if (ownRows.length === 0) this.#sources.delete(source);
      return ownRows;
    });
    return rows.slice(0, ACTIVE_REPORT_ROWS_MAX);
  }
}
