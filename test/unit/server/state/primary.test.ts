/** Tests how the state machine decides the claims to a service's primary role. */
import { describe, expect, test } from 'vitest';
import { mayHavePrimaryTag } from '../../../../src/common/codec/primary-tag.js';
import { asTerm } from '../../../../src/common/model/id-types.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { PRIMARY_RECORDS_MAX, SUPERSEDED_IDS_MAX } from '../../../../src/server/state/limits.js';
import { bytes, create, register, remove, rev, set } from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';
import { expireCheck, managed, reload, report, ttlCheck } from '../../../support/state/managed.js';
import {
  AUTHOR,
  encodeServer,
  PRIMARY,
  PrimaryDriver,
  REPLICA,
} from '../../../support/state/primary.js';

type Case = [title: string, run: (db: PrimaryDriver) => PrimaryDriver, claims: string];

const DOWN = { ...PRIMARY, state: 'DOWN' } as const;
const STARTING = { state: 'STARTING' } as const;
const at = (address: string, port = 5432) => ({ ...PRIMARY, address, port });

function registerManaged(id: string, fields: object, status: 'passing' | 'critical' = 'passing') {
  const checks = [{ ...ttlCheck('ttl'), status }];
  return managed(id, { checks }, { service: 'db', data: encodeServer(id, fields) });
}

const startPair = () => new PrimaryDriver().start('a', PRIMARY).start('b', REPLICA);

// biome-ignore format: one case per line
test.each<Case>([
  ['a replica gains the tag', (db) => db.update('b', PRIMARY), 'a standby, b current'],
  ['a replica gains the valueless tag', (db) => db.update('b', { tags: { Primary: '' } }), 'a standby, b current'],
  ['a replica has the valueless tag beside its role', (db) => db.update('b', { tags: { primary: '', role: 'replica' } }), 'a current'],
  ['it is promoted, and a replica has the valueless tag', (db) => db.promote('a').update('b', { tags: { primary: '', role: 'replica' } }), 'a current, b superseded'],
  ['a replica that is DOWN gains the tag', (db) => db.update('b', DOWN), 'a standby, b current'],
  ['a replica replaces its registration with one that has the tag', (db) => db.registerAgain('b', PRIMARY), 'a standby, b current'],
  ['a replica restarts with the tag', (db) => db.start('b', PRIMARY), 'a current, b standby'],
  ['it is demoted and restarts from its old configuration', (db) => db.update('a', REPLICA).update('b', PRIMARY).start('a', PRIMARY), 'a standby, b current'],
  ['a clone of the replica takes over its id with the tag', (db) => db.start('b', at('c')), 'a current, b standby'],
  ['a replica returns from a timeout with the tag', (db) => db.expire('b').start('b', PRIMARY), 'a current, b standby'],
  ['an instance adds the tag as it starts', (db) => db.start('c', STARTING).update('c', PRIMARY), 'a current, c standby'],
  ['a replica adds the tag while it is STARTING', (db) => db.update('b', { ...PRIMARY, ...STARTING }), 'a current, b standby'],
  ['its successor starts', (db) => db.start('c', PRIMARY), 'a current, c standby'],
  ['its successor starts, and it registers again', (db) => db.start('c', PRIMARY).registerAgain('a', PRIMARY), 'a current, c standby'],
  ['its successor starts, and it stops', (db) => db.start('c', PRIMARY).stop('a'), 'c current'],
  ['its successor starts, and it is drained', (db) => db.start('c', PRIMARY).drain('a'), 'a standby, c current'],
  ['its successor starts, and it fails', (db) => db.start('c', PRIMARY).update('a', DOWN), 'a standby, c current'],
  ['its successor starts, and it fails and recovers', (db) => db.start('c', PRIMARY).update('a', DOWN).update('a', PRIMARY), 'a standby, c current'],
  ['its successor starts, and it drops the tag', (db) => db.start('c', PRIMARY).update('a', REPLICA), 'c current'],
  ['its successor starts, and it times out', (db) => db.start('c', PRIMARY).expire('a'), 'a standby, c current'],
  ['it returns from a timeout beside its successor', (db) => db.expire('a').start('c', PRIMARY).start('a', PRIMARY), 'a standby, c current'],
  ['it fails over and back', (db) => db.stop('a').start('c', PRIMARY).stop('c').start('a', PRIMARY), 'a current'],
  ['it returns to an earlier address', (db) => db.stop('a').start('a', at('c')).stop('a').start('a', PRIMARY), 'a current'],
  ['it is listed again as a suspect', (db) => db.expire('a', 'unlisted').relist(), 'a current'],
  ['a standby drops and gains the tag', (db) => db.start('c', PRIMARY).update('c', REPLICA).update('c', PRIMARY), 'a standby, c current'],
  ['a standby is promoted', (db) => db.start('c', PRIMARY).promote('c'), 'a superseded, c current'],
])('with the primary a, when %s', (_, run, claims) => {
  expect(run(startPair()).claims).toBe(claims);
});

