/**
 * Tests that the membership checker detects each kind of violation and reports none for a valid
 * log.
 */
import { describe, expect, it } from 'vitest';
import { asIndex, asMemberId, asTerm } from '../../../../../src/model/ids.js';
import type { Configuration, LogBatch } from '../../../../../src/model/raft-log.js';
import { createConfigurationBatch } from '../../../../../src/raft/log.js';
import { ConfigurationChecker } from '../../../../sim/checkers/inside/configurations.js';
import { A, B, raftAt, run, Setting } from '../../../../sim/checkers/proof/setting.js';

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
  function judged(runs: readonly LogBatch[], open = 1, durable = 9): string {
    const setting = new Setting();
    const { entries, committed, problem } = setting;
    const host = {
      initialConfiguration,
      entries,
      committed,
      lagBytesMax: 0,
      onChangeCommitted: () => {},
      getDurableIndex: () => durable,
      problem,
    };
    const configurations = new ConfigurationChecker(host);
    const log = setting.log('r1');
    for (const [i, one] of [run(1, 1), ...runs].entries()) {
      log.writing({ runs: [one] })();
      configurations.step();
      if (i <= runs.length - open) {
        setting.take('r1', log, [run(1, 1), ...runs].slice(0, i + 1), [log]);
        configurations.step();
      }
    }
    return setting.found;
  }
  const learning = { ...initialConfiguration, learners: [voter(C)] };

  it('the membership checker detects a change of two members at once (I9)', () => {
    expect(judged([change(2, learning), change(3, initialConfiguration)])).toBe('');
    const two = { voters: [voter(A)], learners: [voter(C)] };
    expect(judged([change(2, two)])).toMatch(/I9: 2 members change at once/);
  });

  it("the membership checker detects a change while one is uncommitted (I9), or before the term's first commit (R7)", () => {
    expect(judged([change(2, learning), change(3, initialConfiguration)], 2)).toMatch(
      /I9: .* before the last/,
    );
    expect(judged([change(2, learning, 2)])).toMatch(/R7: .* at 2 of term 2/);
  });

  it('the membership checker detects a removed member that returns (I10) or whose removal is forgotten (R15)', () => {
    const gone = { ...initialConfiguration, removed: [C] };
    expect(judged([change(2, learning), change(3, gone), change(4, learning)])).toMatch(
      /R15: it is forgotten that c+ was removed[\s\S]*I10: c c+ was removed, and counts again/,
    );
  });

  it('the membership checker detects promoting a lagging learner (R14) and duplicate voter names (R16)', () => {
    const next = { voters: [...initialConfiguration.voters, voter(C)], learners: [] };
    expect(judged([change(2, learning), change(3, next)])).toBe('');
    expect(judged([change(2, learning), change(3, next)], 1, 0)).toMatch(/R14: c is to vote/);
    const twin = { voters: [...initialConfiguration.voters, voter(C, 'b')], learners: [] };
    expect(judged([change(2, twin)])).toMatch(/R16: two voters bear one name: a,b,b/);
  });

  it('the membership checker detects a member whose configuration differs from its log (R12)', () => {
    const setting = new Setting();
    const { entries, committed, problem } = setting;
    const host = {
      initialConfiguration,
      entries,
      committed,
      lagBytesMax: 0,
      onChangeCommitted: () => {},
      getDurableIndex: () => 9,
      problem,
    };
    const configurations = new ConfigurationChecker(host);
    setting.log('r1').writing({ runs: [run(1, 1), change(2, learning)] })();
    const follower = (configuration: Configuration, terms: readonly number[]) =>
      raftAt(terms, {
        configuration,
        configurationIndex: asIndex(0),
        lastIndex: asIndex(terms.length),
      });
    configurations.checkMember('r1', follower(learning, [1, 1]));
    configurations.checkMember('r1', follower(initialConfiguration, [1]));
    expect(setting.found).toBe('');
    configurations.checkMember('r1', follower(initialConfiguration, [1, 1]));
    expect(setting.found).toMatch(
      /R12: for r1 count a+,b+, learn , .* its log says a+,b+, learn c+/,
    );
  });
});
