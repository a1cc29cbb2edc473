/**
 * Tests the black-box linearizability checker, which searches for a valid order of operations. It
 * accepts any history that a single tree could produce and rejects all others, without relying on
 * revisions.
 */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { CommandBody } from '../../../../../src/model/command.js';
import { checkLinearizability } from '../../../../sim/checkers/black-box.js';
import type { History, OperationRecord } from '../../../../sim/checkers/history.js';
import { Sample, withOperation } from '../../../../sim/checkers/proof/sample.js';
import { bytes, create, remove, set } from '../../../../support/state/driver.js';

const get = (path: string) => ({ type: 'get', path }) as const;
const list = (path: string) =>
  ({ type: 'list', path, after: '', limit: 0, withData: true }) as const;

const check = (path: string, version: number) => ({ kind: 'check', path, version }) as const;

/** Creates a sample in which /a already exists before recording starts. */
function begun(): Sample {
  const made = new Sample();
  made.apply(create('/a'));
  return made;
}

const path = fc.constantFrom('/a/x', '/a/y', '/a/x/z', '/b', '/b/c');
const data = fc.integer({ min: 0, max: 99 }).map((n) => `v${n}`);
const change: fc.Arbitrary<CommandBody> = fc.oneof(
  fc.tuple(path, data).map(([at, text]) => create(at, { data: bytes(text) })),
  fc.tuple(path, data).map(([at, text]) => create(at, { data: bytes(text), sequential: true })),
  fc.tuple(path, data, fc.constantFrom(-1, 0, 1)).map(([at, text, v]) => set(at, text, v)),
  fc.tuple(path, fc.constantFrom(-1, 0)).map(([at, v]) => remove(at, v)),
  fc.tuple(path, path, data, fc.constantFrom(-1, 1, 2)).map(([one, other, text, version]) => ({
    kind: 'transact' as const,
    guards: [{ path: one, exists: true }],
    operations: [set(one, text), check(one, version), create(other, { data: bytes(text) })],
  })),
);
const script = fc.array(fc.oneof(change, path.map(get), fc.constantFrom('/a', '/b').map(list)), {
  minLength: 5,
  maxLength: 40,
});

function run(steps: readonly (CommandBody | ReturnType<typeof get | typeof list>)[]): Sample {
  const made = begun();
  for (const [i, step] of steps.entries())
    if ('kind' in step) made.change(`c${i % 3}`, step);
    else made.read(`c${i % 3}`, step);
  return made;
}

/**
 * Makes the operations overlap by moving each start earlier and each end later by a multiple of
 * `ms`, and removes the revisions from their outcomes.
 */
function blurred(history: History, ms: number): History {
  const operations = history.operations.map((one, i): OperationRecord => {
    const by = ((i * 7919) % 5) * ms;
    const times = { startMs: one.startMs - by, endMs: one.endMs! + by };
    return { ...one, ...times, result: withoutRevision(one) };
  });
  return { ...history, operations };
}

function withoutRevision({ result }: OperationRecord): OperationRecord['result'] {
  return result?.type === 'outcome' ? { ...result, revision: 0 } : result;
}

it('the linearizability checker accepts any history of a single tree, sequential or overlapping', () => {
  fc.assert(
    fc.property(script, fc.constantFrom(0, 3, 20), (steps, ms) => {
      const { violations, undecided } = checkLinearizability(blurred(run(steps).history(), ms));
      expect([violations, undecided]).toEqual([[], 0]);
    }),
    { numRuns: 200 },
  );
});

it('the linearizability checker detects a read of a value overwritten before the read began', () => {
  const made = begun();
  made.change('a', create('/a/x', { data: bytes('old') }));
  const old = made.read('a', get('/a/x'));
  made.change('a', set('/a/x', 'new'));
  made.read('b', get('/a/x'), { isTold: false });
  const history = made.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const stale = { type: 'answer', answer: old, revision: undefined } as const;
  expect(
    checkLinearizability(withOperation(history, 4, { result: stale })).violations,
  ).toHaveLength(1);
  // A read that overlaps the write may return either the old or the new value.
  const early = withOperation(history, 4, { result: stale, startMs: 1_001 });
  expect(checkLinearizability(early).violations).toEqual([]);
});

it('the linearizability checker accepts NO_PARENT only until an unrecorded client creates the parent', () => {
  const made = new Sample();
  made.change('a', create('/a/x'));
  made.read('b', list('/a'));
  made.apply(create('/a'));
  made.change('a', create('/a/x'));
  expect(checkLinearizability(blurred(made.history(), 0)).violations).toEqual([]);
  // Once the parent has been observed, it must exist for every client.
  made.change('b', create('/a/x'));
  const refused = { type: 'failure', code: 'NO_PARENT', outcome: 'not-applied' } as const;
  const late = withOperation(blurred(made.history(), 0), 4, { result: refused });
  expect(checkLinearizability(late).violations).toHaveLength(1);
});

