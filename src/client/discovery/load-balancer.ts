/**
 * The client-side load balancer for one service, which picks an instance for each call. `route`
 * selects the endpoints that match the call's filter, candidate selection (subset, failover groups,
 * health, zones) narrows them, and the policy picks one. Pickers are rebuilt lazily after a change,
 * so most picks run only the policy.
 */

import { matchesFilter } from '../../common/catalog/instance-filter.js';
import { withoutFailover } from '../../common/catalog/region-view.js';
import { selectByRole, withoutExcludedClaimants } from '../../common/catalog/roles.js';
import { route } from '../../common/catalog/routing.js';
import {
  getNamedSide,
  isAssignedToNewVersion,
  isCanary,
  isNewVersion,
} from '../../common/catalog/traffic-split.js';
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import type { Random, Time } from '../../common/lib/environment.js';
import { CallTimes } from '../../common/lib/latency-histogram.js';
import type { InstanceRequests } from '../../common/model/active-requests.js';
import { PICK_KINDS_MAX } from '../../common/model/client-limits.js';
import {
  appendResourceLimitHint,
  classifyError,
  wasAborted,
} from '../../common/model/error-classification.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Instance, InstanceFilter } from '../../common/model/instance.js';
import { PRIMARY_ROLE } from '../../common/model/primary.js';
import { getStageKey, type Split } from '../../common/model/split.js';
import {
  type Candidate,
  type Selection,
  selectCandidates,
  selectForNewVersion,
} from '../balancers/candidate-selection.js';
import type { BalancingConfig } from '../balancers/config.js';
import { FailurePenalty } from '../balancers/load-tracker.js';
import { createPolicy } from '../balancers/policies.js';
import type { Picker, Policy, WeightedEndpoint } from '../balancers/policy-interfaces.js';
import { selectSubset } from '../balancers/subset.js';
import { wrapListener } from '../core/observable.js';
import { DeadlineTimer } from '../core/timers.js';
import { AbortThreshold } from '../health/abort-threshold.js';
import { type HealthChange, HealthTracker } from '../health/health-tracker.js';
import { RetryBudget } from '../health/retry-budget.js';
import type * as api from '../types.js';
import type { CallStatsEntry } from './call-stats-reporter.js';
import { CandidateList } from './candidate-list.js';
import { type PenaltySource, SharedPenalties } from './shared-penalties.js';

export interface LoadBalancerDeps {
  readonly service: string;
  readonly time: Time;
  readonly random: Random;
  /**
   * Returns the random seed, from 0 to 2 ** 32, that determines which subset of instances this
   * client calls.
   */
  getSubsetSeed(): number;
  onHealthEvent(event: api.HealthEvent): void;
  /**
   * Registers an instance for the next call statistics report. Called on its first call since the
   * last report; later calls accumulate in the entry's `times` histogram.
   */
  trackCalls(entry: Omit<CallStatsEntry, 'service'>): void;
  /** Called when a call to the new version of a traffic split fails. */
  onNewVersionFailure(): void;
  readonly penalties?: PenaltySource | undefined;
}

/**
 * Maximum number of picked instances that may reject a call (because of limits or circuit breakers)
 * before it fails with OVERLOADED.
 */
const PICK_REJECTIONS_MAX = 16;
const NO_RETRY = { maxAttempts: 1, budgetPercent: 0, minRetries: 0 };
const NO_PICK_OPTIONS: api.PickOptions = {};
/**
 * Number of buckets for random split assignment. A split's weight is a percentage with two
 * decimals.
 */
const SPLIT_BUCKETS = 10_000;

/** The cached pickers for one combination of role, tags and version. */
interface PickerSet {
  readonly picker: Picker;
  /**
   * Returns the picker for picks that exclude all primary endpoints. It is built lazily, because it
   * is rarely needed.
   */
  readonly fallbackPicker: () => Picker;
  /** Returns the picker over healthy endpoints, which retries use first. It is built lazily. */
  readonly healthyPicker: () => Picker;
  /** Returns the picker that ignores ejections and circuit breakers. It is built lazily. */
  readonly lastResortPicker: () => Picker;
  readonly isPanic: boolean;
  readonly tier: string;
  readonly inUse: Selection['inUse'];
}

