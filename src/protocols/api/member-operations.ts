/**
 * API operations that a member answers from local information, even if its replicated state is
 * stale: status, connected clients, machine diagnostics and recent events. Membership changes are
 * forwarded from here to the leader.
 */

import type * as wire from '../../common/gen/index.js';
import type { Verb } from '../../common/model/access.js';
import type { BulkChangeEvent, ClusterEvent } from '../../common/model/cluster-events.js';
import type { MemberDiagnostics } from '../../common/model/diagnostics.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX, TEXT_BYTES_MAX } from '../../common/model/limits.js';
import { MEMBER_ACTIONS, type MembershipRequest } from '../../common/model/membership.js';
import { HIDDEN_COUNTS, resolveNamespaceRoot } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import { toWireMs } from '../../common/rpc/proto-conversions.js';
import type { MemberApi, MemberDiagnosticsProvider } from '../../server/member/member-api.js';
import { countActiveRequests, getCallStats } from './call-stats.js';
import { type CLUSTER_OPERATIONS, UTF8_BYTES_PER_CHAR_MAX } from './cluster-operations.js';
import { LARGEST_NODES_MAX } from './limits.js';
import type { Principal, RequestContext } from './member-fanout.js';
import { createMemberNameLookup } from './operation.js';
import type { ProtocolContext, ProtocolTlsConfig } from './protocol-adapter.js';

export interface MemberContext {
  readonly service: MemberApi;
  readonly deps: { wallMs(): number };
  readonly listenerPorts: ProtocolContext['api']['listenerPorts'];
  readonly tls?: ProtocolTlsConfig | undefined;
  readonly diagnostics?: ProtocolContext['diagnostics'];
}

type HandlerResult<Response> = Outgoing<Response> | RollcallError;

export interface MemberOperation<Message = never, Response = unknown> {
  readonly requires: RequiredPermission;
  readonly handle: (
    message: Message,
    member: MemberContext,
    requestContext: RequestContext,
  ) => HandlerResult<Response> | Promise<HandlerResult<Response>>;
}

/**
 * The permission that an operation requires: any role at all, or the given verb on the whole
 * cluster.
 */
export type RequiredPermission = 'anyRole' | Verb;

const CLUSTER_SCOPE_REASON =
  'this request concerns the whole cluster: send it in the default namespace (`--namespace default`)';

/**
 * Returns a DENIED error if the principal lacks the required permission, or undefined if it is
 * allowed.
 */
export function checkPermission(
  requiredPermission: RequiredPermission,
  principal: Principal,
  { access }: Pick<MemberApi, 'access'>,
): RollcallError | undefined {
  const root = resolveNamespaceRoot(principal);
  if (requiredPermission === 'anyRole')
    return toDeniedError(access.checkNamespaceAccess(principal.identities, root));
  // Only the default namespace may use these operations, because their responses cover all
  // namespaces.
  return toDeniedError(
    root === ROOT
      ? access.checkAccess(principal.identities, requiredPermission, ROOT)
      : CLUSTER_SCOPE_REASON,
  );
}

/**
 * Like `checkPermission`, but calls `onDecision` exactly once. Before denying, it waits until this
 * member's RBAC state is current, because a role or namespace may just have been created through
 * another member.
 */
export function authorize(
  requiredPermission: RequiredPermission,
  principal: Principal,
  service: Pick<MemberApi, 'access'>,
  onDecision: (error: RollcallError | undefined) => void,
): void {
  if (checkPermission(requiredPermission, principal, service) === undefined)
    return onDecision(undefined);
  service.access.whenRulesCurrent(() =>
    onDecision(checkPermission(requiredPermission, principal, service)),
  );
}

function toDeniedError(reason: string | undefined): RollcallError | undefined {
  return reason === undefined ? undefined : new RollcallError('DENIED', `not permitted: ${reason}`);
}

type MemberOperations<Methods> = {
  readonly [Name in keyof Methods]: Methods[Name] extends Method<infer Message, infer Response>
    ? MemberOperation<Message, Response>
    : never;
};

export const MEMBER_OPERATIONS: MemberOperations<
  Omit<wire.Services['Cluster'], keyof typeof CLUSTER_OPERATIONS | 'ForwardToMember' | 'Backup'>
