/** Grafana dashboard for an operator's daily overview of services and cluster health. */

import { callPanels, departuresPanel, outdatedSubscribersPanel } from './catalog-panels.mjs';
import { graph, heading, statPanel, thresholds } from './panels.mjs';

export const DAILY_DASHBOARD = {
  uid: 'rollcall-daily',
  title: 'Rollcall: daily overview',
  from: 'now-24h',
  panels: [
    statPanel({
      title: 'Missing instances',
      description: 'Total over all services that have an expected instance count.',
      queries: [
        [
          'sum(clamp_min(rollcall:service_expected{cluster=~"$cluster"} - rollcall:service_up, 0)) or vector(0)',
          'missing',
        ],
      ],
      levels: thresholds(['green'], ['orange', 1]),
    }),
    statPanel({
      title: 'Current failure tolerance',
      description:
        'Number of voting members that can fail before the cluster stops accepting writes.',
      queries: [['min(rollcall:failure_tolerance{cluster=~"$cluster"})', 'losses']],
      levels: thresholds(['red'], ['orange', 0], ['green', 1]),
      valueLabels: { '-1': 'No quorum' },
    }),
    statPanel({
      title: 'Subscribers with an outdated instance list',
      description: 'Clients that watch the catalog and have not received all updates.',
      queries: [
        [
          'sum(rollcall_subscribers{cluster=~"$cluster", state!="current"}) or vector(0)',
          'subscribers',
        ],
      ],
      levels: thresholds(['green'], ['orange', 1]),
    }),
    statPanel({
      title: 'Highest limit utilization',
      description: 'At 100%, a member rejects requests, loses leadership or stops.',
      queries: [['max(rollcall:limit_used{cluster=~"$cluster"})', 'used']],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.8], ['red', 1]),
    }),
    graph({
      title: '1. Services that are degraded or down',
      noValue: 'No degraded services',
      description: 'With the reason, as `rollcall status` and the web UI show it.',
      queries: [
        [
          'rollcall:service_health{cluster=~"$cluster", status!="healthy"}',
          '{{service}} {{status}}: {{reason}}',
        ],
      ],
      stacked: true,
    }),
    graph({
      title: 'Instances in state UP',
      description:
        'By service. An unplanned drop shows here even if the service has no expected instance count.',
      queries: [['rollcall:service_up{cluster=~"$cluster"}', '{{service}}']],
    }),
    departuresPanel({
      title: '2. Departed instances by reason',
      description:
        'closed: deregistered gracefully. disconnected, expired: lost without deregistering. SUSPECT: timed out, but served as a last resort. `rollcall why web` lists the instances.',
    }),
    graph({
      title: '3. Failure tolerance',
      description:
        'At 0, the next member failure stops all writes. Below 0, the cluster has no quorum.',
      queries: [['rollcall:failure_tolerance{cluster=~"$cluster"}', '{{cluster}}']],
      min: -1,
    }),
    outdatedSubscribersPanel({
      title: '4. Subscribers with an outdated instance list',
      queries: [
        [
          'sum by (state) (rollcall_subscribers{cluster=~"$cluster", state!="current"})',
          '{{state}}',
        ],
      ],
    }),
    graph({
      title: '5. Limit utilization',
      description: 'For each limit, the highest utilization among all members.',
      queries: [['max by (limit) (rollcall:limit_used{cluster=~"$cluster"})', '{{limit}}']],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.8]),
      max: 1,
    }),
    ...callPanels,
    graph({
      title: 'Rollouts in progress',
      noValue: 'No rollouts',
      description: 'A held rollout needs attention. `rollcall status` gives the reason.',
      queries: [['rollcall:rollout{cluster=~"$cluster"}', '{{service}} {{version}}: {{phase}}']],
      stacked: true,
    }),
    heading('Agents'),
    graph({
      title: 'Agents that are down',
      description: 'Except those that have left, and drained hosts. `rollcall hosts` names them.',
      queries: [['rollcall:agent_problems{cluster=~"$cluster", reason="down"}', '{{cluster}}']],
    }),
    graph({
      title: 'Agents with a problem, by reason',
      description: '`rollcall hosts` and the /readyz of each agent say what to do.',
      queries: [['rollcall:agent_problems{cluster=~"$cluster", reason!="down"}', '{{reason}}']],
    }),
  ],
};
