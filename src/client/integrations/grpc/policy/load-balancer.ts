/**
 * The `rollcall` load-balancing policy for grpc-js. It keeps a connection to each instance that
 * this client may call, and lets the SDK's load balancer pick among the connected ones. A list
 * change does not affect the connections of remaining instances.
 *
 * If a service has no instances, calls fail with a clear message. The built-in policies would queue
 * calls on an empty list, or keep the old addresses on a resolver error.
 */
import type { ChannelOptions, experimental } from '@grpc/grpc-js';
import type { Cancel } from '../../../../common/lib/environment.js';
import { startRunningTimer } from '../../../../common/lib/time/running-time.js';
import { systemTime } from '../../../../common/lib/time/system-clock.js';
import { CONNECT_TIMEOUT_MS } from '../../../../common/model/client-limits.js';
import { findResourceLimitHint } from '../../../../common/model/error-classification.js';
import { withOnDemandDialing } from '../../../../common/rpc/dial-policy.js';
import { type GrpcJs, getRegistrationKey, type ServiceEndpoint } from '../shared-discovery.js';
import { type Leaf, type PickerOptions, RollcallPicker } from './picker.js';
import { UnavailablePicker } from './unavailable-picker.js';

export const ROLLCALL_POLICY = 'rollcall';

type PolicySettings =
  | PickerOptions
  | { readonly unavailable: string; readonly view: PickerOptions['view'] | undefined };

/**
 * The policy's config. It is passed by reference and never serialized, because it does not leave
 * the process.
 */
class RollcallPolicyConfig implements experimental.TypedLoadBalancingConfig {
  readonly settings: PolicySettings;

  constructor(settings: PolicySettings) {
    this.settings = settings;
  }

  getLoadBalancerName(): string {
    return ROLLCALL_POLICY;
  }

  toJsonObject(): object {
    return { [ROLLCALL_POLICY]: {} };
  }

  static createFromJson(settings: PolicySettings): RollcallPolicyConfig {
    return new RollcallPolicyConfig(settings);
  }
}

interface InstanceLeaf extends Leaf {
  readonly claim: string;
  /** Set from the start of a connection attempt until one succeeds. */
  cancelTimeout?: Cancel | undefined;
  exitIdle(): void;
  destroy(): void;
}

/** The most recent non-empty resolver result. */
interface ResolverUpdate {
  /** The endpoints, by instance ID. */
  readonly endpoints: ReadonlyMap<string, ServiceEndpoint>;
  readonly options: ChannelOptions;
  readonly note: string;
}

/** The load balancer of one channel. */
class RollcallLoadBalancer implements experimental.LoadBalancer {
  readonly #grpc: GrpcJs;
  readonly #channel: experimental.ChannelControlHelper;
  readonly #leafHelper: experimental.ChannelControlHelper;
  readonly #leaves = new Map<string, InstanceLeaf>();
  #lastUpdate: ResolverUpdate | undefined;
  #picker: RollcallPicker | undefined;
  #publishedPicker: experimental.Picker | undefined;
  #lastError = '';
  /**
   * True while several per-instance connections (leaves) are being updated, so that the channel's
   * state is published only once.
   */
  #isUpdating = false;

