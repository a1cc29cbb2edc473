/** The recent lags of each service's readers. A lag counts until its life ends. */
import { MultiMap } from '../lib/collections/multi-map.js';
import type { Clock } from '../lib/environment.js';
import { POLLER_IDLE_TIMEOUT_MS } from '../model/limits.js';
import type { Lag, LagScope } from '../model/reader-lag.js';

/** Beyond this many services, a lag is stored for all services of its namespace. */
export const LAGGING_SERVICES_MAX = 10_000;
/** Of the lags that end within one such period, only the longest is kept. */
const PERIOD_MS = POLLER_IDLE_TIMEOUT_MS / 4;
const READER_CHARACTERS_MAX = 160;

interface Entry {
  readonly lag: Lag;
  readonly untilMs: number;
}

export class LagTable {
  readonly #clock: Pick<Clock, 'nowMs'>;
  /** Longest first. A shorter lag is kept only if it outlives the longer ones. */
  readonly #entries = new Map<string, readonly Entry[]>();
  /** Indexes `#entries` by service, so that `find` is cheap for the many services without lags. */
  readonly #keysByService = new MultiMap<string, string>();

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock;
  }

  merge(lag: Lag): void {
    const isFull = this.#entries.size >= LAGGING_SERVICES_MAX && !this.#entries.has(toLagKey(lag));
    const service = isFull ? undefined : lag.service;
    const reader = lag.reader.slice(0, READER_CHARACTERS_MAX).toWellFormed();
    const nowMs = this.#clock.nowMs();
    const untilMs = nowMs + Math.min(lag.ttlMs, POLLER_IDLE_TIMEOUT_MS);
    const entry = { lag: { ...lag, service, reader }, untilMs };
    const key = toLagKey(entry.lag);
    const candidates = [entry, ...(this.#entries.get(key) ?? [])]
      .filter((it) => it.untilMs > nowMs)
      .sort((a, b) => b.lag.lagMs - a.lag.lagMs || b.untilMs - a.untilMs);
    let lastPeriod = Number.NEGATIVE_INFINITY;
    const kept = candidates.filter((it) => {
      const period = Math.floor(it.untilMs / PERIOD_MS);
      const isLater = period > lastPeriod;
      if (isLater) lastPeriod = period;
      return isLater;
    });
    if (kept.length === 0) return this.#delete(key);
    this.#entries.set(key, kept);
    this.#keysByService.add(service ?? '', key);
  }

  /** Returns the lags of the service's readers and of those of all services, longest first. */
  find(root: string, service: string, scopes: readonly LagScope[]): Lag[] {
    const lags: Lag[] = [];
    const names = [service, ''].filter((name) => this.#keysByService.get(name).size > 0);
    for (const scope of scopes)
      for (const isCaching of [true, false])
        for (const name of names)
          lags.push(...this.#list(toLagKey({ root, service: name, scope, isCaching })));
    return lags.sort((a, b) => b.lagMs - a.lagMs);
  }

  /** Returns the lags of each key, longest first, and forgets those that have ended. */
  sweep(): (readonly Lag[])[] {
    const groups: (readonly Lag[])[] = [];
    for (const key of this.#entries.keys()) {
      const lags = this.#list(key);
      if (lags.length === 0) this.#delete(key);
      else groups.push(lags);
    }
    return groups;
  }

  /** Removes and returns up to `countMax` lags, beginning with the services that came first. */
  take(countMax: number): Lag[] {
    const taken: Lag[] = [];
    for (const key of this.#entries.keys()) {
      const lags = this.#list(key);
      if (taken.length + lags.length > countMax) break;
      taken.push(...lags);
      this.#delete(key);
    }
    return taken;
  }

  #delete(key: string): void {
    this.#keysByService.delete(this.#entries.get(key)?.[0]?.lag.service ?? '', key);
    this.#entries.delete(key);
  }

  #list(key: string): Lag[] {
    const entries = this.#entries.get(key);
    if (entries === undefined) return [];
    const nowMs = this.#clock.nowMs();
    return entries
      .map(({ lag, untilMs }) => ({ ...lag, ttlMs: Math.floor(untilMs - nowMs) }))
      .filter(({ ttlMs }) => ttlMs > 0);
  }
}

/** Caching readers have keys of their own, because a longer lag of another may cause a shorter wait. */
export function toLagKey({
  root,
  service = '',
  scope,
  isCaching,
}: Omit<Lag, 'lagMs' | 'ttlMs' | 'reader'>): string {
  return `${isCaching ? 'caching' : 'other'}/${scope}/${root}/${service}`;
}
