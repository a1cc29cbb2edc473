/**
 * Tests ACLs: which operations each permission allows, which identities an entry matches, and how
 * setting an ACL behaves.
 */
import { describe, expect, it } from 'vitest';
import type { CommandBody } from '../../../src/model/command.js';
import type { Revision } from '../../../src/model/ids.js';
import { type AclEntry, ADMIN, CREATE, DELETE, READ, WRITE } from '../../../src/model/node.js';
import { AccessTable } from '../../../src/state/acl.js';
import { Tree } from '../../../src/state/state-machine.js';
import {
  create,
  Driver,
  INSTANCE_A,
  register,
  remove,
  set,
  setAcl,
} from '../../support/state/driver.js';

const ANN = 'digest:ann:hash';
const ann = (permissions: number): AclEntry => ({ scheme: 'digest', id: 'ann:hash', permissions });

/** Creates a node /p on which Ann has exactly these permissions. Its parent is open to everyone. */
function withPermissions(permissions: number): Driver {
  const driver = new Driver();
  driver.execute(create('/p'));
  driver.execute(create('/p/child'));
  driver.execute(setAcl('/p', [ann(permissions)]));
  return driver;
}

describe('a permission', () => {
  const all: readonly [string, CommandBody, number][] = [
    ['create a child', create('/p/new'), CREATE],
    ['set the data', set('/p'), WRITE],
    ['delete a child', remove('/p/child'), DELETE],
    ['delete a child recursively', { kind: 'deleteTree', path: '/p/child' }, DELETE],
    ['set the ACL', setAcl('/p', []), ADMIN],
    [
      'delete the node recursively (which also checks inner parents)',
      { kind: 'deleteTree', path: '/p' },
      DELETE,
    ],
  ];
  const rows = all.flatMap(([name, body, needed]) =>
    [READ, WRITE, CREATE, DELETE, ADMIN].map(
      (given) => [name, given, given === needed, body] as const,
    ),
  );
  it.each(rows)('to %s with only %i: %s', (_, given, isAllowed, body) => {
    const driver = withPermissions(given);
    expect(driver.executeForCode(body)).toBe('DENIED');
    const before = driver.tree.digest();
    const answer = driver.executeForCode(body, { identities: ['ip:10.0.0.1', ANN] });
    expect(answer !== 'DENIED').toBe(isAllowed);
    expect(driver.tree.digest() !== before).toBe(isAllowed);
  });

  const override = { kind: 'setOverride', service: 'web', id: 'x', actor: '', reason: '' } as const;
  it.each([
    ['deregister', DELETE],
    ['drain', WRITE],
    ['lift', WRITE],
  ] as const)('to %s an instance is asked of its service (%i)', (action, needed) => {
    for (const given of [READ, WRITE, CREATE, DELETE, ADMIN]) {
      const driver = new Driver();
      driver.execute(register('web', 'x', { isStatic: true }));
      driver.execute({ ...override, action: 'drain', until: 0 });
      driver.execute(setAcl('/services/web', [ann(given)]));
      const body = { ...override, action, until: 0 };
      expect(driver.executeForCode(body)).toBe('DENIED');
      expect(driver.tree.get('/services/web/x')?.override?.action).toBe('drain');
      const answer = driver.executeForCode(body, { identities: [ANN] });
      expect(answer).toBe(given === needed ? 'done' : 'DENIED');
    }
  });

  it('to delete is asked of the parent, not of the node', () => {
    const driver = new Driver();
    driver.execute(create('/a', { acl: [ann(0)] }));
    expect(driver.executeForCode(remove('/a'))).toBe('deleted');
  });

  it('to look at a node is needed by whoever guards a transaction with it', () => {
    for (const given of [READ, WRITE | CREATE | DELETE | ADMIN]) {
      const driver = withPermissions(given);
      const guess = { path: '/p', data: new Uint8Array([1]) };
      const guards = [{ path: '/p/child', exists: true }, guess];
      const body = { kind: 'transact', guards, operations: [] } as const;
      expect(driver.execute(body)).toMatchObject({ code: 'DENIED', position: -2 });
      const answer = driver.execute(body, { identities: [ANN] });
      expect(answer).toMatchObject({ code: given === READ ? 'GUARD_FAILED' : 'DENIED' });
    }
  });

  it('to look at a node is needed by whoever checks it within a transaction', () => {
    for (const given of [READ, WRITE | CREATE | DELETE | ADMIN]) {
      const driver = withPermissions(given);
      const check = { kind: 'check', path: '/p', version: 7 } as const;
      const body = { kind: 'transact', guards: [], operations: [check] } as const;
      expect(driver.executeForCode(body)).toBe('DENIED');
      const answer = driver.executeForCode(body, { identities: [ANN] });
      expect(answer).toBe(given === READ ? 'BAD_VERSION' : 'DENIED');
    }
  });

  it('is asked for before anything else is said of what is there', () => {
    const driver = withPermissions(READ);
    for (const body of [
      remove('/p/none'),
      remove('/p/child', 7),
      create('/p/child'),
      set('/p', '', 7),
      setAcl('/p', [], 7),
    ])
      expect(driver.executeForCode(body), JSON.stringify(body)).toBe('DENIED');
    expect(driver.executeForCode(remove('/none/none'))).toBe('NO_NODE');
  });

  it('refuses a transaction as it refuses its operation', () => {
    const driver = withPermissions(READ);
    const operations = [create('/other'), set('/p')];
    const body = { kind: 'transact', guards: [], operations } as const;
    expect(driver.execute(body)).toMatchObject({ code: 'DENIED', position: 1 });
    expect(driver.tree.get('/other')).toBeUndefined();
  });
});

