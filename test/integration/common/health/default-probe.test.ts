/** Tests the default probe against loopback servers that behave like those of other protocols. */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server, createSecureServer } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { createServer, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { runCheck } from '../../../../src/common/health/check-loop.js';
import { type ProbeMemory, toDefaultProbe } from '../../../../src/common/health/default-probe.js';
import { createDefaultProbe } from '../../../../src/common/health/probes/probe.js';
import { findClosedPort, listen, startGrpcServer } from '../../../support/cli/check/servers.js';
import { createAuthority } from '../../../support/security/certificates.js';

const PASSING = { status: 'passing' };
const TIMED_OUT = { status: 'critical', timedOut: true };
const REFUSED = { status: 'critical', connectFailed: true };
const SHORT_MS = 200;

/** Returns a function that runs the probe of one server. */
function createRunner(port: number, protocol = 'http', memory: ProbeMemory = {}) {
  const { target } = toDefaultProbe({ address: '127.0.0.1', port, protocol })!;
  const check = createDefaultProbe(target, memory);
  return (timeoutMs = 60_000) => runCheck(check, timeoutMs, new AbortController().signal);
}

async function expectToPass(run: ReturnType<typeof createRunner>): Promise<void> {
  for (let i = 0; i < 3; i++) expect(await run()).toMatchObject(PASSING);
}

/** Like the kernel for a frozen process, it accepts connections and reads nothing. */
const startFrozenServer = () => listen(createServer({ pauseOnConnect: true }));

test.for([200, 404, 503])(
  'status %i passes, and the application gets one request',
  async (code) => {
    const requests: string[] = [];
    const server = createHttpServer(({ method, url, headers }, response) => {
      requests.push(`${method} ${url} ${headers.host}`);
      response.writeHead(code).end();
    });
    server.on('clientError', ({ message }) => requests.push(message));
    const port = await listen(server);
    await expectToPass(createRunner(port));
    expect(requests).toEqual([`OPTIONS * 127.0.0.1:${port}`]);
  },
);

test.for(['http', 'https', 'grpc', 'grpcs'])('a frozen %s server times out', async (protocol) => {
  const run = createRunner(await startFrozenServer(), protocol);
  expect([await run(SHORT_MS), await run(SHORT_MS / 4)]).toMatchObject([TIMED_OUT, TIMED_OUT]);
});

test('a server that holds requests while it loads passes with its first response', async () => {
  const server = createHttpServer();
  const result = createRunner(await listen(server))();
  const [, response] = await once(server, 'request');
  expect(await Promise.race([result, 'pending'])).toBe('pending');
  response.end();
  expect(await result).toMatchObject(PASSING);
});

test('a closed port fails at once, and its next server gets a request again', async () => {
  const port = await findClosedPort();
  const run = createRunner(port, 'http', { server: 'known' });
  expect(await run()).toMatchObject({ ...REFUSED, output: 'connection refused' });
  let requests = 0;
  await listen(
    createHttpServer((_, response) => response.end(`${++requests}`)),
    port,
  );
  await expectToPass(run);
  expect(requests).toBe(1);
});

test('a process that exits with the connection in its queue has not responded', async () => {
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    server.close();
    socket.resetAndDestroy();
  });
  const run = createRunner(await listen(server), 'http', { server: 'known' });
  expect(await run()).toMatchObject(REFUSED);
});

test('a forwarder without a server behind it fails every time', async () => {
  const run = createRunner(await listen(createServer((socket) => socket.destroy())));
  expect([await run(), await run()]).toMatchObject([REFUSED, REFUSED]);
});

const REACTIONS: Record<string, (socket: Socket) => void> = {
  'responds with an error, like Redis': (socket) => socket.write('-ERR unknown command\r\n'),
  'closes the connection, like PostgreSQL': (socket) => socket.end(),
  'resets the connection': (socket) => socket.resetAndDestroy(),
};

test.for(Object.keys(REACTIONS))('a server that %s passes, and sees no attack', async (name) => {
  const received: string[] = [];
  const server = createServer((socket) =>
    socket.on('data', (data) => {
      received.push(String(data));
      REACTIONS[name]!(socket);
    }),
  );
  await expectToPass(createRunner(await listen(server)));
  expect(received).toEqual([expect.not.stringMatching(/^(host:|post)\s/im)]);
});

test('a server that reads and never responds passes after one timeout', async () => {
  const run = createRunner(await listen(createServer((socket) => socket.resume())));
  expect(await run(SHORT_MS)).toMatchObject(TIMED_OUT);
  await expectToPass(run);
});

test('a server that ignores the end of a connection passes by a request, and keeps no socket', async () => {
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    socket.on('data', () => socket.end('HTTP/1.0 200 OK\r\n\r\n')),
  );
  const run = createRunner(await listen(server), 'http', { server: 'known' });
  const first = once(server, 'connection');
  expect(await run()).toMatchObject(PASSING);
  const [socket] = await first;
  expect(await new Promise((resolve) => socket.write('late', resolve))).toBeInstanceOf(Error);
});

test.for([
  ['J\0\0\0\n8.4.0\0', 'http', 1],
  ['J\0\0\0\n8.4.0\0', 'mysql', 1],
  ['SSH-2.0-OpenSSH_10.0\r\n', 'tcp', 1],
  ['220 mail.invalid ESMTP\r\n', 'http', 3],
] as const)('the greeting %j under %s leads to %i connections', async ([text, protocol, count]) => {
  const seen = { connections: 0, bytes: 0 };
  const server = createServer((socket) => {
    seen.connections++;
    socket.on('data', ({ length }) => (seen.bytes += length)).write(text);
  });
  await expectToPass(createRunner(await listen(server), protocol));
  expect(seen).toEqual({ connections: count, bytes: 0 });
});

test('for another protocol, an open port passes and a closed one fails', async () => {
  expect(await createRunner(await startFrozenServer(), 'tcp')()).toMatchObject(PASSING);
  expect(await createRunner(await findClosedPort(), 'tcp')()).toMatchObject(REFUSED);
});

test.for(['grpc', 'http'])('a gRPC server without a health service passes as %s', async (name) => {
  await expectToPass(createRunner((await startGrpcServer(undefined)).port, name));
});

test('an HTTP/2 server gets a ping, and no stream or error', async () => {
  const events: string[] = [];
  const server = createHttp2Server().on('stream', () => events.push('stream'));
  server.on('sessionError', ({ message }) => events.push(message));
  server.on('session', (session) => session.on('ping', () => events.push('ping')));
  await createRunner(await listen(server), 'grpc', { server: 'known' })();
  await expect.poll(() => events).toEqual(['ping']);
});

test('a TLS server passes with any certificate, and sees no failed handshake', async () => {
  const { certificate: cert, key } = createAuthority('test').issue('other.invalid');
  const errors: Error[] = [];
  const https = createHttpsServer({ cert, key }, (_, response) => response.end());
  for (const [protocol, server] of Object.entries({
    https,
    grpcs: createSecureServer({ cert, key }),
  })) {
    server.on('tlsClientError', (error: Error) => errors.push(error));
    await expectToPass(createRunner(await listen(server), protocol));
  }
  expect(errors).toEqual([]);
});

test('a server passes if it demands a client certificate, or has the wrong protocol', async () => {
  const { certificate: cert, key } = createAuthority('test').issue('other.invalid');
  const mutual = await listen(createHttpsServer({ cert, key, requestCert: true }));
  await expectToPass(createRunner(mutual, 'https'));
  await expectToPass(createRunner(mutual, 'http'));
  await expectToPass(createRunner(await listen(createHttpServer()), 'https'));
});
