/**
 * Setup for tests of registered servers: a single-member cluster shared by a whole test file, and
 * helpers to inspect the registered instance.
 */

import { once } from 'node:events';
import { Server } from 'node:net';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type {
  Client,
  Instance,
  RegisterOptions,
  Registration,
  RegistrationTarget,
} from '../../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../clusters/in-process.js';

export interface ServerFixture {
  readonly cluster: TestCluster;
  readonly client: Client;
  /** Registers a target without signals, and shuts it down when the test ends. Starts a server. */
  register(
    service: string,
    target: RegistrationTarget,
    options?: RegisterOptions,
  ): Promise<Registration>;
  /** Returns the service's only registered instance, or undefined if there is none. */
  find(service: string): Promise<Instance | undefined>;
}

export function useServerFixture(): ServerFixture {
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
    async register(service, target, options = {}) {
      if (target instanceof Server) {
        if (!target.listening) await once(target.listen(0, '127.0.0.1'), 'listening');
        onTestFinished(() => void target.close());
      }
      const registration = await client.register(service, target, { signals: false, ...options });
      onTestFinished(() => registration.shutdown());
      return registration;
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
