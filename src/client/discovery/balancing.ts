/**
 * The load balancer of one discovery view, which picks an instance for each call. `route` selects
 * the endpoints that match the pick's filter, candidate selection (subset, failover groups, health,
 * zones) narrows them, and the policy picks one. Pickers are rebuilt lazily after a change, so most
 * picks run only the policy.
 */
import { passes } from '../../catalog/filter.js';
import { isRoutable, route } from '../../catalog/routing.js';
import { isInShare, isOfNew, stageOf } from '../../catalog/split.js';
import { Recent } from '../../lib/collections/lru-cache.js';
import type { Random, Time } from '../../lib/environment.js';
import { CallTimes } from '../../lib/latency-histogram.js';
import { PICK_KINDS_MAX } from '../../model/client-limits.js';
import { nameLimit, resultOf } from '../../model/error-classification.js';
import { RollcallError } from '../../model/errors.js';
import type { Instance, InstanceFilter } from '../../model/instance.js';
import type { Pick, Picker, Policy } from '../balancers/balancer.js';
import {
  type Candidate,
  choose,
  chooseNew,
  type Layered,
} from '../balancers/candidate-selection.js';
import type { BalancingTerms } from '../balancers/config.js';
import { Loads } from '../balancers/loads.js';
import { createPolicy } from '../balancers/policies.js';
import { subsetOf } from '../balancers/subset.js';
import { heard } from '../core/observable.js';
import { Alarm } from '../core/time.js';
import { Health, type HealthChange } from '../health/health.js';
import { differenceOf } from '../health/instance-diff.js';
import { RetryBudget } from '../health/retry-budget.js';
import type * as api from '../types.js';
import type { Called } from './call-stats-reporter.js';

export interface BalancingHost {
  readonly service: string;
  readonly time: Time;
  readonly random: Random;
  /** Returns this client's subsetting seed, from 0 to 2 ** 32. */
  caller(): number;
  tell(event: api.HealthEvent): void;
  /**
   * Called on an instance's first call since the last report. Further calls accumulate in `times`
   * until the reporter clears it.
   */
  counted(called: Omit<Called, 'service'>): void;
  /** Called when a call to the new version of a traffic split fails. */
  failed(): void;
}

/**
 * Maximum number of picked instances that may reject a call (because of limits or circuit breakers)
 * before it fails with OVERLOADED.
 */
const REFUSALS_MAX = 16;
const NO_RETRY = { maxAttempts: 1, budgetPercent: 0, minRetries: 0 };
const ANY: api.PickOptions = {};
/**
 * Number of buckets for random split assignment. A split's weight is a percentage with two
 * decimals.
 */
const SHARES = 10_000;

/** The cached pickers for one combination of role, tags and version. */
interface Choice {
  readonly picker: Picker;
  /**
   * Returns the picker for picks that exclude all primary endpoints. It is built lazily, because it
   * is rarely needed.
   */
  readonly spare: () => Picker;
  /** Returns the picker over healthy endpoints, which retries use first. It is built lazily. */
  readonly well: () => Picker;
  readonly isPanic: boolean;
  readonly tier: string;
  /** The instances that receive calls if subsetting is enabled; otherwise empty. */
  readonly instances: readonly Instance[];
}

/** The criteria that a set of pickers is built for. */
interface Wanted {
  readonly filter?: InstanceFilter;
  /** True for calls routed to the new version of a traffic split. */
  readonly isNew: boolean;
  /** IDs of instances to exclude. */
  readonly without?: ReadonlySet<string>;
}

export class Balancing {
  readonly calls: CallWatchers;
  readonly #host: BalancingHost;
  readonly #candidates = new Candidates();
  readonly #health: Health;
  /** Reference counts of the instance IDs passed to `avoid`. */
  readonly #avoided = new Map<string, number>();
  readonly #budget: RetryBudget;
  readonly #alarm: Alarm;
  #terms: BalancingTerms;
  readonly #policies = new Recent<string, Policy>(PICK_KINDS_MAX);
  readonly #choices = new Recent<string, Choice>(PICK_KINDS_MAX);
  /**
   * Cached pickers for picks without a role or tags. Index 0 is for the old version (or all
   * instances if there is no split), and index 1 for the new version.
   */
  #plain: [old?: Choice, new?: Choice] = [];
  #subset: readonly Instance[] | undefined;
  #version = -1;
  #isPanic = false;

