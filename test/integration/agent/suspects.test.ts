/** Tests that a failure of an agent, or of its checks' network, is treated like any other timeout. */
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { fileService, HOUR_MS, TestRegistry, ttlCheck } from '../../support/agent/registry.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const IDS = ['a', 'b', 'c'];
const ALL_SUSPECT = IDS.map((id) => `${id} UP suspect`);
const ALL_HEALTHY = IDS.map((id) => `${id} UP`);

let cluster: TestCluster;
let client: Client;

beforeEach(async () => {
  cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  client = cluster.connect();
});

async function read(): Promise<string[]> {
  const { instances } = await client.instances('web');
  return instances
    .map(({ id, state, suspect }) => `${id} ${state}${suspect ? ' suspect' : ''}`)
    .sort();
}

const poll = () => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 20 });

test('the instances of agents that were stopped are served as suspects', async () => {
  const start = (id: string, i: number) =>
    new TestRegistry(cluster.endpoints).start([fileService('web', [], { id })], {
      host: id,
      address: `10.0.0.${i + 1}`,
      sessionTimeoutMs: 2_000,
    });
  const agents = await Promise.all(IDS.map(start));
  await poll().toEqual(ALL_HEALTHY);
  await Promise.all(agents.map(({ registry }) => registry.close()));
  await poll().toEqual(ALL_SUSPECT);
});

test("checks that time out at an agent make suspects, as a member's do", async () => {
  const agent = await new TestRegistry(cluster.endpoints).start(
    IDS.map((id, i) => fileService('web', [ttlCheck(id)], { id, port: 80 + i })),
  );
  const report = (id: string) =>
    agent.instances.report(
      { service: 'web', id, checkId: id },
      { status: 'passing', output: '' },
      agent.caller(),
    );
  for (let round = 0; round < 2; round++) {
    await Promise.all(IDS.map(report));
    await poll().toEqual(ALL_HEALTHY);
    await agent.time.advance(HOUR_MS + 1);
    await poll().toEqual(ALL_SUSPECT);
  }
});

test('checks that time out in the SDK make suspects, and checks that fail do not', async () => {
  let probe: () => boolean | Promise<boolean> = () => true;
  const check = { id: 'db', probe: () => probe(), intervalMs: 100, timeoutMs: 100 };
  for (const [i, id] of IDS.entries())
    await client.register('web', { address: '10.0.0.1', port: 80 + i }, { id, checks: [check] });
  await poll().toEqual(ALL_HEALTHY);
  probe = () => new Promise(() => {});
  await poll().toEqual(ALL_SUSPECT);
  probe = () => false;
  await poll().toEqual(IDS.map((id) => `${id} DOWN`));
});
