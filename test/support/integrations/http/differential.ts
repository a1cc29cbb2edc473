/** The body of the differential test: each integration beside the plain client that it extends. */
import http from 'node:http';
import https from 'node:https';
import * as fc from 'fast-check';
import { Agent } from 'undici';
import { expect } from 'vitest';
import type { Discovery } from '../../../../src/client/index.js';
import {
  createAgent,
  createDispatcher,
  createFetch,
} from '../../../../src/client/integrations/http/index.js';
import { listen, startProxyFixture } from '../../agent/proxy.js';
import {
  createExchangeServer,
  type Driver,
  driveFetch,
  driveNodeHttp,
  driveUndici,
  exchangePlans,
  type Plan,
  Run,
} from './exchanges.js';
import { own } from './http2.js';

/** A port of 127.0.0.1 that refuses connections. */
const CLOSED_PORT = 2;
const SERVICE = 'http://web.rollcall';

interface Targets {
  readonly view: Discovery;
  readonly port: number;
  readonly proxyPort: number;
  /** Set if the instance uses TLS. */
  readonly ca: string | undefined;
}

const toOrigin = ({ port, ca }: Targets) => `${ca ? 'https' : 'http'}://127.0.0.1:${port}`;
const toPoolOptions = ({ ca }: Targets) => (ca ? { pool: { connect: { ca } } } : {});
const createPlainAgent = ({ ca }: Targets) => own(new Agent({ connect: { ca } }));
const drivePort = ({ port, ca }: Pick<Targets, 'port' | 'ca'>, headers = {}) =>
  driveNodeHttp({
    protocol: ca ? 'https:' : 'http:',
    host: '127.0.0.1',
    port,
    headers,
    agent: own(new (ca ? https : http).Agent({ keepAlive: true, ca })),
  });
const drivePlainFetch = (targets: Targets) =>
  driveFetch(fetch, toOrigin(targets), { dispatcher: createPlainAgent(targets) });

const CLIENTS: Record<string, (targets: Targets) => [control: Driver, subject: Driver]> = {
  createAgent: (it) => [
    drivePort(it),
    driveNodeHttp({ host: 'web', agent: own(createAgent(it.view, { ca: it.ca })) }),
  ],
  createDispatcher: (it) => [
    driveUndici(createPlainAgent(it), toOrigin(it)),
    driveUndici(own(createDispatcher(it.view, toPoolOptions(it))), SERVICE),
  ],
  'fetch with createDispatcher': (it) => [
    drivePlainFetch(it),
    driveFetch(fetch, SERVICE, { dispatcher: own(createDispatcher(it.view, toPoolOptions(it))) }),
  ],
  createFetch: (it) => [
    drivePlainFetch(it),
    driveFetch(createFetch(it.view, toPoolOptions(it)), SERVICE),
  ],
  'the proxy': (it) => [
    drivePort(it),
    drivePort({ port: it.proxyPort, ca: undefined }, { host: 'web.localhost' }),
  ],
};

export const DIFFERENTIAL_ROWS = Object.keys(CLIENTS).flatMap((name) =>
  ['refused', 'live'].map((first) => [name, first] as const),
);

/** A server with TLS in front of the one that performs the exchanges. */
interface Front {
  readonly port: number;
  readonly ca: string;
  /** Runs after each pair of exchanges. */
  afterPair(): Promise<void>;
}

interface ComparisonOptions {
  readonly numRuns: number;
  readonly plans?: typeof exchangePlans;
  readonly startFront?: (backendPort: number) => Promise<Front>;
}

export async function compareWithPlainClient(
  name: string,
  first: string,
  { numRuns, plans = exchangePlans, startFront }: ComparisonOptions,
): Promise<void> {
  let run: Run;
  const fixture = await startProxyFixture();
  const backendPort = await listen(createExchangeServer(() => run));
  const front = await startFront?.(backendPort);
  const { port = backendPort, ca } = front ?? {};
  const protocol = ca ? 'https' : 'http';
  await fixture.register('web', port, { id: 'live', basePath: 'base', protocol });
  if (first === 'refused')
    await fixture.register('web', CLOSED_PORT, { id: first, basePath: 'other', protocol });
  const view = fixture.client.discover('web', { balancing: { ejection: false, breaker: false } });
  await view.ready({ min: first === 'refused' ? 2 : 1 });
  const acquire = view.acquireOrWait.bind(view);
  view.acquireOrWait = (options, tried) => acquire({ ...options, prefer: first }, tried);
  const [control, subject] = CLIENTS[name]!({ view, port, ca, proxyPort: fixture.port });

  const record = async (drive: Driver, plan: Plan) => {
    run = new Run(plan);
    const error = await drive(run).catch(({ name, code }) => ({ name, code }));
    await run.serverDone;
    return { client: run.client, server: run.server, error };
  };
  const property = fc.property(plans, async (plan) => {
    const expected = await record(control, plan);
    if (plan.ending === 'complete') expect(expected.error).toBeUndefined();
    expect(await record(subject, plan)).toEqual(expected);
    await front?.afterPair();
  });
  await fc.assert(property, { numRuns, includeErrorInReport: true });
  await expect.poll(() => view.describe().instances.filter(({ active }) => active > 0)).toEqual([]);
}
