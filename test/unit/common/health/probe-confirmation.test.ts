/** Tests the probe runners of several members against one state machine, in virtual time. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { explainHealth } from '../../../../src/cli/explain-health.js';
import {
  type ProbeResult,
  ProbeRunner,
} from '../../../../src/server/member/probes/probe-runner.js';
import { TestTime } from '../../../support/client/test-time.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { Driver } from '../../../support/state/driver.js';
import {
  A,
  managed,
  readInstance,
  TARGET,
  TCP_PROBE,
  ttlCheck,
} from '../../../support/state/managed.js';

const NAMES = ['r1', 'r2', 'r3'];
const RESULTS = {
  passing: { status: 'passing', output: 'connected' },
  timeout: { status: 'critical', output: 'timed out', timedOut: true },
  refused: { status: 'critical', output: 'connection refused', connectFailed: true },
  forbidden: { status: 'critical', output: 'not allowed', connectFailed: true, isForbidden: true },
} as const satisfies Record<string, ProbeResult>;

/** What a member's probes return, or `dead` if the member does not run. */
type Route = keyof typeof RESULTS | 'dead';

class Cluster {
  readonly driver = new Driver();
  readonly #time = new TestTime();
  readonly #runners: readonly ProbeRunner[];
  #routes: readonly Route[] = NAMES.map(() => 'passing');
  /** The statuses that the check has had in the current phase, and the writes and probes in it. */
  phase = { statuses: new Set<string>(), writes: 0, probes: 0 };

  constructor(failuresBeforeCritical = 1) {
    const probe = { ...TCP_PROBE, failuresBeforeCritical };
    this.driver.execute(managed('a', { checks: [ttlCheck('c', { probe })] }));
    this.#runners = NAMES.map((name, i) => this.#createRunner(name, i));
    this.#notify();
  }

  get check() {
    return readInstance(this.driver)!.checks![0]!;
  }

  async run(routes: readonly Route[], ms = 5_000) {
    this.#routes = routes;
    this.phase = { statuses: new Set(), writes: 0, probes: 0 };
    await this.#time.advance(ms);
    return this.phase;
  }

  #createRunner(selfName: string, index: number): ProbeRunner {
    const listLive = () => NAMES.filter((_, i) => this.#routes[i] !== 'dead');
    return new ProbeRunner({
      time: this.#time,
      selfName,
      logger: { warn() {} },
      getMembers: listLive,
      canRecheck: () => true,
      probe: async () => {
        const route = this.#routes[index]!;
        if (route === 'dead') throw new Error('dead');
        this.phase.probes++;
        return RESULTS[route];
      },
      report: async (_, report) => {
        const body = { kind: 'reportCheck', ...TARGET, ...report } as const;
        const sender = { ...body, session: 0, epoch: 0, seq: 0, ackedSeq: 0, identities: [] };
        if (this.driver.tree.previewManaged(body, sender as never, 0).type !== 'changed')
          return undefined;
        this.driver.execute(body);
        this.phase.writes++;
        this.phase.statuses.add(this.check.status);
        this.#notify();
        return undefined;
      },
    });
  }

  #notify(): void {
    const { stat, extension } = this.driver.tree.get(A)!;
    const instance = { path: A, incarnation: stat.incarnation, extension: extension as never };
    for (const runner of this.#runners) runner.set(instance);
  }
}

const only = (index: number, route: Route, others: Route = 'passing') =>
  NAMES.map((_, i) => (i === index ? route : others));

test.each(['timeout', 'refused', 'forbidden'] as const)(
  'a check never fails because one member has the result %s',
  async (route) => {
    const cluster = new Cluster();
    for (const index of [0, 1, 2, 0, 1, 2]) {
      await cluster.run(only(0, 'passing'));
      expect((await cluster.run(only(index, route))).statuses).not.toContain('critical');
    }
  },
);

test('a member that may not probe the target does not confirm a failure', async () => {
  for (const [cut, forbidden] of [
    [0, 1],
    [1, 0],
    [0, 2],
    [2, 0],
    [1, 2],
    [2, 1],
  ] as const) {
    const routes = only(cut, 'timeout').with(forbidden, 'forbidden');
    expect((await new Cluster().run(routes)).statuses).not.toContain('critical');
  }
});

test('the second member confirms with its first probe, and `why` names the probers', async () => {
  const cluster = new Cluster(3);
  await cluster.run(only(0, 'passing'), 500);
  await cluster.run(only(0, 'timeout', 'timeout'), 2_000);
  expect(cluster.check.status).toBe('passing');
  await cluster.run(only(0, 'timeout', 'timeout'), 1_000);
  expect(cluster.check).toMatchObject({ status: 'critical', timedOut: true });
  expect(explainHealth(readInstance(cluster.driver)!, 0)).toContain(
    'Members run its check "c": r1 cannot reach it, r2 cannot reach it, r3 cannot reach it.',
  );
});

test('`why` does not call a target unreachable that refuses connections', async () => {
  const cluster = new Cluster();
  await cluster.run(only(0, 'refused', 'refused'));
  expect(explainHealth(readInstance(cluster.driver)!, 0).at(-1)).toContain('r1 failed to connect');
});

test('after any sequence of faults, a check passes exactly if a live member reaches it, and writes stop', async () => {
  const anyRoute = fc.constantFrom<Route>('passing', 'timeout', 'refused', 'forbidden', 'dead');
  const anyRoutes = fc
    .tuple(anyRoute, anyRoute, anyRoute)
    .filter((routes) => routes.some((route) => route !== 'dead'));
  await fc.assert(
    fc.property(fc.array(anyRoutes, { minLength: 1, maxLength: 5 }), async (phases) => {
      const cluster = new Cluster();
      for (const routes of phases) {
        await cluster.run(routes);
        const { writes, probes } = await cluster.run(routes, 3_000);
        expect([cluster.check.status, writes]).toEqual([
          routes.includes('passing') ? 'passing' : 'critical',
          0,
        ]);
        if (routes.every((route) => route === 'passing')) expect(probes).toBe(3);
      }
    }),
    { numRuns: propertyRuns(60) },
  );
});
