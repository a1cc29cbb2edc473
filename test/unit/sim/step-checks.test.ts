/**
 * Tests that the simulator's invariant checks can fail. Each check is given a forbidden state and
 * the closest allowed one, and the test verifies its violation message.
 */
import { describe, expect, it } from 'vitest';
import { asIndex, asSessionId, asTerm } from '../../../src/common/model/id-types.js';
import type { LogWrite } from '../../../src/common/model/raft-log.js';
import type { RaftMessage } from '../../../src/common/model/raft-messages.js';
import type { Raft } from '../../../src/server/raft/raft.js';
import type { Tree } from '../../../src/server/state/state-machine.js';
import { TreeState } from '../../../src/server/state/state-tables.js';
import {
  A,
  B,
  CheckerFixture,
  fakeRaft,
  hardState,
  recoveredLog,
  singleEntryBatch,
} from '../../sim/checkers/fixtures/checker-fixture.js';
import type { SessionRecord } from '../../sim/checkers/history.js';
import { ConvergenceChecker } from '../../sim/checkers/inside/convergence.js';
import { DeadSessionChecker } from '../../sim/checkers/inside/dead-sessions.js';
import { ElectionChecker } from '../../sim/checkers/inside/leaders.js';
import type { MemberLog } from '../../sim/checkers/inside/member-log.js';
import { MonotonicityChecker } from '../../sim/checkers/inside/monotonicity.js';
import { PersistBeforeSendChecker } from '../../sim/checkers/inside/persist-before-send.js';
import { StateChecker } from '../../sim/checkers/inside/states.js';

describe('log matching check', () => {
  it('the log matching check accepts logs that agree on their common prefix', () => {
    const fixture = new CheckerFixture();
    fixture.log('r1').writing({ runs: [singleEntryBatch(1, 1), singleEntryBatch(2, 1)] });
    fixture.log('r2').writing({ runs: [singleEntryBatch(1, 1)] });
    expect(fixture.violationText).toBe('');
  });

  it('the log matching check detects different entries with the same index and term (I2)', () => {
    const fixture = new CheckerFixture();
    fixture.log('r1').writing({ runs: [singleEntryBatch(1, 1, 'x')] });
    fixture.log('r2').writing({ runs: [singleEntryBatch(1, 1, 'y')] });
    expect(fixture.violationText).toMatch(/I2: .* different entries at 1/);
  });

  it('the log matching check detects logs that share an entry but differ before it (I2)', () => {
    const fixture = new CheckerFixture();
    fixture.log('r1').writing({ runs: [singleEntryBatch(1, 1), singleEntryBatch(2, 3)] });
    fixture.log('r2').writing({ runs: [singleEntryBatch(1, 2), singleEntryBatch(2, 3)] });
    expect(fixture.violationText).toMatch(/I2: .* 2 of term 3 behind different entries/);
  });

  it('the log matching check detects a gap in a log (I2)', () => {
    const fixture = new CheckerFixture();
    fixture.log('r1').writing({ runs: [singleEntryBatch(2, 1)] });
    expect(fixture.violationText).toMatch(/I2: .* gap/);
  });
});

describe('committed entry checks', () => {
  it('the commit check requires a committed entry to be durable on a majority', () => {
    const fixture = new CheckerFixture();
    fixture.commit([singleEntryBatch(1, 1)], 2);
    expect(fixture.violationText).toBe('');
    fixture.commit([singleEntryBatch(1, 1), singleEntryBatch(2, 1)], 1);
    expect(fixture.violationText).toMatch(/C1: r1 commits 2, which 1 of 3 have on disk/);
  });

  it('the commit check counts an entry as durable on a disk that was damaged afterwards', () => {
    const fixture = new CheckerFixture();
    const runs = [singleEntryBatch(1, 1)];
    const logs = ['r1', 'r2', 'r3'].map((name) => fixture.log(name));
    for (const log of logs.slice(0, 2)) log.writing({ runs })();
    logs[1]!.opened(recoveredLog([], { damage: 'rot' }));
    fixture.observeCommit('r1', logs[0]!, runs, logs);
    expect(fixture.violationText).toBe('');
  });

  it('the commit check detects members that commit different entries at one index (I4)', () => {
    const fixture = new CheckerFixture();
    const logs = fixture.commit([singleEntryBatch(1, 1)], 3);
    const other = fixture.log('r4');
    other.writing({ runs: [singleEntryBatch(1, 2)] });
    fixture.observeCommit('r4', other, [singleEntryBatch(1, 2)], logs);
    expect(fixture.violationText).toMatch(/I4: r4 commits 1 of term 2, not of term 1/);
  });

  it('the commit check detects truncation of a committed entry, unless the same write restores it (I3)', () => {
    const fixture = new CheckerFixture();
    const [log] = fixture.commit([singleEntryBatch(1, 1), singleEntryBatch(2, 1)], 3);
    log!.writing({ truncateFrom: asIndex(2), runs: [singleEntryBatch(2, 1)] });
    expect(fixture.violationText).toBe('');
    log!.writing({ truncateFrom: asIndex(2), runs: [singleEntryBatch(2, 2)] });
    expect(fixture.violationText).toMatch(/I3: truncated 2, which is committed/);
  });
});

