/**
 * Tests the checkers for sessions, ephemeral nodes and locks: valid histories pass, and each
 * invalid one is detected by the rule responsible for it.
 */
import { expect, it } from 'vitest';
import type { CommandBody } from '../../../../../src/model/command.js';
import { asRevision, asTerm } from '../../../../../src/model/ids.js';
import type { GrantRecord, History, SessionRecord } from '../../../../sim/checkers/history.js';
import { checkHistory } from '../../../../sim/checkers/index.js';
import { Sample, withOperation } from '../../../../sim/checkers/proof/sample.js';
import { eventWith } from '../../../../support/event-with.js';
import { bytes, create, rev, set, sid } from '../../../../support/state/driver.js';

const TIMEOUT_MS = 2_000;
const GRACE_MS = 500;
const rulesOf = (history: History) =>
  [...new Set(checkHistory(history).map(({ rule }) => rule))].sort();
const get = (path: string) => ({ type: 'get', path }) as const;

function expiry(made: Sample, session: number, cause: 'expiry' | 'grace'): CommandBody {
  const lastRevision = rev(made.revision);
  return {
    kind: 'expireSession',
    session: sid(session),
    epoch: 1,
    term: asTerm(1),
    lastRevision,
    cause,
    suspects: 'none',
  };
}

/** Records a session with two ephemeral nodes that ends `afterMs` after its last heartbeat. */
function ending(cause: 'expiry' | 'grace' | 'close', afterMs: number): Sample {
  const made = new Sample();
  made.change('a', create('/a'));
  const session = made.open('w', {
    timeoutMs: TIMEOUT_MS,
    graceMs: cause === 'grace' ? GRACE_MS : 0,
  });
  const asking = { session, epoch: 1 };
  made.change('w', create('/a/x', { nodeKind: 'ephemeral' }), { ...asking, seq: 1 });
  made.change('w', create('/a/y', { nodeKind: 'ephemeral' }), { ...asking, seq: 2 });
  if (cause === 'grace')
    made.apply({ kind: 'detachSession', session: sid(session), epoch: 1, term: asTerm(1) });
  made.nowMs = 1_000 + afterMs;
  if (cause === 'close') made.change('w', { kind: 'closeSession' }, { ...asking, seq: 3 });
  else made.apply(expiry(made, session, cause));
  return made;
}

/**
 * Returns the sample's history with `change` applied to its session record. The session opens and
 * sends its only heartbeat at the start of the history.
 */
function withSession(made: Sample, change: Partial<SessionRecord>): History {
  const history = made.history();
  const [session] = history.sessions;
  const touches = [{ sentMs: 1_000, ackedMs: 1_010 }];
  return { ...history, sessions: [{ ...session!, touches, ...change }] };
}

it('the session checker accepts an expiry after the timeout and detects one that comes early', () => {
  expect(checkHistory(withSession(ending('expiry', TIMEOUT_MS), {}))).toEqual([]);
  // The leader's clock may run up to 2.5% faster than the history's clock.
  expect(checkHistory(withSession(ending('expiry', TIMEOUT_MS / 1.024), {}))).toEqual([]);
  const early = withSession(ending('expiry', TIMEOUT_MS / 1.026), {});
  expect(rulesOf(early)).toEqual(['I11 session end']);
  const touches = [{ sentMs: 2_000, ackedMs: 2_010 }];
  const touched = withSession(ending('expiry', TIMEOUT_MS), { touches });
  expect(rulesOf(touched)).toEqual(['I11 session end']);
});

it('the session checker detects a grace expiry that is unfounded, early, or for another connection', () => {
  const closedAt = (atMs: number, epoch = 1) =>
    rulesOf(withSession(ending('grace', 800), { closes: [{ atMs, epoch }] }));
  expect(closedAt(1_800 - GRACE_MS)).toEqual([]);
  expect(closedAt(1_800 - GRACE_MS, 0)).toEqual([]);
  expect(closedAt(1_800 - GRACE_MS / 2)).toEqual(['I11 session end']);
  expect(closedAt(1_800 - GRACE_MS, 7)).toEqual(['I11 session end']);
  expect(rulesOf(withSession(ending('grace', 800), {}))).toEqual(['I11 session end']);
  const none = withSession(ending('grace', 800), { graceMs: 0 });
  expect(rulesOf(none)).toEqual(['I11 session end']);
});

