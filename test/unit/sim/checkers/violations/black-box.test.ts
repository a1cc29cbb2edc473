/**
 * Tests the black-box linearizability checker, which searches for a valid order of operations. It
 * accepts any history that a single tree could produce and rejects all others, without relying on
 * revisions.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { checkLinearizability } from '../../../../sim/checkers/black-box.js';
import { SampleHistoryBuilder, withOperation } from '../../../../sim/checkers/fixtures/sample.js';
import type { History, OperationRecord } from '../../../../sim/checkers/history.js';
import { bytes, create, remove, set } from '../../../../support/state/driver.js';

const get = (path: string) => ({ type: 'get', path }) as const;
const list = (path: string) =>
  ({ type: 'list', path, after: '', limit: 0, withData: true }) as const;

const check = (path: string, version: number) => ({ kind: 'check', path, version }) as const;

/** Creates a sample history in which /a already exists before recording starts. */
function createSample(): SampleHistoryBuilder {
  const recording = new SampleHistoryBuilder();
  recording.apply(create('/a'));
  return recording;
}

const path = fc.constantFrom('/a/x', '/a/y', '/a/x/z', '/b', '/b/c');
const data = fc.integer({ min: 0, max: 99 }).map((n) => `v${n}`);
const change: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.tuple(path, data).map(([nodePath, text]) => create(nodePath, { data: bytes(text) })),
  fc
    .tuple(path, data)
    .map(([nodePath, text]) => create(nodePath, { data: bytes(text), sequential: true })),
  fc
    .tuple(path, data, fc.constantFrom(-1, 0, 1))
    .map(([nodePath, text, v]) => set(nodePath, text, v)),
  fc.tuple(path, fc.constantFrom(-1, 0)).map(([nodePath, v]) => remove(nodePath, v)),
  fc
    .tuple(path, path, data, fc.constantFrom(-1, 1, 2))
    .map(([firstPath, secondPath, text, version]) => ({
      kind: 'transact' as const,
      guards: [{ path: firstPath, exists: true }],
      operations: [
        set(firstPath, text),
        check(firstPath, version),
        create(secondPath, { data: bytes(text) }),
      ],
    })),
);
const script = fc.array(fc.oneof(change, path.map(get), fc.constantFrom('/a', '/b').map(list)), {
  minLength: 5,
  maxLength: 40,
});

function recordScript(
  steps: readonly (CommandBody | ReturnType<typeof get | typeof list>)[],
): SampleHistoryBuilder {
  const recording = createSample();
  for (const [i, step] of steps.entries())
    if ('kind' in step) recording.change(`c${i % 3}`, step);
    else recording.read(`c${i % 3}`, step);
  return recording;
}

/**
 * Makes the operations overlap by moving each start earlier and each end later by a multiple of
 * `ms`, and removes the revisions from their outcomes.
 */
function withOverlap(history: History, ms: number): History {
  const operations = history.operations.map((operation, i): OperationRecord => {
    const widenMs = ((i * 7919) % 5) * ms;
    const times = { startMs: operation.startMs - widenMs, endMs: operation.endMs! + widenMs };
    return { ...operation, ...times, result: withoutRevision(operation) };
  });
  return { ...history, operations };
}

function withoutRevision({ result }: OperationRecord): OperationRecord['result'] {
  return result?.type === 'outcome' ? { ...result, revision: 0 } : result;
}

it('the linearizability checker accepts any history of a single tree, sequential or overlapping', async () => {
  await fc.assert(
    fc.property(script, fc.constantFrom(0, 3, 20), (steps, ms) => {
      const { violations, undecided } = checkLinearizability(
        withOverlap(recordScript(steps).history(), ms),
      );
      expect([violations, undecided]).toEqual([[], 0]);
    }),
    { numRuns: 200 },
  );
});

it('the linearizability checker detects a read of a value overwritten before the read began', () => {
  const recording = createSample();
  recording.change('a', create('/a/x', { data: bytes('old') }));
  const old = recording.read('a', get('/a/x'));
  recording.change('a', set('/a/x', 'new'));
  recording.read('b', get('/a/x'), { hasRevision: false });
  const history = recording.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const stale = { type: 'queryResult', result: old, revision: undefined } as const;
  expect(
    checkLinearizability(withOperation(history, 4, { result: stale })).violations,
  ).toHaveLength(1);
  // A read that overlaps the write may return either the old or the new value.
  const early = withOperation(history, 4, { result: stale, startMs: 1_001 });
  expect(checkLinearizability(early).violations).toEqual([]);
});

it('the linearizability checker accepts NO_PARENT only until an unrecorded client creates the parent', () => {
  const recording = new SampleHistoryBuilder();
  recording.change('a', create('/a/x'));
  recording.read('b', list('/a'));
  recording.apply(create('/a'));
  recording.change('a', create('/a/x'));
  expect(checkLinearizability(withOverlap(recording.history(), 0)).violations).toEqual([]);
  // Once any client has observed the parent, a later NO_PARENT error is a violation.
  recording.change('b', create('/a/x'));
  const rejection = { type: 'failure', code: 'NO_PARENT', outcome: 'not-applied' } as const;
  const late = withOperation(withOverlap(recording.history(), 0), 4, { result: rejection });
  expect(checkLinearizability(late).violations).toHaveLength(1);
});

