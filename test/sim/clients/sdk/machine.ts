/**
 * One client's machine: a process with a clock of its own, and in it the SDK as it is shipped. It can stand
 * still, end, or lose its power; what its application sees is written down.
 */
import { RollcallClient } from '../../../../src/client/client.js';
import { Endpoints } from '../../../../src/client/core/endpoints.js';
import { DialCounter } from '../../../../src/client/core/member-connections.js';
import type { Client } from '../../../../src/client/index.js';
import { resolveClientConfig } from '../../../../src/client/options.js';
import type { Time } from '../../../../src/lib/environment.js';
import type { TreeNode } from '../../../../src/model/node.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import { drawRate, timeOf } from '../../clock.js';
import type { SimCluster } from '../../parts.js';
import { SimProcess } from '../../process.js';
import type { SeededRandom } from '../../world.js';
import { type Caller, type ClientNet, clientNetOf } from '../net/client-net.js';
import { SimChannel } from './channel.js';
import { SessionTaps } from './tap.js';

export interface MachineTerms {
  readonly cluster: SimCluster;
  readonly name: string;
  readonly random: SeededRandom;
  /** For calls that name none. */
  readonly timeoutMs: number;
}

/** The fields of the SDK's log lines from which the checkers learn what a client believes. */
interface LogFields {
  readonly event?: string;
  readonly session?: number;
  readonly state?: 'CONNECTED' | 'SUSPENDED' | 'LOST' | 'CLOSED';
}

/** Its servers say themselves where they are. */
const NOWHERE = { addresses: () => [], findRoutesTo: async () => [] };

export class Machine {
  readonly name: string;
  readonly process: SimProcess;
  readonly time: Time;
  readonly random: SeededRandom;
  readonly recorder: ClientRecorder;
  readonly sessions: SessionTaps;
  readonly client: Client;
  /** Of its clock. */
  readonly rate: number;
  readonly #net: ClientNet;
  readonly #caller: Caller;
  readonly #cluster: SimCluster;
  readonly #world: SimCluster['world'];
  readonly #deathListeners: (() => void)[] = [];
  readonly #channels: SimChannel[] = [];
  #pausedForMs = 0;
  #reachedAtMs = 0;
  isDead = false;

  constructor({ cluster, name, random, timeoutMs }: MachineTerms) {
    const { world } = cluster;
    this.name = name;
    this.#cluster = cluster;
    this.#world = world;
    this.random = random;
    this.process = new SimProcess(world);
    this.rate = drawRate(random);
    const { rate } = this;
    const clock = { nowMs: () => world.nowMs() * rate, wallMs: () => world.wallMs(), rate };
    this.time = timeOf(this.process, clock);
    this.recorder = cluster.recorder.client(name, () => this.history);
    this.sessions = new SessionTaps(this.recorder, () => world.nowMs());
    this.#net = clientNetOf(cluster);
    this.#caller = { name, process: this.process, peer: `10.0.0.${random.below(200) + 1}:9999` };
    this.client = this.#createClient(timeoutMs);
  }

  /** Stands still; how long it will have, altogether, is known from its beginning on. */
  pause(forMs: number): void {
    if (this.process.isPaused || this.isDead) return;
    this.#pausedForMs += forMs;
    this.sessions.standsStill(this.#world.nowMs() + forMs);
    this.process.pause();
    this.#world.schedule(forMs, () => this.process.resume());
  }

  /** That its client follows; undefined: it has heard of none yet. */
  get history(): string | undefined {
    return this.client.describe().clusterEpoch || undefined;
  }

  /** How long it stood still, or will have. */
  get pausedForMs(): number {
    return this.#pausedForMs;
  }

  /** `exit`: its connections are closed behind it. `vanish`: with its machine, without a word. */
  die(how: 'exit' | 'vanish'): void {
    if (this.isDead) return;
    this.isDead = true;
    for (const channel of this.#channels) channel.abandon(how);
    this.process.kill();
    this.recorder.died();
    this.sessions.died();
    for (const act of this.#deathListeners) act();
    this.#net.forget(this.#caller);
  }

  /** When its client came to the member that it is with. */
  get reachedAtMs(): number {
    return this.#reachedAtMs;
  }

  /** How long a new stream may wait for its first bookmark: the interval, a session tick, and one more for the way. */
  get bookmarkWithinMs(): number {
    const { bookmarkMs, sessionTickMs } = this.#cluster.swarm.tuning;
    return bookmarkMs + 2 * sessionTickMs;
  }

  every(ms: number, act: () => void): () => void {
    return this.process.every(ms / this.rate, act);
  }

  /** How long ago that was, by its clock. */
  ageMs(thenMs: number): number {
    return (this.#world.nowMs() - thenMs) * this.rate;
  }

  /** What the furthest member has applied. */
  get revision(): number {
    return Math.max(...this.#cluster.members.map(({ member }) => member?.core.tree.revision ?? 0));
  }

  /** By no clock of its own. */
  get atMs(): number {
    return this.#world.nowMs();
  }

  /** As the furthest member has it. */
  nodeAt(path: string): TreeNode | undefined {
    const { revision } = this;
    const up = this.#cluster.members.flatMap(({ member }) => member ?? []);
    return up.find(({ core }) => core.tree.revision === revision)?.core.tree.get(path);
  }

  /** Told at once, with its name. */
  problem(text: string): void {
    this.#cluster.problem(`${this.name} ${text}`);
  }

  onDeath(act: () => void): void {
    this.#deathListeners.push(act);
  }

  note(text: string): void {
    this.#world.note(`${this.name} ${text}`);
  }

  #createClient(timeoutMs: number): Client {
    const { time, random, name } = this;
    const logger = this.#createLogger();
    const terms = resolveClientConfig({ timeoutMs, label: name, logger });
    const endpoints = new Endpoints([...this.#net.endpoints], random, terms.backoff);
    const entropy = (count: number) =>
      Buffer.from(Array.from({ length: count }, () => random.below(256)));
    const open = (endpoint: string) => this.#open(endpoint);
    return new RollcallClient(
      { endpoints, open, time, random, entropy, dials: new DialCounter(), machine: NOWHERE },
      terms,
    );
  }

  #open(endpoint: string): SimChannel {
    const [net, caller, time] = [this.#net, this.#caller, this.time];
    const tap = () => this.sessions.stream();
    const channel = new SimChannel(endpoint, { net, caller, time, tap });
    this.#channels.push(channel);
    return channel;
  }

  #createLogger() {
    const tell = (fields: object, message: string): void => this.#heard(fields, message);
    return { debug: () => undefined, info: tell, warn: tell, error: tell };
  }

  #heard(fields: object, message: string): void {
    this.note(message);
    const { event, session, state } = fields as LogFields;
    if (event === 'connection.ready') this.#reachedAtMs = this.atMs;
    if (event !== 'session.state' || session === undefined) return;
    const recorder = this.sessions.of(session)?.recorder;
    if (state === 'CLOSED') recorder?.closeAsked();
    else recorder?.state(state!);
  }
}