describe('leader checks', () => {
  const candidate = (id: typeof A, name: string, votes: MemberLog['votes'], others = 1) => {
    const log = { votes };
    const noVotes = { votes: new Map<number, string>() };
    return { id, name, log, getVoterLogs: () => [log, log, ...Array(others).fill(noVotes)] };
  };
  const observeLeader = (
    fixture: CheckerFixture,
    name: string,
    raft: Raft,
    votes: MemberLog['votes'],
  ) => {
    const { committed, problem } = fixture;
    const leaders = new ElectionChecker(committed, problem, () => {});
    leaders.check(candidate(A, name, votes), raft);
    return leaders;
  };
  const leaderRaft = (terms: readonly number[], term = 2) =>
    fakeRaft(terms, { role: 'leader', term: asTerm(term) });
  const ownVote = new Map([[2, A as string]]);

  it('the leader check detects two leaders in one term (I1)', () => {
    const fixture = new CheckerFixture();
    const leaders = observeLeader(fixture, 'r1', leaderRaft([]), ownVote);
    leaders.check(candidate(A, 'r1', ownVote), leaderRaft([]));
    expect(fixture.violationText).toBe('');
    leaders.check(candidate(B, 'r2', ownVote), leaderRaft([]));
    expect(fixture.violationText).toMatch(/I1: term 2 has two leaders, a+ and b+/);
  });

  it('the leader check detects a leader that lacks a committed entry (I3)', () => {
    const fixture = new CheckerFixture();
    fixture.commit([singleEntryBatch(1, 1), singleEntryBatch(2, 1)], 3);
    observeLeader(fixture, 'r1', leaderRaft([1, 1, 2]), ownVote);
    expect(fixture.violationText).toBe('');
    observeLeader(fixture, 'r1', leaderRaft([1]), ownVote);
    expect(fixture.violationText).toMatch(/I3: r1 leads in term 2 without 2 of term 1/);
  });

  it('the leader check detects a leader without the votes of a majority of its configuration (I1)', () => {
    const fixture = new CheckerFixture();
    const leaders = new ElectionChecker(fixture.committed, fixture.problem, () => {});
    leaders.check(candidate(A, 'r1', ownVote, 2), leaderRaft([]));
    expect(fixture.violationText).toMatch(/I1: r1 leads in term 2 by 2 votes of 4/);
  });

  it('the leader check detects a leader whose vote for itself is not durable (I6)', () => {
    const fixture = new CheckerFixture();
    observeLeader(fixture, 'r1', leaderRaft([]), new Map());
    expect(fixture.violationText).toMatch(
      /I6: r1 leads in term 2, and its own vote is not durable/,
    );
  });
});

