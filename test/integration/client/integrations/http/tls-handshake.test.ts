/** Tests that the connect timeout does not cover the TLS handshake of a busy server. */
import { once } from 'node:events';
import { get } from 'node:http';
import { createServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { createAgent, createFetch } from '../../../../../src/client/integrations/http/index.js';
import { CONNECT_TIMEOUT_MS } from '../../../../../src/common/model/client-limits.js';
import { HttpFixture } from '../../../../support/integrations/http/support.js';
import { createAuthority } from '../../../../support/security/certificates.js';

test('a request waits for a handshake that takes longer than the connect timeout', async () => {
  const authority = createAuthority('test authority');
  const { certificate: cert, key } = authority.issue('localhost');
  const ca = authority.certificate;
  const server = createServer({ cert, key }, (_, response) => response.end('ok'));
  const listener = createTcpServer({ pauseOnConnect: true }, (socket) =>
    setTimeout(() => server.emit('connection', socket), 2 * CONNECT_TIMEOUT_MS),
  );
  await once(listener.listen(0, 'localhost'), 'listening');
  onTestFinished(() => void listener.close());
  await using world = await HttpFixture.start();
  const { port } = listener.address() as AddressInfo;
  await world.register('busy', { address: 'localhost', port, protocol: 'https' });
  const serviceFetch = createFetch(world.discovery, { pool: { connect: { ca } } });
  const agent = createAgent(world.discovery, { ca });
  onTestFinished(() => agent.destroy());
  const results = await Promise.allSettled([
    serviceFetch('/').then((response) => response.text()),
    once(get('http://web/', { agent }), 'response').then(([response]) => text(response)),
  ]);
  expect(results).toMatchObject([{ value: 'ok' }, { value: 'ok' }]);
});
