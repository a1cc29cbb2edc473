/**
 * The `Discovery` implementation: a live in-memory view of one service, from which picks need no
 * network round trip. `service-cache.ts` maintains the instance list and its freshness; this file
 * adds load balancing and listeners.
 */
import { isRoutable } from '../../catalog/routing.js';
import { SILENT } from '../../catalog/service-view.js';
import type { Random } from '../../lib/environment.js';
import { RollcallError } from '../../model/errors.js';
import { type Instance, isHealthy } from '../../model/instance.js';
import { underLimit } from '../core/deadline.js';
import { type Aloud, firstCaller } from '../core/log.js';
import { heard, reader } from '../core/observable.js';
import { aborted } from '../core/operation.js';
import {
  checkOptions,
  checkSignal,
  checkText,
  checkTimeout,
  checkWhole,
  checkWork,
} from '../core/validate.js';
import type * as api from '../types.js';
import { Balancing } from './balancing.js';
import { balancingTerms, checkBalancing } from './balancing-config.js';
import type { CallBook, Called } from './call-stats-reporter.js';
import { type RunFunction, runPicked } from './retrying-call.js';
import { type KnownHost, KnownRoll } from './service-cache.js';

export interface DiscoveryHost extends KnownHost {
  readonly random: Random;
  /** The zone that this process runs in, or empty if it is not configured. */
  readonly zone: string;
  readonly caller: () => number;
  readonly calls: Pick<CallBook, 'begin' | 'hurry'>;
  closed(discovery: api.Discovery): void;
  /** Creates the error for a wait that timed out. */
  readonly late: (what: string) => RollcallError;
}

const READY_MS_DEFAULT = 10_000;
export class ServiceDiscovery implements api.Discovery {
  readonly service: string;
  readonly #host: DiscoveryHost;
  readonly #known: KnownRoll;
  readonly #options: api.DiscoverOptions;
  readonly #balancing: Balancing;
  readonly #healthListeners = new Set<(event: api.HealthEvent) => void>();
  /**
   * True if the instance list has changed since it was passed to the load balancer. The update is
   * lazy, because many views are watched but never picked from.
   */
  #isChanged = false;

