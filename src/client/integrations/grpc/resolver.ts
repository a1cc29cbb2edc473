/**
 * A grpc-js name resolver for `rollcall:///service` targets, backed by a client's service
 * discovery. Each scheme has one client: after a second install, new channels use the new client
 * and existing channels keep the old one.
 */

import type { ChannelOptions, experimental, MethodConfig, ServiceConfig } from '@grpc/grpc-js';
import * as ours from '@grpc/grpc-js';
import { effectiveEndpoints } from '../../../common/catalog/routing.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import { type OptionSchemaFor, validateOptionNames } from '../../../common/model/check-options.js';
import { invalidArgument } from '../../../common/model/errors.js';
import type { Client, DiscoverOptions, Discovery, PickOptions } from '../../index.js';
import { createHealthWatches, type HealthOptions } from './health.js';
import { registerResolver } from './other-copies.js';
import { ROLLCALL_POLICY, registerRollcallPolicy } from './policy/load-balancer.js';
import type { PickerOptions } from './policy/picker.js';
import {
  createSharedDiscovery,
  type GrpcJs,
  type GrpcLibrary,
  type ResolverResult,
  type ServiceUpdate,
  type SubscribeToService,
  toEndpoint,
  toGrpcJs,
} from './shared-discovery.js';

/**
 * Options for `installResolver`. `policy` and `balancing` are passed to `Client.discover` for
 * each service that the resolver looks up.
 */
export interface ResolverOptions extends Pick<DiscoverOptions, 'policy' | 'balancing'> {
  /**
   * The copy of grpc-js to install the resolver in. Default: the one that this package depends on.
   */
  readonly grpc?: GrpcLibrary | undefined;
  /** URI scheme of the targets. Use a different scheme for each client. Default: `rollcall`. */
  readonly scheme?: string | undefined;
  /**
   * If set, watches `grpc.health.v1` on each instance and excludes those that are not serving.
   * Default: false.
   */
  readonly health?: boolean | HealthOptions | undefined;
  /** Derives the pick options (affinity key, role, tags) from a call's metadata. */
  readonly pick?: ((metadata: ours.Metadata) => PickOptions) | undefined;
  /**
   * Returns whether a status code counts as a failure of the instance. Default: UNKNOWN,
   * DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
   */
  readonly isFailure?: ((code: number) => boolean) | undefined;
  /**
   * Called with each `Discovery` that the resolver creates (one per service), for example to pass
   * it to `instrument`. It is closed when the last gRPC channel to its service closes.
   */
  readonly onView?: ((view: Discovery) => void) | undefined;
}

const OPTION_NAMES: OptionSchemaFor<ResolverOptions> = {
  policy: true,
  balancing: true,
  grpc: true,
  scheme: true,
  health: true,
  pick: true,
  isFailure: true,
  onView: true,
};
const DEFAULT_SCHEME = 'rollcall';
const SCHEME_PATTERN = /^[A-Za-z][A-Za-z0-9+.-]*$/;

/**
 * Installs a resolver so that new grpc-js channels resolve `rollcall:///<service>` through this
 * client.
 *
 * @example
 * ```ts
 * installResolver(client);
 * const orders = new OrdersClient('rollcall:///orders', credentials.createInsecure());
 * ```
 */
export function installResolver(client: Client, options: ResolverOptions = {}): void {
  validateOptionNames('installResolver', options, OPTION_NAMES);
  const { scheme = DEFAULT_SCHEME, health = false, policy, balancing } = options;
  const { pick = () => ({}), isFailure, onView = () => {} } = options;
  if (!SCHEME_PATTERN.test(scheme)) throw new TypeError(`"${scheme}" is not a valid URI scheme`);
  const grpc = toGrpcJs(options.grpc ?? ours);
  const healthOptions = health === true ? {} : health;
  const watchHealth =
    healthOptions === false ? undefined : createHealthWatches(grpc, healthOptions);
  registerRollcallPolicy(grpc);
  const viewBalancing = options.pick === undefined ? balancing : withoutSubsetting(balancing);
  const discover = (service: string) =>
    client.discover(service, { policy, balancing: viewBalancing });
  const subscribe = createSharedDiscovery({ discover, onView, watchHealth });
  const resolver = createResolverClass(grpc, subscribe, { pick, isFailure });
  registerResolver(grpc, scheme, resolver);
}

