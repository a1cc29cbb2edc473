/**
 * The `storm` scenario, which searches for metastable failures. A fleet uses a third of the
 * members' CPU. Each episode injects overlapping faults that make it reconnect, and replaces some
 * clients. After every episode, the load must return to normal (I23).
 */
import { STEP_CHECKS } from '../checkers/steps.js';
import { clientNetOf, PRODUCTION_KEEPALIVE } from '../clients/net/client-net.js';
import { SimulatedCluster } from '../cluster.js';
import type { StepCheck } from '../interfaces.js';
import { drawStormSwarm } from '../swarm.js';
import { Trace } from '../trace.js';
import { type SeededRandom, World } from '../world.js';
import {
  LOAD_WINDOW_MS,
  LoadMonitor,
  POLL_MS,
  REMOVED_WITHIN_MS,
  RemovalChecker,
  WriteChecker,
} from './checkers.js';
import {
  type StormClient,
  startSdkClient,
  startTtlClient,
  startZooKeeperClient,
  TIMEOUT_MS,
} from './clients.js';
import { MEMBER_FAULTS, StormFaults } from './faults.js';

const SDK_CLIENTS_PER_MEMBER = 40;
/** The number of ZooKeeper clients per member, and that of TTL clients. */
const OTHER_CLIENTS_PER_MEMBER = 2;
const BOOTSTRAP_MS = 2_000;
const EPISODES = 2;
/** The faults of an episode begin within this time. */
const OVERLAP_MS = 5_000;
const NORMAL_WITHIN_MS = 30_000;
/** One in this many episodes is a flood that outlasts the postponement of expiry. */
const LONG_FLOOD_ONE_IN = 8;
/** One in this many of the other episodes includes a short flood. */
const FLOOD_ONE_IN = 3;

export class StormSimulation {
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #checks: readonly StepCheck[];
  readonly #faults: StormFaults;
  readonly #removals: RemovalChecker;
  readonly #load: LoadMonitor;
  readonly #writes: WriteChecker;
  readonly #liveClients: StormClient[] = [];
  readonly #startedClients: StormClient[] = [];
  #activeMemberFaults = 0;
  /** True from a member fault until the load is normal again. */
  #isRecovering = true;

  constructor(seed: number) {
    const world = new World(seed);
    const cluster = new SimulatedCluster(world, drawStormSwarm(world));
    clientNetOf(cluster).keepalive = PRODUCTION_KEEPALIVE;
    this.#cluster = cluster;
    this.#random = world.stream('storm');
    this.#checks = [new Trace(cluster), ...STEP_CHECKS.map((create) => create(cluster))];
    this.#faults = new StormFaults(cluster);
    this.#removals = new RemovalChecker(cluster);
    this.#load = new LoadMonitor(cluster);
    this.#writes = new WriteChecker(cluster);
  }

