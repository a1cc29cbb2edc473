/**
 * In-process Rollcall cluster for application tests. It runs real members, each with a real gRPC
 * server, on in-memory disks. It injects faults into members and clients, and leaves
 * nothing behind when closed.
 */
import type { InternalClient } from '../client/api/internal.js';
import { connectInternal } from '../client/connect.js';
import type { Client, ClientOptions } from '../client/types.js';
import type { Random } from '../common/lib/environment.js';
import { realTimers, systemTime } from '../common/lib/time/system-clock.js';
import { withTimeout } from '../common/lib/time/timeout.js';
import { validateOptionNames } from '../common/model/check-options.js';
import { initialEpoch } from '../common/model/cluster-epoch.js';
import { RollcallError } from '../common/model/errors.js';
import { generateMemberId } from '../server/storage/member-identity.js';
import { createCryptoRandom } from '../server/storage/open-storage.js';
import { computeClusterId } from '../server/transport/bootstrap.js';
import { ClientLink } from './client-link.js';
import { FakeProcess } from './fake-process.js';
import { type ClusterPlan, MemoryMember, TEST_TUNING } from './memory-member.js';
import { MemoryNetwork, RELIABLE_POLICY } from './memory-network.js';

/** Options for `startTestCluster`. */
export interface TestClusterOptions {
  /** Number of members. Defaults to 3. */
  readonly members?: 1 | 3 | 5 | undefined;
  /**
   * Seed for the random election timeouts and for which unsynced bytes survive a kill. Defaults to
   * 1.
   */
  readonly seed?: number | undefined;
  /** If true, each member also serves the ZooKeeper protocol. Defaults to false. */
  readonly zookeeper?: boolean | undefined;
  /** If true, each member also serves xDS. Defaults to false. */
  readonly xds?: boolean | undefined;
  /**
   * If true, access rules are enforced as in production, so each client needs a `token`: one from
   * `createToken`, or `adminToken`. Defaults to false.
   */
  readonly enforceTokens?: boolean | undefined;
}

/**
 * State of a test member. `paused` and `killed` result from calls on the cluster; the others are
 * the Raft role that the member reports.
 */
export type TestMemberState = 'leader' | 'follower' | 'candidate' | 'paused' | 'killed';

/** A snapshot of one member of a test cluster. */
export interface TestMember {
  readonly name: string;
  /** The gRPC client address as HOST:PORT. It stays the same across restarts. */
  readonly endpoint: string;
  /**
   * The ZooKeeper client address as HOST:PORT, or an empty string if the `zookeeper` option is off.
   */
  readonly zookeeper: string;
  /** The xDS address as HOST:PORT, or an empty string if the `xds` option is off. */
  readonly xds: string;
  readonly state: TestMemberState;
}

/**
 * A running test cluster. Members are named `r1`, `r2`, and so on. Methods throw INVALID_ARGUMENT
 * for an unknown member name.
 */
export interface TestCluster extends AsyncDisposable {
  /** The client addresses of all members as HOST:PORT, for `connect` or any gRPC client. */
  readonly endpoints: readonly string[];
  /**
   * The comma-separated ZooKeeper connection string, or an empty string if the `zookeeper` option
   * is off.
   */
  readonly zookeeper: string;
  /** The name, addresses and current state of each member. */
  readonly members: readonly TestMember[];
  /** A token that may do everything, or an empty string if the `enforceTokens` option is off. */
  readonly adminToken: string;
  /** Creates a token like `rollcall access token create --service SERVICE`. */
  createToken(service: string): Promise<string>;
  /** Creates a client of this cluster. It is closed automatically with the cluster. */
  connect(options?: ClientOptions): Client;
  /**
   * Waits for a leader that a majority follows and returns its name. Rejects with NO_QUORUM after
   * 10 s.
   */
  leader(): Promise<string>;
  /**
   * Pauses a member, like SIGSTOP: it stops reading and responding, but its connections stay open.
   */
  pause(name: string): void;
  /** Resumes a paused member, like SIGCONT. */
  resume(name: string): void;
  /**
   * Kills a member, like a power failure: its connections are reset, and unsynced writes may be
   * lost.
   */
  kill(name: string): Promise<void>;
  /** Starts a member from the data on its disk. A running member is killed first. */
  restart(name: string): Promise<void>;
  /**
   * Creates a network partition between two groups of members. Clients can still reach all of them.
   */
  partition(groupA: readonly string[], groupB: readonly string[]): void;
  /** Partitions one member from all the others. */
  isolate(name: string): void;
  /**
   * Partitions a client of `connect` from all members. Its connections stay open but carry nothing,
   * so its sessions expire after their timeout.
   */
  isolateClient(client: Client): void;
  /**
   * Crashes a client of `connect`, like SIGKILL: its connections close, and it releases nothing. Its
   * instances end after their grace period, and its locks after 10 s. The client is then closed
   * locally, so that the signals of its functions abort.
   */
  crashClient(client: Client): Promise<void>;
  /** Undoes every `partition`, `isolate` and `isolateClient`. */
  heal(): void;
  /**
   * Closes the cluster's clients, then stops its members. Rejects with INTERNAL if a member had
   * crashed on its own.
   */
  close(): Promise<void>;
}

