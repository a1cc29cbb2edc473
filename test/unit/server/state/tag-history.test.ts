/** Tests failovers by restart: an ID that left without the primary tag and returns with it. */
import { describe, expect, test } from 'vitest';
import { TAG_HISTORY_VERSION } from '../../../../src/common/model/cluster-version.js';
import { TAG_HISTORY_IDS_MAX } from '../../../../src/server/state/limits.js';
import { bytes, create, register, remove, rev } from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';
import { managed, reload } from '../../../support/state/managed.js';
import {
  AUTHOR,
  encodeServer,
  PRIMARY,
  PrimaryDriver,
  REPLICA,
} from '../../../support/state/primary.js';

type Case = [title: string, run: (db: PrimaryDriver) => PrimaryDriver, claims: string];

/** The fields of the process that started at this time. */
const primary = (registeredAt: number) => ({ ...PRIMARY, registeredAt });
const replica = (registeredAt: number) => ({ ...REPLICA, registeredAt });

const startPair = (version = TAG_HISTORY_VERSION) =>
  new PrimaryDriver().upgrade(version).start('a', primary(1)).start('b', replica(1));
const checkpoint = (db: PrimaryDriver) => new PrimaryDriver(reload(db.tree));

// biome-ignore format: one case per line
test.each<[title: string, run: (db: PrimaryDriver) => PrimaryDriver]>([
  ['a and then b stop', (db) => db.stop('a').stop('b')],
  ['b and then a stop', (db) => db.stop('b').stop('a')],
  ['only b stops', (db) => db.stop('b')],
  ['b is killed, and its session has not ended', (db) => db],
  ['both time out', (db) => db.expire('a', 'unlisted').expire('b', 'unlisted')],
  ['both are suspects', (db) => db.expire('a').expire('b')],
  ['b is listed again as a suspect', (db) => db.expire('b', 'unlisted').relist()],
  ['b restarts twice as a replica', (db) => db.start('b', replica(2)).stop('b').start('b', replica(3))],
  ["both stop for so long that the service's node is reaped", (db) => db.stop('a').stop('b').reap()],
  ['both stop before a checkpoint', (db) => checkpoint(db.stop('a').stop('b'))],
  ['b stops after a checkpoint', (db) => checkpoint(db).stop('b')],
  ['both stop before a backup', (db) => db.stop('a').stop('b').restore()],
  ['a backup of both is restored', (db) => db.restore()],
])('when %s, the return of b with the tag supersedes a for good', (_, run) => {
  const db = run(startPair()).start('b', primary(5)).start('a', primary(6));
  expect(db.claims).toBe('a superseded, b current');
  expect(db.stop('b').claims).toBe('a superseded');
  expect(db.start('b', primary(7)).claims).toBe('a superseded, b current');
});

// biome-ignore format: one case per line
test.each<Case>([
  ['b returns with the tag and is STARTING', (db) => db.stop('b').start('b', { ...primary(2), state: 'STARTING' }), 'a superseded, b current'],
  ['b returns with the tag at a new address', (db) => db.stop('b').start('b', { ...primary(2), address: 'x' }), 'a superseded, b current'],
  ['b adds the tag while it is cut off', (db) => db.expire('b').start('b', primary(1)), 'a superseded, b current'],
  ['a new ID starts with the tag', (db) => db.stop('b').start('c', primary(2)), 'a current, c standby'],
  ['b returns, and adds the tag as it starts', (db) => db.stop('b').start('b', { ...replica(2), state: 'STARTING' }).update('b', primary(2)), 'a current, b standby'],
  ['an older process of b returns with the tag', (db) => db.start('b', replica(3)).stop('b').start('b', primary(2)), 'a current, b standby'],
  ['b returns with the tag after c has gained it', (db) => db.stop('b').start('c', replica(1)).update('c', primary(1)).start('b', primary(2)), 'a superseded, b standby, c current'],
  ['the suspect b returns with the tag after c has', (db) => db.start('c', replica(1)).expire('b').start('c', primary(3)).start('b', primary(2)), 'a superseded, b standby, c current'],
  ['a is promoted, and b returns with the tag', (db) => db.promote('a').stop('b').start('b', primary(2)), 'a current, b superseded'],
  ['b returns with the tag after a restore has emptied the record', (db) => db.promote('a').restore().start('b', primary(2)), 'a superseded, b superseded'],
  ['b returns with the tag after a reset', (db) => db.promote('a').stop('b').reset().start('b', primary(2)), 'a current, b standby'],
  ['all restart with the tag for a check, and the service is reset', (db) => db.start('b', primary(2)).reset().update('b', { ...primary(2), state: 'DOWN' }), 'a current, b standby'],
  ['a standby drops the tag, and restarts with it', (db) => db.start('c', primary(2)).update('c', replica(2)).start('c', primary(3)), 'a current, c standby'],
])('with the primary a and the replica b, when %s', (_, run, claims) => {
  expect(run(startPair()).claims).toBe(claims);
});

