/** Tests how the state machine decides the claims to a service's primary role. */
import { describe, expect, test } from 'vitest';
import { mayHavePrimaryTag } from '../../../src/codec/primary-record.js';
import { toNamespaceRoot } from '../../../src/model/namespace.js';
import {
  EXCLUDED_CLAIMANTS_MAX,
  PRIMARY_RECORDS_MAX,
  RESTORE_CONTEST_MS,
} from '../../../src/state/limits.js';
import { bytes, create, register, remove, rev, set } from '../../support/state/driver.js';
import { expireCheck, managed, reload, report, ttlCheck } from '../../support/state/managed.js';
import {
  AUTHOR,
  encodeServer,
  PRIMARY,
  PrimaryDriver,
  REPLICA,
} from '../../support/state/primary.js';

type Case = [title: string, run: (db: PrimaryDriver) => PrimaryDriver, claims: string];

const DOWN = { ...PRIMARY, state: 'DOWN' } as const;
const STARTING = { state: 'STARTING' } as const;
const at = (address: string, port = 5432) => ({ ...PRIMARY, address, port });

function registerManaged(id: string, fields: object, status: 'passing' | 'critical' = 'passing') {
  const checks = [{ ...ttlCheck('ttl'), status }];
  return managed(id, { checks }, { service: 'db', data: encodeServer(id, fields) });
}

const startPair = () => new PrimaryDriver().start('a', PRIMARY).start('b', REPLICA);
const failOver = () => startPair().expire('a', 'unlisted').update('b', PRIMARY);

// biome-ignore format: one case per line
test.each<Case>([
  ['a replica gains the tag', (db) => db.update('b', PRIMARY), 'a superseded, b current'],
  ['a replica gains the valueless tag', (db) => db.update('b', { tags: { Primary: '' } }), 'a superseded, b current'],
  ['a replica has the valueless tag beside its role', (db) => db.update('b', { tags: { primary: '', role: 'replica' } }), 'a current'],
  ['a replica that is DOWN gains the tag', (db) => db.update('b', DOWN), 'a superseded, b current'],
  ['a replica replaces its registration with one that has the tag', (db) => db.registerAgain('b', PRIMARY), 'a superseded, b current'],
  ['a replica restarts with the tag', (db) => db.start('b', PRIMARY), 'a current, b refused'],
  ['it is demoted and restarts from its old configuration', (db) => db.update('a', REPLICA).update('b', PRIMARY).start('a', PRIMARY), 'a refused, b current'],
  ['a clone of the replica takes over its id with the tag', (db) => db.start('b', at('c')), 'a current, b refused'],
  ['a replica returns from a timeout with the tag', (db) => db.expire('b').start('b', PRIMARY), 'a current, b refused'],
  ['an instance registers with the tag', (db) => db.start('c', PRIMARY), 'a current, c refused'],
  ['an instance adds the tag as it starts', (db) => db.start('c', STARTING).update('c', PRIMARY), 'a current, c refused'],
  ['it is drained and another registers', (db) => db.drain('a').start('c', PRIMARY), 'a current, c refused'],
  ['it is STARTING and another registers', (db) => db.start('a', STARTING).start('c', PRIMARY).update('a', PRIMARY), 'a current, c refused'],
  ['it is DOWN and another registers', (db) => db.update('a', DOWN).start('c', PRIMARY), 'a superseded, c current'],
  ['it is DOWN under a drain and another registers', (db) => db.update('a', DOWN).drain('a').start('c', PRIMARY), 'a superseded, c current'],
  ['it is a suspect and another registers', (db) => db.expire('a').start('c', DOWN), 'a superseded, c current'],
  ['it is gone and another registers', (db) => db.stop('a').start('c', PRIMARY), 'c current'],
  ['it is listed again as a suspect', (db) => db.expire('a', 'unlisted').relist(), 'a current'],
  ['it returns from a timeout', (db) => db.expire('a', 'unlisted').start('a', PRIMARY), 'a current'],
  ['it changes its address', (db) => db.update('a', at('c')), 'a current'],
  ['it restarts twice at a new address', (db) => db.stop('a').start('a', at('c')).stop('a').start('a', at('d')), 'a current'],
  ['it restarts under a new id', (db) => db.start('c', at('a')), 'a current, c refused'],
  ['it restarts under a new id, and the old one times out', (db) => db.start('c', at('a')).expire('a'), 'a superseded, c current'],
  ['it restarts under a new id, and the old one is removed', (db) => db.start('c', at('a')).stop('a'), 'c current'],
  ['it has a second id for a while', (db) => db.start('c', at('a')).stop('c'), 'a current'],
  ['it has a second id and is replaced', (db) => db.start('c', at('a')).update('b', PRIMARY).stop('a').stop('b').start('c', at('a')), 'c superseded'],
  ['a clone takes over its id', (db) => db.start('a', at('c')), 'a refused'],
  ['it takes its id back from a clone', (db) => db.start('a', at('c')).start('a', PRIMARY), 'a current'],
  ['a refused clone changes its address', (db) => db.start('a', at('c')).update('a', at('d')), 'a refused'],
  ['it fails after a claim was refused', (db) => db.start('c', PRIMARY).stop('a').update('c', PRIMARY).start('c', PRIMARY), 'c refused'],
  ['it drops the tag after a claim was refused', (db) => db.start('c', PRIMARY).update('a', REPLICA), 'c refused'],
  ['a refused instance drops and gains the tag', (db) => db.start('c', PRIMARY).update('c', REPLICA).update('c', PRIMARY), 'a superseded, c current'],
  ['a refused instance is promoted', (db) => db.start('c', PRIMARY).promote('c'), 'a superseded, c current'],
])('with the primary a, when %s', (_, run, claims) => {
  expect(run(startPair()).claims).toBe(claims);
});

