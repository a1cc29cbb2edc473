/**
 * Shares one discovery view per service among all gRPC channels. The view is opened for the first
 * subscriber and closed after the last. Invariant: no service is watched without a subscriber.
 */
import type { ServiceConfig } from '@grpc/grpc-js';
import { isRoutable, route } from '../../catalog/routing.js';
import { splitOf } from '../../catalog/split.js';
import type { Discovery, Instance, InstanceSet } from '../../client/index.js';

export interface RollNews {
  readonly finding: Finding;
  /** The load-balancing policy in the service settings, or empty if none is set. */
  readonly policy: string;
  /** The discovery view. It is always set if instances were found. */
  readonly view: Discovery | undefined;
}

export type RollListener = (news: RollNews) => void;

/** Tracks which instances report SERVING through gRPC health checks, until it is disposed. */
export interface Health extends Disposable {
  follow(instances: readonly Instance[]): void;
  isServing(instance: Instance): boolean;
}

export type WatchHealth = (onChange: () => void) => Health;

/**
 * If the instance list has not loaded within this time, the channel fails its calls instead of
 * queueing them.
 */
const HEARD_WITHIN_MS = 10_000;

export interface RollsHost {
  readonly discover: (service: string) => Discovery;
  /** Called with each new view. If it throws, the service is reported as unavailable. */
  readonly onView: (view: Discovery) => void;
  readonly watchHealth: WatchHealth | undefined;
}

export type Follow = (service: string, listener: RollListener) => Disposable;

export function followRolls(host: RollsHost): Follow {
  const byService = new Map<string, ServiceRoll>();
  return (service, listener) => {
    const roll = byService.get(service) ?? new ServiceRoll(service, host);
    byService.set(service, roll);
    // Wrap the listener, so that subscribing the same function twice creates two subscriptions.
    const own: RollListener = (news) => listener(news);
    roll.add(own);
    return {
      [Symbol.dispose]: () => {
        if (roll.remove(own)) byService.delete(service);
      },
    };
  };
}

class ServiceRoll {
  readonly #service: string;
  readonly #listeners = new Set<RollListener>();
  readonly #health: Health | undefined;
  /** Handles that exclude subset members that report not serving, by instance ID. */
  readonly #avoided = new Map<string, Disposable>();
  #discovery: Discovery | undefined;
  #subscription: Disposable | undefined;
  #silence: NodeJS.Timeout | undefined;
  #set: InstanceSet | undefined;
  #news: RollNews | undefined;

