/**
 * Tests client-side health checking with `grpc.health.v1`, for channels of two versions of grpc-js.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../../../../src/client/index.js';
import { installResolver } from '../../../../../src/client/integrations/grpc/index.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';
import { until } from '../../../../support/fault-injection/drill.js';
import {
  type Caller,
  createCaller,
  GRPC_JS_VERSIONS,
  type NamedServer,
  startServer,
} from '../../../../support/integrations/grpc/support.js';
import { WAIT_TIMEOUT_MS } from '../../../../support/runner/timeouts.js';

describe.each(GRPC_JS_VERSIONS)('with %s', (_name, grpc) => {
  let cluster: TestCluster;
  let client: Client;
  let caller: Caller;
  const servers: NamedServer[] = [];

  beforeEach(async () => {
    cluster = await startTestCluster({ members: 1 });
    client = cluster.connect();
    installResolver(client, { grpc, health: true });
    caller = createCaller(grpc, 'rollcall:///web');
  });

  afterEach(async () => {
    caller[Symbol.dispose]();
    await cluster.close();
    for (const server of servers.splice(0)) await server[Symbol.asyncDispose]();
  });

  async function serve(...args: Parameters<typeof startServer>): Promise<NamedServer> {
    const server = await startServer(...args);
    servers.push(server);
    await client.register('web', { address: '127.0.0.1', port: server.port }, { id: args[0] });
    return server;
  }

  async function waitForResponders(...names: readonly string[]): Promise<void> {
    await until(async () => {
      const callsByServer = await caller.countByServer(6).catch(() => ({}));
      return Object.keys(callsByServer).sort().join() === names.join();
    }, `responses come from ${names.join()}`);
  }

  test('an instance that reports NOT_SERVING receives no calls until it reports SERVING', async () => {
    const a = await serve('a', { health: 'SERVING' });
    await serve('b', { health: 'SERVING' });
    await waitForResponders('a', 'b');
    a.setHealth('NOT_SERVING');
    await waitForResponders('b');
    a.setHealth('SERVING');
    await waitForResponders('a', 'b');
  });

  test('a server that does not implement health checks is treated as SERVING', async () => {
    await serve('a', { health: 'NOT_SERVING' });
    await serve('b');
    await waitForResponders('b');
  });

  test('calls fail with an error that names the service when no instance is SERVING', async () => {
    await serve('a', { health: 'NOT_SERVING' });
    await until(async () => {
      const error = await caller.fetchServerName().catch((caught: unknown) => caught);
      return /\bweb\b.*\bSERVING\b/.test(String(error));
    }, 'calls are rejected');
  });

  test('health checking resumes when a server restarts on the same port', async () => {
    const a = await serve('a', { health: 'NOT_SERVING' });
    await serve('b', { health: 'SERVING' });
    await waitForResponders('b');
    a.crash();
    servers.push(await startServer('a', { port: a.port, health: 'SERVING' }));
    await waitForResponders('a', 'b');
  });

  test('the health check queries only the configured gRPC service name', async () => {
    installResolver(client, { grpc, scheme: 'named', health: { service: 'orders' } });
    await serve('a', { health: 'SERVING' });
    const namedServiceCaller = createCaller(grpc, 'named:///web');
    try {
      await until(async () => {
        const error = await namedServiceCaller.fetchServerName().catch((caught: unknown) => caught);
        return /\bSERVING\b/.test(String(error));
      }, 'a does not know orders');
    } finally {
      namedServiceCaller[Symbol.dispose]();
    }
    expect(await caller.fetchServerName({ timeoutMs: WAIT_TIMEOUT_MS })).toBe('a');
  });
});