  async run(): Promise<SimulatedCluster> {
    await this.#startFleet();
    this.#load.calibrate();
    this.#isRecovering = false;
    const isPassing = () => this.#cluster.problems.length === 0;
    for (let i = 0; i < EPISODES && isPassing(); i++) await this.#runEpisode();
    while (this.#removals.isWaiting && isPassing()) await this.#advance(POLL_MS);
    this.#removals.final(this.#startedClients);
    return this.#cluster;
  }

  /** Starts the clients over one session timeout, so that all periodic messages are spread evenly. */
  async #startFleet(): Promise<void> {
    const { world, members } = this.#cluster;
    for (const sim of members) sim.start();
    await this.#advance(BOOTSTRAP_MS);
    const startAll = (perMember: number, start: typeof startSdkClient): void => {
      for (let i = 0; i < perMember * members.length; i++)
        world.schedule(this.#random.below(TIMEOUT_MS), () => this.#startClient(start));
    };
    startAll(SDK_CLIENTS_PER_MEMBER, startSdkClient);
    startAll(OTHER_CLIENTS_PER_MEMBER, startZooKeeperClient);
    startAll(OTHER_CLIENTS_PER_MEMBER, startTtlClient);
    await this.#advance(TIMEOUT_MS + POLL_MS + LOAD_WINDOW_MS);
  }

  #startClient(start: typeof startSdkClient): void {
    const client = start(this.#cluster, this.#startedClients.length);
    this.#startedClients.push(client);
    this.#liveClients.push(client);
  }

  async #runEpisode(): Promise<void> {
    const faults = this.#drawFaults();
    const actions = [...faults.map(({ inject }) => inject), () => this.#replaceClient()];
    let remaining = actions.length;
    for (const action of actions)
      this.#cluster.world.schedule(this.#random.below(OVERLAP_MS), async () => {
        await action();
        remaining--;
      });
    for (const { name } of faults) this.#cluster.world.count(`storm: ${name}`);
    while (remaining > 0) await this.#advance(POLL_MS);
    await this.#awaitNormal(faults.map(({ name }) => name).join(' and '));
  }

  /**
   * A long flood is never combined with a member fault: clients that have lost their connection
   * could not return before the postponement ends, and would be removed as documented.
   */
  #drawFaults(): readonly { readonly name: string; inject(): Promise<void> }[] {
    const [random, faults] = [this.#random, this.#faults];
    if (random.below(LONG_FLOOD_ONE_IN) === 0)
      return [{ name: 'long flood', inject: () => faults.flood(REMOVED_WITHIN_MS + OVERLAP_MS) }];
    const memberFaults = Array.from({ length: 1 + random.below(2) }, () => {
      const name = random.pick(MEMBER_FAULTS);
      const inject = async (): Promise<void> => {
        this.#isRecovering = true;
        this.#activeMemberFaults++;
        await faults[name]();
        this.#activeMemberFaults--;
      };
      return { name, inject };
    });
    if (random.below(FLOOD_ONE_IN) > 0) return memberFaults;
    return [...memberFaults, { name: 'flood', inject: () => faults.flood() }];
  }

  #replaceClient(): void {
    const client = this.#liveClients.splice(this.#random.below(this.#liveClients.length), 1)[0]!;
    client.die(this.#random.pick(['exit', 'vanish']));
    this.#removals.died(client);
    this.#startClient(startSdkClient);
  }

  async #awaitNormal(faultNames: string): Promise<void> {
    const { world, problem } = this.#cluster;
    const loadWithinMs = NORMAL_WITHIN_MS + this.#load.discardMs;
    await this.#advance(LOAD_WINDOW_MS);
    // The measured window must begin within the limit.
    const startMs = world.nowMs();
    for (;;) {
      const failure = this.#describeClientFailure();
      const anomaly = failure ?? this.#load.describeExcess();
      if (anomaly === undefined) break;
      const waitedMs = world.nowMs() - startMs;
      if (waitedMs >= (failure === undefined ? loadWithinMs : NORMAL_WITHIN_MS)) {
        problem(`I23: ${waitedMs.toFixed(0)} ms after ${faultNames}, ${anomaly}`);
        break;
      }
      await this.#advance(POLL_MS);
    }
    this.#isRecovering = false;
  }

  #describeClientFailure(): string | undefined {
    const unhealthy = this.#liveClients.filter((client) => !client.isHealthy());
    if (unhealthy.length > 0)
      return `${unhealthy.length} clients have not recovered, such as ${unhealthy[0]!.path}`;
    return this.#writes.isSdkHealthy ? undefined : 'writes still fail';
  }

  async #advance(ms: number): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += POLL_MS) {
      await this.#cluster.world.run(POLL_MS, () => {
        for (const check of this.#checks) check.step();
      });
      const isRecovering = this.#isRecovering;
      this.#load.poll();
      this.#removals.poll(isRecovering);
      this.#writes.poll({ isRecovering, hasMemberFault: this.#activeMemberFaults > 0 });
    }
  }
}
