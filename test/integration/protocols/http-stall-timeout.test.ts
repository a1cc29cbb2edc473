/** Tests that the idle timeout of an HTTP connection counts only the client's delays. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { SharedBudget } from '../../../src/common/admission/fair-share.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { serializePipelined } from '../../../src/protocols/http-common/request-limits.js';
import { SlowClientMonitor } from '../../../src/protocols/slow-clients.js';

test('a client that waits for its response stays connected, and one that stops sending does not', async () => {
  const handler = serializePipelined(
    ({ socket }, response) => {
      socket.setTimeout(50, () => setImmediate(() => response.end()));
    },
    new SlowClientMonitor(new SharedBudget(1), systemTime),
  );
  const server = createServer(handler).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const options = { host: '127.0.0.1', port: (server.address() as AddressInfo).port, agent: false };
  const [response] = await once(request(options).end(), 'response');
  expect(response.resume().statusCode).toBe(200);
  const upload = request({ ...options, method: 'PUT' });
  upload.write('x');
  await expect(once(upload, 'response')).rejects.toMatchObject({ code: 'ECONNRESET' });
});
