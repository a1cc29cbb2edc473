/**
 * Tests that the web UI, the CLI and the metrics of every member agree on which services are
 * unhealthy.
 */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { OverviewView, ServicesView } from '../../../src/common/model/ui-views.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { Processes } from '../../support/system/processes.js';

const UNHEALTHY = [
  'dead down none_up',
  'failing degraded calls_failing',
  'short degraded below_expected',
];
const SERIES = /^rollcall_service_health\{service="(.+)",status="(.+)",reason="(.+)"\} 1$/gm;

interface Row {
  readonly health: string;
  readonly reason: string;
}

const formatRow = (service: string, { health, reason }: Row) => `${service} ${health} ${reason}`;

async function reportCalls(endpoint: string, service: string, ok: number, failed: number) {
  const caller = connect(endpoint, { tls: false, learnMembers: false });
  const discovery = await caller.discover(service).ready();
  for (let i = 0; i < ok; i++) discovery.acquire().report('ok', 1);
  // Pick the instance for all failing calls before reporting any of them, because reported failures
  // trigger outlier ejection.
  const calls = Array.from({ length: failed }, () => discovery.acquire());
  for (const call of calls) call.report('error', 1);
  // Closing the client sends its pending call statistics to the cluster.
  await caller.close();
}

async function createServices({ endpoints }: ProcessCluster): Promise<void> {
  const client = connect(endpoints);
  onTestFinished(() => client.close());
  let port = 8000;
  const register = (service: string, state: 'UP' | 'DOWN' = 'UP') =>
    client.register(service, { address: '127.0.0.1', port: ++port }, { id: `i${port}`, state });
  await register('dead', 'DOWN');
  await register('failing');
  await register('fine');
  for (let i = 0; i < 5; i++) await register('short');
  await client.admin.setService('short', { fields: { expected: '6' } });
  await client.admin.setService('unused', { minimumHealthy: 50 });
  // go-kit and Finagle keep nodes in their own formats below /services, which are not instances.
  await client.create('/services/unused/foreign', '10.0.0.1:80');
  await client.delete('/services/unused/foreign');
  // Send the call statistics to two different members, so that each would misjudge the health of
  // one service unless the members combine their statistics.
  await reportCalls(endpoints[0]!, 'failing', 70, 0);
  await reportCalls(endpoints[1]!, 'failing', 0, 30);
  await reportCalls(endpoints[1]!, 'fine', 2_000, 0);
  await reportCalls(endpoints[0]!, 'fine', 40, 20);
}

test('the UI, the CLI and the metrics report a service as unhealthy when it has no UP instance, 30% failed calls, or fewer instances than expected', async () => {
  const cluster = await ProcessCluster.start();
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = cluster.endpoints;
  await createServices(cluster);

  for (const { httpAddress } of cluster.members)
    await vi.waitFor(async () => {
      const get = (path: string) => fetch(`http://${httpAddress}/${path}`);
      const metrics = await (await get('metrics')).text();
      expect([...metrics.matchAll(SERIES)].map((match) => match.slice(1).join(' '))).toEqual([
        ...UNHEALTHY,
        'fine healthy ok',
        'unused healthy idle',
      ]);
      const { rows } = (await (
        await get('ui/views/services?problems=true')
      ).json()) as ServicesView;
      expect(rows.map((row) => formatRow(row.name, row))).toEqual(UNHEALTHY);
      const { issues } = (await (await get('ui/views/overview')).json()) as OverviewView;
      expect(issues.map(({ label }) => label)).toEqual(['NONE UP', 'FAILING', 'TOO FEW']);
    }, WAIT_TIMEOUT_MS);

  const { unhealthy } = JSON.parse((await processes.run('status', '-o', 'json')).out);
  expect(unhealthy.map((row: Row & { service: string }) => formatRow(row.service, row))).toEqual(
    UNHEALTHY,
  );
  const { out } = await processes.run('status');
  expect(
    out.split('\n').filter((outputLine) => / is (down|degraded)/.test(outputLine)),
  ).toMatchInlineSnapshot(`
    [
      "unhealthy   dead is down: no instance is UP (0 UP, 1 DOWN)",
      "            failing is degraded: 30 % of the calls fail (1 UP)",
      "            short is degraded: fewer instances are UP than expected (5 of 6 UP)",
    ]
  `);
}, 90_000);