const LEADER_WITHIN_MS = 10_000;
/** How long closing waits for functions under locks. It is well below the timeout of a test hook. */
const FUNCTION_WAIT_MS = 1_000;
/** How long a change of access rules waits for a member that may be paused or partitioned. */
const APPLY_WAIT_MS = 500;
const POLL_MS = 2;
const MEMBERS_MAX = 5;
const DEFAULT_SEED = 1;

/**
 * Starts a cluster in this process and resolves when every member has a quorum, which takes well
 * under a second.
 *
 * @example
 * ```ts
 * await using cluster = await startTestCluster();
 * const client = cluster.connect();
 * const registration = await client.register('web', { address: '10.0.0.1', port: 80 });
 * await cluster.kill(await cluster.leader());
 * expect((await client.instances('web')).instances).toHaveLength(1);
 * ```
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  validateOptionNames('startTestCluster', options, {
    members: true,
    seed: true,
    zookeeper: true,
    xds: true,
    enforceTokens: true,
  });
  const { members = 3, seed = DEFAULT_SEED, zookeeper = false, xds = false } = options;
  if (![1, 3, 5].includes(members)) throw invalid(`members must be 1, 3 or 5, not ${members}`);
  const networkScheduler = new FakeProcess();
  const protocols: ClusterPlan['protocols'] = [
    'client',
    ...(zookeeper ? (['zookeeper'] as const) : []),
    ...(xds ? (['xds'] as const) : []),
  ];
  const plan = { ...planCluster(members, networkScheduler), protocols };
  const createdMembers = await Promise.all(
    plan.initialMembers.map((self, i) => {
      // Each member gets its own generator, so that its random numbers do not depend on the others'
      // timing.
      const random = createSeededRandom(seed * MEMBERS_MAX + i);
      return MemoryMember.create(self, { ...plan, random });
    }),
  );
  const cluster = new MemoryCluster(createdMembers, { network: plan.network, networkScheduler });
  try {
    await cluster.start();
    if (options.enforceTokens === true) await cluster.enforceTokens();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/**
 * Creates the member identities and the in-memory network of a test cluster. Member IDs are random
 * regardless of the seed, so that two test clusters never have the same cluster ID.
 */
function planCluster(
  members: number,
  networkScheduler: FakeProcess,
): Omit<ClusterPlan, 'random' | 'protocols'> {
  const schedule = (delayMs: number, task: () => void): void => {
    if (delayMs === 0) networkScheduler.defer(task);
    else networkScheduler.after(delayMs, task);
  };
  const idRandom = createCryptoRandom();
  const initialMembers = Array.from({ length: members }, (_, i) => ({
    id: generateMemberId(idRandom),
    name: `r${i + 1}`,
    peerAddress: `r${i + 1}:1`,
  }));
  const network = new MemoryNetwork({ schedule, policy: RELIABLE_POLICY });
  const clusterEpoch = initialEpoch(computeClusterId(initialMembers));
  return { clusterEpoch, initialMembers, network, tuning: TEST_TUNING };
}

class MemoryCluster implements TestCluster {
  readonly #members: readonly MemoryMember[];
  readonly #network: MemoryNetwork;
  readonly #networkScheduler: FakeProcess;
  readonly #clients = new Map<InternalClient, ClientLink>();
  #tokenCount = 0;
  adminToken = '';
  #closed: Promise<void> | undefined;

