/** Builds the web UI's view of one service: its instances, recent departures and callers. */

import { validateServiceName } from '../../../api/catalog-operations.js';
import { getExpectedCount } from '../../../codec/balancing-fields.js';
import { instancePath } from '../../../codec/instance.js';
import { getDisplayState } from '../../../format/addresses-and-ids.js';
import {
  describeHealthFailures,
  shorten,
  summarizeHealth,
} from '../../../format/instance-health.js';
import { RollcallError } from '../../../model/errors.js';
import type { Instance } from '../../../model/instance.js';
import type { Caller } from '../../../model/subscribers.js';
import type { InstanceRow, ServiceView } from '../../../model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';
import { getRecentCallStats, type RecentCallStats } from './call-stats.js';
import type { ViewDataSource } from './data-source.js';
import { listDepartures } from './departed-instances.js';
import { parseCount, type Query } from './query-params.js';
import { buildServiceGraphs } from './service-graphs.js';
import { toServiceRow } from './service-list-view.js';
import { buildSplitView } from './split-view.js';

const RECENT_WINDOW_MS = 15 * 60_000;

export async function buildServiceView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<ServiceView, 'frame'>> {
  const { name = '' } = query;
  const validationError = validateServiceName(name);
  if (validationError !== undefined) throw validationError;
  const { service } = await source.read({ type: 'service', service: name }, 'service');
  const [serviceState, calls, allCalls, departures, callers] = await Promise.all([
    source.getServiceState(name),
    getRecentCallStats(source, name),
    getRecentCallStats(source),
    listDepartures(source, name, source.time - RECENT_WINDOW_MS),
    listCallers(source, name),
  ]);
  if (!service.exists && departures.length === 0)
    throw new RollcallError('NO_NODE', `service ${name} not found`);
  const matchingInstances = serviceState.instances
    .filter((instance) => matchesQuery(instance, query))
    .sort(compareUnhealthyFirst);
  const pageOffset = parseCount(query.from);
  const page = matchingInstances.slice(pageOffset, pageOffset + UI_ROWS_MAX);
  const serviceCalls = allCalls.byName.get(name);
  const { policy, minimumHealthy, fields } = service.settings;
  const split = await buildSplitView(source, name, service.settings, serviceState.instances);
  const since = service.counts.since || (departures[0]?.time ?? 0);
  const row = toServiceRow({ ...service, name, expected: getExpectedCount(fields) });
  return {
    service: { ...row, since, ...(serviceCalls && { calls: serviceCalls }) },
    instances: await toInstanceRows(source, page, calls),
    matching: matchingInstances.length,
    callsUnreachableMembers: allCalls.unreachableMembers,
    departures,
    ...(query.graphs === 'true' && {
      graphs: await buildServiceGraphs(source, row, serviceState.instances),
    }),
    ...callers,
    settings: { policy, minimumHealthy, fields, revision: service.settingsRevision },
    ...(split && { split }),
  };
}

const STATE_RANKS = ['DOWN', 'SUSPECT', 'DRAINING', 'STARTING', 'UP'];

function compareUnhealthyFirst(a: Instance, b: Instance): number {
  const rank = (instance: Instance): number => STATE_RANKS.indexOf(getDisplayState(instance));
  return rank(a) - rank(b) || (a.id < b.id ? -1 : 1);
}

/** Returns whether an instance matches the view's filters. `tag` has the form "version=7". */
function matchesQuery(
  instance: Instance,
  { find = '', state = '', tag = '', zone = '' }: Query,
): boolean {
  const { id, address, port, tags } = instance;
  const [name = '', ...value] = tag.split('=');
  const matchesSearch = `${id} ${address}:${port}`.toLowerCase().includes(find.toLowerCase());
  return (
    matchesSearch &&
    (state === '' || getDisplayState(instance) === state.toUpperCase()) &&
    (tag === '' || tags[name] === value.join('=')) &&
    (zone === '' || instance.zone === zone)
  );
}

async function toInstanceRows(
  source: ViewDataSource,
  instances: readonly Instance[],
  { byName }: RecentCallStats,
): Promise<InstanceRow[]> {
  const queries = instances.map(({ service, id }) => {
    return { type: 'stat', path: instancePath(service, id) } as const;
  });
  const { results } = await source.read({ type: 'batch', queries }, 'batch');
  return instances.map((instance, i) => {
    const result = results[i];
    const stat = result?.type === 'stat' ? result.stat : undefined;
    const { id, state, address, port, url, zone, weight, tags, override } = instance;
    const calls = byName.get(id);
    return {
      id,
      state,
      address,
      port,
      url,
      zone,
      weight,
      tags,
      isSuspect: getDisplayState(instance) === 'SUSPECT',
      version: tags.version ?? '',
      joined: stat?.createTime ?? instance.registeredAt,
      session: stat?.owner ?? 0,
      ...(override && { override: toOverrideRow(override) }),
      ...toHealthFields(instance),
      ...(calls && { calls }),
    };
  });
}

/** Bounds the size of a view, which may hold thousands of failing checks. */
const FAILURE_CHARACTERS_MAX = 300;

function toHealthFields(instance: Instance): Pick<InstanceRow, 'health' | 'failures'> {
  const failures = describeHealthFailures(instance).map((text) =>
    shorten(text, FAILURE_CHARACTERS_MAX),
  );
  return failures.length === 0 ? {} : { health: summarizeHealth(instance), failures };
}

function toOverrideRow({ action, until, actor, reason }: NonNullable<Instance['override']>) {
  return { action, until, actor, reason };
}

const isAddress = (identity: string): boolean => identity.startsWith('ip:');

async function listCallers(
  source: ViewDataSource,
  service: string,
): Promise<Pick<ServiceView, 'callers' | 'unreachableMembers' | 'accessNotice'>> {
  const request = { service, limit: UI_ROWS_MAX };
  const localResponse = await source.queryLocalMember('Callers', request);
  if (localResponse === undefined) {
    const accessNotice = 'Callers are shown only in the default namespace, to cluster operators.';
    return { callers: [], unreachableMembers: [], accessNotice };
  }
  const { responses, unreachableMembers } = await source.queryOtherMembers('Callers', request);
  const reportedCallers = [localResponse, ...responses].flatMap(
    ({ callers }) => callers as readonly Caller[],
  );
  const isBehind = ({ state }: Caller): boolean => state !== 'current';
  const callers = reportedCallers
    .sort((a, b) => Number(isBehind(b)) - Number(isBehind(a)))
    .slice(0, UI_ROWS_MAX)
    .map((caller) => {
      const address = caller.identities.find(isAddress) ?? '';
      return {
        name: caller.name,
        protocol: caller.protocol,
        address: address.slice(3),
        isBehind: isBehind(caller),
      };
    });
  return { callers, unreachableMembers, accessNotice: '' };
}
