/**
 * Goal: an access grant takes effect on every member as soon as it is acknowledged. Method: three
 * members, one of which has not applied the grant yet.
 */
import { createHash } from 'node:crypto';
import { expect, test, vi } from 'vitest';
import { formatToken } from '../../../src/codec/token.js';
import type { Rule } from '../../../src/model/access.js';
import { withAuthentication } from '../../../src/protocols/grpc/auth-interceptor.js';
import type { GrpcContext } from '../../../src/protocols/grpc/context.js';
import { TokenAuthenticator } from '../../../src/security/auth/token-authenticator.js';
import type { Core } from '../../../src/server/core.js';
import { Trio } from './trio.js';

const SECRET = 's'.repeat(43);
const hash = createHash('sha256').update(SECRET).digest('hex');
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Creates a three-member cluster with RBAC enforced, in which one follower has missed a role
 * binding and a token.
 */
function begin() {
  const trio = new Trio();
  const admin = trio.connect(trio.leader, ['cert:root']);
  const rule = (name: string, wanted: Rule) => {
    admin.write({ kind: 'setRule', name, rule: wanted, actor: '', reason: '' });
    trio.turn();
  };
  rule('cert:root', { kind: 'holder', roles: ['admin'] });
  rule('', { kind: 'mode', mode: 'enforce' });
  trio.pass(500);
  const behind = trio.followers[0]!;
  const access = behind.parts.clients.gate;
  trio.cut.add(trio.idOf(behind));
  rule('ip:10.0.0.7', { kind: 'holder', roles: ['caller'] });
  rule('web', { kind: 'token', roles: ['caller'], hash, expiresAt: 0 });
  trio.cut.clear();
  expect(access.hasNoRole(['ip:10.0.0.7'])).toBe(true);
  return { trio, behind, access };
}

function bearersAt({ parts }: Core, trio: Trio): TokenAuthenticator {
  const access = parts.clients.gate;
  const deps = { nowMs: () => trio.nowMs, wallMs: () => trio.nowMs, after: () => {} };
  const metrics = { loginFailed() {} };
  return new TokenAuthenticator({ member: 'r1', access, logger: SILENT, metrics, deps });
}

test('a lagging member catches up and then admits a client that was just granted a role on another member', () => {
  const { trio, behind, access } = begin();
  const heard: boolean[] = [];
  const context = { service: { access }, tokenAuthenticator: bearersAt(behind, trio) };
  const call = {
    header: () => undefined,
    getPeer: () => '10.0.0.7:1',
    proven: [],
    isOver: false,
    wait() {},
    proceed() {},
    known: () => true,
  };
  const handler = () => heard.push(access.hasNoRole(['ip:10.0.0.7']));
  withAuthentication(handler, context as unknown as GrpcContext)(call as never);
  trio.pass(300);
  expect(heard).toEqual([false]);
});

test('a lagging member catches up and then accepts a token that was just created on another member', async () => {
  const { trio, behind } = begin();
  const found = bearersAt(behind, trio).identify(`Bearer ${formatToken('web', SECRET)}`, {
    address: '10.0.0.8',
    isLocal: false,
  });
  trio.pass(300);
  expect(await found).toEqual({ identity: 'token:web', expiresAt: 0 });
});

test('any number of unauthorized clients costs the cluster at most about ten ReadIndex rounds per second', () => {
  const { trio, behind, access } = begin();
  const asked = vi.spyOn(behind.raft, 'readIndex');
  let judged = 0;
  for (let i = 0; i < 50; i++) {
    for (let n = 0; n < 100; n++) access.whenRulesCurrent(() => judged++);
    trio.pass(30);
  }
  trio.pass(300);
  expect(judged).toBe(5_000);
  expect(asked.mock.calls.length).toBeLessThan(20);
});
