/**
 * A cluster of real processes with fault injection. Every connection runs through `RigLinks`, and
 * every process can be killed, paused or terminated. Each injected fault is logged with its time.
 * `close` cleans up all processes and files.
 */
import { readdirSync, readFileSync } from 'node:fs';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import {
  type ExitStatus,
  fetchOnce,
  type LaunchOptions,
  ProcessCluster,
  type TestMember,
} from '../clusters/processes.js';
import { findPortOwner } from '../network/socket-owner.js';
import { type DirectedPair, type ListenOptions, RigLinks } from './links.js';
import type { LinkRule } from './pipe.js';
import { createSeededRandom } from './tcp-proxy.js';

export interface RigOptions {
  readonly members?: number;
  readonly seed?: number;
  readonly logLevel?: string;
  readonly flags?: readonly string[];
  /** Default launch options for each member process. Starting a member can override them. */
  readonly launch?: LaunchOptions;
  /** Returns a member's host name, if peers should connect to it by name. */
  readonly getPeerHost?: (member: string) => string;
  /**
   * If true, members connect to each other directly. Use it when this process is so busy with
   * clients that its proxies would delay heartbeats. Peer links then cannot be broken.
   */
  readonly arePeersDirect?: boolean;
  /** Registers the function that closes the rig. */
  readonly onEnd: (close: () => Promise<void>) => void;
}

export interface RigAction {
  readonly atMs: number;
  readonly kind: string;
  readonly text: string;
}

export interface ResourceUsage {
  readonly rssBytes: number;
  readonly descriptors: number;
}

/**
 * Timeout for the cluster bootstrap, long enough for five members to start at once on a two-core
 * machine.
 */
const BOOTSTRAP_TIMEOUT_MS = 60_000;

/**
 * How a link fails. `silent`: traffic stops without any error. `reset`: connections are reset and
 * new ones refused.
 */
export type LinkFailureMode = 'silent' | 'reset';

export class FaultCluster {
  readonly seed: number;
  readonly random: () => number;
  readonly links: RigLinks;
  readonly actions: RigAction[] = [];
  /** Descriptions of member exits that the rig did not cause. */
  readonly unexpectedExits: string[] = [];
  #cluster!: ProcessCluster;
  readonly #startMs = performance.now();
  readonly #expectedExits = new Set<string>();
  readonly #clients: Client[] = [];
  /** The proxy address at which peers reach each member. */
  readonly #peerAddresses = new Map<string, string>();

  private constructor(seed: number) {
    this.seed = seed;
    this.random = createSeededRandom(seed);
    this.links = new RigLinks(seed + 1);
  }

  /** Creates a rig, starts all members, and resolves when they are ready. */
  static async start(options: RigOptions): Promise<FaultCluster> {
    const rig = await FaultCluster.create(options);
    for (const name of rig.names) rig.startMember(name);
    await rig.untilReady(rig.names, BOOTSTRAP_TIMEOUT_MS);
    return rig;
  }

