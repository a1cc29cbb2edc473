/**
 * The balancing policy `rollcall` of grpc-js: a connection to each instance that the view calls, kept open, and the view's own
 * balancing over those that are there. A change of the list leaves the connections of those that stay alone. Of a service that has
 * nobody every call fails with a text of ours: with an empty list policies of grpc-js keep calls waiting, and given an error they keep
 * the addresses of before.
 */
import type { ChannelOptions, experimental } from '@grpc/grpc-js';
import { limitIn } from '../../../model/error-classification.js';
import { whileWanted } from '../../../rpc/dial-policy.js';
import { claimOf, type GrpcJs, type ServiceEndpoint } from '../shared-discovery.js';
import { type Leaf, type PolicyTerms, RollPicker } from './picker.js';

export const ROLL_POLICY = 'rollcall';

type RollTerms = PolicyTerms | { readonly unavailable: string };

/** Handed over as it is: a config never leaves the process. */
class RollConfig implements experimental.TypedLoadBalancingConfig {
  readonly terms: RollTerms;

  constructor(terms: RollTerms) {
    this.terms = terms;
  }

  getLoadBalancerName(): string {
    return ROLL_POLICY;
  }

  toJsonObject(): object {
    return { [ROLL_POLICY]: {} };
  }

  static createFromJson(terms: RollTerms): RollConfig {
    return new RollConfig(terms);
  }
}

interface Listed extends Leaf {
  readonly claim: string;
  /** While it cannot be connected to: another has its place in the subset. */
  avoided?: Disposable | undefined;
  exitIdle(): void;
  destroy(): void;
}

/** As the resolver told it last, if there was anybody. */
interface Told {
  /** By the instance's id. */
  readonly endpoints: ReadonlyMap<string, ServiceEndpoint>;
  readonly options: ChannelOptions;
  readonly note: string;
}

type Endpoints = { readonly ok: true; readonly value: ServiceEndpoint[] } | ServiceEndpoint[];

/** One channel's. */
class RollPolicy implements experimental.LoadBalancer {
  readonly #grpc: GrpcJs;
  readonly #channel: experimental.ChannelControlHelper;
  readonly #ofLeaves: experimental.ChannelControlHelper;
  readonly #leaves = new Map<string, Listed>();
  #told: Told | undefined;
  #picker: RollPicker | undefined;
  #lastError = '';
  /** Several leaves change together: it is told once. */
  #isChanging = false;

