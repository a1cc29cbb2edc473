/** Builds the web UI's view of one service: its instances, recent departures and subscribers. */

import { getExpectedCount } from '../../../common/codec/balancing-fields.js';
import { instancePath } from '../../../common/codec/instance.js';
import {
  describeHealthFailures,
  describeUnchecked,
  isUnchecked,
  shorten,
  summarizeHealth,
} from '../../../common/format/instance-health.js';
import { toTrafficSentences } from '../../../common/format/traffic-reasons.js';
import { RollcallError } from '../../../common/model/errors.js';
import { getHostName } from '../../../common/model/hosts.js';
import { getDisplayState, type Instance } from '../../../common/model/instance.js';
import type { InstanceRow, ServicePageView } from '../../../common/model/ui-views.js';
import { validateServiceName } from '../../api/catalog-operations.js';
import { UI_ROWS_MAX } from '../limits.js';
import { getFailingSince, getRecentCallStats, type RecentCallStats } from './call-stats.js';
import type { ViewDataSource } from './data-source.js';
import { listDepartures, listOverrides, RECENT_WINDOW_MS } from './departed-instances.js';
import { type InstanceList, isFiltered, listInstances } from './instance-list.js';
import { summarizePrimary } from './primary-view.js';
import type { Query } from './query-params.js';
import { buildRegionsPanel } from './region-views.js';
import { buildServiceGraphs } from './service-graphs.js';
import { toServiceRow } from './service-list-view.js';
import { buildSplitView } from './split-view.js';
import { buildSubscribers } from './subscribers-view.js';
import { explainUnlisted } from './unlisted-instances.js';

export async function buildServiceView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<ServicePageView, 'frame'>> {
  const { name = '' } = query;
  const validationError = validateServiceName(name);
  if (validationError !== undefined) throw validationError;
  const { service } = await source.read({ type: 'service', service: name }, 'service');
  const [serviceState, calls, allCalls, departures, overrides, subscribers] = await Promise.all([
    source.getServiceState(name),
    getRecentCallStats(source, name),
    getRecentCallStats(source),
    listDepartures(source, name, source.time - RECENT_WINDOW_MS),
    listOverrides(source, name),
    buildSubscribers(source, name, { withLinks: query.links === 'true' }),
  ]);
  const blocks = overrides.filter(({ override }) => override.action === 'block');
  const drains = overrides.filter(({ override }) => override.action === 'drain');
  if (!service.exists && departures.length === 0 && overrides.length === 0)
    throw new RollcallError('NO_NODE', `service ${name} not found`);
  const list = listInstances(serviceState.instances, query);
  const serviceCalls = allCalls.byName.get(name);
  const { policy, minimumHealthy, fields, revision, release } = service.settings;
  const split = await buildSplitView(source, name, service.settings, serviceState.instances);
  const row = toServiceRow({ ...service, name, expected: getExpectedCount(fields) });
  const failingSince = await getFailingSince(source, row.reason === 'calls_failing' ? [name] : []);
  const emptySince = service.exists ? 0 : (departures[0]?.time ?? 0);
  const since = failingSince.get(name) ?? (service.counts.since || emptySince);
  return {
    service: { ...row, since, ...(serviceCalls && { calls: serviceCalls }) },
    ...(await buildInstanceTable(source, name, list, calls)),
    ...(query.names === 'true' && {
      names: list.matches.map(({ id, url }) => ({ id, url })),
      drains,
    }),
    drainedIds: isFiltered(query) ? list.drainedIds : drains.map(({ id }) => id),
    ...(!list.isExact && { isFilterInexact: true }),
    blocks: blocks.slice(0, UI_ROWS_MAX),
    totalBlocks: blocks.length,
    callsUnreachableMembers: allCalls.unreachableMembers,
    departures,
    ...(query.graphs === 'true' && {
      graphs: await buildServiceGraphs(source, row, serviceState.instances),
    }),
    ...subscribers,
    ...(await buildRegionsPanel(source, name)),
    ...summarizePrimary(serviceState.instances),
    otherTraffic: await explainUnlisted(source, name, query),
    settings: { policy, minimumHealthy, fields, revision },
    release,
    ...(split && { split }),
  };
}

async function buildInstanceTable(
  source: ViewDataSource,
  service: string,
  { page, opened, groups, getGroupName }: InstanceList,
  { byName }: RecentCallStats,
): Promise<Pick<ServicePageView, 'instances' | 'opened' | 'groups' | 'from' | 'matching'>> {
  const instances = opened === undefined ? page.rows : [...page.rows, opened];
  const ids = instances.map(({ id }) => id);
  const queries = ids.map((id) => ({ type: 'stat', path: instancePath(service, id) }) as const);
  const [{ results }, traffic] = await Promise.all([
    source.read({ type: 'batch', queries }, 'batch'),
    source.read({ type: 'traffic', service, ids, after: '', limit: 0 }, 'traffic'),
  ]);
  const explanations = new Map(traffic.instances.map((it) => [it.id, it]));
  const rows = instances.map((instance, i): InstanceRow => {
    const result = results[i];
    const stat = result?.type === 'stat' ? result.stat : undefined;
    const { id, state, address, port, url, zone, weight, tags, override, incarnation } = instance;
    const calls = byName.get(id);
    const explanation = explanations.get(id);
    const hasTimedOut = explanation?.reasons.includes('session_timeout');
    return {
      id,
      state,
      address,
      port,
      url,
      zone,
      weight,
      tags,
      incarnation,
      group: getGroupName(instance),
      isSuspect: getDisplayState(instance) === 'SUSPECT',
      version: tags.version ?? '',
      ...(hasTimedOut && { hasTimedOut }),
      // The node of such a suspect may be one that the cluster has created again.
      joined: (hasTimedOut && instance.registeredAt) || (stat?.createTime ?? instance.registeredAt),
      session: stat?.owner ?? 0,
      host: getHostName(instance),
      ...(override && { override }),
      ...(instance.annotations?.primary && { primary: instance.annotations.primary }),
      traffic: explanation ? toTrafficSentences('It', explanation) : [],
      ...(isUnchecked(instance, stat?.owner) && { health: describeUnchecked('it') }),
      ...toHealthFields(instance),
      ...(calls && { calls }),
    };
  });
  return {
    instances: rows.slice(0, page.rows.length),
    from: page.from,
    matching: page.matching,
    ...(opened && { opened: rows.at(-1)! }),
    ...(groups && { groups }),
  };
}

/** Bounds the size of a view, which may hold thousands of failing checks. */
export const FAILURE_CHARACTERS_MAX = 300;
/** The length of the failure that the instance table shows without a click. */
const SUMMARY_CHARACTERS_MAX = 160;

function toHealthFields(instance: Instance): Pick<InstanceRow, 'health' | 'failures'> {
  const failures = describeHealthFailures(instance).map((text) =>
    shorten(text, FAILURE_CHARACTERS_MAX),
  );
  return failures.length === 0
    ? {}
    : { health: summarizeHealth(instance, SUMMARY_CHARACTERS_MAX), failures };
}
