/**
 * Setup for tests of `serve`: a single-member in-process cluster shared by a whole test file, and
 * helpers to inspect the registered instance.
 */
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { Client, Instance } from '../../../../src/client/index.js';
import type {
  App,
  RunningServer,
  ServeOptions,
} from '../../../../src/client/integrations/servers/index.js';
import { serve } from '../../../../src/client/integrations/servers/index.js';
import { startTestCluster, type TestCluster } from '../../clusters/in-process.js';

/**
 * Default `serve` options for tests. Signal handling is off, because the test runner has its own.
 */
export const TEST_SERVE_OPTIONS: ServeOptions = {
  host: '127.0.0.1',
  signals: false,
  drainWaitMs: 50,
};

export interface ServeFixture {
  readonly cluster: TestCluster;
  readonly client: Client;
  /** Serves an app, and stops it when the test ends. */
  serve(service: string, app: App, options?: ServeOptions): Promise<RunningServer>;
  /** Returns the service's only registered instance, or undefined if there is none. */
  find(service: string): Promise<Instance | undefined>;
}

export function useServeFixture(): ServeFixture {
  let cluster: TestCluster;
  let client: Client;
  beforeAll(async () => {
    cluster = await startTestCluster({ members: 1 });
    client = cluster.connect();
  });
  afterAll(() => cluster.close());
  return {
    get cluster() {
      return cluster;
    },
    get client() {
      return client;
    },
    async serve(service, app, options = {}) {
      const runningServer = await serve(client, service, app, {
        ...TEST_SERVE_OPTIONS,
        ...options,
      });
      onTestFinished(() => runningServer.stop());
      return runningServer;
    },
    async find(service) {
      return (await client.instances(service)).instances[0];
    },
  };
}

/**
 * Starts watching a service with one instance. Resolves with a function that waits until the
 * instance leaves, and returns its state changes followed by the reason for leaving.
 */
export async function recordLifecycle(
  client: Client,
  service: string,
): Promise<() => Promise<readonly string[]>> {
  const events = client.watchInstances(service)[Symbol.asyncIterator]();
  await events.next();
  return async () => {
    const lifecycle: string[] = [];
    for (let next = await events.next(); !next.done; next = await events.next()) {
      const event = next.value;
      if (event.type === 'change') lifecycle.push(event.instance.state);
      if (event.type !== 'leave') continue;
      lifecycle.push(event.reason);
      await events.return?.();
    }
    return lifecycle;
  };
}
