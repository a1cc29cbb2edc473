/**
 * Tests that each web UI view returns correct data, in the same wording as the CLI, to clients that
 * may read it.
 */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { rollBack, withRollout } from '../../../../../src/common/catalog/rollout.js';
import type { Release } from '../../../../../src/common/model/release.js';
import type { Views } from '../../../../../src/common/model/ui-views.js';
import { startHttpServer } from '../../../../../src/protocols/http/server.js';
import { mentioning } from '../../../../support/assertions/errors.js';
import { redact } from '../../../../support/assertions/redact.js';
import { toServiceData } from '../../../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../../../support/builders/rollouts.js';
import { Harness } from '../../../../support/protocols/grpc/harness.js';
import { refreshUntil, useFixedRefreshInterval } from '../../../../support/protocols/http/views.js';

useFixedRefreshInterval();

let harness: Harness;
let baseUrl: string;
beforeAll(async () => {
  harness = await Harness.start({ extraListeners: [startHttpServer] });
  baseUrl = `http://${harness.member.protocolServers[1]!.address}`;
});
afterAll(() => harness.stop());

async function fetchView<Name extends keyof Views>(name: Name, query = ''): Promise<Views[Name]> {
  const response = await fetch(`${baseUrl}/ui/views/${name}?${query}`);
  const json = await response.json();
  expect([response.status, json]).toEqual([200, expect.anything()]);
  return json as Views[Name];
}

const putRelease = (service: string, release: Release) =>
  send('PUT', `nodes/services/${service}`, Buffer.from(toServiceData(release)).toString());

