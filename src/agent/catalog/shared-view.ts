/** The base of the views that all local clients share: freshness, failure and listeners. */

import { POLLERS_PER_SERVICE_MAX } from '../../api/limits.js';
import { LruCache } from '../../lib/collections/lru-cache.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { DISK_CACHE_DELAY_MS } from '../../model/client-limits.js';
import { RollcallError } from '../../model/errors.js';
import type { PooledResource } from './pool.js';

/** How long a new view without data waits for the cluster before its reads fail. */
const LOAD_TIMEOUT_MS = 3_000;

export abstract class SharedView<State extends object> implements PooledResource {
  readonly listeners = new Set<() => void>();
  protected readonly time: Time;
  /** The last known state. It is undefined until the cluster or the disk cache supplies one. */
  protected state: State | undefined;
  /** The reason why the view receives no updates, other than an unreachable cluster. */
  protected error: RollcallError | undefined;
  /** True if the subscription has ended. `restartIfEnded` starts another. */
  protected hasEnded = false;
  readonly #subject: string;
  /** Time of each polling client's last poll, keyed by its identities. */
  readonly #polledAtMs = new LruCache<string, number>(POLLERS_PER_SERVICE_MAX);
  #timers: readonly Cancel[] = [];
  #phase: 'starting' | 'fallback' | 'timed-out' = 'starting';

  constructor(time: Time, subject: string) {
    this.time = time;
    this.#subject = subject;
  }

  /** The time since the state was last known to be current, or undefined if it is current. */
  abstract get staleMs(): number | undefined;
  protected abstract subscribe(): void;
  protected abstract unsubscribe(): void;

  get lastState(): State | undefined {
    return this.state;
  }

  get isCurrent(): boolean {
    return this.state !== undefined && !this.hasEnded && this.staleMs === undefined;
  }

  /** True if the cluster has failed to respond in time, as opposed to rejecting the view. */
  get isDisconnected(): boolean {
    return this.#phase !== 'starting' && this.error === undefined && !this.isCurrent;
  }

  /** A stale view is kept, because the disk cache may not have its data. */
  get isRetained(): boolean {
    return this.state !== undefined && this.isDisconnected;
  }

  /**
   * Returns whether a read should respond now. `isOutage` is asked only if there is stale data. A
   * client keeps a response, so the list of a member that is catching up waits like a saved one.
   */
  isReady(isOutage: () => boolean): boolean {
    if (this.isCurrent || this.error !== undefined || this.#phase === 'timed-out') return true;
    return this.state !== undefined && (this.#phase === 'fallback' || isOutage());
  }

  getState(): State & { readonly staleMs?: number } {
    if (this.error !== undefined && (this.hasEnded || this.state === undefined)) throw this.error;
    if (this.state === undefined) {
      const text = `the agent has no cached copy of ${this.#subject} and cannot reach a cluster with a leader: check the cluster with \`rollcall status\``;
      throw new RollcallError('UNAVAILABLE', text);
    }
    const { staleMs } = this;
    return staleMs === undefined ? this.state : { ...this.state, staleMs };
  }

  /** Records a poll and returns the time since the same client's previous one, or infinity. */
  recordPoll(client: string, atMs: number): number {
    const sinceMs = atMs - (this.#polledAtMs.get(client) ?? Number.NEGATIVE_INFINITY);
    this.#polledAtMs.set(client, atMs);
    return sinceMs;
  }

  start(): this {
    this.#cancelTimers();
    this.#phase = 'starting';
    this.error = undefined;
    this.hasEnded = false;
    const enterAfter = (delayMs: number, phase: 'fallback' | 'timed-out') =>
      this.time.after(delayMs, () => {
        this.#phase = phase;
        this.notify();
      });
    this.#timers = [
      enterAfter(DISK_CACHE_DELAY_MS, 'fallback'),
      enterAfter(LOAD_TIMEOUT_MS, 'timed-out'),
    ];
    this.subscribe();
    return this;
  }

  restartIfEnded(): void {
    if (this.hasEnded) this.start();
  }

  close(): void {
    this.#cancelTimers();
    this.unsubscribe();
    this.end(createClosedError());
  }

  protected end(error: RollcallError): void {
    this.error = error;
    this.hasEnded = true;
    this.notify();
  }

  protected notify(): void {
    for (const listener of [...this.listeners]) listener();
  }

  #cancelTimers(): void {
    for (const cancel of this.#timers) cancel();
  }
}

export function createClosedError(): RollcallError {
  return new RollcallError('UNAVAILABLE', 'the agent is stopping: retry when it has restarted');
}