> = {
  Status: { requires: 'anyRole', handle: getStatus },
  Members: {
    requires: 'anyRole',
    handle: (_, { service }) => {
      const members = service.members().map((member) => {
        const { status, reachable, silentMs, configuredAddress, isVoter: voter } = member;
        const role = reachable || status.role === 'fenced' ? status.role : 'unreachable';
        const unreachableMs = reachable
          ? 0
          : Math.round(Math.min(silentMs, service.status().uptimeMs));
        const address = status.clientAddress;
        return { address, configuredAddress, voter, unreachableMs, ...status, role };
      });
      return { members };
    },
  },
  Events: { requires: 'operate', handle: recentEvents },
  Subscribers: {
    requires: 'operate',
    handle: ({ service, limit: requestedLimit }, { service: member }) => {
      const limit = Math.min(requestedLimit || PAGE_NODES_MAX, PAGE_NODES_MAX);
      const page = member.subscribers({ service, limit });
      const { current, behind, stale } = page.counts;
      const subscribers = page.subscribers.map((subscriber) => ({
        ...subscriber,
        behindMs: Math.round(subscriber.behindMs),
      }));
      return {
        member: member.status().self.name,
        subscribers,
        current,
        behind,
        stale,
        traffic: page.traffic,
      };
    },
  },
  Traffic: { requires: 'anyRole', handle: getCallStats },
  ActiveRequests: { requires: 'anyRole', handle: countActiveRequests },
  SlowRequests: {
    requires: 'operate',
    handle: ({ since }, member) => {
      const { name } = member.service.status().self;
      return withDiagnostics(member, (diagnostics) => {
        return { member: name, requests: diagnostics.slowRequests(since) };
      });
    },
  },
  LargestNodes: {
    requires: 'operate',
    handle: ({ count }, member) =>
      withDiagnostics(member, (diagnostics) =>
        diagnostics.largestNodes(Math.min(count || LARGEST_NODES_DEFAULT, LARGEST_NODES_MAX)),
      ),
  },
  Diagnose: {
    requires: 'operate',
    handle: (_, member) =>
      withDiagnostics(member, async (diagnostics) =>
        toDiagnoseResponse(await diagnostics.diagnose()),
      ),
  },
  ChangeMember: { requires: 'operate', handle: changeMember },
};

const LARGEST_NODES_DEFAULT = 10;
const EXPIRING_TOKENS_MAX = 20;

function withDiagnostics<Result>(
  { diagnostics }: MemberContext,
  query: (diagnostics: MemberDiagnosticsProvider) => Result,
): Result | RollcallError {
  return diagnostics === undefined
    ? new RollcallError(
        'UNIMPLEMENTED',
        'diagnostics are not available on a member that is embedded in another program',
      )
    : query(diagnostics);
}

function getStatus(
  _: wire.StatusRequest,
  { service, listenerPorts, tls, deps, diagnostics }: MemberContext,
  { principal }: RequestContext,
): Outgoing<wire.StatusResponse> {
  const isDefaultNamespace = resolveNamespaceRoot(principal) === ROOT;
  const status = { ...service.status(), ...(isDefaultNamespace ? {} : HIDDEN_COUNTS) };
  const { self } = status;
  const isOperator =
    status.accessMode !== 'enforce' || service.access.isOperator(principal.identities);
  const workStats = isDefaultNamespace && isOperator ? diagnostics?.load : undefined;
  const { requests = 0, longestMs = 0, cpuMs = 0 } = workStats ?? {};
  const tokens = service.access.expiringTokens(
    principal.identities,
    resolveNamespaceRoot(principal),
    deps.wallMs(),
  );
  return {
    // Spread the status objects, because many of their fields have the same names in the response
    // message.
    ...status,
    ...self,
    clusterId: status.clusterEpoch.clusterId,
    generation: status.clusterEpoch.generation,
    memberId: self.id,
    leader: status.leader ?? '',
    uptimeMs: Math.round(status.uptimeMs),
    confirmationAgeMs: toWireMs(status.confirmationAgeMs),
    diskFreeBytes: status.diskFreeBytes ?? 0,
    certificateExpiresAt: tls?.source.current.expiresAt ?? 0,
    expiringTokens: tokens
      .slice(0, EXPIRING_TOKENS_MAX)
      .map(({ identity, expiresAt }) => ({ name: identity.slice('token:'.length), expiresAt })),
    expiringTokenCount: tokens.length,
    storage: isDefaultNamespace ? status.storage : undefined,
    xdsPort: listenerPorts.xds ?? 0,
    corrupt: status.isCorrupt,
    clusterVersion: service.clusterVersion,
    autoUpgrade: status.isAutoUpgraded,
    time: Math.floor(deps.wallMs()),
    requests,
    longestRequestMs: longestMs,
    cpuMs: Math.round(cpuMs),
  };
}

