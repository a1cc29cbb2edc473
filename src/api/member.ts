/**
 * API operations that a member handles locally, however current its replicated state is: status,
 * connected clients, machine diagnostics and recent events. Membership changes are forwarded from
 * here to the leader.
 */

import type * as wire from '../gen/index.js';
import type { Verb } from '../model/access.js';
import type { BulkChangeEvent, ClusterEvent } from '../model/cluster-events.js';
import type { MemberDiagnostics } from '../model/diagnostics.js';
import { invalid, RollcallError } from '../model/errors.js';
import {
  LARGEST_NODES_MAX,
  PAGE_BYTES_MAX,
  PAGE_NODES_MAX,
  TEXT_BYTES_MAX,
} from '../model/limits.js';
import { MEMBER_ACTIONS, type MembershipRequest } from '../model/membership.js';
import { HIDDEN_COUNTS, rootFor } from '../model/namespace.js';
import { ROOT } from '../model/path.js';
import { wholeMs } from '../rpc/convert.js';
import type { Method, Outgoing } from '../rpc/message-types.js';
import type { DoorContext, DoorTls, Examining } from '../server/protocol.js';
import type { Service } from '../server/service.js';
import { callsFor } from './call-stats.js';
import { CHARACTER_BYTES, type CLUSTER } from './cluster.js';
import type { Party, Questioner } from './member-fanout.js';
import { memberNames } from './operation.js';

export interface MemberContext {
  readonly service: Service;
  readonly ports: { wallMs(): number };
  readonly tls?: DoorTls | undefined;
  readonly examiner?: DoorContext['examiner'];
}

type Told<Response> = Outgoing<Response> | RollcallError;

export interface Question<Message = never, Response = unknown> {
  readonly needs: Need;
  readonly answer: (
    message: Message,
    member: MemberContext,
    asked: Questioner,
  ) => Told<Response> | Promise<Told<Response>>;
}

/**
 * The permission that an operation requires: any role at all, or the given verb on the whole
 * cluster.
 */
export type Need = 'anyRole' | Verb;

const OF_CLUSTER =
  'this request concerns the whole cluster: send it in the default namespace (`--namespace default`)';

/**
 * Returns a DENIED error if the principal lacks the required permission, or undefined if it is
 * allowed.
 */
export function needProblem(
  needs: Need,
  party: Party,
  { access }: Pick<Service, 'access'>,
): RollcallError | undefined {
  const root = rootFor(party);
  if (needs === 'anyRole') return denied(access.strangerProblem(party.identities, root));
  // Only the default namespace may use these operations, because their responses cover all
  // namespaces.
  return denied(root === ROOT ? access.problem(party.identities, needs, ROOT) : OF_CLUSTER);
}

/**
 * Like `checkPermission`, but calls `onDecision` exactly once. Before denying, it waits until this
 * member's RBAC state is current, because a role or namespace may just have been created through
 * another member.
 */
export function whenJudged(
  needs: Need,
  party: Party,
  service: Pick<Service, 'access'>,
  judged: (problem: RollcallError | undefined) => void,
): void {
  if (needProblem(needs, party, service) === undefined) return judged(undefined);
  service.access.whenCertain(() => judged(needProblem(needs, party, service)));
}

function denied(why: string | undefined): RollcallError | undefined {
  return why === undefined ? undefined : new RollcallError('DENIED', `not permitted: ${why}`);
}

type Questions<Methods> = {
  readonly [Name in keyof Methods]: Methods[Name] extends Method<infer Message, infer Response>
    ? Question<Message, Response>
    : never;
};

export const MEMBER: Questions<
  Omit<wire.Services['Cluster'], keyof typeof CLUSTER | 'ForwardToMember' | 'Backup'>