  constructor(host: BalancingHost, terms: BalancingTerms) {
    this.calls = new CallWatchers(host.service);
    this.#host = host;
    this.#terms = terms;
    const { time, random } = host;
    this.#health = new Health(terms, random, (change) => this.#tell(change));
    this.#budget = new RetryBudget(terms.retry ?? NO_RETRY);
    this.#alarm = new Alarm(time, () => this.#pass());
  }

  get policy(): string {
    return this.#terms.policy;
  }

  /** The instances in this client's subset, or undefined if subsetting is disabled. */
  get subset(): readonly Instance[] | undefined {
    if (this.#terms.subset === 0) return undefined;
    if (this.#health.version !== this.#version) this.#forget();
    this.#subset ??= this.#callable();
    return this.#subset;
  }

  avoid(id: string): Disposable {
    let isOver = false;
    this.#countAvoided(id, 1);
    return {
      [Symbol.dispose]: () => {
        if (!isOver) this.#countAvoided(id, -1);
        isOver = true;
      },
    };
  }

  /** Sets all instances of the view, in registration order. */
  setInstances(instances: readonly Instance[]): void {
    const routable = instances.filter(isRoutable);
    this.#candidates.replace(routable);
    this.#health.retain(routable, this.nowMs());
    this.#forget();
    this.#arm();
  }

  setTerms(terms: BalancingTerms): void {
    const { policy, boundedLoad, split } = this.#terms;
    if ((split && stageOf(split)) !== (terms.split && stageOf(terms.split)))
      this.#candidates.loads.countAnew();
    if (policy !== terms.policy || boundedLoad !== terms.boundedLoad) this.#policies.clear();
    this.#terms = terms;
    this.#health.retune(terms, this.nowMs());
    this.#budget.retune(terms.retry ?? NO_RETRY);
    this.#forget();
    this.#arm();
  }

  pick(options: api.PickOptions = ANY): Pick | undefined {
    return this.#pick(options, this.#isOfNew(options));
  }

  #pick(options: api.PickOptions, isNew: boolean): Pick | undefined {
    const { picker, spare } = this.#choiceFor(options, isNew);
    return picker.pick(options) ?? spare().pick(options) ?? this.#pickBeyond(options, isNew);
  }

  /**
   * Picks from a new subset of the remaining instances, for a call that excludes the whole subset
   * and its standbys.
   */
  #pickBeyond(options: api.PickOptions, isNew: boolean): Pick | undefined {
    const { exclude = [] } = options;
    if (this.#terms.subset === 0 || exclude.length === 0) return undefined;
    return this.#choiceFor(options, isNew, exclude).picker.pick(options);
  }

  /** Returns true if the traffic split routes this call to the new version. */
  #isOfNew({ key }: api.PickOptions): boolean {
    const { split } = this.#terms;
    if (split === undefined) return false;
    if (key !== undefined) return isInShare(split, key);
    return this.#host.random.below(SHARES) < Math.round((split.weight * SHARES) / 100);
  }

