import { expect, test } from 'vitest';
import { PasswordThrottle } from '../../../../src/protocols/zookeeper/identity.js';

const toDigestIdentity = (user: string, password: string) => `digest:${user}:${password}`;
/**
 * Tries several different passwords for one user, and returns the delay in milliseconds for the
 * last attempt.
 */
const guessPasswords = (passwords: PasswordThrottle, address: string, attempts = 20) =>
  Array.from({ length: attempts }, (_, i) =>
    passwords.recordAttempt(toDigestIdentity('ann', `${address}${i}`), address, 0),
  ).at(-1);

test('a client that tries many passwords for one user is delayed', () => {
  expect(guessPasswords(new PasswordThrottle(), '10.0.0.1')).toBeGreaterThan(0);
});

test("a client that always sends the same password is never throttled, even while other clients guess that user's password", () => {
  const passwords = new PasswordThrottle();
  for (let i = 0; i < 100; i++) {
    expect(passwords.recordAttempt(toDigestIdentity('ann', 'her own'), '10.0.0.2', 0)).toBe(0);
    guessPasswords(passwords, '10.0.0.1');
  }
});

test('clients of different users at the same address are never delayed', () => {
  const passwords = new PasswordThrottle();
  for (let i = 0; i < 100; i++)
    expect(passwords.recordAttempt(toDigestIdentity(`app${i % 9}`, 'x'), '10.0.0.1', 0)).toBe(0);
});

test('guessing the password of one user from many addresses is delayed at each address', () => {
  const passwords = new PasswordThrottle();
  for (let i = 0; i < 20; i++) guessPasswords(passwords, `10.0.1.${i}`, 2);
  expect(guessPasswords(passwords, '10.0.0.1', 2)).toBeGreaterThan(0);
});