it('the linearizability checker detects a listing that misses an acknowledged delete', () => {
  const made = begun();
  made.change('a', create('/a/x', { data: bytes('1') }));
  made.change('b', create('/a/y', { data: bytes('2') }));
  const [one] = [made.read('c', list('/a'))];
  made.change('b', remove('/a/y'));
  made.read('c', list('/a'));
  const history = made.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const again = { type: 'answer', answer: one!, revision: undefined } as const;
  expect(
    checkLinearizability(withOperation(history, 5, { result: again })).violations,
  ).toHaveLength(1);
});

it('the linearizability checker detects a duplicate sequence number and a node deleted twice', () => {
  const made = begun();
  made.change('a', create('/a/x-', { sequential: true }));
  const second = made.change('b', create('/a/x-', { sequential: true }));
  made.change('c', remove('/a/x-0000000001'));
  const history = made.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const result = { type: 'outcome', outcome: second.outcome, revision: 2 } as const;
  expect(checkLinearizability(withOperation(history, 1, { result })).violations).toHaveLength(1);
  const twice = { ...history, operations: [...history.operations, again(history, 3)] };
  expect(checkLinearizability(twice).violations).toHaveLength(1);
});

function again(history: History, id: number): OperationRecord {
  const one = history.operations.find((operation) => operation.id === id)!;
  return { ...one, id: 99, startMs: one.endMs! + 1, endMs: one.endMs! + 2 };
}

it('the linearizability checker lets a timed-out write take effect, but not a rejected one', () => {
  const made = begun();
  made.change('a', create('/a/x', { data: bytes('0') }));
  made.change('a', set('/a/x', 'u'));
  made.read('b', get('/a/x'));
  const history = made.history();
  const unknown = { type: 'failure', code: 'TIMEOUT', outcome: 'unknown' } as const;
  const settled = withOperation(history, 2, { result: unknown });
  expect(checkLinearizability(settled).violations).toEqual([]);
  const never = withOperation(settled, 3, { result: undefined, endMs: undefined });
  expect(checkLinearizability(never).violations).toEqual([]);
  const refused = { type: 'failure', code: 'OVERLOADED', outcome: 'not-applied' } as const;
  expect(
    checkLinearizability(withOperation(history, 2, { result: refused })).violations,
  ).toHaveLength(1);
});

it('the linearizability checker detects a partially applied transaction', () => {
  const made = begun();
  made.apply(create('/b'));
  made.change('a', create('/a/x'));
  made.change('a', {
    kind: 'transact',
    guards: [],
    operations: [set('/a/x', '1'), create('/b/y', { data: bytes('1') })],
  });
  made.read('b', get('/a/x'));
  made.read('b', get('/b/y'));
  const history = made.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const nothing = { type: 'answer', answer: { type: 'node', node: undefined } } as const;
  const half = withOperation(history, 4, { result: { ...nothing, revision: undefined } });
  expect(checkLinearizability(half).violations).toHaveLength(1);
});

it('the linearizability checker detects a version check that passed against an outdated version', () => {
  const made = begun();
  made.change('a', create('/a/x'));
  const held = made.change('b', { kind: 'transact', guards: [], operations: [check('/a/x', 0)] });
  made.change('a', set('/a/x', 'new'));
  made.change('b', { kind: 'transact', guards: [], operations: [check('/a/x', 0)] });
  const history = made.history();
  expect(checkLinearizability(history).violations).toEqual([]);
  const result = { type: 'outcome', outcome: held.outcome, revision: 0 } as const;
  expect(checkLinearizability(withOperation(history, 4, { result })).violations).toHaveLength(1);
});

it('the linearizability checker lets ephemeral nodes vanish at any time, but never persistent ones', () => {
  const made = begun();
  const session = made.open('a');
  const asking = { session, epoch: 1 };
  made.change('a', create('/a/mine', { nodeKind: 'ephemeral' }), asking);
  made.change('a', create('/a/ours'), asking);
  made.read('b', get('/a/mine'));
  made.read('b', get('/a/ours'));
  const history = made.history();
  const gone = { type: 'answer', answer: { type: 'node', node: undefined } } as const;
  const result = { ...gone, revision: undefined };
  expect(checkLinearizability(withOperation(history, 4, { result })).violations).toEqual([]);
  expect(checkLinearizability(withOperation(history, 5, { result })).violations).toHaveLength(1);
});

it('the linearizability checker reports "undecided" when it exhausts its search budget', () => {
  const history = run([create('/a/q'), get('/a/q'), list('/a')]).history();
  const { undecided, violations } = checkLinearizability(history, 1);
  expect([undecided, violations]).toEqual([1, []]);
});