describe('after a failover from a to b', () => {
  const failOver = (version?: number) => startPair(version).update('b', primary(1));

  // biome-ignore format: one case per line
  test.each<[title: string, run: (db: PrimaryDriver) => PrimaryDriver]>([
    ['drops the tag', (db) => db.update('a', replica(1))],
    ['drops the tag at a reload', (db) => db.registerAgain('a', replica(1))],
    ['drops the tag and stops', (db) => db.update('a', replica(1)).stop('a')],
    ['drops the tag while it is cut off', (db) => db.expire('a', 'unlisted').start('a', replica(1))],
    ['drops the tag and loses its session', (db) => db.update('a', replica(1)).expire('a').start('a', replica(1))],
    ['drops the tag before a restore', (db) => db.update('a', replica(1)).restore().start('b', primary(1))],
    ['drops the tag and outlives many replicas', (db) => deployReplicas(db.update('a', replica(1)), TAG_HISTORY_IDS_MAX + 1)],
  ])('a %s, and stays superseded when it restarts with its old settings', (_, run) => {
    expect(run(failOver()).start('a', primary(2)).claims).toBe('a superseded, b current');
  });

  test('a Consul client that has dropped the tag does not gain it by returning', () => {
    const db = startPair().stop('a').update('b', primary(1));
    for (const fields of [primary(2), replica(3), replica(4)])
      db.execute(managed('a', { checks: [] }, { service: 'db', data: encodeServer('a', fields) }));
    expect(db.stop('a').start('a', primary(5)).claims).toBe('a superseded, b current');
  });

  test('a fails back by restarting as a replica, and then as the primary', () => {
    const db = failOver().start('a', replica(2)).stop('b').stop('a').start('a', primary(3));
    expect(db.start('b', primary(4)).claims).toBe('a current, b superseded');
  });

  test('a has dropped the tag before the upgrade, and stays superseded at its restart', () => {
    const db = failOver(14).update('a', replica(1)).upgrade();
    expect(db.start('a', primary(2)).claims).toBe('a superseded, b current');
  });
});

function deployReplicas(db: PrimaryDriver, count: number): PrimaryDriver {
  for (let i = 0; i < count; i++) db.start(`r${i}`, replica(1)).stop(`r${i}`);
  return db;
}

describe('in a cluster of version 14', () => {
  test('a return with the tag is no gain', () => {
    expect(startPair(14).stop('b').start('b', primary(2)).claims).toBe('a current, b standby');
  });

  // biome-ignore format: one case per line
  test.each<[title: string, run: (db: PrimaryDriver) => PrimaryDriver]>([
    ['runs', (db) => db],
    ['has stopped', (db) => db.stop('a')],
  ])('a replica that leaves after the upgrade gains it, if the primary %s', (_, run) => {
    const db = run(startPair(14)).upgrade().stop('b').start('b', primary(2));
    expect(db.start('a', primary(3)).claims).toBe('a superseded, b current');
  });
});

describe('the size of the history', () => {
  test('a service that has never had a primary has no row', () => {
    const db = deployReplicas(new PrimaryDriver().upgrade(), 2);
    expect(db.start('primary-1', replica(1)).stop('primary-1').tagHistoryPaths).toEqual([]);
  });

  test('only the latest replicas are remembered', () => {
    const restart = (others: number) =>
      deployReplicas(startPair().stop('b'), others).start('b', primary(2)).claims;
    expect(restart(TAG_HISTORY_IDS_MAX - 1)).toBe('a superseded, b current');
    expect(restart(TAG_HISTORY_IDS_MAX)).toBe('a current, b standby');
  });

  test("a client's deletion of the service's node removes the row", () => {
    const db = startPair().stop('a').stop('b');
    db.execute(remove('/services/db'));
    expect(db.tagHistoryPaths).toEqual([]);
  });

  test('the removal of a namespace removes its rows', () => {
    const db = new PrimaryDriver().upgrade();
    const [namespace, sender] = [{ name: 'team', actor: '', reason: '' }, { namespace: 'team' }];
    db.execute({ kind: 'createNamespace', ...namespace });
    for (const id of 'ab')
      db.execute(register('db', id, { data: encodeServer(id, PRIMARY), isStatic: true }), sender);
    db.execute({ kind: 'deregister', ...AUTHOR, id: 'a', incarnation: rev(0) }, sender);
    db.execute({ kind: 'removeNamespace', ...namespace, recursive: true });
    expect(db.tagHistoryPaths).toEqual([]);
  });
});

test.each(['1.5', '1e300'])('the registration time %s of a plain node fits into a row', (time) => {
  const db = startPair();
  const data = bytes(`{"address":"c","port":1,"registrationTimeUTC":${time}}`);
  db.execute(create('/services/db/c', { data }));
  db.execute(remove('/services/db/c'));
  const reloaded = reload(db.tree);
  checkTree(reloaded);
  expect(reloaded.digest()).toBe(db.tree.digest());
});
