/**
 * Tests fair shares of the session and watch limits: one token cannot take all slots, and no
 * session is closed to make room for another.
 */
import { describe, expect, it } from 'vitest';
import type { Rule } from '../../../src/model/access.js';
import { Solo } from './support.js';

const LIMIT = 100;

function crowded(kind: 'open' | 'watch', greedy: readonly string[]): { solo: Solo; got: number } {
  const solo = Solo.led({ sessionsMax: LIMIT, watchesMax: LIMIT });
  const client = solo.connect({ identities: greedy, ordered: kind === 'watch' });
  for (let i = 1; i <= 2 * LIMIT; i++) {
    if (kind === 'open') client.open(i);
    else client.watch('/', 'now', i);
    solo.turn();
  }
  const got = client.take().filter((each) => /attached|done/.test(each)).length;
  return { solo, got };
}

describe.each(['open', 'watch'] as const)('fair share of a member-wide limit (%s)', (kind) => {
  let secret = 1_000_000;
  const ask = (solo: Solo, identities: readonly string[]) => {
    const client = solo.connect({ identities });
    const id = kind === 'open' ? client.open(++secret) : client.watch('/');
    solo.turn();
    return client.take().find((each) => each.startsWith(`${id} `));
  };

  it('one token gets at most four fifths of the limit, and other tokens are still admitted', () => {
    const { solo, got } = crowded(kind, ['ip:10.0.0.1', 'token:greedy']);
    expect(got).toBe(0.8 * LIMIT);
    expect(ask(solo, ['ip:10.0.0.2', 'token:greedy'])).toContain('OVERLOADED');
    expect(ask(solo, ['ip:10.0.0.1', 'token:web'])).not.toContain('OVERLOADED');
  });
});

it('a client at its session share can still retry opening a session that already exists', () => {
  const { solo } = crowded('open', ['token:greedy']);
  const again = solo.connect({ identities: ['token:greedy'] });
  const id = again.open(7);
  solo.turn();
  expect(again.take()).toContain(`${id} attached`);
});

it('the last 5 % of the session limit are reserved for operators', () => {
  const solo = Solo.led({ sessionsMax: LIMIT });
  const admin = solo.connect({ identities: ['cert:root'] });
  const rule: Rule = { kind: 'holder', roles: ['admin'] };
  admin.write({ kind: 'setRule', name: 'cert:root', rule, actor: '', reason: '' });
  const answers: string[] = [];
  for (let i = 1; i <= LIMIT; i++) {
    const client = solo.connect({ identities: [`ip:10.0.0.${i}`] });
    client.open(i);
    solo.turn();
    answers.push(...client.take());
  }
  expect(answers.filter((each) => each.endsWith('attached'))).toHaveLength(0.95 * LIMIT);
  const id = admin.open(1_000);
  solo.turn();
  expect(admin.take()).toContain(`${id} attached`);
});
