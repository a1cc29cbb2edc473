/** Tests every query against the state machine, including pagination and empty results. */

import { describe, expect, it } from 'vitest';
import { encodeInstance } from '../../../../src/common/codec/instance.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { asTerm } from '../../../../src/common/model/id-types.js';
import {
  NODE_DATA_BYTES_MAX,
  PAGE_BYTES_MAX,
  PAGE_NODES_MAX,
  SUSPECT_TIMEOUT_MS_DEFAULT,
  UNPAGED_RESPONSE_BYTES_MAX,
} from '../../../../src/common/model/limits.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { InstanceCounts } from '../../../../src/server/member/indexes/instance-counts.js';
import {
  INSTANCES_COUNTED_PER_PAGE_MAX,
  POINT_READS_MAX,
} from '../../../../src/server/member/limits.js';
import { executeQuery } from '../../../../src/server/member/queries/queries.js';
import type { Query, QueryResult } from '../../../../src/server/member/read-query-types.js';
import { spec } from '../../../support/builders/instance.js';
import { nameListToArray } from '../../../support/builders/names.js';
import { makeServiceHealth } from '../../../support/builders/summary.js';
import {
  bytes,
  create,
  Driver,
  type EnvelopeOptions,
  openBody,
  register,
  remove,
  set,
  setAcl,
  setQuota,
} from '../../../support/state/driver.js';
import { createAllowAllAuthorizer } from './allow-all-authorizer.js';
import { rev, SingleMemberCluster, sid } from './support.js';
import { WatchFixture } from './watch-fixture.js';

const anonymousContext = {
  identities: [],
  session: sid(0),
  root: '/',
  counts: {
    getCounts: () => ({ up: 0, starting: 0, draining: 0, down: 0, suspect: 0, since: 0 }),
    advanceCount: () => 0,
  },
  routing: { weights: () => undefined, explain: () => ({ receivesTraffic: true, reasons: [] }) },
  keyOutages: { getSince: () => 0, readKeys: () => undefined },
  clock: { wallMs: () => 0 },
  healthOf: () => makeServiceHealth(),
  versions: { summarize: () => undefined },
  authorizer: createAllowAllAuthorizer(),
};

function setUp() {
  const driver = new Driver();
  driver.checksInvariants = false;
  const runQuery = <T extends QueryResult['type']>(query: Query) =>
    executeQuery(driver.tree, query, anonymousContext) as QueryResult & { readonly type: T };
  return { driver, runQuery };
}

describe('node listing queries', () => {
  it('listing a missing node returns undefined, and listing a childless node returns an empty list', () => {
    const { driver, runQuery } = setUp();
    driver.apply(create('/a'));
    const page = { after: '', limit: 0, withData: false } as const;
    for (const type of ['list', 'subtree'] as const)
      expect(runQuery({ type, path: '/none', ...page })).toMatchObject({ nodes: undefined });
    expect(runQuery({ type: 'list', path: '/a', ...page })).toMatchObject({
      nodes: [],
      more: false,
    });
    expect(runQuery({ type: 'acl', path: '/none' })).toEqual({ type: 'acl', found: undefined });
  });

  it('a subtree listing is paginated, returns parents first, and omits data unless requested', () => {
    const { driver, runQuery } = setUp();
    for (const path of ['/a', '/a/b', '/a/b/c', '/a/d'])
      driver.apply(create(path, { data: new Uint8Array(3) }));
    const seen: string[] = [];
    for (let after = ''; ;) {
      const query = { type: 'subtree', path: '/a', after, limit: 2, withData: false } as const;
      const { nodes, more } = runQuery<'nodes'>(query);
      for (const { path, data } of nodes!) {
        seen.push(path);
        expect(data).toHaveLength(0);
      }
      if (!more) break;
      after = seen.at(-1)!;
    }
    expect(seen).toEqual(['/a', '/a/b', '/a/b/c', '/a/d']);
  });

  it('an instance listing is paginated in join order', () => {
    const { driver, runQuery } = setUp();
    const instanceIds = ['c', 'a', 'b', 'e', 'd'];
    for (const id of instanceIds) driver.apply(register('web', id, { isStatic: true }));
    const query = { type: 'instances', service: 'web', limit: 2 } as const;
    const seen: string[] = [];
    for (let after: { createRevision: never; ordinal: number } | undefined; ;) {
      const { nodes, more } = runQuery<'nodes'>({ ...query, after });
      seen.push(...nodes!.map(({ path }) => path.slice('/services/web/'.length)));
      if (!more) break;
      const { createRevision, ordinal } = nodes!.at(-1)!.stat;
      after = { createRevision: createRevision as never, ordinal };
    }
    expect(seen).toEqual(instanceIds);
    expect(runQuery({ ...query, service: 'none', after: undefined })).toMatchObject({ nodes: [] });
  });

  it('a listing never exceeds the maximum page size, whatever limit is requested', () => {
    const { driver, runQuery } = setUp();
    for (let i = 0; i <= PAGE_NODES_MAX; i++) driver.apply(create(`/${i}`));
    for (const limit of [0, -1, 1e9]) {
      const query = { type: 'list', path: '/', after: '', limit, withData: true } as const;
      const { nodes, more } = runQuery<'nodes'>(query);
      expect([nodes!.length, more]).toEqual([PAGE_NODES_MAX, true]);
    }
  });
});