it('the session checker detects a session close that no client requested', () => {
  const made = ending('close', 100);
  expect(checkHistory(withSession(made, {}))).toEqual([]);
  const history = withSession(made, {});
  const operations = history.operations.slice(0, -1);
  expect(rulesOf({ ...history, operations })).toContain('I11 session end');
});

it('the session checker detects a client notified of a session end that has not happened', () => {
  const told = (atMs: number) => ({ endNotice: { atMs, cause: 'expired' } });
  expect(checkHistory(withSession(ending('expiry', TIMEOUT_MS), told(3_001)))).toEqual([]);
  expect(rulesOf(withSession(ending('expiry', TIMEOUT_MS), told(2_900)))).toEqual(['S10 told']);
  const made = new Sample();
  made.open('w');
  expect(rulesOf(withSession(made, told(2_000)))).toEqual(['S10 told']);
});

it('the session checker detects a client that enters LOST only after its session has expired', () => {
  const lost = (atMs: number) => ({
    states: [
      { state: 'CONNECTED', atMs: 1_010 },
      { state: 'LOST', atMs },
    ] as const,
  });
  const made = ending('expiry', TIMEOUT_MS);
  expect(checkHistory(withSession(made, lost(2_900)))).toEqual([]);
  expect(rulesOf(withSession(made, lost(3_001)))).toEqual(['S13 lost in time']);
  expect(checkHistory(withSession(made, { ...lost(3_001), diedMs: 2_000 }))).toEqual([]);
  // The client process was paused when the session expired, and died before it resumed.
  const still = { ...lost(9_000), pauses: [{ fromMs: 2_500, toMs: 6_000 }] };
  expect(checkHistory(withSession(made, { ...still, diedMs: 4_000 }))).toEqual([]);
  expect(rulesOf(withSession(made, { ...still, diedMs: 8_000 }))).toEqual(['S13 lost in time']);
  const ignorant = withSession(made, { states: [{ state: 'CONNECTED', atMs: 1_010 }] });
  expect(rulesOf(ignorant)).toEqual(['S13 lost in time']);
});

it('the session checker detects ephemeral nodes that outlive their session or are created after it', () => {
  const history = withSession(ending('expiry', TIMEOUT_MS), {});
  const batches = history.truth.batches.map((batch) =>
    batch.events.length < 2 ? batch : { ...batch, events: batch.events.slice(1) },
  );
  const outliving = { ...history, truth: { ...history.truth, batches } };
  expect(rulesOf(outliving)).toContain('I12 ephemerals');
  const [, made] = history.truth.batches;
  const [event] = made!.events;
  const late = {
    revision: asRevision(9),
    events: [eventWith(event!, { path: '/a/z', revision: asRevision(9) })],
  };
  const after = [...history.truth.batches, late];
  const undead = { ...history, truth: { ...history.truth, to: 9, batches: after } };
  expect(rulesOf(undead)).toContain('I12 ephemerals');
});

it('the session checker detects an ephemeral node that is deleted with the wrong cause', () => {
  const history = withSession(ending('expiry', TIMEOUT_MS), {});
  const withCause = (cause: 'reap' | 'grace') => ({
    ...history,
    truth: {
      ...history.truth,
      batches: history.truth.batches.map(({ revision, events }) => ({
        revision,
        events: events.map((event) =>
          event.type === 'deleted' ? eventWith(event, { cause }) : event,
        ),
      })),
    },
  });
  expect(rulesOf(withCause('reap'))).toContain('I12 ephemerals');
  expect(rulesOf(withCause('grace'))).toContain('I12 ephemerals');
});

it('the session checker detects a session that stays open long after its client died', () => {
  const made = new Sample();
  made.open('w', { timeoutMs: TIMEOUT_MS });
  made.nowMs = 20_000;
  const dead = (diedMs: number, healedMs: number) => ({
    ...withSession(made, { diedMs }),
    healedMs,
  });
  expect(checkHistory(dead(18_000, 2_000))).toEqual([]);
  expect(checkHistory(dead(2_000, 18_000))).toEqual([]);
  expect(rulesOf(dead(5_000, 2_000))).toEqual(['I13 dead sessions']);
});

it("the session checker detects a session's writes that are applied or acknowledged out of order", () => {
  const history = ending('expiry', TIMEOUT_MS).history();
  const [, , third, fourth] = history.operations;
  const swapped = { clientOrder: fourth!.clientOrder };
  const other = { clientOrder: third!.clientOrder };
  const around = withOperation(withOperation(history, 3, swapped), 4, other);
  expect(rulesOf(around)).toContain('I15 first in first out');
  const seqs = withOperation(withOperation(history, 3, { seq: 2 }), 4, { seq: 1 });
  expect(rulesOf(seqs)).toContain('I15 first in first out');
});