/** The criteria that a set of pickers is built for. */
interface PickCriteria {
  readonly role?: string | undefined;
  readonly filter?: InstanceFilter | undefined;
  /** True for calls routed to the new version of a traffic split. */
  readonly isNew: boolean;
  /** IDs of instances to exclude. */
  readonly excludedIds?: ReadonlySet<string>;
}

export class LoadBalancer {
  readonly calls: CallListeners;
  readonly #deps: LoadBalancerDeps;
  readonly #candidates = new CandidateList();
  readonly #health: HealthTracker;
  readonly #abortThreshold = new AbortThreshold();
  readonly #sharedPenalties: SharedPenalties | undefined;
  /**
   * IDs of the instances excluded through `Discovery.avoid`, each with its number of active
   * handles.
   */
  readonly #avoided = new Map<string, number>();
  readonly #budget: RetryBudget;
  readonly #timer: DeadlineTimer;
  #config: BalancingConfig;
  readonly #policies = new LruCache<string, Policy>(PICK_KINDS_MAX);
  readonly #pickerSets = new LruCache<string, PickerSet>(PICK_KINDS_MAX);
  /**
   * Cached pickers for picks without a role or tags. Index 0 is for the old version (or all
   * instances if there is no split), and index 1 for the new version.
   */
  #defaultPickerSets: [old?: PickerSet, new?: PickerSet] = [];
  #subset: readonly Instance[] | undefined;
  #noInstanceTimes: CallTimes | undefined;
  #healthVersion = -1;
  #isPanic = false;
  #isClosed = false;

