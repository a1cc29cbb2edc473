/**
 * Who takes a call, by the view's own balancing: its policy, ejection, breakers and zones. What becomes of the call is
 * told to the view. Invariant: who has no connection is picked only when nobody else may be, and a retry goes to
 * another instance while there is one.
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

/** What a channel balances by. */
export interface PolicyTerms {
  readonly view: api.Discovery;
  readonly pick: (metadata: Metadata) => api.PickOptions;
  /** Which statuses count against an instance. */
  readonly isFailure: ((code: number) => boolean) | undefined;
}

/** A connection to one instance, or the attempt to have one. */
export type Leaf = Pick<experimental.LeafLoadBalancer, 'getPicker' | 'getConnectivityState'>;

const NONE: readonly string[] = [];

export class RollPicker implements experimental.Picker {
  terms: PolicyTerms;
  readonly #grpc: GrpcJs;
  /** By the instance's id; changes while the picker is in use. */
  readonly #leaves: ReadonlyMap<string, Leaf>;
  readonly #onSubset: () => void;
  readonly #unbegun = new Unbegun();
  /** By the object that grpc-js makes for each call and hands over at each of its attempts. */
  readonly #triedBy = new WeakMap<object, readonly string[]>();
  /** The view's, when it was last looked who of them is connected. */
  #instances: readonly api.Instance[] | undefined;
  #subset: readonly api.Instance[] | undefined;
  /** Ids of those that are not. */
  #away = NONE;
  #connected = 0;

  /** `onSubset`: the view calls others than before. */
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

  /** Somebody was connected, or is no longer. */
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

  /** undefined: of those that are connected the view lets none be picked. */
  #acquire(options: api.PickOptions, call: object): api.PickHandle | undefined {
    this.#look();
    const tried = this.#triedBy.get(call) ?? NONE;
    const passed = tried.length < this.#connected ? tried : NONE;
    const exclude = [...this.#away, ...passed, ...(options.exclude ?? NONE)];
    try {
      const ask = (attempt: number) => this.terms.view.acquire({ ...options, exclude, attempt });
      let picked = ask(tried.length + 1);
      // A retry prefers whoever is known to be well, also beyond the subset.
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

  /** The view would take somebody who is not connected: nobody of the subset is, or those who are have their fill. */
  #beyondSubset(options: api.PickOptions): Leaf {
    if (this.#away.length === this.#subset?.length) return this.#leafFor(options);
    const text = 'every connected instance has reached its limit of requests, or is being probed';
    throw new Error(text);
  }

  /**
   * The view may be ahead of this channel's list, by a moment or until nobody's being there is confirmed: until then
   * anybody who is connected does. Who wants somebody in particular waits for a connection to that one, and so does everybody
   * while two versions share the users.
   */
  #leafFor(options: api.PickOptions): Leaf {
    const isWhole = splitOf(this.terms.view.settings) === undefined;
    const isAnybody = isWhole && Object.values(options).every((option) => option === undefined);
    const connected = isAnybody ? this.#anyConnected() : undefined;
    const found = connected ?? this.#leaves.get(this.terms.view.pick(options).id);
    if (found !== undefined) return found;
    throw new Error('whoever may be picked is not on the list of the channel');
  }

  /** A connected instance that is an endpoint, or that the view no longer lists. */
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
          // The caller's own judge may have thrown.
          picked[Symbol.dispose]();
        }
      },
    } as PickResult;
  }

  /** At once, also for a call that would wait for a connection: there are some. */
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

/** Credentials of a call may take a while. */
const BEGIN_MS_MAX = 10_000;

/**
 * Picks that grpc-js has not begun a call on. It may never: the call was cancelled first, or the connection was lost
 * between the two, and nobody says so. Invariant: none of them counts as a call under way for longer than its time.
 */
export class Unbegun {
  /** When they were picked, in that order. */
  readonly #sinceMs = new Map<api.PickHandle, number>();
  readonly #nowMs: () => number;

  constructor(nowMs = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  /** At each pick: there is no other moment at which they matter. */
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
