/**
 * The `Discovery` implementation: a live in-memory view of one service, from which picks need no
 * network round trip. `service-cache.ts` maintains the instance list and its freshness; this file
 * adds load balancing and listeners.
 */

import { isSameServer } from '../../common/catalog/list-diff.js';
import { isCapacity, isRoutable, isStandby } from '../../common/catalog/routing.js';
import { UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import type { Random } from '../../common/lib/environment.js';
import { checkInteger } from '../../common/model/check-options.js';
import {
  appendHintToCause,
  TOTAL_ATTEMPTS_MAX,
  wasConnectFailure,
} from '../../common/model/error-classification.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Instance } from '../../common/model/instance.js';
import { withDeadline } from '../core/deadline.js';
import { abortedError } from '../core/errors.js';
import { getCallSite, type WarningEmitter } from '../core/log.js';
import { createAbortableIterator, wrapListener } from '../core/observable.js';
import {
  checkFunction,
  checkOptions,
  checkSignal,
  checkText,
  checkTimeout,
} from '../core/validate-arguments.js';
import type * as api from '../types.js';
import type { ActiveRequestReporter, ActiveRequestSource } from './active-request-reporter.js';
import { checkBalancingOptions, resolveBalancingConfig } from './balancing-config.js';
import type { CallStatsEntry, CallStatsReporter } from './call-stats-reporter.js';
import { LoadBalancer } from './load-balancer.js';
import { OverdueListWait } from './overdue-list-wait.js';
import { type RunFunction, runWithRetries } from './retrying-call.js';
import { ServiceCache, type ServiceCacheDeps } from './service-cache.js';
import type { PenaltySource } from './shared-penalties.js';

export interface DiscoveryDeps extends ServiceCacheDeps {
  readonly random: Random;
  /** The zone that this process runs in, or empty if it is not configured. */
  readonly zone: string;
  readonly getSubsetSeed: () => number;
  readonly calls: Pick<CallStatsReporter, 'track' | 'reportSoon'>;
  readonly activeRequests: Pick<ActiveRequestReporter, 'track'>;
  readonly penalties?: PenaltySource | undefined;
  onClosed(discovery: api.Discovery): void;
  /** Returns whether large data is arriving, which may include the first list. */
  isLoading(): boolean;
  /** Creates the error for a wait that timed out. */
  readonly createTimeoutError: (description: string) => RollcallError;
}

const READY_TIMEOUT_MS_DEFAULT = 10_000;
export class ServiceDiscovery implements api.Discovery {
  readonly service: string;
  readonly #deps: DiscoveryDeps;
  readonly #cache: ServiceCache;
  readonly #options: api.DiscoverOptions;
  readonly #balancer: LoadBalancer;
  readonly #overdueListWait: OverdueListWait;
  readonly #healthListeners = new Set<(event: api.HealthEvent) => void>();
  /**
   * True if the instance list has changed since it was passed to the load balancer. The update is
   * lazy, because many applications watch a service without ever picking an instance.
   */
  #isBalancerOutdated = false;
  readonly #listActiveRequests: ActiveRequestSource = () =>
    this.#currentBalancer.listDepartedRequests();

  constructor(deps: DiscoveryDeps, service: string, options: api.DiscoverOptions) {
    checkBalancingOptions(options);
    this.service = service;
    this.#deps = deps;
    this.#options = options;
    const { time, random, zone, getSubsetSeed, calls, penalties } = deps;
    const onHealthEvent = (event: api.HealthEvent): void => this.#onHealth(event);
    const config = resolveBalancingConfig(options, UNSET_SETTINGS, zone);
    const trackCalls = (entry: Omit<CallStatsEntry, 'service'>): void =>
      calls.track({ service, ...entry });
    const onNewVersionFailure = (): void => calls.reportSoon();
    const balancerDeps = {
      service,
      time,
      random,
      getSubsetSeed,
      onHealthEvent,
      trackCalls,
      onNewVersionFailure,
      penalties: penalties && {
        // The end of a penalty would not arrive while the list is stale.
        isPenalized: (id: string) => penalties.isPenalized(id) && this.#cache.state === 'LIVE',
        reportOverdue: penalties.reportOverdue,
      },
    };
    this.#balancer = new LoadBalancer(balancerDeps, config);
    const cacheOptions = { ...options, service };
    this.#cache = new ServiceCache(deps, cacheOptions, {
      onSettings: (settings) => this.#applySettings(settings),
      onInstances: () => {
        this.#isBalancerOutdated = true;
        if (this.#balancer.hasRequestsInFlight) deps.activeRequests.track(this.#listActiveRequests);
      },
      onEnd: () => this.#onCacheClosed(),
    });
    this.#overdueListWait = new OverdueListWait(time, this.#cache);
  }

  get instances(): readonly Instance[] {
    return this.#cache.instances;
  }

  get subset(): readonly Instance[] | undefined {
    return this.#currentBalancer.subset;
  }

  get revision(): number {
    return this.#cache.revision;
  }

  get settings(): api.ServiceSettingsView | undefined {
    return this.#cache.settings;
  }

  get state(): api.DiscoveryState {
    this.#cache.checkStaleness();
    return this.#cache.state;
  }

  get ageMs(): number {
    this.#cache.checkStaleness();
    return this.#cache.ageMs;
  }

  get denialHint(): string | undefined {
    const { error } = this.#cache.snapshots.value;
    return error && `the instance list of ${this.service} may be out of date: ${error.message}`;
  }

  async ready(
    options: api.CallOptions & { readonly min?: number | undefined } = {},
  ): Promise<this> {
    checkOptions('discovery.ready', options);
    const { min = 1, timeoutMs = READY_TIMEOUT_MS_DEFAULT, signal } = options;
    checkTimeout(timeoutMs);
    checkInteger('min', min);
    checkSignal(signal);
    const { time } = this.#deps;
    const isProgressing = (): boolean =>
      options.timeoutMs === undefined && this.state === 'PENDING' && this.#deps.isLoading();
    const instanceSet = await withDeadline(
      { time, timeoutMs, isProgressing, signal },
      (deadlineSignal) =>
        this.#cache.snapshots.waitFor(
          (instanceSet) => isReady(instanceSet, min) || isWaitFutile(instanceSet),
          deadlineSignal,
        ),
    );
    if (instanceSet !== undefined && isReady(instanceSet, min)) return this;
    throw this.#getNotReadyError(min, signal);
  }

  pick(options?: api.PickOptions): Instance {
    checkOptions('pick', options);
    const pick = this.#currentBalancer.pick(options);
    if (pick === undefined) throw this.#createNoInstanceError();
    return pick.instance;
  }

  acquire(options?: api.AcquireOptions): api.PickHandle {
    checkOptions('acquire', options);
    const pickHandle = this.#currentBalancer.acquire(options);
    if (pickHandle === undefined) throw this.#rejectCall(options);
    return pickHandle;
  }

  acquireOrWait(
    options: api.AcquireOptions,
    tried: readonly Instance[],
  ): api.PickHandle | Promise<void> {
    checkOptions('acquire', options);
    // An overdue list may have more dead instances than a call has attempts.
    const wait = options.attempt === TOTAL_ATTEMPTS_MAX ? this.waitForList() : undefined;
    if (wait !== undefined) return wait;
    const pickOptions = tried.length === 0 ? options : withoutTried(options, tried, this.instances);
    const result = this.#currentBalancer.acquire(pickOptions) ?? this.waitForList();
    if (result === undefined) throw this.#rejectCall(options);
    return result;
  }

  waitForList(): Promise<void> | undefined {
    this.#cache.checkStaleness();
    return this.#overdueListWait.join();
  }

  reportNoInstance(connectOnly = false): void {
    // A view without a list knows nothing about the service.
    const { state, error } = this.#cache.snapshots.value;
    if (state === 'PENDING' || state === 'CLOSED' || error !== undefined) return;
    this.#balancer.recordNoInstance(connectOnly);
  }

  avoid(id: string): Disposable {
    checkText('id', id);
    return this.#balancer.avoid(id);
  }

  run<T>(fn: RunFunction<T>, options?: api.RunOptions<T>): Promise<T> {
    const { time } = this.#deps;
    const { maxAttempts } = this.#balancer;
    const acquire = (acquireOptions: api.AcquireOptions, tried: readonly Instance[]) =>
      this.acquireOrWait(acquireOptions, tried);
    const listAtSameAddress = ({ address, port }: Instance): readonly Instance[] =>
      this.instances.filter((instance) => instance.address === address && instance.port === port);
    const result = runWithRetries({ time, maxAttempts, acquire, listAtSameAddress }, fn, options);
    if (this.denialHint === undefined) return result;
    return result.catch((error) => {
      if (wasConnectFailure(error)) appendHintToCause(error, this.denialHint);
      throw error;
    });
  }

  subscribe(listener: (instanceSet: api.InstanceSet) => void): Disposable {
    checkFunction('listener', listener);
    const wrappedListener = wrapListener(listener);
    const emitCurrent = (): void => wrappedListener(this.#cache.snapshots.value);
    if (this.state !== 'PENDING') emitCurrent();
    return this.#cache.snapshots.listen(emitCurrent);
  }

  watchHealth(listener: (event: api.HealthEvent) => void): Disposable {
    checkFunction('listener', listener);
    const wrappedListener = wrapListener(listener);
    this.#healthListeners.add(wrappedListener);
    return { [Symbol.dispose]: () => void this.#healthListeners.delete(wrappedListener) };
  }

  watchCalls(listener: (call: api.CallEvent) => void): Disposable {
    checkFunction('listener', listener);
    return this.#balancer.calls.watch(listener);
  }

  [Symbol.asyncIterator](): AsyncIterator<api.InstanceSet, undefined> {
    return createAbortableIterator((abortSignal) => this.#read(abortSignal));
  }

  describe(): api.DiscoveryDescription {
    const { service, state, ageMs, revision } = this;
    const loadBalancer = this.#currentBalancer;
    const instances = this.instances.map(({ id, url, state, suspect = false }) => {
      return { url, state, suspect, ...loadBalancer.describe(id) };
    });
    const { policy, summary } = loadBalancer;
    return { service, state, ageMs, revision, policy, ...summary, instances };
  }

  async close(): Promise<void> {
    await this.#cache.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async *#read(abortSignal: AbortSignal): AsyncGenerator<api.InstanceSet, void, undefined> {
    for await (const instanceSet of this.#cache.snapshots.values(abortSignal)) {
      if (instanceSet.state === 'CLOSED') break;
      if (instanceSet.state !== 'PENDING') yield instanceSet;
    }
    if (this.#cache.failure !== undefined) throw this.#cache.failure;
  }

  #applySettings(settings: api.ServiceSettingsView): void {
    this.#balancer.setConfig(resolveBalancingConfig(this.#options, settings, this.#deps.zone));
    this.#isBalancerOutdated = true;
  }

  get #currentBalancer(): LoadBalancer {
    if (this.#isBalancerOutdated) {
      this.#isBalancerOutdated = false;
      this.#balancer.setInstances(this.#cache.instances);
    }
    return this.#balancer;
  }

  #onHealth(event: api.HealthEvent): void {
    const { service, id, type, reason } = event;
    this.#deps.log.info({ service, id }, `${type}: ${reason}`);
    for (const listener of [...this.#healthListeners]) listener(event);
  }

  #onCacheClosed(): void {
    this.#balancer.close();
    this.#healthListeners.clear();
    this.#deps.onClosed(this);
  }

  /** A retry or a hedged request is not reported, because its call has had an instance. */
  #rejectCall({ attempt = 1, exclude, connectOnly }: api.AcquireOptions = {}): RollcallError {
    if (attempt === 1 && !exclude?.length) this.reportNoInstance(connectOnly);
    return this.#createNoInstanceError();
  }

  #createNoInstanceError(): RollcallError {
    const { error } = this.#cache.snapshots.value;
    const pendingReason =
      error?.message ?? 'the instance list is not loaded yet; await ready() first';
    const reason =
      this.state === 'PENDING' ? pendingReason : describeNoInstance(this.#cache.snapshots.value);
    const noInstanceError = new RollcallError('NO_INSTANCE', `${this.service}: ${reason}`);
    if (this.state !== 'PENDING') appendHintToCause(noInstanceError, this.denialHint);
    return noInstanceError;
  }

  #getNotReadyError(min: number, signal: AbortSignal | undefined): RollcallError {
    if (this.#cache.failure !== undefined) return this.#cache.failure;
    if (this.state === 'CLOSED')
      return new RollcallError('CLOSED', 'the discovery view was closed');
    const { error } = this.#cache.snapshots.value;
    if (error !== undefined) return error;
    if (signal?.aborted === true) return abortedError(signal);
    return this.#deps.createTimeoutError(
      `${this.service}: ${describeNotReady(this.instances, min)}`,
    );
  }
}

