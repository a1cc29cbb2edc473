/** Tests the default probe against loopback servers that behave like those of other protocols. */
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server, createSecureServer } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { connect, createServer, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { runCheck } from '../../../../src/common/health/check-loop.js';
import { toDefaultProbe } from '../../../../src/common/health/default-probe.js';
import { GREETING_WAIT_MS } from '../../../../src/common/health/limits.js';
import { createDefaultProbe } from '../../../../src/common/health/probes/probe.js';
import { findClosedPort, listen, startGrpcServer } from '../../../support/cli/check/servers.js';
import { createAuthority } from '../../../support/security/certificates.js';

const PASSING = { status: 'passing' };
const TIMED_OUT = { status: 'critical', timedOut: true };
const REFUSED = { status: 'critical', connectFailed: true };
const SHORT_MS = 200;

/** Returns a function that runs the probe of one server. */
function createRunner(port: number, protocol = 'http') {
  const { target } = toDefaultProbe({ address: '127.0.0.1', port, protocol })!;
  const check = createDefaultProbe(target, {});
  return (timeoutMs = 60_000) => runCheck(check, timeoutMs, new AbortController().signal);
}

async function expectToPass(run: ReturnType<typeof createRunner>): Promise<void> {
  for (let i = 0; i < 3; i++) expect(await run()).toMatchObject(PASSING);
}

/** Like the kernel for a frozen process, it accepts connections and reads nothing. */
const startFrozenServer = () => listen(createServer({ pauseOnConnect: true }));

test('an HTTP server passes, and sees no request and no error', async () => {
  const events: string[] = [];
  const server = createHttpServer(({ url }) => events.push(`request ${url}`));
  server.on('clientError', ({ message }) => events.push(message));
  await expectToPass(createRunner(await listen(server)));
  expect(events).toEqual([]);
});

test.for(['http', 'https', 'grpc', 'grpcs'])('a frozen %s server times out', async (protocol) => {
  const run = createRunner(await startFrozenServer(), protocol);
  expect([await run(SHORT_MS), await run(SHORT_MS / 4)]).toMatchObject([TIMED_OUT, TIMED_OUT]);
});

/** A server that handles no connection while `isBusy`, and records what it then sees. */
async function startBusyServer(onEnd = (socket: Socket) => void socket.end()) {
  const events: string[] = [];
  const waiting: Socket[] = [];
  const handle = (socket: Socket) =>
    socket
      .on('data', (data) => events.push(`data ${data}`))
      .on('error', ({ message }) => events.push(message))
      .on('end', () => onEnd(socket))
      .resume();
  const state = { isBusy: false };
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (socket) =>
    state.isBusy ? waiting.push(socket) : handle(socket),
  );
  const resume = () => {
    state.isBusy = false;
    for (const socket of waiting.splice(0)) handle(socket);
  };
  return { port: await listen(server), state, events, waiting, resume };
}

test('a server that has opened its port passes once it handles connections', async () => {
  const { port, state, events, waiting, resume } = await startBusyServer();
  state.isBusy = true;
  const result = createRunner(port)();
  await expect.poll(() => waiting.length).toBe(1);
  expect(await Promise.race([result, 'pending'])).toBe('pending');
  resume();
  expect(await result).toMatchObject(PASSING);
  expect(events).toEqual([]);
});

test.for([
  ['http', TIMED_OUT, 2],
  ['tcp', PASSING, 1],
] as const)(
  'a busy %s server gets few connections, no bytes and no reset',
  async ([name, result, count]) => {
    const closed: Promise<unknown>[] = [];
    const { port, state, events, waiting, resume } = await startBusyServer((socket) => {
      closed.push(once(socket, 'close'));
      socket.write('late', () => socket.end('reply'));
    });
    const run = createRunner(port, name);
    expect(await run()).toMatchObject(PASSING);
    await expect.poll(() => closed.length).toBe(1);
    await closed[0];
    await new Promise((resolve) => setTimeout(resolve, SHORT_MS));
    state.isBusy = true;
    for (let i = 0; i < 3; i++) expect(await run(SHORT_MS)).toMatchObject(result);
    await expect.poll(() => waiting.length).toBe(count);
    resume();
    await expect.poll(() => closed.length).toBe(1 + count);
    await Promise.all(closed);
    await expectToPass(run);
    expect(events).toEqual([]);
  },
);

test('a closed port fails at once, and passes with its next server', async () => {
  const port = await findClosedPort();
  const run = createRunner(port);
  const output = `connection refused (the default probe of 127.0.0.1:${port})`;
  expect(await run()).toMatchObject({ ...REFUSED, output });
  await listen(createHttpServer(), port);
  await expectToPass(run);
});

