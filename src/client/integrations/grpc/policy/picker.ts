/**
 * The grpc-js picker, which delegates to the SDK's load balancer (policy, ejection, circuit
 * breakers, zones) and reports each call's result back. Invariants: a call waits for a
 * connection only if it has a key or no connected instance is eligible, and a retry goes to a
 * different instance if there is one.
 */

import type { experimental, Metadata } from '@grpc/grpc-js';
import { route } from '../../../../common/catalog/routing.js';
import { getVersionPolicy } from '../../../../common/catalog/version-policy.js';
import { LruCache } from '../../../../common/lib/collections/lru-cache.js';
import { classifyGrpcStatus } from '../../../../common/model/error-classification.js';
import { isRollcallError } from '../../../../common/model/errors.js';
import type * as api from '../../../index.js';
import { getDeadPeerDetector } from '../../shared/dead-peer-detector.js';
import type { GrpcJs } from '../shared-discovery.js';
import { CallObserver } from './call-observer.js';

type PickArgs = experimental.PickArgs;
type PickResult = experimental.PickResult;

/** The service's `Discovery` and the callbacks that a gRPC channel uses for load balancing. */
export interface PickerOptions {
  readonly view: api.Discovery;
  readonly pick: (metadata: Metadata) => api.PickOptions;
  /** Returns whether a status code counts as a failure of the instance. */
  readonly isFailure: ((code: number) => boolean) | undefined;
}

/** A child load balancer that manages the connection to one instance. */
export interface Leaf
  extends Pick<experimental.LeafLoadBalancer, 'getPicker' | 'getConnectivityState'> {
  /**
   * Handle from `Discovery.avoid`, set while the instance is unreachable, so that another failover
   * group, version or member of the subset replaces it.
   */
  avoidHandle?: Disposable | undefined;
}

const NO_IDS: readonly string[] = [];
/** Maximum number of remembered methods of one channel. Few services have more. */
const METHODS_MAX = 256;

const isUnreachable = (leaf: Leaf | undefined): boolean =>
  leaf === undefined || leaf.avoidHandle !== undefined;

export class RollcallPicker implements experimental.Picker {
  config: PickerOptions;
  readonly #grpc: GrpcJs;
  /**
   * The child load balancer (leaf) of each instance's connection, by instance ID. The parent load
   * balancer mutates this map while the picker is in use.
   */
  readonly #leaves: ReadonlyMap<string, Leaf>;
  readonly #onSubsetChange: () => void;
  readonly #pendingPicks = new PendingPicks();
  /**
   * The methods of which a call has succeeded. Any other may be a watch that only its caller ends,
   * and many servers send no headers before the first message.
   */
  readonly #completedMethods = new LruCache<string, true>(METHODS_MAX);
  /**
   * IDs of the instances that each call has tried, keyed by the object that grpc-js passes to every
   * attempt of that call.
   */
  readonly #triedIdsByCall = new WeakMap<object, readonly string[]>();
  /** The service's instance list at the time the connection states were last scanned. */
  #instances: readonly api.Instance[] | undefined;
  #subset: readonly api.Instance[] | undefined;
  /** IDs of the instances that are not connected. */
  #disconnectedIds = NO_IDS;
  #connectedCount = 0;

  /** `onSubsetChange` is called when the subset of instances that this client calls has changed. */
  constructor(
    grpc: GrpcJs,
    config: PickerOptions,
    deps: { readonly leaves: ReadonlyMap<string, Leaf>; readonly onSubsetChange: () => void },
  ) {
    this.#grpc = grpc;
    this.config = config;
    this.#leaves = deps.leaves;
    this.#onSubsetChange = deps.onSubsetChange;
  }

  /**
   * Invalidates the cached connection states after a connection to an instance was established or
   * lost.
   */
  onConnectivityChange(): void {
    this.#instances = undefined;
  }

