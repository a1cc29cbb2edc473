/**
 * Tests the revision-based history checker: a valid history passes, and each kind of corruption is
 * detected by the rule responsible for it.
 */
import { expect, it } from 'vitest';
import { asRevision } from '../../../../../src/common/model/id-types.js';
import { SampleHistoryBuilder, withOperation } from '../../../../sim/checkers/fixtures/sample.js';
import type { History, OperationRecord, RecordedResult } from '../../../../sim/checkers/history.js';
import { checkHistory } from '../../../../sim/checkers/index.js';
import { eventWith } from '../../../../support/builders/event-with.js';
import { bytes, create, remove, set } from '../../../../support/state/driver.js';

const get = (path: string) => ({ type: 'get', path }) as const;
const list = (path: string) =>
  ({ type: 'list', path, after: '', limit: 0, withData: true }) as const;
const UNKNOWN: RecordedResult = { type: 'failure', code: 'TIMEOUT', outcome: 'unknown' };
const NOT_APPLIED: RecordedResult = { type: 'failure', code: 'OVERLOADED', outcome: 'not-applied' };

/**
 * Records a valid history. Operation 1 creates /a, 2 creates a child, 3 updates the child, 4 reads
 * it, 5 lists /a, 6 creates a sequential node, 7 is rejected, and 8 reads again.
 */
function createValidSample(): SampleHistoryBuilder {
  const sample = new SampleHistoryBuilder();
  sample.change('a', create('/a'));
  sample.change('b', create('/a/x', { data: bytes('one') }));
  sample.change('a', set('/a/x', 'two', 0));
  sample.read('b', get('/a/x'));
  sample.read('c', list('/a'), { hasRevision: false });
  sample.change('c', create('/a/n-', { sequential: true }));
  sample.change('c', remove('/a'));
  sample.read('a', get('/a/x'), { hasRevision: false });
  return sample;
}

const violatedRules = (history: History) =>
  [...new Set(checkHistory(history).map(({ rule }) => rule))].sort();

function getOutcome(history: History, id: number): RecordedResult & { readonly type: 'outcome' } {
  const { result } = history.operations.find((operation) => operation.id === id)!;
  if (result?.type !== 'outcome') throw new Error('the operation is not a write with an outcome');
  return result;
}

function withBatch(
  history: History,
  revisionToChange: number,
  change: (text: string) => string,
): History {
  const batches = history.truth.batches.map((batch) => {
    if (batch.revision !== revisionToChange) return batch;
    const [event] = batch.events;
    return { ...batch, events: [eventWith(event!, { path: change(event!.path) })] };
  });
  return { ...history, truth: { ...history.truth, batches } };
}

it('the history checker accepts a valid history, with or without log entries and revisions', () => {
  const sample = createValidSample();
  expect(checkHistory(sample.history())).toEqual([]);
  expect(checkHistory(sample.history({ isBlackBox: true }))).toEqual([]);
  const blackBoxHistory = sample.history({ isBlackBox: true });
  const operations = blackBoxHistory.operations.map((operation): OperationRecord => {
    if (operation.result?.type !== 'outcome') return operation;
    return { ...operation, result: { ...operation.result, revision: 0 } };
  });
  expect(checkHistory({ ...blackBoxHistory, operations })).toEqual([]);
});

it('the history checker detects a write outcome that contradicts the state', () => {
  const history = createValidSample().history();
  const result = { ...getOutcome(history, 7), outcome: { type: 'deleted' } } as const;
  expect(violatedRules(withOperation(history, 7, { result }))).toContain('I7 acknowledged');
  const blackBox = createValidSample().history({ isBlackBox: true });
  expect(violatedRules(withOperation(blackBox, 7, { result }))).toContain('C2 state machine');
});

it('the history checker detects a write outcome with a wrong node stat', () => {
  const history = createValidSample().history();
  const seen = getOutcome(history, 3);
  if (seen.outcome.type !== 'set') throw new Error('not a set');
  for (const wrongFields of [
    { version: 7 },
    { modifyRevision: asRevision(1) },
    { childCount: 1 },
  ]) {
    const outcome = { ...seen.outcome, stat: { ...seen.outcome.stat, ...wrongFields } };
    const corrupted = withOperation(history, 3, { result: { ...seen, outcome } });
    expect(violatedRules(corrupted)).toContain('I7 acknowledged');
  }
});

it("the history checker detects an acknowledged write that is missing or has another write's revision", () => {
  const history = createValidSample().history();
  const moved = { ...getOutcome(history, 3), revision: 2 };
  expect(violatedRules(withOperation(history, 3, { result: moved }))).toContain('I7 acknowledged');
  const lost = { ...getOutcome(history, 3), revision: 99 };
  expect(violatedRules(withOperation(history, 3, { result: lost }))).toContain('I7 acknowledged');
  const entries = history.truth.entries!.filter(({ revision }) => revision !== 3);
  const corrupted = { ...history, truth: { ...history.truth, entries } };
  expect(violatedRules(corrupted)).toEqual(
    expect.arrayContaining(['I7 acknowledged', 'C2 state machine']),
  );
});

it('the history checker allows a write with unknown outcome to apply at most once', () => {
  const sample = createValidSample();
  sample.change('a', set('/a/x', 'three'));
  const once = withOperation(sample.history(), 9, { result: UNKNOWN });
  expect(checkHistory(once)).toEqual([]);
  sample.apply(set('/a/x', 'three'));
  const twice = withOperation(sample.history(), 9, { result: UNKNOWN });
  expect(violatedRules(twice)).toContain('C6 at most once');
  const neverApplied = createValidSample();
  neverApplied
    .client('a')
    .begin(
      { type: 'change', body: set('/a/x', 'three') },
      { session: 0, seq: 0, timeoutMs: 1_000 },
    );
  expect(checkHistory(neverApplied.history())).toEqual([]);
});

