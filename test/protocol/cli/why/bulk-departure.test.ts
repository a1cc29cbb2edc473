/**
 * Tests that `rollcall why` can explain every instance after a mass departure: both the 200 that
 * left together and one that left before them.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  describeWhy,
  fetchInstanceDetails,
  type InstanceDetails,
} from '../../../../src/cli/commands/why.js';
import type { Client } from '../../../../src/client/index.js';
import { DEPARTURES_PER_SERVICE_MAX } from '../../../../src/common/model/limits.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { redact } from '../../../support/assertions/redact.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import { until } from '../../../support/fault-injection/drill.js';

const INSTANCE_COUNT = 4 * DEPARTURES_PER_SERVICE_MAX;

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
  await registerAndClose('early', 1);
  await registerAndClose('m', INSTANCE_COUNT);
});

afterAll(() => cluster.close());

async function registerAndClose(prefix: string, count: number): Promise<void> {
  const server = cluster.connect();
  const ids = Array.from({ length: count }, (_, i) => `${prefix}${i}`);
  await Promise.all(ids.map((id) => server.register('web', { port: 80, zone: 'b' }, { id })));
  await server.close();
  await until(
    async () => (await client.instances('web')).instances.length === 0,
    'all instances are deregistered',
  );
}

const readFacts = (id: string): Promise<InstanceDetails> =>
  fetchInstanceDetails(client, { service: 'web', id });

it('`rollcall why` falls back to the mass deregistration event for an instance whose own deregistration record was evicted', async () => {
  const recorded = new Set((await client.admin.departures('web')).map(({ id }) => id));
  const ids = Array.from({ length: INSTANCE_COUNT }, (_, i) => `m${i}`).filter(
    (id) => !recorded.has(id),
  );
  expect(ids).toHaveLength(INSTANCE_COUNT - DEPARTURES_PER_SERVICE_MAX);
  for (const id of ['early0', ids[0]!, ids.at(-1)!]) {
    const facts = await readFacts(id);
    expect(facts.departures).toEqual([]);
    expect(facts.bulkChange).toMatchObject({ type: 'left', names: [`web/${id}`] });
    const [summaryLine, causeLine, hintLine] = describeWhy(facts, Date.now());
    expect(redact(summaryLine!, { id })).toMatchSnapshot();
    expect(causeLine).toEqual(mentioning('zone b', 'closed'));
    expect(hintLine).toMatch(/`rollcall events --since \d+m`/);
  }
});

it('`rollcall why` cites no mass deregistration event for an instance that has its own record or never existed', async () => {
  const [last] = await client.admin.departures('web');
  expect(await readFacts(last!.id)).toMatchObject({
    departures: [{ id: last!.id }],
    bulkChange: undefined,
  });
  expect((await readFacts('never')).bulkChange).toBeUndefined();
});
