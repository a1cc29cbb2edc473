/** Tests which removals Eureka's delta reveals to a client. */
import { expect, test } from 'vitest';
import { instancePath } from '../../../src/common/codec/instance.js';
import { getMemoryBudgets } from '../../../src/common/lib/memory/process-memory.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { getRecentChanges } from '../../../src/protocols/eureka/recent-changes.js';
import type { CompatDeps } from '../../../src/protocols/http-common/compat-api.js';
import { instance } from '../../support/builders/instance.js';

const members = () => [];

test.each([
  ['a known', ['open', 'hidden']],
  ['a new', ['open']],
])('%s hidden instance stays hidden if it is deleted during a comparison', async (_, first) => {
  let ids = first;
  let onSlice = () => {};
  const exists = (path: string) => ids.some((id) => path === instancePath('web', id));
  const access = {
    get hasAnyAcl() {
      return ids.includes('hidden');
    },
    allows: () => true,
    getAclId: (path: string) => (exists(path) ? Number(path.endsWith('hidden')) : undefined),
    isVisibleByAcl: (_: unknown, path: string) => !access.getAclId(path),
  };
  const readAll = async () => ({
    services: new Map([['web', ids.map((id) => instance({ service: 'web', id }))]]),
    versionPolicies: new Map(),
  });
  const nowMs = () => {
    onSlice();
    return 0;
  };
  const deps = {
    service: { access, members },
    catalogCache: { readAll },
    time: { ...systemTime, nowMs },
  };
  const changes = getRecentChanges(deps as unknown as CompatDeps);
  await changes.refresh();
  ids = ['open', 'hidden'];
  onSlice = () => {
    ids = [];
  };
  await changes.refresh();
  await changes.refresh();
  const removed = changes.list([]).removed.get('web');
  expect(removed?.map(({ id }) => id)).toEqual(['open']);
});

test("a token of another namespace does not get the changes of the listener's", async () => {
  let [nowMs, instances] = [0, [instance({ service: 'web' })]];
  const readAll = async () => ({
    services: new Map([['web', instances]]),
    versionPolicies: new Map(),
  });
  const time = { ...systemTime, nowMs: () => nowMs };
  const deps = {
    service: { access: { allows: () => true }, members },
    catalogCache: { readAll },
    time,
  };
  const changes = getRecentChanges(deps as unknown as CompatDeps);
  await changes.refresh();
  [nowMs, instances] = [600_000, []];
  await changes.refresh();
  const summarize = (token: string) => {
    const { isComplete, removed } = changes.list([`token:${token}`]);
    return { isComplete, removed: [...removed.keys()] };
  };
  expect(summarize('app')).toEqual({ isComplete: true, removed: ['web'] });
  expect(summarize('team/app')).toEqual({ isComplete: false, removed: [] });
});

test('large removed instances are dropped at the memory budget, and the delta says so', async () => {
  const tags = { route: 'x'.repeat(1024 * 1024) };
  let nowMs = 0;
  let instances = Array.from({ length: 100 }, (_, i) =>
    instance({ service: 'web', id: `i${i}`, tags }),
  );
  const readAll = async () => ({
    services: new Map([['web', instances]]),
    versionPolicies: new Map(),
  });
  const time = { ...systemTime, nowMs: () => nowMs };
  const deps = {
    service: { access: { allows: () => true }, members },
    catalogCache: { readAll },
    time,
  };
  const changes = getRecentChanges(deps as unknown as CompatDeps);
  await changes.refresh();
  [nowMs, instances] = [600_000, []];
  await changes.refresh();
  const { isComplete, removed } = changes.list([]);
  expect(removed.get('web')!.length * tags.route.length).toBeLessThan(
    getMemoryBudgets().eurekaChanges,
  );
  expect(isComplete).toBe(false);
});