it('the history checker detects a write that took effect although it was reported as not applied', () => {
  const history = createValidSample().history();
  expect(violatedRules(withOperation(history, 3, { result: NOT_APPLIED }))).toContain(
    'C7 not applied',
  );
});

it('the history checker detects a read that does not match the state at its revision', () => {
  const history = createValidSample().history();
  const { result } = history.operations[3]!;
  if (result?.type !== 'queryResult' || result.result.type !== 'node')
    throw new Error('not a read');
  const node = { ...result.result.node!, data: bytes('one') };
  const corrupted = { ...result, result: { type: 'node', node } } as const;
  expect(violatedRules(withOperation(history, 4, { result: corrupted }))).toContain('I20 read');
  const late = { ...result, revision: 2 };
  expect(violatedRules(withOperation(history, 4, { result: late }))).toContain('I20 read');
});

it('the history checker detects a read without a revision that matches no state during the call', () => {
  const sample = createValidSample();
  const before = sample.history();
  const { result } = before.operations[7]!;
  sample.change('a', set('/a/x', 'three'));
  sample.read('b', get('/a/x'), { hasRevision: false });
  const history = sample.history();
  expect(checkHistory(history)).toEqual([]);
  expect(violatedRules(withOperation(history, 10, { result }))).toContain('I20 read');
  // A read that starts before the write is acknowledged may return the earlier state.
  const early = withOperation(history, 10, { result, startMs: history.operations[8]!.startMs });
  expect(checkHistory(early)).toEqual([]);
  const future = withOperation(history, 8, { result: history.operations[9]!.result });
  expect(violatedRules(future)).toContain('I20 read');
});

it('the history checker detects a rejected write whose error code matches no state that existed during the call', () => {
  const sample = createValidSample();
  sample.change('a', remove('/a/nobody'));
  const withRejection = (code: 'NO_NODE' | 'BAD_VERSION' | 'NOT_EMPTY') =>
    withOperation(sample.history(), 9, {
      result: { type: 'failure', code, outcome: 'not-applied' },
    });
  expect(checkHistory(withRejection('NO_NODE'))).toEqual([]);
  expect(violatedRules(withRejection('NOT_EMPTY'))).toContain('I20 rejection');
});

it('the history checker detects revisions that contradict real-time order', () => {
  const history = createValidSample().history();
  const later = history.operations[5]!;
  const early = { startMs: later.endMs! + 1, endMs: later.endMs! + 2 };
  expect(violatedRules(withOperation(history, 3, early))).toContain('I20 real time');
  expect(violatedRules(withOperation(history, 4, early))).toContain('I20 real time');
  // A read with session consistency may lag behind the writes of other clients.
  const request = { ...history.operations[3]!.request, consistency: 'session' } as never;
  expect(checkHistory(withOperation(history, 4, { ...early, request }))).toEqual([]);
});

it('the history checker detects a response that arrived before any member applied its entry', () => {
  const history = createValidSample().history();
  const entries = history.truth.entries!.map((entry) => ({ ...entry, appliedMs: 5_000 }));
  const corrupted = { ...history, truth: { ...history.truth, entries } };
  expect(violatedRules(corrupted)).toContain('I20 real time');
});

it('the history checker detects events that no write caused, and a final state that does not match', () => {
  const history = createValidSample().history();
  expect(violatedRules(withBatch(history, 3, () => '/a/y'))).toContain('C2 state machine');
  const blackBox = createValidSample().history({ isBlackBox: true });
  expect(violatedRules(withBatch(blackBox, 3, () => '/a/y'))).toContain('C2 state machine');
  const final = history.truth.final.slice(1);
  expect(violatedRules({ ...history, truth: { ...history.truth, final } })).toEqual([
    'C2 state machine',
  ]);
});

it('the history checker detects a sequential node that reuses a sequence number or whose name does not match its number', () => {
  const sample = createValidSample();
  sample.change('c', create('/a/n-', { sequential: true }));
  const history = sample.history();
  const batches = history.truth.batches.map((batch) => {
    const events = batch.events.map((event) =>
      event.path === '/a/n-0000000002'
        ? eventWith(event, { stat: { ...event.stat, sequence: 1 } })
        : event,
    );
    return { ...batch, events };
  });
  const corrupted = { ...history, truth: { ...history.truth, batches } };
  expect(violatedRules(corrupted)).toContain('I18 sequence');
  const seen = getOutcome(history, 9);
  const outcome = { ...seen.outcome, path: '/a/n-0000000009' } as typeof seen.outcome;
  const misnamed = withOperation(history, 9, { result: { ...seen, outcome } });
  expect(violatedRules(misnamed)).toContain('I18 sequence');
});

it('the history checker detects calls that finish after their deadline or never finish', () => {
  const sample = createValidSample();
  sample.nowMs += 10_000;
  const history = sample.history();
  expect(checkHistory(history)).toEqual([]);
  const { startMs } = history.operations[2]!;
  const late = withOperation(history, 3, { endMs: startMs + 1_400 });
  expect(violatedRules(late)).toContain('I21 deadline');
  const unfinished = withOperation(history, 4, { endMs: undefined, result: undefined });
  expect(violatedRules(unfinished)).toEqual(['I21 deadline']);
});
