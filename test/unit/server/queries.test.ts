/** Tests every query against the state machine, including pagination and empty results. */

import { describe, expect, it } from 'vitest';
import { encodeInstance } from '../../../src/codec/instance.js';
import type { CommandBody } from '../../../src/model/command.js';
import { asTerm } from '../../../src/model/ids.js';
import {
  NODE_DATA_BYTES_MAX,
  PAGE_BYTES_MAX,
  PAGE_NODES_MAX,
  POINT_READS_MAX,
  SUSPECT_TIMEOUT_MS_DEFAULT,
  UNPAGED_RESPONSE_BYTES_MAX,
} from '../../../src/model/limits.js';
import { toNamespaceRoot } from '../../../src/model/namespace.js';
import { executeQuery } from '../../../src/server/clients/queries.js';
import type { Query, QueryResult } from '../../../src/server/query.js';
import { spec } from '../../support/instance.js';
import { nameListToArray } from '../../support/names.js';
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
} from '../../support/state/driver.js';
import { makeServiceHealth } from '../../support/summary.js';
import { openGate } from './open-gate.js';
import { rev, Solo, sid } from './support.js';
import { Setting } from './watch-setting.js';

const nobody = {
  identities: [],
  session: sid(0),
  root: '/',
  watches: { subscribersOf: () => 0 },
  counts: {
    getCounts: () => ({ up: 0, starting: 0, draining: 0, down: 0, suspect: 0, since: 0 }),
  },
  routing: { weights: () => undefined },
  healthOf: () => makeServiceHealth(),
  gate: openGate(),
};

function begin() {
  const driver = new Driver();
  driver.checksInvariants = false;
  const ask = <T extends QueryResult['type']>(query: Query) =>
    executeQuery(driver.tree, query, nobody) as QueryResult & { readonly type: T };
  return { driver, ask };
}

