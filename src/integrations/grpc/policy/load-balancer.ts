/**
 * The `rollcall` load-balancing policy for grpc-js. It keeps a connection to each instance that the
 * view calls, and lets the view's load balancer pick among the connected ones. A list change does
 * not affect the connections of remaining instances.
 *
 * If a service has no instances, calls fail with a clear message. The built-in policies would queue
 * calls on an empty list, or keep the old addresses on a resolver error.
 */
import type { ChannelOptions, experimental } from '@grpc/grpc-js';
import { limitIn } from '../../../model/error-classification.js';
import { whileWanted } from '../../../rpc/dial-policy.js';
import { claimOf, type GrpcJs, type ServiceEndpoint } from '../shared-discovery.js';
import { type Leaf, type PolicyTerms, RollPicker } from './picker.js';

export const ROLL_POLICY = 'rollcall';

type RollTerms = PolicyTerms | { readonly unavailable: string };

/**
 * The policy's config. It is passed by reference and never serialized, because it does not leave
 * the process.
 */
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
  /**
   * Set while the instance is unreachable, so that another instance takes its slot in the subset.
   */
  avoided?: Disposable | undefined;
  exitIdle(): void;
  destroy(): void;
}

/** The most recent non-empty resolver result. */
interface Told {
  /** The endpoints, by instance ID. */
  readonly endpoints: ReadonlyMap<string, ServiceEndpoint>;
  readonly options: ChannelOptions;
  readonly note: string;
}

type Endpoints = { readonly ok: true; readonly value: ServiceEndpoint[] } | ServiceEndpoint[];

/** The load balancer of one channel. */
class RollPolicy implements experimental.LoadBalancer {
  readonly #grpc: GrpcJs;
  readonly #channel: experimental.ChannelControlHelper;
  readonly #ofLeaves: experimental.ChannelControlHelper;
  readonly #leaves = new Map<string, Listed>();
  #told: Told | undefined;
  #picker: RollPicker | undefined;
  #lastError = '';
  /**
   * True while several leaves are being updated, so that the channel's state is published only
   * once.
   */
  #isChanging = false;

  constructor(grpc: GrpcJs, channel: experimental.ChannelControlHelper) {
    this.#grpc = grpc;
    this.#channel = channel;
    this.#ofLeaves = grpc.experimental.createChildChannelControlHelper(channel, {
      createSubchannel: (address, options) => {
        const connection = channel.createSubchannel(address, options);
        // A newly registered instance is up, so skip any backoff left from failures of its
        // predecessor at this address.
        connection.getRealSubchannel().resetBackoff();
        return whileWanted(grpc, connection);
      },
      updateState: (_state, _picker, error) => {
        this.#lastError = error ?? this.#lastError;
        this.#show();
      },
    });
  }

  /**
   * Applies a resolver result. grpc-js passes a plain array up to 1.13 and a wrapped one from 1.14.
   */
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
      // Defer the refresh, so that it does not run inside the pick that detected the subset change.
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

  /**
   * Connects to the instances that the view calls, and repeats until no unreachable instance
   * occupies a subset slot.
   */
  #adjust(): void {
    do this.#connect();
    while (this.#heedFailures());
  }

  #connect(): void {
    const { endpoints, options, note } = this.#told!;
    const wanted = this.#wanted();
    for (const endpoint of wanted) this.#list(endpoint, options, note);
    const ids = new Set(wanted.map(({ instance }) => instance.id));
    // Keep the connections to previous subset members until their replacements are connected.
    const isWaiting = wanted.some(({ instance }) =>
      this.#isPending(this.#leaves.get(instance.id)!),
    );
    this.#keep((id, { claim }) => {
      const endpoint = endpoints.get(id);
      if (endpoint === undefined) return false;
      return ids.has(id) || (isWaiting && claimOf(endpoint.instance) === claim);
    });
  }

  /**
   * Returns the endpoints to connect to: all of them or, with subsetting, the subset plus its
   * unreachable former members.
   */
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

  /**
   * Makes the view avoid unreachable instances and readmit recovered ones. Returns true if that
   * changed anything.
   */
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
