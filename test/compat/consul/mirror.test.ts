/**
 * Tests a gradual migration from Consul to Rollcall, during which Rollcall's callers must see every
 * instance. `rollcall mirror` copies instances from a real Consul (the last freely licensed
 * version), and one instance then registers with Rollcall directly.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import type { CommandOrReason } from '../../support/consul/programs.js';
import { installConsul, startConsul } from '../../support/consul/server.js';
import { until } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Processes } from '../../support/system/processes.js';

const SETUP_TIMEOUT_MS = 600_000;
const TEST_MS = 120_000;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-consul-mirror-'));
let consul: CommandOrReason;
beforeAll(async () => {
  consul = await installConsul(dir);
}, SETUP_TIMEOUT_MS);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

async function put(address: string, path: string, body: object = {}): Promise<void> {
  const options = { method: 'PUT', body: JSON.stringify(body) };
  const response = await fetch(`http://${address}/v1/agent/${path}`, options);
  expect(response.status, await response.text()).toBe(200);
}

test(
  "rollcall mirror copies Consul's instances, drops the copy of one that registers directly, and keeps the rest when Consul dies",
  async (context) => {
    skipIfMissing(context, typeof consul === 'string' ? consul : undefined);
    const sourceConsul = await startConsul(consul as readonly string[], dir);
    const cluster = await ProcessCluster.start({ members: 1, consul: true });
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    const processes = new Processes();
    processes.endpoints = cluster.endpoints;
    onTestFinished(() => processes.stopAll());
    const waitForInstances = (expected: readonly string[]) =>
      until(async () => {
        const { instances } = await client.instances('web');
        const actual = instances.map(({ id, state, port }) => `${id} ${state} ${port}`).sort();
        return actual.join() === expected.join() && instances;
      }, expected.join());

    const web = { Name: 'web', Address: '10.0.0.1', Tags: ['version=2', 'urlprefix-/a'] };
    await put(sourceConsul.address, 'service/register', { ...web, ID: 'web/1', Port: 1 });
    const Check = { TTL: '60s', Status: 'passing' };
    await put(sourceConsul.address, 'service/register', { Name: 'web', ID: 'two', Port: 2, Check });
    const mirror = processes.start('mirror', `consul://${sourceConsul.address}`, '--as', 'old');
    const [firstInstance, secondInstance] = await waitForInstances([
      'old-two@c1 UP 2',
      'old-web%2F1@c1 UP 1',
    ]).then((found) => [...found].sort((a, b) => a.port - b.port));
    expect(firstInstance).toMatchObject({
      address: '10.0.0.1',
      weight: 100,
      tags: { version: '2' },
    });
    expect(secondInstance).toMatchObject({ address: '127.0.0.1' });
    // Clients of Rollcall's Consul API see the mirrored instances with their original IDs and tags.
    const adapterAddress = `127.0.0.1:${cluster.members[0]!.consulPort}`;
    const healthResponse = await fetch(
      `http://${adapterAddress}/v1/health/service/web?tag=urlprefix-/a`,
    );
    expect(await healthResponse.json()).toMatchObject([
      { Service: { ID: 'web/1', Tags: web.Tags } },
    ]);

    await put(sourceConsul.address, 'check/fail/service:two?note=full');
    const copies = await waitForInstances(['old-two@c1 DOWN 2', 'old-web%2F1@c1 UP 1']);
    expect(copies.find(({ port }) => port === 2)?.checks).toMatchObject([
      { id: 'serfHealth', status: 'passing' },
      { id: 'service:two', kind: 'ttl', status: 'critical', output: 'full' },
    ]);
    await put(sourceConsul.address, 'service/deregister/two');
    await waitForInstances(['old-web%2F1@c1 UP 1']);
    await put(sourceConsul.address, 'service/register', { ...web, ID: 'three', Port: 3 });
    await waitForInstances(['old-three@c1 UP 3', 'old-web%2F1@c1 UP 1']);

    await put(adapterAddress, 'service/register', { ...web, ID: 'web/1', Port: 1 });
    await waitForInstances(['old-three@c1 UP 3', 'web%2F1@10.0.0.1@127.0.0.1 UP 1']);
    await sourceConsul.program.kill();
    await mirror.until(({ err }) => err.includes('its instances stay registered') || undefined);
    await waitForInstances(['old-three@c1 UP 3', 'web%2F1@10.0.0.1@127.0.0.1 UP 1']);
  },
  TEST_MS,
);
