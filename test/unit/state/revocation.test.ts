/**
 * Tests what the leader removes when a rule change takes away a client's permission to register.
 */
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../src/model/access.js';
import { mentioning } from '../../support/errors.js';
import { bytes, create, openBody, register } from '../../support/state/driver.js';
import {
  AUDIT_INFO,
  createEnforcingDriver,
  roleBinding,
  setRule,
} from '../../support/state/guarded.js';

describe('a change of rules', () => {
  /** Registers an instance in its own session, as an identity whose role allows nothing else. */
  function registered(as = 'cert:web') {
    const role: Rule = { kind: 'role', grants: ['register web'] };
    const driver = createEnforcingDriver({
      web: role,
      'cert:web': roleBinding('web'),
      'digest:web:x': roleBinding('web'),
    });
    const opening = as.startsWith('digest:') ? 'member:itself' : as;
    driver.executeAs(opening, openBody({ secret: 7 }));
    const [session] = [...driver.tree.sessions()].slice(-1).map(({ id }) => id);
    const body = as.startsWith('digest:')
      ? create('/services/web/a', { nodeKind: 'ephemeral', data: bytes('{}') })
      : register('web', 'a');
    if (as.startsWith('digest:')) driver.executeAs(as, create('/services/web'));
    driver.executeAs(as, body, session);
    const review = () => driver.apply({ kind: 'reviewSession', session: session! });
    const hasLost = () => [...driver.tree.reviewAllSessions(0)].some((each) => each.hasRevocations);
    return { driver, session: session!, review, hasLost };
  }
  const take = (name: string) => setRule(name, roleBinding('caller'));

  it('takes off the roll what its owner may not register any more, and leaves him his session', () => {
    const { driver, session, review, hasLost } = registered();
    expect(review().events).toEqual([]);
    expect(hasLost()).toBe(false);
    driver.execute(take('cert:web'));
    expect(hasLost()).toBe(true);
    expect(review().events).toMatchObject([{ type: 'deleted', cause: 'denied' }]);
    expect(hasLost()).toBe(false);
    expect(driver.tree.session(session)).toBeDefined();
    const [left] = driver.tree.departures('web');
    expect(left).toMatchObject({ reason: 'revoked', actorReason: mentioning('cert:web') });
  });

  it('ends the session of somebody without any role', () => {
    const { driver, session, review } = registered();
    driver.execute({ kind: 'removeRule', what: 'holder', name: 'cert:web', ...AUDIT_INFO });
    expect(review().events).toMatchObject([{ path: '/services/web/a', cause: 'denied' }]);
    expect(driver.tree.session(session)).toBeUndefined();
  });

  it('finds what was registered over ZooKeeper’s protocol, also in a session that was resumed by nobody in particular', () => {
    const { driver, session, review } = registered('digest:web:x');
    driver.executeAs('member:itself', {
      kind: 'attachSession',
      session,
      secretHash: openBody({ secret: 7 }).secretHash,
    });
    driver.execute(take('digest:web:x'));
    expect(review().events).toMatchObject([{ path: '/services/web/a', cause: 'denied' }]);
  });

  it('still applies after a member has written in the session with its own permissions', () => {
    const { driver, session, review } = registered();
    expect(driver.executeAs('member:itself', register('web', 'a'), session)).toBe('registered');
    driver.execute(take('cert:web'));
    expect(review().events).toMatchObject([{ path: '/services/web/a', cause: 'denied' }]);
  });

  it('takes nothing when it is decided and the rules are others again, or are not enforced', () => {
    const { driver, review } = registered();
    driver.execute(take('cert:web'));
    driver.execute(setRule('', { kind: 'mode', mode: 'report' }));
    expect(review().events).toEqual([]);
    driver.execute(setRule('cert:web', roleBinding('web')));
    driver.execute(setRule('', { kind: 'mode', mode: 'enforce' }));
    expect(review().events).toEqual([]);
  });

  it('is told before it is made, and makes nothing', () => {
    const { driver, hasLost } = registered();
    const preview = (change: Parameters<typeof driver.tree.previewRule>[1]) =>
      driver.tree.previewRule('/', change);
    const loss = [{ service: 'web', instances: 1, leaving: 1 }];
    expect(preview(take('cert:web'))).toEqual(loss);
    expect(preview(setRule('web', { kind: 'role', grants: ['read web'] }))).toEqual(loss);
    expect(
      preview({ kind: 'removeRule', what: 'holder', name: 'cert:web', ...AUDIT_INFO }),
    ).toEqual(loss);
    expect(
      preview({ kind: 'removeRule', what: 'holder', name: 'digest:web:x', ...AUDIT_INFO }),
    ).toEqual([]);
    expect(preview(setRule('cert:web', roleBinding('service')))).toEqual([]);
    driver.execute(setRule('', { kind: 'mode', mode: 'open' }));
    driver.execute(take('cert:web'));
    expect(preview(setRule('', { kind: 'mode', mode: 'enforce' }))).toEqual(loss);
    expect(hasLost()).toBe(false);
  });
});