  constructor(deps: LoadBalancerDeps, config: BalancingConfig) {
    this.calls = new CallListeners(deps.service);
    this.#deps = deps;
    this.#config = config;
    const { time, random, penalties: source } = deps;
    this.#sharedPenalties =
      source && new SharedPenalties({ time, source, threshold: this.#abortThreshold });
    this.#health = new HealthTracker(config, random, (change) => this.#emitHealthEvent(change));
    this.#budget = new RetryBudget(config.retry ?? NO_RETRY);
    this.#timer = new DeadlineTimer(time, () => this.#onTimer());
  }

  get policy(): string {
    return this.#config.policy;
  }

  /** The instances in this client's subset, or undefined if subsetting is disabled. */
  get subset(): readonly Instance[] | undefined {
    if (this.#config.subset === 0) return undefined;
    if (this.#health.version !== this.#healthVersion) this.#invalidatePickers();
    this.#subset ??= this.#getSubsetInstances();
    return this.#subset;
  }

  get hasRequestsInFlight(): boolean {
    return this.#health.inFlightCount > 0;
  }

  /** Lists the requests in flight on the instances that can no longer be picked. */
  listDepartedRequests(): readonly InstanceRequests[] {
    const { service } = this.#deps;
    return this.#candidates.loads.listDepartedRequests().map((row) => ({ service, ...row }));
  }

  avoid(id: string): Disposable {
    let isDisposed = false;
    this.#countAvoided(id, 1);
    return {
      [Symbol.dispose]: () => {
        if (!isDisposed) this.#countAvoided(id, -1);
        isDisposed = true;
      },
    };
  }

  /** Replaces the service's instance list, which must be in registration order. */
  setInstances(instances: readonly Instance[]): void {
    const diff = this.#candidates.replace(instances);
    this.#health.setInstances(this.#candidates.instances, this.nowMs(), diff);
    this.#invalidatePickers();
    this.#armTimer();
  }

  setConfig(config: BalancingConfig): void {
    const { policy, boundedLoad } = this.#config;
    const [split, nextSplit] = [this.#split, config.versions?.split];
    if ((split && getStageKey(split)) !== (nextSplit && getStageKey(nextSplit)))
      this.#candidates.loads.resetCallStats();
    if (policy !== config.policy || boundedLoad !== config.boundedLoad) this.#policies.clear();
    this.#config = config;
    this.#health.reconfigure(config, this.nowMs());
    this.#budget.reconfigure(config.retry ?? NO_RETRY);
    this.#invalidatePickers();
    this.#armTimer();
  }

  pick(options: api.PickOptions = NO_PICK_OPTIONS): WeightedEndpoint | undefined {
    return this.#pick(options, this.#routesToNewVersion(options));
  }

  #pick(options: api.PickOptions, isNew: boolean): WeightedEndpoint | undefined {
    const { picker, fallbackPicker } = this.#getPickerSet(options, isNew);
    return (
      picker.pick(options) ??
      fallbackPicker().pick(options) ??
      this.#pickOutsideSubset(options, isNew)
    );
  }

  /**
   * Picks from a newly computed subset of the remaining instances. Used when a call excludes every
   * instance in this client's usual subset, including the spares.
   */
  #pickOutsideSubset(options: api.PickOptions, isNew: boolean): WeightedEndpoint | undefined {
    const { exclude = [] } = options;
    if (this.#config.subset === 0 || exclude.length === 0) return undefined;
    return this.#getPickerSet(options, isNew, exclude).picker.pick(options);
  }

  get #split(): Split | undefined {
    return this.#config.versions?.split;
  }

  /** Returns true if the traffic split routes this call to the new version. */
  #routesToNewVersion({ key }: api.PickOptions): boolean {
    const split = this.#split;
    if (split === undefined) return false;
    if (key !== undefined) return isAssignedToNewVersion(split, key);
    return (
      this.#deps.random.below(SPLIT_BUCKETS) < Math.round((split.weight * SPLIT_BUCKETS) / 100)
    );
  }

  /**
   * True if a traffic split sends 100% of the traffic to the new version. Otherwise the panic mode
   * and failover tier reported for the service are those of the old version.
   */
  get #isFullyOnNewVersion(): boolean {
    return this.#split?.weight === 100;
  }

  /**
   * Picks an instance and counts the request as in flight. Returns undefined if there is no
   * instance. Throws OVERLOADED if limits, circuit breakers or the retry budget block the call.
   */
  acquire(options: api.AcquireOptions = NO_PICK_OPTIONS): api.PickHandle | undefined {
    const { attempt = 1, repeated = false, prefer } = options;
    if (attempt === 1) this.#budget.recordCall(this.nowMs());
    if (repeated && !this.#budget.tryAcquire(this.nowMs()))
      throw this.#rejectOverloaded(attempt, 'the retry budget is exhausted');
    const isNew = this.#routesToNewVersion(options);
    const { isPanic, lastResortPicker, inUse } = this.#getPickerSet(options, isNew);
    const exclude = [...(options.exclude ?? [])];
    const preferred =
      prefer === undefined || exclude.includes(prefer)
        ? undefined
        : inUse.find(({ instance }) => instance.id === prefer);
    if (preferred !== undefined && this.#tryAdmit(preferred, isPanic))
      return new CountedPick(preferred, this, options);
    let rejections = 0;
    for (; rejections < PICK_REJECTIONS_MAX; rejections++) {
      const pickOptions = rejections === 0 ? options : { ...options, exclude };
      const healthyPicker =
        attempt > 1 || rejections > 0
          ? this.#getPickerSet(pickOptions, isNew).healthyPicker()
          : undefined;
      const pick = healthyPicker?.pick(pickOptions) ?? this.#pick(pickOptions, isNew);
      if (pick === undefined) break;
      if (this.#tryAdmit(pick, isPanic)) return new CountedPick(pick, this, options);
      exclude.push(pick.instance.id);
    }
    // An ejected instance may have recovered, and the call would otherwise fail for certain.
    const lastResort = attempt > 1 ? lastResortPicker().pick(options) : undefined;
    if (lastResort !== undefined && this.#tryAdmit(lastResort, true))
      return new CountedPick(lastResort, this, options);
    if (rejections === 0) {
      this.calls.onCallRejected('NO_INSTANCE', attempt);
      return undefined;
    }
    const reason =
      this.#health.serviceBreaker === 'OPEN'
        ? 'the service-wide circuit breaker is open'
        : 'all instances are at their request limit or have a half-open circuit breaker';
    throw this.#rejectOverloaded(attempt, reason);
  }

  /** Maximum attempts per call, including the first. */
  get maxAttempts(): number {
    return (this.#config.retry ?? NO_RETRY).maxAttempts;
  }

  /**
   * Records the result of a call. Fast errors are left out of the latency average, so that a
   * failing instance does not attract more calls.
   */
  onCallEnded(outcome: CallOutcome): void {
    const { pick, result, latencyMs, elapsedMs, nowMs } = outcome;
    const { load, instance } = pick;
    this.#sharedPenalties?.onResponse(instance.id);
    const isSlower = !(latencyMs < load.latency.valueAt(nowMs));
    const healthResult = result === 'client_error' ? 'ok' : result;
    if (healthResult === 'ok' || (healthResult === 'error' && isSlower))
      load.latency.add(latencyMs, nowMs);
    if (healthResult === 'ok') load.failurePenalty = undefined;
    if (healthResult === 'ok' && !outcome.isConnect)
      this.#abortThreshold.addResponse(latencyMs, nowMs);
    this.#health.end(instance.id, healthResult, elapsedMs, nowMs);
    if (healthResult === 'error' && this.#needsPenalty(instance))
      load.failurePenalty = new FailurePenalty(instance, nowMs);
    this.#armTimer();
    if (result !== 'cancelled') this.#recordCallStats(outcome);
    this.calls.onCallEnded(outcome);
  }

  #needsPenalty(instance: Instance): boolean {
    const split = instance.region === undefined ? this.#split : undefined;
    return !isCanary(instance, split) && this.#health.hasUnusualErrors(instance.id);
  }

  onCallStarted({ instance }: WeightedEndpoint, nowMs: number): void {
    this.#sharedPenalties?.onCallStarted(instance.id, nowMs);
  }

  /** Counts a request that is past its response headers, so that open streams block no calls. */
  countResponding({ instance, load }: WeightedEndpoint, change: 1 | -1): void {
    this.#sharedPenalties?.onResponse(instance.id);
    load.responding += change;
    this.#health.respondingCount += change;
  }

  /**
   * Records a call that has found no instance as a failure of the service, without an instance or a
   * version. It has the form of a refused call, which members of every release count.
   */
  recordNoInstance(isConnect: boolean): void {
    this.#noInstanceTimes ??= new CallTimes();
    const times = this.#noInstanceTimes;
    if (times.volume === 0) this.#deps.trackCalls({ id: '', split: '', isNew: false, times });
    if (isConnect) times.addConnect(true);
    else times.add(0, true);
  }

  /** Classifies a caller's abort. After `close` it is part of a shutdown, however late it is. */
  classifyAbort(waitedMs: number): api.CallResult {
    return !this.#isClosed && this.#abortThreshold.isExceededBy(waitedMs) ? 'error' : 'cancelled';
  }

  #recordCallStats({ pick, latencyMs, result, isConnect }: CallOutcome): void {
    const { load, instance } = pick;
    // Calls to another region are no evidence about the local versions.
    const split = instance.region === undefined ? this.#split : undefined;
    const isNew = split !== undefined && isNewVersion(instance, split);
    const side = split && getNamedSide(instance, split);
    // An instance can change its version and keep its ID.
    if (load.times === undefined || load.side !== side) load.times = new CallTimes();
    load.side = side;
    const { times } = load;
    if (times.volume === 0) {
      const splitKey = split && side ? getStageKey(split) : '';
      this.#deps.trackCalls({ id: instance.id, split: splitKey, isNew, times });
    }
    const hasFailed = result === 'error';
    if (isConnect) return times.addConnect(hasFailed);
    times.add(latencyMs, hasFailed, result === 'client_error');
    if (hasFailed && isNew) this.#deps.onNewVersionFailure();
  }

  describe(id: string): api.ObservedHealth {
    const nowMs = this.nowMs();
    const load = this.#candidates.loads.get(id);
    const { active = 0 } = load ?? {};
    const latencyMs = load?.latency.valueAt(nowMs) ?? Number.NaN;
    return { id, active, latencyMs, ...this.#health.getState(id, nowMs) };
  }

  get summary() {
    const { isPanic, tier } = this.#getPickerSet(NO_PICK_OPTIONS, this.#isFullyOnNewVersion);
    return { breaker: this.#health.serviceBreaker, isPanic, tier };
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
    this.#sharedPenalties?.close();
    this.calls.close();
  }

  nowMs(): number {
    return this.#deps.time.nowMs();
  }

  #tryAdmit({ instance, load }: WeightedEndpoint, isPanic: boolean): boolean {
    const waitingCount = load.active - load.responding;
    return this.#health.begin(instance.id, waitingCount, this.nowMs(), isPanic) === 'go';
  }

  #rejectOverloaded(attempt: number, reason: string): RollcallError {
    this.calls.onCallRejected('OVERLOADED', attempt);
    return new RollcallError('OVERLOADED', `${this.#deps.service}: ${reason}`);
  }

  #getPickerSet(
    { role, tags }: api.PickOptions,
    isNew: boolean,
    excludedIds: readonly string[] = [],
  ): PickerSet {
    if (this.#health.version !== this.#healthVersion) this.#invalidatePickers();
    if (role === undefined && tags === undefined && excludedIds.length === 0) {
      this.#defaultPickerSets[Number(isNew)] ??= this.#buildDefaultPickerSet(isNew);
      return this.#defaultPickerSets[Number(isNew)]!;
    }
    const keyParts = [role, Object.entries(tags ?? {}).sort(), [...excludedIds].sort(), isNew];
    const key = JSON.stringify(keyParts);
    return this.#pickerSets.getOrInsertComputed(key, () =>
      this.#buildPickerSet(key, {
        role,
        filter: tags && { tags },
        isNew,
        excludedIds: new Set(excludedIds),
      }),
    );
  }

  #buildDefaultPickerSet(isNew: boolean): PickerSet {
    const pickerSet = this.#buildPickerSet(isNew ? 'new' : '', { isNew });
    if (isNew === this.#isFullyOnNewVersion && pickerSet.isPanic !== this.#isPanic) {
      this.#isPanic = pickerSet.isPanic;
      const reason = this.#isPanic
        ? 'no healthy instance; routing to all instances'
        : 'an instance is healthy again';
      this.#emitHealthEvent({
        id: undefined,
        type: this.#isPanic ? 'panic' : 'panic-ended',
        reason,
      });
    }
    return pickerSet;
  }

  #buildPickerSet(key: string, criteria: PickCriteria): PickerSet {
    const policy = this.#policies.getOrInsertComputed(key, () => this.#createPolicy());
    const { endpoints, isPanic, tier, fallbacks, healthy, inUse } =
      this.#selectCandidates(criteria);
    const picker = policy.createPicker(endpoints);
    const createLazyPicker = (pickerEndpoints: Selection['endpoints']): (() => Picker) => {
      let cachedPicker = pickerEndpoints === endpoints ? picker : undefined;
      return () => (cachedPicker ??= this.#createPolicy().createPicker(pickerEndpoints));
    };
    const fallbackPicker = createLazyPicker(fallbacks);
    const healthyPicker = createLazyPicker(healthy);
    let lastResort: Picker | undefined;
    const lastResortPicker = (): Picker => (lastResort ??= this.#buildLastResortPicker(criteria));
    return { picker, fallbackPicker, healthyPicker, lastResortPicker, isPanic, tier, inUse };
  }

  /** Builds a picker over the endpoints that a call could use if none had failed. */
  #buildLastResortPicker(criteria: PickCriteria): Picker {
    const candidates = this.#getCandidates().map((candidate) => {
      const isUsable = !this.#avoided.has(candidate.instance.id);
      return { ...candidate, isUsable, isHalfOpen: false };
    });
    const { endpoints, fallbacks } = this.#selectCandidates(criteria, candidates);
    return this.#createPolicy().createPicker([...endpoints, ...fallbacks]);
  }

  #getCandidates(): readonly Candidate[] {
    return this.#candidates.withHealth(this.#health, this.nowMs(), this.#avoided);
  }

  /**
   * Selects the candidates for a pick. Each version of a split has its own failover groups, subset
   * and zone preference.
   */
  #selectCandidates(
    { role, filter, isNew, excludedIds }: PickCriteria,
    allCandidates = this.#getCandidates(),
  ): Selection {
    const { subset, versions, failover } = this.#config;
    // Callers that rely on a single writer never follow a failover to another region.
    const isSingleWriter =
      role === PRIMARY_ROLE || failover === 'oldest' || failover?.includes(PRIMARY_ROLE);
    const listed = this.#candidates.instances;
    let instances = selectByRole(isSingleWriter ? withoutFailover(listed) : listed, role);
    // If no failover group has an instance, all are used. That must not include an old primary.
    if (failover?.includes(PRIMARY_ROLE)) instances = withoutExcludedClaimants(instances);
    const matchingInstances = filter
      ? instances.filter((instance) => matchesFilter(instance, filter))
      : instances;
    const toEligibleCandidates = (routedInstances: readonly Instance[]): readonly Candidate[] => {
      const routedCandidates = filterCandidates(routedInstances, allCandidates);
      const eligibleCandidates = excludedIds?.size
        ? routedCandidates.filter(({ instance }) => !excludedIds.has(instance.id))
        : routedCandidates;
      return subset === 0
        ? eligibleCandidates
        : selectSubset(eligibleCandidates, this.#config, this.#deps.getSubsetSeed());
    };
    if (versions === undefined && this.#candidates.allReceiveTraffic)
      return selectCandidates(toEligibleCandidates(matchingInstances), this.#config);
    const { endpoints, sides } = route(matchingInstances, versions);
    if (sides === undefined) return selectCandidates(toEligibleCandidates(endpoints), this.#config);
    if (!isNew) return selectCandidates(toEligibleCandidates(sides.old), this.#config);
    return selectForNewVersion(
      toEligibleCandidates(sides.new),
      toEligibleCandidates(sides.old),
      this.#config,
    );
  }

  /**
   * Returns the instances in this client's subset, for each version of a traffic split that
   * currently receives traffic.
   */
  #getSubsetInstances(): readonly Instance[] {
    const { weight = 0 } = this.#split ?? {};
    const oldEndpoints = weight < 100 ? this.#getPickerSet(NO_PICK_OPTIONS, false).inUse : [];
    const newEndpoints = weight > 0 ? this.#getPickerSet(NO_PICK_OPTIONS, true).inUse : [];
    return [...new Set([...oldEndpoints, ...newEndpoints].map(({ instance }) => instance))];
  }

  #createPolicy(): Policy {
    const { random, time } = this.#deps;
    const { policy, boundedLoad } = this.#config;
    const hasSharedPenalty = this.#sharedPenalties?.has;
    return createPolicy(policy, {
      random,
      nowMs: () => time.nowMs(),
      boundedLoad,
      hasSharedPenalty,
    });
  }

  #countAvoided(id: string, change: 1 | -1): void {
    const count = (this.#avoided.get(id) ?? 0) + change;
    if (count === 0) this.#avoided.delete(id);
    else this.#avoided.set(id, count);
    this.#invalidatePickers();
  }

  #invalidatePickers(): void {
    this.#healthVersion = this.#health.version;
    this.#defaultPickerSets = [];
    this.#subset = undefined;
    this.#pickerSets.clear();
  }

  /** Applies health transitions that are due, such as the end of an ejection. */
  #onTimer(): void {
    this.#health.tick(this.nowMs());
    this.#armTimer();
  }

  #armTimer(): void {
    this.#timer.fireBy(this.#health.nextDueMs());
  }

  #emitHealthEvent({ id, type, reason }: HealthChange): void {
    const { service, time } = this.#deps;
    this.#deps.onHealthEvent({ time: time.wallMs(), service, id, type, reason });
  }
}

