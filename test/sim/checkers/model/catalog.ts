/**
 * Reference model of the catalog commands, following the contract: registrations, service settings
 * and operator overrides.
 */
import { decodeHostPort } from '../../../../src/codec/instance.js';
import type {
  Deregister,
  ExpireOverride,
  Register,
  SetOverride,
  SetSettings,
  UpdateInstance,
} from '../../../../src/model/command.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { TreeNode } from '../../../../src/model/node.js';
import type { Outcome, RejectedOutcome } from '../../../../src/model/outcome.js';
import { refused, type Work } from './work.js';

const ROOT = '/services';
const NO_DATA = new Uint8Array(0);

export function register(body: Register, work: Work, believed: Outcome | undefined): Outcome {
  if (!body.isStatic && work.at.session === 0) return refused('NO_SESSION');
  const path = `${ROOT}/${body.service}/${body.id}`;
  const override = work.state.overrides.get(path);
  if (override?.action === 'deregister' && isInForce(override.until, work.at.time, believed))
    return refused('DENIED');
  const held = work.get(path);
  const owner = body.isStatic ? 0 : work.at.session;
  if (held !== undefined) return claimHeld({ ...body, owner }, held, { work, believed });
  const problem = makingProblem([ROOT, `${ROOT}/${body.service}`, path], body.data.length, work);
  if (problem !== undefined) return problem;
  makeService(body.service, NO_DATA, work);
  const kind = body.isStatic ? 'persistent' : 'ephemeral';
  const incarnation = work.at.revision;
  const stat = work.create(path, body.data, { kind, owner, ttlMs: 0, incarnation });
  return registered(path, stat, { tookOver: false, work });
}

/**
 * Returns whether an override is still in force. A rejected command carries no timestamp, so for an
 * expiring override the model then trusts the observed outcome.
 */
function isInForce(until: number, time: number, believed: Outcome | undefined): boolean {
  if (until === 0) return true;
  return believed?.type === 'refused' ? believed.code === 'DENIED' : until > time;
}

function claimHeld(
  body: Register & { readonly owner: number },
  held: TreeNode,
  { work, believed }: { readonly work: Work; readonly believed: Outcome | undefined },
): Outcome {
  const { kind, childCount } = held.stat;
  if (kind === 'container' || kind === 'ttl') return refused('NODE_EXISTS');
  if (childCount > 0) return refused('NOT_EMPTY');
  if (!body.takeover && isInUse(body, held, { work, believed })) return refused('ID_IN_USE');
  const problem = work.overQuota([held.path], body.data.length - held.data.length, false);
  if (problem !== undefined) return problem;
  const stat = work.takeOver(held, body.data, body.owner);
  return registered(held.path, stat, { tookOver: true, work });
}

function isInUse(
  body: Register,
  held: TreeNode,
  { work, believed }: { readonly work: Work; readonly believed: Outcome | undefined },
): boolean {
  const { owner } = held.stat;
  const { sessions } = work.state;
  const place = decodeHostPort(held.data);
  const isSamePlace = place?.address === body.address && place.port === body.port;
  if (isSamePlace || (owner !== 0 && owner === work.at.session)) return false;
  if (sessions !== undefined) return sessions.get(owner)?.isDetached !== true;
  // Without session state, the model cannot tell whether the owner is disconnected, so it trusts
  // the observed outcome.
  return owner === 0 || (believed?.type === 'refused' && believed.code === 'ID_IN_USE');
}

function registered(
  path: string,
  stat: TreeNode['stat'],
  { tookOver, work }: { readonly tookOver: boolean; readonly work: Work },
): Outcome {
  const override = work.state.overrides.get(path);
  return { type: 'registered', path, stat, tookOver, ...(override !== undefined && { override }) };
}

function makingProblem(
  paths: readonly string[],
  bytes: number,
  work: Work,
): RejectedOutcome | undefined {
  const missing = paths.filter((path) => work.get(path) === undefined);
  const nearest = work.get(paths[paths.length - missing.length - 1] ?? '/')!;
  if (nearest.stat.kind === 'ephemeral') return refused('NO_CHILDREN_FOR_EPHEMERALS');
  return work.overQuota(missing, bytes, true);
}

