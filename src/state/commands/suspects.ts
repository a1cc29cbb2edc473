/**
 * Applies the commands that create, list, unlist and remove suspects: instances that timed out but
 * may still be alive (`state/suspects.ts`).
 */

import { holderOf } from '../../admission/fair-share.js';
import { suspectTimeoutOf } from '../../codec/balancing-fields.js';
import {
  decodeSpec,
  instancePath,
  isInstancePath,
  isServicesRoot,
  servicePath,
  suspectData,
} from '../../codec/instance.js';
import type { SuspectRow } from '../../codec/record-row.js';
import { decodeSettings } from '../../codec/settings.js';
import type {
  DropSuspects,
  ExpireSession,
  ReportTimeout,
  UpdateSuspect,
} from '../../model/command.js';
import type { TreeEvent } from '../../model/event.js';
import { asRevision, asSessionId } from '../../model/ids.js';
import { namespaceOf, rootAbove } from '../../model/namespace.js';
import { DELETE } from '../../model/node.js';
import type { Done, Refused, Removed } from '../../model/outcome.js';
import { comparePaths, parentPath } from '../../model/path.js';
import { DONE, refused, type Work } from '../apply-context.js';
import { isInstance, type NodeRecord } from '../nodes.js';
import { addKeeper, endButInstances } from '../placeholder-sessions.js';
import { hasInvalidToken, mayKeep } from '../rbac/revocation.js';
import type { SessionRecord } from '../sessions.js';
import { isTakenOff } from './catalog.js';

/**
 * Ends a session that timed out. Its instances become suspects, and all its other nodes are
 * deleted.
 */
export function timeOutSession(session: SessionRecord, body: ExpireSession, work: Work): void {
  const listed = new Map<NodeRecord, Uint8Array>();
  for (const node of [...session.ephemerals].sort((a, b) => comparePaths(a.path, b.path))) {
    const timeout = { source: 'session', timeoutMs: session.timeoutMs } as const;
    const data = beginSuspect(node, timeout, work);
    if (data !== undefined && body.suspects === 'listed') listed.set(node, data);
  }
  const id = asSessionId(work.revision);
  const terms = { id, keeping: 'loss', cause: body.cause } as const;
  const isKept = endButInstances(session, { ...terms, dataOf: (node) => listed.get(node) }, work);
  const keeper = isKept ? id : undefined;
  work.change = { type: 'ended', session: session.id, cause: body.cause, keeper };
}

/**
 * Applies a probe timeout. The instance stays listed as a suspect until the leader decides whether
 * to keep serving it.
 */
export function applyReportTimeout(body: ReportTimeout, work: Work): Done | Refused {
  const path = instancePath(body.service, body.id);
  const node = work.state.nodes.get(path);
  if (node === undefined) return refused('NO_NODE', path);
  if (work.session === undefined || node.owner !== work.session.id) return refused('DENIED', path);
  const spec = decodeSpec(body.service, body.id, node.data);
  if (spec?.state !== 'UP' || spec.suspect === true) return DONE;
  // Unlisting writes this data, so it must fit before the instance becomes a suspect.
  const down = suspectData(node.data, { state: 'DOWN' });
  if (down === undefined) return DONE;
  const listed = beginSuspect(node, { source: 'probe', timeoutMs: body.timeoutMs }, work);
  work.setData(node, listed ?? down, 'loss');
  return DONE;
}

/** Returns the node's data as a listed suspect, or undefined if the node does not become one. */
function beginSuspect(
  node: NodeRecord,
  { source, timeoutMs }: Pick<SuspectRow, 'source' | 'timeoutMs'>,
  work: Work,
): Uint8Array | undefined {
  const { state, revision, time } = work;
  const { path, data, access } = node;
  const { identities } = state.ownerOf(node)!;
  if (!isInstance(node) || !state.suspects.hasRoom(node)) return undefined;
  if (suspectTimeoutOf(decodeSettings(node.parent!.data)?.fields ?? {}) === 0) return undefined;
  const claimRevision = asRevision(Math.max(node.createRevision, node.stat.incarnation));
  if (!isStillAuthorized({ path, identities, claimRevision }, work)) return undefined;
  const marked = suspectData(data, { source });
  if (marked === undefined) return undefined;
  const acl = access.entries;
  const row = { path, source, revision, time, timeoutMs, claimRevision, data, acl, identities };
  state.suspects.add({ table: 'suspect', ...row });
  return marked;
}

/**
 * Returns whether the instance's owner may still register it. An instance that timed out because
 * its token was revoked or expired must not become a suspect.
 */
