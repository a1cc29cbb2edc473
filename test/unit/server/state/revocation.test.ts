/**
 * Tests what the leader removes when a rule change takes away a client's permission to register.
 */
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../../src/common/model/access.js';
import { asTerm } from '../../../../src/common/model/id-types.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { bytes, create, openBody, register, rev, sid } from '../../../support/state/driver.js';
import {
  AUDIT_INFO,
  createEnforcingDriver,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

describe('a change of access rules', () => {
  /** Registers an instance in its own session, as an identity whose role allows nothing else. */
  function registerAs(identity = 'cert:web') {
    const role: Rule = { kind: 'role', grants: ['register web'] };
    const driver = createEnforcingDriver({
      web: role,
      'cert:web': roleBinding('web'),
      'digest:web:x': roleBinding('web'),
    });
    const opener = identity.startsWith('digest:') ? 'member:itself' : identity;
    driver.executeAs(opener, openBody({ secret: 7 }));
    const [session] = [...driver.tree.sessions()].slice(-1).map(({ id }) => id);
    const body = identity.startsWith('digest:')
      ? create('/services/web/a', { nodeKind: 'ephemeral', data: bytes('{}') })
      : register('web', 'a');
    if (identity.startsWith('digest:')) driver.executeAs(identity, create('/services/web'));
    driver.executeAs(identity, body, session);
    const review = () => driver.apply({ kind: 'reviewSession', session: session! });
    const hasLost = () => [...driver.tree.reviewOwners(0)].some((command) => command !== undefined);
    return { driver, session: session!, review, hasLost };
  }
  const demoteToCaller = (name: string) => setRule(name, roleBinding('caller'));

  it("losing the register permission deregisters the client's instance but keeps its session", () => {
    const { driver, session, review, hasLost } = registerAs();
    expect(review().events).toEqual([]);
    expect(hasLost()).toBe(false);
    driver.execute(demoteToCaller('cert:web'));
    expect(hasLost()).toBe(true);
    expect(review().events).toMatchObject([{ type: 'deleted', cause: 'denied' }]);
    expect(hasLost()).toBe(false);
    expect(driver.tree.session(session)).toBeDefined();
    const [departure] = driver.tree.departures('web');
    expect(departure).toMatchObject({ reason: 'revoked', actorReason: mentioning('cert:web') });
  });

  it.each([true, false])(
    'after a restore, the instance of a leaked token stays only if its session had resumed (%s)',
    (hasResumed) => {
      const token = (digit: string): Rule => {
        return { kind: 'token', hash: digit.repeat(64), roles: ['service'], expiresAt: 0 };
      };
      const driver = createEnforcingDriver({ web: token('a') });
      const { secretHash } = openBody({ secret: 7 });
      driver.executeAs('token:web', openBody({ secret: 7 }));
      const session = sid(driver.tree.revision);
      expect(driver.executeAs('token:web', register('web', 'a'), session)).toBe('registered');
      driver.execute(setRule('web', token('b')));
      if (hasResumed) driver.executeAs('token:web', { kind: 'attachSession', session, secretHash });
      driver.tree.applyRestore({ revision: rev(100), term: asTerm(1), time: driver.time });
      driver.apply({ kind: 'reviewSession', session });
      expect(driver.names('/services/web')).toEqual(hasResumed ? ['a'] : []);
    },
  );

  it('a client that loses all its roles has its session ended', () => {
    const { driver, session, review } = registerAs();
    driver.execute({ kind: 'removeRule', ruleKind: 'holder', name: 'cert:web', ...AUDIT_INFO });
    expect(review().events).toMatchObject([{ path: '/services/web/a', cause: 'denied' }]);
    expect(driver.tree.session(session)).toBeUndefined();
  });

  it('revocation also removes an instance registered over ZooKeeper, even after an anonymous session resume', () => {
    const { driver, session, review } = registerAs('digest:web:x');
    driver.executeAs('member:itself', {
      kind: 'attachSession',
      session,
      secretHash: openBody({ secret: 7 }).secretHash,
    });
    driver.execute(demoteToCaller('digest:web:x'));
    expect(review().events).toMatchObject([{ path: '/services/web/a', cause: 'denied' }]);
  });

  it('revocation still applies after a member has written in the session with its own permissions', () => {
    const { driver, session, review } = registerAs();
    expect(driver.executeAs('member:itself', register('web', 'a'), session)).toBe('registered');
    driver.execute(demoteToCaller('cert:web'));
    expect(review().events).toMatchObject([{ path: '/services/web/a', cause: 'denied' }]);
  });

  it("rechecking a session's permissions removes nothing if the permission was restored or RBAC is not enforced", () => {
    const { driver, review } = registerAs();
    driver.execute(demoteToCaller('cert:web'));
    driver.execute(setRule('', { kind: 'mode', mode: 'report' }));
    expect(review().events).toEqual([]);
    driver.execute(setRule('cert:web', roleBinding('web')));
    driver.execute(setRule('', { kind: 'mode', mode: 'enforce' }));
    expect(review().events).toEqual([]);
  });

  it('previewRule reports the instances that a rule change would deregister, without applying it', () => {
    const { driver, hasLost } = registerAs();
    const preview = (change: Parameters<typeof driver.tree.previewRule>[1]) =>
      driver.tree.previewRule('/', change).losses;
    const loss = [{ service: 'web', instances: 1, leaving: 1 }];
    expect(preview(demoteToCaller('cert:web'))).toEqual(loss);
    expect(preview(setRule('web', { kind: 'role', grants: ['read web'] }))).toEqual(loss);
    expect(
      preview({ kind: 'removeRule', ruleKind: 'holder', name: 'cert:web', ...AUDIT_INFO }),
    ).toEqual(loss);
    expect(
      preview({ kind: 'removeRule', ruleKind: 'holder', name: 'digest:web:x', ...AUDIT_INFO }),
    ).toEqual([]);
    expect(preview(setRule('cert:web', roleBinding('service')))).toEqual([]);
    driver.execute(setRule('', { kind: 'mode', mode: 'open' }));
    driver.execute(demoteToCaller('cert:web'));
    expect(preview(setRule('', { kind: 'mode', mode: 'enforce' }))).toEqual(loss);
    expect(hasLost()).toBe(false);
  });
});
