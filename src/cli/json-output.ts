/**
 * The objects that `-o json` prints, with exactly these fields in this order. Scripts depend on
 * them, so fields may be added but never renamed or removed.
 */
import type * as api from '../client/index.js';
import { describeEvent, kindOf, type PastEvent } from '../format/cluster-events.js';
import { statedOf } from '../model/instance.js';
import type { NodeStat } from '../model/node.js';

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
type MemberRow = Pick<api.MemberSummary, (typeof MEMBER_FIELDS)[number]>;

export const memberRow = (member: MemberRow): MemberRow => pick(member, ...MEMBER_FIELDS);

export type InstanceRow = ReturnType<typeof instanceRow>;

/**
 * Converts an instance for JSON output. Any field added to `model/instance.ts` later is appended
 * automatically. The base path is omitted because the URL contains it.
 */
export function instanceRow(instance: api.Instance) {
  const { id, sequence, port, url, revision, suspect } = instance;
  const { address, protocol, weight, zone, tags, state, ports, basePath, ...later } =
    statedOf(instance);
  const place = { id, sequence, address, port, protocol, url };
  const said = { ...place, weight, zone, tags, state, revision, ports, ...later };
  return suspect ? { ...said, suspect } : said;
}

/**
 * Converts a watch event for JSON output, or returns undefined if it should not be printed. The
 * synthetic changes that the client computes during a resync are omitted. Scripts get only the
 * resync snapshot, so every other line corresponds to a change in the log.
 */
export function watchLine(event: api.InstanceEvent): object | undefined {
  const { revision } = event;
  const time = new Date(event.time).toISOString();
  switch (event.type) {
    case 'snapshot': {
      const instances = event.instances.map(instanceRow);
      const whose = event.clusterEpoch ? { clusterEpoch: event.clusterEpoch } : {};
      const line = { type: event.type, time, revision, instances, ...whose };
      return event.resync ? { ...line, resync: true } : line;
    }
    case 'join':
    case 'change':
    case 'leave': {
      if (event.resync) return undefined;
      const line = { type: event.type, time, revision, instance: instanceRow(event.instance) };
      return event.type === 'leave' ? { ...line, reason: event.reason } : line;
    }
    default:
      return { type: event.type, time, revision };
  }
}

/** Returns an object with only the named fields, in the given order. */
export function pick<From, Name extends keyof From>(
  from: From,
  ...names: Name[]
): Pick<From, Name> {
  return Object.fromEntries(names.map((name) => [name, from[name]])) as Pick<From, Name>;
}

export function isoTime(time: number): string {
  return new Date(time).toISOString();
}

export function sessionRow(session: api.SessionSummary): object {
  return {
    ...pick(session, 'id', 'label', 'member', 'timeoutMs', 'graceMs', 'nodes', 'detached'),
    openedTime: isoTime(session.openedAt),
    ...pick(session, 'epoch', 'lastSeq', 'lastRevision'),
  };
}

export function overrideRow(override: api.OverrideView): object {
  const { service, id, action, actor, reason, until, revision } = override;
  const untilTime = until === 0 ? null : isoTime(until);
  return { service, id, action, who: actor, reason, untilTime, revision };
}

/** Returns a copy of a record with its `time` as an ISO 8601 string. */
export function timedRow<Answer extends { readonly time: number }>(answer: Answer): object {
  return { ...answer, time: isoTime(answer.time) };
}

/**
 * Converts a service summary for JSON output. `expected` is null if the service has no expected
 * instance count.
 */
export function summaryRow(summary: api.ServiceSummary): object {
  const { service, instances, expected, since } = summary;
  return {
    service,
    instances,
    expected: expected || null,
    ...pick(summary, 'up', 'starting', 'draining', 'down', 'suspect', 'missing'),
    ...pick(summary, 'health', 'reason', 'lost', 'failedShare'),
    sinceTime: since === 0 ? null : isoTime(since),
  };
}

export function statRow(stat: NodeStat): object {
  return {
    ...pick(stat, 'kind', 'version', 'dataLength', 'childCount'),
    ...pick(stat, 'createRevision', 'modifyRevision', 'childrenRevision'),
    createTime: isoTime(stat.createTime),
    modifyTime: isoTime(stat.modifyTime),
    ...pick(stat, 'createCount', 'aclVersion', 'owner', 'ttlMs'),
  };
}

/**
 * Converts an event for `rollcall events -o json`: `time`, `type`, `text`, and the fields specific
 * to its type.
 */
export function eventRow(event: PastEvent): object {
  const common = { time: isoTime(event.time), type: kindOf(event), text: describeEvent(event) };
  return { ...common, ...detailsOf(event) };
}

function detailsOf(event: PastEvent): object {
  if (event.type === 'start') return { member: event.member };
  if (event.type === 'act') return timedRow(event.act);
  if (event.type === 'log') {
    const { members, event: name, count, until } = event;
    return { members, event: name, count, until: isoTime(until) };
  }
  if (event.type === 'leader') {
    const { leader, term, leaderlessMs, members } = event;
    return { leader: leader || null, term, leaderlessMs, members };
  }
  const { until, isPartial, revision, count, names, sample, commonAttributes, stayed } = event;
  const crowd = { revision, count, names, partial: isPartial, sample, commonAttributes, stayed };
  return { until: isoTime(until), ...crowd };
}
