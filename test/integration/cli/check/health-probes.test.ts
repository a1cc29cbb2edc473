/**
 * Tests health check probes against real loopback servers, both well-behaved and faulty. A probe
 * must see what a new caller would see, give a reason when the server is unhealthy, and stop when
 * aborted, regardless of what the server does.
 */
import { HealthImplementation } from 'grpc-health-check';
import { describe, expect, it } from 'vitest';
import { probe } from '../../../../src/cli/check/health-probes.js';
import type { CheckTarget } from '../../../../src/cli/option-parsers.js';
import { CHECK_BODY_BYTES_MAX } from '../../../../src/model/client-limits.js';
import {
  findClosedPort,
  startGrpcServer,
  startHttpServer,
  startUnresponsiveServer,
} from '../../../support/cli/check/servers.js';

const HOST = '127.0.0.1';
const neverAbortedSignal = (): AbortSignal => new AbortController().signal;

function runProbe(target: CheckTarget): Promise<string | undefined> {
  return probe(target, neverAbortedSignal());
}

/** Runs a probe and aborts it before the server responds. */
async function probeAndAbort(target: CheckTarget): Promise<string | undefined> {
  const timeoutSignal = AbortSignal.timeout(100);
  return probe(target, timeoutSignal);
}

describe('HTTP probe', () => {
  const target = (port: number): CheckTarget => ({ type: 'http', url: `http://${HOST}:${port}/` });

  it.each([200, 204, 299])('an HTTP probe treats status %i as healthy', async (status) => {
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    expect(await runProbe(target(port))).toBeUndefined();
  });

  it.each([301, 404, 500, 503])('an HTTP probe treats status %i as unhealthy', async (status) => {
    const port = await startHttpServer((_, response) => response.writeHead(status).end());
    expect(await runProbe(target(port))).toContain(String(status));
  });

  it('an HTTP probe does not follow redirects', async () => {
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
    expect(writtenBytes).toBeLessThan(CHECK_BODY_BYTES_MAX + 16 * 1024 * 1024);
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

  it('an HTTP probe fails when it is aborted before the server responds', async () => {
    expect(await probeAndAbort(target(await startUnresponsiveServer()))).toBeTypeOf('string');
  });

  it('an HTTP probe uses the status code as its result when the response body never ends', async () => {
    const controller = new AbortController();
    const port = await startHttpServer((_, response) => {
      response.writeHead(200).write('.', () => setTimeout(() => controller.abort(), 200));
    });
    expect(await probe(target(port), controller.signal)).toBeUndefined();
    expect(controller.signal.aborted).toBe(true);
  });
});

describe('TCP probe', () => {
  const target = (port: number): CheckTarget => ({ type: 'tcp', host: HOST, port });

  it('a TCP probe treats an accepted connection as healthy', async () => {
    expect(await runProbe(target(await startUnresponsiveServer()))).toBeUndefined();
  });

  it('a TCP probe reports "connection refused" for a closed port', async () => {
    expect(await runProbe(target(await findClosedPort()))).toMatchInlineSnapshot(
      `"connection refused"`,
    );
  });

  it('a TCP probe fails immediately when its signal is already aborted', async () => {
    const port = await startUnresponsiveServer();
    expect(await probe(target(port), AbortSignal.abort())).toMatchInlineSnapshot(`"aborted"`);
  });
});

describe('gRPC probe', () => {
  const target = (port: number, service = ''): CheckTarget => {
    return { type: 'grpc', host: HOST, port, service };
  };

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

  it('a gRPC probe sees a recovered server immediately, without reconnect backoff', async () => {
    const port = await findClosedPort();
    for (let i = 0; i < 3; i++) expect(await runProbe(target(port))).toMatchSnapshot();
    await startGrpcServer(new HealthImplementation({ '': 'SERVING' }), port);
    expect(await runProbe(target(port))).toBeUndefined();
  });

  it('a gRPC probe fails when it is aborted before the server responds', async () => {
    expect(await probeAndAbort(target(await startUnresponsiveServer()))).toBeTypeOf('string');
  });
});
