/**
 * A grpc-js name resolver for `rollcall:///service` targets, backed by a client's service
 * discovery. Each scheme has one client: after a second install, new channels use the new client
 * and existing channels keep the old one.
 */
import type { ChannelOptions, experimental, MethodConfig, ServiceConfig } from '@grpc/grpc-js';
import * as ours from '@grpc/grpc-js';
import { effectiveEndpoints } from '../../catalog/routing.js';
import { splitOf } from '../../catalog/split.js';
import type { Client, DiscoverOptions, Discovery, PickOptions } from '../../client/index.js';
import { checkNames, type NamesOf } from '../../model/check-options.js';
import { RollcallError } from '../../model/errors.js';
import { createHealthWatches, type HealthOptions } from './health.js';
import { ROLL_POLICY, registerRollPolicy } from './policy/load-balancer.js';
import type { PolicyTerms } from './policy/picker.js';
import {
  endpointOf,
  type Follow,
  followRolls,
  type GrpcJs,
  type GrpcLibrary,
  grpcJsOf,
  type Result,
  type RollNews,
} from './shared-discovery.js';

/**
 * Options for `installResolver`. `balancer` and `balancing` apply to the discovery views that the
 * resolver creates.
 */
export interface ResolverOptions extends Pick<DiscoverOptions, 'balancer' | 'balancing'> {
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
   * Called with each discovery view that the resolver creates (one per service), for example to
   * `instrument` it. The view is closed with its last channel.
   */
  readonly onView?: ((view: Discovery) => void) | undefined;
}

const NAMES: NamesOf<ResolverOptions> = {
  balancer: true,
  balancing: true,
  grpc: true,
  scheme: true,
  health: true,
  pick: true,
  isFailure: true,
  onView: true,
};
const SCHEME = 'rollcall';
const SCHEME_FORM = /^[A-Za-z][A-Za-z0-9+.-]*$/;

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
  checkNames('installResolver', options, NAMES);
  const { scheme = SCHEME, health = false, balancer, balancing } = options;
  const { pick = () => ({}), isFailure, onView = () => {} } = options;
  if (!SCHEME_FORM.test(scheme)) throw new TypeError(`"${scheme}" is not a valid URI scheme`);
  const grpc = grpcJsOf(options.grpc ?? ours);
  const asked = health === true ? {} : health;
  const watchHealth = asked === false ? undefined : createHealthWatches(grpc, asked);
  registerRollPolicy(grpc);
  const own = options.pick === undefined ? balancing : wholeRoll(balancing);
  const discover = (service: string) => client.discover(service, { balancer, balancing: own });
  const follow = followRolls({ discover, onView, watchHealth });
  const resolver = createResolverClass(grpc, follow, { pick, isFailure });
  grpc.experimental.registerResolver(scheme, resolver);
}

/**
 * Disables subsetting, because picks by role or tags may need a connection to any instance. Throws
 * if a subset was requested.
 */
function wholeRoll(balancing: DiscoverOptions['balancing']): DiscoverOptions['balancing'] {
  const { subset = 0 } = balancing ?? {};
  if (subset === 0) return { ...balancing, subset };
  const problem =
    'options balancing.subset and pick are mutually exclusive, ' + 'because a pick based on call metadata may need any instance';
  throw new RollcallError('INVALID_ARGUMENT', problem);
}

/** The resolver listener of grpc-js, whose shape depends on the version. */
type Listener = ListenerFunction | ListenerObject;
type Target = experimental.GrpcUri;
/** The policy options that are the same for every service. */
type CallTerms = Omit<PolicyTerms, 'view'>;

/**
 * Creates the resolver class that grpc-js instantiates for each channel. A resolver subscribes to
 * its service from the first `updateResolution` until `destroy`, and may be restarted after that.
 * Results are delivered in a later event-loop iteration and only if they changed, because grpc-js
 * rebuilds its load balancer for each one.
 */
