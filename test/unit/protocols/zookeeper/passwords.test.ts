import { expect, test } from 'vitest';
import { PasswordThrottle } from '../../../../src/protocols/zookeeper/identity.js';

const digest = (user: string, password: string) => `digest:${user}:${password}`;
/**
 * Tries several different passwords for one user, and returns the delay in milliseconds for the
 * last attempt.
 */
const guess = (passwords: PasswordThrottle, address: string, times = 20) =>
  Array.from({ length: times }, (_, i) =>
    passwords.recordAttempt(digest('ann', `${address}${i}`), address, 0),
  ).at(-1);

test('who tries one password after the other for a user waits', () => {
  expect(guess(new PasswordThrottle(), '10.0.0.1')).toBeGreaterThan(0);
});

test('who keeps to his password never waits, whatever others try by his name', () => {
  const passwords = new PasswordThrottle();
  for (let i = 0; i < 100; i++) {
    expect(passwords.recordAttempt(digest('ann', 'her own'), '10.0.0.2', 0)).toBe(0);
    guess(passwords, '10.0.0.1');
  }
});

test('programs of different users at one address never wait', () => {
  const passwords = new PasswordThrottle();
  for (let i = 0; i < 100; i++)
    expect(passwords.recordAttempt(digest(`app${i % 9}`, 'x'), '10.0.0.1', 0)).toBe(0);
});

test('who guesses from many places waits at each of them', () => {
  const passwords = new PasswordThrottle();
  for (let i = 0; i < 20; i++) guess(passwords, `10.0.1.${i}`, 2);
  expect(guess(passwords, '10.0.0.1', 2)).toBeGreaterThan(0);
});
