/** A cluster of one member in this process for a whole file, and what tests of served servers look at. */
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { Client, Instance } from '../../../../src/client/index.js';
import type {
  App,
  RunningServer,
  ServeOptions,
} from '../../../../src/integrations/servers/index.js';
import { serve } from '../../../../src/integrations/servers/index.js';
import { startTestCluster, type TestCluster } from '../../test-cluster.js';

/** No signals: the runner has its own. */
export const CALM: ServeOptions = { host: '127.0.0.1', signals: false, drainWaitMs: 50 };

export interface Stage {
  readonly cluster: TestCluster;
  readonly client: Client;
  /** Stopped with the test. */
  serve(service: string, app: App, options?: ServeOptions): Promise<RunningServer>;
  /** The one instance of the service, as the roll has it. */
  find(service: string): Promise<Instance | undefined>;
}

export function useStage(): Stage {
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
      const served = await serve(client, service, app, { ...CALM, ...options });
      onTestFinished(() => served.stop());
      return served;
    },
    async find(service) {
      return (await client.instances(service)).instances[0];
    },
  };
}

/** Resolves once the roll is followed, to what tells the states of the one instance until it leaves, and why it left. */
export async function follow(
  client: Client,
  service: string,
): Promise<() => Promise<readonly string[]>> {
  const events = client.watchInstances(service)[Symbol.asyncIterator]();
  await events.next();
  return async () => {
    const told: string[] = [];
    for (let next = await events.next(); !next.done; next = await events.next()) {
      const event = next.value;
      if (event.type === 'change') told.push(event.instance.state);
      if (event.type !== 'leave') continue;
      told.push(event.reason);
      await events.return?.();
    }
    return told;
  };
}
