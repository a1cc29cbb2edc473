/** Builds the web UI's overview: current problems, when they began, and recent changes. */

import { compareHealth } from '../../../common/model/service-health.js';
import type { HealthIssue, OverviewView, ServiceRow } from '../../../common/model/ui-views.js';
import {
  findSlowServices,
  getFailingSince,
  getRecentCallStats,
  type RecentCallStats,
} from './call-stats.js';
import { describeFailureTolerance, findMemberIssues, getClusterStatus } from './cluster-view.js';
import type { ViewDataSource } from './data-source.js';
import { RECENT_WINDOW_MS } from './departed-instances.js';
import { getEventsSince, toEventRow } from './events-view.js';
import { findQueueIssues } from './queue-lookup.js';
import { findRegionIssues } from './region-views.js';
import { listAllServices, sumCounts, toHealthIssue } from './service-list-view.js';

const LINES_MAX = 50;
const MOST_FAILURES_MAX = 3;

export async function buildOverview(source: ViewDataSource): Promise<Omit<OverviewView, 'frame'>> {
  const [services, calls, clusterStatus, recentEvents] = await Promise.all([
    listAllServices(source),
    getRecentCallStats(source),
    getClusterStatus(source),
    getEventsSince(source, source.time - RECENT_WINDOW_MS),
  ]);
  const unhealthyServices = services
    .filter(({ health }) => health !== 'healthy')
    .sort(compareHealth);
  const failingServices = unhealthyServices.filter(({ reason }) => reason === 'calls_failing');
  const [failingSinceByService, slowServiceIssues] = await Promise.all([
    getFailingSince(
      source,
      failingServices.map(({ name }) => name),
    ),
    findSlowServices(source, calls),
  ]);
  const memberIssues = clusterStatus === undefined ? [] : findMemberIssues(source, clusterStatus);
  const serviceIssues = unhealthyServices
    .slice(0, LINES_MAX)
    .map((row) =>
      toHealthIssue({ ...row, since: failingSinceByService.get(row.name) ?? row.since }),
    );
  const issues = sortBySeverity(memberIssues, [
    ...serviceIssues,
    ...(await findQueueIssues(source)),
    ...slowServiceIssues,
    ...(await findRegionIssues(source)),
  ]);
  return {
    issues,
    totalIssues: issues.length + unhealthyServices.length - serviceIssues.length,
    unhealthyServices: unhealthyServices.length,
    services: services.length,
    counts: sumCounts(services),
    ...(calls.all && { calls: calls.all }),
    mostFailures: listMostFailures(services, calls),
    callsUnreachableMembers: calls.unreachableMembers,
    failureTolerance: describeFailureTolerance(clusterStatus),
    events: recentEvents.events.slice(0, LINES_MAX).map(toEventRow),
    totalEvents: recentEvents.events.length,
    accessNotice: recentEvents.hiddenNotice,
  };
}

/**
 * Returns the services with the most failed calls. A failing canary with a small traffic share
 * leaves its service healthy, so the list of problems does not name it.
 */
function listMostFailures(
  services: readonly ServiceRow[],
  { byName }: RecentCallStats,
): OverviewView['mostFailures'] {
  return services
    .flatMap(({ name }) => {
      const calls = byName.get(name);
      return calls === undefined || calls.failures === 0 ? [] : [{ name, calls }];
    })
    .sort((a, b) => b.calls.failures - a.calls.failures)
    .slice(0, MOST_FAILURES_MAX)
    .map(({ name, calls }) => ({ name, failedShare: calls.failedShare }));
}

/**
 * Orders problems by severity: a broken cluster comes first, and a cluster that is only at risk
 * comes last.
 */
function sortBySeverity(
  memberIssues: readonly HealthIssue[],
  serviceIssues: readonly HealthIssue[],
): HealthIssue[] {
  const brokenIssues = [...memberIssues, ...serviceIssues].filter(
    ({ level }) => level === 'broken',
  );
  return [
    ...brokenIssues,
    ...[...serviceIssues, ...memberIssues].filter(({ level }) => level === 'risk'),
  ];
}
