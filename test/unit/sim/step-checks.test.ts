/**
 * Tests that the simulator's invariant checks can fail. Each check is given a forbidden state and
 * the closest allowed one, and the test verifies its violation message.
 */
import { describe, expect, it } from 'vitest';
import { asIndex, asSessionId, asTerm } from '../../../src/model/ids.js';
import type { LogWrite } from '../../../src/model/raft-log.js';
import type { RaftMessage } from '../../../src/model/raft-messages.js';
import type { Raft } from '../../../src/raft/raft.js';
import type { Tree } from '../../../src/state/state-machine.js';
import type { SessionRecord } from '../../sim/checkers/history.js';
import { DeadSessionChecker } from '../../sim/checkers/inside/dead-sessions.js';
import { ConvergenceChecker } from '../../sim/checkers/inside/ends.js';
import { Leaders } from '../../sim/checkers/inside/leaders.js';
import type { MemberLog } from '../../sim/checkers/inside/member-log.js';
import { Monotony } from '../../sim/checkers/inside/monotony.js';
import { Promises } from '../../sim/checkers/inside/promises.js';
import { States } from '../../sim/checkers/inside/states.js';
import {
  A,
  B,
  hardState,
  raftAt,
  recovered,
  run,
  Setting,
} from '../../sim/checkers/proof/setting.js';

describe('log matching check', () => {
  it('the log matching check accepts logs that agree on their common prefix', () => {
    const setting = new Setting();
    setting.log('r1').writing({ runs: [run(1, 1), run(2, 1)] });
    setting.log('r2').writing({ runs: [run(1, 1)] });
    expect(setting.found).toBe('');
  });

  it('the log matching check detects different entries with the same index and term (I2)', () => {
    const setting = new Setting();
    setting.log('r1').writing({ runs: [run(1, 1, 'x')] });
    setting.log('r2').writing({ runs: [run(1, 1, 'y')] });
    expect(setting.found).toMatch(/I2: .* different entries at 1/);
  });

  it('the log matching check detects logs that share an entry but differ before it (I2)', () => {
    const setting = new Setting();
    setting.log('r1').writing({ runs: [run(1, 1), run(2, 3)] });
    setting.log('r2').writing({ runs: [run(1, 2), run(2, 3)] });
    expect(setting.found).toMatch(/I2: .* 2 of term 3 behind different entries/);
  });

  it('the log matching check detects a gap in a log (I2)', () => {
    const setting = new Setting();
    setting.log('r1').writing({ runs: [run(2, 1)] });
    expect(setting.found).toMatch(/I2: .* gap/);
  });
});

describe('committed entry checks', () => {
  it('the commit check requires a committed entry to be durable on a majority', () => {
    const setting = new Setting();
    setting.commit([run(1, 1)], 2);
    expect(setting.found).toBe('');
    setting.commit([run(1, 1), run(2, 1)], 1);
    expect(setting.found).toMatch(/C1: r1 takes 2 for committed, which 1 of 3 have on disk/);
  });

  it('the commit check counts an entry as durable on a disk that was damaged afterwards', () => {
    const setting = new Setting();
    const runs = [run(1, 1)];
    const logs = ['r1', 'r2', 'r3'].map((name) => setting.log(name));
    for (const log of logs.slice(0, 2)) log.writing({ runs })();
    logs[1]!.opened(recovered([], { damage: 'rot' }));
    setting.take('r1', logs[0]!, runs, logs);
    expect(setting.found).toBe('');
  });

  it('the commit check detects members that commit different entries at one index (I4)', () => {
    const setting = new Setting();
    const logs = setting.commit([run(1, 1)], 3);
    const other = setting.log('r4');
    other.writing({ runs: [run(1, 2)] });
    setting.take('r4', other, [run(1, 2)], logs);
    expect(setting.found).toMatch(/I4: r4 takes 1 of term 2 for committed, not 1/);
  });

  it('the commit check detects truncation of a committed entry, unless the same write restores it (I3)', () => {
    const setting = new Setting();
    const [log] = setting.commit([run(1, 1), run(2, 1)], 3);
    log!.writing({ truncateFrom: asIndex(2), runs: [run(2, 1)] });
    expect(setting.found).toBe('');
    log!.writing({ truncateFrom: asIndex(2), runs: [run(2, 2)] });
    expect(setting.found).toMatch(/I3: cut 2, which is committed/);
  });
});