/** Excludes the instances that a call has tried, unless another server has taken their ID since. */
function withoutTried(
  options: api.AcquireOptions,
  tried: readonly Instance[],
  listed: readonly Instance[],
): api.AcquireOptions {
  const triedById = new Map(tried.map((instance) => [instance.id, instance]));
  const unchanged = listed.filter((it) => {
    const earlier = triedById.get(it.id);
    return earlier?.url === it.url && isSameServer(it, earlier);
  });
  return { ...options, exclude: [...(options.exclude ?? []), ...unchanged.map(({ id }) => id)] };
}

function describeNotReady(instances: readonly Instance[], min: number): string {
  const upSummary = `${countReady(instances)} of ${min} instances are UP`;
  const suspects = instances.filter(({ suspect }) => suspect).length;
  if (suspects === 0) return upSummary;
  return `${upSummary}, not counting ${suspects} listed as suspect (timed out, or restored from a backup); to call suspects, use ready({ min: 0 })`;
}

function describeNoInstance(instanceSet: api.InstanceSet): string {
  const { instances: knownInstances, state, mayBePartial } = instanceSet;
  if (knownInstances.length === 0)
    return state === 'STALE'
      ? 'no instances are known, and the list is stale (no recent leader confirmation)'
      : 'no instances are registered';
  const states = new Set(knownInstances.map(({ state }) => state));
  // List the instance states only if none is UP. Otherwise the cause is the caller's pick options
  // (tags, role or exclusions), not the states.
  const statesSuffix = knownInstances.some(isRoutable) ? '' : `: ${[...states].join(', ')}`;
  const leaderSuffix = mayBePartial
    ? '; no leader has confirmed the list, so it names no primary: check the cluster with `rollcall status`'
    : '';
  return `none of the ${knownInstances.length} known instances is usable${statesSuffix}${leaderSuffix}`;
}