// biome-ignore format: one case per line
test.each<Case>([
  ['is listed as a suspect', (db) => db.relist(), 'a superseded'],
  ['returns unchanged', (db) => db.start('a', PRIMARY), 'a superseded'],
  ['returns, times out and returns', (db) => db.start('a', PRIMARY).expire('a').start('a', PRIMARY), 'a superseded'],
  ['returns at another address', (db) => db.start('a', at('c')), 'a superseded'],
  ["returns at its successor's address", (db) => db.start('a', at('b')), 'a superseded'],
  ['returns under another id', (db) => db.start('c', at('a')), 'c superseded'],
  ['starts without the tag and then applies it', (db) => db.start('a', STARTING).update('a', PRIMARY), 'a superseded'],
  ['returns after a replica has used its address', (db) => db.start('c', { ...REPLICA, address: 'a' }).stop('c').start('a', PRIMARY), 'a superseded'],
  ['returns after a replica has used its id', (db) => db.start('a', { ...REPLICA, address: 'c' }).stop('a').start('a', PRIMARY), 'a superseded'],
  ['has been seen as a replica', (db) => db.start('a', REPLICA).stop('a').start('a', PRIMARY), 'a current'],
  ['is promoted', (db) => db.start('a', PRIMARY).promote('a'), 'a current'],
  ['is the only claimant at a reset', (db) => db.start('a', PRIMARY).reset(), 'a current'],
])('when the new primary is gone and the old one %s', (_, run, claims) => {
  expect(run(failOver().stop('b')).claims).toBe(claims);
});

test('an old primary whose generated id changes with its port stays superseded', () => {
  const db = new PrimaryDriver().start('h1-1', at('h1', 1));
  db.stop('h1-1').start('h1-2', at('h1', 2)).stop('h1-2').start('h1-3', at('h1', 3));
  expect(db.claims).toBe('h1-3 current');
  db.stop('h1-3').start('h2-1', at('h2', 1)).stop('h2-1').start('h1-4', at('h1', 4));
  expect(db.claims).toBe('h1-4 superseded');
});