> = {
  Status: { needs: 'anyRole', answer: statusFor },
  Members: {
    needs: 'anyRole',
    answer: (_, { service }) => ({
      members: service.members().map(({ status, reachable, configuredAddress, isVoter: voter }) => {
        const role = reachable ? status.role : 'unreachable';
        return { ...status, address: status.clientAddress, role, configuredAddress, voter };
      }),
    }),
  },
  Events: { needs: 'operate', answer: recentEvents },
  Callers: {
    needs: 'operate',
    answer: ({ service, limit: wanted }, { service: member }) => {
      const limit = Math.min(wanted || PAGE_NODES_MAX, PAGE_NODES_MAX);
      const page = member.callers({ service, limit });
      const { current, behind, stale } = page.counts;
      const callers = page.callers.map((one) => ({ ...one, behindMs: Math.round(one.behindMs) }));
      return { member: member.status().self.name, callers, current, behind, stale };
    },
  },
  Calls: { needs: 'anyRole', answer: callsFor },
  SlowRequests: {
    needs: 'operate',
    answer: ({ since }, member) => {
      const { name } = member.service.status().self;
      return examining(member, (examiner) => {
        return { member: name, requests: examiner.slowRequests(since) };
      });
    },
  },
  LargestNodes: {
    needs: 'operate',
    answer: ({ count }, member) =>
      examining(member, (examiner) =>
        examiner.largestNodes(Math.min(count || LARGEST_NODES, LARGEST_NODES_MAX)),
      ),
  },
  Diagnose: {
    needs: 'operate',
    answer: (_, member) =>
      examining(member, async (examiner) => examinationMessage(await examiner.examine())),
  },
  ChangeMember: { needs: 'operate', answer: changeMember },
};

const LARGEST_NODES = 10;
const EXPIRING_TOKENS_MAX = 20;

function examining<Found>(
  { examiner }: MemberContext,
  ask: (examiner: Examining) => Found,
): Found | RollcallError {
  return examiner === undefined
    ? new RollcallError(
        'UNIMPLEMENTED',
        'diagnostics are not available on a member that is embedded in another program',
      )
    : ask(examiner);
}

function statusFor(
  _: wire.StatusRequest,
  { service, tls, ports, examiner }: MemberContext,
  { party }: Questioner,
): Outgoing<wire.StatusResponse> {
  const isWhole = rootFor(party) === ROOT;
  const status = { ...service.status(), ...(isWhole ? {} : HIDDEN_COUNTS) };
  const { self } = status;
  const isOperator = status.accessMode !== 'enforce' || service.access.isOperator(party.identities);
  const work = isWhole && isOperator ? examiner?.work : undefined;
  const { requests = 0, longestMs = 0, cpuMs = 0 } = work ?? {};
  const tokens = service.access.expiringTokens(party.identities, rootFor(party), ports.wallMs());
  return {
    // Many fields have the same name in the response message.
    ...status,
    ...self,
    clusterId: status.history.lineage,
    generation: status.history.generation,
    memberId: self.id,
    leader: status.leader ?? '',
    uptimeMs: Math.round(status.uptimeMs),
    confirmationAgeMs: wholeMs(status.confirmationAgeMs),
    diskFreeBytes: status.diskFreeBytes ?? 0,
    certificateExpiresAt: tls?.source.current.expiresAt ?? 0,
    expiringTokens: tokens
      .slice(0, EXPIRING_TOKENS_MAX)
      .map(({ identity, expiresAt }) => ({ name: identity.slice('token:'.length), expiresAt })),
    expiringTokenCount: tokens.length,
    corrupt: status.isCorrupt,
    clusterVersion: service.clusterVersion,
    autoUpgrade: status.isAutoUpgraded,
    time: Math.floor(ports.wallMs()),
    requests,
    longestRequestMs: longestMs,
    cpuMs: Math.round(cpuMs),
  };
}

function examinationMessage(found: MemberDiagnostics): Outgoing<wire.DiagnoseResponse> {
  const { files, memory, load, disk, peerProbes, ...texts } = found;
  return {
    ...texts,
    openFiles: files.open,
    openFilesMax: files.max,
    connectionsMax: files.connectionsMax,
    residentBytes: memory.residentBytes,
    memoryBytes: memory.limitBytes,
    heapBytes: memory.heapBytes,
    heapBytesMax: memory.heapMaxBytes,
    swappedBytes: memory.swappedBytes,
    loadAverage: load.average,
    processors: load.processors,
    eventLoopLagMs: load.eventLoopLagMs,
    diskFreeBytes: disk.freeBytes,
    diskBytes: disk.totalBytes,
    writesMs: disk.writesMs,
    writeError: disk.error,
    peerProbes,
  };
}

/**
 * Estimated encoded size of the numeric fields and tags of an event, and of each common attribute.
 */
