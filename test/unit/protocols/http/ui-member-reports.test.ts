/** Tests that member reports from different moments of a failover give one consistent status. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isFollowingLeader } from '../../../../src/common/format/member-health.js';
import {
  combineReports,
  getReportedLag,
} from '../../../../src/protocols/http/ui/member-reports.js';

const NAMES = ['r1', 'r2', 'r3'];

/** The state of a member at some moment of a history in which each term has one leader. */
const moment = fc.record({ term: fc.nat(3), knowsLeader: fc.boolean(), hasQuorum: fc.boolean() });

test('whenever each member last reported, one at most leads, and only its term follows it', async () => {
  const leaders = fc.array(fc.constantFrom(...NAMES), { minLength: 4, maxLength: 4 });
  await fc.assert(
    fc.property(leaders, fc.tuple(moment, moment, moment), (leaderByTerm, moments) => {
      const reports = moments.map(({ term, knowsLeader, hasQuorum }, i) => {
        const leader = knowsLeader ? leaderByTerm[term] : undefined;
        const role = leader === NAMES[i] ? 'leader' : knowsLeader ? 'follower' : 'candidate';
        return { name: NAMES[i], role, term, hasQuorum, leader };
      });
      const inputs = { local: reports[0], members: reports, reports, certificates: [] };
      const { reference, members } = combineReports(inputs);
      const shownLeaders = members.filter(({ member }) => member.role === 'leader');
      expect(shownLeaders.length).toBeLessThan(2);
      if (reference.hasQuorum)
        expect(shownLeaders.map(({ member }) => member.name)).toEqual([reference.leader]);
      for (const row of members.filter((row) => isFollowingLeader(row, reference)))
        expect(row.view.term).toBe(reference.term);
    }),
    { numRuns: 1_000 },
  );
});

test("a follower's newer report does not make the leader seem behind", () => {
  const reports = [300, 40, 10].map((index, i) => {
    const state = { role: i === 1 ? 'leader' : 'follower', term: 1, hasQuorum: true, leader: 'r2' };
    return { ...state, name: NAMES[i], commitIndex: index, appliedIndex: index };
  });
  const inputs = { local: reports[0], members: reports, reports, certificates: [] };
  const { members } = combineReports(inputs);
  expect(members.map((row) => getReportedLag(row, members))).toEqual([0, 0, 30]);
});
