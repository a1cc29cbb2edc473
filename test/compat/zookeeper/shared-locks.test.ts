/** Tests that the locks of kazoo and Curator exclude those of the SDK, with their default settings. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type Contender, runQueue, toContender } from '../../support/client/mixed-queue.js';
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
const KAZOO_PROGRAM = `${import.meta.dirname}/../../support/programs/zookeeper/kazoo_lock.py`;
/** The orders of joining: `s` is the SDK, and `z` the ZooKeeper library. */
const ORDERS = ['szszs', 'zszsz', 'szzsszs', 'zzssz'];

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
});
afterAll(() => cluster.close());

/** Returns the order in which the contenders held, for each recipe and order of joining. */
async function runQueues(name: string, command: readonly string[]): Promise<number[][]> {
  const program = new Program([...command, cluster.zookeeper], process.cwd());
  onTestFinished(() => program.kill());
  const clients = [cluster.connect(), cluster.connect()];
  const runOrder = (recipe: string, order: string) => {
    const path = `/${name}-${recipe}-${order}`;
    const start = (letter: string, index: number): Contender => {
      const client = clients[index % 2]!;
      if (letter === 's')
        return toContender(
          recipe === 'lock' ? client.lock(path).acquire() : client.election(path).campaign(''),
        );
      const id = `${path}-${index}`;
      program.writeLine(`${id} ${path}`);
      return {
        isHolding: () => program.lines.includes(`${id} holds`),
        release: () => program.writeLine(id),
      };
    };
    const starts = [...order].map((letter, index) => () => start(letter, index));
    return runQueue(clients[0]!, path, starts);
  };
  return Promise.all(
    ['lock', 'election'].flatMap((recipe) => ORDERS.map((order) => runOrder(recipe, order))),
  );
}

test('kazoo and the SDK hold a lock one at a time, in the order of joining', async (context) => {
  const hasKazoo = hasCommand(`${PYTHON} && ${PYTHON} -c 'import kazoo'`);
  skipIfMissing(context, hasKazoo ? undefined : 'not installed: kazoo, of python3-kazoo');
  for (const order of await runQueues('kazoo', [PYTHON, '-B', KAZOO_PROGRAM]))
    expect(order).toEqual(order.toSorted());
}, 120_000);

test('Curator and the SDK hold a lock one at a time, and every contender gets it', async (context) => {
  skipIfMissing(context, findMissingJavaTools());
  const { dir, remove } = compilePrograms();
  onTestFinished(remove);
  const command = ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath(dir), 'CuratorLock'];
  const lengths = (await runQueues('curator', command)).map(({ length }) => length);
  expect(lengths).toEqual([...ORDERS, ...ORDERS].map(({ length }) => length));
}, 120_000);
