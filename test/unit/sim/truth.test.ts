/**
 * Tests the ground truth against which client histories are checked: it is the result of applying
 * the committed log, and it detects a state machine that violates its own invariants. Uses a
 * hand-written log.
 */
import { describe, expect, it } from 'vitest';
import { asIndex, asTerm } from '../../../src/model/ids.js';
import type { LogBatch } from '../../../src/model/raft-log.js';
import { createNoopBatch } from '../../../src/raft/log.js';
import { Tree } from '../../../src/state/state-machine.js';
import { TruthLog } from '../../sim/checkers/truth.js';
import { create, encodeEntry, openBody } from '../../support/state/driver.js';

describe("the simulator's ground truth", () => {
  const entry = (index: number, bytes: Uint8Array, kind: LogBatch['kind'] = 'command') => ({
    index,
    term: 1,
    kind,
    time: 0,
    bytes,
    previousTerm: undefined,
  });

  it('the ground truth is the result of applying the committed entries one by one', () => {
    const problems = [] as string[];
    const truth = new TruthLog((text) => problems.push(text));
    const { bytes } = createNoopBatch({ first: asIndex(1), term: asTerm(1), time: 0 });
    truth.add(entry(1, bytes, 'noop'));
    truth.add(entry(2, encodeEntry(create('/a'))));
    truth.applied(2, 50);
    const member = new Tree();
    member.advance(asIndex(1));
    expect(truth.digestAt(1)).toBe(member.digest());
    expect(truth.digestAt(2)).not.toBe(member.digest());
    const told = truth.upTo(truth.tree);
    expect(told.entries).toMatchObject([{ revision: 2, appliedMs: 50, body: { path: '/a' } }]);
    expect(told.batches).toMatchObject([{ revision: 2, events: [{ path: '/a' }] }]);
    expect(told.final.map(({ path }) => path)).toEqual(['/', '/a']);
    expect(truth.upTo(member).batches).toEqual([]);
  });

  it('the ground truth reports an ephemeral node that outlives its session (I12)', () => {
    const problems = [] as string[];
    const truth = new TruthLog((text) => problems.push(text));
    truth.add(entry(1, encodeEntry(openBody())));
    const asking = { session: 1, epoch: 1 };
    truth.add(
      entry(2, encodeEntry(create('/a', { nodeKind: 'ephemeral' }), { ...asking, seq: 1 })),
    );
    truth.add(entry(3, encodeEntry({ kind: 'closeSession' }, { ...asking, seq: 2 })));
    expect(problems.join()).toBe('');
    expect([...truth.ended]).toEqual([[1, 3]]);
    // Simulate a state machine that fails to delete an ephemeral node when its session ends.
    const forgetful = new TruthLog((text) => problems.push(text));
    const apply = forgetful.tree.apply.bind(forgetful.tree);
    forgetful.tree.apply = (command, context) => {
      const result = apply(command, context);
      return command.body.kind === 'closeSession' ? { ...result, events: [] } : result;
    };
    forgetful.add(entry(1, encodeEntry(openBody())));
    const owned = create('/a', { nodeKind: 'ephemeral' });
    forgetful.add(entry(2, encodeEntry(owned, { ...asking, seq: 1 })));
    forgetful.add(entry(3, encodeEntry({ kind: 'closeSession' }, { ...asking, seq: 2 })));
    expect(problems.join()).toMatch(/I12: \/a outlives its session, which ended at 3/);
  });
});