describe('an identity', () => {
  const rows: [string, AclEntry['scheme'], string, readonly string[], boolean][] = [
    ['world:anyone matches every client', 'world', 'anyone', [], true],
    ['an identical digest matches', 'digest', 'ann:hash', ['digest:ann:hash'], true],
    ['a digest with another hash does not match', 'digest', 'ann:hash', ['digest:ann:other'], false],
    ['the same id under another scheme does not match', 'digest', 'ann:hash', ['x509:ann:hash'], false],
    ['an identical x509 name matches', 'x509', 'CN=web', ['x509:CN=web'], true],
    ['an identical IP address matches', 'ip', '10.1.2.3', ['ip:10.1.2.3'], true],
    ['another IP address does not match', 'ip', '10.1.2.3', ['ip:10.1.2.4'], false],
    ['an address inside a CIDR range matches', 'ip', '10.1.0.0/16', ['ip:10.1.255.3'], true],
    ['an address outside a CIDR range does not match', 'ip', '10.1.0.0/16', ['ip:10.2.0.0'], false],
    ['an address just below a /25 range does not match', 'ip', '10.1.2.128/25', ['ip:10.1.2.127'], false],
    ['0.0.0.0/0 matches any IPv4 address', 'ip', '0.0.0.0/0', ['ip:192.168.0.1'], true],
    ['0.0.0.0/0 does not match an IPv6 address', 'ip', '0.0.0.0/0', ['ip:fe80::1'], false],
    ['the same IPv6 address in another notation matches', 'ip', '2001:db8::1', ['ip:2001:0DB8:0:0:0:0:0:1'], true],
    ['an IPv6 address inside a range matches', 'ip', '2001:db8::/32', ['ip:2001:db8:ffff::9'], true],
    ['an IPv6 address outside a range does not match', 'ip', '2001:db8::/32', ['ip:2001:db9::'], false],
    ['an IPv4-mapped IPv6 address matches an IPv4 range', 'ip', '10.0.0.0/8', ['ip:::ffff:10.9.9.9'], true],
    ['a link-local address with a zone id matches', 'ip', 'fe80::/10', ['ip:fe80::1%eth0'], true],
    ['a malformed address does not match', 'ip', '10.0.0.0/8', ['ip:10.0.0', 'ip:', 'ip:10.0.0.1.2'], false],
    ['one matching identity out of several is enough', 'x509', 'CN=b', ['x509:CN=a', 'x509:CN=b'], true],
  ];
  it.each(rows)('%s', (_, scheme, id, identities, isMeant) => {
    const driver = new Driver();
    driver.execute(create('/a', { acl: [{ scheme, id, permissions: WRITE }] }));
    const expected = isMeant ? 'set' : 'DENIED';
    expect(driver.executeForCode(set('/a'), { identities })).toBe(expected);
    expect(driver.tree.canRead('/a', identities)).toBe(false);
  });
});

