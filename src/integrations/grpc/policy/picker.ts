/**
 * The grpc-js picker, which delegates to the view's load balancing (policy, ejection, circuit
 * breakers, zones) and reports each call's result back. Invariant: an unconnected instance is
 * picked only if no other is eligible, and a retry goes to a different instance if there is one.
 */

import type { experimental, Metadata } from '@grpc/grpc-js';
import { route } from '../../../catalog/routing.js';
import { splitOf } from '../../../catalog/split.js';
import type * as api from '../../../client/index.js';
import { resultOfGrpcStatus } from '../../../model/error-classification.js';
import { isRollcallError } from '../../../model/errors.js';
import type { GrpcJs } from '../shared-discovery.js';

type PickArgs = experimental.PickArgs;
type PickResult = experimental.PickResult;

/** The discovery view and callbacks that a channel uses for load balancing. */
export interface PolicyTerms {
  readonly view: api.Discovery;
  readonly pick: (metadata: Metadata) => api.PickOptions;
  /** Returns whether a status code counts as a failure of the instance. */
  readonly isFailure: ((code: number) => boolean) | undefined;
}

/** A child load balancer that manages the connection to one instance. */
export type Leaf = Pick<experimental.LeafLoadBalancer, 'getPicker' | 'getConnectivityState'>;

const NONE: readonly string[] = [];

export class RollPicker implements experimental.Picker {
  terms: PolicyTerms;
  readonly #grpc: GrpcJs;
  /** The leaves by instance ID. The load balancer mutates this map while the picker is in use. */
  readonly #leaves: ReadonlyMap<string, Leaf>;
  readonly #onSubset: () => void;
  readonly #unbegun = new Unbegun();
  /**
   * IDs of the instances that each call has tried, keyed by the object that grpc-js passes to every
   * attempt of that call.
   */
  readonly #triedBy = new WeakMap<object, readonly string[]>();
  /** The view's instance list at the time the connection states were last scanned. */
  #instances: readonly api.Instance[] | undefined;
  #subset: readonly api.Instance[] | undefined;
  /** IDs of the instances that are not connected. */
  #away = NONE;
  #connected = 0;

  /** `onSubsetChange` is called when the view's subset has changed. */
  constructor(
    grpc: GrpcJs,
    terms: PolicyTerms,
    host: { readonly leaves: ReadonlyMap<string, Leaf>; readonly onSubset: () => void },
  ) {
    this.#grpc = grpc;
    this.terms = terms;
    this.#leaves = host.leaves;
    this.#onSubset = host.onSubset;
  }

  /** Invalidates the cached connection states after a leaf has connected or disconnected. */
  connectionsChanged(): void {
    this.#instances = undefined;
  }

