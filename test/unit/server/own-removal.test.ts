/**
 * Tests that a leader that is removed still responds to the member that requested the removal, even
 * if that member becomes the new leader.
 */
import { expect, test } from 'vitest';
import type { MembershipResponse } from '../../../src/model/membership.js';
import { Trio } from './trio.js';

test.each([0, 1])('follower %i receives a success response to its request to remove the leader', (i) => {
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
