/** Tests lock sessions in the state machine: their ties, restarts, restores and rollbacks. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { asRevision, asTerm } from '../../../../src/common/model/id-types.js';
import { RESTORE_LOCK_DELAY_MS } from '../../../../src/common/model/key-locks.js';
import { NULL_DATA } from '../../../../src/common/model/node.js';
import type { Configuration } from '../../../../src/common/model/raft-log.js';
import { create, remove, set, sid } from '../../../support/state/driver.js';
import { HostDriver } from '../../../support/state/hosts.js';
import { acquire, openLockSession } from '../../../support/state/key-locks.js';
import { reload } from '../../../support/state/managed.js';

function setUp() {
  const driver = new HostDriver();
  driver.run(create('/kv', { data: NULL_DATA }));
  const agent = driver.startAgent('node1', '10.0.0.1').session;
  driver.run(openLockSession('a'));
  const session = sid(driver.tree.revision);
  driver.run(openLockSession('b', { endsWithAgent: false }));
  driver.run(acquire('/kv/x', 'a'));
  return { driver, agent, session, holder: () => driver.tree.locks.getMetadata('/kv/x')?.holder };
}

test('a session ends with its agent, and its lock-delay outlasts a delete, a restart and a clock jump', () => {
  const { driver, agent, session, holder } = setUp();
  driver.expire(agent);
  expect(holder()).toBe('');
  expect(driver.run(openLockSession('c'))).toBe('INVALID_ARGUMENT');
  driver.run(remove('/kv/x'));
  driver.tree = reload(driver.tree);
  driver.time += 3_600_000;
  expect(driver.run(acquire('/kv/x', 'b'))).toBe('GUARD_FAILED');
  expect(driver.tree.session(session)?.timeoutMs).toBe(15_000);
  driver.expire(session);
  driver.run(acquire('/kv/x', 'b'));
  expect(holder()).toBe('b');
});

test.for(['renewLockSession', 'closeLockSession'] as const)(
  'an expiry proposed before %s has no effect',
  (kind) => {
    const { driver, session } = setUp();
    const { epoch, lastRevision } = driver.tree.session(session)!;
    driver.run({ kind, uuid: 'a' });
    const before = driver.tree.digest();
    const fence = { session, epoch, lastRevision, term: asTerm(1) };
    driver.apply({ kind: 'expireSession', ...fence, cause: 'expiry', suspects: 'none' });
    expect(driver.tree.digest()).toBe(before);
  },
);

test.for(['restore', 'recover'] as const)(
  '%s ends all sessions, and delays every lock from the restart on',
  (action) => {
    const { driver, holder } = setUp();
    const entry = {
      revision: asRevision(driver.tree.revision + 1),
      term: asTerm(1),
      time: driver.time,
    };
    if (action === 'restore') driver.tree.applyRestore(entry);
    else
      driver.tree.reconfigure(
        { change: { action, subject: '', actor: '', reason: '' } } as Configuration,
        entry,
      );
    driver.time += 3_600_000;
    expect([holder(), driver.run({ kind: 'renewLockSession', uuid: 'b' })]).toEqual([
      '',
      'SESSION_EXPIRED',
    ]);
    driver.run(openLockSession('c', { endsWithAgent: false }));
    // Each entry takes a second.
    driver.time += RESTORE_LOCK_DELAY_MS - 3_000;
    expect(driver.run(acquire('/kv/new', 'c'))).toBe('GUARD_FAILED');
    expect(driver.run(acquire('/kv/new', 'c'))).toBe('transacted');
  },
);

test('any sequence of commands keeps the invariants, and a rejected one changes nothing', async () => {
  const path = fc.constantFrom('/kv/x', '/kv/x/y', '/kv/z');
  const uuid = fc.constantFrom('a', 'b');
  const fields = fc.record({
    behavior: fc.constantFrom('release', 'delete'),
    lockDelayMs: fc.constantFrom(0, 5),
  });
  const command = fc.oneof(
    fc.tuple(uuid, fields).map((args) => openLockSession(...args)),
    uuid.map((uuid) => ({ kind: 'closeLockSession', uuid }) as const),
    fc
      .tuple(path, uuid, fc.array(path, { maxLength: 2 }))
      .map(([key, holder, removed]) =>
        acquire(key, holder, ...removed.map((other) => remove(other))),
      ),
    path.map((key) => ({ ...set(key), data: NULL_DATA })),
    fc.nat(4),
  );
  await fc.assert(
    fc.property(fc.array(command, { minLength: 20 }), (commands) => {
      const { driver } = setUp();
      for (const body of commands) {
        const [before, sessions] = [driver.tree.digest(), [...driver.tree.sessions()]];
        if (typeof body === 'number') sessions[body] && driver.expire(sessions[body].id);
        else if (driver.execute(body).type === 'refused') expect(driver.tree.digest()).toBe(before);
      }
      expect(reload(driver.tree).digest()).toBe(driver.tree.digest());
    }),
    { numRuns: 50 },
  );
});

test.for([
  [30_000, 30_000],
  [3_600_000, 60_000],
] as const)(
  'without a lock-delay, a lease of %i ms outlasts the agent by up to %i ms',
  ([timeoutMs, delayMs]) => {
    const { driver, agent } = setUp();
    driver.run(openLockSession('patroni', { timeoutMs, lockDelayMs: 0, behavior: 'delete' }));
    const session = sid(driver.tree.revision);
    driver.run(acquire('/kv/leader', 'patroni'));
    driver.run({ kind: 'closeSession' }, undefined, { session: agent });
    expect(driver.run({ kind: 'renewLockSession', uuid: 'patroni' })).toBe('SESSION_EXPIRED');
    expect(driver.run(acquire('/kv/leader', 'b'))).toBe('GUARD_FAILED');
    expect(driver.tree.session(session)?.timeoutMs).toBe(delayMs);
    driver.expire(session);
    expect(driver.run(acquire('/kv/leader', 'b'))).toBe('transacted');
  },
);
