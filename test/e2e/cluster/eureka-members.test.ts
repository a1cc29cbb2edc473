/**
 * Tests that Eureka registrations survive member failures and that no client ever receives an
 * incomplete list. Sends Eureka client requests to three members while killing them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';

const HEADERS = { accept: 'application/json', 'content-type': 'application/json' };
const IDS = Array.from({ length: 10 }, (_, i) => `orders:${8080 + i}`);
/**
 * Most Eureka clients time out after five seconds, and some never retry if they are rejected at
 * startup.
 */
const CLIENT_TIMEOUT_MS = 5_000;
/**
 * Time for which the tests leave the cluster without a leader. It is longer than a normal election.
 */
const WITHOUT_LEADER_MS = 2_000;

function sendRequest(
  cluster: ProcessCluster,
  member: string,
  path: string,
  options: RequestInit = {},
) {
  const url = `http://127.0.0.1:${cluster.member(member).eurekaPort}/eureka/apps${path}`;
  return fetch(url, {
    headers: HEADERS,
    signal: AbortSignal.timeout(CLIENT_TIMEOUT_MS),
    ...options,
  });
}

function register(cluster: ProcessCluster, member: string, id: string): Promise<Response> {
  const port = { $: Number(id.split(':')[1]), '@enabled': true };
  const instance = {
    app: 'orders',
    instanceId: id,
    ipAddr: '10.0.0.1',
    hostName: '10.0.0.1',
    port,
  };
  return sendRequest(cluster, member, '/orders', {
    method: 'POST',
    body: JSON.stringify({ instance }),
  });
}

const renew = (cluster: ProcessCluster, member: string, id: string) =>
  sendRequest(cluster, member, `/orders/${id}`, { method: 'PUT' });

async function listInstanceIds(
  cluster: ProcessCluster,
  member: string,
): Promise<readonly string[] | number> {
  const response = await sendRequest(cluster, member, '');
  if (!response.ok) return response.status;
  const { applications } = (await response.json()) as {
    readonly applications: {
      readonly application: { readonly instance: { readonly instanceId: string }[] }[];
    };
  };
  const instances = applications.application.flatMap(({ instance }) => instance);
  return instances.map(({ instanceId }) => instanceId).sort();
}

test('Eureka registrations survive the crash of the member that accepted them, and a registration during a leader election succeeds afterwards', async () => {
  const cluster = await ProcessCluster.start({ eureka: true });
  const leader = await cluster.untilLeader();
  for (const id of IDS) expect((await register(cluster, leader, id)).status).toBe(204);
  await cluster.kill(leader);
  const [firstFollower, secondFollower] = ['r1', 'r2', 'r3'].filter((name) => name !== leader) as [
    string,
    string,
  ];

  // The cluster has no leader at this point.
  expect((await register(cluster, firstFollower, 'orders:9000')).status).toBe(204);
  const allIds = [...IDS, 'orders:9000'];
  for (const id of allIds) expect((await renew(cluster, secondFollower, id)).status).toBe(200);
  expect(await listInstanceIds(cluster, secondFollower)).toEqual(allIds);

  await cluster.kill(secondFollower);
  await sleep(WITHOUT_LEADER_MS);
  const heartbeats = [IDS[0]!, 'nobody'].map((id) => renew(cluster, firstFollower, id));
  const statuses = (await Promise.all(heartbeats)).map(({ status }) => status);
  expect(statuses, 'heartbeats without a leader').toEqual([500, 500]);
  expect(await listInstanceIds(cluster, firstFollower), 'the last list').toEqual(allIds);

  // From the moment it starts, the restarted member returns either the complete list or an error.
  cluster.start(secondFollower);
  const results: unknown[] = [];
  while (!Array.isArray(results.at(-1)))
    results.push(await listInstanceIds(cluster, secondFollower).catch(() => 'closed'));
  expect(results.filter((result) => result !== 'closed' && result !== 500)).toEqual([allIds]);
});

test('a Eureka registration without a quorum waits until the quorum returns', async () => {
  const cluster = await ProcessCluster.start({ eureka: true });
  const leader = await cluster.untilLeader();
  const others = ['r1', 'r2', 'r3'].filter((name) => name !== leader);
  for (const name of others) cluster.signal(name, 'SIGSTOP');
  const pendingRegistration = register(cluster, leader, 'orders:8080');
  await sleep(WITHOUT_LEADER_MS);
  for (const name of others) cluster.signal(name, 'SIGCONT');
  expect((await pendingRegistration).status).toBe(204);
});
