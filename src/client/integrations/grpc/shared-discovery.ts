/**
 * Shares one `Discovery` per service among all gRPC channels. It is opened for the first subscriber
 * and closed after the last. Invariant: no service is watched without a subscriber.
 */

import type { ServiceConfig } from '@grpc/grpc-js';
import { isRoutable, route } from '../../../common/catalog/routing.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import type { Discovery, Instance, InstanceSet } from '../../index.js';

export interface ServiceUpdate {
  readonly resolution: Resolution;
  /** The load-balancing policy in the service settings, or empty if none is set. */
  readonly policy: string;
  /** The service's `Discovery`. It is always set if instances were found. */
  readonly view: Discovery | undefined;
}

export type ServiceUpdateListener = (update: ServiceUpdate) => void;

/** Tracks which instances report SERVING through gRPC health checks, until it is disposed. */
export interface HealthChecker extends Disposable {
  setInstances(instances: readonly Instance[]): void;
  isServing(instance: Instance): boolean;
}

export type HealthCheckerFactory = (onChange: () => void) => HealthChecker;

/**
 * If the instance list has not loaded within this time, the channel fails its calls instead of
 * queueing them.
 */
const LOAD_TIMEOUT_MS = 10_000;

export interface SharedDiscoveryDeps {
  readonly discover: (service: string) => Discovery;
  /** Called with each new `Discovery`. If it throws, the service is reported as unavailable. */
  readonly onView: (view: Discovery) => void;
  readonly watchHealth: HealthCheckerFactory | undefined;
}

export type SubscribeToService = (service: string, listener: ServiceUpdateListener) => Disposable;

export function createSharedDiscovery(deps: SharedDiscoveryDeps): SubscribeToService {
  const viewsByService = new Map<string, SharedServiceView>();
  return (service, listener) => {
    const sharedView = viewsByService.get(service) ?? new SharedServiceView(service, deps);
    viewsByService.set(service, sharedView);
    // Wrap the listener, so that subscribing the same function twice creates two subscriptions.
    const wrappedListener: ServiceUpdateListener = (update) => listener(update);
    sharedView.add(wrappedListener);
    return {
      [Symbol.dispose]: () => {
        if (sharedView.remove(wrappedListener)) viewsByService.delete(service);
      },
    };
  };
}

class SharedServiceView {
  readonly #service: string;
  readonly #listeners = new Set<ServiceUpdateListener>();
  readonly #health: HealthChecker | undefined;
  /**
   * `Discovery.avoid` handles, by instance ID, for instances that are excluded because their gRPC
   * health check reports not serving.
   */
  readonly #avoided = new Map<string, Disposable>();
  #discovery: Discovery | undefined;
  #subscription: Disposable | undefined;
  #loadTimer: NodeJS.Timeout | undefined;
  #instanceSet: InstanceSet | undefined;
  #latestUpdate: ServiceUpdate | undefined;

  constructor(service: string, { discover, onView, watchHealth }: SharedDiscoveryDeps) {
    this.#service = service;
    this.#health = watchHealth?.(() => this.#evaluate());
    try {
      this.#discovery = discover(service);
      onView(this.#discovery);
      this.#subscription = this.#discovery.subscribe((instanceSet) =>
        this.#onInstanceSet(instanceSet),
      );
      this.#loadTimer = setTimeout(() => this.#onLoadTimeout(), LOAD_TIMEOUT_MS).unref();
    } catch (error) {
      // The service name is invalid, or the client is closed.
      this.#publish({ unavailable: error instanceof Error ? error.message : String(error) });
    }
  }

