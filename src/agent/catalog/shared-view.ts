/** The base of the views that all local clients share: freshness, failure and listeners. */

import type { Cancel, Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import { VIEW_OVERHEAD_BYTES } from '../../protocols/api/limits.js';
import type { AgentContext } from '../context.js';
import type { PooledResource } from './pool.js';

/** How long a new view without data waits before its reads fail, unless data is arriving. */
const LOAD_TIMEOUT_MS = 3_000;

export abstract class SharedView<State extends object> implements PooledResource {
  readonly listeners = new Set<() => void>();
  onResize?: (bytes: number) => void;
  /** The region whose copies the view lists. Undefined for the default view. */
  readonly region: string | undefined;
  protected readonly time: Time;
  /** The last known state. It is undefined until the cluster or the disk cache supplies one. */
  protected abstract readonly state: State | undefined;
  /** The reason why the view receives no updates, other than an unreachable cluster. */
  protected error: RollcallError | undefined;
  /** True if the subscription has ended. `restartIfEnded` starts another. */
  protected hasEnded = false;
  readonly #client: AgentContext['client'];
  readonly #subject: string;
  #cancelTimer: Cancel | undefined;
  #hasTimedOut = false;

  constructor(
    { client, time }: Pick<AgentContext, 'client' | 'time'>,
    subject: string,
    region: string | undefined,
  ) {
    this.region = region;
    this.time = time;
    this.#client = client;
    this.#subject = region ? `${subject} in region ${region}` : subject;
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
    return this.isReady && this.error === undefined && !this.isCurrent;
  }

  /** A stale view is kept, because the disk cache may not have its data. */
  get isRetained(): boolean {
    return this.state !== undefined && this.isDisconnected;
  }

  /** True if a read should respond now. The SDK decides when a stale list may be used. */
  get isReady(): boolean {
    return this.isLoaded || this.error !== undefined || this.#hasTimedOut;
  }

  /** True if the current subscription has supplied a state. */
  protected get isLoaded(): boolean {
    return this.state !== undefined;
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

  start(): this {
    this.#cancelTimer?.();
    this.#hasTimedOut = false;
    this.error = undefined;
    this.hasEnded = false;
    this.#startLoadTimer();
    this.subscribe();
    return this;
  }

  #startLoadTimer(): void {
    this.#cancelTimer = this.time.after(LOAD_TIMEOUT_MS, () => {
      if (!this.isLoaded && this.#client.isLoading()) return this.#startLoadTimer();
      this.#hasTimedOut = true;
      this.notify();
    });
  }

  restartIfEnded(): void {
    if (this.hasEnded) this.start();
  }

  close(error = createClosedError()): void {
    this.#cancelTimer?.();
    this.unsubscribe();
    this.end(error);
  }

  protected end(error: RollcallError): void {
    this.error = error;
    this.hasEnded = true;
    this.notify();
  }

  /** Reports the estimated memory of the contents. The view may be closed as a result. */
  protected resize(contentBytes: number): void {
    this.onResize?.(VIEW_OVERHEAD_BYTES + contentBytes);
  }

  protected notify(): void {
    for (const listener of [...this.listeners]) listener();
  }
}

export function createClosedError(): RollcallError {
  return new RollcallError('UNAVAILABLE', 'the agent is stopping: retry when it has restarted');
}
