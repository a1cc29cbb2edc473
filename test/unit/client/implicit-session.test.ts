/** Tests that writes do not depend on the client's implicit session, and are never applied twice. */
import { describe, expect, test } from 'vitest';
import { FailureOutcome } from '../../../src/common/gen/index.js';
import { A, captureError, setUp } from '../../support/client/connection-setup.js';
import type { FakeMember } from '../../support/client/fake-cluster.js';
import { errorDetail } from '../../support/client/fake-messages.js';

const UNKNOWN = { ...errorDetail('TIMEOUT'), outcome: FailureOutcome.FAILURE_OUTCOME_UNKNOWN };

function listWrites({ frames }: FakeMember) {
  return frames.flatMap(({ operations = [] }) => operations).filter(({ set }) => set);
}

describe('when the storage quota rejects the implicit session', () => {
  function setUpFull() {
    const setup = setUp();
    for (const member of setup.cluster.members.values()) member.sessionErrorCode = 'QUOTA_EXCEEDED';
    return { ...setup, member: setup.cluster.member(A) };
  }

  test('writes are sent in order without a session, and a later write opens one', async () => {
    const { cluster, member, time, tree } = setUpFull();
    await Promise.all([tree.set('/x', '1'), tree.set('/x', '2'), time.advance(10)]);
    member.sessionErrorCode = undefined;
    await Promise.all([tree.set('/x', '3'), time.advance(10)]);
    expect(cluster.applied).toEqual(['/x=1', '/x=2', '/x=3']);
    expect(listWrites(member).map(({ seq }) => seq)).toEqual([0, 0, 1]);
  });

  test('a write whose stream breaks is not resent, but a read is', async () => {
    const { cluster, member, time, tree } = setUpFull();
    member.breakStreamOnPath = '/x';
    const [error] = await Promise.all([
      captureError(tree.set('/x', '1')),
      tree.get('/y'),
      time.advance(1_000),
    ]);
    expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
    expect(cluster.applied).toEqual(['/x=1']);
  });

  test('a write whose response has an unknown outcome is not resent', async () => {
    const { cluster, member, time, tree } = setUpFull();
    member.replaceResponse = ({ set }) => set && { error: UNKNOWN };
    const [error] = await Promise.all([captureError(tree.set('/x', '1')), time.advance(1_000)]);
    expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    expect(cluster.applied).toEqual(['/x=1']);
  });

  test('a write is not resent together with an earlier read', async () => {
    const { cluster, member, time, tree } = setUpFull();
    const responses = [{ error: errorDetail('NO_QUORUM') }];
    member.replaceResponse = ({ get }) => get && responses.pop();
    const [, , error] = await Promise.all([
      tree.set('/x', '1'),
      tree.get('/x'),
      captureError(tree.set('/x', '2')),
      time.advance(1_000),
    ]);
    expect(error.outcome).toBe('unknown');
    expect(cluster.applied).toEqual(['/x=1', '/x=2']);
  });

  test('a write that was not applied is resent, unless a later one has overtaken it', async () => {
    const { cluster, member, time, tree } = setUpFull();
    member.writesToReject = 2;
    const [error] = await Promise.all([
      captureError(tree.set('/x', '1')),
      tree.set('/x', '2'),
      time.advance(1_000),
    ]);
    expect(error).toMatchObject({ code: 'OVERLOADED', outcome: 'not-applied' });
    expect(cluster.applied).toEqual(['/x=2']);
  });
});
