/**
 * Tests health check probes against real loopback servers, both well-behaved and faulty. A probe
 * must see what a new caller would see, give a reason when the server is unhealthy, and stop when
 * aborted, regardless of what the server does.
 */
import type { IncomingMessage } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { status as grpcStatus, Server, ServerCredentials } from '@grpc/grpc-js';
import { HealthImplementation } from 'grpc-health-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CheckAllowlist } from '../../../../src/common/health/allowlist.js';
import { runCheck } from '../../../../src/common/health/check-loop.js';
import {
  PROBE_BODY_BYTES_MAX,
  PROBE_OUTPUT_BYTES_MAX,
  PROBE_REDIRECTS_MAX,
} from '../../../../src/common/health/limits.js';
import {
  DEFAULT_PROBE_SETTINGS,
  type HttpTarget,
} from '../../../../src/common/health/probe-target.js';
import { createProbe } from '../../../../src/common/health/probes/probe.js';
import type { ProbePolicy } from '../../../../src/common/health/probes/probe-policy.js';
import type { ProbeTarget } from '../../../../src/common/model/health-check.js';
import { healthService } from '../../../../src/common/rpc/health-service.js';
import {
  createMemberPolicy,
  type Lookup,
} from '../../../../src/server/member/probes/member-policy.js';
import { mentioning } from '../../../support/assertions/errors.js';
import {
  findClosedPort,
  listen,
  startGrpcServer,
  startHttpServer,
  startUnresponsiveServer,
} from '../../../support/cli/check/servers.js';
import { BROKEN_RESPONSES, SLOPPY_RESPONSES } from '../../../support/health/sloppy-responses.js';
import { createAuthority } from '../../../support/security/certificates.js';

const HOST = '127.0.0.1';
const TIMED_OUT = { status: 'critical', output: 'no response within 100ms', timedOut: true };

const probe = (target: ProbeTarget, policy?: ProbePolicy, timeoutMs = 60_000) =>
  runCheck(createProbe(target, policy), timeoutMs, new AbortController().signal);

/** Returns the output of a probe that the server failed, or undefined if it passed. */
async function runProbe(target: ProbeTarget, policy?: ProbePolicy): Promise<string | undefined> {
  const { status, output, timedOut } = await probe(target, policy);
  expect([status === 'warning', timedOut]).toEqual([false, undefined]);
  return status === 'passing' ? undefined : output;
}

const probeAndAbort = (target: ProbeTarget) => probe(target, undefined, 100);

function httpTarget(port: number, overrides: Partial<HttpTarget> = {}): ProbeTarget {
  return { ...DEFAULT_PROBE_SETTINGS, kind: 'http', url: `http://${HOST}:${port}/`, ...overrides };
}

function grpcTarget(port: number, service = '') {
  return { kind: 'grpc', host: HOST, port, service, tls: false, tlsSkipVerify: false } as const;
}

/** Starts a server that records its requests, and redirects `/` if a redirect is given. */
async function startRecorder(redirect?: readonly [status: number, location: string]) {
  const requests: (Pick<IncomingMessage, 'method' | 'url' | 'headers'> & { body: string })[] = [];
  const port = await startHttpServer(async (request, response) => {
    const { method, url, headers } = request;
    requests.push({ method, url, headers, body: await text(request) });
    if (redirect && url === '/') response.writeHead(redirect[0], { location: redirect[1] });
    response.end();
  });
  return { port, requests };
}

async function bind(server: Server, credentials = ServerCredentials.createInsecure()) {
  onTestFinished(() => server.forceShutdown());
  return new Promise<number>((resolve, reject) =>
    server.bindAsync(`${HOST}:0`, credentials, (error, port) =>
      error ? reject(error) : resolve(port),
    ),
  );
}

