/**
 * The simulated network between clients and members: the listeners, the routes in both directions,
 * and the open connections that faults act on. There is one per simulated cluster.
 */
import type { SimCluster } from '../../interfaces.js';
import type { SimProcess } from '../../process.js';
import type { Boot, SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { type Keepalive, SimGrpcListener } from '../sdk/grpc-listener.js';
import type { MemberEnd } from '../sdk/member-end.js';
import { ZooKeeperListener } from '../zookeeper/listener.js';
import type { SocketEnd } from '../zookeeper/socket-end.js';
import { type ClientEnd, Link } from './link.js';
import type { MemberListener, MemberSide } from './listener.js';
import { Route } from './route.js';

export interface Path {
  readonly out: Route;
  readonly back: Route;
}

interface Host {
  /** The member on this host. It changes when the cluster is replaced. */
  member: SimMember;
  boot: Boot | undefined;
  grpc: SimGrpcListener | undefined;
  /** Created when the first ZooKeeper client connects, since most runs have none. */
  zookeeper: ZooKeeperListener | undefined;
  /** True while the host is powered off. */
  isPoweredOff: boolean;
}

export interface Caller {
  readonly name: string;
  readonly process: SimProcess;
  /** The client's HOST:PORT, as members see it. */
  readonly peer: string;
  /** Returns the token that the client presents with each call, if it has one. */
  readonly getToken?: () => string | undefined;
}

export const PRODUCTION_KEEPALIVE: Keepalive = { everyMs: 10_000, timeoutMs: 5_000 };
const KEEPALIVES: readonly Keepalive[] = [
  PRODUCTION_KEEPALIVE,
  { everyMs: 2_000, timeoutMs: 1_000 },
  { everyMs: 600, timeoutMs: 300 },
];

export class ClientNet {
  readonly cluster: SimCluster;
  readonly #random: SeededRandom;
  /** The keepalive settings of members that start from now on. */
  keepalive: Keepalive;
  readonly #hosts = new Map<string, Host>();
  /** Network paths, keyed by client name and endpoint. */
  readonly #paths = new Map<string, Path>();
  #links: Link<MemberSide>[] = [];
  /** True while fault injection is active, during which client machines may also be paused. */
  isInjectingFaults = false;
  /** Time until which a client may remain paused, even after all other faults have ended. */
  pausedUntilMs = 0;

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
    this.#random = cluster.world.stream('client net');
    this.keepalive = this.#random.pick(KEEPALIVES);
    const addAllHosts = () => {
      for (const member of cluster.members) this.#addHost(member);
    };
    addAllHosts();
    cluster.onReplaced(addAllHosts);
    cluster.onAdded((member) => this.#addHost(member));
  }

  get endpoints(): readonly string[] {
    return [...this.#hosts.keys()];
  }

  /** Cluster epoch of the current cluster. */
  get history(): string {
    return this.cluster.history;
  }

  /** Network paths of all live clients. */
  get paths(): readonly Path[] {
    return [...this.#paths.values()];
  }

  /** Returns the paths to all members from the client that `path` belongs to. */
  pathsOfSameClient(path: Path): readonly Path[] {
    const key = [...this.#paths].find(([, candidate]) => candidate === path)?.[0].split('>')[0];
    return [...this.#paths]
      .filter(([candidate]) => candidate.startsWith(`${key}>`))
      .map(([, candidate]) => candidate);
  }

  get links(): readonly Link<MemberSide>[] {
    this.#links = this.#links.filter(({ isClosed }) => !isClosed);
    return this.#links;
  }

  /** The protocol listeners of each running member. */
  get listeners(): readonly (readonly Pick<
    SimGrpcListener,
    'redirectAllClients' | 'discardMs'
  >[])[] {
    const runningHosts = [...this.#hosts.values()].filter(({ grpc }) => grpc !== undefined);
    return runningHosts.map(({ grpc, zookeeper }) => [
      grpc!,
      ...(zookeeper === undefined ? [] : [zookeeper]),
    ]);
  }

  dial(caller: Caller, endpoint: string, end: ClientEnd): Link<MemberEnd> {
    return this.#dial(caller, endpoint, { end, getListener: ({ grpc }) => grpc });
  }

  /** Connects to the ZooKeeper port on the endpoint's host. */
  dialZooKeeper(caller: Caller, endpoint: string, end: ClientEnd): Link<SocketEnd> {
    return this.#dial(caller, endpoint, {
      end,
      getListener: (host) => this.#getZooKeeperListener(host),
    });
  }

  /** Removes the network paths of a client that has exited. */
  forget({ name }: Caller): void {
    for (const endpoint of this.endpoints) this.#paths.delete(`${name}>${endpoint}`);
  }

  #dial<E extends MemberSide>(
    caller: Caller,
    endpoint: string,
    target: {
      readonly end: ClientEnd;
      readonly getListener: (host: Host) => MemberListener<E> | undefined;
    },
  ): Link<E> {
    const { world } = this.cluster;
    const { process, peer, getToken } = caller;
    const { end, getListener } = target;
    const host = this.#hosts.get(endpoint);
    const listener = () =>
      (host && getListener(host)) ??
      (host?.isPoweredOff === true ? ('dark' as const) : ('refused' as const));
    const path = this.getPath(caller.name, endpoint);
    const link = new Link({ world, process, peer, getToken, listener, end, ...path });
    world.count('connection attempts');
    this.#links.push(link as Link<MemberSide>);
    return link;
  }

  #addHost(member: SimMember): void {
    const empty = { boot: undefined, grpc: undefined, zookeeper: undefined };
    const endpoint = `${member.name}:1`;
    const host: Host = this.#hosts.get(endpoint) ?? { member, ...empty, isPoweredOff: false };
    // A joining member with the same name has no listeners yet. The existing ones belong to its
    // predecessor.
    if (host.boot === undefined) host.member = member;
    this.#hosts.set(endpoint, host);
    member.onServing((boot) => {
      host.member = member;
      this.#open(host, boot);
    });
    member.onDeath((cause) => {
      if (host.member !== member) return;
      host.grpc?.died(cause);
      host.zookeeper?.died(cause);
      Object.assign(host, empty);
      host.isPoweredOff = cause === 'power';
    });
  }

  #open(host: Host, boot: Boot): void {
    const [world, random, keepalive] = [this.cluster.world, this.#random, this.keepalive];
    const { member: service, process } = boot;
    host.isPoweredOff = false;
    host.boot = boot;
    host.grpc = new SimGrpcListener({ world, random, keepalive, service, process });
    host.zookeeper = undefined;
  }

  #getZooKeeperListener(host: Host): ZooKeeperListener | undefined {
    if (host.boot === undefined || host.zookeeper !== undefined) return host.zookeeper;
    const { world } = this.cluster;
    const random = world.stream(`passwords ${host.member.name} ${world.nowMs()}`);
    const { member: service, process } = host.boot;
    host.zookeeper = new ZooKeeperListener({ world, random, service, process });
    return host.zookeeper;
  }

  /** Returns the routes between a member and the clients that have this name. */
  getPath(name: string, endpoint: string): Path {
    const key = `${name}>${endpoint}`;
    let path = this.#paths.get(key);
    if (path === undefined) {
      const { world } = this.cluster;
      path = { out: new Route(world, this.#random), back: new Route(world, this.#random) };
      this.#paths.set(key, path);
    }
    return path;
  }
}

const nets = new WeakMap<SimCluster, ClientNet>();

/**
 * Returns the cluster's client network, creating it on first use. It must be created before the
 * members start.
 */
export function clientNetOf(cluster: SimCluster): ClientNet {
  const net = nets.get(cluster) ?? new ClientNet(cluster);
  nets.set(cluster, net);
  return net;
}
