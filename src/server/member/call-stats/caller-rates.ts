/**
 * Request rates by caller and service, from the call reports of this minute and the previous one.
 * They show which services depend on each other.
 */
import { CallTimes } from '../../../common/lib/latency-histogram.js';
import { getRateWindowMs, type ServiceReport } from '../../../common/model/call-stats.js';
import type { CallerRate } from '../../../common/model/subscribers.js';
import { CALLER_RATES_MAX } from '../limits.js';

const MINUTE_MS = 60_000;

interface ServiceCalls {
  /** When the first and the last report of the minute arrived. */
  readonly firstMs: number;
  lastMs: number;
  readonly byCaller: Map<string, { calls: number; failures: number }>;
}

export class CallerRates {
  #minute = 0;
  #current = new Map<string, ServiceCalls>();
  #previous = new Map<string, ServiceCalls>();
  #rowCount = 0;

  /** Adds a report that the member has validated and accepted. */
  add(caller: string, { service, instances }: ServiceReport, nowMs: number): void {
    const sum = new CallTimes();
    for (const { times } of instances) sum.merge(times!);
    if (sum.volume === 0) return;
    this.#rotate(nowMs);
    const entry: ServiceCalls = this.#current.getOrInsertComputed(service, () => ({
      firstMs: nowMs,
      lastMs: nowMs,
      byCaller: new Map(),
    }));
    entry.lastMs = nowMs;
    const name = entry.byCaller.has(caller) || this.#rowCount < CALLER_RATES_MAX ? caller : '';
    const row = entry.byCaller.get(name) ?? { calls: 0, failures: 0 };
    if (row.calls === 0) this.#rowCount++;
    row.calls += sum.volume;
    row.failures += sum.allFailures + sum.failedConnects;
    entry.byCaller.set(name, row);
  }

  /** Returns the busiest callers of a service, or of all services if the name is empty. */
  list({ service, limit }: { service: string; limit: number }, nowMs: number): CallerRate[] {
    this.#rotate(nowMs);
    const services =
      service === '' ? new Set([...this.#previous.keys(), ...this.#current.keys()]) : [service];
    return [...services]
      .flatMap((name) => this.#listService(name, nowMs))
      .sort((a, b) => b.perSecond - a.perSecond)
      .slice(0, limit);
  }

  #listService(service: string, nowMs: number): CallerRate[] {
    const minutes = [this.#previous, this.#current].flatMap((minute) => minute.get(service) ?? []);
    if (minutes.length === 0) return [];
    const span = { firstReportTime: minutes[0]!.firstMs, lastReportTime: minutes.at(-1)!.lastMs };
    const windowMs = getRateWindowMs(span, nowMs);
    const seconds = windowMs / 1_000;
    const rates = new Map<string, CallerRate>();
    for (const [caller, { calls, failures }] of minutes.flatMap(({ byCaller }) => [...byCaller])) {
      const { perSecond = 0, failuresPerSecond = 0 } = rates.get(caller) ?? {};
      rates.set(caller, {
        caller,
        service,
        perSecond: perSecond + calls / seconds,
        failuresPerSecond: failuresPerSecond + failures / seconds,
        windowMs,
      });
    }
    return [...rates.values()];
  }

  #rotate(nowMs: number): void {
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute === this.#minute) return;
    this.#previous = minute === this.#minute + 1 ? this.#current : new Map();
    this.#current = new Map();
    this.#minute = minute;
    this.#rowCount = 0;
  }
}