  /** Creates a rig without starting its members. */
  static async create(options: RigOptions): Promise<FaultCluster> {
    const { seed = 1, members = 3, onEnd, getPeerHost, arePeersDirect = false, ...rest } = options;
    const rig = new FaultCluster(seed);
    onEnd(() => rig.close());
    const peerAddress = async (to: string, port: number): Promise<string> => {
      const address = await rig.links.listen(rig.#getProxyOptions(to, port));
      rig.#peerAddresses.set(to, address);
      return getPeerHost === undefined ? address : `${getPeerHost(to)}:${parsePort(address)}`;
    };
    const links = arePeersDirect ? {} : { peerAddress };
    // Pass a no-op `onEnd`, because the rig closes the cluster itself in the right order.
    rig.#cluster = await ProcessCluster.create({ ...rest, ...links, members, onEnd: () => {} });
    return rig;
  }

  get dir(): string {
    return this.#cluster.dir;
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

  logAction(kind: string, text: string): void {
    this.actions.push({ atMs: Math.round(performance.now() - this.#startMs), kind, text });
  }

  // ---- Clients ----

  /**
   * Creates a dedicated proxy to each member for one client, and returns their addresses. Link
   * rules refer to that client as `name`.
   */
  async createClientProxies(
    name: string,
    members: readonly string[] = this.names,
  ): Promise<string[]> {
    const listen = (to: string): Promise<string> =>
      this.links.listen({ target: this.member(to).clientAddress, to, identifyPort: () => name });
    return Promise.all(members.map(listen));
  }

  /**
   * Connects a client that bypasses the proxies and is closed with the rig. If `member` is given,
   * the client uses only that member.
   */
  connectDirectly(member?: string): Client {
    const endpoints =
      member === undefined ? this.#cluster.endpoints : this.member(member).clientAddress;
    const client = connect(endpoints, { learnMembers: member === undefined });
    this.#clients.push(client);
    return client;
  }

  // ---- Processes ----

  startMember(name: string, launch?: LaunchOptions): void {
    this.logAction('start', name);
    this.#expectedExits.delete(name);
    this.#cluster.start(name, launch);
    const { pid } = this.member(name);
    void this.#cluster.exited(name).then(({ code, signal }) => {
      if (this.#expectedExits.has(name)) return;
      this.unexpectedExits.push(`${name} (pid ${pid}) exited unexpectedly: ${code ?? signal}`);
    });
  }

  async kill(name: string): Promise<void> {
    this.logAction('kill', name);
    this.#expectedExits.add(name);
    await this.#cluster.kill(name);
  }

  async terminate(name: string): Promise<ExitStatus> {
    this.logAction('terminate', name);
    this.#expectedExits.add(name);
    return this.#cluster.stop(name);
  }

  /** Declares that the member may exit next, so that its exit is not recorded as unexpected. */
  expectExit(name: string): void {
    this.#expectedExits.add(name);
  }

  exited(name: string): Promise<ExitStatus> {
    return this.#cluster.exited(name);
  }

  pause(name: string): void {
    this.logAction('pause', name);
    this.#cluster.signal(name, 'SIGSTOP');
  }

  resume(name: string): void {
    this.logAction('wake', name);
    this.#cluster.signal(name, 'SIGCONT');
  }

  async restart(name: string): Promise<void> {
    await this.kill(name);
    this.startMember(name);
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
  partition(groups: readonly (readonly string[])[], mode: LinkFailureMode = 'silent'): () => void {
    const findGroupIndex = (name: string) => groups.findIndex((group) => group.includes(name));
    const separatedPairs = this.#pairs().filter(
      ([a, b]) => findGroupIndex(a) < 0 || findGroupIndex(a) !== findGroupIndex(b),
    );
    return this.breakLinks(
      separatedPairs,
      mode,
      `${groups.map((group) => group.join('+')).join(' | ')}`,
    );
  }

  isolate(name: string, mode: LinkFailureMode = 'silent'): () => void {
    return this.partition([this.names.filter((other) => other !== name)], mode);
  }

  /**
   * Blocks traffic in both directions between the two sides of each pair, which may be members or
   * clients.
   */
  breakLinks(pairs: readonly DirectedPair[], mode: LinkFailureMode, text: string): () => void {
    const bothDirections = pairs.flatMap(([a, b]): DirectedPair[] => [
      [a, b],
      [b, a],
    ]);
    const rule = mode === 'silent' ? { isHeld: true } : { isHeld: true, isRefused: true };
    const undo = this.applyLinkRule(bothDirections, rule, `${mode} ${text}`);
    if (mode === 'reset') for (const [a, b] of pairs) this.links.cut(a, b);
    return undo;
  }

  /**
   * Blocks traffic from each name in `from` to each name in `to`, but not in the reverse direction.
   */
  blockOneWay(from: readonly string[], to: readonly string[]): () => void {
    const pairs = from.flatMap((a) => to.filter((b) => b !== a).map((b): DirectedPair => [a, b]));
    return this.applyLinkRule(
      pairs,
      { isHeld: true },
      `blocked from ${from.join('+')} to ${to.join('+')}`,
    );
  }

  applyToAllLinks(rule: LinkRule): () => void {
    const bothDirections = this.#pairs().flatMap(([a, b]): DirectedPair[] => [
      [a, b],
      [b, a],
    ]);
    return this.applyLinkRule(bothDirections, rule, `all ${JSON.stringify(rule)}`);
  }

  applyLinkRule(pairs: readonly DirectedPair[], rule: LinkRule, text: string): () => void {
    this.logAction('links', text);
    const undo = this.links.addRule(pairs, rule);
    return () => {
      this.logAction('links healed', text);
      undo();
    };
  }

  /**
   * Moves a member's peer address to another IP address of this machine, keeping the port. The old
   * address stops working.
   */
  async move(name: string, host: string): Promise<void> {
    this.logAction('moved', `${name} to ${host}`);
    const oldAddress = this.#peerAddresses.get(name)!;
    const listen = { host, port: parsePort(oldAddress) };
    const options = { ...this.#getProxyOptions(name, this.member(name).peerPort), listen };
    this.#peerAddresses.set(name, await this.links.listen(options));
    this.links.stopListening(oldAddress);
    for (const other of this.names) this.links.cut(other, name);
  }

  heal(): void {
    this.logAction('links healed', 'all');
    this.links.clear();
  }

  #pairs(): DirectedPair[] {
    const { names } = this;
    return names.flatMap((a, i) => names.slice(i + 1).map((b): DirectedPair => [a, b]));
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
    const line = text.split('\n').find((candidate) => candidate.startsWith(`rollcall_${metric} `));
    const value = line?.split(' ').at(-1);
    if (value === undefined) throw new Error(`${name} has no metric ${metric}`);
    return Number(value);
  }

  async metrics(name: string): Promise<string> {
    const response = await fetchOnce(`http://${this.member(name).httpAddress}/metrics`, 10_000);
    return response.text();
  }

  usage(name: string): ResourceUsage {
    const { pid } = this.member(name);
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const rssKiB = Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1]);
    return { rssBytes: rssKiB * 1024, descriptors: readdirSync(`/proc/${pid}/fd`).length };
  }

  async close(): Promise<void> {
    for (const { name } of this.members) this.#expectedExits.add(name);
    const closing = Promise.all(this.#clients.map((client) => client.close()));
    await this.#cluster?.close();
    await this.links.close();
    await closing;
  }

  #getProxyOptions(to: string, port: number): ListenOptions {
    return {
      target: `127.0.0.1:${port}`,
      to,
      identifyPort: (sourcePort, proxyPort) => this.#findMemberByPort(sourcePort, proxyPort, to),
    };
  }

  #findMemberByPort(port: number, proxyPort: number, to: string): string | undefined {
    const others = this.members.filter(({ name, pid }) => name !== to && pid !== undefined);
    const owner = findPortOwner(
      others.map(({ pid }) => pid!),
      port,
      proxyPort,
    );
    return others.find(({ pid }) => pid === owner)?.name;
  }
}

const parsePort = (address: string): number => Number(address.slice(address.lastIndexOf(':') + 1));