  constructor(host: DiscoveryHost, service: string, options: api.DiscoverOptions) {
    checkBalancing(options);
    this.service = service;
    this.#host = host;
    this.#options = options;
    const { time, random, zone, caller, calls } = host;
    const say = (event: api.HealthEvent): void => this.#onHealth(event);
    const terms = balancingTerms(options, SILENT, zone);
    const counted = (called: Omit<Called, 'service'>): void => calls.begin({ service, ...called });
    const failed = (): void => calls.hurry();
    const own = { service, time, random, caller, tell: say, counted, failed };
    this.#balancing = new Balancing(own, terms);
    const known = { ...options, service };
    this.#known = new KnownRoll(host, known, {
      settings: (settings) => this.#heed(settings),
      instances: () => {
        this.#isChanged = true;
      },
      ended: () => this.#ended(),
    });
  }

  get instances(): readonly Instance[] {
    return this.#known.instances;
  }

  get subset(): readonly Instance[] | undefined {
    return this.#current.subset;
  }

  get revision(): number {
    return this.#known.revision;
  }

  get settings(): api.ServiceSettingsView | undefined {
    return this.#known.settings;
  }

  get state(): api.DiscoveryState {
    return this.#known.state;
  }

  get ageMs(): number {
    return this.#known.ageMs;
  }

  async ready(
    options: api.CallOptions & { readonly min?: number | undefined } = {},
  ): Promise<this> {
    checkOptions('discovery.ready', options);
    const { min = 1, timeoutMs = READY_MS_DEFAULT, signal } = options;
    checkTimeout(timeoutMs);
    checkWhole('min', min);
    checkSignal(signal);
    const { time } = this.#host;
    const found = await underLimit({ time, timeoutMs, signal }, (limit) =>
      this.#known.sets.until((set) => isReady(set, min) || isInVain(set), limit),
    );
    if (found !== undefined && isReady(found, min)) return this;
    throw this.#notReady(min, signal);
  }

  pick(options?: api.PickOptions): Instance {
    checkOptions('pick', options);
    const pick = this.#current.pick(options);
    if (pick === undefined) throw this.#noInstance();
    return pick.instance;
  }

  acquire(options?: api.AcquireOptions): api.PickHandle {
    checkOptions('acquire', options);
    const picked = this.#current.acquire(options);
    if (picked === undefined) throw this.#noInstance();
    return picked;
  }

  avoid(id: string): Disposable {
    checkText('id', id);
    return this.#balancing.avoid(id);
  }

  run<T>(fn: RunFunction<T>, options?: api.RunOptions<T>): Promise<T> {
    const { time } = this.#host;
    const { maxAttempts } = this.#balancing;
    const acquire = (wanted: api.AcquireOptions): api.PickHandle => this.acquire(wanted);
    const sharing = ({ address, port }: Instance): readonly string[] =>
      this.instances.filter((it) => it.address === address && it.port === port).map(({ id }) => id);
    return runPicked({ time, maxAttempts, acquire, sharing }, fn, options);
  }

  subscribe(listener: (set: api.InstanceSet) => void): Disposable {
    checkWork('listener', listener);
    const told = heard(listener);
    const show = (): void => told(this.#known.sets.value);
    if (this.state !== 'PENDING') show();
    return this.#known.sets.listen(show);
  }

  watchHealth(listener: (event: api.HealthEvent) => void): Disposable {
    checkWork('listener', listener);
    const own = heard(listener);
    this.#healthListeners.add(own);
    return { [Symbol.dispose]: () => void this.#healthListeners.delete(own) };
  }

  watchCalls(listener: (call: api.CallEvent) => void): Disposable {
    checkWork('listener', listener);
    return this.#balancing.calls.watch(listener);
  }

  [Symbol.asyncIterator](): AsyncIterator<api.InstanceSet, undefined> {
    return reader((over) => this.#read(over));
  }

  describe(): api.DiscoveryDescription {
    const { service, state, ageMs, revision } = this;
    const balancing = this.#current;
    const instances = this.instances.map(({ id, url, state, suspect = false }) => {
      return { url, state, suspect, ...balancing.describe(id) };
    });
    const { policy: balancer, summary } = balancing;
    return { service, state, ageMs, revision, balancer, ...summary, instances };
  }

  async close(): Promise<void> {
    await this.#known.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async *#read(over: AbortSignal): AsyncGenerator<api.InstanceSet, void, undefined> {
    for await (const set of this.#known.sets.values(over)) {
      if (set.state === 'CLOSED') break;
      if (set.state !== 'PENDING') yield set;
    }
    if (this.#known.failure !== undefined) throw this.#known.failure;
  }

  #heed(settings: api.ServiceSettingsView): void {
    this.#balancing.setTerms(balancingTerms(this.#options, settings, this.#host.zone));
    this.#isChanged = true;
  }

  get #current(): Balancing {
    if (this.#isChanged) {
      this.#isChanged = false;
      this.#balancing.setInstances(this.#known.instances);
    }
    return this.#balancing;
  }

  #onHealth(event: api.HealthEvent): void {
    const { service, id, type, reason } = event;
    this.#host.log.info({ service, id }, `${type}: ${reason}`);
    for (const listener of [...this.#healthListeners]) listener(event);
  }

  #ended(): void {
    this.#balancing.close();
    this.#healthListeners.clear();
    this.#host.closed(this);
  }

  #noInstance(): RollcallError {
    const { error } = this.#known.sets.value;
    const notYet = error?.message ?? 'the instance list is not loaded yet; await ready() first';
    const why = this.state === 'PENDING' ? notYet : whyNone(this.#known.sets.value);
    return new RollcallError('NO_INSTANCE', `${this.service}: ${why}`);
  }

  #notReady(min: number, signal: AbortSignal | undefined): RollcallError {
    if (this.#known.failure !== undefined) return this.#known.failure;
    if (this.state === 'CLOSED') return new RollcallError('CLOSED', 'the discovery view was closed');
    const { error } = this.#known.sets.value;
    if (error !== undefined) return error;
    if (signal?.aborted === true) return aborted(signal);
    return this.#host.late(`${this.service}: ${whyNotReady(this.instances, min)}`);
  }
}

function whyNotReady(instances: readonly Instance[], min: number): string {
  const up = `${instances.filter(isHealthy).length} of ${min} instances are UP`;
  const suspects = instances.filter(({ suspect }) => suspect).length;
  if (suspects === 0) return up;
  return `${up}, not counting ${suspects} listed as suspect (timed out, or restored from a backup); to call suspects, use ready({ min: 0 })`;
}

function whyNone({ instances: known, state }: api.InstanceSet): string {
  if (known.length === 0)
    return state === 'STALE'
      ? 'no instances are known, and the list is stale (no recent leader confirmation)'
      : 'no instances are registered';
  const states = new Set(known.map(({ state }) => state));
  // If an instance is UP, the pick's own options excluded everything, so the states are not worth
  // listing.
  const shown = known.some(isRoutable) ? '' : `: ${[...states].join(', ')}`;
  return `none of the ${known.length} known instances is usable${shown}`;
}

function isReady({ instances, state }: api.InstanceSet, min: number): boolean {
  const isThere = state !== 'PENDING' && state !== 'CLOSED';
  return isThere && instances.filter(isHealthy).length >= min;
}

/**
 * Returns true if waiting is pointless, because the view is closed or is blocked until the access
 * rules change.
 */
function isInVain({ state, error }: api.InstanceSet): boolean {
  return state === 'CLOSED' || error !== undefined;
}

/** Number of open views of one service above which a leak is likely. */
const VIEWS_EXPECTED_MAX = 100;

/**
 * Tracks a client's open discovery views to detect leaks. Creating a view per request shows up only
 * as memory use and extra work on each change, so this warns once, with the call site.
 */
export class OpenViews {
  readonly #warn: Aloud;
  readonly #views = new Set<api.Discovery>();
  readonly #counts = new Map<string, number>();
  #wasTold = false;

  constructor(warn: Aloud) {
    this.#warn = warn;
  }

  /**
   * Adds a view. `sdkFunction` is the SDK function that the application called, used to find the
   * call site.
   */
  add(view: api.Discovery, opener: (...args: never) => unknown): void {
    this.#views.add(view);
    const count = this.#count(view, 1);
    if (count <= VIEWS_EXPECTED_MAX || this.#wasTold) return;
    this.#wasTold = true;
    this.#warn(
      `${count} discovery views of ${view.service} are open, the latest created ${firstCaller(opener)}; reuse one view, or close each after use`,
    );
  }

  delete(view: api.Discovery): void {
    if (this.#views.delete(view)) this.#count(view, -1);
  }

  [Symbol.iterator](): Iterator<api.Discovery> {
    return this.#views.values();
  }

  #count({ service }: api.Discovery, change: 1 | -1): number {
    const count = (this.#counts.get(service) ?? 0) + change;
    if (count === 0) this.#counts.delete(service);
    else this.#counts.set(service, count);
    return count;
  }
}
