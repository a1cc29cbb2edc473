/**
 * One run from one seed: the seed draws the faults, the timings and the load; a phase with all faults is
 * followed by healing, after which the cluster must converge in bounded virtual time.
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

/** Long enough for elections, countdowns at full and whatever is open to come to an end after healing. */
export const RUN = { faultyMs: 6_000, healedMs: 4_500 };
/** Links may lose and clog much from the start. */
const FOUNDING_TRIES = 100;
const FOUNDING_TRY_MS = 200;
/** Starts, elections, and a state fetched from a leader that first lets its own be compared. */
const LED_WITHIN_MS = 6_000;
/** The dead one is silent for long enough, its successor learns, and takes its place. */
const JOINED_WITHIN_MS = 10_000;
const CALM_MS = 1_500;
/** Until the suspects that were held after an outage must be unlisted. */
const HOLDS_MS = 2_000;
const STANDSTILLS_MS = 12_000;
/** Where there was a cluster, there is none for so long at most; and its successor's members start so far apart. */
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
  /** Of the cluster that stands there now, as its faults are. */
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
    // Who knows what damaged disks still hold, counts on members that stay.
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
    // What is on its way to a member arrives.
    for (let i = 0; i < 40 && !this.#cluster.isLevel; i++) await this.#pass(20);
    this.#judge(healedAtMs);
    return this.#result();
  }

  /** Nothing else is wrong then: whoever writes nothing is held up by his own client. */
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

  /** Faults are over; all is well from when no client's machine stands still and somebody can lead again, which must be soon. */
  async #led(): Promise<number> {
    const stillMs = clientNetOf(this.#cluster).stillUntilMs - this.#world.nowMs();
    if (stillMs > 0) await this.#pass(stillMs);
    const dueMs = this.#world.nowMs() + LED_WITHIN_MS;
    const isLed = () =>
      this.#cluster.standing.some(({ member }) => member?.core.raft.isReady === true);
    while (!isLed() && this.#world.nowMs() < dueMs) await this.#pass(20);
    if (!isLed()) this.#cluster.problem(`I21: nobody leads ${LED_WITHIN_MS} ms after healing`);
    return this.#world.nowMs();
  }

  /** Newcomers are let in, or rightly turned away, and who was removed has heard of it. */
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

  /** Its clients find another cluster where theirs was, while their ways are disturbed; then all faults strike that. */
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

  /** All faults, and the programs at work. */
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

  /** A leader, and the parents that clients create below. */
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