describe('leader checks', () => {
  const candidate = (id: typeof A, name: string, votes: MemberLog['votes'], others = 1) => {
    const log = { votes };
    const silent = { votes: new Map<number, string>() };
    return { id, name, log, electorate: () => [log, log, ...Array(others).fill(silent)] };
  };
  const lead = (setting: Setting, name: string, raft: Raft, votes: MemberLog['votes']) => {
    const { committed, problem } = setting;
    const leaders = new Leaders(committed, problem, () => {});
    leaders.look(candidate(A, name, votes), raft);
    return leaders;
  };
  const leading = (terms: readonly number[], term = 2) =>
    raftAt(terms, { role: 'leader', term: asTerm(term) });
  const voted = new Map([[2, A as string]]);

  it('the leader check detects two leaders in one term (I1)', () => {
    const setting = new Setting();
    const leaders = lead(setting, 'r1', leading([]), voted);
    leaders.look(candidate(A, 'r1', voted), leading([]));
    expect(setting.found).toBe('');
    leaders.look(candidate(B, 'r2', voted), leading([]));
    expect(setting.found).toMatch(/I1: term 2 has two leaders, a+ and b+/);
  });

  it('the leader check detects a leader that lacks a committed entry (I3)', () => {
    const setting = new Setting();
    setting.commit([run(1, 1), run(2, 1)], 3);
    lead(setting, 'r1', leading([1, 1, 2]), voted);
    expect(setting.found).toBe('');
    lead(setting, 'r1', leading([1]), voted);
    expect(setting.found).toMatch(/I3: r1 leads in term 2 without 2 of term 1/);
  });

  it('the leader check detects a leader without the votes of a majority of its configuration (I1)', () => {
    const setting = new Setting();
    const leaders = new Leaders(setting.committed, setting.problem, () => {});
    leaders.look(candidate(A, 'r1', voted, 2), leading([]));
    expect(setting.found).toMatch(/I1: r1 leads in term 2 by 2 votes of 4/);
  });

  it('the leader check detects a leader whose vote for itself is not durable (I6)', () => {
    const setting = new Setting();
    lead(setting, 'r1', leading([]), new Map());
    expect(setting.found).toMatch(/I6: r1 leads in term 2, and its own vote is not durable/);
  });
});

