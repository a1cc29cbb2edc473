/**
 * A cluster of real processes with fault injection. Every connection runs through `RigLinks`, and
 * every process can be killed, paused or terminated. Each injected fault is logged with its time.
 * `close` cleans up all processes and files.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { type Client, connect } from '../../src/client/index.js';
import { type ExitStatus, type Launch, TestCluster, type TestMember } from './cluster.js';
import { randomFrom } from './proxy.js';
import { type ListenOptions, type Pair, RigLinks } from './rig-links.js';
import type { LinkRule } from './rig-pipe.js';
import { findPortOwner } from './socket-owner.js';

export interface RigOptions {
  readonly members?: number;
  readonly seed?: number;
  readonly logLevel?: string;
  readonly flags?: readonly string[];
  /** Default launch options for each member process. Starting a member can override them. */
  readonly launch?: Launch;
  /** Returns a member's host name, if peers should connect to it by name. */
  readonly hostOf?: (member: string) => string;
  /**
   * If true, members connect to each other directly. Use it when this process is so busy with
   * clients that its proxies would delay heartbeats. Peer links then cannot be broken.
   */
  readonly arePeersDirect?: boolean;
  /** Registers the function that closes the rig. */
  readonly onEnd: (close: () => Promise<void>) => void;
}

export interface Decision {
  readonly atMs: number;
  readonly kind: string;
  readonly text: string;
}

export interface Usage {
  readonly rssBytes: number;
  readonly descriptors: number;
}

/**
 * Timeout for the cluster bootstrap, long enough for five members to start at once on a two-core
 * machine.
 */
const FOUNDING_MS = 60_000;

/**
 * How a link fails. `silent`: traffic stops without any error. `reset`: connections are reset and
 * new ones refused.
 */
export type Breach = 'silent' | 'reset';

export class Rig {
  readonly seed: number;
  readonly random: () => number;
  readonly links: RigLinks;
  readonly decisions: Decision[] = [];
  /** Descriptions of member exits that the rig did not cause. */
  readonly surprises: string[] = [];
  #cluster!: TestCluster;
  readonly #startMs = performance.now();
  readonly #expectedEnds = new Set<string>();
  readonly #clients: Client[] = [];
  /** The proxy address at which peers reach each member. */
  readonly #places = new Map<string, string>();

  private constructor(seed: number) {
    this.seed = seed;
    this.random = randomFrom(seed);
    this.links = new RigLinks(seed + 1);
  }

  /** Creates a rig, starts all members, and resolves when they are ready. */
  static async start(options: RigOptions): Promise<Rig> {
    const rig = await Rig.create(options);
    for (const name of rig.names) rig.begin(name);
    await rig.untilReady(rig.names, FOUNDING_MS);
    return rig;
  }