  /**
   * True if the new version gets 100% of the traffic. Until then, the old version determines the
   * service's reported status.
   */
  get #isNewWhole(): boolean {
    return this.#terms.split?.weight === 100;
  }

  /**
   * Picks an instance and counts the request as in flight. Returns undefined if there is no
   * instance. Throws OVERLOADED if limits, circuit breakers or the retry budget block the call.
   */
  acquire(options: api.AcquireOptions = ANY): api.PickHandle | undefined {
    const { attempt = 1, repeated = false } = options;
    if (attempt === 1) this.#budget.called(this.nowMs());
    if (repeated && !this.#budget.take(this.nowMs()))
      throw this.#overloaded(attempt, 'the retry budget is exhausted');
    const isNew = this.#isOfNew(options);
    const { isPanic } = this.#choiceFor(options, isNew);
    const exclude = [...(options.exclude ?? [])];
    for (let refusals = 0; refusals < REFUSALS_MAX; refusals++) {
      const wanted = refusals === 0 ? options : { ...options, exclude };
      const well = attempt > 1 ? this.#choiceFor(wanted, isNew).well() : undefined;
      const pick = well?.pick(wanted) ?? this.#pick(wanted, isNew);
      if (pick === undefined && refusals === 0) {
        this.calls.refused('NO_INSTANCE', attempt);
        return undefined;
      }
      if (pick === undefined) break;
      if (this.#admits(pick, isPanic)) return new CountedPick(pick, this, attempt);
      exclude.push(pick.instance.id);
    }
    const why =
      this.#health.serviceBreaker === 'OPEN'
        ? 'the service-wide circuit breaker is open'
        : 'all instances are at their request limit or have a half-open circuit breaker';
    throw this.#overloaded(attempt, why);
  }

  /** Maximum attempts per call, including the first. */
  get maxAttempts(): number {
    return (this.#terms.retry ?? NO_RETRY).maxAttempts;
  }

  /**
   * Records the result of a call. Fast errors are left out of the latency average, so that a
   * failing instance does not attract more calls.
   */
  ended(outcome: Outcome): void {
    const { pick, result, latencyMs, heldMs, nowMs } = outcome;
    const { load, instance } = pick;
    const isSlower = !(latencyMs < load.latency.at(nowMs));
    const forHealth = result === 'client_error' ? 'ok' : result;
    if (forHealth === 'ok' || (forHealth === 'error' && isSlower))
      load.latency.add(latencyMs, nowMs);
    this.#health.end(instance.id, forHealth, heldMs, nowMs);
    this.#arm();
    if (result !== 'cancelled') this.#count(pick, latencyMs, result);
    this.calls.ended(outcome);
  }

  #count({ load, instance }: Pick, latencyMs: number, result: api.CallResult): void {
    load.times ??= new CallTimes();
    const { times } = load;
    const { split } = this.#terms;
    const isNew = split !== undefined && isOfNew(instance, split);
    if (times.count === 0) {
      const stage = split === undefined ? '' : stageOf(split);
      this.#host.counted({ id: instance.id, split: stage, isNew, times });
    }
    const hasFailed = result === 'error';
    times.add(latencyMs, hasFailed, result === 'client_error');
    if (hasFailed && isNew) this.#host.failed();
  }

  describe(id: string): api.InstanceHealth {
    const nowMs = this.nowMs();
    const load = this.#candidates.loads.get(id);
    const { active = 0 } = load ?? {};
    const latencyMs = load?.latency.at(nowMs) ?? Number.NaN;
    return { id, active, latencyMs, ...this.#health.stateOf(id, nowMs) };
  }

  get summary() {
    const { isPanic, tier } = this.#choiceFor(ANY, this.#isNewWhole);
    return { breaker: this.#health.serviceBreaker, isPanic, tier };
  }

  close(): void {
    this.#alarm.stop();
    this.calls.close();
  }

  nowMs(): number {
    return this.#host.time.nowMs();
  }

  #admits({ instance, load }: Pick, isPanic: boolean): boolean {
    return this.#health.begin(instance.id, load.active, this.nowMs(), isPanic) === 'go';
  }

  #overloaded(attempt: number, why: string): RollcallError {
    this.calls.refused('OVERLOADED', attempt);
    return new RollcallError('OVERLOADED', `${this.#host.service}: ${why}`);
  }

  #choiceFor(
    { role, tags }: api.PickOptions,
    isNew: boolean,
    without: readonly string[] = [],
  ): Choice {
    if (this.#health.version !== this.#version) this.#forget();
    if (role === undefined && tags === undefined && without.length === 0) {
      this.#plain[Number(isNew)] ??= this.#makePlain(isNew);
      return this.#plain[Number(isNew)]!;
    }
    const wanted = [role, Object.entries(tags ?? {}).sort(), [...without].sort(), isNew];
    const key = JSON.stringify(wanted);
    const found = this.#choices.get(key);
    if (found !== undefined) return found;
    const filter = { tags: role === undefined ? { ...tags } : { ...tags, role } };
    const choice = this.#make(key, { filter, isNew, without: new Set(without) });
    this.#choices.set(key, choice);
    return choice;
  }

  #makePlain(isNew: boolean): Choice {
    const choice = this.#make(isNew ? 'new' : '', { isNew });
    if (isNew === this.#isNewWhole && choice.isPanic !== this.#isPanic) {
      this.#isPanic = choice.isPanic;
      const reason = this.#isPanic
        ? 'too few healthy instances; routing to all instances'
        : 'enough instances are healthy again';
      this.#tell({ id: undefined, type: this.#isPanic ? 'panic' : 'calm', reason });
    }
    return choice;
  }

  #make(key: string, wanted: Wanted): Choice {
    const policy = this.#policies.get(key) ?? this.#createPolicy();
    this.#policies.set(key, policy);
    const { picks, isPanic, tier, ...others } = this.#layersFor(wanted);
    const picker = policy.picker(picks);
    const later = (choices: Layered['picks']): (() => Picker) => {
      let made = choices === picks ? picker : undefined;
      return () => (made ??= this.#createPolicy().picker(choices));
    };
    const [spare, well] = [later(others.spare), later(others.well)];
    const instances = this.#terms.subset === 0 ? [] : others.called.map(({ instance }) => instance);
    return { picker, spare, well, isPanic, tier, instances };
  }

  /**
   * Selects the candidates for a pick. Each version of a split has its own failover groups, subset
   * and zone preference.
   */
  #layersFor({ filter, isNew, without }: Wanted): Layered {
    const { subset, split } = this.#terms;
    const all = this.#candidates.judgedBy(this.#health, this.nowMs(), this.#avoided);
    const { instances } = this.#candidates;
    const matching = filter ? instances.filter((instance) => passes(instance, filter)) : instances;
    const { endpoints, sides } = route(matching, split);
    const narrow = (routed: readonly Instance[]): readonly Candidate[] => {
      const some = candidatesFor(routed, all);
      const left = without?.size ? some.filter(({ instance }) => !without.has(instance.id)) : some;
      return subset === 0 ? left : subsetOf(left, this.#terms, this.#host.caller());
    };
    if (sides === undefined) return choose(narrow(endpoints), this.#terms);
    if (!isNew) return choose(narrow(sides.old), this.#terms);
    return chooseNew(narrow(sides.new), narrow(sides.old), this.#terms);
  }

  /** Returns the subset instances of every version that currently receives traffic. */
  #callable(): readonly Instance[] {
    const { weight = 0 } = this.#terms.split ?? {};
    const old = weight < 100 ? this.#choiceFor(ANY, false).instances : [];
    const fresh = weight > 0 ? this.#choiceFor(ANY, true).instances : [];
    return [...new Set([...old, ...fresh])];
  }

  #createPolicy(): Policy {
    const { random, time } = this.#host;
    const { policy, boundedLoad } = this.#terms;
    return createPolicy(policy, { random, nowMs: () => time.nowMs(), boundedLoad });
  }

  #countAvoided(id: string, change: 1 | -1): void {
    const count = (this.#avoided.get(id) ?? 0) + change;
    if (count === 0) this.#avoided.delete(id);
    else this.#avoided.set(id, count);
    this.#forget();
  }

  #forget(): void {
    this.#version = this.#health.version;
    this.#plain = [];
    this.#subset = undefined;
    this.#choices.clear();
  }

  /** Applies health transitions that are due, such as the end of an ejection. */
  #pass(): void {
    this.#health.pass(this.nowMs());
    this.#arm();
  }

  #arm(): void {
    this.#alarm.by(this.#health.nextDueMs());
  }

  #tell({ id, type, reason }: HealthChange): void {
    const { service, time } = this.#host;
    this.#host.tell({ time: time.wallMs(), service, id, type, reason });
  }
}