  pick(args: PickArgs): PickResult {
    try {
      const options = this.terms.pick(args.metadata);
      const picked = this.#acquire(options, args.extraPickInfo);
      if (picked === undefined) return this.#leafFor(options).getPicker().pick(args);
      const leaf = this.#leaves.get(picked.instance.id);
      if (leaf !== undefined && this.#isConnected(leaf))
        return this.#accounted(picked, leaf.getPicker().pick(args));
      picked[Symbol.dispose]();
      return this.#beyondSubset(options).getPicker().pick(args);
    } catch (error) {
      return this.#refusal(error instanceof Error ? error.message : String(error));
    }
  }

  /** Picks a connected instance, or returns undefined if the view allows none of them. */
  #acquire(options: api.PickOptions, call: object): api.PickHandle | undefined {
    this.#look();
    const tried = this.#triedBy.get(call) ?? NONE;
    const passed = tried.length < this.#connected ? tried : NONE;
    const exclude = [...this.#away, ...passed, ...(options.exclude ?? NONE)];
    try {
      const ask = (attempt: number) => this.terms.view.acquire({ ...options, exclude, attempt });
      let picked = ask(tried.length + 1);
      // A retry prefers healthy instances, even unconnected ones outside the subset. In that case,
      // pick again as a first attempt.
      if (tried.length > 0 && !this.#isConnected(this.#leaves.get(picked.instance.id))) {
        picked[Symbol.dispose]();
        picked = ask(1);
      }
      this.#triedBy.set(call, [...tried, picked.instance.id]);
      return picked;
    } catch (error) {
      if (isRollcallError(error, 'NO_INSTANCE')) return undefined;
      throw error;
    }
  }

  #look(): void {
    const { instances, subset } = this.terms.view;
    if (instances === this.#instances && subset === this.#subset) return;
    if (subset !== this.#subset) this.#onSubset();
    this.#instances = instances;
    this.#subset = subset;
    const isAway = ({ id }: api.Instance) => !this.#isConnected(this.#leaves.get(id));
    this.#away = (subset ?? instances).filter(isAway).map(({ id }) => id);
    const leaves = [...this.#leaves.values()];
    const connected = leaves.filter((leaf) => this.#isConnected(leaf)).length;
    this.#connected = subset === undefined ? connected : subset.length - this.#away.length;
  }

  #isConnected(leaf: Leaf | undefined): boolean {
    return leaf?.getConnectivityState() === this.#grpc.connectivityState.READY;
  }

  /**
   * Handles a pick of an unconnected instance. That happens if no subset member is connected, or
   * all connected ones are at their limits.
   */
  #beyondSubset(options: api.PickOptions): Leaf {
    if (this.#away.length === this.#subset?.length) return this.#leafFor(options);
    const text = 'all connected instances are at their request limit or have a half-open circuit breaker';
    throw new Error(text);
  }

  /**
   * Chooses a leaf when the view offers no connected instance. The view can be ahead of the
   * channel's list, briefly or until an empty list is confirmed, and any connected instance will do
   * until then. A call with pick options, or any call during a traffic split, waits for the view's
   * choice to connect.
   */
  #leafFor(options: api.PickOptions): Leaf {
    const isWhole = splitOf(this.terms.view.settings) === undefined;
    const isAnybody = isWhole && Object.values(options).every((option) => option === undefined);
    const connected = isAnybody ? this.#anyConnected() : undefined;
    const found = connected ?? this.#leaves.get(this.terms.view.pick(options).id);
    if (found !== undefined) return found;
    throw new Error("the picked instance is not in the channel's endpoint list");
  }

  /**
   * Returns a connected leaf whose instance is a routable endpoint or is no longer listed by the
   * view.
   */
  #anyConnected(): Leaf | undefined {
    const { instances } = this.terms.view;
    const withheld = new Set(instances.map(({ id }) => id));
    for (const { id } of route(instances).endpoints) withheld.delete(id);
    return [...this.#leaves].find(
      ([id, leaf]) => !withheld.has(id) && this.#isConnected(leaf),
    )?.[1];
  }

  #accounted(picked: api.PickHandle, result: PickResult): PickResult {
    this.#unbegun.add(picked);
    const { isFailure } = this.terms;
    return {
      ...result,
      onCallStarted: () => this.#unbegun.begun(picked),
      onCallEnded: (code: number) => {
        try {
          picked.report(resultOfGrpcStatus(code, isFailure));
        } finally {
          // End the pick even if the application's `isFailure` callback threw.
          picked[Symbol.dispose]();
        }
      },
    } as PickResult;
  }

  /**
   * Fails the call immediately, even with wait-for-ready, because connections exist and waiting
   * would not help.
   */
  #refusal(details: string): PickResult {
    const { experimental, Metadata, status } = this.#grpc;
    return {
      pickResultType: experimental.PickResultType.DROP,
      subchannel: null,
      status: { code: status.UNAVAILABLE, details, metadata: new Metadata() },
      onCallStarted: null,
      onCallEnded: null,
    };
  }
}

/**
 * Maximum time between a pick and the start of its call. Fetching call credentials can take a
 * while.
 */
const BEGIN_MS_MAX = 10_000;

/**
 * Tracks picks whose call grpc-js has not started yet. It may never start, without any
 * notification, if the call is cancelled or the connection is lost first. Invariant: such a pick
 * counts as in flight only until its timeout.
 */
export class Unbegun {
  /** Time of each pick, in insertion order. */
  readonly #sinceMs = new Map<api.PickHandle, number>();
  readonly #nowMs: () => number;

  constructor(nowMs = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /**
   * Adds a pick and releases the expired ones. Expiry is lazy, because stale picks only affect
   * later picks.
   */
  add(picked: api.PickHandle): void {
    const nowMs = this.#nowMs();
    for (const [each, sinceMs] of this.#sinceMs) {
      if (nowMs - sinceMs < BEGIN_MS_MAX) break;
      this.#sinceMs.delete(each);
      each[Symbol.dispose]();
    }
    this.#sinceMs.set(picked, nowMs);
  }

  begun(picked: api.PickHandle): void {
    this.#sinceMs.delete(picked);
  }
}