function createResolverClass(grpc: GrpcJs, follow: Follow, calls: CallTerms) {
  return class RollResolver implements experimental.Resolver {
    readonly #service: string;
    readonly #listener: Listener;
    readonly #base: Base;
    #roll: Disposable | undefined;
    #news: RollNews | undefined;
    #turn: NodeJS.Immediate | undefined;
    #told = '';

    constructor(target: Target, listener: Listener, options: ChannelOptions) {
      this.#service = serviceOf(target);
      target.path = this.#service;
      this.#listener = listener;
      this.#base = channelConfig(grpc, options);
    }

    /**
     * Returns the service name, and rewrites the target so that it has no parsable host. Otherwise,
     * with a proxy in the environment, grpc-js would send the service name to the proxy and never
     * use this resolver. grpc-js calls this before its proxy check and before it creates the
     * resolver.
     */
    static getDefaultAuthority(target: Target): string {
      const service = serviceOf(target);
      target.path = `${NO_HOST}${service}`;
      return service;
    }

    /**
     * Subscribes on the first call. grpc-js calls this again after every lost connection, but
     * updates are pushed, so there is nothing to refetch.
     */
    updateResolution(): void {
      this.#roll ??= follow(this.#service, (news) => {
        this.#news = news;
        this.#turn ??= setImmediate(() => this.#tell());
      });
    }

    destroy(): void {
      this.#roll?.[Symbol.dispose]();
      this.#roll = undefined;
      clearImmediate(this.#turn);
      this.#turn = undefined;
      this.#told = '';
    }

    #tell(): void {
      this.#turn = undefined;
      const result = resultOf(this.#news!, this.#base, calls);
      const fingerprint = fingerprintOf(result);
      if (fingerprint === this.#told) return;
      this.#told = fingerprint;
      tell(this.#listener, result);
    }
  };
}

function resultOf({ finding, policy, view }: RollNews, base: Base, calls: CallTerms): Result {
  if ('unavailable' in finding) return unavailableResult(base, finding);
  const { instances, routed, note } = finding;
  const config = balancingConfig(base, policy, { ...calls, view: view! });
  const isOurs = config.loadBalancingConfig.some((one) => ROLL_POLICY in one);
  if (isOurs) return { endpoints: instances.map(endpointOf), config, note };
  // Built-in grpc-js policies use every address and ignore weights, so pass only those that should
  // receive traffic.
  const called = effectiveEndpoints(routed, splitOf(view!.settings), { maxWeight: 'none' });
  if (called.length > 0) return { endpoints: called.map(endpointOf), config, note };
  const unavailable = `no instance of ${view!.service} that receives traffic reports SERVING`;
  return unavailableResult(base, { unavailable });
}

function unavailableResult(base: Base, finding: { readonly unavailable: string }): Result {
  const config = configOf(base, [{ [ROLL_POLICY]: finding }]);
  return { endpoints: [], config, note: finding.unavailable };
}

/**
 * Returns a key that changes whenever the result matters to a load balancer. It includes the
 * incarnation, because an instance with the same ID may be a new process.
 */
function fingerprintOf({ endpoints, config }: Result): string {
  const each = endpoints.map(({ instance }) => {
    const { id, address, port, weight, zone, incarnation, cluster } = instance;
    return [id, address, port, weight, zone, incarnation, cluster];
  });
  return JSON.stringify([each, config.loadBalancingConfig]);
}

/**
 * Prefix that makes a target unparsable as a host, because brackets must contain an IPv6 address.
 */
const NO_HOST = '[]';

function serviceOf(target: Target): string {
  const path = target.path.startsWith(NO_HOST) ? target.path.slice(NO_HOST.length) : target.path;
  if (path === '' || path.includes('/')) throw new Error(`"${path}" is not a valid service name`);
  return path;
}

interface Succeeded<T> {
  readonly ok: true;
  readonly value: T;
}

/**
 * Resolver listener of grpc-js 1.14 and later. It returns whether the load balancer accepted the
 * result, which is always the case here.
 */
type ListenerFunction = (
  endpoints: Succeeded<Result['endpoints']>,
  attributes: Readonly<Record<string, unknown>>,
  serviceConfig: Succeeded<Result['config']>,
  note: string,
) => boolean;

/** Resolver listener of grpc-js 1.13 and earlier, which takes no resolution note. */
interface ListenerObject {
  onSuccessfulResolution(
    endpoints: Result['endpoints'],
    serviceConfig: Result['config'],
    serviceConfigError: null,
    configSelector: null,
    attributes: Readonly<Record<string, unknown>>,
  ): void;
}

/**
 * Passes a result to either kind of listener. It sends no attributes, because they are part of a
 * subchannel's identity and a change would reconnect all subchannels.
 */
function tell(listener: Listener, { endpoints, config, note }: Result): void {
  if (typeof listener === 'function')
    listener({ ok: true, value: endpoints }, {}, { ok: true, value: config }, note);
  else listener.onSuccessfulResolution(endpoints, config, null, null, {});
}

type Base = Partial<ServiceConfig>;

/**
 * Name of the service policy that maps to grpc-js's `pick_first`: one connection, to the first
 * reachable instance.
 */
const FIRST = 'pick-first';

/** Parses the channel's `grpc.service_config` option into the form that grpc-js uses internally. */
function channelConfig({ experimental }: GrpcJs, options: ChannelOptions): Base {
  const text = options['grpc.service_config'];
  if (typeof text !== 'string') return {};
  const config = JSON.parse(text) as Base;
  const methodConfig = (config.methodConfig ?? []).map((method) => {
    const { timeout } = method as { readonly timeout?: unknown };
    const parsed = typeof timeout === 'string' ? experimental.parseDuration(timeout) : null;
    return parsed === null ? method : { ...method, timeout: parsed };
  });
  return { ...config, methodConfig: methodConfig as MethodConfig[] };
}

/**
 * Builds the service config. The channel's own `grpc.service_config` takes precedence. Otherwise
 * the view's load balancing is used, unless the service's `policy` setting is `pick-first`, which
 * grpc-js implements itself.
 */
function balancingConfig(base: Base, policy: string, terms: PolicyTerms): ServiceConfig {
  const { loadBalancingConfig: own = [] } = base;
  if (own.length > 0) return configOf(base, own);
  return configOf(base, [policy === FIRST ? { pick_first: {} } : { [ROLL_POLICY]: terms }]);
}

function configOf(base: Base, list: ServiceConfig['loadBalancingConfig']): ServiceConfig {
  return { methodConfig: [], ...base, loadBalancingConfig: list };
}