function isStillAuthorized(
  { path, identities, claimRevision }: Pick<SuspectRow, 'path' | 'identities' | 'claimRevision'>,
  { state: { rights }, time }: Work,
): boolean {
  if (hasInvalidToken({ identities, revision: claimRevision }, rights, time)) return false;
  return rights.mode !== 'enforce' || identities.length === 0 || mayKeep(path, identities, rights);
}

export function applyUpdateSuspect({ path, revision, action }: UpdateSuspect, work: Work): Done {
  const row = work.state.suspects.get(path);
  if (row?.revision !== revision) return DONE;
  if (action === 'unlist') unlist(row, work);
  else if (action === 'end' || !list(row, work)) endSuspect(row, work);
  return DONE;
}

/** Lists a suspect in the catalog. Returns false if the instance may not return to it. */
function list(row: SuspectRow, work: Work): boolean {
  const { path, source, acl, identities } = row;
  const { nodes, overrides } = work.state;
  const node = nodes.get(path);
  const data = suspectData(row.data, { source });
  if (data === undefined || !isStillAuthorized(row, work)) return false;
  if (node !== undefined) {
    if (source === 'probe') work.setData(node, data, 'loss');
    return true;
  }
  const service = nodes.get(parentPath(path)!);
  if (service === undefined || service.kind === 'ephemeral') return false;
  if (isTakenOff(overrides.get(path), work.time)) return false;
  if (work.hasQuotas && work.overQuotaBy([path], data.length) !== undefined) return false;
  const id = asSessionId(work.revision);
  const namespace = namespaceOf(rootAbove(path));
  const { member } = work.envelope.origin;
  const owner = { member, namespace, holder: holderOf(identities), identities };
  addKeeper(owner, { id, keeping: 'loss' }, work);
  const claim = { owner: id, ttlMs: 0, incarnation: work.revision };
  work.create(service, { path, data, kind: 'ephemeral', acl, ...claim }, 'loss');
  work.change = { type: 'opened', session: id, epoch: 1 };
  return true;
}

function unlist({ path, source, data }: SuspectRow, work: Work): void {
  const node = work.state.nodes.get(path);
  if (node === undefined) return;
  if (source === 'session') work.delete(node, 'loss');
  else if (isListed(node)) work.setData(node, suspectData(data, { state: 'DOWN' })!, 'loss');
}

function isListed({ data }: NodeRecord): boolean {
  return decodeSpec('', '', data)?.suspect === true;
}

function endSuspect(row: SuspectRow, work: Work): void {
  unlist(row, work);
  work.state.suspects.remove(row.path);
}

/**
 * Removes the suspects that this entry has made obsolete: those whose node or service a client
 * replaced or deleted, and those with the address and port of a newly registered instance. It runs
 * after every command, because raw node writes can register instances too.
 */
export function endObsoleteSuspects(work: Work): void {
  const { suspects } = work.state;
  if (suspects.size === 0) return;
  // Iterate over a copy: removing a suspect appends events, which do not need to be checked.
  for (const event of [...work.events]) {
    if (event.type === 'overridden') continue;
    if (isInstancePath(event.path)) endByInstanceEvent(event, work);
    else if (isServiceDeleted(event))
      for (const { path } of suspects.inService(event.path)) suspects.remove(path);
  }
}

function endByInstanceEvent(event: TreeEvent, work: Work): void {
  const { suspects, sessions } = work.state;
  const { type, path, stat } = event;
  const row = suspects.get(path);
  if (row?.revision === work.revision) return;
  if (type !== 'deleted' && sessions.get(stat.owner)?.keeping === 'loss') return;
  suspects.remove(path);
  if (type === 'deleted' || event.cause === 'loss') return;
  for (const other of suspects.atAddressOf(event)) endSuspect(other, work);
}

function isServiceDeleted({ type, cause, path }: TreeEvent): boolean {
  return type === 'deleted' && cause !== 'reap' && isServicesRoot(parentPath(path));
}

/** Ends all suspects of a service, listed or not, and removes its restored instances. */
export function applyDropSuspects(body: DropSuspects, work: Work): Removed | Refused {
  const { state } = work;
  const path = servicePath(body.service);
  const service = state.nodes.get(path);
  const rows = state.suspects.inService(path).sort((a, b) => comparePaths(a.path, b.path));
  if (service === undefined && rows.length === 0) return refused('NO_NODE', path);
  if (service !== undefined && !work.may(DELETE, service)) return refused('DENIED', path);
  const instances: NodeRecord[] = [];
  service?.children?.appendTo(instances);
  const kept = instances.filter((node) => state.ownerOf(node)?.keeping !== undefined);
  const nodes = new Set([...kept, ...rows].map((suspect) => suspect.path)).size;
  if (nodes > 0) work.audit('deregister', body.service, body);
  for (const node of kept) work.delete(node, 'operator');
  for (const row of rows) endSuspect(row, work);
  return { type: 'removed', nodes };
}
