/** Tests that `rollcall backup save` fetches the backup from any member that responds. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { fetchBackup } from '../../../src/cli/commands/backup/save.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('fetchBackup fails over to the next member when the first one hangs', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  // Simulates a hung process, for which the kernel still accepts connections.
  const hangingServer = createServer((socket) => void socket.on('error', () => {})).listen(
    0,
    '127.0.0.1',
  );
  onTestFinished(() => void hangingServer.close());
  await once(hangingServer, 'listening');
  const endpoints = [
    `127.0.0.1:${(hangingServer.address() as AddressInfo).port}`,
    ...cluster.endpoints,
  ];
  let bytes = 0;
  for await (const block of fetchBackup(endpoints, new AbortController().signal))
    bytes += block.length;
  expect(bytes).toBeGreaterThan(0);
});
