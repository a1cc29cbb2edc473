/** A leader that is removed answers whoever asked for it, also the one to whom it hands over. */
import { expect, test } from 'vitest';
import type { MembershipResponse } from '../../../src/model/membership.js';
import { Trio } from './trio.js';

test.each([0, 1])('follower %i hears that the leader was removed, as it had asked', (i) => {
  const trio = new Trio();
  const { leader } = trio;
  const { name } = leader.status();
  const answers: MembershipResponse[] = [];
  const request = {
    action: 'remove',
    name,
    isDryRun: false,
    by: { actor: '', reason: '' },
  } as const;
  trio.followers[i]!.parts.memberQuestions.submit(request, 0, (answer) => answers.push(answer));
  trio.pass(1_000);
  expect(answers).toEqual([expect.objectContaining({ code: undefined })]);
  expect(trio.leader).not.toBe(leader);
});
