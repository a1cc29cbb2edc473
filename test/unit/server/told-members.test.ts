/**
 * Tests which clients receive the members' addresses: an SDK stream gets them once and on every
 * change, unless its client is unauthorized.
 */
import { expect, test } from 'vitest';
import type { Rule } from '../../../src/model/access.js';
import { Solo, type TestClient } from './support.js';

const R1 = { type: 'members', addresses: ['r1:2'] };
const ADMIN = ['cert:root'];

function toldTo(client: TestClient): object[] {
  return client.deliveries.splice(0).filter(({ type }) => type === 'members');
}

test('sends the member list once to each client that subscribes to it, and not to other clients', () => {
  const solo = Solo.led();
  const [follower, other] = [solo.connect({ followsMembers: true }), solo.connect()];
  solo.pass(5_000);
  expect(toldTo(follower)).toEqual([R1]);
  expect(toldTo(other)).toEqual([]);
  const next = solo.connect({ followsMembers: true });
  solo.pass(500);
  expect(toldTo(next)).toEqual([R1]);
  expect(toldTo(follower)).toEqual([]);
});

test('does not send the member list to an unauthorized client until it is given a role', () => {
  const solo = Solo.led();
  const admin = solo.connect({ identities: ADMIN });
  const rule = (name: string, wanted: Rule): void => {
    admin.write({ kind: 'setRule', name, rule: wanted, actor: 'ann', reason: '' });
    solo.turn();
  };
  rule('cert:root', { kind: 'holder', roles: ['admin'] });
  rule('', { kind: 'mode', mode: 'enforce' });
  const stranger = solo.connect({ identities: ['cert:ann'], followsMembers: true });
  solo.pass(1_000);
  expect(toldTo(stranger)).toEqual([]);
  rule('cert:ann', { kind: 'holder', roles: ['admin'] });
  solo.pass(1_000);
  expect(toldTo(stranger)).toEqual([R1]);
});

test('a member without a quorum does not send the member list to clients', () => {
  const solo = new Solo();
  const client = solo.connect({ followsMembers: true });
  solo.pass(100);
  expect(solo.core.hasQuorum).toBe(false);
  expect(toldTo(client)).toEqual([]);
});
