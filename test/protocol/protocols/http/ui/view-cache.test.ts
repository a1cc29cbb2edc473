/**
 * Tests the cache of views (the data for web UI pages). An expensive view is computed only once,
 * however many clients request it during the computation.
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { systemTime } from '../../../../../src/common/lib/time/system-clock.js';
import { createEnvironment } from '../../../../../src/protocols/environment.js';
import { UI_CACHED_VIEWS_MAX } from '../../../../../src/protocols/http/limits.js';
import { createApi } from '../../../../../src/protocols/http/rest-api.js';
import { ViewCache, type ViewRequest } from '../../../../../src/protocols/http/ui/view-cache.js';
import { connect } from '../../../../support/client/connect.js';
import { createProtocolContext } from '../../../../support/protocols/fake-member.js';
import { HttpHarness } from '../../../../support/protocols/http/harness.js';
import { WAIT_TIMEOUT_MS } from '../../../../support/runner/timeouts.js';

let member: HttpHarness;
beforeAll(async () => {
  member = await HttpHarness.start();
});
afterAll(() => member.stop());

test('a request for a UI view that is still being computed reuses the pending computation, however long it takes', async () => {
  const { service } = member.harness.member;
  const { deps: parts, close } = createApi(createProtocolContext(service));
  let clockOffsetMs = 0;
  const deps = {
    ...createEnvironment(systemTime),
    nowMs: () => systemTime.nowMs() + clockOffsetMs,
  };
  const viewCache = new ViewCache({ ...parts, context: { ...parts.context, deps } });
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const viewRequest: ViewRequest = { name: 'services', query: {}, viewer, quotaKey: 'ip:10.0.0.1' };
  const first = viewCache.get(viewRequest);
  clockOffsetMs = 60_000;
  const second = viewCache.get(viewRequest);
  // Otherwise the computation's remaining reads would be past their deadline.
  clockOffsetMs = 0;
  expect(await second).toBe(await first);
  clockOffsetMs = 120_000;
  expect(await viewCache.get(viewRequest)).not.toBe(await first);
  viewCache.close();
  close();
});

// The test controls the clock. After computing a view, the cache pauses in proportion to the CPU
// time that it took, so no fixed wait would be long enough.
test("a subscriber receives a new version of a view even if another client's request computed it first", async () => {
  const { service } = member.harness.member;
  const { deps: parts, close } = createApi(createProtocolContext(service));
  let nowMs = 0;
  const timers = new Set<() => void>();
  const after = (_ms: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const deps = { ...createEnvironment(systemTime), nowMs: () => nowMs, after };
  const viewCache = new ViewCache({ ...parts, context: { ...parts.context, deps } });
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const viewRequest: ViewRequest = { name: 'services', query: {}, viewer, quotaKey: 'ip:10.0.0.1' };
  const delivered: unknown[] = [];
  viewCache.subscribe(viewRequest, {
    onView: ({ tag }) => delivered.push(tag),
    fail: (error) => delivered.push(error),
  });
  const first = await viewCache.get(viewRequest);
  await member.put('/services/web/instances/asked-for?ttl=600s', { port: 80, address: '10.0.0.1' });
  nowMs = 3_600_000;
  const second = await viewCache.get(viewRequest);
  expect(second.tag).not.toBe(first.tag);
  expect(delivered).toEqual([first.tag]);
  for (const fireTimer of [...timers]) fireTimer();
  await vi.waitFor(() => expect(delivered).toEqual([first.tag, second.tag]), WAIT_TIMEOUT_MS);
  viewCache.close();
  close();
  await member.delete('/services/web/instances/asked-for');
});

test.for<[name: string, buildsMs: number[], pausesMs: number[]]>([
  ['a cold first build does not delay', [900, 3], [500, 500]],
  ['one slow build does not delay', [3, 900, 3], [500, 500, 500]],
  ['repeated slow builds delay', [90, 90, 3], [500, 3_000, 500]],
])('%s the next refresh of a view', async ([, buildsMs, pausesMs]) => {
  const { service } = member.harness.member;
  const { deps: parts, close } = createApi(createProtocolContext(service));
  let nowMs = 0;
  const timers = new Map<() => void, number>();
  const after = (ms: number, run: () => void) => {
    timers.set(run, ms);
    return () => void timers.delete(run);
  };
  const deps = { ...createEnvironment(systemTime), nowMs: () => nowMs, after };
  const cpuUsage = vi.spyOn(process, 'cpuUsage');
  const viewCache = new ViewCache({ ...parts, context: { ...parts.context, deps } });
  onTestFinished(() => {
    cpuUsage.mockRestore();
    viewCache.close();
    close();
  });
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const viewRequest: ViewRequest = { name: 'services', query: {}, viewer, quotaKey: 'ip:10.0.0.1' };
  let build: () => unknown = () =>
    viewCache.subscribe(viewRequest, { onView: () => {}, fail: () => {} });
  for (const [i, buildMs] of buildsMs.entries()) {
    cpuUsage.mockReturnValue({ user: 1_000 * buildMs, system: 0 });
    nowMs += 60_000;
    timers.clear();
    build();
    await viewCache.get(viewRequest);
    await new Promise(setImmediate);
    expect([...timers.values()].map(Math.round)).toEqual([pausesMs[i]]);
    build = [...timers.keys()][0]!;
  }
});

test('a client that requests hundreds of different views gets OVERLOADED, while other clients are still served', async () => {
  const { service } = member.harness.member;
  const { deps, close } = createApi(createProtocolContext(service));
  const viewCache = new ViewCache(deps);
  const viewer = { principal: { identities: [], namespace: '' }, isLocalClient: true };
  const getView = (find: string, quotaKey: string) =>
    viewCache.get({ name: 'services', query: { find }, viewer, quotaKey });
  const greedyRequests = Array.from({ length: UI_CACHED_VIEWS_MAX }, async (_, i) =>
    getView(`${i}`, 'ip:10.0.0.1'),
  );
  const results = await Promise.allSettled(greedyRequests);
  expect(results.at(-1)).toMatchObject({ reason: { code: 'OVERLOADED' } });
  expect((await getView('mine', 'ip:10.0.0.2')).text).toContain('"rows":[]');
  viewCache.close();
  close();
});

async function setUpSecret() {
  const secured = await HttpHarness.start();
  onTestFinished(() => secured.stop());
  const { harness } = secured;
  const admin = connect(harness.address, {
    token: (await harness.readDataFile('owner.token')).trim(),
  });
  onTestFinished(() => admin.close());
  const { access } = admin.admin;
  await admin.create('/config/secret', 'HUNTER2', { parents: true });
  await access.createToken('root', { roles: ['admin'] });
  await access.setRole('reader', ['read /config']);
  await access.createToken('cy', { roles: ['reader'] });
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const { deps: parts, close } = createApi(createProtocolContext(harness.member.service));
  const deps = { ...createEnvironment(systemTime), nowMs: () => 0 };
  const viewCache = new ViewCache({ ...parts, context: { ...parts.context, deps } });
  onTestFinished(() => {
    viewCache.close();
    close();
  });
  const viewer = { principal: { identities: ['token:cy'], namespace: '' }, isLocalClient: true };
  const read = async (query: ViewRequest['query']) =>
    (await viewCache.get({ name: 'tree', query, viewer, quotaKey: 'cy' })).text;
  return { admin, read };
}

test.for(['role', 'ACL'])(
  'neither a cached view nor a cached search shows a node that a new %s hides',
  async (kind) => {
    const { admin, read } = await setUpSecret();
    const readValue = () => read({ path: '/config/secret' });
    const search = () => read({ path: '/config', find: 'hunter' });
    expect(await readValue()).toContain('HUNTER2');
    expect(await search()).toContain('/config/secret');
    if (kind === 'role') await admin.admin.access.setRole('reader', ['read /other']);
    else await admin.setAcl('/config/secret', [{ scheme: 'ip', id: '192.0.2.1', permissions: 31 }]);
    expect(await readValue()).not.toContain('HUNTER2');
    expect(await search()).not.toContain('/config/secret');
  },
);