  /** Creates a rig without starting its members. */
  static async create(options: RigOptions): Promise<Rig> {
    const { seed = 1, members = 3, onEnd, hostOf, arePeersDirect = false, ...rest } = options;
    const rig = new Rig(seed);
    onEnd(() => rig.close());
    const peerAddress = async (to: string, port: number): Promise<string> => {
      const place = await rig.links.listen(rig.#linksTo(to, port));
      rig.#places.set(to, place);
      return hostOf === undefined ? place : `${hostOf(to)}:${portOf(place)}`;
    };
    const links = arePeersDirect ? {} : { peerAddress };
    // Pass a no-op `onEnd`, because the rig closes the cluster itself in the right order.
    rig.#cluster = await TestCluster.create({ ...rest, ...links, members, onEnd: () => {} });
    return rig;
  }

  get folder(): string {
    return this.#cluster.folder;
  }

  get members(): readonly TestMember[] {
    return this.#cluster.members;
  }

  get names(): string[] {
    return this.members.map(({ name }) => name);
  }

  get running(): string[] {
    return this.members.filter(({ pid }) => pid !== undefined).map(({ name }) => name);
  }

  member(name: string): TestMember {
    return this.#cluster.member(name);
  }

  note(kind: string, text: string): void {
    this.decisions.push({ atMs: Math.round(performance.now() - this.#startMs), kind, text });
  }

  // ---- Clients ----

  /**
   * Creates a dedicated proxy to each member for one client, and returns their addresses. Link
   * rules refer to that client as `name`.
   */
  async door(name: string, members: readonly string[] = this.names): Promise<string[]> {
    const listen = (to: string): Promise<string> =>
      this.links.listen({ target: this.member(to).clientAddress, to, whoseIs: () => name });
    return Promise.all(members.map(listen));
  }

  /**
   * Connects a client that bypasses the proxies and is closed with the rig. If `member` is given,
   * the client uses only that member.
   */
  direct(member?: string): Client {
    const endpoints =
      member === undefined ? this.#cluster.endpoints : this.member(member).clientAddress;
    const client = connect(endpoints, { learnMembers: member === undefined });
    this.#clients.push(client);
    return client;
  }

  // ---- Processes ----

  begin(name: string, launch?: Launch): void {
    this.note('start', name);
    this.#expectedEnds.delete(name);
    this.#cluster.start(name, launch);
    const { pid } = this.member(name);
    void this.#cluster.exited(name).then(({ code, signal }) => {
      if (this.#expectedEnds.has(name)) return;
      this.surprises.push(`${name} (pid ${pid}) exited unexpectedly: ${code ?? signal}`);
    });
  }

  async kill(name: string): Promise<void> {
    this.note('kill', name);
    this.#expectedEnds.add(name);
    await this.#cluster.kill(name);
  }

  async terminate(name: string): Promise<ExitStatus> {
    this.note('terminate', name);
    this.#expectedEnds.add(name);
    return this.#cluster.stop(name);
  }

  /** Declares that the member may exit next, so that its exit is not recorded as unexpected. */
  expectEnd(name: string): void {
    this.#expectedEnds.add(name);
  }

  exited(name: string): Promise<ExitStatus> {
    return this.#cluster.exited(name);
  }

  pause(name: string): void {
    this.note('pause', name);
    this.#cluster.signal(name, 'SIGSTOP');
  }

  wake(name: string): void {
    this.note('wake', name);
    this.#cluster.signal(name, 'SIGCONT');
  }

  async restart(name: string): Promise<void> {
    await this.kill(name);
    this.begin(name);
    await this.#cluster.untilReady(name);
  }

  async untilReady(names: readonly string[] = this.names, timeoutMs = 60_000): Promise<void> {
    await Promise.all(names.map((name) => this.#cluster.untilReady(name, timeoutMs)));
  }

  untilLeader(timeoutMs?: number): Promise<string> {
    return this.#cluster.untilLeader(timeoutMs);
  }

  /** Returns the names of all members except the leader, in name order. */
  async followers(): Promise<string[]> {
    const leader = await this.untilLeader();
    return this.names.filter((name) => name !== leader);
  }

  // Network faults. Each method returns a function that undoes the fault.

  /** Partitions the members into groups. A member that is in no group is isolated. */
  partition(groups: readonly (readonly string[])[], how: Breach = 'silent'): () => void {
    const groupOf = (name: string) => groups.findIndex((group) => group.includes(name));
    const apart = this.#pairs().filter(([a, b]) => groupOf(a) < 0 || groupOf(a) !== groupOf(b));
    return this.breach(apart, how, `${groups.map((group) => group.join('+')).join(' | ')}`);
  }

  isolate(name: string, how: Breach = 'silent'): () => void {
    return this.partition([this.names.filter((other) => other !== name)], how);
  }

  /**
   * Blocks traffic in both directions between the two sides of each pair, which may be members or
   * clients.
   */
  breach(pairs: readonly Pair[], how: Breach, text: string): () => void {
    const both = pairs.flatMap(([a, b]): Pair[] => [
      [a, b],
      [b, a],
    ]);
    const rule = how === 'silent' ? { isHeld: true } : { isHeld: true, isRefused: true };
    const undo = this.impose(both, rule, `${how} ${text}`);
    if (how === 'reset') for (const [a, b] of pairs) this.links.cut(a, b);
    return undo;
  }

  /**
   * Blocks traffic from each name in `from` to each name in `to`, but not in the reverse direction.
   */
  oneWay(from: readonly string[], to: readonly string[]): () => void {
    const pairs = from.flatMap((a) => to.filter((b) => b !== a).map((b): Pair => [a, b]));
    return this.impose(
      pairs,
      { isHeld: true },
      `blocked from ${from.join('+')} to ${to.join('+')}`,
    );
  }

  onAllLinks(rule: LinkRule): () => void {
    const both = this.#pairs().flatMap(([a, b]): Pair[] => [
      [a, b],
      [b, a],
    ]);
    return this.impose(both, rule, `all ${JSON.stringify(rule)}`);
  }

  impose(pairs: readonly Pair[], rule: LinkRule, text: string): () => void {
    this.note('links', text);
    const undo = this.links.impose(pairs, rule);
    return () => {
      this.note('links healed', text);
      undo();
    };
  }

  /**
   * Moves a member's peer address to another IP address of this machine, keeping the port. The old
   * address stops working.
   */
  async move(name: string, host: string): Promise<void> {
    this.note('moved', `${name} to ${host}`);
    const old = this.#places.get(name)!;
    const listen = { host, port: portOf(old) };
    const options = { ...this.#linksTo(name, this.member(name).peerPort), listen };
    this.#places.set(name, await this.links.listen(options));
    this.links.stopListening(old);
    for (const other of this.names) this.links.cut(other, name);
  }

  heal(): void {
    this.note('links healed', 'all');
    this.links.clear();
  }

  #pairs(): Pair[] {
    const { names } = this;
    return names.flatMap((a, i) => names.slice(i + 1).map((b): Pair => [a, b]));
  }

  // Methods that observe the members from outside.

  /** Returns the highest Raft term that any running member reports. */
  async term(): Promise<number> {
    const metrics = await Promise.all(this.running.map((name) => this.metric(name, 'raft_term')));
    return Math.max(...metrics);
  }

  /**
   * Reads one metric from a running member. `metric` is the name without the `rollcall_` prefix,
   * including any labels.
   */
  async metric(name: string, metric: string): Promise<number> {
    const text = await this.metrics(name);
    const line = text.split('\n').find((one) => one.startsWith(`rollcall_${metric} `));
    const value = line?.split(' ').at(-1);
    if (value === undefined) throw new Error(`${name} has no metric ${metric}`);
    return Number(value);
  }

  async metrics(name: string): Promise<string> {
    const signal = AbortSignal.timeout(10_000);
    const response = await fetch(`http://${this.member(name).httpAddress}/metrics`, { signal });
    return response.text();
  }

  usage(name: string): Usage {
    const { pid } = this.member(name);
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const rssKiB = Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1]);
    return { rssBytes: rssKiB * 1024, descriptors: readdirSync(`/proc/${pid}/fd`).length };
  }

  async close(): Promise<void> {
    for (const { name } of this.members) this.#expectedEnds.add(name);
    const closing = Promise.all(this.#clients.map((client) => client.close()));
    await this.#cluster?.close();
    await this.links.close();
    await closing;
  }

  #linksTo(to: string, port: number): ListenOptions {
    return { target: `127.0.0.1:${port}`, to, whoseIs: (end) => this.#whoseIs(end, to) };
  }

  #whoseIs(port: number, to: string): string | undefined {
    const others = this.members.filter(({ name, pid }) => name !== to && pid !== undefined);
    const owner = findPortOwner(
      others.map(({ pid }) => pid!),
      port,
    );
    return others.find(({ pid }) => pid === owner)?.name;
  }
}

const portOf = (place: string): number => Number(place.slice(place.lastIndexOf(':') + 1));