  constructor(service: string, { discover, onView, watchHealth }: RollsHost) {
    this.#service = service;
    this.#health = watchHealth?.(() => this.#judge());
    try {
      this.#discovery = discover(service);
      onView(this.#discovery);
      this.#subscription = this.#discovery.subscribe((set) => this.#onSet(set));
      this.#silence = setTimeout(() => this.#onSilence(), HEARD_WITHIN_MS).unref();
    } catch (error) {
      // The service name is invalid, or the client is closed.
      this.#show({ unavailable: error instanceof Error ? error.message : String(error) });
    }
  }

  add(listener: RollListener): void {
    this.#listeners.add(listener);
    if (this.#news !== undefined) listener(this.#news);
  }

  /** Removes a listener. Returns true if it was the last one, in which case the view is closed. */
  remove(listener: RollListener): boolean {
    if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return false;
    clearTimeout(this.#silence);
    this.#subscription?.[Symbol.dispose]();
    this.#health?.[Symbol.dispose]();
    // Ignore errors. Closing fails only while the client is closing, which closes the view anyway.
    this.#discovery?.close().catch(() => {});
    return true;
  }

  #onSet(set: InstanceSet): void {
    clearTimeout(this.#silence);
    this.#set = set;
    this.#judge();
  }

  #judge(): void {
    if (this.#set === undefined) return;
    if (this.#health !== undefined) this.#ask(this.#health, this.#set);
    const isServing = (instance: Instance) => this.#health?.isServing(instance) ?? true;
    const finding = findingOf(this.#discovery!, this.#set, isServing);
    if (finding !== undefined) this.#show(finding);
    else if (this.#set.state === 'CLOSED' && this.#news === undefined) this.#onSilence();
  }

  /**
   * Updates which instances are health-checked. With subsetting, only the subset is checked, and an
   * instance that is not serving gives up its slot.
   */
  #ask(health: Health, { instances }: InstanceSet): void {
    const up = new Map(instances.filter(isRoutable).map((instance) => [instance.id, instance]));
    const view = this.#discovery!;
    if (view.subset === undefined) return health.follow([...up.values()]);
    for (const [id, avoided] of this.#avoided) {
      const instance = up.get(id);
      if (instance !== undefined && !health.isServing(instance)) continue;
      this.#avoided.delete(id);
      avoided[Symbol.dispose]();
    }
    for (const instance of view.subset) {
      const { id } = instance;
      if (!health.isServing(instance) && !this.#avoided.has(id))
        this.#avoided.set(id, view.avoid(id));
    }
    const asked = new Set([...view.subset.map(({ id }) => id), ...this.#avoided.keys()]);
    health.follow([...up.values()].filter(({ id }) => asked.has(id)));
  }

  #onSilence(): void {
    this.#show({ unavailable: `the instance list of ${this.#service} has not been loaded yet` });
  }

  #show(finding: Finding): void {
    const view = this.#discovery;
    this.#news = { finding, policy: view?.settings?.policy ?? '', view };
    for (const listener of this.#listeners) listener(this.#news);
  }
}

/**
 * A grpc-js endpoint with its instance attached, for load balancers that use its weight, zone or
 * tags.
 */
export interface ServiceEndpoint {
  readonly addresses: { readonly host: string; readonly port: number }[];
  readonly instance: Instance;
}

/** A resolver result in a form that works with all supported grpc-js versions. */
export interface Result {
  readonly endpoints: ServiceEndpoint[];
  readonly config: ServiceConfig;
  readonly note: string;
}

type Finding =
  | {
      /** The instances to connect to. A pick by tag can select any of them. */
      readonly instances: readonly Instance[];
      /** The subset of `instances` that `route` selects without a filter. */
      readonly routed: readonly Instance[];
      readonly note: string;
    }
  | { readonly unavailable: string };

/**
 * Converts a view's instance list to the instances that can take calls, or the reason why there are
 * none. Returns undefined to keep the previous result, because losing contact with the cluster must
 * never remove addresses.
 */
function findingOf(
  { service, settings }: Discovery,
  set: InstanceSet,
  isServing: (instance: Instance) => boolean,
): Finding | undefined {
  const known = set.instances.length;
  const isConfirmed = set.state === 'CONFIRMED_EMPTY';
  const none = { unavailable: `no instance of ${service} is registered` };
  if (known === 0) return isConfirmed ? none : undefined;
  const up = set.instances.filter(isRoutable);
  if (up.length === 0) return { unavailable: `none of the ${known} instances of ${service} is UP` };
  const instances = up.filter(isServing);
  if (instances.length === 0)
    return { unavailable: `none of the ${up.length} instances of ${service} reports SERVING` };
  const note = `${instances.length} of ${known} instances of ${service} are usable; the list is ${set.state}`;
  const routed = route(up, splitOf(settings)).endpoints.filter(isServing);
  return { instances, routed, note };
}

export function endpointOf(instance: Instance): ServiceEndpoint {
  return { addresses: [{ host: instance.address, port: instance.port }], instance };
}

/**
 * Returns a key for one registration at one address. A new registration there may be a new process,
 * so it gets a new connection and health check.
 */
export function claimOf({ address, port, incarnation, cluster }: Instance): string {
  return `${address} ${port} ${incarnation} ${cluster}`;
}

/**
 * The grpc-js module. Its experimental API differs between versions, and the differences are
 * handled by feature detection, never by version number.
 */

export type GrpcJs = typeof import('@grpc/grpc-js');

/** The module object from `import * as grpc from '@grpc/grpc-js'`, version 1.10 or later. */
export interface GrpcLibrary {
  readonly experimental: object;
  readonly credentials: object;
  readonly Client: unknown;
}

const NEEDED = [
  'registerResolver',
  'registerLoadBalancerType',
  'UnavailablePicker',
  'LeafLoadBalancer',
  'parseDuration',
];

/**
 * Checks that a grpc-js module has the required experimental APIs, and casts it to the bundled
 * version's type. Only APIs that older versions also have are used.
 */
export function grpcJsOf(library: GrpcLibrary): GrpcJs {
  const missing = NEEDED.filter((name) => !(name in library.experimental));
  if (missing.length === 0) return library as GrpcJs;
  throw new TypeError(`unsupported grpc-js version: missing experimental.${missing.join(', experimental.')}`);
}
