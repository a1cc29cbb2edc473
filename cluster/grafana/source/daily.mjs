/** Grafana dashboard for an operator's daily overview of services and cluster health. */
import { graph, now, thresholds } from './panels.mjs';
import { callPanels, departures, outdatedCallers } from './roll-panels.mjs';

export const DAILY = {
  uid: 'rollcall-daily',
  title: 'Rollcall: every day',
  from: 'now-24h',
  panels: [
    now({
      title: 'Instances missing',
      says: 'Of all services for which somebody has said how many instances there are to be.',
      queries: [
        [
          'sum(clamp_min(rollcall:service_expected{cluster=~"$cluster"} - rollcall:service_up, 0)) or vector(0)',
          'missing',
        ],
      ],
      levels: thresholds(['green'], ['orange', 1]),
    }),
    now({
      title: 'Losses of members that are survived now',
      says: 'Voters that may fail before the cluster takes no changes any more.',
      queries: [['min(rollcall:failure_tolerance{cluster=~"$cluster"})', 'losses']],
      levels: thresholds(['red'], ['orange', 0], ['green', 1]),
      words: { '-1': 'No majority' },
    }),
    now({
      title: 'Callers without the newest list',
      says: 'They watch the roll, and have not been told all of it.',
      queries: [
        ['sum(rollcall_callers{cluster=~"$cluster", state!="current"}) or vector(0)', 'callers'],
      ],
      levels: thresholds(['green'], ['orange', 1]),
    }),
    now({
      title: 'Highest use of a limit',
      says: 'At 100 % a member refuses work, loses the lead or stops.',
      queries: [['max(rollcall:limit_used{cluster=~"$cluster"})', 'used']],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.8], ['red', 1]),
    }),
    graph({
      title: '1. Services that are degraded or down',
      says: 'With the reason, as `rollcall status` and the web UI show it.',
      queries: [
        [
          'rollcall:service_health{cluster=~"$cluster", status!="healthy"}',
          '{{service}} {{status}}: {{reason}}',
        ],
      ],
      stacked: true,
    }),
    graph({
      title: 'Instances that are UP',
      says: 'By service. A step down that nobody planned shows here, whether a number was expected or not.',
      queries: [['rollcall:service_up{cluster=~"$cluster"}', '{{service}}']],
    }),
    departures({
      title: '2. Who left, and why',
      says: 'closed: by themselves. disconnected, expired: without a word. SUSPECT: timed out, and served as a last resort. `rollcall why web` names them.',
    }),
    graph({
      title: '3. Losses of members that are survived',
      says: '0: the next one stops all changes. Below 0: there are none now.',
      queries: [['rollcall:failure_tolerance{cluster=~"$cluster"}', '{{cluster}}']],
      min: -1,
    }),
    outdatedCallers({
      title: '4. Callers without the newest list',
      queries: [
        ['sum by (state) (rollcall_callers{cluster=~"$cluster", state!="current"})', '{{state}}'],
      ],
    }),
    graph({
      title: '5. Load against the limits',
      says: 'Of the member that uses most of each.',
      queries: [['max by (limit) (rollcall:limit_used{cluster=~"$cluster"})', '{{limit}}']],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.8]),
      max: 1,
    }),
    ...callPanels,
  ],
};
