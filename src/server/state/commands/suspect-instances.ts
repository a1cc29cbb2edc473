/**
 * Applies the commands that manage suspects: instances that timed out but may still be alive
 * (`state/suspect-instances.ts`). A suspect can be listed (shown in the catalog), unlisted (tracked but not
 * shown) or removed.
 */

import { quotaKey } from '../../../common/admission/fair-share.js';
import type { SuspectRow } from '../../../common/codec/auxiliary-table-rows.js';
import { getSuspectTimeoutMs } from '../../../common/codec/balancing-fields.js';
import {
  decodeInstance,
  isInstancePath,
  isServicePath,
  markAsSuspect,
  markAsUnreclaimed,
  servicePath,
} from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import type { DropSuspects, ExpireSession, UpdateSuspect } from '../../../common/model/command.js';
import type {
  DoneOutcome,
  RejectedOutcome,
  RemovedOutcome,
} from '../../../common/model/command-outcome.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { findCheck } from '../../../common/model/extension-changes.js';
import { asRevision, asSessionId } from '../../../common/model/id-types.js';
import { isHealthy } from '../../../common/model/instance.js';
import type { InstanceExtension } from '../../../common/model/instance-extension.js';
import { extractNamespaceRoot, toNamespaceName } from '../../../common/model/namespace.js';
import { DELETE } from '../../../common/model/node.js';
import { comparePaths, parentPath } from '../../../common/model/path.js';
import { getMemoryBudget } from '../../../common/model/storage-quota.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { isBlocked } from '../instance-overrides.js';
import { isSameData } from '../node-row-allocator.js';
import { isInstance, type NodeRecord } from '../node-table.js';
import { createPlaceholderSession, endSessionKeepingInstances } from '../placeholder-sessions.js';
import { checkSubtreeQuota } from '../quota-checks.js';
import { canKeepInstance, getTokenCheckTime, hasInvalidToken } from '../rbac/revocation.js';
import type { SessionRecord } from '../sessions.js';
import type { TreeState } from '../state-tables.js';
import { addressKey, isListed } from '../suspect-instances.js';

/**
 * Ends a session that timed out. Its service instances are tracked as suspects, because they may
 * still be alive. All its other ephemeral nodes are deleted.
 */
export function timeOutSession(
  session: SessionRecord,
  body: ExpireSession,
  context: ApplyContext,
): void {
  const isRestored = session.placeholderKind === 'restore';
  const listedData = new Map<NodeRecord, Uint8Array>();
  for (const node of [...session.ephemerals].sort((a, b) => comparePaths(a.path, b.path))) {
    const timeout = { source: 'session', timeoutMs: session.timeoutMs } as const;
    const ownData = isRestored ? markAsUnreclaimed(node.data) : getOwnData(node, context.state);
    const data = beginSuspect(node, { ...timeout, data: ownData }, context);
    if (data !== undefined && body.suspects === 'listed') listedData.set(node, data);
  }
  const id = asSessionId(context.revision);
  const cause = isRestored ? 'restore' : body.cause;
  const placeholderOptions = { id, placeholderKind: 'loss', cause } as const;
  const hasPlaceholder = endSessionKeepingInstances(
    session,
    { ...placeholderOptions, getRetainedData: (node) => listedData.get(node) },
    context,
  );
  const placeholderSession = hasPlaceholder ? id : undefined;
  context.sessionChange = {
    type: 'ended',
    session: session.id,
    cause: body.cause,
    placeholderSession,
  };
}

/**
 * Replaces an instance's extension and emits one event. A check that times out makes an otherwise
 * healthy instance a suspect, whoever runs the check, until none of its checks is timed out any more
 * or a failing one times out.
 */
