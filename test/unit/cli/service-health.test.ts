/**
 * Checks that a service with one of ten expected instances UP is shown as degraded in all operator
 * output.
 */
import { expect, it } from 'vitest';
import { countUp } from '../../../src/cli/cluster-status.js';
import { describeUnhealthy } from '../../../src/cli/commands/status/member-columns.js';
import { describeStates, describeUp } from '../../../src/common/format/instance-counts.js';
import { instance } from '../../support/builders/instance.js';
import { makeServiceSummary } from '../../support/builders/summary.js';

const web = makeServiceSummary({ instances: 3, expected: 10, up: 1, draining: 2 });

it("the CLI's count of UP instances excludes those that are DOWN, DRAINING or timed out", () => {
  const states = [{}, { state: 'DOWN' }, { state: 'DRAINING' }, { suspect: true }] as const;
  expect(countUp(states.map((state) => instance(state)))).toBe(1);
});

it('a service summary shows instance counts by state, and the expected count if one is set', () => {
  expect(describeUp(web)).toMatchInlineSnapshot(`"1 of 10 UP"`);
  expect(describeStates(web)).toMatchInlineSnapshot(`"1 of 10 UP, 2 DRAINING"`);
  expect(describeStates(makeServiceSummary({ up: 3, suspect: 1 }))).toMatchInlineSnapshot(
    `"3 UP, 1 SUSPECT"`,
  );
});

it('`rollcall status` lists the first five unhealthy services and gives a count of the rest', () => {
  const unhealthyServices = Array.from({ length: 7 }, (_, i) => ({ ...web, service: `s${i}` }));
  expect(describeUnhealthy(unhealthyServices)).toMatchInlineSnapshot(
    `
    [
      "s0 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s1 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s2 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s3 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s4 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "and 2 more services",
    ]
  `,
  );
  expect(describeUnhealthy(unhealthyServices.slice(1))).toMatchInlineSnapshot(
    `
    [
      "s1 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s2 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s3 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s4 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "s5 is degraded: fewer than half of the instances are UP (1 of 10 UP, 2 DRAINING)",
      "and 1 more service",
    ]
  `,
  );
});
