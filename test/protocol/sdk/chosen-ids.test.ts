/**
 * Tests instance ids that the SDK generates. Machines can share a host name, so a generated id must
 * neither prevent a server from registering nor displace another.
 */
import { hostname } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../support/drill.js';
import { errorWith } from '../../support/errors.js';
import { startTestCluster } from '../../support/test-cluster.js';

const NAME = `${hostname()}-8080`;
const at = (address: string) => ({ port: 8080, address });
const [A, B] = ['10.0.0.1', '10.0.0.2'];

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [one, other] = [cluster.connect(), cluster.connect()];
  const ids = async () => (await one.instances('s')).instances.map(({ id }) => id);
  return { cluster, one, other, ids };
}

test.each([{ static: false }, { static: true }])(
  'a second machine with the same host name gets a different generated id (static: $static)',
  async (claim) => {
    const { one, other, ids } = await setUp();
    const first = await one.register('s', at(A), claim);
    const second = await other.register('s', at(B), claim);
    expect([first.id, second.id]).toEqual([NAME, `${B}-8080`]);
    expect(await ids()).toEqual([NAME, `${B}-8080`]);
    expect(first.state).toBe('REGISTERED');
  },
);

test('a restarted server reclaims its own generated id and position', async () => {
  const { cluster, one, other, ids } = await setUp();
  await one.register('s', at(A));
  const former = await other.register('s', at(B));
  const again = await cluster.connect().register('s', at(B));
  expect(again.id).toBe(former.id);
  expect(again.instance.sequence).toBe(former.instance.sequence);
  await until(() => former.state === 'REPLACED', 'the earlier registration is REPLACED');
  expect(await ids()).toEqual([NAME, former.id]);
});

test('a server whose generated id is taken over by another machine re-registers with the next candidate id', async () => {
  const { one, other, ids } = await setUp();
  const first = await one.register('s', at(A));
  await other.register('s', at(B), { takeover: true });
  await until(() => first.id === `${A}-8080` && first.state === 'REGISTERED', 'it is registered under the next id');
  expect(await ids()).toEqual([NAME, `${A}-8080`]);
  await first.close();
  expect(await ids()).toEqual([NAME]);
});

test('an explicit id that is in use is rejected, naming the current instance and its registration time', async () => {
  const { one, other, ids } = await setUp();
  await one.register('s', at(A), { id: 'blue' });
  const refused = other.register('s', at(B), { id: 'blue' });
  await expect(refused).rejects.toThrow(errorWith('ID_IN_USE', 's/blue', 'http://10.0.0.1:8080'));
  await expect(refused).rejects.toThrow(/20\d\d-\S*Z/);
  expect(await ids()).toEqual(['blue']);
});
