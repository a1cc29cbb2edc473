/**
 * Runs one deterministic simulation. The seed determines the faults, timings and load. A phase with
 * all faults is followed by healing, after which the cluster must converge within bounded virtual
 * time.
 */
import { encodeBody } from '../../src/common/codec/command.js';
import { FIRST_VERSION } from '../../src/common/model/cluster-version.js';
import { QUIET_MS_MAX } from '../../src/common/model/stream-liveness.js';
import { sliceHistoryForEra } from './checkers/eras.js';
import { checkHistory } from './checkers/index.js';
import { listEras, STEP_CHECKS } from './checkers/steps.js';
import { CHECK_FLEETS, FLEETS, ROLLOUT_FLEETS } from './clients/index.js';
import { clientNetOf } from './clients/net/client-net.js';
import { createClientFaults } from './clients/net/nemesis.js';
import { SimulatedCluster } from './cluster.js';
import { NEMESES } from './faults/index.js';
import type { Fleet, Nemesis, StepCheck } from './interfaces.js';
import { runLostWrites } from './lost-writes.js';
import { OverloadScenario } from './overload.js';
import { Population } from './population.js';
import type { SimMember } from './sim-member.js';
import { StormSimulation } from './storm/simulation.js';
import { drawCheckSwarm, drawRolloutSwarm, drawSwarm, type Swarm } from './swarm.js';
import { Trace, traceHistory } from './trace.js';
import { upgradeDuring } from './upgrading.js';
import { World } from './world.js';

export interface RunResult {
  readonly problems: readonly string[];
  readonly traceHash: number;
  readonly events: number;
  readonly revision: number;
  readonly operations: number;
  readonly virtualMs: number;
  readonly counts: ReadonlyMap<string, number>;
}

/**
 * Selects other clients than the default ones. `checks`: managed instances with health checks.
 * `rollouts`: callers of split services, with enough time for a rollout to take several steps.
 * `storm`: a large fleet on members with limited CPU, with phases of its own. `lost-writes`:
 * disks that lose synced writes, with checks of their own. `operations`: deploys, faults and
 * commands, whose effects on calls are compared with a ground truth. `upgrade`: one of
 * `UPGRADED_SCENARIOS`, on a cluster that starts at the first cluster version and is upgraded.
 */
export type Scenario = 'checks' | 'rollouts' | 'storm' | 'lost-writes' | 'operations' | 'upgrade';

const UPGRADED_SCENARIOS = [undefined, 'checks', 'rollouts', 'operations'] as const;

export interface RunOptions {
  readonly seed: number;
  readonly scenario?: Scenario | undefined;
  readonly faultyMs: number;
  readonly healedMs: number;
  /** If true, a failing `operations` scenario is not shrunk. */
  readonly skipsShrinking?: boolean;
}

/**
 * Default phase durations. The healed phase is long enough for elections, full session timeouts and
 * pending operations to complete.
 */
export const RUN = { faultyMs: 6_000, healedMs: 4_500 };
/**
 * Number of bootstrap attempts. It is high because links may be very lossy and slow from the start.
 */
const BOOTSTRAP_TRIES = 100;
const BOOTSTRAP_TRY_MS = 200;
/**
 * Time allowed for a leader to emerge after healing. It covers restarts, elections, and fetching a
 * snapshot from a leader that first has its own digest verified.
 */
const LEADER_WITHIN_MS = 6_000;
/**
 * Time allowed for a replacement: the dead member must be unreachable for long enough, then its
 * successor catches up as a learner and takes its place.
 */
const JOINED_WITHIN_MS = 10_000;
const SETTLE_MS = 1_500;
/** Extra time until the suspects held after an outage must have been unlisted. */
const SUSPECT_HOLD_MS = 2_000;
/** Time within which every watch of an SDK client gets a bookmark, despite clock drift and delays. */
const BOOKMARK_WITHIN_MS = QUIET_MS_MAX + 1_000;
const LONG_SYNC_MS = 2_000;
/**
 * Number of syncs in sequence within which slow disks must commit an entry. It covers a split vote,
 * and the several syncs that a write needs when it starts one of the tiny simulated log segments.
 */
const COMMIT_WITHIN_SYNCS = 30;
/** Long enough for instances to time out, and shorter than their suspect timeouts. */
const RESIGNATION_PHASE_MS = 3_000;
const OVERLOAD_PHASE_MS = 12_000;
/** A rollout waits for 30 s after an instance has failed. The rest is time for its steps. */
const ROLLOUT_PHASE_MS = 35_000;
/**
 * Maximum time without any cluster during a replacement, and maximum delay between the starts of
 * the new members.
 */
