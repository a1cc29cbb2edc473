/**
 * Tests the simulator's ground truth, the reference state obtained by applying the committed log,
 * against which client histories are checked. It must also detect a state machine that violates its
 * own invariants. Uses a hand-written log.
 */
import { describe, expect, it } from 'vitest';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import { asIndex, asTerm } from '../../../src/common/model/id-types.js';
import type { LogBatch } from '../../../src/common/model/raft-log.js';
import { createNoopBatch } from '../../../src/server/raft/log.js';
import { Tree } from '../../../src/server/state/state-machine.js';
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

  it("the simulator's reference state is the result of applying the committed entries one by one", () => {
    const violations = [] as string[];
    const groundTruth = new TruthLog((text) => violations.push(text));
    const { bytes } = createNoopBatch({ first: asIndex(1), term: asTerm(1), time: 0 });
    groundTruth.add(entry(1, bytes, 'noop'));
    groundTruth.add(entry(2, encodeEntry(create('/a'))));
    groundTruth.recordApplied(2, 50);
    const member = Tree.createForNewCluster(MAX_SUPPORTED_VERSION, {});
    member.advance(asIndex(1));
    expect(groundTruth.digestAt(1)).toBe(member.digest());
    expect(groundTruth.digestAt(2)).not.toBe(member.digest());
    const snapshot = groundTruth.upTo(groundTruth.tree);
    expect(snapshot.entries).toMatchObject([{ revision: 2, appliedMs: 50, body: { path: '/a' } }]);
    expect(snapshot.batches).toMatchObject([{ revision: 2, events: [{ path: '/a' }] }]);
    expect(snapshot.final.map(({ path }) => path)).toEqual(['/', '/a']);
    expect(groundTruth.upTo(member).batches).toEqual([]);
  });

  it("the simulator's reference state reports an ephemeral node that outlives its session (I12)", () => {
    const violations = [] as string[];
    const groundTruth = new TruthLog((text) => violations.push(text));
    groundTruth.add(entry(1, encodeEntry(openBody())));
    const sender = { session: 1, epoch: 1 };
    groundTruth.add(
      entry(2, encodeEntry(create('/a', { nodeKind: 'ephemeral' }), { ...sender, seq: 1 })),
    );
    groundTruth.add(entry(3, encodeEntry({ kind: 'closeSession' }, { ...sender, seq: 2 })));
    expect(violations.join()).toBe('');
    expect([...groundTruth.ended]).toEqual([[1, 3]]);
    // Simulate a state machine that fails to delete an ephemeral node when its session ends.
    const faulty = new TruthLog((text) => violations.push(text));
    const apply = faulty.tree.apply.bind(faulty.tree);
    faulty.tree.apply = (command, context) => {
      const result = apply(command, context);
      return command.body.kind === 'closeSession' ? { ...result, events: [] } : result;
    };
    faulty.add(entry(1, encodeEntry(openBody())));
    const createEphemeral = create('/a', { nodeKind: 'ephemeral' });
    faulty.add(entry(2, encodeEntry(createEphemeral, { ...sender, seq: 1 })));
    faulty.add(entry(3, encodeEntry({ kind: 'closeSession' }, { ...sender, seq: 2 })));
    expect(violations.join()).toMatch(/I12: \/a outlives its session, which ended at 3/);
  });
});