describe('checks across a member restart', () => {
  const createLogWithWrite = (write: LogWrite, durable: boolean) => {
    const fixture = new CheckerFixture();
    const log = fixture.log('r1');
    const done = log.writing(write);
    if (durable) done();
    return { fixture, log };
  };

  it('the restart check requires all durable entries after a restart, and allows non-durable ones (I6)', () => {
    const { fixture, log } = createLogWithWrite({ runs: [singleEntryBatch(1, 1)] }, true);
    log.writing({ runs: [singleEntryBatch(2, 1)] });
    log.opened(recoveredLog([singleEntryBatch(1, 1)]));
    log.opened(recoveredLog([singleEntryBatch(1, 1), singleEntryBatch(2, 1)]));
    expect(fixture.violationText).toBe('');
    log.opened(recoveredLog([singleEntryBatch(1, 1)]));
    expect(fixture.violationText).toMatch(/I6: 2 was durable, but is missing after a restart/);
  });

  it('the restart check allows losing entries that an unfinished write was about to truncate', () => {
    const { fixture, log } = createLogWithWrite(
      { runs: [singleEntryBatch(1, 1), singleEntryBatch(2, 1)] },
      true,
    );
    log.writing({ truncateFrom: asIndex(2), runs: [] });
    log.opened(recoveredLog([singleEntryBatch(1, 1)]));
    expect(fixture.violationText).toBe('');
  });

  it('the restart check detects a lost vote and a term that went backwards (I5, I6)', () => {
    const write = { runs: [], hardState: hardState(3, A) };
    const { fixture, log } = createLogWithWrite(write, true);
    log.opened(recoveredLog([], { hardState: hardState(3) }));
    expect(fixture.violationText).toMatch(/I6: its vote in 3 is lost/);
    log.opened(recoveredLog([], { hardState: hardState(2) }));
    expect(fixture.violationText).toMatch(/I5: its term went from 3 back to 2/);
  });

  it('the log check detects a member that votes twice in one term (I6)', () => {
    const { fixture, log } = createLogWithWrite({ runs: [], hardState: hardState(3, A) }, true);
    log.writing({ runs: [], hardState: hardState(3, B) })();
    expect(fixture.violationText).toMatch(/I6: it voted for a+ and for b+ in term 3/);
  });
});

describe('checks on outgoing messages', () => {
  const addressed = { from: A, to: B, term: asTerm(2) } as const;
  const granted = { ...addressed, type: 'voteResponse', pre: false, granted: true } as const;
  const accepted: RaftMessage = {
    ...addressed,
    type: 'appendResponse',
    accepted: true,
    index: asIndex(1),
    hintIndex: asIndex(1),
    hintTerm: asTerm(1),
    round: 0,
  };
  const send = (log: MemberLog, message: RaftMessage, fixture: CheckerFixture) =>
    new PersistBeforeSendChecker('r1', log, fixture.problem).sending([{ type: 'raft', message }]);

  it('the message check detects a vote that is sent before it is durable (I6)', () => {
    const fixture = new CheckerFixture();
    const log = fixture.log('r1');
    const durable = log.writing({ runs: [], hardState: hardState(2, B) });
    send(log, { ...granted, pre: true }, fixture);
    expect(fixture.violationText).toBe('');
    send(log, granted, fixture);
    expect(fixture.violationText).toMatch(/I6: r1 granted its vote in term 2/);
    fixture.problems.length = 0;
    durable();
    send(log, granted, fixture);
    expect(fixture.violationText).toBe('');
  });

  it('the message check detects an append that is acknowledged before it is durable (I6)', () => {
    const fixture = new CheckerFixture();
    const log = fixture.log('r1');
    const durable = log.writing({ runs: [singleEntryBatch(1, 1)] });
    send(log, accepted, fixture);
    expect(fixture.violationText).toMatch(/I6: r1 acknowledged 1, but its durable index is 0/);
    fixture.problems.length = 0;
    durable();
    send(log, accepted, fixture);
    expect(fixture.violationText).toBe('');
  });
});

it('the monotonicity check detects a running member whose term, index or revision decreases (I5)', () => {
  for (const field of [
    'term',
    'commitIndex',
    'trimmedIndex',
    'revision',
    'compactRevision',
  ] as const) {
    const fixture = new CheckerFixture();
    const monotonicity = new MonotonicityChecker('r1', fixture.problem);
    const raftIndexes = { term: asTerm(3), commitIndex: asIndex(9), trimmedIndex: asIndex(3) };
    const current = { ...raftIndexes, revision: asIndex(9), compactRevision: asIndex(3) };
    monotonicity.check(current, current);
    expect(fixture.violationText).toBe('');
    const regressed = { ...current, [field]: 1 };
    monotonicity.check(regressed, regressed);
    expect(fixture.violationText, field).toMatch(/I5: r1 went back/);
  }
});

