/** Tests the query for locks and groups, and the record of since when a key has not run. */
import { describe, expect, test } from 'vitest';
import {
  listEnclosingFilters,
  selectHeldLocks,
} from '../../../../src/common/catalog/queue-lookup.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { asTerm } from '../../../../src/common/model/id-types.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { READ } from '../../../../src/common/model/node.js';
import { lastPathSegment, parentPath } from '../../../../src/common/model/path.js';
import {
  appendQueues,
  type Queue,
  type QueueCursor,
  type QueueFilter,
} from '../../../../src/common/model/queues.js';
import { KeyOutages } from '../../../../src/server/member/indexes/key-outages.js';
import { AppliedEntry } from '../../../../src/server/member/indexes/service-index.js';
import { executeQuery } from '../../../../src/server/member/queries/queries.js';
import type { QueryContext } from '../../../../src/server/member/queries/query-context.js';
import { CONSUL_SEMAPHORE_FLAGS } from '../../../../src/server/state/queues/recipes.js';
import { bytes, create, Driver, remove, set, setAcl, sid } from '../../../support/state/driver.js';
import { createAllowAllAuthorizer } from './allow-all-authorizer.js';

const MINUTE = 60_000;
const GROUP = '/groups/orders';
const hash = (n: number) => String(n).padStart(32, 'a');
const LIST = `${GROUP}/shares/${hash(1)}`;
const number = (n: number) => String(n).padStart(10, '0');

class Fixture {
  readonly driver = new Driver();
  readonly outages = new KeyOutages(this.driver, this.driver.time);
  readonly #seqs = new Map<number, number>();

  constructor() {
    this.driver.checksInvariants = false;
  }

