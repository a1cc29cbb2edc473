/**
 * Converts between rollcall.v1 protobuf messages and the domain types in `model`, for both client
 * and server. The functions are pure. A missing stat becomes all zeros. An enum number that is
 * unspecified, or comes from a later version, is never read as a value that a client would act on.
 */
import type * as wire from '../gen/index.js';
import { NO_CALLS } from '../lib/latency-histogram.js';
import { toAnnotations } from '../model/annotations.js';
import { type SplitReport, sumCallResults } from '../model/call-stats.js';
import type { Cause, EventBatch, EventType, TreeEvent } from '../model/event.js';
import {
  CHECK_KINDS,
  CHECK_STATUSES,
  type HealthCheck,
  type Maintenance,
  PROBER_OUTCOMES,
  type Prober,
} from '../model/health-check.js';
import { asRevision, asSessionId } from '../model/id-types.js';
import {
  INSTANCE_STATES,
  type Instance,
  type InstanceFilter,
  type InstanceState,
  toPublicInstance,
} from '../model/instance.js';
import {
  type InstanceExtension,
  toAdapterExtension,
  toClientExtension,
} from '../model/instance-extension.js';
import { parseReasons, type StatusReason } from '../model/instance-status.js';
import {
  type NodeKind,
  type NodeStat,
  NULL_DATA,
  type Override,
  type TreeNode,
} from '../model/node.js';
import type { ServiceSettings } from '../model/settings.js';
import type { Outgoing } from './message-types.js';

/** Node kinds and event types, in the order of their protobuf enum numbers, which start at 1. */
export const NODE_KINDS: readonly NodeKind[] = ['persistent', 'ephemeral', 'container', 'ttl'];
export const EVENT_TYPES: readonly EventType[] = [
  'created',
  'changed',
  'deleted',
  'overridden',
  'healthChanged',
];
const CAUSES: readonly Cause[] = [
  'client',
  'close',
  'expiry',
  'grace',
  'operator',
  'takeover',
  'reap',
  'revoke',
  'restore',
  'denied',
  'loss',
  'reclaim',
];

export function toKindEnum(kind: NodeStat['kind']): number {
  return kind === 'unknown' ? 0 : NODE_KINDS.indexOf(kind) + 1;
}

/** Returns undefined if the kind is unspecified or comes from a later version. */
export function fromKindEnum(kind: number): NodeKind | undefined {
  return NODE_KINDS[kind - 1];
}

export function toEventTypeEnum(type: EventType): number {
  return EVENT_TYPES.indexOf(type) + 1;
}

/** Returns undefined if the type is unspecified or comes from a later version. */
export function fromEventTypeEnum(type: number): EventType | undefined {
  return EVENT_TYPES[type - 1];
}

export function fromSplitTrafficMessage(row: wire.SplitTraffic): SplitReport {
  return {
    identityHash: row.identityHash,
    old: sumCallResults(row.oldVersion ?? NO_CALLS),
    new: sumCallResults(row.newVersion ?? NO_CALLS),
  };
}

export function toStatMessage(stat: NodeStat): Outgoing<wire.Stat> {
  return { ...stat, kind: toKindEnum(stat.kind) };
}

export function fromStatMessage(message: wire.Stat | undefined): NodeStat {
  return {
    createRevision: asRevision(message?.createRevision ?? 0),
    modifyRevision: asRevision(message?.modifyRevision ?? 0),
    childrenRevision: asRevision(message?.childrenRevision ?? 0),
    createTime: message?.createTime ?? 0,
    modifyTime: message?.modifyTime ?? 0,
    version: message?.version ?? 0,
    createCount: message?.createCount ?? 0,
    aclVersion: message?.aclVersion ?? 0,
    owner: asSessionId(message?.owner ?? 0),
    dataLength: message?.dataLength ?? 0,
    childCount: message?.childCount ?? 0,
    kind: fromKindEnum(message?.kind ?? 0) ?? 'unknown',
    ttlMs: message?.ttlMs ?? 0,
    ordinal: message?.ordinal ?? 0,
    sequence: message?.sequence ?? 0,
    incarnation: asRevision(message?.incarnation ?? 0),
  };
}

export function toNodeMessage(node: Pick<TreeNode, 'path' | 'data' | 'stat'>): Outgoing<wire.Node> {
  const { path, data } = node;
  return { path, data, stat: toStatMessage(node.stat), nullData: data === NULL_DATA };
}

/** Converts a node message. The node's data is a view of the received buffer, not a copy. */
export function fromNodeMessage(message: wire.Node): TreeNode {
  return {
    path: message.path,
    data: getNodeData(message),
    stat: fromStatMessage(message.stat),
  };
}

/** Converts the override and the extension of an instance in a watch event or a snapshot. */
export function fromInstanceMetadata({
  override,
  health,
  protocolData,
}: Omit<wire.SnapshotNode, 'node'>): Pick<TreeNode, 'override' | 'extension'> {
  return {
    ...(override !== undefined && { override: fromOverrideMessage(override) }),
    ...(health !== undefined && { extension: toExtension(health, protocolData) }),
  };
}

function toExtension(message: wire.InstanceHealth, data?: wire.ProtocolData): InstanceExtension {
  const annotations = toAnnotations(message.annotations);
  const health = {
    ...(annotations && { annotations }),
    checks: message.checks.map(fromCheckMessage),
    maintenance: message.maintenance.map(fromMaintenanceMessage),
    revision: asRevision(message.revision),
  };
  return data === undefined ? toClientExtension(health) : toAdapterExtension(health, data);
}

