/**
 * Runs one deterministic simulation. The seed determines the faults, timings and load. A phase with
 * all faults is followed by healing, after which the cluster must converge within bounded virtual
 * time.
 */
import { encodeBody } from '../../src/codec/command.js';
import { sliceHistoryForEra } from './checkers/eras.js';
import { checkHistory } from './checkers/index.js';
import { erasOf, STEP_CHECKS } from './checkers/steps.js';
import { FLEETS } from './clients/index.js';
import { clientNetOf } from './clients/net/client-net.js';
import { createClientFaults } from './clients/net/nemesis.js';
import { Cluster } from './cluster.js';
import { NEMESES } from './faults/index.js';
import type { Fleet, Nemesis, StepCheck } from './parts.js';
import { Population } from './population.js';
import type { SimMember } from './sim-member.js';
import { Standstills } from './standstills.js';
import { drawSwarm, type Swarm } from './swarm.js';
import { Trace, traceHistory } from './trace.js';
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

export interface RunOptions {
  readonly seed: number;
  readonly faultyMs: number;
  readonly healedMs: number;
}

/**
 * Default phase durations. The healed phase is long enough for elections, full session timeouts and
 * pending operations to complete.
 */
export const RUN = { faultyMs: 6_000, healedMs: 4_500 };
/**
 * Number of bootstrap attempts. It is high because links may be very lossy and slow from the start.
 */
const FOUNDING_TRIES = 100;
const FOUNDING_TRY_MS = 200;
/**
 * Time allowed for a leader to emerge after healing. It covers restarts, elections, and fetching a
 * snapshot from a leader that first has its own digest verified.
 */
const LED_WITHIN_MS = 6_000;
/**
 * Time allowed for a replacement: the dead member must be unreachable for long enough, then its
 * successor catches up as a learner and takes its place.
 */
const JOINED_WITHIN_MS = 10_000;
const CALM_MS = 1_500;
/** Extra time until the suspects held after an outage must have been unlisted. */
const HOLDS_MS = 2_000;
const STANDSTILLS_MS = 12_000;
/**
 * Maximum time without any cluster during a replacement, and maximum delay between the starts of
 * the new members.
 */
const GONE_MS_MAX = 4_000;
const APART_MS_MAX = 600;

export async function runSeed(options: RunOptions): Promise<RunResult> {
  return new Simulation(options).run();
}

class Simulation {
  readonly #options: RunOptions;
  readonly #swarm: Swarm;
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #fleets: readonly Fleet[];
  readonly #populations: readonly Population[];
  readonly #trace: StepCheck;
  /**
   * White-box checks of the current cluster. Like the nemeses, they are recreated when the cluster
   * is replaced.
   */
  #inside: readonly StepCheck[];
  #nemeses: readonly Nemesis[];