  apply(body: CommandBody, session = 0) {
    const seq = (this.#seqs.get(session) ?? 0) + 1;
    this.#seqs.set(session, seq);
    const result = this.driver.apply(
      body,
      session ? { session, epoch: 1, seq, ackedSeq: seq - 1 } : {},
    );
    expect(result.applied?.outcome.type).not.toBe('refused');
    this.outages.onApplied(new AppliedEntry(result, this.driver.time));
  }

  open(host = 'host-a'): number {
    return this.driver.open({ label: `job pid 1 on ${host}` });
  }

  /** Creates a node with its parents. It is ephemeral if it has a session. */
  add(path: string, session = 0, text = '') {
    if (!this.driver.tree.stat(parentPath(path)!)) this.add(parentPath(path)!);
    const nodeKind = session ? 'ephemeral' : 'container';
    this.apply(create(path, { nodeKind, data: bytes(text) }), session);
  }

  crash(session: number) {
    const { lastRevision } = this.driver.tree.session(sid(session))!;
    const fence = { session: sid(session), epoch: 1, lastRevision, term: asTerm(1) };
    this.apply({ kind: 'expireSession', ...fence, cause: 'expiry', suspects: 'none' });
  }

  /** Adds a participant that offers the keys, and owns some. */
  join(n: number, offered: string[], owned: string[], list = 1) {
    const [session, id] = [this.open(`host-${n}`), `participant-seq-${number(n)}`];
    const listPath = `${GROUP}/shares/${hash(list)}`;
    this.add(`${GROUP}/${id}`, session);
    if (!this.driver.tree.stat(listPath)) this.add(listPath, 0, JSON.stringify(offered));
    this.add(`${listPath}/${id}`, session);
    for (const key of owned) this.add(`${GROUP}/keys/${key}`, session, id);
    const path = `${GROUP}/problems/${id}`;
    const report = (problems?: object) => {
      if (!this.driver.tree.stat(`${GROUP}/problems`)) this.add(`${GROUP}/problems`);
      const data = bytes(JSON.stringify(problems ?? {}));
      const operations = [
        ...(this.driver.tree.stat(path) ? [remove(path)] : []),
        ...(problems ? [create(path, { nodeKind: 'ephemeral', data })] : []),
      ];
      this.apply({ kind: 'transact', guards: [], operations }, session);
    };
    return { session, id, offer: `${listPath}/${id}`, report };
  }

  lockKey(path: string, uuid: string, flags = '0', lockDelayMs = 0, node = {}) {
    if (!this.driver.tree.stat(parentPath(path)!)) this.add(parentPath(path)!);
    const spec = { uuid, host: `host-${uuid}`, endsWithAgent: true, checks: [], lockDelayMs };
    const protocolData = '{"Name":"backup"}';
    this.apply({
      kind: 'openLockSession',
      ...spec,
      ...node,
      behavior: 'delete',
      protocolData,
      timeoutMs: 0,
    });
    const lock = { holder: uuid, lockIndex: 1 };
    const setKey = { kind: 'setKey', path, data: bytes('value'), flags, lock } as const;
    this.apply({ kind: 'transact', guards: [], operations: [setKey] });
  }

  readPage(filter: QueueFilter, after?: QueueCursor, client: Partial<QueryContext> = {}) {
    const authorizer = createAllowAllAuthorizer();
    const { time, tree } = this.driver;
    const member = { authorizer, keyOutages: this.outages, clock: { wallMs: () => time } };
    const context = { identities: [], root: '/', ...member, ...client };
    const query = { type: 'queues', ...filter, path: filter.path ?? '/', after } as const;
    const result = executeQuery(tree, query, context as QueryContext);
    if (result.type !== 'queues') throw new Error(result.type);
    return result;
  }

  read(filter: QueueFilter = {}, client: Partial<QueryContext> = {}): Queue[] {
    const queues: Queue[] = [];
    let after: QueueCursor | undefined;
    do {
      const page = this.readPage(filter, after, client);
      appendQueues(queues, page.queues);
      after = page.next;
    } while (after);
    return queues;
  }

  listHolders(): string[] {
    const contenders = this.read().flatMap((queue) => queue.contenders);
    return contenders.filter(({ state }) => state !== 'waiting').map(({ node }) => node);
  }

  readKeys() {
    const keys = this.read({ keyLimit: 99 })[0]?.keys ?? [];
    const describe = (it: Queue['keys'][number]) => it.state + (it.isUnserved ? ' unserved' : '');
    return Object.fromEntries(keys.map((it) => [it.key, describe(it)]));
  }
}

describe('who holds', () => {
  const OWN = `lock-${number(0)}__lock__`;
  test.each<[string, string[], number[]]>([
    ['the order of creation, not of names', [OWN, 'backup-job', OWN], [0]],
    ['an unknown program that came first', ['zz', OWN], [0]],
    ['one of two unknown programs', ['b', 'a'], [0]],
    ['the lowest limit of a semaphore', ['permit-of-3-seq-', 'x', 'permit-of-2-seq-'], [0, 1]],
    [
      "kazoo's readers, up to a writer",
      ['a__rlock__', 'b__rlock__', 'c__lock__', 'd__rlock__'],
      [0, 1],
    ],
    ["Curator's writer, and no reader", ['_c_a-__WRIT__', '_c_b-__READ__'], [0]],
    ["Curator's latch", ['_c_b-latch-', '_c_a-latch-'], [0]],
    ['both kazoo and Curator, which ignore each other', ['a__lock__', '_c_b-lock-', OWN], [0, 1]],
    ['the SDK ahead of kazoo and Curator', [OWN, 'a__lock__', '_c_b-lock-'], [0]],
    ["the SDK, and Curator's reader, which ignores it", [OWN, '_c_a-__READ__'], [0, 1]],
    ["the SDK, and Curator's latch, which ignores it", [`candidate-${OWN}`, '_c_a-latch-'], [0, 1]],
    ["Curator's mutex, and its writer, which ignores it", ['_c_a-lock-', '_c_b-__WRIT__'], [0, 1]],
    [
      'a permit, and two locks that ignore it',
      ['permit-of-1-seq-', 'a__lock__', 'b-lock-'],
      [0, 1, 2],
    ],
  ])('the query respects %s', (_, names, holders) => {
    const fixture = new Fixture();
    const paths = names.map((name, i) => `/locks/a/${name}${/[-_]$/.test(name) ? number(i) : ''}`);
    for (const path of paths) fixture.add(path, fixture.open());
    expect(fixture.listHolders()).toEqual(holders.map((i) => paths[i]));
    expect(fixture.read()).toMatchObject([{ waiterCount: names.length - holders.length }]);
  });

  test("Curator's reader that was the writer holds ahead of an older writer", () => {
    const fixture = new Fixture();
    const paths = [`__WRIT__${number(0)}`, `__WRIT__${number(1)}`, `__READ__${number(0)}`].map(
      (name) => `/app/_c_a-${name}`,
    );
    for (const path of paths) fixture.add(path, fixture.open());
    expect(fixture.listHolders()).toEqual([paths[0], paths[2]]);
    fixture.apply(remove(paths[0]!));
    expect(fixture.listHolders()).toEqual([paths[2]]);
  });

  test('registrations are no lock, and a lock named like a part of a group is one', () => {
    const fixture = new Fixture();
    const locks = ['/locks/a/keys', `/locks/a/shares/${hash(1)}`, '/locks/a/locks'].sort();
    for (const path of ['/brokers/ids/1', `/workers/member_${number(0)}`, '/locks/plain'])
      fixture.add(path, fixture.open());
    for (const path of locks) fixture.add(`${path}/${OWN}${number(0)}`, fixture.open());
    expect(fixture.read().map(({ path }) => path)).toEqual(locks);
  });

  test('a Consul lock is held, then delayed, and its semaphore has holders and waiters', () => {
    const fixture = new Fixture();
    fixture.lockKey('/kv/leader', 'a', '0', 15_000);
    for (const uuid of ['c', 'b'])
      fixture.lockKey(`/kv/pool/${uuid}`, uuid, CONSUL_SEMAPHORE_FLAGS);
    fixture.add('/kv/pool/.lock', 0, '{"Limit":1,"Holders":{"b":true,"dead":true}}');
    const holder = { state: 'holding', host: 'host-a', client: 'Consul session backup' };
    expect(fixture.read()).toMatchObject([
      { path: '/kv/leader', kind: 'lock', contenders: [holder] },
      {
        path: '/kv/pool',
        limit: 1,
        contenders: [
          { host: 'host-b', state: 'holding' },
          { host: 'host-c', state: 'waiting' },
        ],
      },
    ]);
    fixture.apply({ kind: 'closeLockSession', uuid: 'a' });
    expect(fixture.read()[0]).toMatchObject({ holderCount: 0, contenders: [{ state: 'delayed' }] });
  });

  test("the lock-delay of an ended contender of Consul's semaphore is no lock", () => {
    const fixture = new Fixture();
    fixture.lockKey('/kv/pool/a', 'a', CONSUL_SEMAPHORE_FLAGS, 15_000);
    fixture.apply({ kind: 'closeLockSession', uuid: 'a' });
    expect(fixture.read()).toEqual([]);
  });

  test('the member at which a Consul client has created its session is not its host', () => {
    const fixture = new Fixture();
    fixture.lockKey('/kv/leader', 'a', '0', 0, { host: 'r1', endsWithAgent: false });
    expect(fixture.read()).toMatchObject([{ contenders: [{ state: 'holding', host: '' }] }]);
  });

  test('a rejected transaction and an ended session leave nothing in the index', () => {
    const fixture = new Fixture();
    const { session } = fixture.join(0, ['a'], ['a']);
    const operations = [remove(`${GROUP}/keys/a`), remove('/missing')];
    fixture.driver.apply({ kind: 'transact', guards: [], operations });
    expect(fixture.readKeys()).toEqual({ a: 'owned' });
    fixture.crash(session);
    fixture.apply(remove(`${GROUP}/shares/${hash(1)}`));
    const { all, groups } = fixture.driver.tree.locks.queues;
    expect([all.findNext(''), groups.findNext('')]).toEqual([undefined, undefined]);
  });

  test('a deletion takes what is held below it, and nothing from a waiter', () => {
    const fixture = new Fixture();
    const [holder, waiter] = [0, 1].map((i) => `/locks/a/${OWN}${number(i)}`) as [string, string];
    for (const path of [holder, waiter]) fixture.add(path, fixture.open());
    fixture.join(0, ['x', 'y'], ['x']);
    fixture.join(1, ['x', 'y'], ['y']);
    const findHosts = (path: string) => {
      const queues = [{ path }, ...listEnclosingFilters(path)].flatMap((it) => fixture.read(it));
      return selectHeldLocks(queues, path).map(({ host }) => host);
    };
    expect(['/locks', holder, waiter, `${GROUP}/keys/y`, `${GROUP}/keys`].map(findHosts)).toEqual([
      ['host-a'],
      ['host-a'],
      [],
      ['host-1'],
      ['host-0', 'host-1'],
    ]);
  });
});

describe('pages and permissions', () => {
  test('a long queue continues on the next page, or begins again if the cursor has left', () => {
    const fixture = new Fixture();
    const session = fixture.open();
    const paths = Array.from({ length: 1_100 }, (_, i) => `/elections/a/n${number(i)}`);
    fixture.add('/elections/a');
    const data = bytes('v'.repeat(2_000));
    for (const path of paths) fixture.apply(create(path, { nodeKind: 'ephemeral', data }), session);
    fixture.add('/elections/b/n', session);
    const listNodes = (queues: Queue[]) => queues.flatMap((it) => it.contenders.map((c) => c.node));
    expect(listNodes(fixture.read())).toEqual([...paths, '/elections/b/n']);
    const { next } = fixture.readPage({});
    fixture.apply(remove(next!.node));
    expect(fixture.readPage({}, next).queues[0]).toMatchObject({ isContinued: false });
  });

  test('a subtree does not include a sibling whose name begins with its own', () => {
    const fixture = new Fixture();
    for (const name of ['a', 'a-b', 'a/b', 'ab']) fixture.add(`/locks/${name}/n`, fixture.open());
    const listPaths = (filter: QueueFilter) => fixture.read(filter).map(({ path }) => path);
    expect(listPaths({ path: '/locks/a' })).toEqual(['/locks/a', '/locks/a/b']);
    expect(listPaths({ path: '/locks/a', isExact: true })).toEqual(['/locks/a']);
    expect(fixture.read({}, { root: toNamespaceRoot('staging') })).toEqual([]);
  });

  test('an ACL hides the queues below it, the value of its node, and the keys of a group', () => {
    const fixture = new Fixture();
    const hide = (path: string) =>
      fixture.apply(setAcl(path, [{ scheme: 'ip', id: '10.0.0.1', permissions: READ }]));
    fixture.add('/locks/secret/a/n', fixture.open());
    fixture.add('/locks/open/n', fixture.open(), 'password');
    fixture.join(0, ['tenant'], ['tenant']);
    for (const path of ['/locks/secret', '/locks/open/n', `${GROUP}/keys`]) hide(path);
    const queues = fixture.read({ keyLimit: 9 });
    expect(queues.map(({ path }) => lastPathSegment(path))).toEqual(['orders', 'open']);
    expect(JSON.stringify(queues)).not.toMatch(/secret|password|tenant/);
    expect(fixture.read({ find: 'password' })).toEqual([]);
  });
});

describe('keys without a running owner', () => {
  test('a key that moves is not unserved, although another has had no owner for long', () => {
    const fixture = new Fixture();
    fixture.join(0, ['moves', 'never%2Fowned'], ['moves']);
    fixture.driver.time += 5 * MINUTE;
    fixture.apply(remove(`${GROUP}/keys/moves`));
    expect(fixture.readKeys()).toEqual({ moves: 'unowned', 'never/owned': 'unowned unserved' });
  });

  test('a failing key stays unserved while its error changes, and starts over once it has run', () => {
    const fixture = new Fixture();
    const { report } = fixture.join(0, ['a', 'b'], ['a', 'b']);
    for (const error of ['one', 'two', 'three']) {
      fixture.driver.time += MINUTE / 2;
      report({ failing: [{ key: 'a', error }], stuck: error === 'three' ? ['b', 'moved'] : [] });
    }
    expect(fixture.readKeys()).toEqual({ a: 'failing unserved', b: 'stuck' });
    report();
    expect(fixture.readKeys()).toEqual({ a: 'owned', b: 'owned' });
    report({ failing: [{ key: 'a', error: 'again' }] });
    expect(fixture.read({ hasUnservedKeys: true })).toEqual([]);
  });

  test('a key that a deploy has removed from the list is not reported', () => {
    const fixture = new Fixture();
    const old = fixture.join(0, ['kept', 'removed'], ['removed']);
    fixture.join(1, ['kept'], ['kept'], 2);
    fixture.crash(old.session);
    fixture.driver.time += 2 * MINUTE;
    expect(fixture.readKeys()).toEqual({ kept: 'owned' });
    expect(fixture.outages.isAbandonedList(parentPath(old.offer)!, fixture.driver.time)).toBe(
      false,
    );
  });

  test('the list of a group is retained for a day after a crash, but not after a shutdown', () => {
    const fixture = new Fixture();
    const isRetained = (afterMs: number) =>
      fixture.outages.isAbandonedList(`${GROUP}/shares/${hash(1)}`, fixture.driver.time + afterMs);
    fixture.crash(fixture.join(0, ['a'], ['a']).session);
    expect([isRetained(MINUTE), isRetained(24 * 60 * MINUTE)]).toEqual([true, false]);
    fixture.apply({ kind: 'closeSession' }, fixture.join(1, ['a'], ['a']).session);
    expect(isRetained(MINUTE)).toBe(false);
  });

  test('the keys of a group that was shut down are not reported while its list remains', () => {
    const fixture = new Fixture();
    fixture.apply({ kind: 'closeSession' }, fixture.join(0, ['a'], ['a']).session);
    expect(fixture.readKeys()).toEqual({});
    fixture.outages.reset(fixture.driver.time);
    fixture.driver.time += 2 * MINUTE;
    expect(fixture.readKeys()).toEqual({});
    fixture.apply(remove(`${GROUP}/keys`));
    expect(fixture.outages.isAbandonedList(LIST, fixture.driver.time)).toBe(false);
  });

  test.each(['before', 'after'])(
    'a member that restarts %s the leader has removed `keys` still reports a crashed group',
    (order) => {
      const fixture = new Fixture();
      fixture.crash(fixture.join(0, ['a'], ['a']).session);
      if (order === 'before') fixture.outages.reset(fixture.driver.time);
      fixture.driver.time += MINUTE;
      fixture.apply(remove(`${GROUP}/keys`));
      if (order === 'after') fixture.outages.reset(fixture.driver.time);
      fixture.driver.time += MINUTE;
      expect(fixture.readKeys()).toEqual({ a: 'unowned unserved' });
      const isRetained = (afterMs: number) =>
        fixture.outages.isAbandonedList(LIST, fixture.driver.time + afterMs);
      expect([isRetained(0), isRetained(24 * 60 * MINUTE)]).toEqual([true, false]);
    },
  );

  test('a key whose owners keep crashing is failing, until one has lasted 30 s', () => {
    const fixture = new Fixture();
    const states: string[] = [];
    for (let i = 0; i < 8; i++) {
      const { session } = fixture.join(i, ['a'], ['a']);
      states.push(fixture.readKeys().a!);
      fixture.driver.time += MINUTE / 5;
      fixture.crash(session);
    }
    expect([...new Set(states)]).toEqual(['owned', 'failing', 'failing unserved']);
    fixture.join(8, ['a'], ['a']);
    expect(fixture.read({ keyLimit: 1 })[0]!.keys[0]!.error).toBe('its last 8 owners have crashed');
    fixture.driver.time += MINUTE / 2;
    expect(fixture.readKeys()).toEqual({ a: 'owned' });
  });

  test('a failing key stays unserved through restarts of its worker, and a moving one does not', () => {
    const fixture = new Fixture();
    for (let i = 0; i < 4; i++) {
      const { session, report } = fixture.join(i, ['fails', 'moves'], ['fails', 'moves']);
      report({ failing: [{ key: 'fails', error: '' }] });
      fixture.driver.time += MINUTE / 3;
      fixture.apply({ kind: 'closeSession' }, session);
    }
    fixture.join(4, ['fails', 'moves'], []);
    expect(fixture.readKeys()).toEqual({ fails: 'unowned unserved', moves: 'unowned' });
  });

  test('the times of keys that the group does not have are forgotten', () => {
    const fixture = new Fixture();
    const { session, id } = fixture.join(0, ['a'], ['a']);
    const path = `${GROUP}/problems/${id}`;
    for (let i = 0; i < 12; i++) {
      const stuck = Array.from({ length: 100 }, (_, n) => `${i}-${n}`);
      fixture.add(path, session, JSON.stringify({ stuck }));
      fixture.apply(set(path));
      fixture.apply(remove(path));
    }
    const key = { key: '0-0', state: 'stuck', source: { stat: { createTime: -1 } } } as const;
    expect(fixture.outages.getSince(GROUP, key as never)).toBe(-1);
  });

  test('a group that is used again does not count the time in which it had no keys', () => {
    const fixture = new Fixture();
    fixture.apply({ kind: 'closeSession' }, fixture.join(0, ['a'], ['a']).session);
    fixture.apply(remove(`${GROUP}/shares/${hash(1)}`));
    fixture.driver.time += 5 * MINUTE;
    fixture.join(1, ['a'], []);
    expect(fixture.readKeys()).toEqual({ a: 'unowned' });
  });

  test('after a checkpoint, a key without an owner counts from then, not from its list', () => {
    const fixture = new Fixture();
    fixture.join(0, ['a'], ['a']);
    fixture.driver.time += 5 * MINUTE;
    fixture.apply(remove(`${GROUP}/keys/a`));
    fixture.outages.reset(fixture.driver.time);
    expect(fixture.readKeys()).toEqual({ a: 'unowned' });
    fixture.driver.time += MINUTE;
    expect(fixture.readKeys()).toEqual({ a: 'unowned unserved' });
  });

  test('the counts are a lower bound if a participant has more failing keys than are recorded', () => {
    const fixture = new Fixture();
    const keys = Array.from({ length: 101 }, (_, i) => `k${i}`);
    fixture
      .join(0, keys, keys)
      .report({ failing: keys.slice(1).map((key) => ({ key, error: '' })) });
    expect(fixture.read()[0]!.keyCounts).toMatchObject({ failing: 100, isLowerBound: true });
  });
});
