/**
 * What `-o json` prints: exactly these fields, in this order. Scripts depend on them, so a field may
 * be added but never renamed or removed. Pure.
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

/** A field that is new in the table of `model/instance.ts` follows the others; the base path stands in the URL. */
export function instanceRow(instance: api.Instance) {
  const { id, sequence, port, url, revision, suspect } = instance;
  const { address, protocol, weight, zone, tags, state, ports, basePath, ...later } =
    statedOf(instance);
  const place = { id, sequence, address, port, protocol, url };
  const said = { ...place, weight, zone, tags, state, revision, ports, ...later };
  return suspect ? { ...said, suspect } : said;
}

/**
 * undefined: nothing to print. After a gap that is so for the differences, which the client works out
 * itself: scripts get the marked snapshot alone, so that every other line is a change of the log.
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

/** Those fields alone, in this order. */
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

/** What the cluster answers, with its time as people read it. */
export function timedRow<Answer extends { readonly time: number }>(answer: Answer): object {
  return { ...answer, time: isoTime(answer.time) };
}

/** `expected` and `up` are null where nobody has said how many there are to be. */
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

/** What `rollcall events -o json` prints of each event: `time`, `type`, `text`, and what belongs to its type. */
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
