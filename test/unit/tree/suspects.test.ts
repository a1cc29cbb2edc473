/** Instances that stay when their session ends with too many others: what passes on, who may have their places, and how some come back. */
import { describe, expect, it } from 'vitest';
import { decodeInstance } from '../../../src/codec/instance.js';
import type { RecallInstance } from '../../../src/types/command.js';
import { asTerm, type SessionId } from '../../../src/types/ids.js';
import {
  create,
  Driver,
  openBody,
  register,
  secretHash,
  setQuota,
} from '../../support/tree/driver.js';

function end(driver: Driver, session: SessionId) {
  const { epoch, lastRevision } = driver.tree.session(session)!;
  const at = { session, epoch, lastRevision, term: asTerm(1) };
  return driver.apply({ kind: 'expireSession', ...at, cause: 'expiry', keepsInstances: true });
}

/** One session with an instance, a lock, and a node beside the instance that holds none. */
function lost() {
  const driver = new Driver();
  const session = driver.open({ secret: 1 });
  const own = { session, epoch: 1, identities: ['token:web'] };
  driver.ask(register('web', 'a', { port: 1 }), own);
  driver.ask(create('/lock', { nodeKind: 'ephemeral' }), own);
  driver.ask(create('/services/web/leader', { nodeKind: 'ephemeral' }), own);
  return { driver, session, own, result: end(driver, session) };
}

const recall = (id: string, port = 1): RecallInstance => {
  const { data } = register('web', id, { port });
  return { kind: 'recallInstance', path: `/services/web/${id}`, data, acl: [], identities: [] };
};

describe('instances of a session that ends', () => {
  it('pass to another one in the same revision, and all else goes', () => {
    const { driver, session, result } = lost();
    const told = result.events.map(({ type, path, cause }) => `${type} ${path} ${cause}`);
    expect(told).toEqual([
      'deleted /lock expiry',
      'deleted /services/web/leader expiry',
      'changed /services/web/a loss',
    ]);
    const node = driver.tree.get('/services/web/a')!;
    expect(decodeInstance(node)!.suspect).toBe(true);
    const keeper = node.stat.owner;
    expect(result.session).toEqual({ type: 'ended', session, cause: 'expiry', keeper });
    expect([driver.tree.session(session), driver.tree.session(keeper)!.isKeeper]).toEqual([
      undefined,
      true,
    ]);
  });

  it('are nobody’s to speak for: neither their old session nor another is answered', () => {
    const { driver, session, own } = lost();
    expect(driver.answer(register('web', 'b'), own)).toBe('SESSION_EXPIRED');
    const keeper = driver.tree.get('/services/web/a')!.stat.owner;
    for (const id of [session, keeper])
      for (const secret of [0, 1])
        expect(
          driver.answer({ kind: 'attachSession', session: id, secretHash: secretHash(secret) }),
        ).toBe('SESSION_EXPIRED');
  });

  it('are claimed by whoever registers under their id, wherever he is now', () => {
    const { driver } = lost();
    const { createRevision } = driver.tree.get('/services/web/a')!.stat;
    const again = driver.ask(openBody({ secret: 2 }));
    const session = again.type === 'attached' ? again.session : 0;
    const claim = driver.ask(register('web', 'a', { port: 99 }), { session, epoch: 1 });
    expect(claim).toMatchObject({ tookOver: true, stat: { createRevision } });
    expect(decodeInstance(driver.tree.get('/services/web/a')!)!.suspect).toBeUndefined();
  });

  it('are claimed by a client of ZooKeeper, which makes its node as if there were none', () => {
    const { driver } = lost();
    const other = { session: driver.open({ secret: 2 }), epoch: 1 };
    expect(driver.answer(create('/services/web/a'), other)).toBe('NODE_EXISTS');
    const made = create('/services/web/a', { nodeKind: 'ephemeral' });
    expect(driver.ask(made, other)).toMatchObject({ stat: { owner: other.session, version: 0 } });
    expect(driver.answer(made, other)).toBe('NODE_EXISTS');
  });

  it('stay where they are when their keeper is to keep them once more', () => {
    const { driver } = lost();
    end(driver, driver.tree.get('/services/web/a')!.stat.owner);
    expect(driver.names('/services/web')).toEqual([]);
    expect(driver.tree.departures('web', 'a')).toMatchObject([{ reason: 'expired' }]);
  });
});

describe('an instance that comes back', () => {
  it('leaves alone whoever has its id by now', () => {
    const { driver } = lost();
    driver.ask(register('web', 'b', { port: 7, isStatic: true }));
    const before = driver.tree.get('/services/web/b');
    driver.ask(recall('b'));
    expect(driver.tree.get('/services/web/b')).toEqual(before);
  });

  it('does not where an operator refuses it, its quota is used up, or its service was removed', () => {
    const { driver } = lost();
    const off = { action: 'deregister', who: 'ann', reason: '', until: 0 } as const;
    driver.ask({ kind: 'setOverride', service: 'web', id: 'b', ...off });
    driver.ask(recall('b'));
    driver.ask(setQuota('/services/web', { nodes: 2 }));
    driver.ask(recall('c'));
    driver.ask({ ...recall('c'), path: '/services/other/c' });
    expect(driver.names('/services/web')).toEqual(['a']);
    driver.ask(setQuota('/services/web', {}));
    driver.ask(recall('c'));
    expect(driver.names('/services/web')).toEqual(['a', 'c']);
  });
});