export function changeHealth(
  node: NodeRecord,
  extension: InstanceExtension,
  context: ApplyContext,
): void {
  const { suspects, extensions } = context.state;
  const previous = extensions.get(node.path);
  const row = suspects.get(node.path);
  const timeoutMs = getExceededTimeoutMs(extension, context.state.ownerOf(node));
  context.setExtension(node, extension);
  if (row?.source === 'probe' && timeoutMs === undefined) {
    // This write ends the suspect (`endObsoleteSuspects`).
    context.setData(node, row.data);
    return;
  }
  // A served suspect ignores the checks that timed out, which must not hide a known failure.
  if (row?.source === 'probe' && hasFailingCheckTimedOut(previous, extension)) {
    endSuspect(row, context);
    return;
  }
  const isNewSuspect = row === undefined && timeoutMs !== undefined && wasHealthy(node, previous);
  const data = isNewSuspect
    ? beginSuspect(node, { source: 'probe', timeoutMs, data: node.data }, context)
    : undefined;
  if (data === undefined) context.emit('healthChanged', node, 'client');
  else context.setData(node, data, 'loss');
}

/**
 * Prepares a client's write of an instance's data, and returns the data to store. `extension` is the
 * one that the instance has after the write. A write does not show that callers can reach the
 * endpoint, so only the checks decide whether it is a suspect, as in `changeHealth`.
 */
export function prepareInstanceWrite(
  node: NodeRecord,
  { data, extension }: { data: Uint8Array; extension: InstanceExtension | undefined },
  context: ApplyContext,
): Uint8Array {
  const { state } = context;
  const { path } = node;
  const timeoutMs = extension && getExceededTimeoutMs(extension, state.ownerOf(node));
  if (extension === undefined || timeoutMs === undefined) return data;
  const [row, previous] = [state.suspects.get(path), state.extensions.get(path)];
  if (isListed({ data }) || addressKey({ path, data }) !== addressKey(row ?? node)) return data;
  if (row === undefined) {
    if (!wasHealthy(node, previous)) return data;
    return beginSuspect(node, { source: 'probe', timeoutMs, data }, context) ?? data;
  }
  const markedData = markAsSuspect(data, row.source);
  context.setSuspect(path, undefined);
  if (markedData === undefined || hasFailingCheckTimedOut(previous, extension)) return data;
  if (!state.suspects.hasCapacity({ path, data }, getMemoryBudget(state.storage))) return data;
  context.setSuspect(path, { ...row, data });
  return isListed(node) ? markedData : data;
}

/**
 * Returns the time within which the instance is expected to report, or undefined if none of its
 * checks has timed out. The cluster does not know the interval of a check that a session runs.
 */
function getExceededTimeoutMs(
  { health, definitions }: InstanceExtension,
  session: SessionRecord | undefined,
): number | undefined {
  const check = health.checks.find(({ timedOut }) => timedOut);
  if (check === undefined) return undefined;
  const { probe, ttlMs } = definitions.get(check.id) ?? {};
  // A probe's TTL is much longer, because it allows for the failure of a member. One cycle is for
  // the probe, and one for its confirmation by a second member.
  if (probe !== undefined) return 2 * (probe.intervalMs + probe.timeoutMs);
  return ttlMs ?? session?.timeoutMs ?? 0;
}

/** Returns the data that the instance's owner wrote, without the marker of a timed-out check. */
export function getOwnData(node: NodeRecord, { suspects }: TreeState): Uint8Array {
  const row = suspects.get(node.path);
  return row?.source === 'probe' ? row.data : node.data;
}

function hasFailingCheckTimedOut(
  previous: InstanceExtension | undefined,
  { health }: InstanceExtension,
): boolean {
  return health.checks.some(({ id, timedOut }) => {
    const before = findCheck(previous, id);
    return timedOut && before?.status === 'critical' && !before.timedOut;
  });
}

/** A drain does not count, because it can end while the instance is a suspect. */
function wasHealthy({ path, data, stat }: NodeRecord, extension?: InstanceExtension): boolean {
  const instance = decodeInstance({ path, data, stat, ...(extension && { extension }) });
  return instance !== undefined && isHealthy(instance);
}

/**
 * Starts tracking a timed-out instance as a suspect, and returns its JSON with the suspect flag
 * added. Returns undefined if the instance does not qualify.
 */