  constructor(grpc: GrpcJs, channel: experimental.ChannelControlHelper) {
    this.#grpc = grpc;
    this.#channel = channel;
    this.#leafHelper = grpc.experimental.createChildChannelControlHelper(channel, {
      createSubchannel: (address, options) => {
        const subchannel = channel.createSubchannel(address, options);
        // A newly registered instance is presumably up, so reset any reconnect backoff left from an
        // earlier server at the same address.
        subchannel.getRealSubchannel().resetBackoff();
        return withOnDemandDialing(grpc, subchannel);
      },
      updateState: (_state, _picker, error) => {
        this.#lastError = error ?? this.#lastError;
        this.#publishState();
      },
    });
  }

  /** Applies a resolver result. Rollcall's resolver reports a failure in `config`. */
  updateAddressList(
    resolvedEndpoints: experimental.StatusOr<experimental.Endpoint[]>,
    config: experimental.TypedLoadBalancingConfig,
    ...[options, note]: [ChannelOptions, string]
  ): boolean {
    const { settings } = config as RollcallPolicyConfig;
    if ('unavailable' in settings) {
      this.destroy();
      this.#reportUnavailable(settings.unavailable, settings.view);
      return true;
    }
    const endpointList = (resolvedEndpoints.ok ? resolvedEndpoints.value : []) as ServiceEndpoint[];
    const endpoints = new Map(endpointList.map((endpoint) => [endpoint.instance.id, endpoint]));
    this.#lastUpdate = { endpoints, options, note };
    this.#picker ??= new RollcallPicker(this.#grpc, settings, {
      leaves: this.#leaves,
      // Defer the refresh, so that it does not run inside the pick that detected the subset change.
      onSubsetChange: () => queueMicrotask(() => this.#refresh()),
    });
    this.#picker.config = settings;
    this.#refresh();
    return true;
  }

  exitIdle(): void {}
  resetBackoff(): void {}

  destroy(): void {
    this.#lastUpdate = this.#publishedPicker = undefined;
    this.#retainLeaves(() => false);
  }

  getTypeName(): string {
    return ROLLCALL_POLICY;
  }

  /**
   * Connects to the instances that this client may call. If it calls only a subset, unreachable
   * instances are replaced until the subset is stable.
   */
  #reconcile(): void {
    do this.#connect();
    while (this.#updateAvoidedInstances());
  }

  #connect(): void {
    const { endpoints, options, note } = this.#lastUpdate!;
    const desiredEndpoints = this.#getDesiredEndpoints();
    for (const endpoint of desiredEndpoints) this.#ensureLeaf(endpoint, options, note);
    const ids = new Set(desiredEndpoints.map(({ instance }) => instance.id));
    // Keep the connections to previous subset members until their replacements are connected.
    const isWaiting = desiredEndpoints.some(({ instance }) =>
      this.#isPending(this.#leaves.get(instance.id)!),
    );
    this.#retainLeaves((id, { claim }) => {
      const endpoint = endpoints.get(id);
      if (endpoint === undefined) return false;
      return ids.has(id) || (isWaiting && getRegistrationKey(endpoint.instance) === claim);
    });
  }

  /**
   * Returns the endpoints to connect to. Normally that is all of them. If the client calls only a
   * subset, it is that subset plus the instances dropped from it as unreachable, so that their
   * recovery is noticed.
   */
  #getDesiredEndpoints(): readonly ServiceEndpoint[] {
    const { endpoints } = this.#lastUpdate!;
    const { subset } = this.#picker!.config.view;
    if (subset === undefined) return [...endpoints.values()];
    const avoidedLeaves = [...this.#leaves].filter(([, leaf]) => leaf.avoidHandle !== undefined);
    const ids = new Set([...subset.map(({ id }) => id), ...avoidedLeaves.map(([id]) => id)]);
    return [...ids].flatMap((id) => endpoints.get(id) ?? []);
  }

  #isPending(leaf: Leaf): boolean {
    const { READY, TRANSIENT_FAILURE } = this.#grpc.connectivityState;
    const state = leaf.getConnectivityState();
    return state !== READY && state !== TRANSIENT_FAILURE && leaf.avoidHandle === undefined;
  }

  /**
   * Avoids the instances whose connection has failed, and readmits recovered ones. Returns true if
   * that changed anything.
   */
  #updateAvoidedInstances(): boolean {
    const { view } = this.#picker!.config;
    const { READY, TRANSIENT_FAILURE } = this.#grpc.connectivityState;
    let isChanged = false;
    for (const [id, leaf] of this.#leaves) {
      const { avoidHandle } = leaf;
      const state = leaf.getConnectivityState();
      if (state === READY) stopAvoiding(leaf);
      else if (state === TRANSIENT_FAILURE) leaf.avoidHandle ??= view.avoid(id);
      // grpc-js has no connect timeout, and calls may be waiting for this instance.
      else
        leaf.cancelTimeout ??= startRunningTimer(systemTime, CONNECT_TIMEOUT_MS, () => {
          leaf.avoidHandle ??= view.avoid(id);
          this.#refresh();
        });
      isChanged ||= leaf.avoidHandle !== avoidHandle;
    }
    return isChanged;
  }

  #retainLeaves(shouldRetain: (id: string, leaf: InstanceLeaf) => boolean): void {
    for (const [id, leaf] of this.#leaves) {
      if (shouldRetain(id, leaf)) continue;
      this.#leaves.delete(id);
      stopAvoiding(leaf);
      leaf.destroy();
    }
  }

  #ensureLeaf(endpoint: ServiceEndpoint, options: ChannelOptions, note: string): void {
    const { id } = endpoint.instance;
    const claim = getRegistrationKey(endpoint.instance);
    const previousLeaf = this.#leaves.get(id);
    if (previousLeaf?.claim === claim) return;
    const { LeafLoadBalancer } = this.#grpc.experimental;
    const leaf = new LeafLoadBalancer(endpoint, this.#leafHelper, options, note);
    this.#leaves.set(id, Object.assign(leaf, { claim }));
    leaf.startConnecting();
    if (previousLeaf === undefined) return;
    stopAvoiding(previousLeaf);
    previousLeaf.destroy();
  }

  #refresh(): void {
    if (this.#isUpdating || this.#lastUpdate === undefined) return;
    this.#isUpdating = true;
    this.#reconcile();
    this.#isUpdating = false;
    this.#publishState();
  }

  #publishState(): void {
    if (this.#isUpdating || this.#lastUpdate === undefined) return;
    const { connectivityState: states, experimental } = this.#grpc;
    this.#isUpdating = true;
    if (this.#picker!.config.view.subset !== undefined) this.#reconcile();
    else this.#updateAvoidedInstances();
    const leaves = [...this.#leaves.values()];
    const isInState = (state: number) => (leaf: Leaf) => leaf.getConnectivityState() === state;
    for (const leaf of leaves.filter(isInState(states.IDLE))) leaf.exitIdle();
    this.#isUpdating = false;
    this.#picker!.onConnectivityChange();
    if (leaves.some(isInState(states.READY))) this.#updateState(states.READY, this.#picker!);
    else if (leaves.every(isInState(states.TRANSIENT_FAILURE))) this.#reportConnectFailure();
    else this.#updateState(states.CONNECTING, new experimental.QueuePicker(this));
  }

  #reportConnectFailure(): void {
    const message = `No connection established. Last error: ${this.#lastError}`;
    const limitHint = findResourceLimitHint({
      code: this.#grpc.status.UNAVAILABLE,
      details: message,
    });
    const { view } = this.#picker!.config;
    const hint = limitHint ?? view.denialHint;
    this.#reportUnavailable(hint === undefined ? message : `${message}: ${hint}`, view);
  }

  #reportUnavailable(details: string, view: PickerOptions['view'] | undefined): void {
    const grpc = this.#grpc;
    const publish = (): void =>
      this.#updateState(grpc.connectivityState.TRANSIENT_FAILURE, picker, details);
    const onWaitEnded = (): void => {
      if (this.#publishedPicker === picker) publish();
    };
    const picker: UnavailablePicker = new UnavailablePicker({ grpc, view, onWaitEnded }, details);
    publish();
  }

  #updateState(state: number, picker: experimental.Picker, error: string | null = null): void {
    this.#publishedPicker = picker;
    this.#channel.updateState(state, picker, error);
  }
}

function stopAvoiding(leaf: InstanceLeaf): void {
  leaf.avoidHandle?.[Symbol.dispose]();
  leaf.cancelTimeout?.();
  leaf.avoidHandle = leaf.cancelTimeout = undefined;
}

export function registerRollcallPolicy(grpc: GrpcJs): void {
  class BoundLoadBalancer extends RollcallLoadBalancer {
    constructor(channel: experimental.ChannelControlHelper) {
      super(grpc, channel);
    }
  }
  grpc.experimental.registerLoadBalancerType(
    ROLLCALL_POLICY,
    BoundLoadBalancer,
    RollcallPolicyConfig,
  );
}
