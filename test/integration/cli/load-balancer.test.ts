/** Tests the CLI's connections through a load balancer that also leads to a member that is down. */
import { once } from 'node:events';
import { type AddressInfo, createServer, connect as dial } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { fetchBackup } from '../../../src/cli/commands/backup/save.js';
import { parseHostPort } from '../../../src/common/lib/net/address.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

/** Returns the address of a load balancer that resets its first two connections. */
async function startLoadBalancer(): Promise<string> {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  let connections = 0;
  const server = createServer((socket) => {
    if (++connections <= 2) return void socket.resetAndDestroy();
    const member = dial(parseHostPort(cluster.endpoints[0]!)!);
    socket.on('error', () => member.destroy()).pipe(member);
    member.on('error', () => socket.destroy()).pipe(socket);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test.each(['services', 'status'] as const)(
  'a client with failFast tries a sole endpoint again for `%s`',
  async (method) => {
    await using client = connect(await startLoadBalancer(), { failFast: true });
    await expect(client[method]()).resolves.toBeDefined();
  },
);

test('a backup tries a sole endpoint again', async () => {
  let bytes = 0;
  for await (const block of fetchBackup([await startLoadBalancer()], new AbortController().signal))
    bytes += block.length;
  expect(bytes).toBeGreaterThan(0);
});