  constructor(grpc: GrpcJs, channel: experimental.ChannelControlHelper) {
    this.#grpc = grpc;
    this.#channel = channel;
    this.#ofLeaves = grpc.experimental.createChildChannelControlHelper(channel, {
      createSubchannel: (address, options) => {
        const connection = channel.createSubchannel(address, options);
        // Who is on the roll anew is there: nothing is left to wait for after failures of its predecessor.
        connection.getRealSubchannel().resetBackoff();
        return whileWanted(grpc, connection);
      },
      updateState: (_state, _picker, error) => {
        this.#lastError = error ?? this.#lastError;
        this.#show();
      },
    });
  }

  /** grpc-js hands the list over bare up to 1.13, and wrapped after. */
  updateAddressList(
    list: Endpoints | object,
    config: experimental.TypedLoadBalancingConfig,
    ...[options, note]: [ChannelOptions, string?]
  ): boolean {
    const { terms } = config as RollConfig;
    if ('unavailable' in terms) {
      this.destroy();
      this.#refuse(terms.unavailable);
      return true;
    }
    const told = 'value' in list ? (list.value as ServiceEndpoint[]) : (list as ServiceEndpoint[]);
    const endpoints = new Map(told.map((endpoint) => [endpoint.instance.id, endpoint]));
    this.#told = { endpoints, options, note: note ?? '' };
    this.#picker ??= new RollPicker(this.#grpc, terms, {
      leaves: this.#leaves,
      // Not within the pick that finds out.
      onSubset: () => queueMicrotask(() => this.#refresh()),
    });
    this.#picker.terms = terms;
    this.#refresh();
    return true;
  }

  exitIdle(): void {}
  resetBackoff(): void {}

  destroy(): void {
    this.#told = undefined;
    this.#keep(() => false);
  }

  getTypeName(): string {
    return ROLL_POLICY;
  }

  /** To those that the view calls, until nobody is left who cannot be connected to and holds a place. */
  #adjust(): void {
    do this.#connect();
    while (this.#heedFailures());
  }

  #connect(): void {
    const { endpoints, options, note } = this.#told!;
    const wanted = this.#wanted();
    for (const endpoint of wanted) this.#list(endpoint, options, note);
    const ids = new Set(wanted.map(({ instance }) => instance.id));
    // Who was called before goes when his successors are connected.
    const isWaiting = wanted.some(({ instance }) =>
      this.#isPending(this.#leaves.get(instance.id)!),
    );
    this.#keep((id, { claim }) => {
      const endpoint = endpoints.get(id);
      if (endpoint === undefined) return false;
      return ids.has(id) || (isWaiting && claimOf(endpoint.instance) === claim);
    });
  }

  /** With a subset its members, and those that would be if they could be connected to. */
  #wanted(): readonly ServiceEndpoint[] {
    const { endpoints } = this.#told!;
    const { subset } = this.#picker!.terms.view;
    if (subset === undefined) return [...endpoints.values()];
    const avoided = [...this.#leaves].filter(([, leaf]) => leaf.avoided !== undefined);
    const ids = new Set([...subset.map(({ id }) => id), ...avoided.map(([id]) => id)]);
    return [...ids].flatMap((id) => endpoints.get(id) ?? []);
  }

  #isPending(leaf: Leaf): boolean {
    const { READY, TRANSIENT_FAILURE } = this.#grpc.connectivityState;
    const state = leaf.getConnectivityState();
    return state !== READY && state !== TRANSIENT_FAILURE;
  }

  /** Whether somebody else is called from now on, since one cannot be connected to, or can again. */
  #heedFailures(): boolean {
    const { view } = this.#picker!.terms;
    const isSubset = view.subset !== undefined;
    const { READY, TRANSIENT_FAILURE } = this.#grpc.connectivityState;
    let isChanged = false;
    for (const [id, leaf] of this.#leaves) {
      const state = leaf.getConnectivityState();
      const isAvoided = leaf.avoided !== undefined;
      if (isSubset && state === TRANSIENT_FAILURE && !isAvoided) leaf.avoided = view.avoid(id);
      else if (isAvoided && (state === READY || !isSubset)) release(leaf);
      else continue;
      isChanged = true;
    }
    return isChanged;
  }

  #keep(isKept: (id: string, leaf: Listed) => boolean): void {
    for (const [id, leaf] of this.#leaves) {
      if (isKept(id, leaf)) continue;
      this.#leaves.delete(id);
      release(leaf);
      leaf.destroy();
    }
  }

  #list(endpoint: ServiceEndpoint, options: ChannelOptions, note: string): void {
    const { id } = endpoint.instance;
    const claim = claimOf(endpoint.instance);
    const known = this.#leaves.get(id);
    if (known?.claim === claim) return;
    const { LeafLoadBalancer } = this.#grpc.experimental;
    const leaf = new LeafLoadBalancer(endpoint, this.#ofLeaves, options, note);
    this.#leaves.set(id, Object.assign(leaf, { claim }));
    leaf.startConnecting();
    if (known === undefined) return;
    release(known);
    known.destroy();
  }

  #refresh(): void {
    if (this.#isChanging || this.#told === undefined) return;
    this.#isChanging = true;
    this.#adjust();
    this.#isChanging = false;
    this.#show();
  }

  #show(): void {
    if (this.#isChanging || this.#told === undefined) return;
    const { connectivityState: states, experimental } = this.#grpc;
    this.#isChanging = true;
    if (this.#picker!.terms.view.subset !== undefined) this.#adjust();
    const leaves = [...this.#leaves.values()];
    const isIn = (state: number) => (leaf: Leaf) => leaf.getConnectivityState() === state;
    for (const leaf of leaves.filter(isIn(states.IDLE))) leaf.exitIdle();
    this.#isChanging = false;
    this.#picker!.connectionsChanged();
    if (leaves.some(isIn(states.READY))) this.#tell(states.READY, this.#picker!);
    else if (leaves.every(isIn(states.TRANSIENT_FAILURE))) this.#fail();
    else this.#tell(states.CONNECTING, new experimental.QueuePicker(this));
  }

  #fail(): void {
    const failed = `No connection established. Last error: ${this.#lastError}`;
    const limit = limitIn({ code: this.#grpc.status.UNAVAILABLE, details: failed });
    this.#refuse(limit === undefined ? failed : `${failed}: ${limit}`);
  }

  #refuse(details: string): void {
    const { connectivityState: states, experimental } = this.#grpc;
    const picker = new experimental.UnavailablePicker({ details });
    this.#channel.updateState(states.TRANSIENT_FAILURE, picker, details);
  }

  #tell(state: number, picker: experimental.Picker): void {
    this.#channel.updateState(state, picker, null);
  }
}

function release(leaf: Listed): void {
  leaf.avoided?.[Symbol.dispose]();
  leaf.avoided = undefined;
}

export function registerRollPolicy(grpc: GrpcJs): void {
  class OwnPolicy extends RollPolicy {
    constructor(channel: experimental.ChannelControlHelper) {
      super(grpc, channel);
    }
  }
  grpc.experimental.registerLoadBalancerType(ROLL_POLICY, OwnPolicy, RollConfig);
}