const EVENT_BYTES = 64;

function recentEvents(
  { since: from, instance }: wire.EventsRequest,
  { service, examiner }: MemberContext,
): Outgoing<wire.EventsResponse> {
  const { since, events } = service.timeline(from, instance);
  const warnings = instance === '' ? (examiner?.warnings(from) ?? []) : [];
  const lines = warnings.map((line) => ({ type: 'log', ...line }) as const);
  const all = [...events, ...lines].sort((a, b) => a.time - b.time);
  const nameOf = memberNames(service);
  const shown = newest(all).map((event) => eventMessage(event, nameOf));
  return { member: service.status().self.name, since, events: shown };
}

/** Returns the newest events that fit within the size limit of one response. */
function newest(events: readonly ClusterEvent[]): readonly ClusterEvent[] {
  let bytes = 0;
  const last = events.findLastIndex((event) => {
    bytes += sizeOf(event);
    return bytes > PAGE_BYTES_MAX;
  });
  return events.slice(last + 1);
}

function sizeOf(event: ClusterEvent): number {
  if (event.type === 'log') return EVENT_BYTES + CHARACTER_BYTES * event.text.length;
  if (event.type === 'leader') return EVENT_BYTES + CHARACTER_BYTES * event.leader.length;
  const texts = [...event.names, ...event.commonAttributes.map(({ value }) => value)];
  const characters = texts.reduce((sum, { length }) => sum + length, 0);
  return EVENT_BYTES * (1 + event.commonAttributes.length) + CHARACTER_BYTES * characters;
}

function eventMessage(
  event: ClusterEvent,
  nameOf: (member: string) => string,
): Outgoing<wire.ClusterEvent> {
  const { time } = event;
  if (event.type === 'log') {
    const { level, event: name, text } = event;
    return { time, log: { level, event: name, text } };
  }
  if (event.type !== 'leader') return { time, bulkChange: crowdMessage(event, nameOf) };
  const { term, leader, leaderlessMs } = event;
  return { time, leader: { term, leader, leaderlessMs } };
}

function crowdMessage(
  { type: movement, commonAttributes, isPartial: partial, ...same }: BulkChangeEvent,
  nameOf: (member: string) => string,
): Outgoing<wire.BulkChangeEvent> {
  const { until, revision, count, names, sample } = same;
  const named = commonAttributes.map((share) => {
    return share.name === 'member' ? { ...share, value: nameOf(share.value) } : share;
  });
  return {
    kind: movement,
    until,
    revision,
    count,
    names,
    sample,
    commonAttributes: named,
    partial,
  };
}

function changeMember(
  message: wire.ChangeMemberRequest,
  { service }: MemberContext,
  { party, timeoutMs }: Questioner,
): Told<wire.ChangeMemberResponse> | Promise<Told<wire.ChangeMemberResponse>> {
  const request = membershipRequest(message, service.access.sign(message.actor, party.identities));
  if (request instanceof RollcallError) return request;
  return new Promise((resolve) => {
    service.changeMembers(request, timeoutMs, ({ code, text, revision }) => {
      const outcome = code === 'TIMEOUT' ? 'unknown' : 'not-applied';
      resolve(code === undefined ? { text, revision } : new RollcallError(code, text, { outcome }));
    });
  });
}

function membershipRequest(
  message: wire.ChangeMemberRequest,
  actor: string,
): MembershipRequest | RollcallError {
  const { action: wanted, name, dryRun, reason, voters, auto } = message;
  if ([actor, reason].some((text) => Buffer.byteLength(text) > TEXT_BYTES_MAX))
    return new RollcallError(
      'TOO_LARGE',
      `actor and reason must be at most ${TEXT_BYTES_MAX} bytes each`,
    );
  const terms = { isDryRun: dryRun, by: { actor, reason } };
  if (wanted === 'voters') return { action: wanted, count: voters, ...terms };
  if (wanted === 'upgrade') return { action: wanted, isAuto: auto, ...terms };
  const action = MEMBER_ACTIONS.find((one) => one === wanted);
  if (action !== undefined) return { action, name, ...terms };
  const known = [...MEMBER_ACTIONS, 'voters', 'upgrade'].join(', ');
  return invalid(`action must be one of ${known}, not "${wanted}"`);
}