describe('setting a list', () => {
  it('counts its own version and leaves data, events and revisions alone', () => {
    const driver = new Driver();
    driver.execute(create('/a'));
    const before = driver.tree.get('/a')!.stat;
    const { applied, events } = driver.apply(setAcl('/a', [ann(31)]));
    expect(applied!.outcome).toEqual({ type: 'set', stat: { ...before, aclVersion: 1 } });
    expect(events).toEqual([]);
    expect(driver.acl('/a')).toEqual([ann(31)]);
    expect(driver.tree.stat('/a')).toEqual({ ...before, aclVersion: 1 });
  });

  it.each([
    [READ, 'ann:x'],
    [READ | ADMIN, 'ann:hash'],
    [ADMIN, 'ann:hash'],
    [WRITE | CREATE | DELETE, undefined],
  ])(
    'shows it to somebody with %i, digests of passwords only to whoever may change it',
    (given, id) => {
      const driver = new Driver();
      const own = { scheme: 'x509', id: 'CN=bob', permissions: given };
      driver.execute(create('/a', { acl: [ann(31), own] }));
      const found = driver.tree.getVisibleAcl('/a', { identities: ['x509:CN=bob'] });
      const acl = [{ ...ann(31), id }, own];
      if (id === undefined) expect(found).toBe('denied');
      else expect(found).toEqual({ acl, stat: driver.tree.stat('/a') });
      expect(driver.tree.getVisibleAcl('/b', { identities: [] })).toBeUndefined();
    },
  );

  it('is refused for another version than that of the list', () => {
    const driver = new Driver();
    driver.execute(create('/a'));
    driver.execute(set('/a'));
    expect(driver.executeForCode(setAcl('/a', [], 1))).toBe('BAD_VERSION');
    expect(driver.executeForCode(setAcl('/a', [], 0))).toBe('set');
    expect(driver.executeForCode(setAcl('/a', [], 0))).toBe('BAD_VERSION');
    expect(driver.executeForCode(setAcl('/b', []))).toBe('NO_NODE');
  });

  it('gives scheme auth to all that the sender is but an address', () => {
    const driver = new Driver();
    const identities = ['ip:10.0.0.1', ANN, 'x509:CN=web:1'];
    const auth = { scheme: 'auth', id: '', permissions: 31 };
    const readers = { scheme: 'world', id: 'anyone', permissions: READ };
    driver.execute(create('/a', { acl: [readers, auth] }), { identities });
    expect(driver.acl('/a')).toEqual([
      readers,
      ann(31),
      { scheme: 'x509', id: 'CN=web:1', permissions: 31 },
    ]);
    for (const path of ['/a', '/none'])
      expect(driver.executeForCode(setAcl(path, [auth]))).toBe('INVALID_ARGUMENT');
    driver.execute(create('/b'));
    const nobody = driver.execute(setAcl('/b', [auth]), { identities: ['ip:10.0.0.1'] });
    expect(nobody).toMatchObject({ code: 'INVALID_ARGUMENT' });
    // As in ZooKeeper, the ACL is validated before the path is looked up.
    for (const body of [create('/c', { acl: [auth] }), create('/none/c', { acl: [auth] })])
      expect(driver.executeForCode(body)).toBe('INVALID_ARGUMENT');
  });

  it('to one too long once auth is resolved is refused', () => {
    const identities = Array.from({ length: 16 }, (_, i) => `x509:CN=${i}`);
    const auth = { scheme: 'auth', id: '', permissions: 31 };
    const body = create('/a', { acl: [auth, auth, auth, auth, auth] });
    expect(new Driver().executeForCode(body, { identities })).toBe('TOO_LARGE');
  });
});

describe('the roll under access lists', () => {
  /** Registers an instance and sets ACLs so that only Ann may change it or its service. */
  function withInstance() {
    const driver = new Driver();
    const holder = driver.open({ secret: 1 });
    const other = driver.open({ secret: 2 });
    const own = { session: holder, epoch: 1 };
    driver.execute(register('web', 'a'), own);
    driver.execute(setAcl('/services/web', [ann(31)]));
    driver.execute(setAcl('/services/web/a', [ann(31)]));
    const { incarnation } = driver.tree.get('/services/web/a')!.stat;
    const update = { kind: 'updateInstance', service: 'web', id: 'a', incarnation } as const;
    return {
      driver,
      own,
      others: { session: other, epoch: 1 },
      update: { ...update, data: new Uint8Array([1]) },
      deregister: { kind: 'deregister', ...INSTANCE_A, incarnation } as const,
    };
  }

  it('lets a session change, claim anew and end its own instance, whatever they say', () => {
    const { driver, own, update } = withInstance();
    expect(driver.executeForCode(update, own)).toBe('set');
    expect(driver.executeForCode(register('web', 'a'), own)).toBe('registered');
    const { incarnation } = driver.tree.get('/services/web/a')!.stat;
    expect(driver.executeForCode({ kind: 'deregister', ...INSTANCE_A, incarnation }, own)).toBe(
      'deleted',
    );
  });

  it('keeps others from joining, taking over and ending', () => {
    const { driver, others, deregister, update } = withInstance();
    const takeover = register('web', 'a', { takeover: true });
    for (const body of [register('web', 'b'), takeover, deregister, update]) {
      expect(driver.executeForCode(body, others)).toBe('DENIED');
    }
    expect(driver.executeForCode(deregister)).toBe('DENIED');
    expect(driver.executeForCode({ ...deregister, actor: 'bob' })).toBe('DENIED');
    expect(driver.executeForCode({ ...deregister, actor: 'ann' }, { identities: [ANN] })).toBe(
      'deleted',
    );
    expect(driver.executeForCode(register('web', 'b'), { ...others, identities: [ANN] })).toBe(
      'registered',
    );
  });

  it('makes a service only where one may be created', () => {
    const { driver, others } = withInstance();
    driver.execute(setAcl('/services', [ann(31)]));
    expect(driver.executeForCode(register('new', 'a'), others)).toBe('DENIED');
    expect(driver.executeForCode(register('new', 'a'), { ...others, identities: [ANN] })).toBe(
      'registered',
    );
  });
});

