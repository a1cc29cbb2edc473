/**
 * Tests that proxies that discover servers only through DNS lose no request while servers join,
 * drain, leave and die, and while members die. HAProxy and Caddy use SRV records and nginx uses
 * address records, configured as in docs/guides/dns.md, each under 20 requests per second.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { TrafficGenerator } from '../../support/load/traffic.js';
import { freePorts } from '../../support/network/ports.js';
import {
  describeMissingProxies,
  startCaddy,
  startHaproxy,
  startNginx,
} from '../../support/protocols/dns/proxies.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const PROGRAM = fileURLToPath(new URL('../../support/programs/dns-served.mjs', import.meta.url));
/**
 * Time for a change to reach the proxies: one TTL, plus the time HAProxy takes to query again and
 * accept the result.
 */
const PROPAGATION_MS = 4_000;

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

test('proxies that use DNS discovery lose no request while servers and members come and go', async (context) => {
  skipIfMissing(context, describeMissingProxies());
  const cluster = await ProcessCluster.start({ dns: true });
  const [serverPort, ...ports] = (await freePorts(4)) as [number, number, number, number];
  const dnsPorts = cluster.members.map(({ dnsPort }) => dnsPort);
  const plan = { dir: cluster.dir, dnsPorts, serverPort };
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const start = async (i: number): Promise<ChildProcess> => {
    const args = [PROGRAM, cluster.endpoints.join(), `127.0.1.${i}`, String(serverPort)];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    await once(child.stdout, 'data');
    return child;
  };
  const servers = [await start(1), await start(2), await start(3)];
  const proxies = [startHaproxy, startNginx, startCaddy].map((startProxy, i) =>
    startProxy({ ...plan, port: ports[i]! }),
  );
  for (const { port, name } of proxies)
    await until(
      () =>
        fetch(`http://127.0.0.1:${port}/`).then(
          ({ ok }) => ok,
          () => false,
        ),
      `${name} responds`,
    );
  let phase = 'at rest';
  const traffic = proxies.map((proxy) => new TrafficGenerator(proxy, () => phase));
  const runPhase = async (name: string, action: () => unknown): Promise<void> => {
    phase = name;
    await action();
    await pause(PROPAGATION_MS);
  };
  await runPhase('join', async () => servers.push(await start(4)));
  await runPhase('SIGTERM', () => servers[0]!.kill('SIGTERM'));
  const { instances } = await client.instances('web');
  const drained = instances.find(({ address }) => address === '127.0.1.2')!;
  await runPhase('drain', () => client.admin.drain('web', drained.id, { force: true }));
  await runPhase('death', () => servers[2]!.kill('SIGKILL'));
  await runPhase('a member dies', () => cluster.kill('r3'));
  await runPhase('one member is left', () => cluster.kill('r2'));
  await Promise.all(traffic.map((item) => item.end()));
  for (const [i, { responseCounts, failures }] of traffic.entries()) {
    recordMeasurement(
      `${proxies[i]!.name}: requests served`,
      [...responseCounts].map((item) => item.join(' ')).join(', '),
    );
    expect(failures).toEqual([]);
    expect(responseCounts.get('127.0.1.4')).toBeGreaterThan(100);
  }
  const dig = ['+short', '@127.0.0.1', '-p', String(dnsPorts[0]), 'web.rollcall.internal'];
  expect(execFileSync('dig', dig, { encoding: 'utf8' })).toBe('127.0.1.4\n');
}, 120_000);
