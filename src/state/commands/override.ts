/** An operator's word over an instance: set, replaced or lifted, seen by subscribers as one event. */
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

/** Taking an instance off deletes it and keeps its id from registering until lifted. */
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
      `there are ${overrides.size} overrides, and ${OVERRIDES_MAX} is the limit: lift others first`,
    );
  } else {
    overrides.set(service, id, { action, actor, reason, until, revision: work.revision });
  }
  work.audit(ACTIONS[action], `${service}/${id}`, { actor, reason });
  if (action === 'deregister') work.state.suspects.remove(path);
  show(body, action === 'deregister', work);
  return DONE;
}

/** What would be needed to do it by hand: to take an instance off, or to change what its service shows. */
function mayOverride({ service, action }: SetOverride, work: Work): boolean {
  const node = work.state.nodes.get(servicePath(service));
  return node === undefined || work.may(action === 'deregister' ? DELETE : WRITE, node);
}

/** One that was set again since is another. */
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
