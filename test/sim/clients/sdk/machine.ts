/**
 * A simulated client machine: a process with its own clock that runs the production SDK. It can
 * pause, exit or lose power. Everything that its application observes is recorded.
 */
import { RollcallClient } from '../../../../src/client/client.js';
import { Endpoints } from '../../../../src/client/core/endpoints.js';
import type { Client } from '../../../../src/client/index.js';
import { resolveClientConfig } from '../../../../src/client/options.js';
import type { Time } from '../../../../src/common/lib/environment.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import { createProcessTime, drawRate } from '../../clock.js';
import type { SimCluster } from '../../interfaces.js';
import { SimProcess } from '../../process.js';
import type { SeededRandom } from '../../world.js';
import { type Caller, type ClientNet, clientNetOf } from '../net/client-net.js';
import { SimChannel } from './channel.js';
import { SessionTaps } from './tap.js';

export interface MachineOptions {
  readonly cluster: SimCluster;
  readonly name: string;
  readonly random: SeededRandom;
  /** Default timeout for calls that do not specify one. */
  readonly timeoutMs: number;
}

/** The fields of the SDK's log lines from which the checkers learn what a client believes. */
interface LogFields {
  readonly event?: string;
  readonly session?: number;
  readonly state?: 'CONNECTED' | 'SUSPENDED' | 'OVERDUE' | 'LOST' | 'CLOSED';
}

/** Stub for address detection. Simulated servers always register with an explicit address. */
const NO_NETWORK_INTERFACES = { addresses: () => [], findRoutesTo: async () => [] };

export class Machine {
  readonly name: string;
  readonly process: SimProcess;
  readonly time: Time;
  readonly random: SeededRandom;
  readonly recorder: ClientRecorder;
  readonly sessions: SessionTaps;
  readonly client: Client;
  /** The speed of this machine's clock relative to simulated time. */
  readonly clockRate: number;
  readonly #net: ClientNet;
  readonly #caller: Caller;
  readonly #cluster: SimCluster;
  readonly #world: SimCluster['world'];
  readonly #deathListeners: (() => void)[] = [];
  readonly #channels: SimChannel[] = [];
  #pausedForMs = 0;
  #connectedAtMs = 0;
  isDead = false;

  constructor({ cluster, name, random, timeoutMs }: MachineOptions) {
    const { world } = cluster;
    this.name = name;
    this.#cluster = cluster;
    this.#world = world;
    this.random = random;
    this.process = new SimProcess(world);
    this.clockRate = drawRate(random);
    const { clockRate } = this;
    const clock = {
      nowMs: () => world.nowMs() * clockRate,
      wallMs: () => world.wallMs(),
      rate: clockRate,
    };
    this.time = createProcessTime(this.process, clock);
    this.recorder = cluster.recorder.client(name, () => this.history);
    this.sessions = new SessionTaps(this.recorder, () => world.nowMs());
    this.#net = clientNetOf(cluster);
    this.#caller = { name, process: this.process, peer: `10.0.0.${random.below(200) + 1}:9999` };
    this.client = this.#createClient(timeoutMs);
  }

  /** Pauses the process. The full duration is added to `pausedForMs` when the pause starts. */
  pause(forMs: number): void {
    if (this.process.isPaused || this.isDead) return;
    this.#pausedForMs += forMs;
    this.sessions.recordPause(this.#world.nowMs() + forMs);
    this.process.pause();
    this.#world.schedule(forMs, () => this.process.resume());
  }

  /** The cluster epoch that the client is in, or undefined if it has not learned one yet. */
  get history(): string | undefined {
    return this.client.describe().clusterEpoch || undefined;
  }

  /** Total time that the process has been paused, including the rest of a current pause. */
  get pausedForMs(): number {
    return this.#pausedForMs;
  }

  /**
   * Kills the process. With `exit` its connections are closed; with `vanish` the whole machine
   * disappears without closing them.
   */
  die(mode: 'exit' | 'vanish'): void {
    if (this.isDead) return;
    this.isDead = true;
    for (const channel of this.#channels) channel.abandon(mode);
    this.process.kill();
    this.recorder.died();
    this.sessions.died();
    for (const callback of this.#deathListeners) callback();
    this.#net.forget(this.#caller);
  }

  /** When the client connected to its current member. */
  get connectedAtMs(): number {
    return this.#connectedAtMs;
  }

  /**
   * Maximum time until a new stream gets its first bookmark: the bookmark interval, one session
   * tick, and another for network delay.
   */
  get bookmarkWithinMs(): number {
    const { bookmarkMs, sessionTickMs } = this.#cluster.swarm.tuning;
    return bookmarkMs + 2 * sessionTickMs;
  }

  every(ms: number, callback: () => void): () => void {
    return this.process.every(ms / this.clockRate, callback);
  }

  /** Returns the time elapsed since `thenMs`, as measured by this machine's clock. */
  ageMs(thenMs: number): number {
    return (this.#world.nowMs() - thenMs) * this.clockRate;
  }

  /** The highest revision that any member has applied. */
  get revision(): number {
    return Math.max(...this.#cluster.members.map(({ member }) => member?.core.tree.revision ?? 0));
  }

  /** The current simulated time, without this machine's clock drift. */
  get atMs(): number {
    return this.#world.nowMs();
  }

  /** Returns a node as the most up-to-date member has it. */
  nodeAt(path: string): TreeNode | undefined {
    const { revision } = this;
    const runningMembers = this.#cluster.members.flatMap(({ member }) => member ?? []);
    return runningMembers.find(({ core }) => core.tree.revision === revision)?.core.tree.get(path);
  }

  /** Reports an invariant violation immediately, prefixed with the machine's name. */
  reportViolation(text: string): void {
    this.#cluster.problem(`${this.name} ${text}`);
  }

  onDeath(callback: () => void): void {
    this.#deathListeners.push(callback);
  }

  note(text: string): void {
    this.#world.note(`${this.name} ${text}`);
  }

  #createClient(timeoutMs: number): Client {
    const { time, random, name } = this;
    const logger = this.#createLogger();
    const config = resolveClientConfig({ timeoutMs, label: name, logger });
    const endpoints = new Endpoints([...this.#net.endpoints], random, config.backoff);
    const entropy = (count: number) =>
      Buffer.from(Array.from({ length: count }, () => random.below(256)));
    const open = (endpoint: string) => this.#open(endpoint);
    return new RollcallClient(
      {
        endpoints,
        open,
        time,
        random,
        entropy,
        machine: NO_NETWORK_INTERFACES,
      },
      config,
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
    const log = (fields: object, message: string): void => this.#onLogLine(fields, message);
    return { debug: () => undefined, info: log, warn: log, error: log };
  }

  #onLogLine(fields: object, message: string): void {
    this.note(message);
    const { event, session, state } = fields as LogFields;
    if (event === 'connection.ready') this.#connectedAtMs = this.atMs;
    if (event !== 'session.state' || session === undefined) return;
    const recorder = this.sessions.findSession(session)?.recorder;
    if (state === 'CLOSED') recorder?.recordCloseRequest();
    else recorder?.state(state!);
  }
}
