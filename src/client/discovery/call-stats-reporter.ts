/**
 * How the calls of this client went since it said so last, instance by instance, and what it tells a member of them every ten
 * seconds, or sooner when a new version fails. Invariant: a call is told once or never: what was handed to a stream is not told again, whatever becomes of that, and
 * what no stream takes waits for the next time.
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
  /** The share of users under which the calls were made; empty: the service is not split. */
  readonly split: string;
  /** To the new version of a split service. */
  readonly isNew: boolean;
  /** Empty: of several. */
  readonly id: string;
  /** Counted in by whoever makes the calls. */
  readonly times: CallTimes;
}

export interface CallBookHost {
  readonly time: Time;
  /** Asks for the report only when it can be sent now; false: it cannot. */
  tell(report: () => Report): boolean;
}

export class CallBook {
  readonly #host: CallBookHost;
  readonly #alarm: Alarm;
  /** Each with a call at least, but for one that is just being counted. */
  #called: readonly Called[] = [];
  #recent: Called[] = [];
  readonly #soon = new Ration(CALL_REPORT_MS, CALL_REPORTS_SOON_MAX);
  #isHurried = false;

  constructor(host: CallBookHost) {
    this.#host = host;
    this.#alarm = new Alarm(host.time, () => this.#ring());
  }

  /** The first call to an instance since the last report is about to be counted in `times`, and more will be. */
  begin(called: Called): void {
    if (this.#recent.length === 0) this.#alarm.by(this.#host.time.nowMs() + CALL_REPORT_MS);
    this.#recent.push(called);
  }

  /** A new version has failed. */
  hurry(): void {
    const nowMs = this.#host.time.nowMs();
    if (this.#isHurried || !this.#soon.takes(nowMs)) return;
    this.#isHurried = true;
    this.#alarm.by(nowMs + CALL_REPORT_SOON_MS);
  }

  /** Tells what is left, if somebody listens. */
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

/** What instances have of a report that does not hold all of them; the rest is for sums by service. */
const SHARE_OF_INSTANCES = 3 / 4;

/** Empties what it has told. `left`: found no room. */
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

/** A service, and the share of one that is split, stand once in a report. */
function groupOf({ service, split }: Called): string {
  return `${service} ${split}`;
}

/** Empties what it has summed. */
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

/** A report that fills up. */
class Page {
  readonly #groups = new Map<string, Called[]>();
  #rows = 0;
  #bytes = 0;

  /** False: it would be more than this share of a report. */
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

/** A tag, and the length of a message of less than two megabytes. */
const HEAD_BYTES = 4;

function textBytes(text: string): number {
  return 2 * HEAD_BYTES + Buffer.byteLength(text);
}

/** On the wire, or a little more. */
function bytesOf({ id, times: { failures, clientErrors, sumUs, maxUs, steps } }: Called): number {
  const numbers = [failures, clientErrors, sumUs, maxUs, ...steps];
  return numbers.reduce((sum, each) => sum + numberBytes(each), textBytes(id) + 4 * HEAD_BYTES);
}

function numberBytes(value: number): number {
  return 1 + Math.floor(Math.log2(Math.max(1, value)) / 7);
}
