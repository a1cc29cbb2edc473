/**
 * Tests instance ids that the SDK generates. Machines can share a host name, so a generated id must
 * neither prevent a server from registering nor displace another.
 */
import { hostname } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const DEFAULT_ID = `${hostname()}-8080`;
const endpointAt = (address: string) => ({ port: 8080, address });
const [A, B] = ['10.0.0.1', '10.0.0.2'];

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [firstClient, secondClient] = [cluster.connect(), cluster.connect()];
  const ids = async () => (await firstClient.instances('s')).instances.map(({ id }) => id);
  return { cluster, firstClient, secondClient, ids };
}

test.each([{ static: false }, { static: true }])(
  'a second machine with the same host name gets a different generated id (static: $static)',
  async (options) => {
    const { firstClient, secondClient, ids } = await setUp();
    const first = await firstClient.register('s', endpointAt(A), options);
    const second = await secondClient.register('s', endpointAt(B), options);
    expect([first.id, second.id]).toEqual([DEFAULT_ID, `${B}-8080`]);
    expect(await ids()).toEqual([DEFAULT_ID, `${B}-8080`]);
    expect(first.state).toBe('REGISTERED');
  },
);

test('a restarted server gets back its generated instance id and its sequence number in the instance list', async () => {
  const { cluster, firstClient, secondClient, ids } = await setUp();
  await firstClient.register('s', endpointAt(A));
  const previous = await secondClient.register('s', endpointAt(B));
  const restarted = await cluster.connect().register('s', endpointAt(B));
  expect(restarted.id).toBe(previous.id);
  expect(restarted.instance.sequence).toBe(previous.instance.sequence);
  await until(() => previous.state === 'REPLACED', 'the earlier registration is REPLACED');
  expect(await ids()).toEqual([DEFAULT_ID, previous.id]);
});

test('a server that was started twice by mistake waits for the second one to leave, and returns', async () => {
  const { firstClient, secondClient } = await setUp();
  const list = async () => (await firstClient.instances('s')).instances.map(({ tags }) => tags);
  const first = await firstClient.register('s', { ...endpointAt(A), tags: { start: '1' } });
  const second = await secondClient.register('s', { ...endpointAt(A), tags: { start: '2' } });
  await until(() => first.state === 'REPLACED', 'the first registration is REPLACED');
  await expect(first.set({ weight: 5 })).rejects.toEqual(errorWith('REPLACED'));
  expect([second.state, await list()]).toEqual(['REGISTERED', [{ start: '2' }]]);
  await second.close();
  await until(() => first.state === 'REGISTERED', 'the first registration returns');
  expect(await list()).toEqual([{ start: '1' }]);
});

test('a server whose generated id is taken over by another machine re-registers with the next candidate id', async () => {
  const { firstClient, secondClient, ids } = await setUp();
  const first = await firstClient.register('s', endpointAt(A));
  await secondClient.register('s', endpointAt(B), { takeover: true });
  await until(
    () => first.id === `${A}-8080` && first.state === 'REGISTERED',
    'it is registered under the next id',
  );
  expect(await ids()).toEqual([DEFAULT_ID, `${A}-8080`]);
  await first.close();
  expect(await ids()).toEqual([DEFAULT_ID]);
});

test('an explicit id that is in use is rejected, naming the current instance and its registration time', async () => {
  const { firstClient, secondClient, ids } = await setUp();
  await firstClient.register('s', endpointAt(A), { id: 'blue' });
  const attempt = secondClient.register('s', endpointAt(B), { id: 'blue' });
  await expect(attempt).rejects.toThrow(errorWith('ID_IN_USE', 's/blue', 'http://10.0.0.1:8080'));
  await expect(attempt).rejects.toThrow(/20\d\d-\S*Z/);
  expect(await ids()).toEqual(['blue']);
});

test.each([{}, { takeover: true }, { static: true }])(
  'servers with one port that a client registers at once are all listed, each under its own id (%j)',
  async (options) => {
    const { firstClient, ids } = await setUp();
    const addresses = Array.from({ length: 20 }, (_, i) => `10.0.0.${i + 1}`);
    const registrations = await Promise.all(
      addresses.map((address) => firstClient.register('s', endpointAt(address), options)),
    );
    const expected = [DEFAULT_ID, ...addresses.slice(1).map((address) => `${address}-8080`)];
    expect(registrations.map(({ id }) => id)).toEqual(expected);
    expect(await ids()).toEqual(expected);
  },
);

test.each([
  ['generated', {}],
  ['explicit', { id: DEFAULT_ID }],
])('a later server of the same client leaves the %s id of the first alone', async (_, options) => {
  const { firstClient, ids } = await setUp();
  const first = await firstClient.register('s', endpointAt(A), options);
  const second = await firstClient.register('s', endpointAt(B));
  expect([first.id, second.id]).toEqual([DEFAULT_ID, `${B}-8080`]);
  expect(await ids()).toEqual([DEFAULT_ID, `${B}-8080`]);
});

test('a server that has changed its address keeps its id when the client registers the old address', async () => {
  const { firstClient, ids } = await setUp();
  const first = await firstClient.register('s', endpointAt(A));
  await first.set({ address: B });
  await firstClient.register('s', endpointAt(A));
  expect(await ids()).toEqual([DEFAULT_ID, `${A}-8080`]);
});

test('a client uses the id of a closed registration again, and the same id in another service', async () => {
  const { firstClient } = await setUp();
  await (await firstClient.register('s', endpointAt(A))).close();
  expect((await firstClient.register('s', endpointAt(B))).id).toBe(DEFAULT_ID);
  expect((await firstClient.register('t', endpointAt(A))).id).toBe(DEFAULT_ID);
});

test('a client that registers one address and port twice replaces its first registration', async () => {
  const { firstClient, ids } = await setUp();
  const first = await firstClient.register('s', endpointAt(A));
  await firstClient.register('s', endpointAt(A));
  await until(() => first.state === 'REPLACED', 'the first registration is REPLACED');
  expect(await ids()).toEqual([DEFAULT_ID]);
});
