/** Everything that runs in a scenario, beside the ground truth that describes it. */

import { SimulatedCluster } from '../../cluster.js';
import { drawOperationsSwarm } from '../../swarm.js';
import { World } from '../../world.js';
import type { Observation, Violation } from '../invariants.js';
import { AGENT_TOKEN, type CallerSpec, type Scenario } from '../scenario.js';
import type { Host, Server } from '../truth/servers.js';
import { RETIREMENT_MS } from '../truth/timing.js';
import { Truth } from '../truth/truth.js';
import { type AgentDisk, SimAgent } from './agent.js';
import { Members } from './members.js';
import { Operator } from './operator.js';
import { type GetToken, Program } from './program.js';

export const ADMIN_TOKEN = 'admin';
/** Virtual time stands still for real I/O only at multiples of this. */
const SLICE_MS = 100;

/** The code of a server, or of its deployment tool, that keeps it registered. */
export interface Registrant {
  /** Called when the process has started. */
  start(): void;
  /** Called when the server's tags have changed. */
  retag(): void;
  /** Called when a registration without a session must be repeated, as after a restore. */
  repeat?(): void;
  /** Called when the server begins to hang, or stops hanging. */
  setHung?(isHung: boolean): void;
  /** Begins to deregister. */
  leave(): void;
  exit?(mode: 'exit' | 'vanish'): void;
}

export class System {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly truth: Truth;
  readonly members: Members;
  readonly operator: Operator;
  readonly isSecured: boolean;
  /** The tokens that programs have been given, by name. */
  readonly tokens = new Map<string, string>();
  readonly registrants = new Map<Server, Registrant>();
  readonly agents = new Map<Host, SimAgent>();
  readonly disks = new Map<Host, AgentDisk>();
  /** The latest observation of each caller. */
  readonly observations = new Map<CallerSpec, Observation & { readonly atMs: number }>();
  /** The first occurrence of each violation. */
  readonly violations: (Violation & { readonly atMs: number })[] = [];
  /** The function that restores the latest backup. */
  restoreBackup: (() => Promise<void>) | undefined;
  readonly #pendingIo: (() => Promise<void>)[] = [];
  #error: unknown;

  constructor({ seed, isSecured }: Scenario) {
    const world = new World(seed);
    this.world = world;
    this.isSecured = isSecured;
    const swarm = drawOperationsSwarm(world);
    const tuning = { ...swarm.tuning, retirementMs: RETIREMENT_MS };
    this.cluster = new SimulatedCluster(world, { ...swarm, tuning });
    this.truth = new Truth(() => world.nowMs());
    this.members = new Members(this.cluster, this.truth);
    this.operator = new Operator({
      cluster: this.cluster,
      getToken: this.getToken(ADMIN_TOKEN),
      outsideTime: (task) => this.outsideTime(task),
    });
  }

  getToken(name: string): GetToken {
    return () => this.tokens.get(name);
  }

  report(violation: Violation): void {
    if (
      this.violations.some(({ text, rule }) => text === violation.text && rule === violation.rule)
    )
      return;
    this.violations.push({ ...violation, atMs: this.world.nowMs() });
  }

  /** Runs a task in virtual time. If it rejects, the run ends with its error. */
  spawn(task: Promise<unknown> | undefined): void {
    task?.catch((error: unknown) => {
      this.#error ??= error;
    });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.schedule(ms, resolve));
  }

  /** Runs a task that waits for real I/O, while virtual time stands still. */
  outsideTime<T>(task: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) =>
      this.#pendingIo.push(() => task().then(resolve, reject)),
    );
  }

  /** Advances virtual time until the condition holds. */
  async runUntil(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await this.world.run(SLICE_MS);
      for (let task = this.#pendingIo.shift(); task; task = this.#pendingIo.shift()) {
        await task();
        await new Promise(setImmediate);
      }
      const error = this.#error ?? this.cluster.members.find(({ failure }) => failure)?.failure;
      if (error !== undefined) throw error;
    }
  }

  getDisk(host: Host): AgentDisk {
    const disk = this.disks.get(host) ?? {
      bootCount: 0,
      serviceFiles: new Map(),
      stateFiles: new Map(),
      lastRunMs: undefined,
    };
    this.disks.set(host, disk);
    return disk;
  }

  /** Writes or removes a service file, and reloads the agent if it is running. */
  setServiceFile(host: Host, name: string, entry: object | undefined): void {
    const { serviceFiles } = this.getDisk(host);
    if (entry === undefined) serviceFiles.delete(name);
    else serviceFiles.set(name, entry);
    this.spawn(this.agents.get(host)?.reload());
  }

  startAgent(host: Host): void {
    if (host.agentName === undefined || !host.isUp || host.isAgentRunning) return;
    const { truth } = this;
    const program = new Program(this.cluster, host, `agent ${host.name}`);
    const agent = new SimAgent({
      truth,
      host,
      program,
      disk: this.getDisk(host),
      getToken: this.getToken(AGENT_TOKEN),
    });
    this.agents.set(host, agent);
    host.isAgentRunning = true;
    truth.changeHost(host);
    this.spawn(this.outsideTime(async () => this.agents.get(host) === agent && agent.start()));
  }

  stopAgent(host: Host, mode: 'close' | 'exit' | 'vanish'): void {
    const agent = this.agents.get(host);
    this.agents.delete(host);
    host.isAgentRunning = false;
    this.truth.changeHost(host);
    if (mode === 'close') this.spawn(agent?.close());
    else agent?.program.exit(mode);
  }
}