test("the record outlives the service's node and a checkpoint", () => {
  const db = failOver().stop('b');
  expect(db.executeForCode(remove('/services/db'))).toBe('deleted');
  expect(new PrimaryDriver(reload(db.tree)).start('a', PRIMARY).claims).toBe('a superseded');
});

test('one revision carries both sides of a failover, and each event has its annotation', () => {
  const db = startPair();
  const { events } = db.apply({ ...set('/services/db/b'), data: encodeServer('b', PRIMARY) });
  expect(
    events.map(({ type, path, extension }) => [type, path, extension?.health.annotations?.primary]),
  ).toEqual([
    ['changed', '/services/db/b', 'current'],
    ['healthChanged', '/services/db/a', 'superseded'],
  ]);
});

test('a transaction that creates an instance and then adds the tag is a registration', () => {
  const db = startPair();
  const operations = [
    create('/services/db/c', { data: encodeServer('c', REPLICA) }),
    { ...set('/services/db/c'), data: encodeServer('c', PRIMARY) },
  ];
  db.execute({ kind: 'transact', guards: [], operations });
  expect(db.claims).toBe('a current, c refused');
});

test('a managed instance gains the tag by registering again, and a critical check makes it replaceable', () => {
  const db = new PrimaryDriver();
  const put = (id: string, fields: object, status: 'passing' | 'critical' = 'passing') => {
    db.execute(registerManaged(id, fields, status));
    return db.claims;
  };
  put('a', PRIMARY);
  put('b', REPLICA, 'critical');
  expect(put('b', PRIMARY)).toBe('a superseded, b current');
  expect(put('a', PRIMARY)).toBe('a superseded, b current');
  expect(put('c', PRIMARY)).toBe('a superseded, b superseded, c current');
});

test('a managed replica that returns with the tag after its TTL has expired does not gain it', () => {
  const db = new PrimaryDriver();
  const put = (id: string, fields: object) =>
    db.execute(managed(id, { checks: [ttlCheck('c')] }, { data: encodeServer(id, fields) }));
  put('a', REPLICA);
  put('b', PRIMARY);
  db.execute(expireCheck(db, 'c'));
  put('a', PRIMARY);
  expect(db.tree.get('/services/web/a')!.extension!.health.annotations?.primary).toBe('refused');
});

test('the second id of a managed primary takes the role once the first is critical', () => {
  const db = new PrimaryDriver();
  db.execute(registerManaged('a', PRIMARY));
  db.execute(registerManaged('c', at('a')));
  db.execute({ ...report('ttl', 'critical'), service: 'db' });
  expect(db.claims).toBe('a superseded, c current');
});

test('a primary that is served only because its service fails open is replaceable', () => {
  const db = new PrimaryDriver();
  const data = bytes('{"fields":{"failOpen":"on"}}');
  db.execute({ kind: 'setSettings', ...AUTHOR, data, version: -1 });
  db.execute(registerManaged('a', PRIMARY, 'critical'));
  expect(db.instances).toMatchObject([{ state: 'UP', annotations: { primary: 'current' } }]);
  db.execute(registerManaged('b', PRIMARY, 'critical'));
  expect(db.instances).toMatchObject([{ state: 'UP' }, { state: 'UP' }]);
  expect(db.claims).toBe('a superseded, b current');
});

test.each([
  '{"role":"primary"}',
  '{"role":"PRIMARY"}',
  '{"r\\u006fle" : "pri\\u006Dary"}',
  '{"primary":""}',
])('the tags %s are a claim', (tags) => {
  const db = startPair();
  db.execute(set('/services/db/b', `{"address":"b","port":1,"tags":${tags}}`));
  expect(db.claims).toBe('a superseded, b current');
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
  reload(db.tree).checkTree();
  expect(db.claims).toBe('a current');
});