const REPLACEMENT_GAP_MS_MAX = 4_000;
const START_STAGGER_MS_MAX = 600;

/** Returns the command that runs a seed again. */
export function formatReplayCommand(seed: number, scenario?: Scenario): string {
  const scenarioFlag = scenario === undefined ? '' : ` --scenario ${scenario}`;
  return `npm run simulate -- --seed ${seed}${scenarioFlag}`;
}

export function runSeed(options: RunOptions): Promise<RunResult> {
  if (options.scenario !== 'upgrade') return runSimulation(options, false);
  const scenario = UPGRADED_SCENARIOS[options.seed % UPGRADED_SCENARIOS.length];
  return runSimulation({ ...options, scenario }, true);
}

async function runSimulation(options: RunOptions, upgrades: boolean): Promise<RunResult> {
  if (options.scenario === 'operations') {
    // The other scenarios do not load the CLI, the agent and the protocol adapters.
    const { runGeneratedScenario } = await import('./scenario/run-seed.js');
    const { cluster, operations } = await runGeneratedScenario(
      options.seed,
      !options.skipsShrinking,
      upgrades,
    );
    return summarize(cluster, operations);
  }
  if (options.scenario === 'lost-writes') {
    const cluster = await runLostWrites(options.seed);
    return summarize(cluster, cluster.acknowledged.length);
  }
  const isStorm = options.scenario === 'storm';
  const cluster = await (isStorm
    ? new StormSimulation(options.seed)
    : new Simulation(options, upgrades)
  ).run();
  return summarize(cluster, cluster.recorder.operations);
}

function summarize(
  {
    world,
    activeMembers,
    problems,
  }: Pick<SimulatedCluster, 'world' | 'activeMembers' | 'problems'>,
  operations: number,
): RunResult {
  const { traceHash, events, counts } = world;
  const revisions = activeMembers.map(({ member }) => member?.core.tree.revision ?? 0);
  return {
    problems,
    traceHash,
    events,
    revision: Math.max(...revisions),
    operations,
    virtualMs: world.nowMs(),
    counts,
  };
}

function drawSetup(world: World, scenario: Scenario | undefined) {
  if (scenario === 'checks') return { swarm: drawCheckSwarm(world), fleets: CHECK_FLEETS };
  if (scenario === 'rollouts') return { swarm: drawRolloutSwarm(world), fleets: ROLLOUT_FLEETS };
  return { swarm: drawSwarm(world), fleets: FLEETS };
}

class Simulation {
  readonly #options: RunOptions;
  readonly #swarm: Swarm;
  readonly #world: World;
  readonly #cluster: SimulatedCluster;
  readonly #fleets: readonly Fleet[];
  readonly #populations: readonly Population[];
  readonly #trace: StepCheck;
  /**
   * White-box checks of the current cluster. Like the nemeses, they are recreated when the cluster
   * is replaced.
   */
  #whiteBoxChecks: readonly StepCheck[];
  #nemeses: readonly Nemesis[];