/** Returns the candidates of `instances`, which must be a subsequence of the instances of `all`. */
function candidatesFor(
  instances: readonly Instance[],
  all: readonly Candidate[],
): readonly Candidate[] {
  if (instances.length === all.length) return all;
  const found: Candidate[] = [];
  for (const candidate of all)
    if (candidate.instance === instances[found.length]) found.push(candidate);
  return found;
}

/** The result of one call attempt. */
export interface Outcome {
  readonly pick: Pick;
  readonly attempt: number;
  readonly result: api.CallResult;
  /** The reported latency or, if none was reported, the time from acquire to report. */
  readonly latencyMs: number;
  readonly heldMs: number;
  readonly nowMs: number;
}

interface PickedHost {
  nowMs(): number;
  ended(outcome: Outcome): void;
}

/** A pick that counts as an in-flight request until it is first reported or disposed. */
export class CountedPick implements api.PickHandle {
  readonly instance: Instance;
  readonly #pick: Pick;
  readonly #attempt: number;
  readonly #host: PickedHost;
  readonly #beganAtMs: number;
  #isOver = false;

  constructor(pick: Pick, host: PickedHost, attempt = 1) {
    this.instance = pick.instance;
    this.#pick = pick;
    this.#attempt = attempt;
    this.#host = host;
    this.#beganAtMs = host.nowMs();
    pick.load.active++;
  }