test('the claim of a node whose name is longer than any id can be loaded from a checkpoint', () => {
  const db = new PrimaryDriver().start('b', REPLICA);
  db.execute(create(`/services/db/${'a'.repeat(1_100)}`, { data: encodeServer('a', PRIMARY) }));
  expect(reload(db.tree).digest()).toBe(db.tree.digest());
});

describe('after a restore', () => {
  // biome-ignore format: one case per line
  test.each<Case>([
    ['no instance has returned', (db) => db, 'a unconfirmed'],
    ['only the replica has returned', (db) => db.start('b', REPLICA), 'a unconfirmed'],
    ['only the primary has returned', (db) => db.start('a', PRIMARY), 'a unconfirmed'],
    ['both have returned', (db) => db.start('a', PRIMARY).start('b', REPLICA), 'a current'],
    ['the replica has expired', (db) => db.start('a', PRIMARY).stop('b'), 'a current'],
    ['the replica returns with the tag first', (db) => db.start('b', PRIMARY).start('a', PRIMARY), 'a refused, b refused'],
    ['the replica returns with the tag last', (db) => db.start('a', PRIMARY).start('b', PRIMARY), 'a refused, b refused'],
    ['a claim arrives late', (db) => db.start('a', PRIMARY).stop('b').start('b', PRIMARY), 'a refused, b refused'],
    ['a third claim follows two', (db) => db.start('b', PRIMARY).start('c', PRIMARY), 'a refused, b refused, c refused'],
    ['one of two claims is promoted', (db) => db.start('b', PRIMARY).promote('b').start('a', PRIMARY), 'a refused, b current'],
    ['the restored primary is promoted', (db) => db.promote('a').start('b', PRIMARY), 'a current, b refused'],
    ['a claim arrives a day later', (db) => db.start('a', PRIMARY).stop('b').wait(RESTORE_CONTEST_MS).start('b', PRIMARY), 'a current, b refused'],
  ])('when %s', (_, run, claims) => {
    expect(run(startPair().restore()).claims).toBe(claims);
  });

  test('two claims compete in a service that the backup does not have', () => {
    const db = new PrimaryDriver().restore().start('a', PRIMARY);
    expect(db.claims).toBe('a current');
    expect(db.start('b', PRIMARY).claims).toBe('a refused, b refused');
  });

  test('a passing check does not confirm a managed primary, but its registration does', () => {
    const db = new PrimaryDriver();
    db.execute(registerManaged('a', PRIMARY));
    db.restore().execute({ ...report('ttl', 'passing'), service: 'db' });
    expect([db.instances[0]!.suspect, db.claims]).toEqual([undefined, 'a unconfirmed']);
    db.execute(registerManaged('a', PRIMARY));
    expect(db.claims).toBe('a current');
  });

  test('a static primary needs a promotion, and a static claim competes with it', () => {
    const db = new PrimaryDriver();
    const add = (id: string) =>
      db.execute(register('db', id, { data: encodeServer(id, PRIMARY), isStatic: true }));
    add('a');
    expect(db.restore().claims).toBe('a unconfirmed');
    db.promote('a');
    add('b');
    expect(db.restore().claims).toBe('a refused, b refused');
  });
});

describe('the setting singlePrimary', () => {
  // biome-ignore format: one case per line
  test.each<Case>([
    ['nothing has changed', (db) => db, 'a current'],
    ['a second instance has the tag', (db) => db.update('b', PRIMARY), 'a refused, b refused'],
    ['the tag has moved', (db) => db.update('a', REPLICA).update('b', PRIMARY), 'b current'],
    ['no instance has the tag', (db) => db.stop('a'), ''],
  ])('removes the annotations, and decides again if %s', (_, run, claims) => {
    const db = run(startPair().setSinglePrimary('off'));
    expect(db.claims).toBe('');
    expect(db.setSinglePrimary('on').claims).toBe(claims);
  });

  test('does not make the cluster forget a superseded instance', () => {
    const db = failOver().start('a', PRIMARY).setSinglePrimary('off').setSinglePrimary('on');
    expect(db.claims).toBe('a superseded, b current');
  });

  test('does not keep a primary that was absent when it was turned on', () => {
    const db = startPair().setSinglePrimary('off').stop('a').setSinglePrimary('on');
    expect(db.start('a', PRIMARY).claims).toBe('a refused');
  });
});

