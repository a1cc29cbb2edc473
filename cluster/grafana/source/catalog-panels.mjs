/** Service catalog panels shared by the daily and on-call dashboards. */
import { graph, thresholds } from './panels.mjs';

const DEPARTURES_SELECTOR = 'rollcall_departures_total{cluster=~"$cluster"}';
/**
 * Selects departure counters that have just appeared. `increase()` ignores the first sample of a
 * new series, so the first departure from a service would otherwise not show.
 */
const NEW_DEPARTURE_SERIES = `(${DEPARTURES_SELECTOR} unless ${DEPARTURES_SELECTOR} offset $__rate_interval)`;

/**
 * Builds the panel of departed instances, with the suspect instances that are still served. Every
 * member counts the same departures, so the query takes the maximum over members instead of the
 * sum.
 */
export const departuresPanel = (panel) =>
  graph({
    ...panel,
    queries: [
      [
        `sum by (service, reason) (max by (cluster, service, reason) (${NEW_DEPARTURE_SERIES} or increase(${DEPARTURES_SELECTOR}[$__rate_interval]))) > 0`,
        '{{service}} {{reason}}',
      ],
      ['rollcall:service_suspect{cluster=~"$cluster"}', '{{service}} SUSPECT'],
    ],
    noValue: 'No departures',
    bars: true,
    stacked: true,
  });

export const NO_CALL_REPORTS = 'Needs callers that report their calls, with the report permission';

/**
 * Panels for call error rate and latency. Each caller reports its call stats to only one member, so
 * summing over members is correct here.
 */
export const callPanels = [
  graph({
    title: 'Call error rate',
    description:
      'Fraction of the calls to a service that fail, as reported by its callers. `rollcall traffic web` breaks it down by instance.',
    queries: [['rollcall:service_failing{cluster=~"$cluster"} > 0', '{{service}}']],
    noValue: 'No failures, or no caller reports its calls',
    unit: 'percentunit',
    levels: thresholds(['green'], ['red', 0.05]),
  }),
  graph({
    title: 'Call latency (p99)',
    description: 'By service, as reported by its callers.',
    queries: [['rollcall:service_p99_seconds{cluster=~"$cluster"}', '{{service}}']],
    unit: 's',
    noValue: NO_CALL_REPORTS,
  }),
];

export const outdatedSubscribersPanel = (panel) =>
  graph({
    ...panel,
    description:
      'behind: the caller cannot keep up with updates. stale: its member has lost contact with the quorum.',
    noValue: 'No outdated subscribers',
    stacked: true,
  });
