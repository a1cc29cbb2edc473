/** Tests a client that reaches its members through a load balancer, but not at their own addresses. */
import { expect, test } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { setUp } from '../../support/client/connection-setup.js';
import { FakeMember } from '../../support/client/fake-cluster.js';

const LOAD_BALANCER = 'lb:1';
const ADVERTISED = ['pod-0:1', 'pod-1:1', 'pod-2:1', 'pod-3:1', 'pod-4:1'];

/** Connects a client to `first`. Its further connections go to `route`, and then to `second`. */
async function connectThroughLoadBalancer() {
  const { cluster, time, tree, links } = setUp({ endpoints: [LOAD_BALANCER], learnMembers: true });
  const [first, second] = [0, 1].map(() => new FakeMember(cluster, LOAD_BALANCER));
  const route = [first!];
  const dials: string[] = [];
  for (const endpoint of [LOAD_BALANCER, ...ADVERTISED]) {
    const address = new FakeMember(cluster, endpoint);
    Object.assign(address, { isHung: true, dropsPackets: true });
    const connect = () => {
      dials.push(endpoint === LOAD_BALANCER ? 'lb' : 'pod');
      return (endpoint === LOAD_BALANCER ? (route.shift() ?? second!) : address).connect();
    };
    cluster.members.set(endpoint, Object.assign(new FakeMember(cluster, endpoint), { connect }));
  }
  await tree.set('/x', 'before');
  await time.advance(2_000);
  links.updateMembers(ADVERTISED);
  dials.length = 0;
  return { cluster, time, tree, first: first!, second: second!, route, dials };
}

test.each([
  [0, 100, 'lb'],
  [1, 500, 'lb pod lb'],
  [2, 2_200, 'lb pod lb pod lb'],
])(
  'after its member stops and %i connections are refused, it reconnects within %i ms',
  async (refusals, withinMs, expectedDials) => {
    const { cluster, time, tree, first, route, dials } = await connectThroughLoadBalancer();
    route.push(...Array(refusals).fill(first));
    first.crash();
    const write = tree.set('/x', 'after', { timeoutMs: 30_000 });
    await time.advance(withinMs);
    expect([dials.join(' '), cluster.applied.at(-1)]).toEqual([expectedDials, '/x=after']);
    await write;
  },
);

test('it leaves a member that is partitioned from the leader', async () => {
  const { cluster, time, tree, first, second, route } = await connectThroughLoadBalancer();
  route.push(first);
  first.hasNoLeader = true;
  const write = tree.set('/x', 'after', { timeoutMs: 30_000 });
  for (let i = 0; i < 20; i++) {
    const item = i === 0 ? { stale: { ageMs: 2_000 } } : { progress: true };
    for (const stream of first.streams) stream.deliver([item]);
    await time.advance(200);
  }
  expect([second.streams.size, cluster.applied.at(-1)]).toEqual([1, '/x=after']);
  await write;
});

// A TCP proxy accepts a connection even if its member hangs, until its own check has failed.
test.each([
  [0, 2_000],
  [1, 5_000],
  [2, 8_500],
])(
  'after its member hangs and %i more connections reach it, it reconnects within %i ms',
  async (repeats, withinMs) => {
    const { cluster, time, tree, first, route, dials } = await connectThroughLoadBalancer();
    route.push(...Array(repeats).fill(first));
    first.isHung = true;
    const write = tree.set('/x', 'after', { timeoutMs: 60_000 });
    let elapsedMs = 0;
    for (; cluster.applied.at(-1) !== '/x=after'; elapsedMs += 100) await time.advance(100);
    expect(dials.join(' ')).toBe(
      Array(repeats + 1)
        .fill('pod lb')
        .join(' '),
    );
    expect(elapsedMs).toBeLessThanOrEqual(withinMs);
    await write;
  },
);

test('it keeps its connection if the load balancer leads to the same member, which has just recovered', async () => {
  const { time, first, route } = await connectThroughLoadBalancer();
  const status = { memberId: 'first', hasQuorum: true, disk: 'ok', corrupt: false };
  first.unaryHandlers.set(services.Cluster.Status.path, () => status);
  route.push(...Array(10).fill(first));
  const [stream] = first.streams;
  stream.deliver([{ stale: { ageMs: 2_000 } }]);
  await time.advance(3_000);
  expect(first.unaryCalls).toContain(services.Cluster.Status.path);
  expect(first.streams.has(stream)).toBe(true);
});