/** Converts a check. A status from a later version counts as critical, and a kind as custom. */
function fromCheckMessage(message: wire.HealthCheck): HealthCheck {
  return {
    id: message.id,
    kind: CHECK_KINDS.find((kind) => kind === message.kind) ?? 'custom',
    status: CHECK_STATUSES.find((status) => status === message.status) ?? 'critical',
    output: message.output,
    since: message.since,
    ...(message.timedOut && { timedOut: true as const }),
    ...(message.connectFailed && { connectFailed: true as const }),
    ...(message.recheckRevision !== undefined && { recheckRevision: message.recheckRevision }),
    ...(message.pending && { pending: true as const }),
    ...(message.probers.length > 0 && { probers: message.probers.map(fromProberMessage) }),
  };
}

/** The reasons that only a newer member knows come last, so that they are printed but decide nothing. */
function fromReasonNames(names: readonly string[]): readonly StatusReason[] {
  return [...new Set([...parseReasons(names), ...(names as readonly StatusReason[])])];
}

function fromProberMessage({ member, outcome }: wire.Prober): Prober {
  return { member, outcome: PROBER_OUTCOMES.find((name) => name === outcome) ?? 'unreachable' };
}

function fromMaintenanceMessage({ scope, reason }: wire.Maintenance): Maintenance {
  return { scope: scope === 'host' ? 'host' : 'instance', reason };
}

/**
 * Returns the data of a node message or of a write request, mapping the `nullData` flag to
 * `NULL_DATA`.
 */
export function getNodeData({ data, nullData }: Pick<wire.Node, 'data' | 'nullData'>): Uint8Array {
  return nullData ? NULL_DATA : data;
}

export function fromOverrideMessage(message: wire.Override): Override {
  return {
    action: message.action === 'block' ? 'block' : 'drain',
    actor: message.actor,
    reason: message.reason,
    until: message.until,
    revision: asRevision(message.revision),
    ...(message.host !== '' && { host: message.host }),
  };
}

export function toEventsMessage(batch: EventBatch): Outgoing<wire.Events> {
  return { revision: batch.revision, events: batch.events.map(toEventMessage) };
}

export function toEventMessage(
  event: TreeNode & Pick<TreeEvent, 'type' | 'cause'>,
): Outgoing<wire.Event> {
  return {
    type: toEventTypeEnum(event.type),
    node: toNodeMessage(event),
    cause: event.cause,
    override: event.override,
    health: event.extension?.health,
  };
}

/** A cause from a later version counts as a client's request. */
export function fromCauseName(name: string): Cause {
  return CAUSES.includes(name as Cause) ? (name as Cause) : 'client';
}

export function toSnapshotNodeMessage(node: TreeNode): Outgoing<wire.SnapshotNode> {
  return { node: toNodeMessage(node), override: node.override, health: node.extension?.health };
}

export function toStateEnum(state: InstanceState): number {
  return INSTANCE_STATES.indexOf(state) + 1;
}

/**
 * Converts an instance state enum number. Returns undefined if it is unspecified or comes from a
 * later version.
 */
export function fromStateEnum(state: number): InstanceState | undefined {
  return INSTANCE_STATES[state - 1];
}

export function toInstanceMessage(instance: Instance): Outgoing<wire.Instance> {
  return { ...toPublicInstance(instance), state: toStateEnum(instance.state) };
}

export function toSettingsMessage(
  settings: ServiceSettings,
  { version, revision }: { readonly version: number; readonly revision: number },
): Outgoing<wire.ServiceSettings> {
  const { policy, minimumHealthy, fields } = settings;
  return { policy, minimumHealthy, fields, version, revision };
}

export function toFilterMessage(
  filter: InstanceFilter | undefined,
): Outgoing<wire.InstanceFilter> | undefined {
  if (filter === undefined) return undefined;
  const { tags = {}, zone = '', states = [], region } = filter;
  return { tags, zone, ...(region && { region }), states: states.map(toStateEnum) };
}

export function fromInstanceMessage(message: wire.Instance): Instance {
  const { override, checks, maintenance } = message;
  // Copy the fields by name. The defaults of omitted fields exist only on the message's prototype,
  // and a spread in the middle of a literal makes V8 add each later field separately.
  const instance: { -readonly [Name in keyof Instance]: Instance[Name] } = {
    service: message.service,
    id: message.id,
    address: message.address,
    ports: { ...message.ports },
    protocol: message.protocol,
    basePath: message.basePath,
    weight: message.weight,
    zone: message.zone,
    host: message.host,
    tags: { ...message.tags },
    state: fromStateEnum(message.state) ?? 'DOWN',
    port: message.port,
    registeredAt: message.registeredAt,
    sequence: message.sequence,
    ordinal: message.ordinal,
    url: message.url,
    overridden: message.overridden,
    revision: asRevision(message.revision),
    createRevision: asRevision(message.createRevision),
    incarnation: asRevision(message.incarnation),
  };
  const annotations = toAnnotations(message.annotations);
  if (override !== undefined) instance.override = fromOverrideMessage(override);
  if (checks.length > 0) instance.checks = checks.map(fromCheckMessage);
  if (maintenance.length > 0) instance.maintenance = maintenance.map(fromMaintenanceMessage);
  if (annotations) instance.annotations = annotations;
  if (message.region) instance.region = message.region;
  if (message.reasons.length > 0) instance.reasons = fromReasonNames(message.reasons);
  if (message.suspect) instance.suspect = true;
  return instance;
}

/**
 * Converts milliseconds for a 64-bit integer field: rounds to a non-negative integer, and maps
 * Infinity to the largest safe integer.
 */
export function toWireMs(ms: number): number {
  return Number.isFinite(ms) ? Math.max(0, Math.round(ms)) : Number.MAX_SAFE_INTEGER;
}