// biome-ignore format: one case per line
test.each<[...Case, promoted: string]>([
  ['runs', (db) => db, 'a standby, b current', 'a superseded, b current'],
  ['is DOWN', (db) => db.update('b', DOWN), 'a standby, b current', 'a superseded, b current'],
  ['is drained', (db) => db.drain('b'), 'a standby, b current', 'a superseded, b current'],
  ['registers again', (db) => db.registerAgain('b', PRIMARY), 'a standby, b current', 'a superseded, b current'],
  ['is a suspect', (db) => db.expire('b'), 'a current, b standby', 'a superseded, b current'],
  ['has left', (db) => db.stop('b'), 'a current', 'a superseded'],
  ['has restarted', (db) => db.start('b', PRIMARY), 'a current, b standby', 'a superseded, b current'],
  ['has restarted under a new id', (db) => db.stop('b').start('c', at('b')), 'a current, c standby', 'a superseded, c superseded'],
  ['has dropped the tag', (db) => db.update('b', REPLICA), 'a current', 'a superseded'],
])('when the old primary has returned and the new one %s', (_, run, claims, promoted) => {
  const failOver = (db: PrimaryDriver) =>
    db.expire('a', 'unlisted').update('b', PRIMARY).start('a', PRIMARY);
  expect(run(failOver(startPair())).claims).toBe(claims);
  expect(run(failOver(startPair().promote('a'))).claims).toBe(promoted);
});

describe('in an upgraded cluster without a record', () => {
  const failOver = () => startPair().upgrade().stop('a').update('b', PRIMARY).start('a', PRIMARY);

  // biome-ignore format: one case per line
  test.each<Case>([
    ['is running', (db) => db, 'a superseded, b current'],
    ['has left', (db) => db.stop('a'), 'b current'],
    ['has timed out', (db) => db.expire('a', 'unlisted'), 'b current'],
    ['is a suspect', (db) => db.expire('a'), 'a superseded, b current'],
    ['has dropped the tag', (db) => db.update('a', REPLICA), 'b current'],
  ])('a gain supersedes the primary, which %s', (_, run, claims) => {
    const db = run(startPair().upgrade()).update('b', PRIMARY);
    expect(db.claims).toBe(claims);
    expect(db.start('a', PRIMARY).stop('b').claims).toBe('a superseded');
  });

  // biome-ignore format: one case per line
  test.each<Case>([
    ['b restarts', (db) => db.stop('b').start('b', PRIMARY), 'a superseded, b current'],
    ['b times out', (db) => db.expire('b'), 'a superseded, b current'],
    ['b restarts while a is away', (db) => db.stop('a').stop('b').start('b', PRIMARY).start('a', PRIMARY).stop('b'), 'a superseded'],
    ['both time out, and a returns first', (db) => db.expire('b', 'unlisted').expire('a', 'unlisted').start('a', PRIMARY), 'a superseded'],
    ['b leaves after a checkpoint', (db) => new PrimaryDriver(reload(db.tree)).stop('b'), 'a superseded'],
    ['b leaves after a restore', (db) => db.restore().start('a', PRIMARY).stop('b'), 'a superseded'],
    ['a new pod replaces b', (db) => db.start('c', PRIMARY).stop('b'), 'a superseded, c current'],
    ['a third server gains the tag and leaves', (db) => db.start('c', REPLICA).update('c', PRIMARY).stop('c'), 'a superseded, b superseded'],
    ['a gains the tag', (db) => db.update('a', REPLICA).update('a', PRIMARY), 'a current, b superseded'],
    ['a is promoted, and the record is reset', (db) => db.promote('a').reset(), 'a current, b standby'],
    ['b leaves, and the service is reset', (db) => db.stop('b').reset(), 'a current'],
    ['b leaves, and a is deployed again', (db) => db.stop('b').stop('a').start('a', PRIMARY), 'a current'],
  ])('the former primary a has returned, and %s', (_, run, claims) => {
    expect(run(failOver()).claims).toBe(claims);
  });

  test('a primary that drops and gains the tag does not supersede itself', () => {
    const db = startPair().upgrade().update('a', REPLICA).update('a', PRIMARY);
    expect(db.start('a', PRIMARY).claims).toBe('a current');
  });

  test("former primaries are forgotten with the service's node", () => {
    const db = failOver().stop('a').stop('b');
    expect(db.executeForCode(remove('/services/db'))).toBe('deleted');
    expect(db.start('a', PRIMARY).claims).toBe('a current');
  });

  test('only the latest former primaries are remembered', () => {
    const db = new PrimaryDriver().upgrade().start('s0', PRIMARY);
    for (let i = 1; i <= SUPERSEDED_IDS_MAX + 1; i++)
      db.start(`s${i}`, REPLICA).update(`s${i}`, PRIMARY);
    expect(db.claims).toMatch(/^s0 standby, s1 superseded, /);
  });
});

