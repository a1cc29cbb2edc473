/** Turns the reads that a member or an agent serves into lags, by measuring poll intervals. */
import type { Clock } from '../lib/environment.js';
import { hash32 } from '../lib/murmur3.js';
import { DRAIN_WAIT_MS_MAX, DRAIN_WAIT_MS_MIN, POLLER_IDLE_TIMEOUT_MS } from '../model/limits.js';
import type { Freshness, Lag, Polling } from '../model/reader-lag.js';
import { LOCAL_REGION } from '../model/regions.js';

/** Maximum number of pairs of a poller and a service. Each takes about 100 bytes. */
export const POLLERS_MAX = 100_000;
const POLLED_SERVICES_PER_CONNECTION_MAX = 256;

export interface InstanceRead extends Pick<Lag, 'root' | 'service'> {
  /** The region that the read names, if any, with `LOCAL_REGION` for the cluster's own. */
  readonly region?: string | undefined;
  readonly identities: readonly string[];
  readonly freshness: Freshness;
}

export class LagMeter {
  readonly #clock: Pick<Clock, 'nowMs'>;
  readonly #byProgram = new PollTimes(POLLERS_MAX);
  readonly #byConnection = new WeakMap<object, PollTimes>();

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock;
  }

  /** Returns the reader's lag, or undefined if the minimum drain wait covers it. */
  measure(read: InstanceRead): Lag | undefined {
    const { root, service, region, identities, freshness } = read;
    if (typeof freshness === 'string') return undefined;
    const lagMs = freshness.type === 'poll' ? this.#measurePoll(read, freshness) : freshness.lagMs;
    if (lagMs <= DRAIN_WAIT_MS_MIN) return undefined;
    const scope = !region ? 'default' : region === LOCAL_REGION ? 'local' : 'named';
    // The other identities can hold the hash of a secret.
    const address = identities.find((identity) => identity.startsWith('ip:'))?.slice('ip:'.length);
    const { protocol, userAgent } = freshness;
    const reader = `${protocol} client${address ? ` at ${address}` : ''}${userAgent ? ` (${userAgent})` : ''}`;
    const isCaching = freshness.type === 'throttled' || freshness.estimateLagMs !== undefined;
    return { root, service, scope, lagMs, ttlMs: POLLER_IDLE_TIMEOUT_MS, reader, isCaching };
  }

  /**
   * Measures by connection, so that a fast poller does not hide a slow one with the same
   * credentials, and by program, because many pollers connect anew each time.
   */
  #measurePoll(
    { root, service = '', region = '', identities }: InstanceRead,
    poll: Polling,
  ): number {
    const { protocol, userAgent = '', connection, estimateLagMs } = poll;
    const nowMs = this.#clock.nowMs();
    const key = hash32(
      `${root}/${service}/${region}/${protocol}/${identities.join()}/${userAgent}`,
    );
    const intervalMs = this.#byProgram.record(key, nowMs);
    const onConnectionMs = connection && this.#getPollTimes(connection).record(key, nowMs);
    // A poller that cannot be measured may be the slowest.
    if (intervalMs === undefined) return estimateLagMs?.(undefined) ?? DRAIN_WAIT_MS_MAX;
    const longestMs = Math.ceil(Math.max(intervalMs, onConnectionMs ?? 0));
    if (estimateLagMs) return estimateLagMs(longestMs);
    // Like a notification, the next response must reach the poller, and its last call the server.
    return longestMs > DRAIN_WAIT_MS_MIN ? longestMs + DRAIN_WAIT_MS_MIN : 0;
  }

  #getPollTimes(connection: object): PollTimes {
    return this.#byConnection.getOrInsertComputed(
      connection,
      () => new PollTimes(POLLED_SERVICES_PER_CONNECTION_MAX),
    );
  }
}

/** The time of each poller's last read. */
class PollTimes {
  readonly #sizeMax: number;
  readonly #polledAtMs = new Map<number, number>();
  #sweptAtMs = Number.NEGATIVE_INFINITY;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  /** Returns the time since the previous poll, 0 for a first one, and undefined if it is full. */
  record(key: number, nowMs: number): number | undefined {
    const times = this.#polledAtMs;
    if (nowMs - this.#sweptAtMs > DRAIN_WAIT_MS_MAX) {
      this.#sweptAtMs = nowMs;
      for (const [poller, atMs] of times)
        if (nowMs - atMs > POLLER_IDLE_TIMEOUT_MS) times.delete(poller);
    }
    const previousMs = times.get(key);
    // Evicting the oldest would drop each poller just before its next read.
    if (previousMs === undefined && times.size >= this.#sizeMax) return undefined;
    times.set(key, nowMs);
    const intervalMs = nowMs - (previousMs ?? nowMs);
    return intervalMs > POLLER_IDLE_TIMEOUT_MS ? 0 : intervalMs;
  }
}
