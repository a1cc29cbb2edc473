/**
 * The simulated network between clients and members: the listeners, the routes in both directions,
 * and the open connections that faults act on. There is one per simulated cluster.
 */
import type { SimCluster } from '../../parts.js';
import type { SimProcess } from '../../process.js';
import type { Life, SimMember } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { GrpcDoor, type Keepalive } from '../sdk/door.js';
import type { MemberEnd } from '../sdk/member-end.js';
import { ZooKeeperDoor } from '../zookeeper/door.js';
import type { SocketEnd } from '../zookeeper/socket-end.js';
import type { MemberDoor, MemberSide } from './door.js';
import { type ClientEnd, Link } from './link.js';
import { Way } from './way.js';

export interface Path {
  readonly out: Way;
  readonly back: Way;
}

interface Host {
  /** The member on this host. It changes when the cluster is replaced. */
  member: SimMember;
  life: Life | undefined;
  grpc: GrpcDoor | undefined;
  /** Created when the first ZooKeeper client connects, since most runs have none. */
  zookeeper: ZooKeeperDoor | undefined;
  /** True while the host is powered off. */
  isDark: boolean;
}

export interface Caller {
  readonly name: string;
  readonly process: SimProcess;
  /** The client's HOST:PORT, as members see it. */
  readonly peer: string;
}

const KEEPALIVES: readonly Keepalive[] = [
  { everyMs: 10_000, timeoutMs: 5_000 },
  { everyMs: 2_000, timeoutMs: 1_000 },
  { everyMs: 600, timeoutMs: 300 },
];

export class ClientNet {
  readonly cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #keepalive: Keepalive;
  readonly #hosts = new Map<string, Host>();
  /** Network paths, keyed by client name and endpoint. */
  readonly #paths = new Map<string, Path>();
  #links: Link<MemberSide>[] = [];
  /** True while fault injection is active, during which client machines may also be paused. */
  isDisturbed = false;
  /** Time until which a client may remain paused, even after all other faults have ended. */
  stillUntilMs = 0;

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
    this.#random = cluster.world.stream('client net');
    this.#keepalive = this.#random.pick(KEEPALIVES);
    const host = () => {
      for (const member of cluster.members) this.#host(member);
    };
    host();
    cluster.onReplaced(host);
    cluster.onAdded((member) => this.#host(member));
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
  pathsBeside(path: Path): readonly Path[] {
    const key = [...this.#paths].find(([, each]) => each === path)?.[0].split('>')[0];
    return [...this.#paths].filter(([each]) => each.startsWith(`${key}>`)).map(([, each]) => each);
  }

  get links(): readonly Link<MemberSide>[] {
    this.#links = this.#links.filter(({ isOver }) => !isOver);
    return this.#links;
  }

  /** The protocol listeners of each running member. */
  get doors(): readonly (readonly Pick<GrpcDoor, 'moveAll'>[])[] {
    const up = [...this.#hosts.values()].filter(({ grpc }) => grpc !== undefined);
    return up.map(({ grpc, zookeeper }) => [
      grpc!,
      ...(zookeeper === undefined ? [] : [zookeeper]),
    ]);
  }

  dial(caller: Caller, endpoint: string, end: ClientEnd): Link<MemberEnd> {
    return this.#dial(caller, endpoint, { end, doorOf: ({ grpc }) => grpc });
  }

  /** Connects to the ZooKeeper port on the endpoint's host. */
  dialZooKeeper(caller: Caller, endpoint: string, end: ClientEnd): Link<SocketEnd> {
    return this.#dial(caller, endpoint, { end, doorOf: (host) => this.#zookeeperOf(host) });
  }

  /** Removes the network paths of a client that has exited. */
  forget({ name }: Caller): void {
    for (const endpoint of this.endpoints) this.#paths.delete(`${name}>${endpoint}`);
  }

  #dial<E extends MemberSide>(
    caller: Caller,
    endpoint: string,
    to: { readonly end: ClientEnd; readonly doorOf: (host: Host) => MemberDoor<E> | undefined },
  ): Link<E> {
    const { world } = this.cluster;
    const { process, peer } = caller;
    const { end, doorOf } = to;
    const host = this.#hosts.get(endpoint);
    const listener = () =>
      (host && doorOf(host)) ?? (host?.isDark === true ? ('dark' as const) : ('refused' as const));
    const link = new Link({ world, process, peer, listener, end, ...this.#path(caller, endpoint) });
    this.#links.push(link as Link<MemberSide>);
    return link;
  }

  #host(member: SimMember): void {
    const empty = { life: undefined, grpc: undefined, zookeeper: undefined };
    const endpoint = `${member.name}:1`;
    const host: Host = this.#hosts.get(endpoint) ?? { member, ...empty, isDark: false };
    // A joining member with the same name has no listeners yet. The existing ones belong to its
    // predecessor.
    if (host.life === undefined) host.member = member;
    this.#hosts.set(endpoint, host);
    member.onDoors((life) => {
      host.member = member;
      this.#open(host, life);
    });
    member.onDeath((how) => {
      if (host.member !== member) return;
      host.grpc?.died(how);
      host.zookeeper?.died(how);
      Object.assign(host, empty);
      host.isDark = how === 'power';
    });
  }

  #open(host: Host, life: Life): void {
    const [world, random, keepalive] = [this.cluster.world, this.#random, this.#keepalive];
    const { member: service, process } = life;
    host.isDark = false;
    host.life = life;
    host.grpc = new GrpcDoor({ world, random, keepalive, service, process });
    host.zookeeper = undefined;
  }

  #zookeeperOf(host: Host): ZooKeeperDoor | undefined {
    if (host.life === undefined || host.zookeeper !== undefined) return host.zookeeper;
    const { world } = this.cluster;
    const random = world.stream(`passwords ${host.member.name} ${world.nowMs()}`);
    const { member: service, process } = host.life;
    host.zookeeper = new ZooKeeperDoor({ world, random, service, process });
    return host.zookeeper;
  }

  #path({ name }: Caller, endpoint: string): Path {
    const key = `${name}>${endpoint}`;
    let path = this.#paths.get(key);
    if (path === undefined) {
      const { world } = this.cluster;
      path = { out: new Way(world, this.#random), back: new Way(world, this.#random) };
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
