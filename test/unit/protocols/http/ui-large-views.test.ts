/** Tests the web UI's subscribers and graphs with many subscribers, and with a member that is down. */

import { expect, test } from 'vitest';
import { NO_CALLS } from '../../../../src/common/lib/latency-histogram.js';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import type { ServiceRow } from '../../../../src/common/model/ui-views.js';
import { UI_ROWS_MAX } from '../../../../src/protocols/http/limits.js';
import type { ViewDataSource } from '../../../../src/protocols/http/ui/data-source.js';
import { buildServiceGraphs } from '../../../../src/protocols/http/ui/service-graphs.js';
import { buildSubscribers } from '../../../../src/protocols/http/ui/subscribers-view.js';
import { CallerRates } from '../../../../src/server/member/call-stats/caller-rates.js';

const NO_OTHER_MEMBERS = async () => ({ responses: [], unreachableMembers: [] });

/** Returns a source with `count` instances of shop and as many subscribers, all with one label. */
function createSubscriberSource(count: number, onInstanceRead = () => {}): ViewDataSource {
  const instance = {
    id: 'a',
    get service() {
      onInstanceRead();
      return 'shop';
    },
  };
  const caller = { name: 'v2', label: 'v2', state: 'current', identities: [], services: ['web'] };
  return {
    clock: systemTime,
    getCatalog: async () => ({ services: new Map([['shop', Array(count).fill(instance)]]) }),
    read: async ({ queries }: { queries: unknown[] }) => {
      return { results: queries.map(() => ({ type: 'stat', stat: { owner: 1 } })) };
    },
    readIfAllowed: async () => ({ sessions: [{ id: 1, label: 'v2' }], more: false }),
    queryLocalMember: async (_: string, { limit }: { limit: number }) => {
      const rate = {
        caller: 'v2',
        service: 'web',
        perSecond: 1,
        failuresPerSecond: 0,
        windowMs: 10_000,
      };
      const length = Math.min(count, limit);
      return { subscribers: Array(length).fill(caller), traffic: Array(length).fill(rate) };
    },
    queryOtherMembers: NO_OTHER_MEMBERS,
  } as unknown as ViewDataSource;
}

test('linking subscribers that share a label reads each instance a constant number of times', async () => {
  let reads = 0;
  const source = createSubscriberSource(500, () => reads++);
  const { dependencies } = await buildSubscribers(source, 'shop', { withLinks: true });
  expect(dependencies?.outbound).toMatchObject([{ name: 'web', perSecond: 500 }]);
  expect(reads).toBeLessThan(10 * 500);
});

test('a caller keeps its rate when it moves to another member', async () => {
  const members = [new CallerRates(), new CallerRates()];
  const instances = [{ id: 'a', times: { ...NO_CALLS, untimedCalls: 50 } }];
  for (let nowMs = 9_999; nowMs < 400_000; nowMs += 10_000) {
    members[Math.floor(nowMs / 140_000) % 2]!.add('v2', { service: 'web', instances }, nowMs);
    const [local, other] = members.map((rates) => ({
      subscribers: [],
      traffic: rates.list({ service: 'web', limit: 10 }, nowMs),
    }));
    const source = {
      ...createSubscriberSource(1),
      queryLocalMember: async () => local,
      queryOtherMembers: async () => ({ responses: [other], unreachableMembers: [] }),
    } as unknown as ViewDataSource;
    const { dependencies } = await buildSubscribers(source, 'web', { withLinks: true });
    expect(dependencies?.inbound).toMatchObject([{ perSecond: expect.closeTo(5) }]);
  }
});

test.each([
  [UI_ROWS_MAX, undefined],
  [UI_ROWS_MAX + 1, true],
])('with %i subscribers, hasMoreSubscribers is %s', async (count, expected) => {
  const view = await buildSubscribers(createSubscriberSource(count), 'web', { withLinks: false });
  expect([view.subscribers.length, view.hasMoreSubscribers]).toEqual([UI_ROWS_MAX, expected]);
});

test.each([
  [[], 0],
  [['b'], undefined],
])('with unreachable members %j, a minute without calls has the rate %s', async (members, rate) => {
  const source = {
    time: 7_200_000,
    viewer: {},
    service: { serviceHistory: () => ({ since: 0, instances: 0, minutes: [] }) },
    cached: (_key: string, load: () => unknown) => load(),
    readIfAllowed: async () => undefined,
    queryLocalMember: async (name: string) =>
      name === 'Traffic' ? { unreachableMembers: members } : undefined,
    queryOtherMembers: NO_OTHER_MEMBERS,
  } as unknown as ViewDataSource;
  const { points } = await buildServiceGraphs(source, { name: 'web' } as ServiceRow, []);
  expect(points[0]!.perSecond).toBe(rate);
});
