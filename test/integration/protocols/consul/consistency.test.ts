/** Tests Consul's consistency modes and leader headers in a cluster of three members. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { CatalogCache } from '../../../../src/protocols/api/cache/catalog-cache.js';
import type { ProtocolServer } from '../../../../src/protocols/api/protocol-adapter.js';
import { startConsulServer } from '../../../../src/protocols/consul/server.js';
import { CONFIRMATION_AGE_MS_MAX } from '../../../../src/server/member/limits.js';
import type { MemberApi } from '../../../../src/server/member/member-api.js';
import { MemoryMember } from '../../../../src/testing/memory-member.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import { KvClient, toBase64 } from '../../../support/protocols/consul/kv.js';
import { createProtocolContext } from '../../../support/protocols/fake-member.js';
import { eventually } from '../../../support/protocols/grpc/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

interface ConsulMember {
  readonly name: string;
  readonly service: MemberApi;
  readonly server: ProtocolServer;
  readonly kv: KvClient;
}

/** The adapters' clock, on which their request timeouts run. */
const time = new FastForwardClock();
let cluster: TestCluster;
let members: readonly ConsulMember[];
let leader: ConsulMember;
let follower: ConsulMember;

beforeEach(async () => {
  // A test cluster has no Consul listeners, so the test opens them on its members.
  const create = vi.spyOn(MemoryMember, 'create');
  cluster = await startTestCluster();
  const starts = create.mock.results.map(async ({ value }) => {
    const { name, member } = (await value) as MemoryMember;
    const context = createProtocolContext(member!, { time });
    const server = await startConsulServer(context);
    return { name, service: member!, server, kv: new KvClient(server.address) };
  });
  create.mockRestore();
  members = await Promise.all(starts);
  const leaderName = await cluster.leader();
  leader = members.find(({ name }) => name === leaderName)!;
  follower = members.find(({ name }) => name !== leaderName)!;
  await leader.kv.put('app/a', 'old');
});
afterEach(async () => {
  await Promise.all(members.map(({ server }) => server.close(0)));
  await cluster.close();
});

test('a blocking query on a follower sees a write that is made after the leader failed', async () => {
  const { index } = await leader.kv.get('app/?recurse');
  const watchUntilChange = async () => {
    for (;;) {
      const response = await follower.kv.get(`app/?recurse&index=${index}`);
      if (response.index !== index) return response;
    }
  };
  const changed = watchUntilChange();
  await eventually(() => follower.service.status().watches > 0);
  await cluster.kill(leader.name);
  expect((await follower.kv.put(`app/a?cas=${index}`, 'new')).body).toBe(true);
  expect((await changed).body).toMatchObject([{ Value: toBase64('new') }]);
});

test('a member without a leader says so, serves stale queries, and fails consistent ones', async () => {
  const send = (path: string) => follower.kv.send('GET', `/v1/${path}`);
  const lists = ['health/service/web', 'health/state/any', 'catalog/services', 'catalog/nodes'];
  for (const path of [...lists, 'kv/app/a']) {
    const { status, headers } = await send(`${path}?consistent`);
    expect([path, status, headers['x-consul-knownleader']]).toEqual([path, 200, 'true']);
  }
  const { index, headers: leaderHeaders } = await leader.kv.get('app/a');
  expect(leaderHeaders['x-consul-lastcontact']).toBe('0');
  const { watches } = follower.service.status();
  const blocked = send(`kv/app/a?consistent&index=${index}&wait=10m`);
  await eventually(() => follower.service.status().watches > watches);
  const { index: listIndex } = await send('health/service/web');
  const waitForChange = vi.spyOn(CatalogCache.prototype, 'waitForChange');
  const blockedList = send(`health/service/web?consistent&index=${listIndex}&wait=10m`);
  await eventually(() => waitForChange.mock.calls.length > 0);
  const listWait = waitForChange.mock.results[0]!.value;
  waitForChange.mockRestore();

  cluster.isolate(follower.name);
  await eventually(() => !follower.service.status().hasQuorum);
  for (const path of [...lists, 'kv/app/a?stale', 'kv/app?recurse&stale']) {
    const { status, headers } = await send(path);
    expect([path, status, headers['x-consul-knownleader']]).toEqual([path, 200, 'false']);
    expect(Number(headers['x-consul-lastcontact'])).toBeGreaterThanOrEqual(CONFIRMATION_AGE_MS_MAX);
  }
  // The queries stop waiting without the adapter's clock being advanced.
  await listWait;
  await eventually(() => follower.service.status().watches === watches);
  const failing = [...lists.map((path) => `${path}?consistent`), 'kv/app/a'].map(send);
  const responses = await time.advanceUntil(
    Promise.all([...failing, blocked, blockedList, follower.kv.put('app/a', 'old')]),
  );
  expect(responses.map(({ status }) => status)).toEqual(Array(8).fill(500));
});
