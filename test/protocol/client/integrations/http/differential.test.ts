/**
 * Differential test: a generated exchange gives the same bytes and events through each integration
 * and the proxy as with the plain client, also if its first attempt is refused.
 */
import http from 'node:http';
import * as fc from 'fast-check';
import { Agent } from 'undici';
import { expect, onTestFinished, test } from 'vitest';
import type { Discovery } from '../../../../../src/client/index.js';
import {
  createAgent,
  createDispatcher,
  createFetch,
} from '../../../../../src/client/integrations/http/index.js';
import { listen, startProxyFixture } from '../../../../support/agent/proxy.js';
import {
  createExchangeServer,
  type Driver,
  driveFetch,
  driveNodeHttp,
  driveUndici,
  exchangePlans,
  type Plan,
  Run,
} from '../../../../support/integrations/http/exchanges.js';
import { propertyRuns, sampleRows } from '../../../../support/runner/property-runs.js';

/** A port of 127.0.0.1 that refuses connections. */
const CLOSED_PORT = 2;
const SERVICE = 'http://web.rollcall';

interface Targets {
  readonly view: Discovery;
  readonly port: number;
  readonly proxyPort: number;
}

function own<T extends { destroy(): unknown }>(client: T): T {
  onTestFinished(async () => void (await client.destroy()));
  return client;
}

const toOrigin = (port: number) => `http://127.0.0.1:${port}`;
const drivePort = (port: number, headers = {}) =>
  driveNodeHttp({
    host: '127.0.0.1',
    port,
    headers,
    agent: own(new http.Agent({ keepAlive: true })),
  });

const CLIENTS: Record<string, (targets: Targets) => [control: Driver, subject: Driver]> = {
  createAgent: ({ view, port }) => [
    drivePort(port),
    driveNodeHttp({ host: 'web', agent: own(createAgent(view)) }),
  ],
  createDispatcher: ({ view, port }) => [
    driveUndici(own(new Agent()), toOrigin(port)),
    driveUndici(own(createDispatcher(view)), SERVICE),
  ],
  'fetch with createDispatcher': ({ view, port }) => [
    driveFetch(fetch, toOrigin(port), { dispatcher: own(new Agent()) }),
    driveFetch(fetch, SERVICE, { dispatcher: own(createDispatcher(view)) }),
  ],
  createFetch: ({ view, port }) => [
    driveFetch(fetch, toOrigin(port), { dispatcher: own(new Agent()) }),
    driveFetch(createFetch(view), SERVICE),
  ],
  'the proxy': ({ port, proxyPort }) => [
    drivePort(port),
    drivePort(proxyPort, { host: 'web.localhost' }),
  ],
};

const ROWS = Object.keys(CLIENTS).flatMap((name) =>
  ['refused', 'live'].map((first) => [name, first] as const),
);

test.each(sampleRows(ROWS, 2))(
  '%s behaves as the plain client if its first instance is %s',
  async (name, first) => {
    let run: Run;
    const fixture = await startProxyFixture();
    const port = await listen(createExchangeServer(() => run));
    await fixture.register('web', port, { id: 'live', basePath: 'base' });
    if (first === 'refused')
      await fixture.register('web', CLOSED_PORT, { id: first, basePath: 'other' });
    const view = fixture.client.discover('web', { balancing: { ejection: false, breaker: false } });
    await view.ready({ min: first === 'refused' ? 2 : 1 });
    const acquire = view.acquireOrWait.bind(view);
    view.acquireOrWait = (options, tried) => acquire({ ...options, prefer: first }, tried);
    const [control, subject] = CLIENTS[name]!({ view, port, proxyPort: fixture.port });

    const record = async (drive: Driver, plan: Plan) => {
      run = new Run(plan);
      const error = await drive(run).catch(({ name, code }) => ({ name, code }));
      await run.serverDone;
      return { client: run.client, server: run.server, error };
    };
    const property = fc.property(exchangePlans, async (plan) => {
      const expected = await record(control, plan);
      if (plan.ending === 'complete') expect(expected.error).toBeUndefined();
      expect(await record(subject, plan)).toEqual(expected);
    });
    await fc.assert(property, { numRuns: propertyRuns(120), includeErrorInReport: true });
    await expect
      .poll(() => view.describe().instances.filter(({ active }) => active > 0))
      .toEqual([]);
  },
);
