import { createHash } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { status } from '@grpc/grpc-js';
import { expect, test, vi } from 'vitest';
import { formatToken } from '../../../../src/codec/token.js';
import { withAuthentication } from '../../../../src/protocols/grpc/auth-interceptor.js';
import type { GrpcContext } from '../../../../src/protocols/grpc/context.js';
import {
  TokenAuthenticator,
  type TokenAuthenticatorOptions,
} from '../../../../src/security/auth/token-authenticator.js';
import { NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';

const DAY_MS = 86_400_000;
const SECRET = 's'.repeat(43);

test('a stream with a one-year token is closed after exactly one year, despite the maximum timer delay', () => {
  let nowMs = 0;
  let alarm: { readonly ms: number; readonly ring: () => void } | undefined;
  const after = (ms: number, ring: () => void) => {
    alarm = { ms, ring };
    return () => {};
  };
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const token = () => ({ kind: 'token', roles: [], hash, expiresAt: 365 * DAY_MS });
  const deps = { after, wallMs: () => nowMs, nowMs: () => nowMs };
  const access = { token, issuers: new Map(), hasNoRole: () => false };
  const terms = { access, deps, logger: NOOP_LOGGER, metrics: { loginFailed: () => {} } };
  const tokenAuthenticator = new TokenAuthenticator(terms as unknown as TokenAuthenticatorOptions);
  const parts = { service: { access }, deps, tokenAuthenticator, ticker: { add: () => () => {} } };
  const ends: unknown[] = [];
  const call = Object.assign(new EventEmitter(), {
    header: (name: string) =>
      name === 'authorization' ? `Bearer ${formatToken('web', SECRET)}` : undefined,
    getPeer: () => '10.0.0.7:1',
    proven: [],
    prove: () => {},
    known: () => true,
  });
  call.on('error', ({ code }) => ends.push([nowMs / DAY_MS, code]));
  withAuthentication(() => undefined, parts as unknown as GrpcContext)(call as never);
  for (let looks = 0; alarm !== undefined && looks < 100; looks++) {
    const { ms, ring } = alarm;
    alarm = undefined;
    nowMs += ms;
    ring();
  }
  expect(ends).toEqual([[365, status.UNAUTHENTICATED]]);
});

test('the token of a stream is revalidated only when an access rule has changed', () => {
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const token = vi.fn(() => ({ kind: 'token', roles: [], hash, expiresAt: 0 }));
  const access = { token, issuers: new Map(), hasNoRole: () => false, rulesVersion: {} };
  const deps = { after: () => () => {}, wallMs: () => 1, nowMs: () => 1 };
  const terms = { access, deps, logger: NOOP_LOGGER, metrics: { loginFailed: () => {} } };
  const looks: (() => void)[] = [];
  const add = (_: number, look: () => void) => {
    looks.push(look);
    return () => {};
  };
  const tokenAuthenticator = new TokenAuthenticator(terms as unknown as TokenAuthenticatorOptions);
  const call = Object.assign(new EventEmitter(), {
    header: (name: string) =>
      name === 'authorization' ? `Bearer ${formatToken('web', SECRET)}` : undefined,
    getPeer: () => '10.0.0.7:1',
    proven: [],
    prove: () => {},
    known: () => true,
  });
  const parts = { service: { access }, deps, tokenAuthenticator, ticker: { add } };
  withAuthentication(() => undefined, parts as unknown as GrpcContext)(call as never);
  for (let i = 0; i < 100; i++) looks[0]!();
  expect(token).toHaveBeenCalledTimes(2);
  access.rulesVersion = {};
  looks[0]!();
  expect(token).toHaveBeenCalledTimes(3);
});