describe('HTTP probe', () => {
  const target = httpTarget;

  it.each([200, 204, 299])('an HTTP probe treats status %i as healthy', async (status) => {
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    expect(await runProbe(target(port))).toBeUndefined();
  });

  it.each([301, 404, 500, 503])('an HTTP probe treats status %i as unhealthy', async (status) => {
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    expect(await runProbe(target(port))).toContain(String(status));
  });

  it('an HTTP probe does not follow redirects by default', async () => {
    const requestedPaths: string[] = [];
    const port = await startHttpServer((request, response) => {
      requestedPaths.push(request.url ?? '');
      response.writeHead(302, { location: '/well' }).end();
    });
    expect(await runProbe(target(port))).toContain('302');
    expect(requestedPaths).toEqual(['/']);
  });

  it('an HTTP probe stops reading an endless response body at the size limit', async () => {
    let writtenBytes = 0;
    let onClosed: () => void = () => {};
    const closed = new Promise<void>((resolve) => {
      onClosed = resolve;
    });
    const port = await startHttpServer((_, response) => {
      const chunk = Buffer.alloc(16 * 1024);
      const writeNextChunk = (): void => {
        if (response.destroyed) return;
        writtenBytes += chunk.length;
        // Node 24 may invoke the callback before any data is sent, so yield to the event loop
        // between writes.
        response.write(chunk, () => setImmediate(writeNextChunk));
      };
      response.once('close', () => onClosed());
      writeNextChunk();
    });
    expect(await runProbe(target(port))).toBeUndefined();
    await closed;
    // The margin allows for the additional data that the kernel's socket buffers accept.
    expect(writtenBytes).toBeLessThan(PROBE_BODY_BYTES_MAX + 16 * 1024 * 1024);
  });

  it('an HTTP probe reports "connection refused" for a closed port', async () => {
    expect(await runProbe(target(await findClosedPort()))).toMatchInlineSnapshot(
      `"connection refused"`,
    );
  });

  it('an HTTP probe fails when the server does not speak HTTP/1', async () => {
    const { port } = await startGrpcServer(undefined);
    expect(await runProbe(target(port))).toBeTypeOf('string');
  });

  it('an HTTP probe times out when the server does not respond', async () => {
    expect(await probeAndAbort(target(await startUnresponsiveServer()))).toEqual(TIMED_OUT);
  });

  it('an HTTP probe uses the status code as its result when the response body never ends', async () => {
    const controller = new AbortController();
    const port = await startHttpServer((_, response) => {
      response.writeHead(200).write('.', () => setTimeout(() => controller.abort(), 200));
    });
    expect(await createProbe(target(port))(controller.signal)).toMatchObject({ status: 'passing' });
    expect(controller.signal.aborted).toBe(true);
  });

  it.each([
    [503, 'database\n\x1b[2J unreachable\n', 'critical', '503: database [2J unreachable'],
    [503, '', 'critical', '503 Service Unavailable'],
    [429, 'slow down', 'warning', '429: slow down'],
    [200, 'details', 'passing', '200 OK'],
  ])('status %i with the body %j is %s with the output %j', async (code, body, status, output) => {
    const port = await startHttpServer((_, response) => response.writeHead(code).end(body));
    expect(await probe(target(port))).toEqual({ status, output });
  });

  it('an HTTP probe truncates a body of a megabyte visibly', async () => {
    const port = await startHttpServer((_, response) =>
      response.writeHead(500).end('€'.repeat(350_000)),
    );
    const output = (await runProbe(target(port)))!;
    expect(output).toMatch(/^500: €+ \.\.\. \(truncated\)$/);
    expect(Buffer.byteLength(output)).toBeLessThanOrEqual(PROBE_OUTPUT_BYTES_MAX);
  });

  it('an HTTP probe sends its method, headers and body, with the true content length', async () => {
    const { port, requests } = await startRecorder();
    const headers = { 'X-Key': ['a', 'b'], Host: ['web.example'], 'Content-Length': ['0'] };
    expect(await runProbe(target(port, { method: 'POST', headers, body: 'é' }))).toBeUndefined();
    expect(requests).toMatchObject([
      { method: 'POST', body: 'é', headers: { 'x-key': 'a, b', host: 'web.example' } },
    ]);
  });

  it('an HTTPS probe verifies the certificate unless tlsSkipVerify is set', async () => {
    const { certificate: cert, key } = createAuthority('ca').issue('web');
    let requests = 0;
    const server = createTlsServer({ cert, key }, (_, response) => response.end(`${++requests}`));
    const port = await listen(server);
    const url = `https://${HOST}:${port}/`;
    expect(await runProbe(target(port, { url }))).toContain('certificate');
    expect(await runProbe(target(port, { url, tlsSkipVerify: true }))).toBeUndefined();
    expect(requests).toBe(1);
  });
});

