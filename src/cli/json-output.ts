/**
 * The objects that `-o json` prints, with exactly these fields in this order. Scripts depend on
 * them, so fields may be added but never renamed or removed.
 */

import type * as api from '../client/index.js';
import {
  describeEvent,
  getEventKind,
  type TimelineEvent,
} from '../common/format/cluster-events.js';
import { getHostName } from '../common/model/hosts.js';
import { pickRegistrationFields } from '../common/model/instance.js';
import type { NodeStat } from '../common/model/node.js';
import { getLinkState, getUnconfirmedMs } from '../common/model/regions.js';

const MEMBER_FIELDS = [
  'id',
  'name',
  'address',
  'role',
  'term',
  'commitIndex',
  'appliedIndex',
  'pid',
  'disk',
  'voter',
  'peerAuth',
] as const;
type MemberJson = Pick<api.MemberSummary, (typeof MEMBER_FIELDS)[number]>;

export const toMemberJson = (member: MemberJson): MemberJson => pick(member, ...MEMBER_FIELDS);

export type InstanceJson = ReturnType<typeof toInstanceJson>;

/**
 * Converts an instance for JSON output. Any field added to `model/instance.ts` later is appended
 * automatically. The base path is omitted because the URL contains it.
 */
export function toInstanceJson(instance: api.Instance) {
  const { id, sequence, port, url, revision, suspect } = instance;
  const {
    address,
    protocol,
    weight,
    zone,
    host: _,
    tags,
    state,
    ports,
    basePath,
    ...otherFields
  } = pickRegistrationFields(instance);
  const addressFields = { id, sequence, address, port, protocol, url };
  const json = { ...addressFields, weight, zone, tags, state, revision, ports, ...otherFields };
  return {
    ...json,
    host: getHostName(instance),
    ...(instance.region && { region: instance.region }),
    ...(suspect && { suspect }),
    ...(instance.reasons && { reasons: instance.reasons }),
    ...toHealthJson(instance),
  };
}

/** Converts an instance's checks, maintenance mode and annotations, where it has any. */
function toHealthJson({ checks, maintenance, annotations }: api.Instance) {
  const toCheckJson = (check: api.HealthCheck) => ({
    ...pick(check, 'id', 'kind', 'status', 'output'),
    timedOut: check.timedOut === true,
    connectFailed: check.connectFailed === true,
    ...(check.probers && { probers: check.probers }),
    sinceTime: toIsoTime(check.since),
  });
  return {
    ...(checks && { checks: checks.map(toCheckJson) }),
    ...(maintenance && { maintenance }),
    ...(annotations && { annotations }),
  };
}

/**
 * Converts a watch event for JSON output. Returns undefined for the joins, changes and leaves that
 * the client infers after missing events, because scripts get a full snapshot in their place.
 */
export function toWatchEventJson(event: api.InstanceEvent): object | undefined {
  const { revision } = event;
  const time = new Date(event.time).toISOString();
  switch (event.type) {
    case 'snapshot': {
      const instances = event.instances.map(toInstanceJson);
      const epochField = event.clusterEpoch ? { clusterEpoch: event.clusterEpoch } : {};
      const line = { type: event.type, time, revision, instances, ...epochField };
      return event.resync ? { ...line, resync: true } : line;
    }
    case 'join':
    case 'change':
    case 'leave': {
      if (event.resync) return undefined;
      const line = { type: event.type, time, revision, instance: toInstanceJson(event.instance) };
      return event.type === 'leave' ? { ...line, reason: event.reason } : line;
    }
    default:
      return { type: event.type, time, revision };
  }
}

/** Returns an object with only the named fields, in the given order. */
export function pick<From, Name extends keyof From>(
  source: From,
  ...names: Name[]
): Pick<From, Name> {
  return Object.fromEntries(names.map((name) => [name, source[name]])) as Pick<From, Name>;
}

export function toIsoTime(time: number): string {
  return new Date(time).toISOString();
}