  constructor(options: RunOptions, upgrades: boolean) {
    const world = new World(options.seed);
    const { swarm: drawnSwarm, fleets } = drawSetup(world, options.scenario);
    const swarm = upgrades ? { ...drawnSwarm, initialVersion: FIRST_VERSION } : drawnSwarm;
    const cluster = new SimulatedCluster(world, swarm);
    this.#options = options;
    this.#swarm = swarm;
    this.#world = world;
    this.#cluster = cluster;
    this.#fleets = fleets.map((create, i) => create(cluster, world.stream(`fleet ${i}`)));
    this.#populations = this.#fleets.flatMap((fleet) => {
      const config = swarm.clients.get(fleet.name);
      return config === undefined ? [] : [new Population(cluster, fleet, config)];
    });
    this.#nemeses = this.#createNemeses('nemesis');
    this.#whiteBoxChecks = STEP_CHECKS.map((create) => create(cluster));
    this.#trace = new Trace(cluster);
  }

  get #checks(): readonly StepCheck[] {
    return [this.#trace, ...this.#whiteBoxChecks, ...this.#fleets.flatMap(({ checks }) => checks)];
  }

  #createNemeses(purpose: string): readonly Nemesis[] {
    // Disk faults and membership changes exclude each other, because the fault atlas assumes a
    // fixed set of members.
    const excluded = this.#swarm.changesMembers ? 'disk faults' : 'members';
    return NEMESES.filter(([name]) => name !== excluded).flatMap(
      ([name, create]) => create(this.#cluster, this.#world.stream(`${purpose} ${name}`)) ?? [],
    );
  }

  async run(): Promise<SimulatedCluster> {
    for (const member of this.#cluster.members) member.start();
    await this.#bootstrap();
    await this.#runFaultPhase();
    if (this.#swarm.isReplaced) await this.#runReplacementPhase();
    if (this.#swarm.hasResignationPhase) await this.#runResignationPhase();
    if (this.#swarm.hasSlowDiskPhase) await this.#runSlowDiskPhase();
    if (this.#swarm.hasOverloadPhase) await this.#runOverloadPhase();
    if (this.#swarm.leavesDead) this.#cluster.killMembersPermanently(this.#world.stream('dead'));
    this.#cluster.heal();
    const healedAtMs = await this.#waitForLeader();
    await this.#waitForJoins();
    await this.#advance(this.#options.healedMs);
    if (this.#options.scenario === 'rollouts') await this.#advance(ROLLOUT_PHASE_MS);
    const programs = this.#populations.flatMap((population) => population.programs);
    for (const program of programs) program.drain();
    const holdMs = this.#swarm.clients.has('outages') ? SUSPECT_HOLD_MS : 0;
    await this.#advance(Math.max(SETTLE_MS + holdMs, BOOKMARK_WITHIN_MS));
    // Let in-flight messages reach the members.
    for (let i = 0; i < 40 && !this.#cluster.isConverged; i++) await this.#advance(20);
    this.#runFinalChecks(healedAtMs);
    return this.#cluster;
  }

  /**
   * Ends the term of a stable leader, so that the last leader inherits suspects whose timeout has
   * partly elapsed (M5). Faults alone rarely cause this: instances time out only in a long term.
   */
  async #runResignationPhase(): Promise<void> {
    this.#cluster.heal();
    await this.#waitForLeader();
    await this.#advance(RESIGNATION_PHASE_MS);
    for (const { member } of this.#cluster.activeMembers) member?.core.raft.resign();
  }

  /**
   * Makes all disks slow, with all other faults healed. After one long sync, and possibly the loss
   * of the leadership, the cluster must commit a new entry (P4).
   */
  async #runSlowDiskPhase(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#world.stream('slow disk phase')];
    cluster.heal();
    await this.#waitForLeader();
    await this.#advance(SETTLE_MS);
    const syncMs = random.pick([260, 260, 1_000]);
    for (const sim of cluster.activeMembers) {
      sim.syncLatencyMs = syncMs;
      sim.stallDisk(LONG_SYNC_MS);
    }
    await this.#advance(LONG_SYNC_MS);
    const getCores = () => cluster.activeMembers.flatMap(({ member }) => member?.core ?? []);
    // A graceful restart that began before the faults ended may have stopped the only member.
    for (let i = 0; i < COMMIT_WITHIN_SYNCS && getCores().length === 0; i++)
      await this.#advance(syncMs);
    if (random.below(2) === 0) for (const { raft } of getCores()) raft.resign();
    for (const { parts } of getCores()) parts.digestMarkers.requestSoon();
    const lastIndex = Math.max(...getCores().map(({ raft }) => raft.lastIndex));
    const hasCommitted = () => getCores().some(({ raft }) => raft.commitIndex > lastIndex);
    // With the smallest replication window, a follower needs one sync for each entry that it lacks.
    const backlog = lastIndex - Math.min(...getCores().map(({ raft }) => raft.lastIndex));
    const dueMs = this.#world.nowMs() + LEADER_WITHIN_MS + (COMMIT_WITHIN_SYNCS + backlog) * syncMs;
    while (!hasCommitted() && this.#world.nowMs() < dueMs) await this.#advance(20);
    if (!hasCommitted()) cluster.problem(`P4: nothing is committed while syncs take ${syncMs} ms`);
    cluster.heal();
    await this.#advance(syncMs);
  }

  /**
   * Runs the overload phase with all other faults healed, so that a writer that makes no progress
   * must be blocked by its own client.
   */
  async #runOverloadPhase(): Promise<void> {
    this.#cluster.heal();
    await this.#waitForLeader();
    await this.#advance(SETTLE_MS);
    this.#cluster.slowDown();
    const overload = new OverloadScenario(this.#cluster, this.#world.stream('standstills'));
    const stop = overload.start();
    await this.#advance(OVERLOAD_PHASE_MS);
    stop();
  }

  /**
   * After the faults end, waits until no client is paused and a leader is ready, which must happen
   * soon. Returns that time, from which the cluster counts as healed.
   */
  async #waitForLeader(): Promise<number> {
    const remainingPauseMs = clientNetOf(this.#cluster).pausedUntilMs - this.#world.nowMs();
    if (remainingPauseMs > 0) await this.#advance(remainingPauseMs);
    const dueMs = this.#world.nowMs() + LEADER_WITHIN_MS;
    const hasLeader = () =>
      this.#cluster.activeMembers.some(({ member }) => member?.core.raft.isReady === true);
    while (!hasLeader() && this.#world.nowMs() < dueMs) await this.#advance(20);
    if (!hasLeader()) this.#cluster.problem(`I21: no leader ${LEADER_WITHIN_MS} ms after healing`);
    return this.#world.nowMs();
  }

  /**
   * Waits until joining members have been admitted or correctly rejected, and removed members have
   * been notified.
   */
  async #waitForJoins(): Promise<void> {
    const dueMs = this.#world.nowMs() + JOINED_WITHIN_MS;
    const isJoined = () =>
      this.#cluster.activeMembers.every(
        ({ id, isServing }) => isServing && !this.#cluster.roster.isRemoved(id),
      );
    while (!isJoined() && this.#world.nowMs() < dueMs) await this.#advance(50);
  }

  #runFinalChecks(healedAtMs: number): void {
    const { problem, recorder } = this.#cluster;
    for (const check of this.#checks) check.final(healedAtMs);
    for (const { programs } of this.#populations)
      for (const program of programs) for (const text of program.problems()) problem(text);
    if (this.#options.scenario === 'checks') return;
    const eras = listEras(this.#cluster);
    const fullHistory = recorder.history(eras.at(-1)!.truth, healedAtMs);
    traceHistory(this.#world, fullHistory);
    for (const era of eras)
      for (const { rule, text } of checkHistory(sliceHistoryForEra(era, fullHistory)))
        problem(`${rule}: ${text}`);
  }

  /**
   * Replaces the cluster with a new one at the same addresses while client network faults are
   * active, then runs the fault phase against it.
   */
  async #runReplacementPhase(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#world.stream('successor')];
    cluster.replace(random.pick(['kill', 'power']));
    this.#nemeses = this.#createNemeses('successor');
    this.#whiteBoxChecks = STEP_CHECKS.map((create) => create(cluster));
    const stopClientFaults = createClientFaults(cluster, random)?.start();
    await this.#advance(random.below(REPLACEMENT_GAP_MS_MAX));
    for (const member of cluster.members) {
      member.start();
      await this.#advance(random.below(START_STAGGER_MS_MAX));
    }
    await this.#bootstrap();
    stopClientFaults?.();
    await this.#runFaultPhase();
  }

  /** Runs the client programs with all nemeses active. */
  async #runFaultPhase(): Promise<void> {
    const stops = this.#populations.map((population) => population.start());
    for (const nemesis of this.#nemeses) stops.push(nemesis.start());
    if (this.#swarm.initialVersion !== undefined)
      upgradeDuring(this.#cluster, this.#options.faultyMs);
    await this.#advance(this.#options.faultyMs);
    for (const stop of stops) stop();
  }

  #advance(ms: number): Promise<void> {
    const checks = this.#checks;
    return this.#world.run(ms, () => {
      for (const check of checks) check.step();
    });
  }

  /** Waits for a leader, and creates the parent nodes that the clients need. */
  async #bootstrap(): Promise<void> {
    const paths = [...new Set(this.#fleets.flatMap(({ paths }) => paths))];
    for (let i = 0; i < BOOTSTRAP_TRIES; i++) {
      const missing = paths.filter((path) => !this.#existsOnAllMembers(path));
      if (missing.length === 0) return;
      const leader = this.#cluster.members.find(({ member }) => member?.core.raft.isReady);
      if (leader !== undefined) this.#create(leader, missing);
      await this.#advance(BOOTSTRAP_TRY_MS);
    }
  }

  #existsOnAllMembers(path: string): boolean {
    return this.#cluster.members.every(({ member }) => member?.core.tree.get(path) !== undefined);
  }

  #create(leader: SimMember, paths: readonly string[]): void {
    const create = { kind: 'create', nodeKind: 'persistent', sequential: false } as const;
    const rest = { data: new Uint8Array(0), ttlMs: 0, acl: [] };
    const write = { type: 'write', timeoutMs: 1_000, kind: 'create', seq: 0 } as const;
    const requests = paths.map((path, i) => {
      const body = encodeBody({ ...create, ...rest, path });
      return { ...write, id: i + 1, body };
    });
    const connection = leader.connect({ deliver: () => {}, unsentBytes: () => 0 });
    connection.use((attachment) => attachment.submit(requests));
  }
}