/**
 * Returns the entries of `allCandidates` that belong to `instances`. Both lists must be in the same
 * order.
 */
function filterCandidates(
  instances: readonly Instance[],
  allCandidates: readonly Candidate[],
): readonly Candidate[] {
  if (instances.length === allCandidates.length) return allCandidates;
  const matches: Candidate[] = [];
  for (const candidate of allCandidates)
    if (candidate.instance.id === instances[matches.length]?.id) matches.push(candidate);
  return matches;
}

/** The result of one call attempt. */
export interface CallOutcome {
  readonly pick: WeightedEndpoint;
  readonly attempt: number;
  /** True if the attempt only opened a connection. */
  readonly isConnect: boolean;
  readonly result: api.CallResult;
  /** The reported latency or, if none was reported, the time from acquire to report. */
  readonly latencyMs: number;
  readonly elapsedMs: number;
  readonly nowMs: number;
}

interface PickOwner {
  onCallStarted(pick: WeightedEndpoint, nowMs: number): void;
  countResponding(pick: WeightedEndpoint, change: 1 | -1): void;
  nowMs(): number;
  classifyAbort(waitedMs: number): api.CallResult;
  onCallEnded(outcome: CallOutcome): void;
}

/** A pick that counts as an in-flight request until it is first reported or disposed. */
export class CountedPick implements api.PickHandle {
  readonly instance: Instance;
  readonly #pick: WeightedEndpoint;
  readonly #attempt: number;
  readonly #isConnect: boolean;
  readonly #deps: PickOwner;
  readonly #startedAtMs: number;
  #hasResponse = false;
  #isReported = false;

