/**
 * Tests that the membership checker detects each kind of violation and reports none for a valid
 * log.
 */
import { describe, expect, it } from 'vitest';
import { asIndex, asMemberId, asTerm } from '../../../../../src/common/model/id-types.js';
import type { Configuration, LogBatch } from '../../../../../src/common/model/raft-log.js';
import { createConfigurationBatch } from '../../../../../src/server/raft/log.js';
import {
  A,
  B,
  CheckerFixture,
  fakeRaft,
  singleEntryBatch,
} from '../../../../sim/checkers/fixtures/checker-fixture.js';
import { ConfigurationChecker } from '../../../../sim/checkers/inside/configurations.js';

describe('membership configuration checker', () => {
  const voter = (id: typeof A, name = id.slice(0, 1)) => ({ id, name, peerAddress: `${name}:1` });
  const initialConfiguration = { voters: [voter(A), voter(B)], learners: [] };
  const C = asMemberId('c'.repeat(16));
  const change = (first: number, configuration: Configuration, term = 1) =>
    createConfigurationBatch(configuration, { first: asIndex(first), term: asTerm(term), time: 0 });

  /**
   * Checks a log that starts with one entry of term 1 followed by `runs`, and returns the
   * violations. All but the last `uncommittedCount` batches are committed.
   */
  function findViolations(runs: readonly LogBatch[], uncommittedCount = 1, durable = 9): string {
    const fixture = new CheckerFixture();
    const { entries, committed, problem } = fixture;
    const deps = {
      initialConfiguration,
      entries,
      committed,
      lagBytesMax: 0,
      onChangeCommitted: () => {},
      getDurableIndex: () => durable,
      problem,
    };
    const configurations = new ConfigurationChecker(deps);
    const log = fixture.log('r1');
    for (const [i, batch] of [singleEntryBatch(1, 1), ...runs].entries()) {
      log.writing({ runs: [batch] })();
      configurations.step();
      if (i <= runs.length - uncommittedCount) {
        fixture.observeCommit('r1', log, [singleEntryBatch(1, 1), ...runs].slice(0, i + 1), [log]);
        configurations.step();
      }
    }
    return fixture.violationText;
  }
  const withLearner = { ...initialConfiguration, learners: [voter(C)] };

  it('the membership checker detects a change of two members at once (I9)', () => {
    expect(findViolations([change(2, withLearner), change(3, initialConfiguration)])).toBe('');
    const doubleChange = { voters: [voter(A)], learners: [voter(C)] };
    expect(findViolations([change(2, doubleChange)])).toMatch(/I9: 2 members change at once/);
  });

  it("the membership checker detects a change while one is uncommitted (I9), or before the term's first commit (R7)", () => {
    expect(findViolations([change(2, withLearner), change(3, initialConfiguration)], 2)).toMatch(
      /I9: .* before the previous one/,
    );
    expect(findViolations([change(2, withLearner, 2)])).toMatch(/R7: .* at 2 of term 2/);
  });

  it('the membership checker detects a removed member that returns (I10) or whose removal is forgotten (R15)', () => {
    const afterRemoval = { ...initialConfiguration, removed: [C] };
    expect(
      findViolations([change(2, withLearner), change(3, afterRemoval), change(4, withLearner)]),
    ).toMatch(
      /R15: the removal of c+ is no longer recorded[\s\S]*I10: c c+ was removed, and is a member again/,
    );
  });

  it('the membership checker detects promoting a lagging learner (R14) and duplicate voter names (R16)', () => {
    const next = { voters: [...initialConfiguration.voters, voter(C)], learners: [] };
    expect(findViolations([change(2, withLearner), change(3, next)])).toBe('');
    expect(findViolations([change(2, withLearner), change(3, next)], 1, 0)).toMatch(
      /R14: c is promoted/,
    );
    const duplicateName = { voters: [...initialConfiguration.voters, voter(C, 'b')], learners: [] };
    expect(findViolations([change(2, duplicateName)])).toMatch(
      /R16: two voters have the same name: a,b,b/,
    );
  });

  it('the membership checker detects a member whose configuration differs from its log (R12)', () => {
    const fixture = new CheckerFixture();
    const { entries, committed, problem } = fixture;
    const deps = {
      initialConfiguration,
      entries,
      committed,
      lagBytesMax: 0,
      onChangeCommitted: () => {},
      getDurableIndex: () => 9,
      problem,
    };
    const configurations = new ConfigurationChecker(deps);
    fixture.log('r1').writing({ runs: [singleEntryBatch(1, 1), change(2, withLearner)] })();
    const follower = (configuration: Configuration, terms: readonly number[]) =>
      fakeRaft(terms, {
        configuration,
        configurationIndex: asIndex(0),
        lastIndex: asIndex(terms.length),
      });
    configurations.checkMember('r1', follower(withLearner, [1, 1]));
    configurations.checkMember('r1', follower(initialConfiguration, [1]));
    expect(fixture.violationText).toBe('');
    configurations.checkMember('r1', follower(initialConfiguration, [1, 1]));
    expect(fixture.violationText).toMatch(
      /R12: r1 uses voters a+,b+, learners , .* its log has voters a+,b+, learners c+/,
    );
  });
});
