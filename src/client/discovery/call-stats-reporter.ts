/**
 * Collects this client's per-instance call statistics and reports them to a member every ten
 * seconds, or sooner if the new version of a split fails. Invariant: each call is reported at most
 * once. A report that was handed to a stream is never resent, and statistics that could not be sent
 * wait for the next report.
 */
import type { CallReport } from '../../gen/index.js';
import type { Time } from '../../lib/environment.js';
import { CallTimes } from '../../lib/latency-histogram.js';
import { Ration } from '../../lib/rate-limiter.js';
import { CALLED_KEPT_MAX } from '../../model/client-limits.js';
import {
  CALL_REPORT_BYTES_MAX,
  CALL_REPORT_MS,
  CALL_REPORT_ROWS_MAX,
  CALL_REPORT_SOON_MS,
  CALL_REPORTS_SOON_MAX,
} from '../../model/limits.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { Alarm } from '../core/time.js';

type Report = Outgoing<CallReport>;

export interface Called {
  readonly service: string;
  /**
   * The seed and weight of the traffic split under which the calls were made, or empty if there was
   * none.
   */
  readonly split: string;
  /** True if the calls went to the new version of a traffic split. */
  readonly isNew: boolean;
  /** Instance ID, or empty if the entry aggregates several instances. */
  readonly id: string;
  /** The histogram, which the load balancer keeps updating until it is reported. */
  readonly times: CallTimes;
}

export interface CallBookHost {
  readonly time: Time;
  /**
   * Sends a report if a stream can take it now, calling `buildReport` only in that case. Returns
   * whether it was sent.
   */
  tell(report: () => Report): boolean;
}

export class CallBook {
  readonly #host: CallBookHost;
  readonly #alarm: Alarm;
  /**
   * Unreported entries. Each has at least one call, except one whose first call is being recorded.
   */
  #called: readonly Called[] = [];
  #recent: Called[] = [];
  readonly #soon = new Ration(CALL_REPORT_MS, CALL_REPORTS_SOON_MAX);
  #isHurried = false;

  constructor(host: CallBookHost) {
    this.#host = host;
    this.#alarm = new Alarm(host.time, () => this.#ring());
  }

  /**
   * Tracks an instance's statistics for the next report. Called just before its first call since
   * the last report is recorded.
   */
  begin(called: Called): void {
    if (this.#recent.length === 0) this.#alarm.by(this.#host.time.nowMs() + CALL_REPORT_MS);
    this.#recent.push(called);
  }

  /**
   * Schedules an early report, subject to a rate limit. Called when the new version of a split
   * fails a call.
   */
  hurry(): void {
    const nowMs = this.#host.time.nowMs();
    if (this.#isHurried || !this.#soon.takes(nowMs)) return;
    this.#isHurried = true;
    this.#alarm.by(nowMs + CALL_REPORT_SOON_MS);
  }

  /** Stops the timer and sends any remaining statistics if a stream is available. */
  close(): void {
    this.#alarm.stop();
    this.#tell();
  }

  #ring(): void {
    this.#isHurried = false;
    this.#tell();
    if (this.#called.length > CALLED_KEPT_MAX) this.#called = byService(this.#called);
    if (this.#called.length > 0) this.#alarm.by(this.#host.time.nowMs() + CALL_REPORT_MS);
  }

  #tell(): void {
    this.#called = [...this.#called, ...this.#recent];
    this.#recent = [];
    if (this.#called.length === 0) return;
    this.#host.tell(() => {
      const { report, left } = reportOf(this.#called);
      this.#called = left;
      return report;
    });
  }
}

/**
 * Fraction of an overfull report that is used for per-instance rows. The rest is for per-service
 * totals.
 */
const SHARE_OF_INSTANCES = 3 / 4;

/**
 * Builds a report and clears the histograms that it includes. `remaining` holds the entries that
 * did not fit.
 */
function reportOf(called: readonly Called[]): { report: Report; left: readonly Called[] } {
  const sorted = busiestFirst(called);
  const whole = new Page();
  if (sorted.every((one) => whole.takes(one, 1))) {
    const report = whole.report();
    for (const { times } of called) times.clear();
    return { report, left: [] };
  }
  const page = new Page();
  const rest = sorted.filter((one) => !page.takes(one, SHARE_OF_INSTANCES));
  const told = new Set(sorted);
  for (const one of rest) told.delete(one);
  const left = busiestFirst(byService(rest)).filter((one) => !page.takes(one, 1));
  const report = page.report();
  for (const { times } of told) times.clear();
  return { report, left };
}

function busiestFirst(called: readonly Called[]): Called[] {
  return [...called].sort((a, b) => b.times.count - a.times.count);
}

/**
 * Returns the grouping key of an entry. Each combination of service and split appears once in a
 * report.
 */
function groupOf({ service, split }: Called): string {
  return `${service} ${split}`;
}

/** Merges entries into per-service totals and clears the source histograms. */
function byService(called: readonly Called[]): readonly Called[] {
  const sums = new Map<string, Called>();
  for (const one of called) {
    const side = `${groupOf(one)} ${one.isNew}`;
    const sum = sums.get(side) ?? { ...one, id: '', times: new CallTimes() };
    sum.times.merge(one.times);
    one.times.clear();
    sums.set(side, sum);
  }
  return [...sums.values()];
}

/** Builds one report within the row and byte limits. */
class Page {
  readonly #groups = new Map<string, Called[]>();
  #rows = 0;
  #bytes = 0;

  /**
   * Adds an entry, or returns false if the report would then exceed `fraction` of its size limits.
   */
  takes(called: Called, share: number): boolean {
    const { service, split } = called;
    const group = groupOf(called);
    const found = this.#groups.get(group);
    const head = found === undefined ? textBytes(service) + textBytes(split) : 0;
    const bytes = this.#bytes + bytesOf(called) + head;
    const isTooMuch =
      this.#rows >= CALL_REPORT_ROWS_MAX * share || bytes > CALL_REPORT_BYTES_MAX * share;
    if (isTooMuch) return false;
    this.#rows++;
    this.#bytes = bytes;
    if (found === undefined) this.#groups.set(group, [called]);
    else found.push(called);
    return true;
  }

  report(): Report {
    const services = [...this.#groups.values()].map((called) => {
      const { service, split } = called[0]!;
      const instances = called.map(({ id, isNew, times }) => ({ id, isNew, times: times.row }));
      return { service, split, instances };
    });
    return { services };
  }
}

/** Size of a protobuf field tag plus the length prefix of a message under 2 MB. */
const HEAD_BYTES = 4;

function textBytes(text: string): number {
  return 2 * HEAD_BYTES + Buffer.byteLength(text);
}

/** Returns an upper bound on the encoded size of an entry. */
function bytesOf({ id, times: { failures, clientErrors, sumUs, maxUs, steps } }: Called): number {
  const numbers = [failures, clientErrors, sumUs, maxUs, ...steps];
  return numbers.reduce((sum, each) => sum + numberBytes(each), textBytes(id) + 4 * HEAD_BYTES);
}

function numberBytes(value: number): number {
  return 1 + Math.floor(Math.log2(Math.max(1, value)) / 7);
}