it("the session checker detects a session read older than the session's own earlier reads or writes", () => {
  const made = new Sample();
  const session = made.open('w');
  made.change('w', create('/a', { data: bytes('1') }), { session, epoch: 1, seq: 1 });
  made.read('w', get('/a'));
  made.change('w', set('/a', '2'), { session, epoch: 1, seq: 2 });
  made.read('w', get('/a'));
  const history = made.history();
  const isRead = { asked: { ...history.operations[2]!.request, consistency: 'session' } } as const;
  const inSession = [3, 5].reduce(
    (all, id) => withOperation(all, id, { session, ...(isRead as object) }),
    history,
  );
  expect(checkHistory(inSession)).toEqual([]);
  const { result } = inSession.operations[2]!;
  const bad = withOperation(inSession, 5, { result });
  expect(rulesOf(bad)).toEqual(['C4 floor', 'I15 first in first out']);
  // The minimum revision applies only to that session, so another client may read the older state.
  expect(checkHistory(withOperation(bad, 5, { result, session: 0, client: 'v' }))).toEqual([]);
});

it('the session checker detects two different results for the same request', () => {
  const made = new Sample();
  const session = made.open('w');
  made.change('w', create('/a'), { session, epoch: 1, seq: 1 });
  made.change('w', create('/a'), { session, epoch: 1, seq: 1 });
  const history = made.history();
  const first = history.operations[1]!;
  const good = withOperation(history, 3, { result: first.result });
  expect(checkHistory(good)).toEqual([]);
  if (first.result?.type !== 'outcome') throw new Error('the operation is not a write with an outcome');
  const result = { ...first.result, revision: 3 };
  expect(rulesOf(withOperation(good, 3, { result }))).toContain('I14 exactly once');
});

it('the session checker detects a request that was applied twice', () => {
  const made = new Sample();
  made.change('a', create('/a'));
  const session = made.open('w');
  made.change('w', create('/a/n-', { sequential: true }), { session, epoch: 1, seq: 1 });
  made.driver.execute(create('/a/n-', { sequential: true }));
  const history = made.history();
  const entry = history.truth.entries!.at(-1)!;
  const entries = [...history.truth.entries!, { ...entry, revision: 4 }];
  const bad = { ...history, truth: { ...history.truth, entries, to: 4 } };
  expect(rulesOf(bad)).toContain('C2 state machine');
});

const GRANT: GrantRecord = {
  client: 'a',
  resource: '/lock',
  token: [5, 0],
  grantedMs: 1_000,
  releasedMs: 1_500,
  lostMs: undefined,
  uses: [{ atMs: 1_200, accepted: true }],
};
const NEXT: GrantRecord = {
  ...GRANT,
  client: 'b',
  token: [5, 1],
  grantedMs: 1_600,
  releasedMs: undefined,
  uses: [{ atMs: 1_700, accepted: true }],
};

function held(...grants: readonly GrantRecord[]): readonly string[] {
  return rulesOf({ ...new Sample().history(), grants });
}

it('the lock checker detects two concurrent holders, non-increasing fencing tokens and a faulty register', () => {
  expect(held(GRANT, NEXT)).toEqual([]);
  expect(held({ ...GRANT, releasedMs: undefined, lostMs: 1_550 }, NEXT)).toEqual([]);
  expect(held({ ...GRANT, releasedMs: 1_650 }, NEXT)).toEqual(['I19 one holder']);
  expect(held({ ...GRANT, releasedMs: undefined }, NEXT)).toEqual(['I19 one holder']);
  expect(held({ ...GRANT, releasedMs: undefined }, { ...NEXT, resource: '/other' })).toEqual([]);
  expect(held(GRANT, { ...NEXT, token: [4, 9], uses: [] })).toEqual(['I19 tokens']);
  const late = { ...GRANT, uses: [{ atMs: 1_800, accepted: true }] };
  expect(held(late, NEXT)).toEqual(['I19 register']);
  const refused = { ...GRANT, uses: [{ atMs: 1_800, accepted: false }] };
  expect(held(refused, NEXT)).toEqual([]);
  expect(held(GRANT, { ...NEXT, uses: [{ atMs: 1_700, accepted: false }] })).toEqual([
    'I19 register',
  ]);
});
