/**
 * Tests the view cache: an expensive view costs a member the same, however many clients request it
 * while it is being computed.
 */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { systemTime } from '../../../../src/lib/time/system-clock.js';
import { UI_CACHED_VIEWS_MAX } from '../../../../src/model/limits.js';
import { createEnvironment } from '../../../../src/protocols/environment.js';
import { createApi } from '../../../../src/protocols/http/api.js';
import { ViewCache, type ViewRequest } from '../../../../src/protocols/http/ui/view-cache.js';
import { WAIT_TIMEOUT_MS } from '../../../support/patience.js';
import { HttpHarness } from '../../../support/protocols/http/asking.js';
import { createFakeMemberContext } from '../../../support/protocols/member.js';

let member: HttpHarness;
beforeAll(async () => {
  member = await HttpHarness.start();
});
afterAll(() => member.stop());

test('a request for a view that is still being computed shares that result, however long it takes', async () => {
  const { service } = member.harness.member;
  const { deps: parts, close } = createApi({ ...createFakeMemberContext({}), service });
  let laterMs = 0;
  const deps = { ...createEnvironment(systemTime), nowMs: () => systemTime.nowMs() + laterMs };
  const makings = new ViewCache({ ...parts, context: { ...parts.context, deps } });
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const wanted: ViewRequest = { name: 'services', query: {}, viewer, quotaKey: 'ip:10.0.0.1' };
  const first = makings.get(wanted);
  laterMs = 60_000;
  const second = makings.get(wanted);
  expect(await second).toBe(await first);
  laterMs = 120_000;
  expect(await makings.get(wanted)).not.toBe(await first);
  makings.close();
  close();
});

// The test controls the clock. After computing a view, the cache pauses in proportion to the CPU
// time that it took, so no fixed wait would be long enough.
test("a subscriber receives a new version of a view even if another client's request computed it first", async () => {
  const { service } = member.harness.member;
  const { deps: parts, close } = createApi({ ...createFakeMemberContext({}), service });
  let nowMs = 0;
  const timers = new Set<() => void>();
  const after = (_ms: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const deps = { ...createEnvironment(systemTime), nowMs: () => nowMs, after };
  const makings = new ViewCache({ ...parts, context: { ...parts.context, deps } });
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const wanted: ViewRequest = { name: 'services', query: {}, viewer, quotaKey: 'ip:10.0.0.1' };
  const told: unknown[] = [];
  makings.subscribe(wanted, {
    onView: ({ tag }) => told.push(tag),
    fail: (error) => told.push(error),
  });
  const first = await makings.get(wanted);
  await member.put('/services/web/instances/asked-for?ttl=600s', { port: 80, address: '10.0.0.1' });
  nowMs = 3_600_000;
  const second = await makings.get(wanted);
  expect(second.tag).not.toBe(first.tag);
  expect(told).toEqual([first.tag]);
  for (const ring of [...timers]) ring();
  await vi.waitFor(() => expect(told).toEqual([first.tag, second.tag]), WAIT_TIMEOUT_MS);
  makings.close();
  close();
  await member.delete('/services/web/instances/asked-for');
});

test('a client that requests hundreds of different views gets OVERLOADED, while other clients are still served', async () => {
  const { service } = member.harness.member;
  const { deps, close } = createApi({ ...createFakeMemberContext({}), service });
  const makings = new ViewCache(deps);
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const look = (find: string, quotaKey: string) =>
    makings.get({ name: 'services', query: { find }, viewer, quotaKey });
  const greedy = Array.from({ length: UI_CACHED_VIEWS_MAX }, async (_, i) =>
    look(`${i}`, 'ip:10.0.0.1'),
  );
  const ends = await Promise.allSettled(greedy);
  expect(ends.at(-1)).toMatchObject({ reason: { code: 'OVERLOADED' } });
  expect((await look('mine', 'ip:10.0.0.2')).text).toContain('"rows":[]');
  makings.close();
  close();
});