describe('batched reads', () => {
  it('a batched read returns the same results as the individual queries, at one revision', () => {
    const { driver, runQuery } = setUp();
    driver.apply(create('/a', { data: new Uint8Array(3) }));
    driver.apply(create('/a/y'));
    driver.apply(create('/a/x'));
    const queries = [
      { type: 'get', path: '/a' },
      { type: 'names', path: '/a' },
      { type: 'stat', path: '/none' },
      { type: 'names', path: '/none' },
    ] as const;
    const { results, isTooLarge } = runQuery<'batch'>({ type: 'batch', queries });
    expect(results).toEqual(queries.map((query) => runQuery(query)));
    const stat = { childCount: 2, dataLength: 3 };
    const [, names, , absent] = results as readonly Extract<QueryResult, { type: 'names' }>[];
    expect(results).toMatchObject([{ node: { stat } }, { stat }, {}, { stat: undefined }]);
    expect([nameListToArray(names!.names), nameListToArray(absent!.names)]).toEqual([
      ['x', 'y'],
      [],
    ]);
    expect(isTooLarge).toBe(false);
  });

  it('a batched read whose results exceed the response size limit returns no results and isTooLarge', () => {
    const { driver, runQuery } = setUp();
    driver.apply(create('/a', { data: new Uint8Array(NODE_DATA_BYTES_MAX / 2) }));
    const get = { type: 'get', path: '/a' } as const;
    expect(runQuery({ type: 'batch', queries: [get] })).toMatchObject({ results: [{}] });
    const count = UNPAGED_RESPONSE_BYTES_MAX / (NODE_DATA_BYTES_MAX / 2) + 1;
    const oversized = runQuery({
      type: 'batch',
      queries: Array.from({ length: count }, () => get),
    });
    expect(oversized).toEqual({ type: 'batch', results: [], isTooLarge: true });
    const stats = Array.from({ length: 100 }, () => ({ type: 'stat', path: '/a' }) as const);
    expect(runQuery<'batch'>({ type: 'batch', queries: stats }).results).toHaveLength(100);
  });

  it('a batched read with too many queries is rejected with TOO_LARGE', () => {
    const solo = SingleMemberCluster.elected();
    const client = solo.connect();
    const request = {
      type: 'read',
      timeoutMs: 0,
      consistency: 'session',
      minRevision: rev(0),
    } as const;
    const queries = Array.from(
      { length: POINT_READS_MAX },
      () => ({ type: 'stat', path: '/' }) as const,
    );
    client.submit({ ...request, id: 1, query: { type: 'batch', queries } });
    client.submit({
      ...request,
      id: 2,
      query: { type: 'batch', queries: [...queries, queries[0]!] },
    });
    solo.turn();
    expect(client.takeDeliveries()).toEqual(['1 absent', '2 TOO_LARGE']);
  });
});