/**
 * Disables subsetting, because picks by role or tags may need a connection to any instance. Throws
 * if a subset was requested.
 */
function withoutSubsetting(balancing: DiscoverOptions['balancing']): DiscoverOptions['balancing'] {
  const { subset = 0 } = balancing ?? {};
  if (subset === 0) return { ...balancing, subset };
  const message =
    'options balancing.subset and pick are mutually exclusive, ' +
    'because a pick based on call metadata may need any instance';
  throw invalidArgument(message);
}

type Listener = experimental.ResolverListener;
type Target = experimental.GrpcUri;
/** The policy options that are the same for every service. */
type CallPolicyOptions = Omit<PickerOptions, 'view'>;

/**
 * Creates the resolver class that grpc-js instantiates for each channel. A resolver subscribes to
 * its service from the first `updateResolution` until `destroy`, and may be restarted after that.
 * Results are delivered in a later event-loop iteration and only if they changed, because grpc-js
 * rebuilds its load balancer for each one.
 */
function createResolverClass(
  grpc: GrpcJs,
  subscribe: SubscribeToService,
  callOptions: CallPolicyOptions,
) {
  return class RollcallResolver implements experimental.Resolver {
    readonly #service: string;
    readonly #listener: Listener;
    readonly #baseConfig: BaseServiceConfig;
    #subscription: Disposable | undefined;
    #latestUpdate: ServiceUpdate | undefined;
    #pendingNotify: NodeJS.Immediate | undefined;
    #lastFingerprint = '';

    constructor(target: Target, listener: Listener, options: ChannelOptions) {
      this.#service = getServiceName(target);
      target.path = this.#service;
      this.#listener = listener;
      this.#baseConfig = parseChannelConfig(grpc, options);
    }

    /**
     * Returns the service name, and rewrites the target so that it has no parsable host. Otherwise,
     * with a proxy in the environment, grpc-js would send the service name to the proxy and never
     * use this resolver. grpc-js calls this before its proxy check and before it creates the
     * resolver.
     */
    static getDefaultAuthority(target: Target): string {
      const service = getServiceName(target);
      target.path = `${UNPARSABLE_HOST_PREFIX}${service}`;
      return service;
    }

    /**
     * Subscribes on the first call. grpc-js calls this again after every lost connection, but
     * updates are pushed, so there is nothing to refetch.
     */
    updateResolution(): void {
      this.#subscription ??= subscribe(this.#service, (update) => {
        this.#latestUpdate = update;
        this.#pendingNotify ??= setImmediate(() => this.#notifyIfChanged());
      });
    }

    destroy(): void {
      this.#subscription?.[Symbol.dispose]();
      this.#subscription = undefined;
      clearImmediate(this.#pendingNotify);
      this.#pendingNotify = undefined;
      this.#lastFingerprint = '';
    }

    #notifyIfChanged(): void {
      this.#pendingNotify = undefined;
      const result = toResolverResult(this.#latestUpdate!, this.#baseConfig, callOptions);
      const fingerprint = getFingerprint(result);
      if (fingerprint === this.#lastFingerprint) return;
      this.#lastFingerprint = fingerprint;
      notifyListener(this.#listener, result);
    }
  };
}

function toResolverResult(
  { resolution, policy, view }: ServiceUpdate,
  baseConfig: BaseServiceConfig,
  callOptions: CallPolicyOptions,
): ResolverResult {
  if ('unavailable' in resolution) return unavailableResult(baseConfig, { ...resolution, view });
  const { instances, routed, note } = resolution;
  const config = buildServiceConfig(baseConfig, policy, { ...callOptions, view: view! });
  const usesRollcallPolicy = config.loadBalancingConfig.some((entry) => ROLLCALL_POLICY in entry);
  if (usesRollcallPolicy) return { endpoints: instances.map(toEndpoint), config, note };
  // Built-in grpc-js policies use every address and ignore weights, so pass only those that should
  // receive traffic.
  const activeEndpoints = effectiveEndpoints(routed, getVersionPolicy(view!.settings?.release), {
    maxWeight: 'none',
  });
  if (activeEndpoints.length > 0)
    return { endpoints: activeEndpoints.map(toEndpoint), config, note };
  const unavailable = `no instance of ${view!.service} that receives traffic reports SERVING`;
  return unavailableResult(baseConfig, { unavailable, view });
}

function unavailableResult(
  baseConfig: BaseServiceConfig,
  resolution: { readonly unavailable: string } & Pick<ServiceUpdate, 'view'>,
): ResolverResult {
  const config = withLoadBalancingConfig(baseConfig, [{ [ROLLCALL_POLICY]: resolution }]);
  return { endpoints: [], config, note: resolution.unavailable };
}

/**
 * Returns a key for detecting whether a resolver result has changed. It includes each instance's
 * incarnation (registration number), because an instance with the same ID may be a new process.
 */
function getFingerprint({ endpoints, config }: ResolverResult): string {
  const endpointKeys = endpoints.map(({ instance }) => {
    const { id, address, port, weight, zone, incarnation, cluster } = instance;
    return [id, address, port, weight, zone, incarnation, cluster];
  });
  return JSON.stringify([endpointKeys, config.loadBalancingConfig]);
}

/**
 * Prefix that makes a target unparsable as a host, because brackets must contain an IPv6 address.
 */
const UNPARSABLE_HOST_PREFIX = '[]';

function getServiceName(target: Target): string {
  const path = target.path.startsWith(UNPARSABLE_HOST_PREFIX)
    ? target.path.slice(UNPARSABLE_HOST_PREFIX.length)
    : target.path;
  if (path === '' || path.includes('/')) throw new Error(`"${path}" is not a valid service name`);
  return path;
}

/**
 * Passes a result to grpc-js. It sends no attributes, because they are part of a subchannel's
 * identity and a change would reconnect all subchannels.
 */
function notifyListener(listener: Listener, { endpoints, config, note }: ResolverResult): void {
  listener({ ok: true, value: endpoints }, {}, { ok: true, value: config }, note);
}

type BaseServiceConfig = Partial<ServiceConfig>;

/**
 * Name of the service policy that maps to grpc-js's `pick_first`: one connection, to the first
 * reachable instance.
 */
const PICK_FIRST_POLICY = 'pick-first';

/** Parses the channel's `grpc.service_config` option into the form that grpc-js uses internally. */
function parseChannelConfig({ experimental }: GrpcJs, options: ChannelOptions): BaseServiceConfig {
  const text = options['grpc.service_config'];
  if (typeof text !== 'string') return {};
  const config = JSON.parse(text) as BaseServiceConfig;
  const methodConfig = (config.methodConfig ?? []).map((method) => {
    const { timeout } = method as { readonly timeout?: unknown };
    const parsedTimeout = typeof timeout === 'string' ? experimental.parseDuration(timeout) : null;
    return parsedTimeout === null ? method : { ...method, timeout: parsedTimeout };
  });
  return { ...config, methodConfig: methodConfig as MethodConfig[] };
}

/**
 * Builds the gRPC service config. A policy in the channel's own `grpc.service_config` takes
 * precedence. Otherwise Rollcall's load balancer is used, unless the service's `policy` setting is
 * `pick-first`, which grpc-js implements itself.
 */
function buildServiceConfig(
  baseConfig: BaseServiceConfig,
  policy: string,
  policyOptions: PickerOptions,
): ServiceConfig {
  const { loadBalancingConfig: channelPolicies = [] } = baseConfig;
  if (channelPolicies.length > 0) return withLoadBalancingConfig(baseConfig, channelPolicies);
  return withLoadBalancingConfig(baseConfig, [
    policy === PICK_FIRST_POLICY ? { pick_first: {} } : { [ROLLCALL_POLICY]: policyOptions },
  ]);
}

function withLoadBalancingConfig(
  baseConfig: BaseServiceConfig,
  policies: ServiceConfig['loadBalancingConfig'],
): ServiceConfig {
  return { methodConfig: [], ...baseConfig, loadBalancingConfig: policies };
}
