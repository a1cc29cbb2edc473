/** Tests that the agent's view of all services loads in slices, and does little for each change. */
import { expect, test, vi } from 'vitest';
import { CatalogSubscription } from '../../../src/agent/catalog/catalog-subscription.js';
import { Pool } from '../../../src/agent/catalog/pool.js';
import { toTreeNode } from '../../../src/client/core/responses.js';
import type { WatchEvent } from '../../../src/client/index.js';
import { ViewBudget } from '../../../src/common/admission/view-budget.js';
import { CatalogCacheEntry } from '../../../src/protocols/api/cache/cache-entries.js';
import { cachedInstanceList, instance } from '../../support/client/disk-cache-setup.js';
import { node } from '../../support/client/service-cache-setup.js';
import { TestTime } from '../../support/client/test-time.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';

const IDS = Array.from({ length: 100 }, (_, i) => `i${i}`);
const SNAPSHOT: WatchEvent = {
  type: 'snapshot',
  revision: 10,
  resync: false,
  nodes: IDS.map((id) => toTreeNode(node(id))),
};
const LIVE: WatchEvent = { type: 'live', revision: 10 };

function toJoin(revision: number): WatchEvent {
  const created = toTreeNode(node(`j${revision}`));
  const change = { type: 'created', path: created.path, node: created, cause: 'client' };
  return { type: 'change', revision, changes: [change] } as never;
}

/** Each reading of the view's clock takes 1 ms, so a slice has two steps. */
function setUp({ hasFile = true } = {}) {
  const clock = new TestTime();
  let nowMs = 0;
  const time = {
    nowMs: () => nowMs++,
    wallMs: () => clock.wallMs(),
    after: clock.after.bind(clock),
    every: clock.every.bind(clock),
  };
  const load = async () =>
    hasFile ? cachedInstanceList({ instances: IDS.slice(50).map(instance) }) : undefined;
  const markDirty = vi.fn();
  const deliverTo = vi.fn();
  const assembler = { pendingNodes: [] as readonly unknown[] };
  const client = {
    diskCache: { open: () => ({ load, markDirty, end: () => {} }) },
    getUnconfirmedMs: () => Number.POSITIVE_INFINITY,
    isLoading: () => false,
    watch: () => ({ deliverTo, close: async () => {}, assembler }),
  };
  const view = new CatalogSubscription({ client, time, logger: NOOP_LOGGER } as never).start();
  const send = (...events: WatchEvent[]) => events.forEach(deliverTo.mock.calls[0]![0].onEvent);
  const count = () => view.getState().services.get('s')?.length;
  return { clock, view, send, count, markDirty, client, assembler };
}

test('reads wait for the rest of a snapshot only while data is arriving', async () => {
  const { clock, view, count, client } = setUp({ hasFile: false });
  client.isLoading = () => true;
  await clock.advance(10_000);
  expect(view.isReady).toBe(false);
  client.isLoading = () => false;
  await clock.advance(3_000);
  expect(view.isReady).toBe(true);
  expect(count).toThrow('cannot reach');
});

test('reads wait for a snapshot beyond the timeout, and see the changes that followed it', async () => {
  const { clock, view, send, count } = setUp();
  await clock.advance(2_990);
  send(SNAPSHOT, LIVE, toJoin(11));
  await clock.advance(20);
  expect(view.isReady).toBe(false);
  await clock.advance(1_000);
  expect([view.isReady, view.isCurrent, count()]).toEqual([true, true, 101]);
});

test('the saved catalog loads in slices, and is preferred to that of a member without a leader', async () => {
  const { clock, view, send, count } = setUp();
  send({ type: 'stale', ageMs: 60_000 });
  await clock.advance(10);
  expect(view.isReady).toBe(false);
  send(SNAPSHOT);
  await clock.advance(1_000);
  expect([view.isReady, view.isCurrent, count()]).toEqual([true, false, 50]);
});

test('closing the view during a load fails the waiting reads, and saves nothing', async () => {
  const { clock, view, send, count, markDirty } = setUp();
  send(SNAPSHOT, LIVE);
  view.close();
  expect(view.isReady).toBe(true);
  await clock.advance(1_000);
  expect(count).toThrow('stopping');
  expect(view.lastState).toBeUndefined();
  expect(markDirty).not.toHaveBeenCalled();
});

test('changes build no state, and are saved together or when an outage begins', async () => {
  const { clock, send, count, markDirty } = setUp();
  send(SNAPSHOT, LIVE);
  await clock.advance(5_000);
  markDirty.mockClear();
  using getState = vi.spyOn(CatalogCacheEntry.prototype, 'getState');
  send(toJoin(11), toJoin(12));
  await clock.advance(1_000);
  expect([getState.mock.calls.length, markDirty.mock.calls.length]).toEqual([0, 1]);
  send(toJoin(13), { type: 'stale', ageMs: 0 }, toJoin(14));
  expect([markDirty.mock.calls.length, count()]).toEqual([2, 103]);
});

test.each(['is arriving', 'has grown'])(
  'a catalog that %s beyond the budget is freed, and its readers get an error',
  async (phase) => {
    const { clock, view, send, count, assembler } = setUp({ hasFile: false });
    const budget = new ViewBudget(100_000);
    const pool = new Pool({ time: clock, sizeMax: 1, name: 'catalogs', budget });
    pool.acquire('', () => view);
    if (phase === 'is arriving') assembler.pendingNodes = [{ data: Buffer.alloc(100_000) }];
    else {
      send(SNAPSHOT, LIVE);
      await clock.advance(1_000);
      expect(count()).toBe(IDS.length);
      send(...IDS.map((_, i) => toJoin(11 + i)));
    }
    await clock.advance(1_000);
    expect(count).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
    expect([pool.size, budget.used]).toEqual([0, 0]);
  },
);
