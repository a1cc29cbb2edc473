/** Tests that the holders that Rollcall lists for kazoo's and Curator's recipes are the real ones. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand, Program } from '../../support/system/languages.js';
import {
  classPath,
  compilePrograms,
  FAST_STARTUP_FLAGS,
  findMissingJavaTools,
} from '../../support/zookeeper/java.js';

const PYTHON = '/usr/bin/python3';
const KAZOO_PROGRAM = `${import.meta.dirname}/../../support/programs/zookeeper/kazoo_recipes.py`;
const POLL = { timeout: 30_000 };

/** The kind of a queue, the number of its holders, and the recipes of its contenders. */
type Scenario = readonly [string, number, ...string[]];
const SCENARIOS: readonly Scenario[] = [
  ['lock', 2, 'read', 'read', 'write', 'read'],
  ['lock', 1, 'write', 'read'],
  ['semaphore', 2, 'semaphore', 'semaphore', 'semaphore', 'semaphore'],
];

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
});
afterAll(() => cluster.close());

async function checkScenarios(library: string, command: string[], scenarios: readonly Scenario[]) {
  const program = new Program([...command, cluster.zookeeper], process.cwd());
  onTestFinished(() => program.kill());
  const { admin } = cluster.connect();
  for (const [n, [kind, holderCount, ...recipes]] of scenarios.entries()) {
    const path = `/${library}/${n}`;
    const read = async () => (await admin.queues({ path: `/${library}` })).queues.slice(n);
    for (const [i, recipe] of recipes.entries()) {
      program.writeLine(`${n}-${i} ${recipe} ${path}`);
      if (i < holderCount)
        await expect.poll(() => program.lines, POLL).toContain(`${n}-${i} holds`);
      const counts = { holderCount: Math.min(i + 1, holderCount) };
      await expect
        .poll(read, POLL)
        .toMatchObject([{ path, kind, ...counts, waiterCount: i + 1 - counts.holderCount }]);
    }
    const holders = (await read())[0]!.contenders.filter(({ state }) => state !== 'waiting');
    expect(holders.map(({ value, host }) => `${value} holds on ${host}`)).toEqual(
      program.lines.filter((it) => it.startsWith(`${n}-`)).map((it) => `${it} on 127.0.0.1`),
    );
  }
}

test("kazoo's read-write lock and semaphore are listed with their holders", async (context) => {
  const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
  skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo, of python3-kazoo');
  await checkScenarios('kazoo', [PYTHON, '-B', KAZOO_PROGRAM], SCENARIOS);
}, 120_000);

test("Curator's read-write lock, semaphore and latch are listed with their holders", async (context) => {
  skipIfMissing(context, findMissingJavaTools());
  const { dir, remove } = compilePrograms();
  onTestFinished(remove);
  const command = ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath(dir), 'CuratorContenders'];
  await checkScenarios('curator', command, [...SCENARIOS, ['election', 1, 'latch', 'latch']]);
}, 120_000);