  report(result: api.CallResult, latencyMs?: number): void {
    if (this.#isOver) return;
    this.#isOver = true;
    const pick = this.#pick;
    pick.load.active--;
    const nowMs = this.#host.nowMs();
    const heldMs = nowMs - this.#beganAtMs;
    const attempt = this.#attempt;
    this.#host.ended({ pick, attempt, result, latencyMs: latencyMs ?? heldMs, heldMs, nowMs });
  }

  reportError(error: unknown, latencyMs?: number): void {
    nameLimit(error);
    this.report(resultOf(error), latencyMs);
  }

  /** Ends the request. If it was not reported, it counts as neither a success nor a failure. */
  [Symbol.dispose](): void {
    this.report('cancelled');
  }
}

type Listener = (call: api.CallEvent) => void;

/**
 * The `watchCalls` listeners of a view. They are notified of each completed attempt and each
 * attempt that found no instance. Invariant: without listeners, a call allocates nothing here.
 */
class CallWatchers {
  readonly #service: string;
  /** Copy-on-write list, because it is iterated for every call and rarely changes. */
  #listeners: readonly Listener[] = [];

  constructor(service: string) {
    this.#service = service;
  }

  watch(listener: Listener): Disposable {
    const own = heard(listener);
    this.#listeners = [...this.#listeners, own];
    return {
      [Symbol.dispose]: () => {
        this.#listeners = this.#listeners.filter((each) => each !== own);
      },
    };
  }

  ended({ pick, result, latencyMs, attempt }: Outcome): void {
    if (this.#listeners.length === 0) return;
    const { id } = pick.instance;
    this.#tell({ service: this.#service, id, result, code: undefined, latencyMs, attempt });
  }

  refused(code: 'NO_INSTANCE' | 'OVERLOADED', attempt = 1): void {
    if (this.#listeners.length === 0) return;
    const none = { id: undefined, result: 'refused', latencyMs: 0 } as const;
    this.#tell({ service: this.#service, ...none, code, attempt });
  }

  close(): void {
    this.#listeners = [];
  }

  #tell(call: api.CallEvent): void {
    for (const listener of this.#listeners) listener(call);
  }
}

/**
 * The instances that a view can pick from, each with its load and health. Invariant: unchanged
 * entries keep their object identity and position, so that one change among 20,000 instances is
 * cheap. A list that has been returned is never mutated.
 */
class Candidates {
  readonly loads = new Loads();
  #instances: readonly Instance[] = [];
  #all: readonly Candidate[] = [];

  get instances(): readonly Instance[] {
    return this.#instances;
  }

  /** Replaces the instance list, which must be in registration order. */
  replace(instances: readonly Instance[]): void {
    const difference = differenceOf(this.#instances, instances);
    const { start, before, after } = difference;
    const changed = after.map((instance): Candidate => {
      const { id, weight } = instance;
      return { instance, load: this.loads.loadOf(id), weight, isUsable: true, isOnTrial: false };
    });
    const rest = this.#all.slice(start + before.length);
    this.#all = this.#all.slice(0, start).concat(changed, rest);
    this.#instances = instances;
    this.loads.retain(difference);
  }

  /** Returns the candidates with their current health and slow-start weights applied. */
  judgedBy(
    health: Health,
    nowMs: number,
    avoided: ReadonlyMap<string, unknown>,
  ): readonly Candidate[] {
    let judged: Candidate[] | undefined;
    for (let place = 0; place < this.#all.length; place++) {
      const known = this.#all[place]!;
      const { id, weight: own } = known.instance;
      const weight = own * health.slowStartFactor(id, nowMs);
      const isUsable = health.isUsable(id) && (avoided.size === 0 || !avoided.has(id));
      const isOnTrial = health.isOnTrial(id);
      const isSame = isUsable === known.isUsable && isOnTrial === known.isOnTrial;
      if (isSame && Object.is(weight, known.weight)) continue;
      judged ??= [...this.#all];
      judged[place] = { ...known, weight, isUsable, isOnTrial };
    }
    this.#all = judged ?? this.#all;
    return this.#all;
  }
}
