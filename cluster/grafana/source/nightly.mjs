/**
 * Grafana dashboard for incident response, organized around five questions for the on-call
 * operator.
 */

import {
  callPanels,
  departuresPanel,
  NO_CALL_REPORTS,
  outdatedSubscribersPanel,
} from './catalog-panels.mjs';
import { graph, heading, statPanel, table, text, thresholds } from './panels.mjs';

const FAILED_CALLS = 'rollcall_service_calls_total{cluster=~"$cluster", result!="ok"}';
const FAILED_REQUESTS = 'rollcall_client_requests_total{result="error"}';

const COMMON_CAUSE_HELP = `\`rollcall events --since 15m\` groups instances that left together into one row, and shows what they
share: zone, host, member or version.

- **a zone or a host**: check that first; the cluster only reports the failure
- **a version**: check for a recent deployment of that version
- **a member**: the instances were connected to that member
- **nothing**: inspect one instance with \`rollcall why SERVICE/ID\``;

const SAFE_STEPS_HELP = `| Step | How to undo it |
|---|---|
| \`rollcall drain web/a --for 1h --reason TEXT\`: callers stop picking the instance | \`rollcall undrain web/a\`, or wait an hour |
| \`rollcall members transfer-leader r2\`: another member leads | \`rollcall members transfer-leader r1\` |
| restart a member with its existing data directory | nothing to undo |

Preview each command with \`--dry-run\`. Do not stop any member while the cluster has no quorum.`;

export const ON_CALL_DASHBOARD = {
  uid: 'rollcall-nightly',
  title: 'Rollcall: on-call',
  from: 'now-1h',
  panels: [
    table({
      title: 'Active alerts',
      description:
        'Each alert has a section in docs/operations/runbook.md. pending: the condition holds, but not yet long enough to fire.',
      queries: [['ALERTS{alertname=~"Rollcall.*", severity!="watchdog"}', '']],
      noValue: 'No alerts, or rollcall.rules.yaml is not loaded',
      hidesValue: true,
      width: 24,
      height: 6,
    }),
    heading('1. Which calls are failing?'),
    graph({
      title: 'Failed calls, by service',
      description:
        'Per second, as reported by callers to the members. `rollcall traffic web` breaks it down by instance.',
      queries: [[`sum by (service) (rate(${FAILED_CALLS}[$__rate_interval]))`, '{{service}}']],
      unit: 'reqps',
      noValue: NO_CALL_REPORTS,
    }),
    ...callPanels,
    graph({
      title: 'Failed requests, by caller and service',
      description: 'Per second, as reported by callers that use `rollcall/metrics`.',
      noValue: 'No failures, or no scrape job for callers that use rollcall/metrics',
      queries: [
        [
          `sum by (instance, service) (rate(${FAILED_REQUESTS}[$__rate_interval])) > 0`,
          '{{instance}} → {{service}}',
        ],
      ],
      unit: 'reqps',
    }),
    outdatedSubscribersPanel({
      title: 'Subscribers with an outdated instance list, by member',
      queries: [
        [
          'rollcall_subscribers{cluster=~"$cluster", state!="current"} > 0',
          '{{instance}} {{state}}',
        ],
      ],
    }),
    heading('2. What happens if another member fails?'),
    statPanel({
      title: 'If one more member fails',
      description: 'Based on the voting members that are currently connected.',
      queries: [['clamp_max(min(rollcall:failure_tolerance{cluster=~"$cluster"}), 1)', '']],
      levels: thresholds(['red'], ['orange', 0], ['green', 1]),
      valueLabels: {
        '-1': 'Quorum is already lost',
        0: 'Instances cannot register or deregister',
        1: 'Writes pause for half a second',
      },
      width: 12,
    }),
    graph({
      title: 'Reachable members',
      description: 'As seen by Prometheus. A member that hangs also counts as unreachable.',
      queries: [['up{job="rollcall", cluster=~"$cluster"}', '{{instance}}']],
      height: 5,
      max: 1,
    }),
    heading('3. What changed in the last 15 minutes?'),
    graph({
      title: 'Change in instance count over 15 minutes',
      description: 'Below 0: fewer instances than 15 minutes ago.',
      queries: [
        [
          'rollcall:service_up{cluster=~"$cluster"} - rollcall:service_up offset 15m != 0',
          '{{service}}',
        ],
      ],
      min: undefined,
      noValue: 'No change',
    }),
    graph({
      title: 'Elections and running versions',
      description:
        'Each increase of the Raft term is an election. More than one version means that an upgrade is in progress.',
      queries: [
        [
          'max by (cluster) (delta(rollcall_raft_term{cluster=~"$cluster"}[15m]))',
          'elections in 15 minutes',
        ],
        ['count(count by (version) (rollcall_build_info{cluster=~"$cluster"}))', 'versions'],
      ],
    }),
    heading('4. What do the lost instances have in common?'),
    departuresPanel({
      title: 'Departed instances, by service and reason',
      description:
        'SUSPECT: timed out, but still served because too few instances are healthy; check the network, the zone or the machine. Many closed at once: the instances were stopped deliberately.',
    }),
    text({ title: 'Common attributes', markdown: COMMON_CAUSE_HELP }),
    heading('5. What is a safe next step, and how is it undone?'),
    text({ title: 'Reversible steps', markdown: SAFE_STEPS_HELP, width: 24 }),
  ],
};
