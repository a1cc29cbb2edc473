/**
 * Tests health check probes against real loopback servers, both well-behaved and faulty. A probe
 * must see what a new caller would see, give a reason when the server is unhealthy, and stop when
 * aborted, regardless of what the server does.
 */
import { HealthImplementation } from 'grpc-health-check';
import { describe, expect, it } from 'vitest';
import { probe } from '../../../../src/cli/check/probe.js';
import type { CheckTarget } from '../../../../src/cli/parse.js';
import { CHECK_BODY_BYTES_MAX } from '../../../../src/model/client-limits.js';
import {
  findClosedPort,
  startGrpcServer,
  startHttpServer,
  startUnresponsiveServer,
} from '../../../support/cli/check/servers.js';

const HOST = '127.0.0.1';
const patient = (): AbortSignal => new AbortController().signal;

function ask(target: CheckTarget): Promise<string | undefined> {
  return probe(target, patient());
}

/** Runs a probe and aborts it before the server responds. */
async function askAndStop(target: CheckTarget): Promise<string | undefined> {
  const limit = AbortSignal.timeout(100);
  return probe(target, limit);
}

describe('http', () => {
  const target = (port: number): CheckTarget => ({ type: 'http', url: `http://${HOST}:${port}/` });

  it.each([200, 204, 299])('takes %i for well', async (status) => {
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    expect(await ask(target(port))).toBeUndefined();
  });

  it.each([301, 404, 500, 503])('takes %i for unwell', async (status) => {
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    expect(await ask(target(port))).toContain(String(status));
  });

  it('follows no redirect', async () => {
    const asked: string[] = [];
    const port = await startHttpServer((request, response) => {
      asked.push(request.url ?? '');
      response.writeHead(302, { location: '/well' }).end();
    });
    expect(await ask(target(port))).toContain('302');
    expect(asked).toEqual(['/']);
  });

  it('reads a body no further than a bound', async () => {
    let written = 0;
    let onGone: () => void = () => {};
    const gone = new Promise<void>((resolve) => {
      onGone = resolve;
    });
    const port = await startHttpServer((_, response) => {
      const chunk = Buffer.alloc(16 * 1024);
      const more = (): void => {
        if (response.destroyed) return;
        written += chunk.length;
        // Node 24 may invoke the callback before any data is sent, so yield to the event loop
        // between writes.
        response.write(chunk, () => setImmediate(more));
      };
      response.once('close', () => onGone());
      more();
    });
    expect(await ask(target(port))).toBeUndefined();
    await gone;
    // The margin allows for the additional data that the kernel's socket buffers accept.
    expect(written).toBeLessThan(CHECK_BODY_BYTES_MAX + 16 * 1024 * 1024);
  });

  it('says that nobody listens', async () => {
    expect(await ask(target(await findClosedPort()))).toMatchInlineSnapshot(`"connection refused"`);
  });

  it('says that what listens speaks no HTTP', async () => {
    const { port } = await startGrpcServer(undefined);
    expect(await ask(target(port))).toBeTypeOf('string');
  });

  it('ends without an answer when told to', async () => {
    expect(await askAndStop(target(await startUnresponsiveServer()))).toBeTypeOf('string');
  });

  it('takes the status for the answer when the body never ends', async () => {
    const limit = new AbortController();
    const port = await startHttpServer((_, response) => {
      response.writeHead(200).write('.', () => setTimeout(() => limit.abort(), 200));
    });
    expect(await probe(target(port), limit.signal)).toBeUndefined();
    expect(limit.signal.aborted).toBe(true);
  });
});

describe('tcp', () => {
  const target = (port: number): CheckTarget => ({ type: 'tcp', host: HOST, port });

  it('takes a connection for well', async () => {
    expect(await ask(target(await startUnresponsiveServer()))).toBeUndefined();
  });

  it('says that nobody listens', async () => {
    expect(await ask(target(await findClosedPort()))).toMatchInlineSnapshot(`"connection refused"`);
  });

  it('ends at once when it was told to before', async () => {
    const port = await startUnresponsiveServer();
    expect(await probe(target(port), AbortSignal.abort())).toMatchInlineSnapshot(`"given up"`);
  });
});

describe('grpc', () => {
  const target = (port: number, service = ''): CheckTarget => {
    return { type: 'grpc', host: HOST, port, service };
  };

  it('takes SERVING for well, and only that', async () => {
    const health = new HealthImplementation({ '': 'SERVING', 'a.B': 'NOT_SERVING' });
    const { port } = await startGrpcServer(health);
    expect(await ask(target(port))).toBeUndefined();
    expect(await ask(target(port, 'a.B'))).toContain('NOT_SERVING');
    expect(await ask(target(port, 'a.C'))).toMatchInlineSnapshot(
      `"the server does not know this service"`,
    );
  });

  it('says that a server has no health service', async () => {
    const { port } = await startGrpcServer(undefined);
    expect(await ask(target(port))).toContain('grpc.health.v1');
  });

  it('sees a server that came back at once: no backoff outlives the outage', async () => {
    const port = await findClosedPort();
    for (let i = 0; i < 3; i++) expect(await ask(target(port))).toMatchSnapshot();
    await startGrpcServer(new HealthImplementation({ '': 'SERVING' }), port);
    expect(await ask(target(port))).toBeUndefined();
  });

  it('ends without an answer when told to', async () => {
    expect(await askAndStop(target(await startUnresponsiveServer()))).toBeTypeOf('string');
  });
});