async function send(method: string, path: string, body?: object | string): Promise<void> {
  const text = typeof body === 'object' ? JSON.stringify(body) : body;
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${baseUrl}/api/v1/${path}`, {
    method,
    headers,
    ...(text === undefined ? {} : { body: text }),
  });
  expect([response.status, await response.text()]).toEqual([200, expect.anything()]);
}

/**
 * Registers an instance with a long TTL so that it does not expire during the tests. If several
 * instances timed out together, self-preservation (the guard against mass expiry) would keep them
 * registered.
 */
const register = (serviceAndId: string, tags: object = {}) => {
  const [service, id] = serviceAndId.split('/');
  const instance = { port: 8080, address: '10.0.0.1', zone: 'a', tags };
  return send('PUT', `services/${service}/instances/${id}?ttl=600s`, instance);
};

const redactSession = (text: string) => redact(text, { session: /0x[0-9a-f]+/g });

describe('the service view', () => {
  test('the service view lists current instances, and departed instances with the reason', async () => {
    await register('web/a', { version: '7' });
    await register('web/b');
    await send('DELETE', 'services/web/instances/b');
    const {
      service,
      instances,
      departures: departed,
      settings,
      subscribers,
    } = await fetchView('service', 'name=web');
    // Viewing a service in the UI does not count as calling it.
    expect(subscribers).toEqual([]);
    expect(service).toMatchObject({ name: 'web', up: 1, instances: 1 });
    expect(instances).toMatchObject([{ id: 'a', state: 'UP', version: '7', zone: 'a' }]);
    expect(departed).toMatchObject([{ id: 'b', reason: expect.any(String) }]);
    expect(redactSession(departed[0]!.text)).toMatchInlineSnapshot(
      `"It deregistered itself or closed its session: its process was stopped, its agent or mirror removed it, or the command run by \`rollcall register\` exited (session <session>, last attached through a). If that was not intended, look for a deploy, a scale-down or a crash: \`rollcall register\` reports how its command exited."`,
    );
    expect(settings).toEqual({ policy: '', minimumHealthy: 0, fields: {}, revision: 0 });
  });
});

test('the service view reports the progress of a rollout', async () => {
  await register('rolled/a', { version: '8' });
  const split = { tag: 'version', value: '8', weight: 5, seed: 'x', oldValues: ['7'] };
  const release = withRollout(
    {},
    {
      ...INITIAL_ROLLOUT,
      split,
      steps: [5, 100],
      since: 4_711,
    },
  );
  await putRelease('rolled', release);
  const view = (await fetchView('service', 'name=rolled')).split!;
  expect(view).toMatchObject({
    old: { versions: 'version=7', instances: 0, up: 0 },
    new: { versions: 'version=8', up: 1, calls: { requests: 0 } },
    notice: mentioning('version=8', 'all users', 'start an instance of the old version'),
    rollout: { stored: { since: 4_711 }, hasRollbackTarget: false },
  });
  expect((await fetchView('services', 'find=rolled')).rows).toMatchObject([
    { split: 'rolling out: version=8 at 100 % instead of 5 %' },
  ]);
  expect(view.text).toMatchInlineSnapshot(
    `"version=8 receives 100 % of the traffic instead of 5 %; then 100 %"`,
  );
});

test('an old rollout leaves no label and no panel once its split has expired', async () => {
  await register('undone/a', { version: '8' });
  const release = rollBack({}, INITIAL_ROLLOUT, { reason: 'slow', now: 4_711 });
  await putRelease('undone', release);
  await putRelease('settled', { ...release, split: undefined });
  expect(await fetchView('service', 'name=undone')).toMatchObject({
    split: { isInForce: true, notice: mentioning('only servers with version=8') },
    instances: [{ traffic: [mentioning('receives traffic, although', 'not available')] }],
  });
  expect((await fetchView('services', 'find=undone')).rows[0]!.split).toBe(
    'split: version=8 at 100 % instead of 0 %',
  );
  expect((await fetchView('services', 'find=settled')).rows[0]!.split).toBeUndefined();
  expect((await fetchView('service', 'name=settled')).split).toBeUndefined();
  await send('DELETE', 'services/undone/instances/a');
  await send('DELETE', 'nodes/services/undone');
});

test('the overview reports a service with no instances as broken until the service is deleted', async () => {
  await register('hello/a');
  await send('DELETE', 'services/hello/instances/a');
  const problem = { level: 'broken', cause: 'services/hello?tab=departures' };
  const problems = async () => (await fetchView('overview')).issues;
  await refreshUntil(harness, async () => expect(await problems()).toMatchObject([problem]));
  expect((await problems())[0]!.label).toMatchInlineSnapshot(`"NONE UP"`);
  await send('DELETE', 'nodes/services/hello');
  await refreshUntil(harness, async () => expect(await problems()).toEqual([]));
});

test('the service view resets the time of the last status change as soon as the service falls below its expected instance count', async () => {
  await register('few/a');
  const before = await fetchView('service', 'name=few');
  await send('PUT', 'services/few/settings', { fields: { expected: '2' } });
  const { since } = (await fetchView('service', 'name=few&find=a')).service;
  expect(since).toBeGreaterThan(before.service.since);
  await send('PUT', 'services/few/settings', { fields: { expected: '1' } });
});

test('an instance that deregistered and registered again is listed as departed, with the reason, and flagged as back', async () => {
  await register('back/a');
  await send('DELETE', 'services/back/instances/a');
  await register('back/a');
  const { departures: departed, instances } = await fetchView('service', 'name=back');
  expect(departed).toMatchObject([{ id: 'a', presence: 'registered' }]);
  expect(redactSession(departed[0]!.text)).toMatchInlineSnapshot(
    `"It deregistered itself or closed its session: its process was stopped, its agent or mirror removed it, or the command run by \`rollcall register\` exited (session <session>, last attached through a). If that was not intended, look for a deploy, a scale-down or a crash: \`rollcall register\` reports how its command exited."`,
  );
  expect(instances).toHaveLength(1);
  // The re-registration of back/a must be the newest event, even though other instances registered
  // earlier.
  const latestEventKind = async () => (await fetchView('events', 'kind=instances')).events[0]!.kind;
  await refreshUntil(harness, async () => expect(await latestEventKind()).toBe('joined'));
});

test('a warning caused by a drained instance links to the instance list, not to the departed instances', async () => {
  await register('held/a');
  await send('PUT', 'services/held/settings', { fields: { expected: '2' } });
  await send('PUT', 'services/held/instances/a/override', {
    action: 'drain',
    reason: 'disk',
    force: true,
  });
  const findAlert = async () =>
    (await fetchView('overview')).issues.find(({ text }) =>
      ['held', '0', '2'].every((v) => text.includes(v)),
    );
  await refreshUntil(harness, async () =>
    expect(await findAlert()).toMatchObject({ cause: 'services/held' }),
  );
  await send('DELETE', 'services/held/instances/a/override');
  await send('PUT', 'services/held/settings', { fields: { expected: '1' } });
  await refreshUntil(harness, async () => expect(await findAlert()).toBeUndefined());
});

test('every web UI view responds when the cluster has almost no data', async () => {
  const overview = await fetchView('overview');
  expect(overview).toMatchObject({
    issues: [],
    accessNotice: '',
    failureTolerance: expect.any(String),
  });
  expect(overview.events.map(({ kind }) => kind)).toContain('left');
  expect(await fetchView('services', 'find=wbe')).toMatchObject({ rows: [], closest: ['web'] });
  expect(await fetchView('tree')).toMatchObject({ path: '/', children: [] });
  expect((await fetchView('events', 'kind=members')).events.at(-1)).toMatchObject({
    kind: 'start',
  });
  expect((await fetchView('cluster')).members).toMatchObject([{ name: 'a', role: 'leader' }]);
});

test('the search view finds registered instances, departed instances with the reason, and nodes', async () => {
  await register('shop/till-1', { team: 'blue' });
  await register('shop/till-2');
  await send('DELETE', 'services/shop/instances/till-2');
  await send('PUT', 'nodes/tills', 'two');
  const { instances, departures: departed, values } = await fetchView('find', 'text=TILL');
  expect(instances.rows).toMatchObject([{ service: 'shop', id: 'till-1', state: 'UP' }]);
  expect(departed.rows).toMatchObject([{ service: 'shop', id: 'till-2' }]);
  expect(redactSession(departed.rows[0]!.text)).toMatchInlineSnapshot(
    `"It deregistered itself or closed its session: its process was stopped, its agent or mirror removed it, or the command run by \`rollcall register\` exited (session <session>, last attached through a). If that was not intended, look for a deploy, a scale-down or a crash: \`rollcall register\` reports how its command exited."`,
  );
  expect(values).toEqual(['/tills']);
  expect((await fetchView('find', 'text=team')).instances.rows).toHaveLength(1);
  expect((await fetchView('find', 'text=shop')).services.rows).toMatchObject([
    { name: 'shop', up: 1 },
  ]);
  await register('shop/till-2');
  expect((await fetchView('find', 'text=till')).departures.rows).toEqual([]);
});

/**
 * Regression test: the service list showed the service as healthy while the overview reported a
 * lost instance.
 */
test('a service that lost an instance is flagged in every view, even without an expected instance count', async () => {
  await register('losing/stays');
  const instance = { port: 8080, address: '10.0.0.1' };
  await send('PUT', 'services/losing/instances/goes?ttl=2s', instance);
  const fetchRow = async () => (await fetchView('services', 'find=losing&problems=true')).rows[0];
  await refreshUntil(harness, async () => expect(await fetchRow()).toMatchObject({ lost: 1 }));
  const { issues } = await fetchView('overview');
  const lost = issues.find(({ cause }) => cause.startsWith('services/losing'))!;
  expect([lost.label, lost.text]).toMatchInlineSnapshot(`
    [
      "LOST",
      "losing is degraded: instances timed out or disconnected (1 UP, 1 LOST)",
    ]
  `);
});

test.each([
  ['nothing', undefined, 200],
  ['a write', ['PUT', 'a/b', 'new'], 412],
  ['a creation', ['PUT', 'a/b/c', ''], 412],
  ['a deletion', ['DELETE', 'a/b'], 412],
] as const)(
  'a delete on the revision of a subtree summary detects what changed below it: %s',
  async (name, change, status) => {
    const root = `subtree-${name.replace(' ', '-')}`;
    await send('PUT', `nodes/${root}/a/b?parents=true`, 'old');
    const { subtree } = await fetchView('tree', `path=/${root}&subtree=true&find=absent`);
    expect(subtree).toMatchObject({ nodes: 3, children: 1, values: 1 });
    expect(subtree).not.toHaveProperty('lossReason');
    await send('PUT', `nodes/${root}-sibling`, '');
    if (change !== undefined) await send(change[0], `nodes/${root}/${change[1]}`, change[2]);
    const url = `${baseUrl}/api/v1/nodes/${root}`;
    const query = `recursive=true&unchangedSince=${subtree!.revision}`;
    expect((await fetch(`${url}?${query}`, { method: 'DELETE' })).status).toBe(status);
    expect((await fetch(url)).status).toBe(status === 200 ? 404 : 200);
  },
);
