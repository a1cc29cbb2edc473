/**
 * Tests that alerts fire only when an operator is needed. No alert may fire in 45 minutes of
 * routine activity. An alert must fire as soon as a service is down, even if the members have just
 * restarted and a partitioned member still lists the service. Uses real members and servers, and
 * feeds the members' metrics to the alert rules, with each sample standing for 15 seconds.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import type { Client, Instance, Registration } from '../../../src/client/index.js';
import type { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { MemberLinks } from '../../support/fault-injection/member-links.js';
import {
  connectClient,
  startWithLongTimeout,
  toScrapeTarget,
} from '../../support/monitoring/alert-scenarios.js';
import { MetricsRecording, missingPromtool } from '../../support/monitoring/metrics-recording.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const PROGRAM = fileURLToPath(
  new URL('../../support/programs/registers-many.mjs', import.meta.url),
);
const ROUNDS = 3;
const QUIET_MINUTES = 12;
/**
 * The hosts of the `api` service, which has no expected instance count. Each host is a process with
 * three instances.
 */
const HOSTS = ['a', 'b', 'c'];
const WEB_INSTANCES = 8;
const BATCH_INSTANCES = 6;

async function startHost(endpoints: readonly string[], host: string): Promise<ChildProcess> {
  const ids = [1, 2, 3].map((i) => `${host}${i}`);
  const request = JSON.stringify({
    endpoints,
    service: 'api',
    ids,
    options: { sessionTimeoutMs: 20_000 },
  });
  const child = spawn(process.execPath, [PROGRAM, request], { stdio: ['ignore', 'pipe', 2] });
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout!, 'data');
  return child;
}

/**
 * A long session timeout, so that a temporarily busy test machine does not cause deregistrations.
 */
const LONG_TIMEOUT = { sessionTimeoutMs: 120_000 };

const register = (client: Client, service: string, id: string): Promise<Registration> =>
  client.register(service, { address: '127.0.0.1', port: 80 }, { id, ...LONG_TIMEOUT });

/** Restarts the members one at a time. Each restart makes the member miss one scrape. */
async function restartMembers(cluster: ProcessCluster, recording: MetricsRecording): Promise<void> {
  for (const { name } of cluster.members) {
    await cluster.stop(name);
    await recording.sample();
    cluster.start(name);
    await cluster.untilReady(name, 60_000);
    await recording.sample();
  }
}

/**
 * Counts the instances that are known to be alive, leaving out suspects (timed-out instances that
 * are still listed).
 */
const countPresent = (instances: readonly Instance[]): number =>
  instances.filter(({ suspect }) => suspect !== true).length;

/** Simulates a rolling deploy that replaces all instances, two at a time. */
async function deploy(
  client: Client,
  web: Registration[],
  recording: MetricsRecording,
): Promise<void> {
  for (let i = 0; i < web.length; i += 2) {
    await Promise.all([web[i]!.close(), web[i + 1]!.close()]);
    await recording.sample();
    for (const index of [i, i + 1]) web[index] = await register(client, 'web', `web-${index}`);
  }
}

/**
 * Simulates a batch job whose instances are all deliberately deregistered when the work is done.
 */
async function runBatchJob(client: Client, recording: MetricsRecording): Promise<void> {
  const ids = Array.from({ length: BATCH_INSTANCES }, (_, i) => `${i}`);
  const registrations = await Promise.all(ids.map((id) => register(client, 'batch', id)));
  await recording.recordMinutes(1);
  await Promise.all(registrations.map((registration) => registration.close()));
}

test('no alert fires in 45 minutes of rolling restarts, and one fires when a service goes down right afterwards', async (context) => {
  skipIfMissing(context, missingPromtool());
  const links = new MemberLinks();
  const cluster = await startWithLongTimeout({ peerAddress: links.peerAddress });
  const recording = new MetricsRecording([toScrapeTarget('busy', cluster)]);
  const client = connectClient(cluster);
  await client.admin.setService('web', { fields: { expected: String(WEB_INSTANCES) } });
  await client.admin.setService('scaled-to-zero', { minimumHealthy: 50 });
  const ids = Array.from({ length: WEB_INSTANCES }, (_, i) => `web-${i}`);
  const web = await Promise.all(ids.map((id) => register(client, 'web', id)));
  const hosts = new Map<string, ChildProcess>();
  for (const host of HOSTS) hosts.set(host, await startHost(cluster.endpoints, host));
  const api = await client.discover('api').ready({ min: 9 });

  for (let round = 0; round < ROUNDS; round++) {
    await restartMembers(cluster, recording);
    await deploy(client, web, recording);
    await runBatchJob(client, recording);
    // One of the three hosts fails and comes back.
    const host = HOSTS[round % HOSTS.length]!;
    hosts.get(host)!.kill('SIGKILL');
    await until(() => countPresent(api.instances) === 6, 'three have gone', 30_000);
    await recording.sample();
    hosts.set(host, await startHost(cluster.endpoints, host));
    await recording.recordMinutes(QUIET_MINUTES);
  }
  expect(recording.lengthMinutes).toBeGreaterThanOrEqual(45);
  expect(recording.firedAlerts()).toEqual([]);

  await restartMembers(cluster, recording);
  const leader = await cluster.untilLeader();
  links.isolate(cluster.members.find(({ name }) => name !== leader)!);
  for (const host of ['a', 'b']) hosts.get(host)!.kill('SIGKILL');
  // The failure of instances connected to the partitioned member is noticed only when their
  // sessions time out.
  const isGone = async () => countPresent((await client.instances('api')).instances) === 3;
  await until(isGone, 'six have gone', 60_000);
  await recording.recordMinutes(3);
  // Only the service-down alert is expected: three instances are still healthy, so the cluster does
  // not fall back to serving timed-out instances.
  expect(recording.firedAlerts()).toEqual(['busy: RollcallServiceDown']);
}, 900_000);