function makeService(service: string, data: Uint8Array, work: Work): void {
  const top = { kind: 'persistent', owner: 0, ttlMs: 0 } as const;
  if (work.get(ROOT) === undefined) work.create(ROOT, NO_DATA, top);
  const path = `${ROOT}/${service}`;
  if (work.get(path) === undefined) work.create(path, data, { ...top, kind: 'container' });
}

export function updateInstance(body: UpdateInstance, work: Work): Outcome {
  const node = work.get(`${ROOT}/${body.service}/${body.id}`);
  if (node === undefined) return refused('NO_NODE');
  if (node.stat.incarnation !== body.incarnation) return refused('REPLACED');
  if (!isOwn(node, work) && !isAnyones(node, work)) return refused('DENIED');
  if (work.state.sessions?.get(node.stat.owner)?.isKeeper) return refused('DENIED');
  const problem = work.overQuota([node.path], body.data.length - node.data.length, false);
  return problem ?? { type: 'set', stat: work.set(node, body.data) };
}

export function deregister(body: Deregister, work: Work): Outcome {
  const node = work.get(`${ROOT}/${body.service}/${body.id}`);
  if (node === undefined) return refused('NO_NODE');
  const { incarnation } = node.stat;
  if (body.incarnation !== 0 && incarnation !== body.incarnation) return refused('REPLACED');
  const isOperator = body.actor !== '';
  const isMine = isOwn(node, work);
  if (!isMine && !isOperator && !isAnyones(node, work)) return refused('DENIED');
  if (node.stat.childCount > 0) return refused('NOT_EMPTY');
  work.delete(node, isOperator ? 'operator' : isMine ? 'close' : 'client');
  return { type: 'deleted' };
}

function isOwn({ stat }: TreeNode, work: Work): boolean {
  return stat.owner !== 0 && stat.owner === work.at.session;
}

function isAnyones({ stat }: TreeNode, work: Work): boolean {
  return stat.owner === 0 || work.at.session === 0;
}

export function setSettings(body: SetSettings, work: Work): Outcome {
  const path = `${ROOT}/${body.service}`;
  const node = work.get(path);
  if (node !== undefined) {
    if (body.version !== -1 && body.version !== node.stat.version) return refused('BAD_VERSION');
    const problem = work.overQuota([path], body.data.length - node.data.length, false);
    return problem ?? { type: 'set', stat: work.set(node, body.data) };
  }
  if (body.version > 0) return refused('BAD_VERSION');
  const problem = makingProblem([ROOT, path], body.data.length, work);
  if (problem !== undefined) return problem;
  makeService(body.service, body.data, work);
  return { type: 'set', stat: work.get(path)!.stat };
}

export function setOverride(body: SetOverride, work: Work): Outcome {
  const { service, id, action, actor, reason, until } = body;
  const { overrides } = work.state;
  const path = `${ROOT}/${service}/${id}`;
  if (action !== 'lift')
    overrides.set(path, { action, actor, reason, until, revision: asRevision(work.at.revision) });
  else if (!overrides.delete(path)) return { type: 'done' };
  if (action === 'deregister') work.removeSuspect(path);
  return shown(path, action === 'deregister', work);
}

export function expireOverride({ service, id, revision }: ExpireOverride, work: Work): Outcome {
  const path = `${ROOT}/${service}/${id}`;
  if (work.state.overrides.get(path)?.revision !== revision) return { type: 'done' };
  work.state.overrides.delete(path);
  return shown(path, false, work);
}

function shown(path: string, isTakenOff: boolean, work: Work): Outcome {
  const node = work.get(path);
  if (node === undefined) return { type: 'done' };
  if (isTakenOff && node.stat.childCount === 0) takeOff(node, work);
  else work.showOverride(node);
  return { type: 'done' };
}

/** Deletes an instance because of an operator override, which is attached to the delete event. */
function takeOff(node: TreeNode, work: Work): void {
  const override = work.state.overrides.get(node.path);
  work.delete(override === undefined ? node : { ...node, override }, 'operator');
}