describe("the query for a session's ephemeral nodes", () => {
  it("a query for a session's ephemeral nodes returns only that session's nodes under the given path prefix", () => {
    const { driver } = setUp();
    const [ownSession, otherSession] = [driver.open(), driver.open()];
    driver.apply(create('/a'));
    for (const [session, path] of [
      [ownSession, '/a/x'],
      [ownSession, '/ab'],
      [ownSession, '/b'],
      [otherSession, '/a/y'],
    ] as const)
      driver.apply(create(path, { nodeKind: 'ephemeral' }), { session, epoch: 1 });
    const runQuery = (prefix: string, session = ownSession) => {
      const result = executeQuery(
        driver.tree,
        { type: 'owned', prefix },
        { ...anonymousContext, session },
      );
      if (result.type !== 'owned') throw new Error(result.type);
      return [...result.paths].sort();
    };
    expect(runQuery('')).toEqual(['/a/x', '/ab', '/b']);
    expect(runQuery('/a')).toEqual(['/a/x', '/ab']);
    expect(runQuery('/a/')).toEqual(['/a/x']);
    expect(runQuery('/', otherSession)).toEqual(['/a/y']);
    expect(runQuery('/', sid(0))).toEqual([]);
  });
});

describe('the service query', () => {
  it('the service query returns the settings, the instance count and the subscriber count', () => {
    const { driver } = setUp();
    driver.apply(register('web', 'a', { isStatic: true }));
    const data = new TextEncoder().encode('{"policy":"p2c","minimumHealthy":50}');
    const set = {
      kind: 'setSettings',
      service: 'web',
      version: -1,
      actor: 'ann',
      reason: '',
    } as const;
    const { revision } = driver.apply({ ...set, data }).applied!;
    const query = { type: 'service', service: 'web' } as const;
    const context = { ...anonymousContext, counts: new InstanceCounts(driver) };
    expect(executeQuery(driver.tree, query, context)).toMatchObject({
      service: {
        exists: true,
        settings: { policy: 'p2c', minimumHealthy: 50, version: 1, revision },
        instances: 1,
      },
    });
  });

  it('the service query for an unknown service returns no settings, instances or subscribers', () => {
    expect(setUp().runQuery({ type: 'service', service: 'none' })).toMatchObject({
      service: { exists: false, settings: { version: 0, revision: 0 }, instances: 0 },
    });
  });

  it('the subscriber count of a service includes exactly the watches that cover its instances', () => {
    const fixture = new WatchFixture();
    const { hub } = fixture;
    const readers = [
      fixture.addWatcher('/services/web', 'children'),
      fixture.addWatcher('/services/web', 'subtree'),
      fixture.addWatcher('/services', 'subtree'),
      fixture.addWatcher('/', 'subtree'),
      // Watches on a single node do not count as subscribers of the service, because every
      // registered instance watches its own node.
      fixture.addWatcher('/services/web/a', 'node'),
      fixture.addWatcher('/services/web', 'node'),
      fixture.addWatcher('/services/other', 'children'),
      fixture.addWatcher('/services', 'children'),
      fixture.addWatcher('/elsewhere', 'subtree'),
    ];
    expect(hub.watchersOf('web').size).toBe(4);
    expect(hub.watchersOf('other').size).toBe(3);
    for (const reader of readers) hub.stopAll(reader.connection);
    expect(hub.watchersOf('web').size).toBe(0);
  });
});

