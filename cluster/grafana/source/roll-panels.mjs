/** Panels of the roll that are on the dashboards for day and night. */
import { graph, thresholds } from './panels.mjs';

const LEFT = 'rollcall_departures_total{cluster=~"$cluster"}';
/** Prometheus takes a count that was not there before for no increase: the first who left a service would show nowhere. */
const FIRST = `(${LEFT} unless ${LEFT} offset $__rate_interval)`;

/**
 * Members count the same departures: the highest count is taken, not the sum. The suspects that
 * are being served are shown beside them.
 */
export const departures = (panel) =>
  graph({
    ...panel,
    queries: [
      [
        `sum by (service, reason) (max by (cluster, service, reason) (${FIRST} or increase(${LEFT}[$__rate_interval]))) > 0`,
        '{{service}} {{reason}}',
      ],
      ['rollcall:service_suspect{cluster=~"$cluster"}', '{{service}} SUSPECT'],
    ],
    bars: true,
    stacked: true,
  });

/** Each caller tells one member how its calls went: here the sum is right. */
export const callPanels = [
  graph({
    title: 'Calls that fail',
    says: 'Share of the calls to a service, as its callers see them. `rollcall calls web` has them by instance.',
    queries: [['rollcall:service_failing{cluster=~"$cluster"} > 0', '{{service}}']],
    unit: 'percentunit',
    levels: thresholds(['green'], ['red', 0.05]),
  }),
  graph({
    title: 'What one call in a hundred takes, or more',
    says: 'By service, as its callers see it.',
    queries: [['rollcall:service_p99_seconds{cluster=~"$cluster"}', '{{service}}']],
    unit: 's',
  }),
];

export const outdatedCallers = (panel) =>
  graph({
    ...panel,
    says: 'behind: they do not keep up. stale: their member has no majority behind it.',
    stacked: true,
  });
