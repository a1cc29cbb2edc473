/**
 * Grafana dashboard for incident response, organized around five questions for the on-call
 * operator.
 */
import { graph, heading, now, table, text, thresholds } from './panels.mjs';
import { callPanels, departures, outdatedCallers } from './roll-panels.mjs';

const FAILING = 'rollcall_client_requests_total{result="error"}';

const TOGETHER = `\`rollcall events --since 15m\` puts those who left together into one row, and names what they
share: zone, host, member or version.

- **a zone or a host**: look there first; the cluster only tells of it
- **a version**: it was rolled out a moment ago
- **a member**: their connections went through it
- **nothing**: ask one of them, \`rollcall why SERVICE/ID\``;

const STEPS = `| Step | Its way back |
|---|---|
| \`rollcall drain web/a --for 1h\`: nobody picks it any more | \`rollcall undrain web/a\`, or the hour ends |
| \`rollcall members transfer-leader r2\`: another member leads | \`rollcall members transfer-leader r1\` |
| start a member again, on its disk | none is needed |

Each says with \`--dry-run\` what it would do. While there is no majority, stop nobody.`;

export const NIGHTLY = {
  uid: 'rollcall-nightly',
  title: 'Rollcall: at night',
  from: 'now-1h',
  panels: [
    table({
      title: 'Alarms now',
      says: 'Each has a section in docs/operations/runbook.md. pending: true, but not yet for long enough.',
      queries: [['ALERTS{alertname=~"Rollcall.*", severity!="watchdog"}', '']],
      hidesValue: true,
      width: 24,
      height: 6,
    }),
    heading('1. Which callers are failing?'),
    graph({
      title: 'Requests that fail, by caller and service',
      says: 'A second, as callers with `rollcall/metrics` count them.',
      queries: [
        [
          `sum by (instance, service) (rate(${FAILING}[$__rate_interval])) > 0`,
          '{{instance}} → {{service}}',
        ],
      ],
      unit: 'reqps',
    }),
    outdatedCallers({
      title: 'Callers without the newest list, by member',
      queries: [
        ['rollcall_callers{cluster=~"$cluster", state!="current"} > 0', '{{instance}} {{state}}'],
      ],
    }),
    ...callPanels,
    heading('2. What would the next loss do?'),
    now({
      title: 'If one more member is lost',
      says: 'By the members that vote and are connected now.',
      queries: [['clamp_max(min(rollcall:failure_tolerance{cluster=~"$cluster"}), 1)', '']],
      levels: thresholds(['red'], ['orange', 0], ['green', 1]),
      words: {
        '-1': 'There is no majority already',
        0: 'Nobody can join or leave any more',
        1: 'Half a second without changes',
      },
      width: 12,
    }),
    graph({
      title: 'Members that answer',
      says: 'As Prometheus reaches them. One that hangs does not answer either.',
      queries: [['up{job="rollcall", cluster=~"$cluster"}', '{{instance}}']],
      height: 5,
      max: 1,
    }),
    heading('3. What changed in the last quarter of an hour?'),
    graph({
      title: 'Instances, against a quarter of an hour before',
      says: 'Below 0: fewer than then.',
      queries: [
        [
          'rollcall:service_up{cluster=~"$cluster"} - rollcall:service_up offset 15m != 0',
          '{{service}}',
        ],
      ],
      min: undefined,
    }),
    graph({
      title: 'Elections, and versions that run',
      says: 'A step of the term is an election. More than one version: an upgrade is under way.',
      queries: [
        [
          'max by (cluster) (delta(rollcall_raft_term{cluster=~"$cluster"}[15m]))',
          'elections in 15 minutes',
        ],
        ['count(count by (version) (rollcall_build_info{cluster=~"$cluster"}))', 'versions'],
      ],
    }),
    heading('4. What do the lost instances have in common?'),
    departures({
      title: 'Who left, by service and reason',
      says: 'SUSPECT: timed out, and served because too few instances are healthy; look at the network, the zone or the machine. closed in the mass: somebody stopped them.',
    }),
    text({ title: 'What they share', markdown: TOGETHER }),
    heading('5. What is the safe next step, and its way back?'),
    text({ title: 'Steps that can be taken back', markdown: STEPS, width: 24 }),
  ],
};