export function toSessionJson(session: api.SessionSummary): object {
  return {
    ...pick(session, 'id', 'label', 'member', 'timeoutMs', 'graceMs', 'nodes', 'detached'),
    openedTime: toIsoTime(session.openedAt),
    ...pick(session, 'epoch', 'lastSeq', 'lastRevision'),
  };
}

export function toOverrideJson(override: api.OverrideView): object {
  const { service, id, action, actor, reason, until, revision } = override;
  const untilTime = until === 0 ? null : toIsoTime(until);
  return { service, id, action, actor, reason, untilTime, revision };
}

/** Returns a copy of a record with its `time` as an ISO 8601 string. */
export function withIsoTime<Timed extends { readonly time: number }>(record: Timed): object {
  return { ...record, time: toIsoTime(record.time) };
}

/**
 * Converts a service summary for JSON output. `expected` is null if the service has no expected
 * instance count.
 */
export function toServiceSummaryJson(summary: api.ServiceSummary): object {
  const { service, instances, expected, since } = summary;
  return {
    service,
    instances,
    expected: expected || null,
    ...pick(summary, 'up', 'starting', 'draining', 'down', 'suspect', 'missing'),
    ...pick(summary, 'health', 'reason', 'lost', 'failedShare', 'versions'),
    sinceTime: since === 0 ? null : toIsoTime(since),
  };
}

export function toStatJson(stat: NodeStat): object {
  return {
    ...pick(stat, 'kind', 'version', 'dataLength', 'childCount'),
    ...pick(stat, 'createRevision', 'modifyRevision', 'childrenRevision'),
    createTime: stat.createTime === 0 ? null : toIsoTime(stat.createTime),
    modifyTime: stat.modifyTime === 0 ? null : toIsoTime(stat.modifyTime),
    ...pick(stat, 'createCount', 'aclVersion', 'owner', 'ttlMs'),
  };
}

/**
 * Converts an event for `rollcall events -o json`: `time`, `type`, `text`, and the fields specific
 * to its type.
 */
export function toEventJson(event: TimelineEvent): object {
  const commonFields = {
    time: toIsoTime(event.time),
    type: getEventKind(event),
    text: describeEvent(event),
  };
  return { ...commonFields, ...getEventDetails(event) };
}

function getEventDetails(event: TimelineEvent): object {
  if (event.type === 'start') return { member: event.member };
  if (event.type === 'audit') return withIsoTime(event.entry);
  if (event.type === 'log') {
    const { members, event: name, count, until } = event;
    return { members, event: name, count, until: toIsoTime(until) };
  }
  if (event.type === 'region') return pick(event, 'revision', 'region', 'service', 'change');
  if (event.type === 'primary') return pick(event, 'revision', 'service', 'id', 'status');
  if (event.type === 'health') {
    const { id, check, firstTime } = event;
    return {
      ...pick(event, 'revision', 'count', 'service'),
      id: id || null,
      check: check || null,
      ...pick(event, 'status', 'output'),
      firstTime: toIsoTime(firstTime),
    };
  }
  if (event.type === 'leader') {
    const { leader, term, leaderlessMs, members } = event;
    return { leader: leader || null, term, leaderlessMs, members };
  }
  const { until, isPartial, revision, count, names, sample, commonAttributes, survivorAttributes } =
    event;
  const bulkChangeFields = {
    revision,
    count,
    names,
    partial: isPartial,
    sample,
    commonAttributes,
    survivorAttributes,
  };
  return { until: toIsoTime(until), ...bulkChangeFields };
}

export function toRegionsJson({ local, links, time }: api.Regions): object {
  const toImportJson = (row: api.ServiceImport) => ({
    ...pick(row, 'service', 'state', 'error', 'copies'),
    ageMs: getUnconfirmedMs([row], time) ?? 0,
    failedOverTime: row.selectedSince === 0 ? null : toIsoTime(row.selectedSince),
  });
  const toLinkJson = (link: api.RegionLink) => ({
    ...pick(link, 'region', 'endpoints', 'clusterId'),
    state: getLinkState(link),
    imports: link.imports.map(toImportJson),
  });
  return { local, links: links.map(toLinkJson) };
}