describe('HTTP responses that violate the protocol', () => {
  async function probeResponse(response: string) {
    const server = createServer((socket) =>
      socket.on('error', () => {}).once('data', () => socket.end(response)),
    );
    return runProbe(httpTarget(await listen(server)));
  }

  it.each(Object.keys(SLOPPY_RESPONSES))(
    'a response with %s passes, as in Consul',
    async (name) => {
      expect(await probeResponse(SLOPPY_RESPONSES[name]!)).toBeUndefined();
    },
  );

  it.each(Object.keys(BROKEN_RESPONSES))('a response with %s fails, as in Consul', async (name) => {
    expect(await probeResponse(BROKEN_RESPONSES[name]!)).toBeTypeOf('string');
  });
});

describe('HTTP redirects', () => {
  const POST = { followRedirects: true, method: 'POST', body: 'b', headers: { 'x-key': ['k'] } };

  it.each([
    [302, 'GET', ''],
    [307, 'POST', 'b'],
  ])('a %i to the same origin is followed with %s and the headers', async (code, method, body) => {
    const { port, requests } = await startRecorder([code, '/next']);
    expect(await runProbe(httpTarget(port, POST))).toBeUndefined();
    expect(requests[1]).toMatchObject({ url: '/next', method, body, headers: { 'x-key': 'k' } });
  });

  it('another origin receives neither the headers, the body nor the password', async () => {
    const other = await startRecorder();
    const { port, requests } = await startRecorder([307, `http://${HOST}:${other.port}/`]);
    await runProbe(httpTarget(port, { ...POST, url: `http://user:secret@${HOST}:${port}/` }));
    expect(requests[0]!.headers.authorization).toBe(`Basic ${btoa('user:secret')}`);
    expect(other.requests).toMatchObject([{ method: 'POST', body: '' }]);
    expect(other.requests[0]!.headers).not.toHaveProperty('authorization');
    expect(other.requests[0]!.headers).not.toHaveProperty('x-key');
  });

  it.each([
    ['the Host header', false],
    ["the Host header and the server's port", true],
  ])('a redirect to %s stays at the checked server', async (_, hasOwnPort) => {
    const host = `localhost:${await findClosedPort()}`;
    const port = await startHttpServer(({ url, headers }, response) => {
      const location = `http://${hasOwnPort ? `localhost:${port}` : host}/next?a`;
      if (url === '/') response.writeHead(301, { location }).end();
      else response.writeHead(500).end(`${headers.host}${url}`);
    });
    const target = httpTarget(port, { followRedirects: true, headers: { Host: [host] } });
    expect(await runProbe(target)).toBe(`500: ${host}/next?a`);
  });

  it('a redirect loop fails after the maximum number of redirects', async () => {
    const { port, requests } = await startRecorder([302, '/']);
    expect(await runProbe(httpTarget(port, POST))).toContain('redirects');
    expect(requests).toHaveLength(PROBE_REDIRECTS_MAX + 1);
  });

  it('a redirect to a URL that is not HTTP fails with its status', async () => {
    const { port } = await startRecorder([302, 'file:///etc/passwd']);
    expect(await runProbe(httpTarget(port, POST))).toBe('302 Found');
  });
});

