/** One member that the concurrent tests of a file share, each with a program of its own. */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, type TestContext, test } from 'vitest';
import type { InternalClient } from '../../../src/client/api/internal.js';
import { connect } from '../client/connect.js';
import { ProcessCluster } from '../clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { COMPILE_TIMEOUT_MS } from '../system/languages.js';
import { buildSdks, LANGUAGES, type Language } from './languages.js';
import { SdkProgram } from './program.js';

export interface Scenario {
  readonly program: SdkProgram;
  /** A client of the Node.js SDK, with which the test changes and observes the cluster. */
  readonly client: InternalClient;
  readonly endpoints: readonly string[];
  /** A service name and a path that no other test uses. */
  readonly service: string;
  readonly path: string;
  readonly context: TestContext;
}

/** Returns a function that defines a test for each language. The program must then exit cleanly. */
export function useSharedCluster() {
  let cluster: ProcessCluster;
  let client: InternalClient;
  let count = 0;
  beforeAll(async () => {
    await buildSdks();
    cluster = await ProcessCluster.create({ members: 1, onEnd: () => {} });
    await cluster.startAll();
    client = connect(cluster.endpoints);
  }, COMPILE_TIMEOUT_MS);
  afterAll(async () => {
    await client?.close();
    await cluster?.close();
  });
  return (title: string, run: (scenario: Scenario) => Promise<void>, except?: Language) => {
    for (const language of LANGUAGES.filter((it) => it !== except))
      test.concurrent(`${language}: ${title}`, async (context) => {
        const program = await SdkProgram.start(context, language, {
          endpoints: cluster.endpoints,
          timeoutMs: WAIT_TIMEOUT_MS,
        });
        const service = `${language}-${count++}`;
        await run({
          program,
          client,
          endpoints: cluster.endpoints,
          service,
          path: `/tests/${service}`,
          context,
        });
        await program.end();
      });
  };
}

/** Starts a server on loopback until the test ends, and returns its port. */
export async function listen(context: TestContext, handler: RequestListener | Server) {
  const server = typeof handler === 'function' ? createServer(handler) : handler;
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}
