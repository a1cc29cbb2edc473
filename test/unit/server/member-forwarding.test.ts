/** Checks that one client that forwards requests through a member cannot starve other clients. */
import { expect, test } from 'vitest';
import { FORWARDED_REQUESTS_MAX } from '../../../src/model/limits.js';
import { MemberForwarder } from '../../../src/server/member-forwarding.js';
import type { MemberView } from '../../../src/server/service.js';

const QUESTION = { request: new Uint8Array(), client: '10.0.0.1:1', identities: [], namespace: '' };
const OPERATOR = 'token:ann';

test('one client cannot use all forwarding slots, and the last slots are reserved for operators', async () => {
  const answers: (() => void)[] = [];
  const member = { status: { id: 'b', name: 'r2' }, reachable: true } as unknown as MemberView;
  const questions = new MemberForwarder({
    self: () => 'r1',
    members: () => [member],
    transport: {
      forwardRequest: () => new Promise((resolve) => answers.push(() => resolve(QUESTION.request))),
    },
    isOperator: (identities) => identities.includes(OPERATOR),
  });
  const askAll = async (identity: string): Promise<number> => {
    const before = answers.length;
    const asker = { identities: ['ip:10.0.0.1', identity], timeoutMs: 1_000 };
    for (let i = 0; i < FORWARDED_REQUESTS_MAX; i++)
      questions.forward('r2', QUESTION, asker).catch(({ code }) => expect(code).toBe('OVERLOADED'));
    await Promise.resolve();
    return answers.length - before;
  };
  const taken = await askAll('token:crowd');
  expect(taken).toBeGreaterThan(FORWARDED_REQUESTS_MAX / 2);
  for (const other of ['token:web', OPERATOR])
    expect(await askAll(other), other).toBeGreaterThan(0);
  expect(answers).toHaveLength(FORWARDED_REQUESTS_MAX);
  for (const answer of answers.splice(0)) answer();
  await new Promise(setImmediate);
  expect(await askAll('token:crowd')).toBe(taken);
});