describe('the probes of a member', () => {
  const lookup: Lookup = async (name) => [name === 'inside.test' ? HOST : '127.0.0.2'];
  const createPolicy = (ownerHost = '10.0.0.9', networks = HOST, resolve = lookup) =>
    createMemberPolicy(new CheckAllowlist(networks), resolve, ownerHost);

  it('no kind of probe connects to an address outside the allowlist', async () => {
    let connections = 0;
    const port = await listen(createTlsServer().on('connection', () => connections++));
    const tcpTarget = { kind: 'tcp', host: HOST, port } as const;
    for (const networks of ['10.0.0.0/8', ''])
      for (const target of [httpTarget(port), tcpTarget, grpcTarget(port)])
        expect(await runProbe(target, createPolicy('10.0.0.9', networks))).toEqual(
          mentioning(HOST, '--consul-checks'),
        );
    expect(connections).toBe(0);
  });

  it.each(['127.0.0.2', 'outside.test'])('a redirect to %s is not followed', async (host) => {
    const { port } = await startRecorder([302, `http://${host}:1/`]);
    const output = await runProbe(httpTarget(port, { followRedirects: true }), createPolicy());
    expect(output).toEqual(mentioning('127.0.0.2', '--consul-checks'));
  });

  it('a probe connects to the address that was allowed, and looks each redirect up again', async () => {
    const { port, requests } = await startRecorder([302, '/next']);
    const addresses = [HOST, '169.254.169.254'];
    const policy = createPolicy('10.0.0.9', '0.0.0.0/0', async () => [addresses.shift()!]);
    const target = httpTarget(port, { url: `http://inside.test:${port}/`, followRedirects: true });
    expect(await runProbe(target, policy)).toContain('169.254.169.254');
    expect(requests).toMatchObject([{ headers: { host: `inside.test:${port}` } }]);
  });

  it('a lookup that hangs counts against the timeout', async () => {
    const policy = createPolicy('10.0.0.9', HOST, () => new Promise(() => {}));
    expect(await probe({ kind: 'tcp', host: 'a.test', port: 1 }, policy, 100)).toEqual(TIMED_OUT);
  });

  it("the output quotes a body only if the final target is the owner's host", async () => {
    const port = await startHttpServer(({ url }, response) => {
      if (url === '/') response.writeHead(302, { location: `http://${HOST}:${port}/next` }).end();
      else response.writeHead(403, 'secret').end('secret');
    });
    const target = httpTarget(port, { url: `http://inside.test:${port}/`, followRedirects: true });
    expect(await runProbe(target, createPolicy(HOST))).toBe('403: secret');
    expect(await runProbe(target, createPolicy('inside.test'))).toBe('403 Forbidden');
  });

  it("the output quotes the details of a gRPC error only for the owner's host", async () => {
    const server = new Server();
    const error = { code: grpcStatus.INTERNAL, details: 'secret' };
    server.addService(healthService(), {
      Check: (_: unknown, respond: (error: object) => void) => respond(error),
    });
    const target = { ...grpcTarget(await bind(server)), host: 'inside.test' };
    expect(await runProbe(target, createPolicy(HOST))).toBe('INTERNAL: secret');
    expect(await runProbe(target, createPolicy())).toBe('INTERNAL');
  });
});

describe('TCP probe', () => {
  const target = (port: number): ProbeTarget => ({ kind: 'tcp', host: HOST, port });

  it('a TCP probe treats an accepted connection as healthy', async () => {
    expect(await runProbe(target(await startUnresponsiveServer()))).toBeUndefined();
  });

  it('a TCP probe reports "connection refused" for a closed port', async () => {
    expect(await runProbe(target(await findClosedPort()))).toMatchInlineSnapshot(
      `"connection refused"`,
    );
  });

  it('a TCP probe has no result when its signal is already aborted', async () => {
    const port = await startUnresponsiveServer();
    await expect(createProbe(target(port))(AbortSignal.abort('stopped'))).rejects.toBe('stopped');
  });
});

describe('gRPC probe', () => {
  const target = grpcTarget;

  it('a gRPC probe treats only the SERVING status as healthy', async () => {
    const health = new HealthImplementation({ '': 'SERVING', 'a.B': 'NOT_SERVING' });
    const { port } = await startGrpcServer(health);
    expect(await runProbe(target(port))).toBeUndefined();
    expect(await runProbe(target(port, 'a.B'))).toContain('NOT_SERVING');
    expect(await runProbe(target(port, 'a.C'))).toMatchInlineSnapshot(
      `"the server does not know this service"`,
    );
  });

  it('a gRPC probe reports that the server does not implement grpc.health.v1', async () => {
    const { port } = await startGrpcServer(undefined);
    expect(await runProbe(target(port))).toContain('grpc.health.v1');
  });

  it('a gRPC probe over TLS verifies the certificate unless tlsSkipVerify is set', async () => {
    const { certificate, key } = createAuthority('ca').issue('web');
    const keyPair = { cert_chain: Buffer.from(certificate), private_key: Buffer.from(key) };
    const server = new Server();
    new HealthImplementation({ '': 'SERVING' }).addToServer(server);
    const plain = target(await bind(server, ServerCredentials.createSsl(null, [keyPair])));
    expect(await runProbe(plain)).toBe('connection failed');
    expect(await runProbe({ ...plain, tls: true })).toBe('connection failed');
    expect(await runProbe({ ...plain, tls: true, tlsSkipVerify: true })).toBeUndefined();
  });

  it('a gRPC probe sees a recovered server immediately, without reconnect backoff', async () => {
    const port = await findClosedPort();
    for (let i = 0; i < 3; i++) expect(await runProbe(target(port))).toBe('connection refused');
    await startGrpcServer(new HealthImplementation({ '': 'SERVING' }), port);
    expect(await runProbe(target(port))).toBeUndefined();
  });

  it('a gRPC probe times out when the server does not respond', async () => {
    expect(await probeAndAbort(target(await startUnresponsiveServer()))).toEqual(TIMED_OUT);
  });
});
