/** Tests that the reads of operators and of Prometheus do their work in bounded steps. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { runInSlices, TIME_SLICE_MS } from '../../../../src/common/lib/time/time-slicing.js';
import { PAGE_NODES_MAX } from '../../../../src/common/model/limits.js';
import { createEnvironment } from '../../../../src/protocols/environment.js';
import { InstanceCounts } from '../../../../src/server/member/indexes/instance-counts.js';
import { INSTANCES_COUNTED_AT_ONCE_MAX } from '../../../../src/server/member/limits.js';
import { HostIndex } from '../../../../src/server/state/hosts/host-index.js';
import { connect } from '../../../support/client/connect.js';
import { startMembers } from '../../../support/protocols/all-protocols.js';
import { drainHost, HostDriver, registration, undrainHost } from '../../../support/state/hosts.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

const toAddress = (i: number) => `10.0.${i >> 8}.${i & 255}`;

async function setUp(length: number) {
  const { members, listeners } = await startMembers(1);
  const client = connect(listeners[0]!.grpc);
  onTestFinished(() => client.close());
  onTestFinished(() => void vi.restoreAllMocks());
  await Promise.all(
    Array.from({ length }, (_, i) =>
      client.register('web', { address: toAddress(i), port: 80 }, { id: `${i}`, static: true }),
    ),
  );
  return { client, registry: members[0]!.metrics.registry, http: listeners[0]!.http };
}

test('computations of different protocol adapters share one queue', () => {
  const time = new FastForwardClock();
  let nowMs = 0;
  vi.spyOn(time, 'nowMs').mockImplementation(() => nowMs);
  const after = vi.spyOn(time, 'after').mockReturnValue(() => {});
  function* work() {
    nowMs += TIME_SLICE_MS;
    yield;
  }
  for (const clock of [time, createEnvironment(time), createEnvironment(time)])
    void runInSlices(work(), clock);
  expect(after).toHaveBeenCalledOnce();
});

test('concurrent scrapes share one walk of the services', async () => {
  const { registry } = await setUp(1);
  const getCounts = vi.spyOn(InstanceCounts.prototype, 'getCounts');
  for (const text of await Promise.all([registry.metrics(), registry.metrics()]))
    expect(text).toContain('rollcall_instances{service="web",state="UP"} 1');
  expect(getCounts).toHaveBeenCalledOnce();
});

test.each(['gRPC', 'REST'])(
  'the first %s read of a host builds the index in steps',
  async (protocol) => {
    const { client, http } = await setUp(2 * INSTANCES_COUNTED_AT_ONCE_MAX + 1);
    const advance = vi.spyOn(HostIndex.prototype, 'advance');
    const host =
      protocol === 'gRPC'
        ? await client.admin.host('10.0.0.7')
        : JSON.parse(await (await fetch(`http://${http}/api/v1/hosts?host=10.0.0.7`)).text())
            .hosts[0];
    expect(host).toMatchObject({ instances: [{ id: '7' }] });
    expect(advance.mock.results.map(({ value }) => value)).toEqual([true, true, false]);
  },
);

test('the first list of services counts a large service in steps', async () => {
  const limit = INSTANCES_COUNTED_AT_ONCE_MAX;
  const { client } = await setUp(2 * limit + 1);
  const advance = vi.spyOn(InstanceCounts.prototype, 'advanceCount');
  expect(await client.services()).toMatchObject([{ up: 2 * limit + 1 }]);
  expect(advance.mock.results.map(({ value }) => value)).toEqual([limit, limit, 1, 0]);
});

test('the list of hosts follows the changes during and after the build of its index', () => {
  const driver = new HostDriver();
  const add = (name: string) => driver.apply(registration(`${name}/i`, { host: name }));
  const remove = (name: string) =>
    driver.apply({ kind: 'delete', path: `/services/${name}/i`, version: -1 });
  for (const name of 'bdfh') add(name);
  expect(driver.tree.advanceHostIndex('/', 1)).toBe(true);
  for (const name of 'bh') remove(name);
  add('e');
  driver.apply(drainHost('d'));
  expect(Object.keys(driver.list())).toEqual([...'def']);
  add('a');
  for (const name of 'ef') driver.apply(drainHost(name));
  for (const name of 'ef') remove(name);
  driver.apply(undrainHost('e'));
  expect(Object.keys(driver.list())).toEqual([...'adf']);
});

test('a page of hosts skips a bounded number of instances, and its cursor reveals no hidden address', () => {
  const driver = new HostDriver();
  driver.checksInvariants = false;
  for (let i = 0; i <= PAGE_NODES_MAX; i++)
    driver.apply(registration(`web/${i}`, { address: toAddress(1), port: 1 + i }));
  driver.startAgent('h0', toAddress(1));
  const { hosts, next } = driver.page();
  expect(hosts).toHaveLength(0);
  expect(driver.page({ after: next }).hosts[0]).toMatchObject({ name: 'h0' });
  expect(driver.page({ seesAllHosts: false, isVisible: () => false }).next).toBeUndefined();
});
