/**
 * Tests token authentication: invalid tokens are rejected with an increasing delay, and valid ones
 * are accepted immediately, even while others fail from the same address or with the same token
 * name.
 */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { SILENCE_MS_MAX } from '../../../src/client/core/session-stream.js';
import { formatToken } from '../../../src/codec/token.js';
import type { TokenRule } from '../../../src/model/access.js';
import { RollcallError } from '../../../src/model/errors.js';
import { TokenAuthenticator } from '../../../src/security/auth/token-authenticator.js';

const SECRET = 's'.repeat(43);
const hash = createHash('sha256').update(SECRET).digest('hex');
const RULE: TokenRule = { kind: 'token', roles: ['service'], hash, expiresAt: 0 };
const HOME = { address: '10.0.0.7', isLocal: false };
const right = `Bearer ${formatToken('web', SECRET)}`;
const owner = `Bearer ${formatToken('owner', SECRET)}`;
const wrong = `Bearer ${formatToken('web', 'x'.repeat(43))}`;

function setting() {
  const waits: number[] = [];
  const logged: string[] = [];
  const note = (fields: object) => void logged.push(JSON.stringify(fields));
  let failures = 0;
  const bearers = new TokenAuthenticator({
    member: 'r1',
    ownerHash: hash,
    access: {
      token: (name) => (name === 'web' ? RULE : undefined),
      issuers: new Map(),
      whenRulesCurrent: (judge) => judge(),
    },
    metrics: { loginFailed: () => failures++ },
    logger: { debug: note, info: note, warn: note, error: note },
    deps: {
      nowMs: () => 0,
      wallMs: () => 0,
      after: (ms, act) => {
        waits.push(ms);
        act();
      },
    },
  });
  return { bearers, waits, logged, failures: () => failures };
}

test('invalid tokens are rejected after a delay and counted in the login failure metric', async () => {
  const { bearers, waits, failures } = setting();
  for (let i = 0; i < 100; i++)
    expect(await bearers.identify(wrong, HOME)).toMatchObject({ code: 'UNAUTHENTICATED' });
  expect(waits.length).toBeGreaterThan(80);
  expect(failures()).toBe(100);
});

test('the owner token of a data directory authenticates as that member, only from its own machine', async () => {
  const { bearers } = setting();
  expect(bearers.identify(owner, { ...HOME, isLocal: true })).toEqual({
    identity: 'member:r1',
    expiresAt: 0,
  });
  expect(await bearers.identify(owner, HOME)).not.toHaveProperty('identity');
});

test('the delay for an invalid token stays below the time after which a client considers the member dead', async () => {
  const { bearers, waits } = setting();
  for (let i = 0; i < 100; i++) await bearers.identify(wrong, HOME);
  expect(Math.max(...waits)).toBeLessThan(SILENCE_MS_MAX);
});

test('a valid token is accepted immediately while others fail with its name from the same address', async () => {
  const { bearers } = setting();
  for (let i = 0; i < 100; i++) await bearers.identify(wrong, HOME);
  expect(bearers.identify(right, HOME)).toEqual({ identity: 'token:web', expiresAt: 0 });
});

test('an unknown token gets the same error and delay as a token with a wrong secret', async () => {
  const texts = await Promise.all(
    ['web', 'nobody'].map(async (name) => {
      const { bearers, waits } = setting();
      const header = `Bearer ${formatToken(name, 'x'.repeat(43))}`;
      const said = [];
      for (let i = 0; i < 30; i++) said.push(String(await bearers.identify(header, HOME)));
      return { said, waits };
    }),
  );
  expect(texts[0]).toEqual(texts[1]);
});

test('the log shows a truncated token name and never the token secret', async () => {
  const { bearers, logged } = setting();
  const secret = 'y'.repeat(43);
  await bearers.identify(`Bearer ${formatToken('n'.repeat(10_000), secret)}`, HOME);
  expect(logged.join()).toContain('nnn');
  expect(logged.join()).not.toContain(secret);
  expect(logged.join().length).toBeLessThan(500);
});

test('the error for a forged JWT does not reveal which issuers the cluster trusts', async () => {
  const { bearers, logged } = setting();
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const said = async (issuer: string) => {
    const forged = `${part({ alg: 'RS256' })}.${part({ iss: issuer, aud: 'rollcall' })}.AAAA`;
    const found = (await bearers.identify(`Bearer ${forged}`, HOME)) as RollcallError;
    expect(found).toBeInstanceOf(RollcallError);
    return found.message;
  };
  // The message repeats only the token's own claims, and is the same whichever issuers are trusted.
  const known = await said('https://login.corp');
  expect(await said('https://other.org')).toBe(known.replace('login.corp', 'other.org'));
  expect(logged.join()).toContain('login.corp');
});

test('the log truncates the claims of a forged JWT', async () => {
  const { bearers, logged } = setting();
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const claims = { iss: 'https://login.corp', aud: 'x'.repeat(10_000) };
  await bearers.identify(`Bearer ${part({ alg: 'RS256' })}.${part(claims)}.AAAA`, HOME);
  expect(logged.join()).toContain('login.corp');
  expect(logged.join().length).toBeLessThan(1_000);
});