describe('checks across a member restart', () => {
  const livedWith = (write: LogWrite, durable: boolean) => {
    const setting = new Setting();
    const log = setting.log('r1');
    const done = log.writing(write);
    if (durable) done();
    return { setting, log };
  };

  it('the restart check requires all durable entries after a restart, and allows non-durable ones (I6)', () => {
    const { setting, log } = livedWith({ runs: [run(1, 1)] }, true);
    log.writing({ runs: [run(2, 1)] });
    log.opened(recovered([run(1, 1)]));
    log.opened(recovered([run(1, 1), run(2, 1)]));
    expect(setting.found).toBe('');
    log.opened(recovered([run(1, 1)]));
    expect(setting.found).toMatch(/I6: 2 was durable, and its next life does not have it/);
  });

  it('the restart check allows losing entries that an unfinished write was about to truncate', () => {
    const { setting, log } = livedWith({ runs: [run(1, 1), run(2, 1)] }, true);
    log.writing({ truncateFrom: asIndex(2), runs: [] });
    log.opened(recovered([run(1, 1)]));
    expect(setting.found).toBe('');
  });

  it('the restart check detects a lost vote and a term that went backwards (I5, I6)', () => {
    const write = { runs: [], hardState: hardState(3, A) };
    const { setting, log } = livedWith(write, true);
    log.opened(recovered([], { hardState: hardState(3) }));
    expect(setting.found).toMatch(/I6: its vote in 3 is lost/);
    log.opened(recovered([], { hardState: hardState(2) }));
    expect(setting.found).toMatch(/I5: its term went from 3 back to 2/);
  });

  it('the log check detects a member that votes twice in one term (I6)', () => {
    const { setting, log } = livedWith({ runs: [], hardState: hardState(3, A) }, true);
    log.writing({ runs: [], hardState: hardState(3, B) })();
    expect(setting.found).toMatch(/I6: it voted for a+ and for b+ in term 3/);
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
  const send = (log: MemberLog, message: RaftMessage, setting: Setting) =>
    new Promises('r1', log, setting.problem).sending([{ type: 'raft', message }]);

  it('the message check detects a vote that is sent before it is durable (I6)', () => {
    const setting = new Setting();
    const log = setting.log('r1');
    const durable = log.writing({ runs: [], hardState: hardState(2, B) });
    send(log, { ...granted, pre: true }, setting);
    expect(setting.found).toBe('');
    send(log, granted, setting);
    expect(setting.found).toMatch(/I6: r1 gave its vote in term 2/);
    setting.problems.length = 0;
    durable();
    send(log, granted, setting);
    expect(setting.found).toBe('');
  });

  it('the message check detects an append that is acknowledged before it is durable (I6)', () => {
    const setting = new Setting();
    const log = setting.log('r1');
    const durable = log.writing({ runs: [run(1, 1)] });
    send(log, accepted, setting);
    expect(setting.found).toMatch(/I6: r1 said that it has 1, and durable is 0/);
    setting.problems.length = 0;
    durable();
    send(log, accepted, setting);
    expect(setting.found).toBe('');
  });
});

it('the monotonicity check detects a running member whose term, index or revision decreases (I5)', () => {
  for (const what of [
    'term',
    'commitIndex',
    'trimmedIndex',
    'revision',
    'compactRevision',
  ] as const) {
    const setting = new Setting();
    const monotony = new Monotony('r1', setting.problem);
    const marks = { term: asTerm(3), commitIndex: asIndex(9), trimmedIndex: asIndex(3) };
    const all = { ...marks, revision: asIndex(9), compactRevision: asIndex(3) };
    monotony.look(all, all);
    expect(setting.found).toBe('');
    const back = { ...all, [what]: 1 };
    monotony.look(back, back);
    expect(setting.found, what).toMatch(/I5: r1 went back/);
  }
});

it('the monotonicity check detects a member that applies an uncommitted entry (I5)', () => {
  const setting = new Setting();
  const marks = { term: asTerm(1), commitIndex: asIndex(1), trimmedIndex: asIndex(0) };
  const tree = { revision: asIndex(2), compactRevision: asIndex(0) };
  new Monotony('r1', setting.problem).look(marks, tree);
  expect(setting.found).toMatch(/I5: r1 has applied 2, and committed is 1/);
});

describe('state checks', () => {
  const look = (state: Partial<Tree>) => {
    const setting = new Setting();
    const digestAt = (revision: number) => ['zero', 'one'][revision];
    const states = new States({ digestAt }, setting.problem);
    states.look('r1', { revision: asIndex(1), digest: () => 'one', ...state } as Tree);
    return { setting, states };
  };

  it('the state check detects a member whose state does not match the committed log (I8)', () => {
    expect(look({}).setting.found).toBe('');
    expect(look({ digest: () => 'two' }).setting.found).toMatch(/I8: the state of r1 at 1 is not/);
    expect(look({ revision: asIndex(2) }).setting.found).toMatch(/I4: r1 has applied 2/);
  });

  it('the state check reports a tree that violates its own invariants (I12)', () => {
    const { setting, states } = look({});
    const checkTree = () => {
      throw new Error('node has an invalid path');
    };
    states.walk('r1', { checkTree } as unknown as Tree);
    expect(setting.found).toMatch(
      /I12: the state of r1 is broken: Error: node has an invalid path/,
    );
  });
});

it('the member check reports a member that stops, is fenced, sees diverged state, or ends up stuck', () => {
  const setting = new Setting();
  const ends = new ConvergenceChecker(setting.problem);
  const parts = { integrity: { divergence: {} }, quarantine: { isOn: false } };
  const core = { parts, tree: { revision: 3 }, raft: {} };
  const sim = { name: 'r1', failure: new Error('full'), fencings: 1, member: { core } };
  ends.checkMember(sim as unknown as Parameters<ConvergenceChecker['checkMember']>[0]);
  expect(setting.found).toMatch(
    /r1 stopped: Error: full[\s\S]*r1 was fenced[\s\S]*r1 sees a split/,
  );
  const raft = { isReady: false, describe: () => 'follower' };
  const stuck = { name: 'r1', member: { core: { ...core, raft } } };
  const held = {
    name: 'r2',
    member: { core: { ...core, raft, parts: { quarantine: { isOn: true } } } },
  };
  const standing = [stuck, held, { name: 'r3', member: undefined }];
  ends.checkFinalState(
    { standing } as unknown as Parameters<ConvergenceChecker['checkFinalState']>[0],
    4,
  );
  expect(setting.found).toMatch(/I21: r1 stands at 3, and committed is 4/);
  expect(setting.found).toMatch(/I21: r2 is in quarantine/);
  expect(setting.found).toMatch(/I21: r3 is down/);
  expect(setting.found).toMatch(/I21: 0 members lead/);
});

it('the final check reports a session that is still open although no client keeps it alive (I13)', () => {
  const view = { id: asSessionId(7), timeoutMs: 2_000 };
  const tree = { sessions: () => [view] } as unknown as Tree;
  const found = (changes: Partial<SessionRecord>, nowMs: number, attached?: number) => {
    const setting = new Setting();
    const record = { session: 7, client: 'c', endNotice: undefined, diedMs: undefined, ...changes };
    const sessions = [record as SessionRecord];
    const end = { nowMs, leaderAvailableFromMs: 1_000, sessions, attachedMs: () => attached };
    new DeadSessionChecker(setting.problem).checkFinalState(tree, end);
    return setting.found;
  };
  expect(found({}, 90_000)).toBe('');
  expect(found({ diedMs: 88_000 }, 90_000)).toBe('');
  expect(found({ diedMs: 5_000 }, 90_000)).toMatch(/I13: session 7 of c lives/);
  expect(found({ session: 8 }, 90_000, 88_000)).toBe('');
  expect(found({ session: 8 }, 90_000)).toMatch(/I13: session 7 of undefined lives/);
});
