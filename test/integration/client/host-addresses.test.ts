/** Tests a client whose one endpoint is a host name with several addresses. */
import dns from 'node:dns';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

function resolveNamesTo(addresses) {
  const results = addresses.map((address) => ({ address, family: 4 }));
  const spy = vi
    .spyOn(dns, 'lookup')
    .mockImplementation((_name, _options, callback) => setImmediate(callback, null, results));
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

test('a member is found behind an address that hangs and one that refuses, and the first is released', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const port = Number(cluster.endpoints[0].split(':')[1]);
  const hung = createServer((socket) => socket.on('error', () => {}).resume());
  await once(hung.listen(port, '127.0.0.2'), 'listening');
  onTestFinished(() => void hung.close());
  const released = once(hung, 'connection').then(
    ([socket]) => new Promise((resolve) => socket.on('close', resolve)),
  );
  resolveNamesTo(['127.0.0.2', '127.0.0.3', '127.0.0.1']);
  const client = connect(`members.test:${port}`, { learnMembers: false });
  onTestFinished(() => client.close());
  expect(await client.get('/', { timeoutMs: 10_000 })).toMatchObject({ path: '/' });
  await released;
});