describe('when a check has moved the role from a to the younger b', () => {
  const failOver = (fields: object = PRIMARY) =>
    new PrimaryDriver().start('a', PRIMARY).start('b', fields).update('a', DOWN);
  const REGISTERED = { ...PRIMARY, registeredAt: 4_711 };

  // biome-ignore format: one case per line
  test.each<Case>([
    ['a passes again', (db) => db.update('a', PRIMARY), 'a standby, b current'],
    ['a passes again, and b updates itself', (db) => db.update('a', PRIMARY).update('b', { ...PRIMARY, weight: 1 }), 'a standby, b current'],
    ['a passes again, and b registers again', (db) => db.update('a', PRIMARY).registerAgain('b', PRIMARY), 'a standby, b current'],
    ['a passes again after a checkpoint', (db) => new PrimaryDriver(reload(db.tree)).registerAgain('a', PRIMARY), 'a standby, b current'],
    ['a passes again, and b fails', (db) => db.update('a', PRIMARY).update('b', DOWN), 'a current, b standby'],
    ['a passes again, and b times out', (db) => db.update('a', PRIMARY).expire('b'), 'a current, b standby'],
    ['a passes again, and b restarts', (db) => db.update('a', PRIMARY).start('b', PRIMARY), 'a current, b standby'],
    ['a passes again, and the cluster is restored', (db) => db.update('a', PRIMARY).restore(), 'a standby, b current'],
    ['a gains the tag', (db) => db.update('a', REPLICA).update('a', PRIMARY), 'a current, b standby'],
    ['b fails too', (db) => db.update('b', DOWN), 'a standby, b current'],
    ['b times out', (db) => db.expire('b'), 'a standby, b current'],
    ['b is relisted after a has got the role', (db) => db.expire('b', 'unlisted').relist(), 'a current, b standby'],
  ])('and %s', (_, run, claims) => {
    expect(run(failOver()).claims).toBe(claims);
  });

  test('b keeps the role when it moves to another session', () => {
    const db = failOver(REGISTERED).update('a', PRIMARY);
    expect(db.start('b', REGISTERED).claims).toBe('a standby, b current');
  });

  test('a managed b keeps the role when either registers again', () => {
    const db = new PrimaryDriver();
    const put = (id: string) =>
      db.execute(managed(id, { checks: [{ ...ttlCheck(id), status: 'passing' }] }, toFields(id)));
    const toFields = (id: string) => ({ service: 'db', data: encodeServer(id, PRIMARY) });
    for (const id of 'ab') put(id);
    for (const status of ['critical', 'passing'] as const)
      db.execute({ ...report('a', status), service: 'db' });
    for (const id of 'ba') put(id);
    expect(db.claims).toBe('a standby, b current');
  });
});

test('a relisted suspect that was the primary does not take the role from an unhealthy successor', () => {
  const db = new PrimaryDriver().start('b', PRIMARY).start('c', DOWN).expire('b', 'unlisted');
  expect(db.relist().claims).toBe('b standby, c current');
});

test('a hundred deploys leave the last instance as the primary, and no record', () => {
  const db = new PrimaryDriver().start('s0', PRIMARY);
  for (let i = 1; i <= 100; i++)
    expect(db.start(`s${i}`, PRIMARY).stop(`s${i - 1}`).claims).toBe(`s${i} current`);
  expect(db.tree.listPrimaryRecords()).toEqual([]);
});

test("the record outlives the service's node and a checkpoint", () => {
  const db = startPair().promote('a').stop('a').stop('b');
  expect(db.executeForCode(remove('/services/db'))).toBe('deleted');
  expect(new PrimaryDriver(reload(db.tree)).start('b', PRIMARY).claims).toBe('b superseded');
});

