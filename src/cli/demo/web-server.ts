/**
 * A demo web server, run as a separate process. It registers at startup; on SIGTERM it drains,
 * finishes its requests, deregisters and exits. Arguments: endpoints, ID and version. Version 8
 * deliberately fails one request in five.
 */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../client/index.js';
import { SILENT_LOGGER } from '../command-deps.js';
import { IS_WINDOWS } from '../windows.js';
import { clockMs, type ServerStep } from './server-lifecycle-message.js';

/**
 * If the server is stopped while registering, it waits this long for the registration, because
 * callers may already have been notified of it.
 */
const JOIN_MS_MAX = 2_000;

type ShutdownReason = 'sigterm' | 'orphaned';

const [endpoints, id, version = '7'] = process.argv.slice(2) as [string, string, string?];
let requests = 0;
const server = createServer((_request, response) => {
  if (version === '8' && ++requests % 5 === 0) response.statusCode = 500;
  response.end(`${id}\n`);
});
server.listen(0, '127.0.0.1');
await once(server, 'listening');
const { port } = server.address() as AddressInfo;

const client = connect(endpoints.split(','), { tls: false, logger: SILENT_LOGGER });
const target = { port, address: '127.0.0.1', protocol: 'http' };
const pendingRegistration = client.register('web', target, {
  id,
  tags: { version },
  signals: false,
  close: async () => {
    await once(server.close(), 'close');
    reportStep('leaving');
  },
});
let isShuttingDown = false;
process.once('SIGTERM', () => shutDown('sigterm'));
// See `SupervisedProcess.terminate`.
if (IS_WINDOWS) process.stdin.once('end', () => shutDown('sigterm')).resume();
process.once('disconnect', () => shutDown('orphaned'));
await pendingRegistration;
reportStep('joined');

function shutDown(reason: ShutdownReason): void {
  if (isShuttingDown) return;
  isShuttingDown = true;
  void deregisterAndClose(reason).finally(() => process.exit(0));
}

async function deregisterAndClose(reason: ShutdownReason): Promise<void> {
  const registration = await Promise.race([pendingRegistration, sleep(JOIN_MS_MAX)]);
  if (registration === undefined) return;
  reportStep(reason === 'sigterm' ? 'draining' : 'leaving');
  if (reason === 'sigterm') await registration.shutdown();
  await client.close();
}

function reportStep(step: ServerStep['step']): void {
  if (process.connected) process.send?.({ step, at: clockMs() } satisfies ServerStep);
}
