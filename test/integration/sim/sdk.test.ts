/**
 * Tests simulated applications that use the real SDK and gRPC adapter in virtual time: their calls
 * are fast while the cluster is healthy, and they survive the death of a leader. Each run is
 * validated by the simulator's consistency checkers, and one seed is run twice to check
 * determinism.
 */
import { expect, test } from 'vitest';
import { QUIET_MS_MAX } from '../../../src/common/model/stream-liveness.js';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { checkHistory } from '../../sim/checkers/index.js';
import { STEP_CHECKS, TRUTH_TAP } from '../../sim/checkers/steps.js';
import { KINDS, SdkFleet } from '../../sim/clients/sdk/index.js';
import { Machine } from '../../sim/clients/sdk/machine.js';
import type { SdkProgram } from '../../sim/clients/sdk/program.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import type { StepCheck } from '../../sim/interfaces.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const LINK = { minDelayMs: 0.2, meanMs: 0.4, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 };
const FAULT_FREE_CONFIG = {
  members: 3,
  tuning: DEFAULT_TUNING,
  raftLimits: RAFT_LIMITS_DEFAULT,
  diskDelayMsMax: 1,
  network: LINK,
  linksDiffer: false,
};

class FaultFreeRun {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly fleet: SdkFleet;
  readonly truth: ReturnType<typeof TRUTH_TAP>;
  readonly #stepChecks: readonly StepCheck[];
  programs: readonly SdkProgram[] = [];

  constructor(seed: number) {
    this.world = new World(seed);
    this.cluster = new SimulatedCluster(this.world, {
      ...drawSwarm(this.world),
      ...FAULT_FREE_CONFIG,
    });
    this.fleet = new SdkFleet(this.cluster);
    this.truth = TRUTH_TAP(this.cluster);
    this.#stepChecks = STEP_CHECKS.map((create) => create(this.cluster));
  }

  advance(ms: number): Promise<void> {
    return this.world.run(ms, () => {
      for (const check of this.#stepChecks) check.step();
    });
  }

  async start(): Promise<void> {
    const { world, cluster, fleet } = this;
    for (const member of cluster.members) member.start();
    await this.advance(1_500);
    const random = world.stream('founder');
    const setupMachine = new Machine({ cluster, name: 'founder', random, timeoutMs: 2_000 });
    const creates = fleet.paths.map((path) => setupMachine.client.create(path));
    await this.advance(500);
    await Promise.all(creates);
    this.programs = [...KINDS, ...KINDS].map((kind, i) =>
      fleet.createOfKind(kind, `c${i}`, { random: world.stream(`c${i}`), pauses: undefined }),
    );
    for (const program of this.programs) program.start();
  }

  /**
   * Lets the simulated client programs finish their work, runs the final consistency checks and
   * returns all violations.
   */
  async finish(): Promise<readonly string[]> {
    for (const program of this.programs) program.drain();
    await this.advance(QUIET_MS_MAX + 500);
    for (const check of [...this.#stepChecks, ...this.fleet.checks])
      check.final(this.world.nowMs() - 2_000);
    const violations = checkHistory(this.cluster.recorder.history(this.truth()));
    return [
      ...this.cluster.problems,
      ...this.programs.flatMap((program) => program.problems()),
      ...violations.map(({ rule, text }) => `${rule}: ${text}`),
    ];
  }

  /** The number of calls, the number that failed, and the duration of the slowest call. */
  get calls() {
    const { operations } = this.cluster.recorder.history(this.truth());
    const failed = operations.filter(({ result }) => result?.type === 'failure');
    const longestMs = Math.max(...operations.map(({ startMs, endMs = 1e9 }) => endMs - startMs));
    return { count: operations.length, failed: failed.length, longestMs };
  }
}

test('without faults, all simulated SDK programs succeed and no call takes 100 ms', async () => {
  const run = new FaultFreeRun(11);
  await run.start();
  await run.advance(6_000);
  const { count, failed, longestMs } = run.calls;
  expect(await run.finish()).toEqual([]);
  expect(count).toBeGreaterThan(50);
  expect(failed).toBe(0);
  expect(longestMs).toBeLessThan(100);
  expect(run.fleet.fence.grants).toBeGreaterThan(5);
});

test('all simulated SDK programs survive the death of the leader without violating a guarantee', async () => {
  const run = new FaultFreeRun(12);
  await run.start();
  await run.advance(1_500);
  const leader = run.cluster.members.find(({ member }) => member?.core.raft.role === 'leader')!;
  const callsBefore = run.calls.count;
  leader.stop('kill');
  await run.advance(1_000);
  leader.start();
  await run.advance(3_000);
  expect(await run.finish()).toEqual([]);
  expect(run.calls.count).toBeGreaterThan(callsBefore + 50);
});

test('two SDK simulations with the same seed produce identical traces', async () => {
  const hashes = [];
  for (let i = 0; i < 2; i++) {
    const run = new FaultFreeRun(13);
    await run.start();
    await run.advance(2_000);
    hashes.push([run.world.traceHash, run.world.events, run.calls.count]);
  }
  expect(hashes[0]).toEqual(hashes[1]);
});

test('a simulated rollout shifts users to the new version in steps, based on callers’ reports', async () => {
  const run = new FaultFreeRun(13);
  await run.start();
  await run.advance(12_000);
  expect(await run.finish()).toEqual([]);
  expect(run.fleet.responseCounts.size).toBeGreaterThan(3);
});