test('one revision carries both sides of a failover, and each event has its annotation', () => {
  const db = startPair();
  const { events } = db.apply({ ...set('/services/db/b'), data: encodeServer('b', PRIMARY) });
  expect(
    events.map(({ type, path, extension }) => [type, path, extension?.health.annotations?.primary]),
  ).toEqual([
    ['changed', '/services/db/b', 'current'],
    ['healthChanged', '/services/db/a', 'standby'],
  ]);
});

test('a transaction that creates an instance and then adds the tag is a registration', () => {
  const db = startPair();
  const operations = [
    create('/services/db/c', { data: encodeServer('c', REPLICA) }),
    { ...set('/services/db/c'), data: encodeServer('c', PRIMARY) },
  ];
  db.execute({ kind: 'transact', guards: [], operations });
  expect(db.claims).toBe('a current, c standby');
});

test('a managed instance gains the tag by registering again, and keeps the role while its check is critical', () => {
  const db = new PrimaryDriver();
  const put = (id: string, fields: object, status: 'passing' | 'critical' = 'passing') => {
    db.execute(registerManaged(id, fields, status));
    return db.claims;
  };
  put('a', PRIMARY);
  put('b', REPLICA, 'critical');
  expect(put('b', PRIMARY)).toBe('a standby, b current');
  expect(put('a', PRIMARY)).toBe('a standby, b current');
  expect(put('c', PRIMARY)).toBe('a standby, b current, c standby');
});

test('a managed replica that returns with the tag after its TTL has expired does not gain it', () => {
  const db = new PrimaryDriver();
  const put = (id: string, fields: object) =>
    db.execute(managed(id, { checks: [ttlCheck('c')] }, { data: encodeServer(id, fields) }));
  put('a', REPLICA);
  put('b', PRIMARY);
  db.execute(expireCheck(db, 'c'));
  put('a', PRIMARY);
  expect(db.tree.get('/services/web/a')!.extension!.health.annotations?.primary).toBe('standby');
});

test('a healthy claimant takes the role once the first is critical', () => {
  const db = new PrimaryDriver();
  db.execute(registerManaged('a', PRIMARY));
  db.execute(registerManaged('c', at('a')));
  db.execute({ ...report('ttl', 'critical'), service: 'db' });
  expect(db.claims).toBe('a standby, c current');
});

test('a primary that is served only because its service fails open is replaceable', () => {
  const db = new PrimaryDriver();
  const data = bytes('{"fields":{"failOpen":"on"}}');
  db.execute({ kind: 'setSettings', ...AUTHOR, data, version: -1 });
  db.execute(registerManaged('a', PRIMARY, 'critical'));
  db.execute({ ...report('ttl', 'critical'), service: 'db' });
  expect(db.instances).toMatchObject([{ state: 'UP', annotations: { primary: 'current' } }]);
  db.execute(registerManaged('b', PRIMARY));
  expect(db.claims).toBe('a standby, b current');
});

test.each([
  '{"role":"primary"}',
  '{"role":"PRIMARY"}',
  '{"r\\u006fle" : "pri\\u006Dary"}',
  '{"primary":""}',
])('the tags %s are a claim', (tags) => {
  const db = startPair();
  db.execute(set('/services/db/b', `{"address":"b","port":1,"tags":${tags}}`));
  expect(db.claims).toBe('a standby, b current');
});

test('the byte search finds every spelling of the tag at every offset', () => {
  const spell = (letter: string) =>
    [letter, letter.toUpperCase()].flatMap((text) => [
      text,
      `\\u00${text.charCodeAt(0).toString(16)}`,
    ]);
  const words = [...'primary'].reduce(
    (prefixes, letter) => prefixes.flatMap((prefix) => spell(letter).map((text) => prefix + text)),
    [''],
  );
  for (let offset = 0; offset <= 7; offset++)
    expect(
      words.find((word) => !mayHavePrimaryTag(Buffer.from(' '.repeat(offset) + word))),
    ).toBeUndefined();
});

test('the byte search rules out an instance without the tag', () => {
  expect(mayHavePrimaryTag(encodeServer('a', REPLICA))).toBe(false);
  expect(mayHavePrimaryTag(bytes('rimary'))).toBe(false);
});

test('an address that is not valid Unicode has the same status after a checkpoint', () => {
  const db = new PrimaryDriver().start('a', at(`\ud800${'x'.repeat(300)}`));
  checkTree(reload(db.tree));
  expect(db.claims).toBe('a current');
});