it('the linearizability checker detects a listing that misses an acknowledged delete', () => {
  const recording = createSample();
  recording.change('a', create('/a/x', { data: bytes('1') }));
  recording.change('b', create('/a/y', { data: bytes('2') }));
  const [oldListing] = [recording.read('c', list('/a'))];
  recording.change('b', remove('/a/y'));
  recording.read('c', list('/a'));
  const history = recording.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const staleListing = { type: 'queryResult', result: oldListing!, revision: undefined } as const;
  expect(
    checkLinearizability(withOperation(history, 5, { result: staleListing })).violations,
  ).toHaveLength(1);
});

it('the linearizability checker detects a duplicate sequence number and a node deleted twice', () => {
  const recording = createSample();
  recording.change('a', create('/a/x-', { sequential: true }));
  const second = recording.change('b', create('/a/x-', { sequential: true }));
  recording.change('c', remove('/a/x-0000000001'));
  const history = recording.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const result = { type: 'outcome', outcome: second.outcome, revision: 2 } as const;
  expect(checkLinearizability(withOperation(history, 1, { result })).violations).toHaveLength(1);
  const twice = { ...history, operations: [...history.operations, repeatOperation(history, 3)] };
  expect(checkLinearizability(twice).violations).toHaveLength(1);
});

function repeatOperation(history: History, id: number): OperationRecord {
  const original = history.operations.find((operation) => operation.id === id)!;
  return { ...original, id: 99, startMs: original.endMs! + 1, endMs: original.endMs! + 2 };
}

it('the linearizability checker lets a timed-out write take effect, but not a rejected one', () => {
  const recording = createSample();
  recording.change('a', create('/a/x', { data: bytes('0') }));
  recording.change('a', set('/a/x', 'u'));
  recording.read('b', get('/a/x'));
  const history = recording.history();
  const unknown = { type: 'failure', code: 'TIMEOUT', outcome: 'unknown' } as const;
  const withUnknownOutcome = withOperation(history, 2, { result: unknown });
  expect(checkLinearizability(withUnknownOutcome).violations).toEqual([]);
  const neverRead = withOperation(withUnknownOutcome, 3, { result: undefined, endMs: undefined });
  expect(checkLinearizability(neverRead).violations).toEqual([]);
  const rejection = { type: 'failure', code: 'OVERLOADED', outcome: 'not-applied' } as const;
  expect(
    checkLinearizability(withOperation(history, 2, { result: rejection })).violations,
  ).toHaveLength(1);
});

it('the linearizability checker detects a partially applied transaction', () => {
  const recording = createSample();
  recording.apply(create('/b'));
  recording.change('a', create('/a/x'));
  recording.change('a', {
    kind: 'transact',
    guards: [],
    operations: [set('/a/x', '1'), create('/b/y', { data: bytes('1') })],
  });
  recording.read('b', get('/a/x'));
  recording.read('b', get('/b/y'));
  const history = recording.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const missingNode = { type: 'queryResult', result: { type: 'node', node: undefined } } as const;
  const partiallyApplied = withOperation(history, 4, {
    result: { ...missingNode, revision: undefined },
  });
  expect(checkLinearizability(partiallyApplied).violations).toHaveLength(1);
});

it('the linearizability checker detects a version check that passed against an outdated version', () => {
  const recording = createSample();
  recording.change('a', create('/a/x'));
  const passedCheck = recording.change('b', {
    kind: 'transact',
    guards: [],
    operations: [check('/a/x', 0)],
  });
  recording.change('a', set('/a/x', 'new'));
  recording.change('b', { kind: 'transact', guards: [], operations: [check('/a/x', 0)] });
  const history = recording.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const result = { type: 'outcome', outcome: passedCheck.outcome, revision: 0 } as const;
  expect(checkLinearizability(withOperation(history, 4, { result })).violations).toHaveLength(1);
});

it('the linearizability checker lets ephemeral nodes vanish at any time, but never persistent ones', () => {
  const recording = createSample();
  const session = recording.open('a');
  const sender = { session, epoch: 1 };
  recording.change('a', create('/a/mine', { nodeKind: 'ephemeral' }), sender);
  recording.change('a', create('/a/ours'), sender);
  recording.read('b', get('/a/mine'));
  recording.read('b', get('/a/ours'));
  const history = recording.history();
  const missingNode = { type: 'queryResult', result: { type: 'node', node: undefined } } as const;
  const result = { ...missingNode, revision: undefined };
  expect(checkLinearizability(withOperation(history, 4, { result })).violations).toEqual([]);
  expect(checkLinearizability(withOperation(history, 5, { result })).violations).toHaveLength(1);
});

it('the linearizability checker reports "undecided" when it exhausts its search budget', () => {
  const history = recordScript([create('/a/q'), get('/a/q'), list('/a')]).history();
  const { undecided, violations } = checkLinearizability(history, 1);
  expect([undecided, violations]).toEqual([1, []]);
});