describe('admin queries', () => {
  it('the session list is paginated in the order in which the sessions were opened', () => {
    const { driver, runQuery } = setUp();
    const sessionIds = [1, 2, 3].map((n) => driver.open({ label: `l${n}` }));
    const first = runQuery<'sessions'>({ type: 'sessions', after: sid(0), limit: 2 });
    expect([first.sessions.map(({ label }) => label), first.more]).toEqual([['l1', 'l2'], true]);
    const next = runQuery<'sessions'>({ type: 'sessions', after: sessionIds[1]!, limit: 2 });
    expect([next.sessions.map(({ id }) => id), next.more]).toEqual([[sessionIds[2]], false]);
  });

  it("the session query paginates a session's node paths, and returns nothing for an unknown session", () => {
    const { driver, runQuery } = setUp();
    const session = driver.open();
    const envelope = { session, epoch: 1 };
    ['/c', '/a', '/b'].forEach((path, i) => {
      driver.apply(create(path, { nodeKind: 'ephemeral' }), { ...envelope, seq: i + 1 });
    });
    const query = { type: 'session', session, limit: 2 } as const;
    expect(runQuery({ ...query, after: '' })).toMatchObject({ paths: ['/a', '/b'], more: true });
    expect(runQuery({ ...query, after: '/b' })).toMatchObject({ paths: ['/c'], more: false });
    const none = { ...query, session: sid(99), after: '' };
    expect(runQuery(none)).toMatchObject({ session: undefined, paths: [], more: false });
  });

  it('operator actions (drain, quota, deregister) appear in the audit log and in the override, deregistration and quota listings', () => {
    const { driver, runQuery } = setUp();
    driver.apply(register('web', 'a', { isStatic: true }));
    const drain = {
      kind: 'setOverride',
      force: true,
      service: 'web',
      id: 'a',
      action: 'drain',
    } as const;
    driver.apply({ ...drain, actor: 'ann', reason: 'deploy', until: 0 });
    const limits = { nodes: 10, bytes: 0 };
    driver.apply({ kind: 'setQuota', path: '/services', limits, actor: 'bob', reason: '' });
    driver.apply({
      kind: 'deregister',
      service: 'web',
      id: 'a',
      incarnation: rev(0),
      actor: 'ann',
      reason: 'gone',
    });
    const { entries } = runQuery<'audit'>({
      type: 'audit',
      before: rev(0),
      limit: 0,
      withValues: false,
    });
    expect(entries.map(({ action }) => action)).toEqual(['deregister', 'quota', 'drain']);
    const allOverridesQuery = { type: 'overrides', service: '', after: '', limit: 0 } as const;
    expect(runQuery<'overrides'>(allOverridesQuery).overrides.map(({ id }) => id)).toEqual(['a']);
    const departures = { type: 'departures', service: 'web' } as const;
    for (const id of ['', 'a'])
      expect(runQuery<'departures'>({ ...departures, id }).departures).toHaveLength(1);
    expect(runQuery<'departures'>({ ...departures, id: 'b' }).departures).toEqual([]);
    expect(runQuery<'quotas'>({ type: 'quotas' }).quotas.map(({ path }) => path)).toEqual([
      '/services',
    ]);
  });
  it('the audit query interleaves value changes with operator actions, for any page size', () => {
    const { driver, runQuery } = setUp();
    for (let i = 0; i < 4; i++) {
      driver.apply(create(`/v${i}`, { data: bytes('one') }));
      driver.time += 10_000;
      driver.apply(set(`/v${i}`, 'two'), { identities: ['token:ann'] });
      if (i % 2 === 0) driver.apply(setQuota(`/v${i}`, { nodes: 9 }));
    }
    driver.time += 10_000;
    const operations = ['/v0', '/v1', '/v2'].map((path) => remove(path));
    driver.apply({ kind: 'transact', guards: [], operations });
    const page = (before: number, limit: number) =>
      runQuery<'audit'>({ type: 'audit', before: rev(before), limit, withValues: true });
    const { entries, more } = page(0, 0);
    expect(more).toBe(false);
    expect(entries.map(({ action, subject }) => `${action} ${subject}`)).toEqual([
      'delete /v0 and 2 more',
      'change /v3',
      'quota /v2',
      'change /v2',
      'change /v1',
      'quota /v0',
      'change /v0',
    ]);
    for (const limit of [1, 2, 3, 6, 7]) {
      const seen = [];
      for (let found = page(0, limit); ; found = page(seen.at(-1)!.revision, limit)) {
        expect(found.entries.length).toBeLessThanOrEqual(limit);
        seen.push(...found.entries);
        if (!found.more) break;
      }
      expect(seen).toEqual(entries);
    }
  });
});