  constructor(
    pick: WeightedEndpoint,
    deps: PickOwner,
    options: api.AcquireOptions = NO_PICK_OPTIONS,
  ) {
    this.instance = pick.instance;
    this.#pick = pick;
    this.#attempt = options.attempt ?? 1;
    this.#isConnect = options.connectOnly === true;
    this.#deps = deps;
    this.#startedAtMs = deps.nowMs();
    pick.load.active++;
    if (!this.#isConnect) deps.onCallStarted(pick, this.#startedAtMs);
  }

  markResponded(): void {
    if (this.#hasResponse || this.#isReported) return;
    this.#hasResponse = true;
    this.#deps.countResponding(this.#pick, 1);
  }

  report(result: api.CallResult, latencyMs?: number): void {
    if (this.#isReported) return;
    this.#isReported = true;
    const pick = this.#pick;
    pick.load.active--;
    if (this.#hasResponse) this.#deps.countResponding(pick, -1);
    const nowMs = this.#deps.nowMs();
    const elapsedMs = nowMs - this.#startedAtMs;
    const attempt = this.#attempt;
    this.#deps.onCallEnded({
      pick,
      attempt,
      isConnect: this.#isConnect,
      result,
      latencyMs: latencyMs ?? elapsedMs,
      elapsedMs,
      nowMs,
    });
  }

  reportError(error: unknown, latencyMs?: number): void {
    appendResourceLimitHint(error);
    this.report(
      wasAborted(error) ? this.classifyAbort(latencyMs) : classifyError(error),
      latencyMs,
    );
  }

  classifyAbort(waitedMs = this.#deps.nowMs() - this.#startedAtMs): api.CallResult {
    return this.#deps.classifyAbort(waitedMs);
  }

  /** Ends the request. If it was not reported, it counts as neither a success nor a failure. */
  [Symbol.dispose](): void {
    this.report('cancelled');
  }
}

type Listener = (call: api.CallEvent) => void;

/**
 * The `watchCalls` listeners for one service. They are notified of each completed attempt and each
 * attempt that found no instance. Invariant: without listeners, a call allocates nothing here.
 */
class CallListeners {
  readonly #service: string;
  /** Copy-on-write list, because it is iterated for every call and rarely changes. */
  #listeners: readonly Listener[] = [];

  constructor(service: string) {
    this.#service = service;
  }

  watch(listener: Listener): Disposable {
    const wrappedListener = wrapListener(listener);
    this.#listeners = [...this.#listeners, wrappedListener];
    return {
      [Symbol.dispose]: () => {
        this.#listeners = this.#listeners.filter(
          (existingListener) => existingListener !== wrappedListener,
        );
      },
    };
  }

  onCallEnded({ pick, result, latencyMs, attempt }: CallOutcome): void {
    if (this.#listeners.length === 0) return;
    const { id } = pick.instance;
    this.#emit({ service: this.#service, id, result, code: undefined, latencyMs, attempt });
  }

  onCallRejected(code: 'NO_INSTANCE' | 'OVERLOADED', attempt = 1): void {
    if (this.#listeners.length === 0) return;
    const rejectionFields = { id: undefined, result: 'rejected', latencyMs: 0 } as const;
    this.#emit({ service: this.#service, ...rejectionFields, code, attempt });
  }

  close(): void {
    this.#listeners = [];
  }

  #emit(call: api.CallEvent): void {
    for (const listener of this.#listeners) listener(call);
  }
}