  pick(args: PickArgs): PickResult {
    try {
      const options = this.config.pick(args.metadata);
      const pickHandle = this.#acquire(options, args.extraPickInfo);
      if (pickHandle === undefined) return this.#chooseFallbackLeaf(options).getPicker().pick(args);
      const leaf = this.#leaves.get(pickHandle.instance.id);
      if (leaf !== undefined && this.#isConnected(leaf))
        return this.#withCallTracking(pickHandle, leaf.getPicker().pick(args));
      pickHandle[Symbol.dispose]();
      if (options.key !== undefined && leaf !== undefined) return leaf.getPicker().pick(args);
      return this.#handleUnconnectedPick(options).getPicker().pick(args);
    } catch (error) {
      return this.#dropCall(error instanceof Error ? error.message : String(error));
    }
  }

  /**
   * Picks a connected instance, or returns undefined if the SDK's load balancer finds none of them
   * eligible. A call with a key may also get a connecting one, which keeps its version and affinity.
   */
  #acquire(options: api.PickOptions, call: object): api.PickHandle | undefined {
    this.#refreshConnectionStates();
    const triedIds = this.#triedIdsByCall.get(call) ?? NO_IDS;
    const skippedIds = triedIds.length < this.#connectedCount ? triedIds : NO_IDS;
    const unusableIds =
      options.key === undefined
        ? this.#disconnectedIds
        : this.#disconnectedIds.filter((id) => isUnreachable(this.#leaves.get(id)));
    const exclude = [...unusableIds, ...skippedIds, ...(options.exclude ?? NO_IDS)];
    try {
      const acquire = (attempt: number) =>
        this.config.view.acquire({ ...options, exclude, attempt });
      let pickHandle = acquire(triedIds.length + 1);
      // For a retry, the load balancer prefers healthy instances and may return one that has no
      // connection. In that case, pick again as if this were the first attempt.
      if (triedIds.length > 0 && !this.#isConnected(this.#leaves.get(pickHandle.instance.id))) {
        pickHandle[Symbol.dispose]();
        pickHandle = acquire(1);
      }
      const { id } = pickHandle.instance;
      if (this.#isConnected(this.#leaves.get(id)))
        this.#triedIdsByCall.set(call, [...triedIds, id]);
      return pickHandle;
    } catch (error) {
      if (isRollcallError(error, 'NO_INSTANCE')) return undefined;
      throw error;
    }
  }

  #refreshConnectionStates(): void {
    const { instances, subset } = this.config.view;
    if (instances === this.#instances && subset === this.#subset) return;
    if (subset !== this.#subset) this.#onSubsetChange();
    this.#instances = instances;
    this.#subset = subset;
    const isDisconnected = ({ id }: api.Instance) => !this.#isConnected(this.#leaves.get(id));
    this.#disconnectedIds = (subset ?? instances).filter(isDisconnected).map(({ id }) => id);
    const leaves = [...this.#leaves.values()];
    const connectedCount = leaves.filter((leaf) => this.#isConnected(leaf)).length;
    this.#connectedCount =
      subset === undefined ? connectedCount : subset.length - this.#disconnectedIds.length;
  }

  #isConnected(leaf: Leaf | undefined): boolean {
    return leaf?.getConnectivityState() === this.#grpc.connectivityState.READY;
  }

  /**
   * Handles a pick of an unconnected instance. That happens if no subset member is connected, or
   * all connected ones are at their limits.
   */
  #handleUnconnectedPick(options: api.PickOptions): Leaf {
    if (this.#disconnectedIds.length === this.#subset?.length)
      return this.#chooseFallbackLeaf(options);
    const text =
      'all connected instances are at their request limit or have a half-open circuit breaker';
    throw new Error(text);
  }

  /**
   * Chooses a connection when the SDK's load balancer offers no connected instance. The call waits
   * for the picked instance to connect. If the channel's list differs from the load balancer's, it
   * uses any connected instance, except with pick options or during a traffic split.
   */
  #chooseFallbackLeaf(options: api.PickOptions): Leaf {
    const { view } = this.config;
    let error: unknown;
    try {
      const pickedLeaf = this.#leaves.get(view.pick(options).id);
      if (pickedLeaf !== undefined) return pickedLeaf;
    } catch (cause) {
      error = cause;
    }
    const acceptsAnyInstance =
      getVersionPolicy(view.settings?.release) === undefined &&
      Object.values(options).every((option) => option === undefined);
    const connectedLeaf = acceptsAnyInstance ? this.#findConnectedLeaf() : undefined;
    if (connectedLeaf !== undefined) return connectedLeaf;
    throw error ?? new Error("the picked instance is not in the channel's endpoint list");
  }

  /**
   * Returns any ready connection, except to an instance that is still registered but must not
   * receive traffic. Only a pick may choose another region, because some callers must stay local.
   */
  #findConnectedLeaf(): Leaf | undefined {
    const { instances } = this.config.view;
    const unroutableIds = new Set(instances.map(({ id }) => id));
    for (const { id, region } of route(instances).endpoints)
      if (region === undefined) unroutableIds.delete(id);
    return [...this.#leaves].find(
      ([id, leaf]) => !unroutableIds.has(id) && this.#isConnected(leaf),
    )?.[1];
  }

  #withCallTracking(pickHandle: api.PickHandle, result: PickResult): PickResult {
    this.#pendingPicks.add(pickHandle);
    const observer = new CallObserver(() => pickHandle.markResponded());
    return {
      ...result,
      subchannel:
        result.subchannel &&
        observer.wrap(result.subchannel, (session) =>
          getDeadPeerDetector(this.config.view).track(pickHandle.instance, session, session.socket),
        ),
      onCallStarted: () => this.#pendingPicks.markStarted(pickHandle),
      onCallEnded: (code: number) => {
        try {
          pickHandle.report(this.#classifyCall(code, observer, pickHandle));
        } finally {
          // End the pick even if the application's `isFailure` callback threw.
          pickHandle[Symbol.dispose]();
        }
      },
    } as PickResult;
  }

  #classifyCall(code: number, call: CallObserver, pickHandle: api.PickHandle): api.CallResult {
    if (code === this.#grpc.status.DEADLINE_EXCEEDED && call.isCallerSlow) return 'ok';
    const result = classifyGrpcStatus(code, this.config.isFailure);
    if (result === 'ok') this.#completedMethods.set(call.method, true);
    const mayHaveHung = result === 'cancelled' && this.#completedMethods.get(call.method);
    return mayHaveHung ? pickHandle.classifyAbort(call.waitedMs) : result;
  }

  /**
   * Fails the call immediately, even with wait-for-ready, because connections exist and waiting
   * would not help.
   */
  #dropCall(details: string): PickResult {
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
const CALL_START_TIMEOUT_MS = 10_000;

/**
 * Tracks picks whose call grpc-js has not started yet. It may never start, without any
 * notification, if the call is cancelled or the connection is lost first. Invariant: such a pick
 * counts as in flight only until its timeout.
 */
export class PendingPicks {
  /** Time of each pick, in insertion order. */
  readonly #pickTimes = new Map<api.PickHandle, number>();
  readonly #nowMs: () => number;

  constructor(nowMs = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /**
   * Tracks a pick whose call has not started yet, and releases earlier picks that have timed out.
   * No timer is needed, because a leftover pick only skews the load counts seen by later picks.
   */
  add(pickHandle: api.PickHandle): void {
    const nowMs = this.#nowMs();
    for (const [pendingPick, pickedAtMs] of this.#pickTimes) {
      if (nowMs - pickedAtMs < CALL_START_TIMEOUT_MS) break;
      this.#pickTimes.delete(pendingPick);
      pendingPick[Symbol.dispose]();
    }
    this.#pickTimes.set(pickHandle, nowMs);
  }

  markStarted(pickHandle: api.PickHandle): void {
    this.#pickTimes.delete(pickHandle);
  }
}
