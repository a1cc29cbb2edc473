/** Everything that runs in one region of a scenario, beside the ground truth that describes it. */

import { FIRST_VERSION } from '../../../../src/common/model/cluster-version.js';
import { asClusterId } from '../../../../src/common/model/id-types.js';
import { SimulatedCluster } from '../../cluster.js';
import { drawOperationsSwarm } from '../../swarm.js';
import type { World } from '../../world.js';
import type { Observation, Violation } from '../invariants.js';
import { AGENT_TOKEN, type CallerSpec, REGIONS, type Region, type Scenario } from '../scenario.js';
import type { Host, Server } from '../truth/servers.js';
import { SPLIT_EXPIRY_MS } from '../truth/timing.js';
import { Truth } from '../truth/truth.js';
import { type AgentDisk, SimAgent } from './agent.js';
import { Members } from './members.js';
import { Operator } from './operator.js';
import { type GetToken, Program } from './program.js';
import type { Run } from './run.js';

export const ADMIN_TOKEN = 'admin';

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
  readonly run: Run;
  /** Names the region in a message, if there are several. */
  readonly prefix: string;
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
  /** The function that restores the latest backup. */
  restoreBackup: (() => Promise<void>) | undefined;

  constructor(run: Run, region: Region, { isSecured, links, upgradeAtMs }: Scenario) {
    const { world } = run;
    this.run = run;
    this.prefix = links?.length ? `${region}: ` : '';
    this.world = world;
    this.isSecured = isSecured;
    const swarm = drawOperationsSwarm(world);
    const tuning = { ...swarm.tuning, splitExpiryMs: SPLIT_EXPIRY_MS };
    const clusterId = asClusterId((0xc + REGIONS.indexOf(region)).toString(16).repeat(32));
    const initialVersion = upgradeAtMs === undefined ? undefined : FIRST_VERSION;
    this.cluster = new SimulatedCluster(world, { ...swarm, tuning, initialVersion }, clusterId);
    this.truth = new Truth(() => world.nowMs(), region);
    this.members = new Members(this.cluster, this.truth);
    this.operator = new Operator({
      cluster: this.cluster,
      getToken: this.getToken(ADMIN_TOKEN),
      run,
    });
  }

  getToken(name: string): GetToken {
    return () => this.tokens.get(name);
  }

  report(violation: Violation): void {
    const { violations } = this.run;
    const text = this.prefix + violation.text;
    if (violations.some((other) => other.text === text && other.rule === violation.rule)) return;
    violations.push({ ...violation, text, atMs: this.world.nowMs() });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.schedule(ms, resolve));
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
    this.run.spawn(this.agents.get(host)?.reload());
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
    this.run.spawn(
      this.run.outsideTime(async () => this.agents.get(host) === agent && agent.start()),
    );
  }

  stopAgent(host: Host, mode: 'close' | 'exit' | 'vanish'): void {
    const agent = this.agents.get(host);
    this.agents.delete(host);
    host.isAgentRunning = false;
    this.truth.changeHost(host);
    if (mode === 'close') this.run.spawn(agent?.close());
    else agent?.program.exit(mode);
  }
}
