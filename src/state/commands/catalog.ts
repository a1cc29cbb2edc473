/**
 * Claims on the roll. A claim's incarnation is its revision; a fresh start may take
 * over what is evidently its own place, and whoever was displaced can change nothing any more.
 */
import { decodePlace, instancePath, servicePath } from '../../codec/instance.js';
import type { Deregister, Register, UpdateInstance } from '../../model/command.js';
import { NO_INDEX, NO_SESSION } from '../../model/ids.js';
import { DELETE, type Override, WRITE } from '../../model/node.js';
import type { Outcome, Refused } from '../../model/outcome.js';
import { parentPath } from '../../model/path.js';
import { refused, type Work } from '../apply-context.js';
import { placeText } from '../departures.js';
import type { NodeRecord } from '../nodes.js';
import { ensureService, makingProblem } from './service.js';

export function applyRegister(body: Register, work: Work): Outcome {
  const path = instancePath(body.service, body.id);
  if (!body.isStatic && work.session === undefined) return refused('NO_SESSION', path);
  const refusal = claimRefusal(body, work);
  if (refusal !== undefined) return refusal;
  const { data, address, port } = body;
  const owner = body.isStatic ? NO_SESSION : work.session!.id;
  const holder = work.state.nodes.get(path);
  const stat =
    holder === undefined
      ? work.create(ensureService(body.service, work), {
          path,
          data,
          owner,
          ttlMs: 0,
          acl: [],
          incarnation: work.revision,
          kind: body.isStatic ? 'persistent' : 'ephemeral',
        })
      : work.takeOver(holder, { data, owner, place: { address, port } });
  // What an operator said of the id goes for whoever registers under it.
  const override = work.state.overrides.get(path);
  const claim = { path, stat, tookOver: holder !== undefined };
  return { type: 'registered', ...claim, ...(override !== undefined && { override }) };
}

/** Why nobody may register so now. Changes nothing: it is asked beforehand, too. */
export function claimRefusal(body: Register, work: Work): Refused | undefined {
  const path = instancePath(body.service, body.id);
  const override = work.state.overrides.get(path);
  if (isTakenOff(override, work.time)) {
    return refused('DENIED', `${path} ${describeTakenOff(override, work.time)}`);
  }
  const holder = work.state.nodes.get(path);
  if (holder !== undefined) return holderRefusal(body, holder, work);
  const service = servicePath(body.service);
  return makingProblem([parentPath(service)!, service, path], body.data.length, work);
}

export function applyUpdate(body: UpdateInstance, work: Work): Outcome {
  const path = instancePath(body.service, body.id);
  const node = work.state.nodes.get(path);
  if (node === undefined) return refused('NO_NODE', path);
  if (node.stat.incarnation !== body.incarnation) return refused('REPLACED', path);
  const isAllowed = isOwn(node, work) || (isFree(node, work) && work.may(WRITE, node));
  if (!isAllowed) return refused('DENIED', path);
  const refusal =
    work.suspectRefusal(node) ?? work.overQuota(path, body.data.length - node.dataLength);
  return refusal ?? { type: 'set', stat: work.setData(node, body.data) };
}

/** The causes that subscribers see: its own session closed it, an operator took it off, somebody else did. */
export function applyDeregister(body: Deregister, work: Work): Outcome {
  const path = instancePath(body.service, body.id);
  const node = work.state.nodes.get(path);
  if (node === undefined) return refused('NO_NODE', path);
  const isAny = body.incarnation === NO_INDEX;
  if (!isAny && node.stat.incarnation !== body.incarnation) return refused('REPLACED', path);
  const isOperator = body.actor !== '';
  const isOthers = isOperator || isFree(node, work);
  const isAllowed = isOwn(node, work) || (isOthers && work.may(DELETE, node.parent!));
  if (!isAllowed) return refused('DENIED', path);
  if (node.childCount > 0) return refused('NOT_EMPTY', path);
  if (isOperator) {
    work.audit('deregister', `${body.service}/${body.id}`, body);
  }
  work.delete(node, isOperator ? 'operator' : isOwn(node, work) ? 'close' : 'client');
  return { type: 'deleted' };
}

function holderRefusal(body: Register, holder: NodeRecord, work: Work): Refused | undefined {
  const { path } = holder;
  if (!isOwn(holder, work) && !work.may(WRITE, holder)) return refused('DENIED', path);
  const isClaimable = holder.kind === 'persistent' || holder.kind === 'ephemeral';
  if (!isClaimable) return refused('NODE_EXISTS', path);
  if (holder.childCount > 0) return refused('NOT_EMPTY', path);
  return (
    (body.takeover ? undefined : holderObjects(body, holder, work)) ??
    work.overQuota(path, body.data.length - holder.dataLength)
  );
}

/** A place may be taken from oneself, from a session that lost its connection, or from the same address. */
function holderObjects(body: Register, holder: NodeRecord, work: Work): Refused | undefined {
  const owner = work.state.ownerOf(holder);
  if (owner !== undefined && (owner === work.session || owner.detached)) return undefined;
  if (isAt(holder, body)) return undefined;
  const held = decodePlace(holder.data);
  return refused('ID_IN_USE', held === undefined ? holder.path : placeText(held));
}

/** Whether the node holds a server that is there. */
export function isAt(
  { data }: NodeRecord,
  { address, port }: Pick<Register, 'address' | 'port'>,
): boolean {
  const held = decodePlace(data);
  return held?.address === address && held.port === port;
}

/** An instance of the session that asks is that session's, whatever the access lists say. */
function isOwn(node: NodeRecord, work: Work): boolean {
  return node.owner !== NO_SESSION && node.owner === work.envelope.session;
}

/** A static instance is anyone's (the incarnation is the key), and any is an anonymous caller's. */
function isFree(node: NodeRecord, work: Work): boolean {
  return node.owner === NO_SESSION || work.envelope.session === NO_SESSION;
}

/** An operator has taken the id off, and refuses it. */
export function isTakenOff(override: Override | undefined, time: number): override is Override {
  if (override?.action !== 'deregister') return false;
  return override.until === 0 || override.until > time;
}

function describeTakenOff({ actor, reason, until }: Override, time: number): string {
  const by = actor === '' ? 'an operator' : actor;
  const why = reason === '' ? '' : ` (${reason})`;
  const howLong =
    until === 0 ? 'until that is lifted' : `for another ${Math.ceil((until - time) / 1000)} s`;
  return `was deregistered by ${by}${why}, ${howLong}`;
}
