import { createHash } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { status } from '@grpc/grpc-js';
import { expect, test, vi } from 'vitest';
import { tokenText } from '../../../../src/codec/token.js';
import { named } from '../../../../src/protocols/grpc/auth-interceptor.js';
import type { GrpcContext } from '../../../../src/protocols/grpc/context.js';
import { Bearers, type BearerTerms } from '../../../../src/security/auth/token-authenticator.js';
import { SILENT } from '../../../support/protocols/grpc/harness.js';

const DAY_MS = 86_400_000;
const SECRET = 's'.repeat(43);

test('a stream whose token is good for a year lasts that long, and not as long as a timer can', () => {
  let nowMs = 0;
  let alarm: { readonly ms: number; readonly ring: () => void } | undefined;
  const after = (ms: number, ring: () => void) => {
    alarm = { ms, ring };
    return () => {};
  };
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const token = () => ({ kind: 'token', roles: [], hash, expiresAt: 365 * DAY_MS });
  const ports = { after, wallMs: () => nowMs, nowMs: () => nowMs };
  const access = { token, issuers: new Map(), isStranger: () => false };
  const terms = { access, ports, logger: SILENT, metrics: { loginFailed: () => {} } };
  const bearers = new Bearers(terms as unknown as BearerTerms);
  const parts = { service: { access }, ports, bearers, pulse: { add: () => () => {} } };
  const ends: unknown[] = [];
  const call = Object.assign(new EventEmitter(), {
    header: (name: string) =>
      name === 'authorization' ? `Bearer ${tokenText('web', SECRET)}` : undefined,
    getPeer: () => '10.0.0.7:1',
    proven: [],
    prove: () => {},
    known: () => true,
  });
  call.on('error', ({ code }) => ends.push([nowMs / DAY_MS, code]));
  named(() => undefined, parts as unknown as GrpcContext)(call as never);
  for (let looks = 0; alarm !== undefined && looks < 100; looks++) {
    const { ms, ring } = alarm;
    alarm = undefined;
    nowMs += ms;
    ring();
  }
  expect(ends).toEqual([[365, status.UNAUTHENTICATED]]);
});

test('the token of a stream is looked at again only when a rule has changed: there may be very many', () => {
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const token = vi.fn(() => ({ kind: 'token', roles: [], hash, expiresAt: 0 }));
  const access = { token, issuers: new Map(), isStranger: () => false, era: {} };
  const ports = { after: () => () => {}, wallMs: () => 1, nowMs: () => 1 };
  const terms = { access, ports, logger: SILENT, metrics: { loginFailed: () => {} } };
  const looks: (() => void)[] = [];
  const add = (_: number, look: () => void) => {
    looks.push(look);
    return () => {};
  };
  const bearers = new Bearers(terms as unknown as BearerTerms);
  const call = Object.assign(new EventEmitter(), {
    header: (name: string) =>
      name === 'authorization' ? `Bearer ${tokenText('web', SECRET)}` : undefined,
    getPeer: () => '10.0.0.7:1',
    proven: [],
    prove: () => {},
    known: () => true,
  });
  const parts = { service: { access }, ports, bearers, pulse: { add } };
  named(() => undefined, parts as unknown as GrpcContext)(call as never);
  for (let i = 0; i < 100; i++) looks[0]!();
  expect(token).toHaveBeenCalledTimes(2);
  access.era = {};
  looks[0]!();
  expect(token).toHaveBeenCalledTimes(3);
});