function beginSuspect(
  node: NodeRecord,
  { source, timeoutMs, data }: Pick<SuspectRow, 'source' | 'timeoutMs' | 'data'>,
  context: ApplyContext,
): Uint8Array | undefined {
  const { state, revision, time } = context;
  const { path, access } = node;
  const extension = state.extensions.get(path);
  const { identities = [] } = extension?.owner ?? state.ownerOf(node) ?? {};
  // The node of an instance whose probe timed out stays, and so does its extension.
  const saved = { path, data, ...(source === 'session' && extension && { extension }) };
  if (!isInstance(node) || !state.suspects.hasCapacity(saved, getMemoryBudget(state.storage)))
    return undefined;
  if (getSuspectTimeoutMs(decodeServiceNode(node.parent!.data).fields) === 0) return undefined;
  const claimRevision = asRevision(Math.max(node.createRevision, node.stat.incarnation));
  // A session keeps its instances when it attaches again with the successor of a leaked token.
  const authenticated = asRevision(Math.max(claimRevision, state.ownerOf(node)?.lastRevision ?? 0));
  if (!isStillAuthorized({ path, identities, revision: authenticated }, context)) return undefined;
  const markedData = markAsSuspect(data, source);
  if (markedData === undefined) return undefined;
  const acl = access.entries;
  const row = { ...saved, source, revision, time, timeoutMs, claimRevision, acl, identities };
  state.suspects.add({ table: 'suspect', ...row });
  return markedData;
}

/**
 * Returns whether the instance's owner may still keep it. An instance that timed out because it
 * has lost that right must not become a suspect. `revision` is one at which the owner's token was
 * valid.
 */
function isStillAuthorized(
  { path, identities, revision }: Pick<SuspectRow, 'path' | 'identities' | 'revision'>,
  { state, time }: ApplyContext,
): boolean {
  const { rbac } = state;
  if (hasInvalidToken({ identities, revision }, rbac, getTokenCheckTime(path, state, time)))
    return false;
  return (
    rbac.mode !== 'enforce' || identities.length === 0 || canKeepInstance(path, identities, rbac)
  );
}

export function applyUpdateSuspect(
  { path, revision, action }: UpdateSuspect,
  context: ApplyContext,
): DoneOutcome {
  const row = context.state.suspects.get(path);
  if (row?.revision !== revision) return DONE;
  if (action === 'unlist') unlistSuspect(row, context);
  else if (action === 'end' || !listSuspect(row, context)) endSuspect(row, context);
  return DONE;
}

/**
 * Puts a suspect back in the catalog. Returns false if that is not allowed, for example because an
 * operator blocked it.
 */
function listSuspect(row: SuspectRow, context: ApplyContext): boolean {
  const { path, source, acl, identities } = row;
  const { nodes, overrides } = context.state;
  const node = nodes.get(path);
  const data = markAsSuspect(row.data, source);
  if (data === undefined || !isStillAuthorized(row, context)) return false;
  if (node !== undefined) {
    if (source === 'probe') context.setData(node, data, 'loss');
    return true;
  }
  const service = nodes.get(parentPath(path)!);
  if (service === undefined || service.kind === 'ephemeral') return false;
  if (isBlocked(overrides.get(path), context.time)) return false;
  if (checkSubtreeQuota(context, [path], true, data.length) !== undefined) return false;
  const id = asSessionId(context.revision);
  const namespace = toNamespaceName(extractNamespaceRoot(path));
  const { member } = context.envelope.origin;
  const owner = { member, namespace, quotaKey: quotaKey(identities), identities };
  createPlaceholderSession(owner, { id, placeholderKind: 'loss' }, context);
  const claim = { owner: id, ttlMs: 0, incarnation: context.revision, extension: row.extension };
  context.create(service, { path, data, kind: 'ephemeral', acl, ...claim }, 'loss');
  context.sessionChange = { type: 'opened', session: id, epoch: 1 };
  return true;
}