  constructor(options: RunOptions) {
    const world = new World(options.seed);
    const swarm = drawSwarm(world);
    const cluster = new Cluster(world, swarm);
    this.#options = options;
    this.#swarm = swarm;
    this.#world = world;
    this.#cluster = cluster;
    this.#fleets = FLEETS.map((create, i) => create(cluster, world.stream(`fleet ${i}`)));
    this.#populations = this.#fleets.flatMap((fleet) => {
      const terms = swarm.clients.get(fleet.name);
      return terms === undefined ? [] : [new Population(cluster, fleet, terms)];
    });
    this.#nemeses = this.#createNemeses('nemesis');
    this.#inside = STEP_CHECKS.map((create) => create(cluster));
    this.#trace = new Trace(cluster);
  }

  get #checks(): readonly StepCheck[] {
    return [this.#trace, ...this.#inside, ...this.#fleets.flatMap(({ checks }) => checks)];
  }

  #createNemeses(purpose: string): readonly Nemesis[] {
    // Disk faults and membership changes exclude each other, because the fault atlas assumes a
    // fixed set of members.
    const without = this.#swarm.changesMembers ? 'disk faults' : 'members';
    return NEMESES.filter(([name]) => name !== without).flatMap(
      ([name, create]) => create(this.#cluster, this.#world.stream(`${purpose} ${name}`)) ?? [],
    );
  }

  async run(): Promise<RunResult> {
    for (const member of this.#cluster.members) member.start();
    await this.#found();
    await this.#disturbed();
    if (this.#swarm.isReplaced) await this.#replaced();
    if (this.#swarm.standsStill) await this.#standStill();
    if (this.#swarm.leavesDead) this.#cluster.leaveDead(this.#world.stream('dead'));
    this.#cluster.heal();
    const healedAtMs = await this.#led();
    await this.#joined();
    await this.#pass(this.#options.healedMs);
    const programs = this.#populations.flatMap((population) => population.programs);
    for (const program of programs) program.drain();
    await this.#pass(CALM_MS + (this.#swarm.clients.has('outages') ? HOLDS_MS : 0));
    // Let in-flight messages reach the members.
    for (let i = 0; i < 40 && !this.#cluster.isLevel; i++) await this.#pass(20);
    this.#judge(healedAtMs);
    return this.#result();
  }

  /**
   * Runs the overload phase with all other faults healed, so that a writer that makes no progress
   * must be blocked by its own client.
   */
  async #standStill(): Promise<void> {
    this.#cluster.heal();
    await this.#led();
    await this.#pass(CALM_MS);
    this.#cluster.slowDown();
    const standstills = new Standstills(this.#cluster, this.#world.stream('standstills'));
    const stop = standstills.start();
    await this.#pass(STANDSTILLS_MS);
    stop();
  }

  /**
   * After the faults end, waits until no client is paused and a leader is ready, which must happen
   * soon. Returns that time, from which the cluster counts as healed.
   */
  async #led(): Promise<number> {
    const stillMs = clientNetOf(this.#cluster).stillUntilMs - this.#world.nowMs();
    if (stillMs > 0) await this.#pass(stillMs);
    const dueMs = this.#world.nowMs() + LED_WITHIN_MS;
    const isLed = () =>
      this.#cluster.standing.some(({ member }) => member?.core.raft.isReady === true);
    while (!isLed() && this.#world.nowMs() < dueMs) await this.#pass(20);
    if (!isLed()) this.#cluster.problem(`I21: no leader ${LED_WITHIN_MS} ms after healing`);
    return this.#world.nowMs();
  }

  /**
   * Waits until joining members have been admitted or correctly rejected, and removed members have
   * been notified.
   */
  async #joined(): Promise<void> {
    const dueMs = this.#world.nowMs() + JOINED_WITHIN_MS;
    const isJoined = () =>
      this.#cluster.standing.every(
        ({ id, isServing }) => isServing && !this.#cluster.roster.isRemoved(id),
      );
    while (!isJoined() && this.#world.nowMs() < dueMs) await this.#pass(50);
  }

  #judge(healedAtMs: number): void {
    const { problem, recorder } = this.#cluster;
    for (const check of this.#checks) check.final(healedAtMs);
    for (const { programs } of this.#populations)
      for (const program of programs) for (const text of program.problems()) problem(text);
    const eras = erasOf(this.#cluster);
    const all = recorder.history(eras.at(-1)!.truth, healedAtMs);
    traceHistory(this.#world, all);
    for (const era of eras)
      for (const { rule, text } of checkHistory(sliceHistoryForEra(era, all)))
        problem(`${rule}: ${text}`);
  }

  /**
   * Replaces the cluster with a new one at the same addresses while client network faults are
   * active, then runs the fault phase against it.
   */
  async #replaced(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#world.stream('successor')];
    cluster.replace(random.pick(['kill', 'power']));
    this.#nemeses = this.#createNemeses('successor');
    this.#inside = STEP_CHECKS.map((create) => create(cluster));
    const calm = createClientFaults(cluster, random)?.start();
    await this.#pass(random.below(GONE_MS_MAX));
    for (const member of cluster.members) {
      member.start();
      await this.#pass(random.below(APART_MS_MAX));
    }
    await this.#found();
    calm?.();
    await this.#disturbed();
  }

  /** Runs the client programs with all nemeses active. */
  async #disturbed(): Promise<void> {
    const stops = this.#populations.map((population) => population.start());
    for (const nemesis of this.#nemeses) stops.push(nemesis.start());
    await this.#pass(this.#options.faultyMs);
    for (const stop of stops) stop();
  }

  #pass(ms: number): Promise<void> {
    const checks = this.#checks;
    return this.#world.run(ms, () => {
      for (const check of checks) check.step();
    });
  }

  /** Waits for a leader, and creates the parent nodes that the clients need. */
  async #found(): Promise<void> {
    const paths = [...new Set(this.#fleets.flatMap(({ paths }) => paths))];
    for (let i = 0; i < FOUNDING_TRIES; i++) {
      const missing = paths.filter((path) => !this.#isEverywhere(path));
      if (missing.length === 0) return;
      const leader = this.#cluster.members.find(({ member }) => member?.core.raft.isReady);
      if (leader !== undefined) this.#create(leader, missing);
      await this.#pass(FOUNDING_TRY_MS);
    }
  }

  #isEverywhere(path: string): boolean {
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

  #result(): RunResult {
    const { traceHash, events, counts } = this.#world;
    const revisions = this.#cluster.standing.map(({ member }) => member?.core.tree.revision ?? 0);
    return {
      problems: this.#cluster.problems,
      traceHash,
      events,
      revision: Math.max(...revisions),
      operations: this.#cluster.recorder.operations,
      virtualMs: this.#world.nowMs(),
      counts,
    };
  }
}
