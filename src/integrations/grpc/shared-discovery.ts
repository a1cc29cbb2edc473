/**
 * One view of a service for all channels to it: opened by the first that follows, closed with the last.
 * Invariant: nothing is watched that nobody follows.
 */
import type { ServiceConfig } from '@grpc/grpc-js';
import { isRoutable, route } from '../../catalog/routing.js';
import { splitOf } from '../../catalog/split.js';
import type { Discovery, Instance, InstanceSet } from '../../client/index.js';

export interface RollNews {
  readonly finding: Finding;
  /** Of the service's settings; empty: none. */
  readonly policy: string;
  /** There when somebody was found. */
  readonly view: Discovery | undefined;
}

export type RollListener = (news: RollNews) => void;

/** Which of the instances say that they serve; asks as long as it is not disposed. */
export interface Health extends Disposable {
  follow(instances: readonly Instance[]): void;
  isServing(instance: Instance): boolean;
}

export type WatchHealth = (onChange: () => void) => Health;

/** A channel whose roll was not heard of in this time says so, instead of letting calls wait. */
const HEARD_WITHIN_MS = 10_000;

export interface RollsHost {
  readonly discover: (service: string) => Discovery;
  /** What it throws makes the service unavailable. */
  readonly onView: (view: Discovery) => void;
  readonly watchHealth: WatchHealth | undefined;
}

export type Follow = (service: string, listener: RollListener) => Disposable;

export function followRolls(host: RollsHost): Follow {
  const byService = new Map<string, ServiceRoll>();
  return (service, listener) => {
    const roll = byService.get(service) ?? new ServiceRoll(service, host);
    byService.set(service, roll);
    // Who follows twice is told twice.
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
  /** By id: who says that he does not serve, and would be called. */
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
      // A name that no service can have, or a client that was closed.
      this.#show({ unavailable: error instanceof Error ? error.message : String(error) });
    }
  }

  add(listener: RollListener): void {
    this.#listeners.add(listener);
    if (this.#news !== undefined) listener(this.#news);
  }

  /** Whether it was the last. */
  remove(listener: RollListener): boolean {
    if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return false;
    clearTimeout(this.#silence);
    this.#subscription?.[Symbol.dispose]();
    this.#health?.[Symbol.dispose]();
    // It fails only when the client is closing, which closes it as well.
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

  /** With a subset no others are asked, and who does not serve leaves his place to another. */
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
    this.#show({ unavailable: `the instances of ${this.#service} are not known yet` });
  }

  #show(finding: Finding): void {
    const view = this.#discovery;
    this.#news = { finding, policy: view?.settings?.policy ?? '', view };
    for (const listener of this.#listeners) listener(this.#news);
  }
}

/** As grpc-js has it, and the instance beside it for balancers that look: weight, zone, tags. */
export interface ServiceEndpoint {
  readonly addresses: { readonly host: string; readonly port: number }[];
  readonly instance: Instance;
}

/** In the terms of grpc-js, as far as its generations agree. */
export interface Result {
  readonly endpoints: ServiceEndpoint[];
  readonly config: ServiceConfig;
  readonly note: string;
}

type Finding =
  | {
      /** The instances to connect to. A pick by tag can select any of them. */
      readonly instances: readonly Instance[];
      /** Those of them that `route` selects without a filter. */
      readonly routed: readonly Instance[];
      readonly note: string;
    }
  | { readonly unavailable: string };

/**
 * What a view of a service means for a channel: instances that take calls, or a reason why there are none. `undefined`: what was known
 * stands, since losing the cluster alone never takes an address away.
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
  if (up.length === 0) return { unavailable: `none of ${known} instances of ${service} is UP` };
  const instances = up.filter(isServing);
  if (instances.length === 0)
    return { unavailable: `none of ${up.length} instances of ${service} reports SERVING` };
  const note = `${instances.length} of ${known} instances of ${service}, the list is ${set.state}`;
  const routed = route(up, splitOf(settings)).endpoints.filter(isServing);
  return { instances, routed, note };
}

export function endpointOf(instance: Instance): ServiceEndpoint {
  return { addresses: [{ host: instance.address, port: instance.port }], instance };
}

/** One claim on a place: who claims it anew is another process, or may be, and is asked and connected to anew. */
export function claimOf({ address, port, incarnation, cluster }: Instance): string {
  return `${address} ${port} ${incarnation} ${cluster}`;
}

/**
 * grpc-js as this folder uses it. Its experimental part differs between generations; every difference is
 * looked for when it is met, never taken from a version number.
 */

export type GrpcJs = typeof import('@grpc/grpc-js');

/** What `import * as grpc from '@grpc/grpc-js'` gives, of any release from 1.10 on. */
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

/** Its type is that of our own copy; nothing is used of it that the older generation lacks. */
export function grpcJsOf(library: GrpcLibrary): GrpcJs {
  const missing = NEEDED.filter((name) => !(name in library.experimental));
  if (missing.length === 0) return library as GrpcJs;
  throw new TypeError(`this grpc-js has no experimental.${missing.join(', no experimental.')}`);
}