  constructor(
    members: readonly MemoryMember[],
    shared: { readonly network: MemoryNetwork; readonly networkScheduler: FakeProcess },
  ) {
    this.#members = members;
    this.#network = shared.network;
    this.#networkScheduler = shared.networkScheduler;
  }

  async start(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.start()));
    await this.#waitUntil(() => this.#members.every(({ member }) => member?.status().hasQuorum));
  }

  get endpoints(): readonly string[] {
    return this.#members.map((member) => member.getAddress('client'));
  }

  get zookeeper(): string {
    return this.#members.flatMap((member) => member.getAddress('zookeeper') || []).join(',');
  }

  get members(): readonly TestMember[] {
    return this.#members.map((member) => ({
      name: member.name,
      endpoint: member.getAddress('client'),
      zookeeper: member.getAddress('zookeeper'),
      xds: member.getAddress('xds'),
      state: getMemberState(member),
    }));
  }

  connect(options: ClientOptions = {}): Client {
    this.#checkOpen();
    const link = new ClientLink();
    const client = connectInternal(
      this.endpoints,
      { tls: false, ...options },
      { wrapChannels: (open) => link.wrap(open) },
    );
    this.#clients.set(client, link);
    return client;
  }

  async enforceTokens(): Promise<void> {
    this.adminToken = await this.#asAdmin((access) =>
      access.createToken('admin', { roles: ['admin'] }),
    );
    await this.#asAdmin((access) => access.setMode('enforce'));
  }

  createToken(service: string): Promise<string> {
    const name = `test-${++this.#tokenCount}`;
    return this.#asAdmin((access) => access.createToken(name, { service }));
  }

  /** Runs a change of the access rules, and waits until every running member has applied it. */
  async #asAdmin<T>(change: (access: Client['admin']['access']) => Promise<T>): Promise<T> {
    this.#checkOpen();
    const token = this.adminToken || undefined;
    await using client = connectInternal(this.endpoints, { tls: false, token });
    const result = await change(client.admin.access);
    const getRevisions = () =>
      this.#members.flatMap(({ member }) => member?.core.tree.revision ?? []);
    const revision = Math.max(...getRevisions());
    const deadlineMs = realTimers.now() + APPLY_WAIT_MS;
    await this.#waitUntil(
      () => Math.min(...getRevisions()) >= revision || realTimers.now() > deadlineMs,
    );
    return result;
  }

  isolateClient(client: Client): void {
    this.#findLink(client).partition();
  }

  async crashClient(client: Client): Promise<void> {
    this.#findLink(client).cut();
    (client as InternalClient).stopWaitingForFunctions();
    await (client as InternalClient).detach();
  }

  #findLink(client: Client): ClientLink {
    this.#checkOpen();
    const link = this.#clients.get(client as InternalClient);
    if (link === undefined) throw invalid('unknown client: create it with cluster.connect()');
    return link;
  }

  async leader(): Promise<string> {
    this.#checkOpen();
    await this.#waitUntil(() => this.#leader() !== undefined);
    return this.#leader()!.name;
  }

  pause(name: string): void {
    this.#findRunning(name).pause();
  }

  resume(name: string): void {
    this.#findRunning(name).resume();
  }

  async kill(name: string): Promise<void> {
    await this.#find(name).kill();
  }

  async restart(name: string): Promise<void> {
    await this.#find(name).restart();
  }

  partition(groupA: readonly string[], groupB: readonly string[]): void {
    const membersA = groupA.map((name) => this.#find(name));
    const membersB = groupB.map((name) => this.#find(name));
    const overlappingMember = membersA.find((member) => membersB.includes(member));
    if (overlappingMember !== undefined)
      throw invalid(`${overlappingMember.name} cannot be on both sides of a partition`);
    for (const member of membersA) {
      for (const otherMember of membersB) {
        this.#network.cut(member.id, otherMember.id);
        this.#network.cut(otherMember.id, member.id);
      }
    }
  }

  isolate(name: string): void {
    const names = this.#members.map((member) => member.name);
    const otherNames = names.filter((otherName) => otherName !== name);
    this.partition([name], otherNames);
  }

  heal(): void {
    this.#checkOpen();
    this.#healAll();
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #healAll(): void {
    for (const link of this.#clients.values()) link.heal();
    for (const member of this.#members) {
      for (const otherMember of this.#members)
        if (otherMember !== member) this.#network.heal(member.id, otherMember.id);
    }
  }

  async #close(): Promise<void> {
    await this.#restoreQuorum();
    const clients = [...this.#clients.keys()];
    const clientsClosed = Promise.all(clients.map((client) => client.close()));
    await withTimeout(systemTime, FUNCTION_WAIT_MS, clientsClosed);
    for (const client of clients) client.stopWaitingForFunctions();
    await clientsClosed;
    await Promise.all(this.#members.map((member) => member.close()));
    this.#networkScheduler.kill();
    const failedMember = this.#members.find(({ failure }) => failure !== undefined);
    if (failedMember === undefined) return;
    const { name, failure } = failedMember;
    throw new RollcallError('INTERNAL', `${name} crashed unexpectedly`, { cause: failure });
  }

  /**
   * Heals and restarts members before closing, so that clients can close their sessions without
   * waiting for a quorum.
   */
  async #restoreQuorum(): Promise<void> {
    this.#healAll();
    const hasFailedMember = this.#members.some(({ failure }) => failure !== undefined);
    if (this.#clients.size === 0 || hasFailedMember) return;
    for (const member of this.#members) member.resume();
    const killedMembers = this.#members.filter(({ member }) => member === undefined);
    if (killedMembers.length * 2 < this.#members.length) return;
    await Promise.all(killedMembers.map((member) => member.start()));
  }

  /** Returns the leader that a reachable majority of running members follows, if any. */
  #leader(): MemoryMember | undefined {
    return this.#members.find((candidate) => {
      if (getMemberState(candidate) !== 'leader') return false;
      const followers = this.#members.filter(
        (member) =>
          member.member?.status().leader === candidate.name &&
          !member.isPaused &&
          (member === candidate || this.#network.isOpen(member.id, candidate.id)),
      );
      return followers.length > this.#members.length / 2;
    });
  }

  async #waitUntil(condition: () => boolean | undefined): Promise<void> {
    const deadlineMs = realTimers.now() + LEADER_WITHIN_MS;
    while (condition() !== true) {
      if (realTimers.now() > deadlineMs) throw new RollcallError('NO_QUORUM', this.#describe());
      await new Promise((resolve) => realTimers.setTimeout(resolve, POLL_MS));
    }
  }

  #describe(): string {
    const states = this.members.map(({ name, state }) => `${name} ${state}`).join(', ');
    return `no leader with a majority was elected within ${LEADER_WITHIN_MS / 1000} s: ${states}`;
  }

  #findRunning(name: string): MemoryMember {
    const member = this.#find(name);
    if (member.member === undefined) throw invalid(`${name} was killed: restart it first`);
    return member;
  }

  #find(name: string): MemoryMember {
    this.#checkOpen();
    const matchingMember = this.#members.find((member) => member.name === name);
    if (matchingMember !== undefined) return matchingMember;
    const names = this.#members.map((member) => member.name).join(', ');
    const verb = names.includes(',') ? 'the members are' : 'the only member is';
    throw invalid(`unknown member "${name}": ${verb} ${names}`);
  }

  #checkOpen(): void {
    if (this.#closed !== undefined) throw new RollcallError('CLOSED', 'the cluster was closed');
  }
}

function getMemberState({ member, isPaused }: MemoryMember): TestMemberState {
  if (member === undefined) return 'killed';
  if (isPaused) return 'paused';
  const { role } = member.status().self;
  return role === 'leader' || role === 'candidate' ? role : 'follower';
}

function invalid(message: string): RollcallError {
  return new RollcallError('INVALID_ARGUMENT', message);
}

/** Creates a deterministic pseudorandom generator (Mulberry32). */
export function createSeededRandom(seed: number): Random {
  let state = (seed ^ 0x9e37_79b9) >>> 0;
  const next = (): number => {
    state = (state + 0x6d2b_79f5) >>> 0;
    let t = state;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
  return { below: (bound) => Math.floor(next() * bound) };
}