  add(listener: ServiceUpdateListener): void {
    this.#listeners.add(listener);
    if (this.#latestUpdate !== undefined) listener(this.#latestUpdate);
  }

  /**
   * Removes a listener. Returns true if it was the last one, in which case the service's
   * `Discovery` is closed.
   */
  remove(listener: ServiceUpdateListener): boolean {
    if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return false;
    clearTimeout(this.#loadTimer);
    this.#subscription?.[Symbol.dispose]();
    this.#health?.[Symbol.dispose]();
    // Ignore errors. Closing the `Discovery` fails only while the client is closing, which closes
    // it anyway.
    this.#discovery?.close().catch(() => {});
    return true;
  }

  #onInstanceSet(instanceSet: InstanceSet): void {
    clearTimeout(this.#loadTimer);
    this.#instanceSet = instanceSet;
    this.#evaluate();
  }

  #evaluate(): void {
    if (this.#instanceSet === undefined) return;
    if (this.#health !== undefined) this.#updateHealthChecks(this.#health, this.#instanceSet);
    const isServing = (instance: Instance) => this.#health?.isServing(instance) ?? true;
    const resolution = resolveInstances(this.#discovery!, this.#instanceSet, isServing);
    if (resolution !== undefined) this.#publish(resolution);
    else if (this.#instanceSet.state === 'CLOSED' && this.#latestUpdate === undefined)
      this.#onLoadTimeout();
  }

  /**
   * Updates which instances are health-checked, and avoids those that are not serving. If the client
   * calls only a subset, only that subset is checked.
   */
  #updateHealthChecks(health: HealthChecker, { instances }: InstanceSet): void {
    const upInstances = new Map(
      instances.filter(isRoutable).map((instance) => [instance.id, instance]),
    );
    const view = this.#discovery!;
    const getCalledInstances = () => view.subset ?? [...upInstances.values()];
    for (const [id, avoidHandle] of this.#avoided) {
      const instance = upInstances.get(id);
      if (instance !== undefined && !health.isServing(instance)) continue;
      this.#avoided.delete(id);
      avoidHandle[Symbol.dispose]();
    }
    for (const instance of getCalledInstances()) {
      const { id } = instance;
      if (!health.isServing(instance) && !this.#avoided.has(id))
        this.#avoided.set(id, view.avoid(id));
    }
    const checkedIds = new Set([
      ...getCalledInstances().map(({ id }) => id),
      ...this.#avoided.keys(),
    ]);
    health.setInstances([...upInstances.values()].filter(({ id }) => checkedIds.has(id)));
  }

  #onLoadTimeout(): void {
    this.#publish({ unavailable: `the instance list of ${this.#service} has not been loaded yet` });
  }

  #publish(resolution: Resolution): void {
    const view = this.#discovery;
    this.#latestUpdate = { resolution, policy: view?.settings?.policy ?? '', view };
    for (const listener of this.#listeners) listener(this.#latestUpdate);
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
export interface ResolverResult {
  readonly endpoints: ServiceEndpoint[];
  readonly config: ServiceConfig;
  readonly note: string;
}

type Resolution =
  | {
      /** The instances to connect to. A pick by tag can select any of them. */
      readonly instances: readonly Instance[];
      /** The instances that receive traffic when a call specifies no tags or role. */
      readonly routed: readonly Instance[];
      readonly note: string;
    }
  | { readonly unavailable: string };

/**
 * Converts a service's instance list to the instances that can take calls, or the reason why there
 * are none. Returns undefined to keep the previous result, because losing contact with the cluster
 * must never remove addresses.
 */
function resolveInstances(
  { service, settings }: Discovery,
  instanceSet: InstanceSet,
  isServing: (instance: Instance) => boolean,
): Resolution | undefined {
  const knownCount = instanceSet.instances.length;
  const isConfirmedEmpty = instanceSet.state === 'CONFIRMED_EMPTY';
  const noInstances = { unavailable: `no instance of ${service} is registered` };
  if (knownCount === 0) return isConfirmedEmpty ? noInstances : undefined;
  const upInstances = instanceSet.instances.filter(isRoutable);
  if (upInstances.length === 0)
    return { unavailable: `none of the ${knownCount} instances of ${service} is UP` };
  const instances = upInstances.filter(isServing);
  if (instances.length === 0)
    return {
      unavailable: `none of the ${upInstances.length} instances of ${service} reports SERVING`,
    };
  const note = `${instances.length} of ${knownCount} instances of ${service} are usable; the list is ${instanceSet.state}`;
  const routed = route(upInstances, getVersionPolicy(settings?.release)).endpoints.filter(
    isServing,
  );
  return { instances, routed, note };
}

export function toEndpoint(instance: Instance): ServiceEndpoint {
  return { addresses: [{ host: instance.address, port: instance.port }], instance };
}

/**
 * Returns a key for one registration at one address. A new registration there may be a new process,
 * so it gets a new connection and health check.
 */
export function getRegistrationKey({ address, port, incarnation, cluster }: Instance): string {
  return `${address} ${port} ${incarnation} ${cluster}`;
}

/** The grpc-js module: Rollcall's copy or the application's. */
export type GrpcJs = typeof import('@grpc/grpc-js');

/** The module object from `import * as grpc from '@grpc/grpc-js'`, version 1.14 or later. */
export interface GrpcLibrary {
  readonly experimental: object;
  readonly credentials: object;
  readonly Client: unknown;
}

const REQUIRED_EXPERIMENTAL_APIS = [
  'registerResolver',
  'registerLoadBalancerType',
  'UnavailablePicker',
  'LeafLoadBalancer',
  'parseDuration',
  // It was added in 1.14, which changed the interfaces of resolvers and load balancers.
  'statusOrFromValue',
];

/**
 * Checks that a grpc-js module has the required experimental APIs, and casts it to the bundled
 * version's type.
 */
export function toGrpcJs(library: GrpcLibrary): GrpcJs {
  const missingApis = REQUIRED_EXPERIMENTAL_APIS.filter((name) => !(name in library.experimental));
  if (missingApis.length === 0) return library as GrpcJs;
  throw new TypeError(
    `unsupported grpc-js version: missing experimental.${missingApis.join(', experimental.')}; install @grpc/grpc-js 1.14`,
  );
}