describe('reading under access lists', () => {
  const wide = { limit: 10, bytesMax: 1e6, withData: true };
  function planted(): Driver {
    const driver = new Driver();
    for (const path of ['/p', '/p/open', '/p/shut', '/p/shut/below']) {
      driver.execute(create(path, { data: new Uint8Array([1]) }));
    }
    driver.execute(setAcl('/p/shut', [ann(31)]));
    return driver;
  }
  const shown = (nodes: readonly { path: string; data: Uint8Array }[]) =>
    nodes.map(({ path, data }) => `${path} ${data.length}`);

  it('shows the name and not the data of a child that may not be read', () => {
    const { tree } = planted();
    const page = tree.children('/p', { ...wide, identities: [] });
    if (page === 'denied' || page === undefined) throw new Error('no page');
    expect(shown(page.nodes)).toEqual(['/p/open 1', '/p/shut 0']);
    expect(page.nodes[1]!.stat.dataLength).toBe(1);
    const all = tree.children('/p', { ...wide, identities: [ANN] });
    if (all === 'denied' || all === undefined) throw new Error('no page');
    expect(shown(all.nodes)).toEqual(['/p/open 1', '/p/shut 1']);
  });

  it('does not enter what may not be read, from the start or from a page on', () => {
    const { tree } = planted();
    const read = (identities: readonly string[], after?: string) => {
      const page = tree.subtree('/p', { ...wide, identities, after });
      return page === 'denied' ? page : shown(page.nodes);
    };
    expect(read([])).toEqual(['/p 1', '/p/open 1', '/p/shut 0']);
    expect(read([], '/p/shut')).toEqual([]);
    expect(read([ANN], '/p/shut')).toEqual(['/p/shut/below 1']);
  });

  it('lists nothing of a parent that may not be read', () => {
    const { tree } = planted();
    expect(tree.children('/p/shut', { ...wide, identities: [] })).toBe('denied');
    expect(tree.subtree('/p/shut', { ...wide, identities: [] })).toBe('denied');
    expect(tree.canRead('/p/shut', [])).toBe(false);
    expect(tree.canRead('/p/shut', [ANN])).toBe(true);
    expect(tree.canRead('/nowhere', [])).toBe(true);
  });

  it('is not asked when nobody in particular reads', () => {
    expect(planted().tree.children('/p/shut', wide)!.nodes).toHaveLength(1);
  });
});

describe('lists', () => {
  const closed = (i: number) => [{ scheme: 'digest', id: `${i}`, permissions: 31 }];

  it('that neither a node nor an event has any more are forgotten', () => {
    const access = new AccessTable();
    const now = (n: number) => n as Revision;
    const kept = access.intern(closed(-1));
    access.retain(kept);
    const told = access.intern(closed(-2));
    access.retain(told);
    access.markUsed(told, now(7));
    access.release(told, now(6));
    for (let i = 0; i < 10_000; i++) {
      const list = access.intern(closed(i));
      access.retain(list);
      access.release(list, now(6));
    }
    expect(access.size).toBeLessThan(150);
    expect([access.get(kept.id), access.get(told.id)]).toEqual([kept, told]);
    expect(access.intern(closed(-1))).toBe(kept);
  });

  it('come and go with nodes, and with their deletion taken back', () => {
    const driver = new Driver(new Tree({ historyEventsMax: 10 }));
    driver.execute(create('/a', { acl: closed(0) }));
    const operations = [...Array(100).keys()].flatMap((i) => [
      create('/b', { acl: closed(i) }),
      remove('/b'),
    ]);
    const guards = [] as const;
    const both = [remove('/a'), ...operations];
    driver.execute({ kind: 'transact', guards, operations: [...both, create('/none/there')] });
    expect(driver.acl('/a')).toEqual(closed(0));
    for (let i = 0; i < 300; i++) {
      const { events } = driver.apply(create('/b', { acl: closed(i) }));
      expect(driver.tree.allows(events[0]!.aclId, READ, [`digest:${i}`])).toBe(true);
      driver.execute(remove('/b'));
      expect(driver.executeForCode(setAcl('/a', closed(i)), { identities: ['digest:0'] })).toBe(
        'set',
      );
      expect(driver.tree.canRead('/a', ['digest:x'])).toBe(false);
      const back = { identities: [`digest:${i}`] };
      expect(driver.executeForCode(setAcl('/a', closed(0)), back)).toBe('set');
    }
  });
});