it('the monotonicity check detects a member that applies an uncommitted entry (I5)', () => {
  const fixture = new CheckerFixture();
  const raftIndexes = { term: asTerm(1), commitIndex: asIndex(1), trimmedIndex: asIndex(0) };
  const tree = { revision: asIndex(2), compactRevision: asIndex(0) };
  new MonotonicityChecker('r1', fixture.problem).check(raftIndexes, tree);
  expect(fixture.violationText).toMatch(/I5: r1 has applied 2, and committed is 1/);
});

describe('state checks', () => {
  const checkState = (state: Partial<Tree>) => {
    const fixture = new CheckerFixture();
    const digestAt = (revision: number) => ['zero', 'one'][revision];
    const states = new StateChecker({ digestAt }, fixture.problem);
    states.check('r1', { revision: asIndex(1), digest: () => 'one', ...state } as Tree);
    return { fixture, states };
  };

  it('the state check detects a member whose state does not match the committed log (I8)', () => {
    expect(checkState({}).fixture.violationText).toBe('');
    expect(checkState({ digest: () => 'two' }).fixture.violationText).toMatch(
      /I8: the state of r1 at revision 1 differs/,
    );
    expect(checkState({ revision: asIndex(2) }).fixture.violationText).toMatch(
      /I4: r1 has applied index 2/,
    );
  });

  it('the state check reports a tree that violates its own invariants (I12)', () => {
    const { fixture, states } = checkState({});
    const state = new TreeState();
    state.dataBytes++;
    states.validateTree('r1', { state } as unknown as Tree);
    expect(fixture.violationText).toMatch(
      /I12: the state of r1 is broken: .*tracked size of paths and data is wrong/,
    );
  });
});

it("the simulator's member check reports a member that stops, fences itself, sees diverged state, or ends up stuck", () => {
  const fixture = new CheckerFixture();
  const ends = new ConvergenceChecker(fixture.problem);
  const parts = { integrity: { divergence: {} }, quarantine: { isOn: false } };
  const core = { parts, tree: { revision: 3 }, raft: {} };
  const sim = { name: 'r1', failure: new Error('full'), fencings: 1, member: { core } };
  ends.checkMember(sim as unknown as Parameters<ConvergenceChecker['checkMember']>[0]);
  expect(fixture.violationText).toMatch(
    /r1 stopped: Error: full[\s\S]*r1 was fenced[\s\S]*r1 sees a split/,
  );
  const raft = { isReady: false, describe: () => 'follower' };
  const stuck = { name: 'r1', member: { core: { ...core, raft } } };
  const quarantined = {
    name: 'r2',
    member: { core: { ...core, raft, parts: { quarantine: { isOn: true } } } },
  };
  const activeMembers = [stuck, quarantined, { name: 'r3', member: undefined }];
  ends.checkFinalState(
    { activeMembers } as unknown as Parameters<ConvergenceChecker['checkFinalState']>[0],
    4,
  );
  expect(fixture.violationText).toMatch(/I21: r1 is at revision 3, but the commit index is 4/);
  expect(fixture.violationText).toMatch(/I21: r2 is in quarantine/);
  expect(fixture.violationText).toMatch(/I21: r3 is down/);
  expect(fixture.violationText).toMatch(/I21: 0 members lead/);
});

it('the final check reports a session that is still open although no client keeps it alive (I13)', () => {
  const view = { id: asSessionId(7), timeoutMs: 2_000 };
  const tree = { sessions: () => [view] } as unknown as Tree;
  const findViolations = (changes: Partial<SessionRecord>, nowMs: number, attached?: number) => {
    const fixture = new CheckerFixture();
    const record = { session: 7, client: 'c', endNotice: undefined, diedMs: undefined, ...changes };
    const sessions = [record as SessionRecord];
    const end = { nowMs, leaderAvailableFromMs: 1_000, sessions, attachedMs: () => attached };
    new DeadSessionChecker(fixture.problem).checkFinalState(tree, end);
    return fixture.violationText;
  };
  expect(findViolations({}, 90_000)).toBe('');
  expect(findViolations({ diedMs: 88_000 }, 90_000)).toBe('');
  expect(findViolations({ diedMs: 5_000 }, 90_000)).toMatch(/I13: session 7 of c lives/);
  expect(findViolations({ session: 8 }, 90_000, 88_000)).toBe('');
  expect(findViolations({ session: 8 }, 90_000)).toMatch(/I13: session 7 of undefined lives/);
});