describe('the suspects query', () => {
  const query = { type: 'suspects', service: 'web', after: '', limit: 0 } as const;

  function timeOut(driver: Driver, bodies: readonly CommandBody[], envelope: EnvelopeOptions = {}) {
    const outcome = driver.execute(openBody(), envelope);
    if (outcome.type !== 'attached') throw new Error('no session');
    const { session } = outcome;
    for (const body of bodies) driver.apply(body, { session, epoch: 1, ...envelope });
    const { epoch, lastRevision } = driver.tree.session(session)!;
    const expired = { session, epoch, lastRevision, term: asTerm(1) };
    driver.apply({ kind: 'expireSession', ...expired, cause: 'expiry', suspects: 'unlisted' });
  }

  function suspectIds(driver: Driver, context: object, page: object = {}) {
    const result = executeQuery(
      driver.tree,
      { ...query, ...page },
      { ...anonymousContext, ...context },
    );
    if (result.type !== 'suspects') return result.type;
    return `${result.suspects.map(({ instance }) => instance.id)}${result.more ? ' more' : ''}`;
  }

  it('timed-out instances are listed in pages sorted by ID, each with its timeout and expiry times', () => {
    const { driver, runQuery } = setUp();
    timeOut(
      driver,
      ['c', 'a', 'b'].map((id, i) => register('web', id, { port: i + 1 })),
    );
    expect(suspectIds(driver, {}, { limit: 2 })).toBe('a,b more');
    expect(suspectIds(driver, {}, { limit: 1, after: 'b' })).toBe('c');
    expect(runQuery<'suspects'>(query).suspects[0]).toMatchObject({
      instance: { service: 'web', id: 'a', port: 2, state: 'UP', suspect: true },
      source: 'session',
      served: false,
      timedOutAt: driver.time,
      timeoutMs: 10_000,
      expiresAt: driver.time + SUSPECT_TIMEOUT_MS_DEFAULT,
    });
  });

  it('a page of timed-out instances ends at the response byte limit', () => {
    const { driver, runQuery } = setUp();
    const tags = { large: 'x'.repeat(NODE_DATA_BYTES_MAX / 2) };
    const count = Math.ceil(PAGE_BYTES_MAX / tags.large.length) + 1;
    const large = (i: number) =>
      register('web', `i${i}`, { port: i + 1, data: encodeInstance(spec({ port: i + 1, tags })) });
    timeOut(
      driver,
      Array.from({ length: count }, (_, i) => large(i)),
    );
    expect(runQuery<'suspects'>(query).more).toBe(true);
  });

  it('the list of timed-out instances omits one whose ACL denied the client read access', () => {
    const { driver } = setUp();
    const restrictAcl = setAcl('/services/web/b', [{ scheme: 'user', id: 'ann', permissions: 31 }]);
    timeOut(driver, [
      register('web', 'a', { port: 1 }),
      register('web', 'b', { port: 2 }),
      restrictAcl,
    ]);
    expect(suspectIds(driver, {}, { limit: 1 })).toBe('a');
    expect(suspectIds(driver, { identities: ['user:ann'] })).toBe('a,b');
  });

  it("the list of timed-out instances contains only those in the client's namespace", () => {
    const { driver } = setUp();
    driver.apply({ kind: 'createNamespace', name: 'staging', actor: 'ann', reason: '' });
    timeOut(driver, [register('web', 'a')], { namespace: 'staging' });
    expect(suspectIds(driver, {})).toBe('');
    expect(
      executeQuery(driver.tree, query, { ...anonymousContext, root: toNamespaceRoot('staging') }),
    ).toMatchObject({
      suspects: [{ instance: { service: 'web', id: 'a' } }],
    });
  });
});

it('a page of services ends early while their instances have not been counted yet', () => {
  const { driver } = setUp();
  const perService = INSTANCES_COUNTED_PER_PAGE_MAX / 2 + 1;
  for (const service of ['a', 'b', 'c'])
    for (let i = 0; i < perService; i++)
      driver.apply(register(service, `${i}`, { isStatic: true }));
  const context = { ...anonymousContext, counts: new InstanceCounts(driver) };
  const list = () => executeQuery(driver.tree, { type: 'services', after: '', limit: 0 }, context);
  const summaries = ['a', 'b', 'c'].map((name) => ({ name, counts: { up: perService } }));
  expect(list()).toMatchObject({ services: summaries.slice(0, 1), more: true });
  expect(list()).toMatchObject({ services: summaries, more: false });
});

it('the audit log hides the values of settings that an ACL protects, or has protected', () => {
  const { driver, runQuery } = setUp();
  const owner = { identities: ['ip:10.0.0.1'] };
  const setPolicy = (policy: string) => {
    const data = Buffer.from(JSON.stringify({ policy }));
    driver.apply(
      { kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' },
      owner,
    );
  };
  const readChanges = () =>
    runQuery<'audit'>({ type: 'audit', before: rev(0), limit: 0, withValues: false }).entries.map(
      ({ changes }) => changes,
    );
  setPolicy('p2c');
  driver.apply(setAcl('/services/web', [{ scheme: 'ip', id: '10.0.0.1', permissions: 31 }]));
  setPolicy('random');
  expect(readChanges()).toEqual([undefined, undefined]);
  driver.apply(remove('/services/web'), owner);
  expect(readChanges()).toEqual([undefined, 'policy: unset → p2c']);
});
