/**
 * Reports the poll intervals of an agent's clients to its member, at most once a second. A member
 * keeps them only in memory, so the slowest recent ones are repeated on every new stream.
 */
import type { PollInterval } from '../../common/gen/index.js';
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import type { Time } from '../../common/lib/environment.js';
import {
  DRAIN_WAIT_MS_MIN,
  POLL_REPORT_MS,
  POLL_REPORT_ROWS_MAX,
  POLLER_IDLE_TIMEOUT_MS,
} from '../../common/model/limits.js';
import { DeadlineTimer } from '../core/timers.js';

/** Exceeds the number of an agent's subscriptions. */
const SERVICES_MAX = 4_096;

interface PollReporterDeps {
  readonly time: Time;
  /** Calls `takePolls` and sends its result, if a stream can take a report now. */
  sendReport(takePolls: (stream: object) => readonly PollInterval[]): void;
}

interface PolledService {
  readonly service: string;
  /** The longest recent interval, and the time at which it was measured. */
  slowest: { readonly intervalMs: number; readonly atMs: number };
  /** The longest interval since the service was last reported, or 0. */
  unreportedMs: number;
  polledAtMs: number;
  reportedAtMs: number;
}

export class PollReporter {
  readonly #deps: PollReporterDeps;
  readonly #timer: DeadlineTimer;
  readonly #services = new LruCache<string, PolledService>(SERVICES_MAX);
  #stream: object | undefined;
  #isClosed = false;

  constructor(deps: PollReporterDeps) {
    this.#deps = deps;
    this.#timer = new DeadlineTimer(deps.time, () => this.#onTimer());
  }

  /** Ignores an interval that every drain covers, and that of a client which counted as gone. */
  record(service: string, sinceMs: number): void {
    const intervalMs = Math.ceil(sinceMs);
    if (this.#isClosed || intervalMs <= DRAIN_WAIT_MS_MIN || intervalMs > POLLER_IDLE_TIMEOUT_MS)
      return;
    const atMs = this.#deps.time.nowMs();
    // The timer runs for as long as there are records.
    if (this.#services.size === 0) this.#timer.fireBy(atMs);
    const poll = { intervalMs, atMs };
    const entry = this.#services.get(service) ?? {
      service,
      slowest: poll,
      unreportedMs: 0,
      polledAtMs: atMs,
      reportedAtMs: Number.MIN_SAFE_INTEGER,
    };
    if (intervalMs >= entry.slowest.intervalMs || isExpired(entry.slowest.atMs, atMs))
      entry.slowest = poll;
    entry.unreportedMs = Math.max(entry.unreportedMs, intervalMs);
    entry.polledAtMs = atMs;
    this.#services.set(service, entry);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
  }

  #onTimer(): void {
    const nowMs = this.#deps.time.nowMs();
    for (const { service, polledAtMs } of this.#services.values())
      if (isExpired(polledAtMs, nowMs)) this.#services.delete(service);
    if (this.#services.size === 0) return;
    this.#deps.sendReport((stream) => this.#takePolls(stream, nowMs));
    this.#timer.fireBy(nowMs + POLL_REPORT_MS);
  }

  /** If the services do not fit in one report, those that have waited longest go first. */
  #takePolls(stream: object, nowMs: number): readonly PollInterval[] {
    const entries = [...this.#services.values()];
    if (stream !== this.#stream)
      for (const entry of entries)
        entry.unreportedMs = Math.max(entry.unreportedMs, entry.slowest.intervalMs);
    this.#stream = stream;
    const dueEntries = entries
      .filter(({ unreportedMs }) => unreportedMs > 0)
      .sort((a, b) => a.reportedAtMs - b.reportedAtMs)
      .slice(0, POLL_REPORT_ROWS_MAX);
    return dueEntries.map((entry) => {
      const poll = { service: entry.service, intervalMs: entry.unreportedMs };
      entry.unreportedMs = 0;
      entry.reportedAtMs = nowMs;
      return poll;
    });
  }
}

function isExpired(atMs: number, nowMs: number): boolean {
  return nowMs - atMs > POLLER_IDLE_TIMEOUT_MS;
}