function countReady(instances: readonly Instance[]): number {
  return instances.filter((instance) => isCapacity(instance) && !isStandby(instance)).length;
}

function isReady({ instances, state }: api.InstanceSet, min: number): boolean {
  const isLoaded = state !== 'PENDING' && state !== 'CLOSED';
  return isLoaded && countReady(instances) >= min;
}

/**
 * Returns true if waiting for instances is pointless, because the `Discovery` is closed or the
 * client lacks permission to read the service.
 */
function isWaitFutile({ state, error }: api.InstanceSet): boolean {
  return state === 'CLOSED' || error !== undefined;
}

/** Number of open `Discovery` objects for one service above which a leak is likely. */
const VIEWS_EXPECTED_MAX = 100;

/**
 * Tracks a client's open `Discovery` objects to detect leaks, such as creating one per request. A
 * leak would otherwise show only as memory and CPU use, so this warns once, with the call site.
 */
export class OpenViewTracker {
  readonly #warn: WarningEmitter;
  readonly #views = new Set<api.Discovery>();
  readonly #counts = new Map<string, number>();
  #hasWarned = false;

  constructor(warn: WarningEmitter) {
    this.#warn = warn;
  }

  /**
   * Tracks a newly opened `Discovery`. `sdkFunction` is the SDK function that the application
   * called, used to find the call site for the leak warning.
   */
  add(view: api.Discovery, sdkFunction: (...args: never) => unknown): void {
    this.#views.add(view);
    const count = this.#adjustCount(view, 1);
    if (count <= VIEWS_EXPECTED_MAX || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#warn(
      `${count} discovery views of ${view.service} are open, the latest created ${getCallSite(sdkFunction)}; reuse one view, or close each after use`,
    );
  }

  delete(view: api.Discovery): void {
    if (this.#views.delete(view)) this.#adjustCount(view, -1);
  }

  [Symbol.iterator](): Iterator<api.Discovery> {
    return this.#views.values();
  }

  #adjustCount({ service }: api.Discovery, change: 1 | -1): number {
    const count = (this.#counts.get(service) ?? 0) + change;
    if (count === 0) this.#counts.delete(service);
    else this.#counts.set(service, count);
    return count;
  }
}
