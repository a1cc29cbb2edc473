/**
 * Tests the checkers for sessions, ephemeral nodes and locks: valid histories pass, and each
 * invalid one is detected by the rule responsible for it.
 */
import { expect, it } from 'vitest';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { asRevision, asTerm } from '../../../../../src/common/model/id-types.js';
import { SampleHistoryBuilder, withOperation } from '../../../../sim/checkers/fixtures/sample.js';
import type { GrantRecord, History, SessionRecord } from '../../../../sim/checkers/history.js';
import { checkHistory } from '../../../../sim/checkers/index.js';
import { eventWith } from '../../../../support/builders/event-with.js';
import { bytes, create, rev, set, sid } from '../../../../support/state/driver.js';

const TIMEOUT_MS = 2_000;
const GRACE_MS = 500;
const violatedRules = (history: History) =>
  [...new Set(checkHistory(history).map(({ rule }) => rule))].sort();
const get = (path: string) => ({ type: 'get', path }) as const;

function expireCommand(
  sample: SampleHistoryBuilder,
  session: number,
  cause: 'expiry' | 'grace',
): CommandBody {
  const lastRevision = rev(sample.revision);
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
function recordSessionEnd(
  cause: 'expiry' | 'grace' | 'close',
  afterMs: number,
): SampleHistoryBuilder {
  const sample = new SampleHistoryBuilder();
  sample.change('a', create('/a'));
  const session = sample.open('w', {
    timeoutMs: TIMEOUT_MS,
    graceMs: cause === 'grace' ? GRACE_MS : 0,
  });
  const sender = { session, epoch: 1 };
  sample.change('w', create('/a/x', { nodeKind: 'ephemeral' }), { ...sender, seq: 1 });
  sample.change('w', create('/a/y', { nodeKind: 'ephemeral' }), { ...sender, seq: 2 });
  if (cause === 'grace')
    sample.apply({ kind: 'detachSession', session: sid(session), epoch: 1, term: asTerm(1) });
  sample.nowMs = 1_000 + afterMs;
  if (cause === 'close') sample.change('w', { kind: 'closeSession' }, { ...sender, seq: 3 });
  else sample.apply(expireCommand(sample, session, cause));
  return sample;
}

/**
 * Returns the sample's history with `change` applied to its session record. The session opens and
 * sends its only heartbeat at the start of the history.
 */
function withSession(sample: SampleHistoryBuilder, change: Partial<SessionRecord>): History {
  const history = sample.history();
  const [session] = history.sessions;
  const touches = [{ sentMs: 1_000, ackedMs: 1_010 }];
  return { ...history, sessions: [{ ...session!, touches, ...change }] };
}

it('the session checker accepts an expiry after the timeout and detects one that comes early', () => {
  expect(checkHistory(withSession(recordSessionEnd('expiry', TIMEOUT_MS), {}))).toEqual([]);
  // The leader's clock may run up to 2.5% faster than the history's clock.
  expect(checkHistory(withSession(recordSessionEnd('expiry', TIMEOUT_MS / 1.024), {}))).toEqual([]);
  const early = withSession(recordSessionEnd('expiry', TIMEOUT_MS / 1.026), {});
  expect(violatedRules(early)).toEqual(['I11 session end']);
  const touches = [{ sentMs: 2_000, ackedMs: 2_010 }];
  const touched = withSession(recordSessionEnd('expiry', TIMEOUT_MS), { touches });
  expect(violatedRules(touched)).toEqual(['I11 session end']);
});

it('the session checker detects a grace period expiry without a disconnect, too soon after it, or for another connection', () => {
  const closedAt = (atMs: number, epoch = 1) =>
    violatedRules(withSession(recordSessionEnd('grace', 800), { closes: [{ atMs, epoch }] }));
  expect(closedAt(1_800 - GRACE_MS)).toEqual([]);
  expect(closedAt(1_800 - GRACE_MS, 0)).toEqual([]);
  expect(closedAt(1_800 - GRACE_MS / 2)).toEqual(['I11 session end']);
  expect(closedAt(1_800 - GRACE_MS, 7)).toEqual(['I11 session end']);
  expect(violatedRules(withSession(recordSessionEnd('grace', 800), {}))).toEqual([
    'I11 session end',
  ]);
  const withoutGrace = withSession(recordSessionEnd('grace', 800), { graceMs: 0 });
  expect(violatedRules(withoutGrace)).toEqual(['I11 session end']);
});

it('the session checker detects a session close that no client requested', () => {
  const sample = recordSessionEnd('close', 100);
  expect(checkHistory(withSession(sample, {}))).toEqual([]);
  const history = withSession(sample, {});
  const operations = history.operations.slice(0, -1);
  expect(violatedRules({ ...history, operations })).toContain('I11 session end');
});

it('the session checker detects a client notified of a session end that has not happened', () => {
  const notifiedAt = (atMs: number) => ({ endNotice: { atMs, cause: 'expired' } });
  expect(
    checkHistory(withSession(recordSessionEnd('expiry', TIMEOUT_MS), notifiedAt(3_001))),
  ).toEqual([]);
  expect(
    violatedRules(withSession(recordSessionEnd('expiry', TIMEOUT_MS), notifiedAt(2_900))),
  ).toEqual(['S10 notified']);
  const sample = new SampleHistoryBuilder();
  sample.open('w');
  expect(violatedRules(withSession(sample, notifiedAt(2_000)))).toEqual(['S10 notified']);
});

it('the session checker detects a client that enters LOST only after its session has expired', () => {
  const lost = (atMs: number) => ({
    states: [
      { state: 'CONNECTED', atMs: 1_010 },
      { state: 'LOST', atMs },
    ] as const,
  });
  const sample = recordSessionEnd('expiry', TIMEOUT_MS);
  expect(checkHistory(withSession(sample, lost(2_900)))).toEqual([]);
  expect(violatedRules(withSession(sample, lost(3_001)))).toEqual(['S13 lost in time']);
  expect(checkHistory(withSession(sample, { ...lost(3_001), diedMs: 2_000 }))).toEqual([]);
  // The client process was paused when the session expired, and died before it resumed.
  const paused = { ...lost(9_000), pauses: [{ fromMs: 2_500, toMs: 6_000 }] };
  expect(checkHistory(withSession(sample, { ...paused, diedMs: 4_000 }))).toEqual([]);
  expect(violatedRules(withSession(sample, { ...paused, diedMs: 8_000 }))).toEqual([
    'S13 lost in time',
  ]);
  const neverLost = withSession(sample, { states: [{ state: 'CONNECTED', atMs: 1_010 }] });
  expect(violatedRules(neverLost)).toEqual(['S13 lost in time']);
});

it('the session checker detects ephemeral nodes that outlive their session or are created after it', () => {
  const history = withSession(recordSessionEnd('expiry', TIMEOUT_MS), {});
  const batches = history.truth.batches.map((batch) =>
    batch.events.length < 2 ? batch : { ...batch, events: batch.events.slice(1) },
  );
  const outliving = { ...history, truth: { ...history.truth, batches } };
  expect(violatedRules(outliving)).toContain('I12 ephemerals');
  const [, createBatch] = history.truth.batches;
  const [event] = createBatch!.events;
  const late = {
    revision: asRevision(9),
    events: [eventWith(event!, { path: '/a/z', revision: asRevision(9) })],
  };
  const after = [...history.truth.batches, late];
  const createdAfterEnd = { ...history, truth: { ...history.truth, to: 9, batches: after } };
  expect(violatedRules(createdAfterEnd)).toContain('I12 ephemerals');
});

it('the session checker detects an ephemeral node that is deleted with the wrong cause', () => {
  const history = withSession(recordSessionEnd('expiry', TIMEOUT_MS), {});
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
  expect(violatedRules(withCause('reap'))).toContain('I12 ephemerals');
  expect(violatedRules(withCause('grace'))).toContain('I12 ephemerals');
});

it('the session checker detects a session that stays open long after its client died', () => {
  const sample = new SampleHistoryBuilder();
  sample.open('w', { timeoutMs: TIMEOUT_MS });
  sample.nowMs = 20_000;
  const withDeadClient = (diedMs: number, healedMs: number) => ({
    ...withSession(sample, { diedMs }),
    healedMs,
  });
  expect(checkHistory(withDeadClient(18_000, 2_000))).toEqual([]);
  expect(checkHistory(withDeadClient(2_000, 18_000))).toEqual([]);
  expect(violatedRules(withDeadClient(5_000, 2_000))).toEqual(['I13 dead sessions']);
});

it("the session checker detects a session's writes that are applied or acknowledged out of order", () => {
  const history = recordSessionEnd('expiry', TIMEOUT_MS).history();
  const [, , third, fourth] = history.operations;
  const swapped = { clientOrder: fourth!.clientOrder };
  const other = { clientOrder: third!.clientOrder };
  const reordered = withOperation(withOperation(history, 3, swapped), 4, other);
  expect(violatedRules(reordered)).toContain('I15 first in first out');
  const seqs = withOperation(withOperation(history, 3, { seq: 2 }), 4, { seq: 1 });
  expect(violatedRules(seqs)).toContain('I15 first in first out');
});

it("the session checker detects a session read older than the session's own earlier reads or writes", () => {
  const sample = new SampleHistoryBuilder();
  const session = sample.open('w');
  sample.change('w', create('/a', { data: bytes('1') }), { session, epoch: 1, seq: 1 });
  sample.read('w', get('/a'));
  sample.change('w', set('/a', '2'), { session, epoch: 1, seq: 2 });
  sample.read('w', get('/a'));
  const history = sample.history();
  const sessionRead = {
    request: { ...history.operations[2]!.request, consistency: 'session' },
  } as const;
  const inSession = [3, 5].reduce(
    (all, id) => withOperation(all, id, { session, ...(sessionRead as object) }),
    history,
  );
  expect(checkHistory(inSession)).toEqual([]);
  const { result } = inSession.operations[2]!;
  const corrupted = withOperation(inSession, 5, { result });
  expect(violatedRules(corrupted)).toEqual(['C4 minimum revision', 'I15 first in first out']);
  // Monotonic reads are guaranteed only within one session, so another client may read the older
  // state.
  expect(checkHistory(withOperation(corrupted, 5, { result, session: 0, client: 'v' }))).toEqual(
    [],
  );
});

it('the session checker detects two different results for the same request', () => {
  const sample = new SampleHistoryBuilder();
  const session = sample.open('w');
  sample.change('w', create('/a'), { session, epoch: 1, seq: 1 });
  sample.change('w', create('/a'), { session, epoch: 1, seq: 1 });
  const history = sample.history();
  const first = history.operations[1]!;
  const valid = withOperation(history, 3, { result: first.result });
  expect(checkHistory(valid)).toEqual([]);
  if (first.result?.type !== 'outcome')
    throw new Error('the operation is not a write with an outcome');
  const result = { ...first.result, revision: 3 };
  expect(violatedRules(withOperation(valid, 3, { result }))).toContain('I14 exactly once');
});

it('the session checker detects a request that was applied twice', () => {
  const sample = new SampleHistoryBuilder();
  sample.change('a', create('/a'));
  const session = sample.open('w');
  sample.change('w', create('/a/n-', { sequential: true }), { session, epoch: 1, seq: 1 });
  sample.driver.execute(create('/a/n-', { sequential: true }));
  const history = sample.history();
  const entry = history.truth.entries!.at(-1)!;
  const entries = [...history.truth.entries!, { ...entry, revision: 4 }];
  const corrupted = { ...history, truth: { ...history.truth, entries, to: 4 } };
  expect(violatedRules(corrupted)).toContain('C2 state machine');
});

const FIRST_GRANT: GrantRecord = {
  client: 'a',
  resource: '/lock',
  token: [5, 0],
  grantedMs: 1_000,
  releasedMs: 1_500,
  lostMs: undefined,
  uses: [{ atMs: 1_200, accepted: true }],
};
const NEXT_GRANT: GrantRecord = {
  ...FIRST_GRANT,
  client: 'b',
  token: [5, 1],
  grantedMs: 1_600,
  releasedMs: undefined,
  uses: [{ atMs: 1_700, accepted: true }],
};

function checkGrants(...grants: readonly GrantRecord[]): readonly string[] {
  return violatedRules({ ...new SampleHistoryBuilder().history(), grants });
}

it('the lock checker detects two concurrent holders, non-increasing fencing tokens, and a protected resource that mishandles tokens', () => {
  expect(checkGrants(FIRST_GRANT, NEXT_GRANT)).toEqual([]);
  expect(checkGrants({ ...FIRST_GRANT, releasedMs: undefined, lostMs: 1_550 }, NEXT_GRANT)).toEqual(
    [],
  );
  expect(checkGrants({ ...FIRST_GRANT, releasedMs: 1_650 }, NEXT_GRANT)).toEqual([
    'I19 one holder',
  ]);
  expect(checkGrants({ ...FIRST_GRANT, releasedMs: undefined }, NEXT_GRANT)).toEqual([
    'I19 one holder',
  ]);
  expect(
    checkGrants({ ...FIRST_GRANT, releasedMs: undefined }, { ...NEXT_GRANT, resource: '/other' }),
  ).toEqual([]);
  expect(checkGrants(FIRST_GRANT, { ...NEXT_GRANT, token: [4, 9], uses: [] })).toEqual([
    'I19 tokens',
  ]);
  const late = { ...FIRST_GRANT, uses: [{ atMs: 1_800, accepted: true }] };
  expect(checkGrants(late, NEXT_GRANT)).toEqual(['I19 register']);
  const refused = { ...FIRST_GRANT, uses: [{ atMs: 1_800, accepted: false }] };
  expect(checkGrants(refused, NEXT_GRANT)).toEqual([]);
  expect(
    checkGrants(FIRST_GRANT, { ...NEXT_GRANT, uses: [{ atMs: 1_700, accepted: false }] }),
  ).toEqual(['I19 register']);
});