test('the record of a node whose name is longer than any id can be loaded from a checkpoint', () => {
  const db = new PrimaryDriver().start('b', PRIMARY).promote('b');
  const path = `/services/db/${'a'.repeat(1_100)}`;
  db.execute(create(path, { data: encodeServer('a', REPLICA) }));
  db.execute({ ...set(path), data: encodeServer('a', PRIMARY) });
  expect(db.claims).toContain('b superseded');
  expect(reload(db.tree).digest()).toBe(db.tree.digest());
});

describe('after a restore', () => {
  // biome-ignore format: one case per line
  test.each<[...Case, promoted: string]>([
    ['no instance has returned', (db) => db, 'a current', 'a superseded'],
    ['the primary has returned', (db) => db.start('a', PRIMARY), 'a current', 'a superseded'],
    ['the replica has returned with the tag', (db) => db.start('b', PRIMARY), 'a standby, b current', 'a superseded, b superseded'],
    ['the replica gains the tag', (db) => db.start('b', REPLICA).update('b', PRIMARY), 'a standby, b current', 'a superseded, b current'],
    ['the primary is promoted', (db) => db.promote('a').start('b', PRIMARY), 'a current, b superseded', 'a current, b superseded'],
  ])('when %s', (_, run, claims, promoted) => {
    expect(run(startPair().restore()).claims).toBe(claims);
    expect(run(startPair().promote('a').restore()).claims).toBe(promoted);
  });

  test('a gain from the backup counts only once its instance has responded', () => {
    const db = new PrimaryDriver();
    for (const fields of [REPLICA, PRIMARY]) db.execute(registerManaged('a', fields));
    expect(db.restore().start('b', PRIMARY).claims).toBe('a standby, b current');
    db.execute({ ...report('ttl', 'passing'), service: 'db' });
    expect(db.claims).toBe('a current, b standby');
  });
});

test('a recovery empties the recorded ID', () => {
  const { tree } = startPair().promote('a');
  const change = { action: 'recover', subject: '', actor: '', reason: '' } as const;
  const context = { revision: rev(1_000), term: asTerm(1), time: 0 };
  tree.reconfigure({ voters: [], learners: [], change }, context);
  expect(new PrimaryDriver(reload(tree)).claims).toBe('a superseded');
  expect(tree.listPrimaryRecords()).toEqual(['/services/db']);
});

describe('operator commands', () => {
  test('promote rejects an absent instance and one without the tag', () => {
    const db = startPair();
    const promote = (id: string) => db.executeForCode({ kind: 'promote', ...AUTHOR, id });
    expect(['c', 'b', 'a'].map(promote)).toEqual(['NO_NODE', 'INVALID_ARGUMENT', 'done']);
  });

  test('a reset lets the claims decide, and needs a record', () => {
    const db = startPair().start('c', PRIMARY).promote('c').reset();
    expect(db.claims).toBe('a standby, c current');
    expect(db.update('c', DOWN).claims).toBe('a current, c standby');
    expect(db.executeForCode({ kind: 'resetPrimary', ...AUTHOR })).toBe('NO_NODE');
  });

  test('each namespace has its own record, which is removed with it', () => {
    const db = startPair();
    const [namespace, sender] = [{ name: 'team', actor: '', reason: '' }, { namespace: 'team' }];
    db.execute({ kind: 'createNamespace', ...namespace });
    db.execute(register('db', 'c', { data: encodeServer('c', PRIMARY), isStatic: true }), sender);
    db.execute({ kind: 'promote', ...AUTHOR, id: 'c' }, sender);
    expect(db.claims).toBe('a current');
    expect(db.tree.listPrimaryRecords()).toEqual([`${toNamespaceRoot('team')}/services/db`]);
    db.execute({ kind: 'removeNamespace', ...namespace, recursive: true });
    expect(db.tree.listPrimaryRecords()).toEqual([]);
  });

  test('promote is rejected while the table of records is full, and the claim still holds', () => {
    const db = new PrimaryDriver();
    db.checksInvariants = false;
    const data = encodeServer('a', PRIMARY);
    for (let i = 0; i < PRIMARY_RECORDS_MAX; i++) {
      db.execute(register(`s${i}`, 'a', { data, isStatic: true }));
      db.execute({ kind: 'promote', ...AUTHOR, service: `s${i}`, id: 'a' });
    }
    expect(db.start('a', PRIMARY).claims).toBe('a current');
    expect(() => db.promote('a')).toThrow('TOO_LARGE');
    db.execute({ kind: 'resetPrimary', ...AUTHOR, service: 's0' });
    expect(db.promote('a').claims).toBe('a current');
  });
});