describe('operator commands', () => {
  test('promote rejects an absent instance, one without the tag, and a sharded service', () => {
    const db = startPair();
    const promote = (id: string) => db.executeForCode({ kind: 'promote', ...AUTHOR, id });
    expect([promote('c'), promote('b'), promote('a')]).toEqual([
      'NO_NODE',
      'INVALID_ARGUMENT',
      'done',
    ]);
    db.setSinglePrimary('off');
    expect(promote('a')).toBe('INVALID_ARGUMENT');
  });

  test('a reset with two claims leaves no primary, and one without claims leaves no record', () => {
    const db = startPair().update('b', PRIMARY).reset();
    expect(db.claims).toBe('a refused, b refused');
    db.stop('a').stop('b').reset();
    expect(db.executeForCode({ kind: 'resetPrimary', ...AUTHOR })).toBe('NO_NODE');
  });

  test('each namespace has its own record, which is removed with it', () => {
    const db = startPair();
    const namespace = { name: 'team', actor: '', reason: '' };
    const data = encodeServer('c', PRIMARY);
    db.execute({ kind: 'createNamespace', ...namespace });
    db.execute(register('db', 'c', { data, isStatic: true }), { namespace: 'team' });
    const { extension } = db.tree.get(`${toNamespaceRoot('team')}/services/db/c`)!;
    expect([db.claims, extension?.health.annotations?.primary]).toEqual(['a current', 'current']);
    // The invariants include that no record outlives its namespace.
    expect(db.executeForCode({ kind: 'removeNamespace', ...namespace, recursive: true })).toBe(
      'done',
    );
  });
});

describe('limits', () => {
  test('a record that has dropped a superseded instance accepts no claim by registration', () => {
    const db = new PrimaryDriver();
    db.checksInvariants = false;
    for (let i = 0; i <= EXCLUDED_CLAIMANTS_MAX + 1; i++) db.start(`s${i}`, PRIMARY).stop(`s${i}`);
    db.checksInvariants = true;
    expect(db.start('s0', PRIMARY).claims).toBe('s0 refused');
    expect(db.start('b', REPLICA).update('b', PRIMARY).claims).toBe('b current, s0 refused');
  });

  test('a server that restarts at ever new addresses stays the primary, and displaces no other entry', () => {
    const db = failOver();
    db.checksInvariants = false;
    for (let i = 0; i <= EXCLUDED_CLAIMANTS_MAX + 1; i++) db.stop('b').start('b', at(`ip${i}`));
    db.checksInvariants = true;
    expect(db.claims).toBe('b current');
    expect(db.stop('b').start('a', PRIMARY).claims).toBe('a superseded');
  });

  test('a service for whose record the table has no capacity has no primary', () => {
    const db = new PrimaryDriver();
    db.checksInvariants = false;
    const data = encodeServer('a', PRIMARY);
    for (let i = 0; i < PRIMARY_RECORDS_MAX; i++)
      db.execute(register(`s${i}`, 'a', { data, isStatic: true }));
    expect(db.start('a', PRIMARY).claims).toBe('a refused');
    expect(() => db.promote('a')).toThrow('TOO_LARGE');
    db.execute({ kind: 'deregister', ...AUTHOR, service: 's0', id: 'a', incarnation: rev(0) });
    db.execute({ kind: 'resetPrimary', ...AUTHOR, service: 's0' });
    expect(db.promote('a').claims).toBe('a current');
  });
});