function unlistSuspect({ path, source, data }: SuspectRow, context: ApplyContext): void {
  const node = context.state.nodes.get(path);
  if (node === undefined) return;
  if (source === 'session') context.delete(node, 'loss');
  // Without the marker, the check that timed out makes the instance DOWN.
  else if (isListed(node)) context.setData(node, data, 'loss');
}

function endSuspect(row: SuspectRow, context: ApplyContext): void {
  const { nodes, extensions, suspects } = context.state;
  const managedNode = extensions.get(row.path)?.owner && nodes.get(row.path);
  // The leader's check timers follow events, and must notice that the suspect has ended.
  if (managedNode && !isListed(managedNode)) context.emit('healthChanged', managedNode, 'loss');
  else unlistSuspect(row, context);
  suspects.remove(row.path);
}

/**
 * Stops tracking the suspects that this log entry has made obsolete: those whose node or service a
 * client replaced or deleted, and those with the same address and port as a newly registered
 * instance of any namespace. It runs after every command, because plain node writes can register
 * instances too.
 */
export function endObsoleteSuspects(context: ApplyContext): void {
  const { suspects } = context.state;
  if (suspects.size === 0) return;
  // Iterate over a copy: removing a suspect appends events, which do not need to be checked.
  for (const event of [...context.events]) {
    if (event.type === 'overridden' || event.type === 'healthChanged') continue;
    if (isInstancePath(event.path)) endByInstanceEvent(event, context);
    else if (isServiceDeleted(event))
      for (const { path } of suspects.inService(event.path)) suspects.remove(path);
  }
}

function endByInstanceEvent(event: TreeEvent, context: ApplyContext): void {
  const { suspects, sessions } = context.state;
  const { type, path, stat } = event;
  const row = suspects.get(path);
  if (row?.revision === context.revision) return;
  if (type !== 'deleted' && sessions.get(stat.owner)?.placeholderKind === 'loss') return;
  if (row?.source === 'probe' && type === 'changed' && isStillSuspect(row, context)) return;
  suspects.remove(path);
  if (type === 'deleted' || event.cause === 'loss') return;
  for (const other of suspects.findByAddress(event)) endSuspect(other, context);
}

/** Returns whether a write has left the marker, or the data and a timed-out check, in the node. */
function isStillSuspect(row: SuspectRow, { state }: ApplyContext): boolean {
  const node = state.nodes.get(row.path);
  if (node === undefined) return false;
  if (isListed(node)) return true;
  const checks = state.extensions.get(row.path)?.health.checks ?? [];
  return checks.some(({ timedOut }) => timedOut) && isSameData(row.data, node.data);
}

function isServiceDeleted({ type, cause, path }: TreeEvent): boolean {
  return type === 'deleted' && cause !== 'reap' && isServicePath(path);
}

/**
 * Removes all suspects of a service: the instances that timed out or were restored from a backup,
 * and have not registered again.
 */
export function applyDropSuspects(
  body: DropSuspects,
  context: ApplyContext,
): RemovedOutcome | RejectedOutcome {
  const { state } = context;
  const path = servicePath(body.service);
  const service = state.nodes.get(path);
  const rows = state.suspects.inService(path).sort((a, b) => comparePaths(a.path, b.path));
  if (service === undefined && rows.length === 0) return rejected('NO_NODE', path);
  if (service !== undefined && !context.hasPermission(DELETE, service))
    return rejected('DENIED', path);
  const instances: NodeRecord[] = [];
  service?.children?.appendTo(instances);
  const placeholderNodes = instances.filter(
    (node) => state.ownerOf(node)?.placeholderKind !== undefined,
  );
  const removedCount = new Set([...placeholderNodes, ...rows].map((suspect) => suspect.path)).size;
  if (removedCount > 0) context.audit('deregister', body.service, body);
  for (const node of placeholderNodes) context.delete(node, 'operator');
  for (const row of rows) endSuspect(row, context);
  return { type: 'removed', nodes: removedCount };
}
