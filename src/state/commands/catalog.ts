/**
 * Applies the commands that register, update and deregister instances. A registration's incarnation
 * is its revision. A restarted server may take over a registration that is clearly its own, and the
 * replaced registration can then no longer change anything.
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
  // An operator override is tied to the id, so it applies to any instance that registers under that
  // id.
  const override = work.state.overrides.get(path);
  const claim = { path, stat, tookOver: holder !== undefined };
  return { type: 'registered', ...claim, ...(override !== undefined && { override }) };
}

/**
 * Returns a rejection if the registration is not possible now. It has no side effects, because it
 * is also called as a pre-check.
 */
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

/**
 * Deregisters an instance. Subscribers see the cause `close` if its own session did so, `operator`
 * for an operator, and `client` for any other client.
 */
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

/**
 * Returns ID_IN_USE unless the existing registration belongs to the same session, belongs to a
 * disconnected session, or has the same address and port.
 */
function holderObjects(body: Register, holder: NodeRecord, work: Work): Refused | undefined {
  const owner = work.state.ownerOf(holder);
  if (owner !== undefined && (owner === work.session || owner.detached)) return undefined;
  if (isAt(holder, body)) return undefined;
  const held = decodePlace(holder.data);
  return refused('ID_IN_USE', held === undefined ? holder.path : placeText(held));
}

/** Returns whether the node holds an instance with this address and port. */
export function isAt(
  { data }: NodeRecord,
  { address, port }: Pick<Register, 'address' | 'port'>,
): boolean {
  const held = decodePlace(data);
  return held?.address === address && held.port === port;
}

/**
 * Returns whether the sender's session owns the instance. An owner may always change its instance,
 * regardless of ACLs.
 */
function isOwn(node: NodeRecord, work: Work): boolean {
  return node.owner !== NO_SESSION && node.owner === work.envelope.session;
}

/**
 * Returns whether session ownership does not restrict the request. Any client may change a static
 * instance if it knows the incarnation, and a sessionless client may change any instance.
 */
function isFree(node: NodeRecord, work: Work): boolean {
  return node.owner === NO_SESSION || work.envelope.session === NO_SESSION;
}

/** Returns whether an operator has deregistered the id and still blocks it from registering. */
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
