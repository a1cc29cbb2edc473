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
import { DEPARTURES_PER_SERVICE_MAX } from '../../../../src/model/limits.js';
import { until } from '../../../support/drill.js';
import { mentioning } from '../../../support/errors.js';
import { redact } from '../../../support/redact.js';
import { startTestCluster, type TestCluster } from '../../../support/test-cluster.js';

const MANY = 4 * DEPARTURES_PER_SERVICE_MAX;

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
  await comeAndGo('early', 1);
  await comeAndGo('m', MANY);
});

afterAll(() => cluster.close());

async function comeAndGo(prefix: string, many: number): Promise<void> {
  const server = cluster.connect();
  const ids = Array.from({ length: many }, (_, i) => `${prefix}${i}`);
  await Promise.all(ids.map((id) => server.register('web', { port: 80, zone: 'b' }, { id })));
  await server.close();
  await until(async () => (await client.instances('web')).instances.length === 0, 'all instances are deregistered');
}

const why = (id: string): Promise<InstanceDetails> =>
  fetchInstanceDetails(client, { service: 'web', id });

it('rollcall why uses the bulk change event for an instance whose departure record was evicted', async () => {
  const recorded = new Set((await client.admin.departures('web')).map(({ id }) => id));
  const ids = Array.from({ length: MANY }, (_, i) => `m${i}`).filter((id) => !recorded.has(id));
  expect(ids).toHaveLength(MANY - DEPARTURES_PER_SERVICE_MAX);
  for (const id of ['early0', ids[0]!, ids.at(-1)!]) {
    const facts = await why(id);
    expect(facts.departures).toEqual([]);
    expect(facts.bulkChange).toMatchObject({ type: 'left', names: [`web/${id}`] });
    const [gone, how, more] = describeWhy(facts, Date.now());
    expect(redact(gone!, { id })).toMatchSnapshot();
    expect(how).toEqual(mentioning('zone b', 'closed'));
    expect(more).toMatch(/`rollcall events --since \d+m`/);
  }
});

it('rollcall why uses no bulk change event for a recorded departure or an unknown instance', async () => {
  const [last] = await client.admin.departures('web');
  expect(await why(last!.id)).toMatchObject({
    departures: [{ id: last!.id }],
    bulkChange: undefined,
  });
  expect((await why('never')).bulkChange).toBeUndefined();
});
