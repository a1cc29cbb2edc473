/**
 * Makes grpc-js resolve `rollcall:///service` by a client's roll. One scheme has one client: of several
 * installs the last serves the channels that are made from then on; channels that are open keep theirs.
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

/** Of a resolver; `balancer` and `balancing` are those of the views that it makes. */
export interface ResolverOptions extends Pick<DiscoverOptions, 'balancer' | 'balancing'> {
  /** The copy of grpc-js whose channels are to resolve; default: the one that this package depends on. */
  readonly grpc?: GrpcLibrary | undefined;
  /** Of the targets; default `rollcall`. With two clients give each its own. */
  readonly scheme?: string | undefined;
  /** Watch `grpc.health.v1` of each address and leave out those that do not serve. Default false. */
  readonly health?: boolean | HealthOptions | undefined;
  /** What to pick by: a key, a role, tags. */
  readonly pick?: ((metadata: ours.Metadata) => PickOptions) | undefined;
  /**
   * Which statuses count against an instance; default: UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and
   * DATA_LOSS.
   */
  readonly isFailure?: ((code: number) => boolean) | undefined;
  /** Given each view that is made, one a service, as to `instrument` it; the channels close it. */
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
 * From now on channels of grpc-js resolve `rollcall:///<service>` by this client.
 *
 * ```ts
 * installResolver(roll);
 * const orders = new OrdersClient('rollcall:///orders', credentials.createInsecure());
 * ```
 */
export function installResolver(client: Client, options: ResolverOptions = {}): void {
  checkNames('installResolver', options, NAMES);
  const { scheme = SCHEME, health = false, balancer, balancing } = options;
  const { pick = () => ({}), isFailure, onView = () => {} } = options;
  if (!SCHEME_FORM.test(scheme)) throw new TypeError(`"${scheme}" is no scheme of a URI`);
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

/** Who picks by role or tags needs a connection to whoever has them. */
function wholeRoll(balancing: DiscoverOptions['balancing']): DiscoverOptions['balancing'] {
  const { subset = 0 } = balancing ?? {};
  if (subset === 0) return { ...balancing, subset };
  const problem =
    'options balancing.subset and pick exclude each other: calls picked for by what they say may need any instance';
  throw new RollcallError('INVALID_ARGUMENT', problem);
}

/**
 * The resolver that grpc-js makes for each channel. It holds a roll from the first call of
 * `updateResolution` until `destroy`, which may come again; results are told in a turn of their own, and
 * only when they differ from the last: grpc-js rebuilds its balancer at each.
 */
type Listener = ListenerFunction | ListenerObject;
type Target = experimental.GrpcUri;
/** What is the same for every service. */
type CallTerms = Omit<PolicyTerms, 'view'>;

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
     * With a proxy in the environment grpc-js would ask that for a host of the service's name, and never ask us: unless it
     * cannot read a host in the target. This is what it calls before it looks; a resolver is made after.
     */
    static getDefaultAuthority(target: Target): string {
      const service = serviceOf(target);
      target.path = `${NO_HOST}${service}`;
      return service;
    }

    /** Asked again at every lost connection; the roll is pushed, so there is nothing newer to fetch. */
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
  // The policies of grpc-js call every address that they get, and ignore weights.
  const called = effectiveEndpoints(routed, splitOf(view!.settings), { maxWeight: 'none' });
  if (called.length > 0) return { endpoints: called.map(endpointOf), config, note };
  const unavailable = `no instance of ${view!.service} that receives traffic reports SERVING`;
  return unavailableResult(base, { unavailable });
}

function unavailableResult(base: Base, finding: { readonly unavailable: string }): Result {
  const config = configOf(base, [{ [ROLL_POLICY]: finding }]);
  return { endpoints: [], config, note: finding.unavailable };
}

/** What a balancer can see of it; one that came back under its id may be another process. */
function fingerprintOf({ endpoints, config }: Result): string {
  const each = endpoints.map(({ instance }) => {
    const { id, address, port, weight, zone, incarnation, cluster } = instance;
    return [id, address, port, weight, zone, incarnation, cluster];
  });
  return JSON.stringify([each, config.loadBalancingConfig]);
}

/** Brackets hold an IPv6 address, or else nothing that can be a host. */
const NO_HOST = '[]';

function serviceOf(target: Target): string {
  const path = target.path.startsWith(NO_HOST) ? target.path.slice(NO_HOST.length) : target.path;
  if (path === '' || path.includes('/')) throw new Error(`"${path}" is not the name of a service`);
  return path;
}

interface Succeeded<T> {
  readonly ok: true;
  readonly value: T;
}

/** Of grpc-js from 1.14 on. It says whether the balancer took the result: ours are made to be taken. */
type ListenerFunction = (
  endpoints: Succeeded<Result['endpoints']>,
  attributes: Readonly<Record<string, unknown>>,
  serviceConfig: Succeeded<Result['config']>,
  note: string,
) => boolean;

/** Of grpc-js up to 1.13. It has no place for a note. */
interface ListenerObject {
  onSuccessfulResolution(
    endpoints: Result['endpoints'],
    serviceConfig: Result['config'],
    serviceConfigError: null,
    configSelector: null,
    attributes: Readonly<Record<string, unknown>>,
  ): void;
}

/** No attributes: they become part of what a connection is known by, and a change would redial all. */
function tell(listener: Listener, { endpoints, config, note }: Result): void {
  if (typeof listener === 'function')
    listener({ ok: true, value: endpoints }, {}, { ok: true, value: config }, note);
  else listener.onSuccessfulResolution(endpoints, config, null, null, {});
}

type Base = Partial<ServiceConfig>;

/** One connection, to the first on the roll that can be reached. */
const FIRST = 'pick-first';

/** What the channel says, in the form that grpc-js itself makes of it. */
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
 * The channel's own word (`grpc.service_config`) comes first, then the view's balancing, but for the one policy that is grpc-js's
 * own. `policy`: of the service's settings.
 */
function balancingConfig(base: Base, policy: string, terms: PolicyTerms): ServiceConfig {
  const { loadBalancingConfig: own = [] } = base;
  if (own.length > 0) return configOf(base, own);
  return configOf(base, [policy === FIRST ? { pick_first: {} } : { [ROLL_POLICY]: terms }]);
}

function configOf(base: Base, list: ServiceConfig['loadBalancingConfig']): ServiceConfig {
  return { methodConfig: [], ...base, loadBalancingConfig: list };
}