test('a process that exits with the connection in its queue has not responded', async () => {
  let isExiting = false;
  const server = createServer((socket) => {
    if (!isExiting) return void socket.resume();
    server.close();
    socket.resetAndDestroy();
  });
  const run = createRunner(await listen(server));
  expect(await run()).toMatchObject(PASSING);
  isExiting = true;
  expect(await run()).toMatchObject(REFUSED);
});

test('a server that drops one connection, as in a reload, passes', async () => {
  const server = createHttpServer();
  const run = createRunner(await listen(server));
  await expectToPass(run);
  server.once('connection', (socket) => socket.destroy());
  await expectToPass(run);
});

test('a forwarder without a server behind it fails every time', async () => {
  const run = createRunner(await listen(createServer((socket) => socket.destroy())));
  expect([await run(), await run()]).toMatchObject([REFUSED, REFUSED]);
});

test('a forwarder without a server fails although the probe pauses while it waits for a greeting', async () => {
  // The connection ends during the pause, so the probe's timer and that end are both due after it.
  const forwarder = createServer((socket) =>
    setImmediate(() => {
      socket.destroy();
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, GREETING_WAIT_MS + 20);
    }),
  );
  expect(await createRunner(await listen(forwarder))()).toMatchObject(REFUSED);
});

const REACTIONS: Record<string, (socket: Socket) => void> = {
  'responds with an error': (socket) => socket.write('-ERR unknown command\r\n'),
  'closes the connection, like Redis and PostgreSQL': (socket) => socket.end(),
};

test.for(Object.keys(REACTIONS))('a server that %s passes, and gets no bytes', async (name) => {
  const { port, events } = await startBusyServer(REACTIONS[name]);
  await expectToPass(createRunner(port));
  expect(events).toEqual([]);
});

test('a server that resets every connection after its end passes', async () => {
  const { port } = await startBusyServer((socket) => socket.resetAndDestroy());
  await expectToPass(createRunner(port));
});

test('behind a forwarder that ignores the end of a connection, a server passes after one timeout, and no handler runs', async () => {
  const seen = { requests: 0, empty: 0 };
  const port = await listen(createHttpServer(() => seen.requests++));
  const forwarder = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('end', () => socket.bytesRead === 0 && seen.empty++);
    socket.once('data', (data) => {
      const upstream = connect(port, '127.0.0.1');
      upstream.pipe(socket);
      upstream.write(data);
    });
  });
  const run = createRunner(await listen(forwarder));
  expect(await run(2 * SHORT_MS)).toMatchObject(TIMED_OUT);
  await expectToPass(run);
  await expect.poll(() => seen).toEqual({ requests: 0, empty: 1 });
});

test('a server passes at once while a stuck worker has one of its connections', async () => {
  const { port, state, events, waiting } = await startBusyServer();
  const run = createRunner(port);
  await expectToPass(run);
  state.isBusy = true;
  const result = run();
  await expect.poll(() => waiting.length).toBe(1);
  state.isBusy = false;
  expect(await result).toMatchObject(PASSING);
  await expectToPass(run);
  expect(events).toEqual([]);
});

test('a server that ignores the end of a connection recovers from having closed one by chance', async () => {
  let isRestarting = true;
  const open = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    open.add(socket);
    socket.on('end', () => isRestarting && socket.end());
    socket.on('data', () => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
  });
  const run = createRunner(await listen(server));
  const restart = async () => {
    isRestarting = true;
    for (const socket of open) socket.end();
    await expectToPass(run);
    isRestarting = false;
  };
  await restart();
  for (let i = 0; i < 3; i++) expect(await run(SHORT_MS)).toMatchObject(TIMED_OUT);
  await expectToPass(run);
  // From now on, it passes without a timeout.
  await restart();
  await expectToPass(run);
});

test.for(['http', 'grpc'])('a forwarder that loses its %s server fails', async (protocol) => {
  let hasServer = true;
  const forwarder = createServer((socket) => {
    if (hasServer) socket.on('data', () => socket.write('frame'));
    else socket.destroy();
  });
  const run = createRunner(await listen(forwarder), protocol);
  await expectToPass(run);
  hasServer = false;
  await expect.poll(() => run()).toMatchObject(REFUSED);
  expect(await run()).toMatchObject(REFUSED);
});

test('a server that loads for longer than the timeout gets one invalid request', async () => {
  const { port, state, events, resume } = await startBusyServer();
  const run = createRunner(port);
  state.isBusy = true;
  for (let i = 0; i < 3; i++) expect(await run(SHORT_MS)).toMatchObject(TIMED_OUT);
  resume();
  await expectToPass(run);
  expect(events).toEqual(['data rollcall-check\r\n\r\n']);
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
  const run = createRunner(await listen(server), 'grpc');
  // The first run ends with the server's SETTINGS frame, as after a greeting.
  await run();
  await run();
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