function toDiagnoseResponse(report: MemberDiagnostics): Outgoing<wire.DiagnoseResponse> {
  const { files, memory, load, disk, peerProbes, ...textFields } = report;
  return {
    ...textFields,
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
    overloadedMs: load.overloadedMs,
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
const EVENT_OVERHEAD_BYTES = 64;

function recentEvents(
  { since: from, instance, find }: wire.EventsRequest,
  { service, diagnostics }: MemberContext,
): Outgoing<wire.EventsResponse> {
  const { since, events } = service.timeline(from, instance, find);
  const warnings = instance === '' ? (diagnostics?.warnings(from) ?? []) : [];
  const lines = warnings.map((line) => ({ type: 'log', ...line }) as const);
  const mergedEvents = [...events, ...lines].sort((a, b) => a.time - b.time);
  const getMemberName = createMemberNameLookup(service);
  const messages = takeNewestThatFit(mergedEvents).map((event) =>
    toEventMessage(event, getMemberName),
  );
  return { member: service.status().self.name, since, events: messages };
}

/** Returns the newest events that fit within the size limit of one response. */
function takeNewestThatFit(events: readonly ClusterEvent[]): readonly ClusterEvent[] {
  let bytes = 0;
  const lastExcludedIndex = events.findLastIndex((event) => {
    bytes += estimateEventSize(event);
    return bytes > PAGE_BYTES_MAX;
  });
  return events.slice(lastExcludedIndex + 1);
}

function estimateEventSize(event: ClusterEvent): number {
  if (event.type === 'log')
    return EVENT_OVERHEAD_BYTES + UTF8_BYTES_PER_CHAR_MAX * event.text.length;
  if (event.type === 'leader')
    return EVENT_OVERHEAD_BYTES + UTF8_BYTES_PER_CHAR_MAX * event.leader.length;
  if (event.type === 'primary')
    return EVENT_OVERHEAD_BYTES + UTF8_BYTES_PER_CHAR_MAX * (event.service + event.id).length;
  if (event.type === 'region')
    return EVENT_OVERHEAD_BYTES + UTF8_BYTES_PER_CHAR_MAX * (event.service + event.region).length;
  if (event.type === 'health') {
    const text = event.service + event.id + event.check + event.output;
    return EVENT_OVERHEAD_BYTES + UTF8_BYTES_PER_CHAR_MAX * text.length;
  }
  const strings = [
    ...event.names,
    ...(event.matches ?? []),
    ...event.commonAttributes.map(({ value }) => value),
  ];
  const characters = strings.reduce((sum, { length }) => sum + length, 0);
  return (
    EVENT_OVERHEAD_BYTES * (1 + event.commonAttributes.length) +
    UTF8_BYTES_PER_CHAR_MAX * characters
  );
}

function toEventMessage(
  event: ClusterEvent,
  getMemberName: (member: string) => string,
): Outgoing<wire.ClusterEvent> {
  const { time } = event;
  if (event.type === 'log') {
    const { level, event: name, text } = event;
    return { time, log: { level, event: name, text } };
  }
  if (event.type === 'health') return { time, health: event };
  if (event.type === 'region') return { time, region: event };
  if (event.type === 'primary') return { time, primary: event };
  if (event.type !== 'leader')
    return { time, bulkChange: toBulkChangeMessage(event, getMemberName) };
  const { term, leader, leaderlessMs } = event;
  return { time, leader: { term, leader, leaderlessMs } };
}

function toBulkChangeMessage(
  { type: kind, commonAttributes, isPartial: partial, ...rest }: BulkChangeEvent,
  getMemberName: (member: string) => string,
): Outgoing<wire.BulkChangeEvent> {
  const { until, revision, count, names, matches = [], sample } = rest;
  const namedAttributes = commonAttributes.map((attribute) => {
    return attribute.name === 'member'
      ? { ...attribute, value: getMemberName(attribute.value) }
      : attribute;
  });
  return {
    kind,
    until,
    revision,
    count,
    names,
    matches,
    sample,
    commonAttributes: namedAttributes,
    partial,
  };
}

function changeMember(
  message: wire.ChangeMemberRequest,
  { service }: MemberContext,
  { principal, timeoutMs }: RequestContext,
): HandlerResult<wire.ChangeMemberResponse> | Promise<HandlerResult<wire.ChangeMemberResponse>> {
  const request = toMembershipRequest(
    message,
    service.access.formatActor(message.actor, principal.identities),
  );
  if (request instanceof RollcallError) return request;
  return new Promise((resolve) => {
    service.changeMembers(request, timeoutMs, ({ code, text, revision }) => {
      const outcome = code === 'TIMEOUT' ? 'unknown' : 'not-applied';
      resolve(code === undefined ? { text, revision } : new RollcallError(code, text, { outcome }));
    });
  });
}

function toMembershipRequest(
  message: wire.ChangeMemberRequest,
  actor: string,
): MembershipRequest | RollcallError {
  const { action: requestedAction, name, dryRun, reason, voters, auto } = message;
  if ([actor, reason].some((text) => Buffer.byteLength(text) > TEXT_BYTES_MAX))
    return new RollcallError(
      'TOO_LARGE',
      `actor and reason must be at most ${TEXT_BYTES_MAX} bytes each`,
    );
  const commonFields = { isDryRun: dryRun, by: { actor, reason } };
  if (requestedAction === 'voters')
    return { action: requestedAction, count: voters, ...commonFields };
  if (requestedAction === 'upgrade')
    return { action: requestedAction, isAuto: auto, ...commonFields };
  const action = MEMBER_ACTIONS.find((item) => item === requestedAction);
  if (action !== undefined) return { action, name, ...commonFields };
  const validActions = [...MEMBER_ACTIONS, 'voters', 'upgrade'].join(', ');
  return invalidArgument(`action must be one of ${validActions}, not "${requestedAction}"`);
}
