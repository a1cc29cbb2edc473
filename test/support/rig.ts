/**
 * A cluster of real processes in which everything can be broken on purpose: every connection runs through
 * `RigLinks`, every process can be killed, stopped and told to go. Decisions are written down with their time.
 * Nothing of it outlives `close`.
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
  /** How each process is started, unless a start says otherwise. */
  readonly launch?: Launch;
  /** The name of a member's host, if peers are to reach it by one. */
  readonly hostOf?: (member: string) => string;
  /**
   * Members reach each other past this process, which is busy with clients: it would hold up their heartbeats.
   * Nothing can be done to their links then.
   */
  readonly arePeersDirect?: boolean;
  /** Told how to end it. */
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

/** Five members start at once on a machine with two cores. */
const FOUNDING_MS = 60_000;

/** How a connection breaks: nothing passes any more and nobody is told, or it is reset and refused. */
export type Breach = 'silent' | 'reset';

export class Rig {
  readonly seed: number;
  readonly random: () => number;
  readonly links: RigLinks;
  readonly decisions: Decision[] = [];
  /** Every end of a process that nobody here asked for. */
  readonly surprises: string[] = [];
  #cluster!: TestCluster;
  readonly #startMs = performance.now();
  readonly #expectedEnds = new Set<string>();
  readonly #clients: Client[] = [];
  /** Where peers reach a member. */
  readonly #places = new Map<string, string>();

  private constructor(seed: number) {
    this.seed = seed;
    this.random = randomFrom(seed);
    this.links = new RigLinks(seed + 1);
  }

  /** Resolves when every member is ready. */
  static async start(options: RigOptions): Promise<Rig> {
    const rig = await Rig.create(options);
    for (const name of rig.names) rig.begin(name);
    await rig.untilReady(rig.names, FOUNDING_MS);
    return rig;
  }

  /** Starts no member yet. */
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
    // Closed by the rig, in its own order.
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

  /** The addresses of a door of its own: rules name the client as `name`. */
  async door(name: string, members: readonly string[] = this.names): Promise<string[]> {
    const listen = (to: string): Promise<string> =>
      this.links.listen({ target: this.member(to).clientAddress, to, whoseIs: () => name });
    return Promise.all(members.map(listen));
  }

  /** Through no door; closed with the rig. At one member only, if named. */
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
      this.surprises.push(`${name} (pid ${pid}) ended by itself: ${code ?? signal}`);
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

  /** What is done to it next may end it, and must not count as a surprise. */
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

  /** The others, in the order of their names. */
  async followers(): Promise<string[]> {
    const leader = await this.untilLeader();
    return this.names.filter((name) => name !== leader);
  }

  // ---- The network; each answers how to undo it ----

  /** Whoever is in none of the groups is alone. */
  partition(groups: readonly (readonly string[])[], how: Breach = 'silent'): () => void {
    const groupOf = (name: string) => groups.findIndex((group) => group.includes(name));
    const apart = this.#pairs().filter(([a, b]) => groupOf(a) < 0 || groupOf(a) !== groupOf(b));
    return this.breach(apart, how, `${groups.map((group) => group.join('+')).join(' | ')}`);
  }

  isolate(name: string, how: Breach = 'silent'): () => void {
    return this.partition([this.names.filter((other) => other !== name)], how);
  }

  /** Nothing passes between the two of each pair, members or doors, either way. */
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

  /** From each of these names to each of those, and not back. */
  oneWay(from: readonly string[], to: readonly string[]): () => void {
    const pairs = from.flatMap((a) => to.filter((b) => b !== a).map((b): Pair => [a, b]));
    return this.impose(
      pairs,
      { isHeld: true },
      `from ${from.join('+')} to ${to.join('+')} nothing`,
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

  /** From now on peers reach it at another address of this machine, with the same port, and only there. */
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

  // ---- What can be seen from outside ----

  /** The highest that any member tells of. */
  async term(): Promise<number> {
    const metrics = await Promise.all(this.running.map((name) => this.metric(name, 'raft_term')));
    return Math.max(...metrics);
  }

  /** Of a member that answers; without the prefix, with its labels. */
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