describe('node listing queries', () => {
  it('listing a missing node returns undefined, and listing a childless node returns an empty list', () => {
    const { driver, ask } = begin();
    driver.apply(create('/a'));
    const page = { after: '', limit: 0, withData: false } as const;
    for (const type of ['list', 'subtree'] as const)
      expect(ask({ type, path: '/none', ...page })).toMatchObject({ nodes: undefined });
    expect(ask({ type: 'list', path: '/a', ...page })).toMatchObject({ nodes: [], more: false });
    expect(ask({ type: 'acl', path: '/none' })).toEqual({ type: 'acl', found: undefined });
  });

  it('a subtree listing is paginated, returns parents first, and omits data unless requested', () => {
    const { driver, ask } = begin();
    for (const path of ['/a', '/a/b', '/a/b/c', '/a/d'])
      driver.apply(create(path, { data: new Uint8Array(3) }));
    const seen: string[] = [];
    for (let after = ''; ; ) {
      const query = { type: 'subtree', path: '/a', after, limit: 2, withData: false } as const;
      const { nodes, more } = ask<'nodes'>(query);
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
    const { driver, ask } = begin();
    const ids = ['c', 'a', 'b', 'e', 'd'];
    for (const id of ids) driver.apply(register('web', id, { isStatic: true }));
    const query = { type: 'instances', service: 'web', limit: 2 } as const;
    const seen: string[] = [];
    for (let after: { createRevision: never; ordinal: number } | undefined; ; ) {
      const { nodes, more } = ask<'nodes'>({ ...query, after });
      seen.push(...nodes!.map(({ path }) => path.slice('/services/web/'.length)));
      if (!more) break;
      const { createRevision, ordinal } = nodes!.at(-1)!.stat;
      after = { createRevision: createRevision as never, ordinal };
    }
    expect(seen).toEqual(ids);
    expect(ask({ ...query, service: 'none', after: undefined })).toMatchObject({ nodes: [] });
  });

  it('a listing never exceeds the maximum page size, whatever limit is requested', () => {
    const { driver, ask } = begin();
    for (let i = 0; i <= PAGE_NODES_MAX; i++) driver.apply(create(`/${i}`));
    for (const limit of [0, -1, 1e9]) {
      const query = { type: 'list', path: '/', after: '', limit, withData: true } as const;
      const { nodes, more } = ask<'nodes'>(query);
      expect([nodes!.length, more]).toEqual([PAGE_NODES_MAX, true]);
    }
  });
});

describe('batched reads', () => {
  it('a batched read returns the same results as the individual queries, at one revision', () => {
    const { driver, ask } = begin();
    driver.apply(create('/a', { data: new Uint8Array(3) }));
    driver.apply(create('/a/y'));
    driver.apply(create('/a/x'));
    const all = [
      { type: 'get', path: '/a' },
      { type: 'names', path: '/a' },
      { type: 'stat', path: '/none' },
      { type: 'names', path: '/none' },
    ] as const;
    const { answers, isTooLarge } = ask<'several'>({ type: 'several', queries: all });
    expect(answers).toEqual(all.map((query) => ask(query)));
    const stat = { childCount: 2, dataLength: 3 };
    const [, names, , absent] = answers as readonly Extract<QueryResult, { type: 'names' }>[];
    expect(answers).toMatchObject([{ node: { stat } }, { stat }, {}, { stat: undefined }]);
    expect([nameListToArray(names!.names), nameListToArray(absent!.names)]).toEqual([
      ['x', 'y'],
      [],
    ]);
    expect(isTooLarge).toBe(false);
  });

  it('a batched read whose results exceed the response size limit returns no results and isTooLarge', () => {
    const { driver, ask } = begin();
    driver.apply(create('/a', { data: new Uint8Array(NODE_DATA_BYTES_MAX / 2) }));
    const get = { type: 'get', path: '/a' } as const;
    expect(ask({ type: 'several', queries: [get] })).toMatchObject({ answers: [{}] });
    const count = UNPAGED_RESPONSE_BYTES_MAX / (NODE_DATA_BYTES_MAX / 2) + 1;
    const often = ask({ type: 'several', queries: Array.from({ length: count }, () => get) });
    expect(often).toEqual({ type: 'several', answers: [], isTooLarge: true });
    const stats = Array.from({ length: 100 }, () => ({ type: 'stat', path: '/a' }) as const);
    expect(ask<'several'>({ type: 'several', queries: stats }).answers).toHaveLength(100);
  });

  it('a batched read with too many queries is rejected with TOO_LARGE', () => {
    const solo = Solo.led();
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
    client.submit({ ...request, id: 1, query: { type: 'several', queries } });
    client.submit({
      ...request,
      id: 2,
      query: { type: 'several', queries: [...queries, queries[0]!] },
    });
    solo.turn();
    expect(client.take()).toEqual(['1 absent', '2 TOO_LARGE']);
  });
});

describe("the query for a session's ephemeral nodes", () => {
  it("the owned query returns only the session's own nodes whose paths start with the prefix", () => {
    const { driver } = begin();
    const [own, other] = [driver.open(), driver.open()];
    driver.apply(create('/a'));
    for (const [session, path] of [
      [own, '/a/x'],
      [own, '/ab'],
      [own, '/b'],
      [other, '/a/y'],
    ] as const)
      driver.apply(create(path, { nodeKind: 'ephemeral' }), { session, epoch: 1 });
    const ask = (prefix: string, session = own) => {
      const answer = executeQuery(driver.tree, { type: 'owned', prefix }, { ...nobody, session });
      if (answer.type !== 'owned') throw new Error(answer.type);
      return [...answer.paths].sort();
    };
    expect(ask('')).toEqual(['/a/x', '/ab', '/b']);
    expect(ask('/a')).toEqual(['/a/x', '/ab']);
    expect(ask('/a/')).toEqual(['/a/x']);
    expect(ask('/', other)).toEqual(['/a/y']);
    expect(ask('/', sid(0))).toEqual([]);
  });
});

describe('the service query', () => {
  it('the service query returns the settings, the instance count and the subscriber count', () => {
    const { driver } = begin();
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
    const asker = { ...nobody, watches: { subscribersOf: () => 7 } };
    const query = { type: 'service', service: 'web' } as const;
    expect(executeQuery(driver.tree, query, asker)).toMatchObject({
      service: {
        exists: true,
        settings: { policy: 'p2c', minimumHealthy: 50 },
        version: 1,
        settingsRevision: revision,
        instances: 1,
        subscribers: 7,
      },
    });
  });

  it('the service query for an unknown service returns no settings, instances or subscribers', () => {
    expect(begin().ask({ type: 'service', service: 'none' })).toMatchObject({
      service: { exists: false, version: 0, settingsRevision: 0, instances: 0, subscribers: 0 },
    });
  });

  it('the subscriber count of a service includes exactly the watches that cover its instances', () => {
    const setting = new Setting();
    const { hub } = setting;
    const readers = [
      setting.reader('/services/web', 'children'),
      setting.reader('/services/web', 'subtree'),
      setting.reader('/services', 'subtree'),
      setting.reader('/', 'subtree'),
      // A watch on a single node is not a subscriber. Every registration has one on its own node.
      setting.reader('/services/web/a', 'node'),
      setting.reader('/services/web', 'node'),
      setting.reader('/services/other', 'children'),
      setting.reader('/services', 'children'),
      setting.reader('/elsewhere', 'subtree'),
    ];
    expect(hub.subscribersOf('web')).toBe(4);
    expect(hub.subscribersOf('other')).toBe(3);
    for (const reader of readers) hub.stopAll(reader.connection);
    expect(hub.subscribersOf('web')).toBe(0);
  });
});

describe('admin queries', () => {
  it('the session list is paginated in the order in which the sessions were opened', () => {
    const { driver, ask } = begin();
    const opened = [1, 2, 3].map((n) => driver.open({ label: `l${n}` }));
    const first = ask<'sessions'>({ type: 'sessions', after: sid(0), limit: 2 });
    expect([first.sessions.map(({ label }) => label), first.more]).toEqual([['l1', 'l2'], true]);
    const next = ask<'sessions'>({ type: 'sessions', after: opened[1]!, limit: 2 });
    expect([next.sessions.map(({ id }) => id), next.more]).toEqual([[opened[2]], false]);
  });

  it("the session query paginates a session's node paths, and returns nothing for an unknown session", () => {
    const { driver, ask } = begin();
    const session = driver.open();
    const asking = { session, epoch: 1 };
    ['/c', '/a', '/b'].forEach((path, i) => {
      driver.apply(create(path, { nodeKind: 'ephemeral' }), { ...asking, seq: i + 1 });
    });
    const query = { type: 'session', session, limit: 2 } as const;
    expect(ask({ ...query, after: '' })).toMatchObject({ paths: ['/a', '/b'], more: true });
    expect(ask({ ...query, after: '/b' })).toMatchObject({ paths: ['/c'], more: false });
    const none = { ...query, session: sid(99), after: '' };
    expect(ask(none)).toMatchObject({ session: undefined, paths: [], more: false });
  });

  it('the audit, overrides, departures and quotas queries reflect what operators did', () => {
    const { driver, ask } = begin();
    driver.apply(register('web', 'a', { isStatic: true }));
    const drain = { kind: 'setOverride', service: 'web', id: 'a', action: 'drain' } as const;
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
    const { entries } = ask<'audit'>({
      type: 'audit',
      before: rev(0),
      limit: 0,
      withValues: false,
    });
    expect(entries.map(({ action }) => action)).toEqual(['deregister', 'quota', 'drain']);
    const all = { type: 'overrides', service: '', after: '', limit: 0 } as const;
    expect(ask<'overrides'>(all).overrides.map(({ id }) => id)).toEqual(['a']);
    const departures = { type: 'departures', service: 'web' } as const;
    for (const id of ['', 'a'])
      expect(ask<'departures'>({ ...departures, id }).departures).toHaveLength(1);
    expect(ask<'departures'>({ ...departures, id: 'b' }).departures).toEqual([]);
    expect(ask<'quotas'>({ type: 'quotas' }).quotas.map(({ path }) => path)).toEqual(['/services']);
  });
  it('the audit query interleaves value changes with operator actions, for any page size', () => {
    const { driver, ask } = begin();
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
      ask<'audit'>({ type: 'audit', before: rev(before), limit, withValues: true });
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

  function timeOut(driver: Driver, bodies: readonly CommandBody[], asking: EnvelopeOptions = {}) {
    const opened = driver.execute(openBody(), asking);
    if (opened.type !== 'attached') throw new Error('no session');
    const { session } = opened;
    for (const body of bodies) driver.apply(body, { session, epoch: 1, ...asking });
    const { epoch, lastRevision } = driver.tree.session(session)!;
    const expired = { session, epoch, lastRevision, term: asTerm(1) };
    driver.apply({ kind: 'expireSession', ...expired, cause: 'expiry', suspects: 'unlisted' });
  }

  function ids(driver: Driver, asker: object, page: object = {}) {
    const answer = executeQuery(driver.tree, { ...query, ...page }, { ...nobody, ...asker });
    if (answer.type !== 'suspects') return answer.type;
    return `${answer.suspects.map(({ instance }) => instance.id)}${answer.more ? ' more' : ''}`;
  }

  it("the suspects query returns pages sorted by ID, with each suspect's timeout and expiry times", () => {
    const { driver, ask } = begin();
    timeOut(
      driver,
      ['c', 'a', 'b'].map((id, i) => register('web', id, { port: i + 1 })),
    );
    expect(ids(driver, {}, { limit: 2 })).toBe('a,b more');
    expect(ids(driver, {}, { limit: 1, after: 'b' })).toBe('c');
    expect(ask<'suspects'>(query).suspects[0]).toMatchObject({
      instance: { service: 'web', id: 'a', port: 2, state: 'UP', suspect: true },
      source: 'session',
      served: false,
      timedOutAt: driver.time,
      timeoutMs: 10_000,
      expiresAt: driver.time + SUSPECT_TIMEOUT_MS_DEFAULT,
    });
  });

  it('the suspects query ends a page at the byte limit', () => {
    const { driver, ask } = begin();
    const tags = { large: 'x'.repeat(NODE_DATA_BYTES_MAX / 2) };
    const count = Math.ceil(PAGE_BYTES_MAX / tags.large.length) + 1;
    const large = (i: number) =>
      register('web', `i${i}`, { port: i + 1, data: encodeInstance(spec({ port: i + 1, tags })) });
    timeOut(
      driver,
      Array.from({ length: count }, (_, i) => large(i)),
    );
    expect(ask<'suspects'>(query).more).toBe(true);
  });

  it("the suspects query hides an unlisted suspect from a caller that the instance's ACL excluded", () => {
    const { driver } = begin();
    const closed = setAcl('/services/web/b', [{ scheme: 'user', id: 'ann', permissions: 31 }]);
    timeOut(driver, [register('web', 'a', { port: 1 }), register('web', 'b', { port: 2 }), closed]);
    expect(ids(driver, {}, { limit: 1 })).toBe('a');
    expect(ids(driver, { identities: ['user:ann'] })).toBe('a,b');
  });

  it("the suspects query returns only the suspects in the caller's namespace", () => {
    const { driver } = begin();
    driver.apply({ kind: 'createNamespace', name: 'staging', actor: 'ann', reason: '' });
    timeOut(driver, [register('web', 'a')], { namespace: 'staging' });
    expect(ids(driver, {})).toBe('');
    expect(
      executeQuery(driver.tree, query, { ...nobody, root: toNamespaceRoot('staging') }),
    ).toMatchObject({
      suspects: [{ instance: { service: 'web', id: 'a' } }],
    });
  });
});
