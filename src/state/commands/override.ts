/**
 * Applies operator overrides of instances. Subscribers see each override that is set, replaced or
 * removed as one event.
 */
import { instancePath, servicePath } from '../../codec/instance.js';
import type { AuditAction } from '../../model/audit-records.js';
import type { ExpireOverride, SetOverride } from '../../model/command.js';
import { OVERRIDES_MAX } from '../../model/limits.js';
import { DELETE, WRITE } from '../../model/node.js';
import type { Done, Refused } from '../../model/outcome.js';
import { DONE, refused, type Work } from '../apply-context.js';

const ACTIONS: Readonly<Record<SetOverride['action'], AuditAction>> = {
  drain: 'drain',
  deregister: 'deregister',
  lift: 'undrain',
};

/**
 * Sets or removes an override. A `deregister` override deletes the instance and blocks its id from
 * registering until the override is removed.
 */
export function applyOverride(body: SetOverride, work: Work): Done | Refused {
  const { service, id, action, actor, reason, until } = body;
  const { overrides } = work.state;
  const path = instancePath(service, id);
  if (!mayOverride(body, work)) return refused('DENIED', path);
  if (action === 'lift') {
    if (!overrides.lift(path)) return DONE;
  } else if (overrides.get(path) === undefined && !overrides.hasRoom(work.root)) {
    return refused(
      'TOO_LARGE',
      `there are ${overrides.size} overrides, and ${OVERRIDES_MAX} is the limit: remove some first`,
    );
  } else {
    overrides.set(service, id, { action, actor, reason, until, revision: work.revision });
  }
  work.audit(ACTIONS[action], `${service}/${id}`, { actor, reason });
  if (action === 'deregister') work.state.suspects.remove(path);
  show(body, action === 'deregister', work);
  return DONE;
}

/**
 * Checks the service node's ACL for the permission that the equivalent direct change would need:
 * DELETE to deregister an instance, WRITE otherwise.
 */
function mayOverride({ service, action }: SetOverride, work: Work): boolean {
  const node = work.state.nodes.get(servicePath(service));
  return node === undefined || work.may(action === 'deregister' ? DELETE : WRITE, node);
}

/**
 * Removes an expired override. It is a no-op if the override has been set again since the leader
 * proposed the expiry.
 */
export function applyExpireOverride(body: ExpireOverride, work: Work): Done {
  const path = instancePath(body.service, body.id);
  const override = work.state.overrides.get(path);
  if (override?.revision !== body.revision) return DONE;
  work.state.overrides.lift(path);
  work.audit('overrideExpired', `${body.service}/${body.id}`, {
    actor: override.actor,
    reason: override.reason,
  });
  show(body, false, work);
  return DONE;
}

function show(
  of: { readonly service: string; readonly id: string },
  isTakenOff: boolean,
  work: Work,
): void {
  const node = work.state.nodes.get(instancePath(of.service, of.id));
  if (node === undefined) return;
  if (isTakenOff && node.childCount === 0) work.delete(node, 'operator');
  else work.emit('overridden', node, 'operator');
}
