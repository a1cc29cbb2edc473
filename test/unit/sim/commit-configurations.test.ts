/**
 * Tests the simulator's check that a committed entry is on a majority of disks (C1), for a follower
 * that has not received its leader's latest configuration.
 */
import { describe, expect, it } from 'vitest';
import { asIndex, asTerm } from '../../../src/common/model/id-types.js';
import {
  CheckerFixture,
  fakeRaft,
  singleEntryBatch,
} from '../../sim/checkers/fixtures/checker-fixture.js';
import { CommitConfigurations } from '../../sim/checkers/inside/commit-configurations.js';
import { createConfiguration } from '../../support/raft/entries.js';

interface Scenario {
  /** The members of the follower's configuration. */
  readonly before: string;
  /** The members of the leader's configuration. */
  readonly after: string;
  readonly leaderTerm?: number;
}

/**
 * Returns the checker's violation text when follower c commits an entry of term 1 that is on the
 * disks of members a and c.
 */
function check({ before, after, leaderTerm = 1 }: Scenario): string {
  const setting = new CheckerFixture();
  const logs = new Map(['a', 'b', 'c', 'd', 'e'].map((name) => [name, setting.log(name)]));
  for (const name of ['a', 'c']) logs.get(name)!.writing({ runs: [singleEntryBatch(1, 1)] })();
  const known = createConfiguration(before.split(' '));
  const latest = createConfiguration(after.split(' '));
  const leader = fakeRaft([1], { role: 'leader', term: asTerm(leaderTerm), configuration: latest });
  const follower = fakeRaft([1], {
    commitIndex: asIndex(1),
    configuration: known,
    committedConfiguration: known,
  });
  const configurations = new CommitConfigurations();
  for (const raft of [leader, follower]) configurations.observe(raft);
  const electorates = configurations
    .of(follower)
    .map(({ voters }) => voters.map(({ name }) => logs.get(name)!));
  setting.committed.checkCommitted(
    { name: 'c', log: logs.get('c')!, comparedIndex: 0 },
    follower,
    electorates,
  );
  return setting.violationText;
}

describe('a commit by a follower that lacks the latest configuration', () => {
  it.each([
    { before: 'a b +c', after: 'a b c' },
    { before: 'a b c d', after: 'a b c' },
  ])(
    "the commit checker accepts a follower's commit backed by a majority of the leader's newer configuration: $before to $after",
    (scenario) => {
      expect(check(scenario)).toBe('');
    },
  );

  it.each([
    { before: 'a b +c', after: 'a b +c +d' },
    { before: 'a b +c +d', after: 'a b d +c' },
    { before: 'a b c d e', after: 'a b c d' },
  ])(
    "the commit checker reports a follower's commit backed by a majority of neither the old nor the new configuration: $before to $after",
    (scenario) => {
      expect(check(scenario)).toMatch(/^C1: c commits 1, /);
    },
  );

  it("the commit checker reports a follower's commit whose only majority is in the configuration of another term's leader", () => {
    expect(check({ before: 'a b +c', after: 'a b c', leaderTerm: 2 })).toMatch(
      /^C1: c commits 1, /,
    );
  });
});
