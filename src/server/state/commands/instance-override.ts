/**
 * Applies the commands with which an operator drains or blocks an instance (overrides). Watchers
 * receive one event for each override that is set, replaced or removed.
 */
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import type { AuditAction } from '../../../common/model/audit-records.js';
import type { ExpireOverride, SetOverride } from '../../../common/model/command.js';
import type { DoneOutcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import { DELETE, WRITE } from '../../../common/model/node.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { checkCapacity, checkOverrideRevision, checkReplacement } from '../drain-guard.js';
import { OVERRIDES_MAX } from '../limits.js';

const AUDIT_ACTION_BY_OVERRIDE: Readonly<Record<SetOverride['action'], AuditAction>> = {
  drain: 'drain',
  block: 'block',
  lift: 'undrain',
};

/**
 * Sets or removes an override. A `block` override deletes the instance and blocks its id from
 * registering until the override is removed.
 */
export function applyOverride(
  body: SetOverride,
  context: ApplyContext,
): DoneOutcome | RejectedOutcome {
  const { service, id, action, actor, reason, until } = body;
  const { overrides } = context.state;
  const path = instancePath(service, id);
  if (!canOverride(body, context)) return rejected('DENIED', path);
  const node = context.state.nodes.get(path);
  const previous = overrides.get(path);
  if (action === 'lift' && previous === undefined) return DONE;
  const rejection =
    checkOverrideRevision(`${service}/${id}`, previous, body.overrideRevision) ??
    (action === 'drain' && !body.force
      ? (checkReplacement(`${service}/${id}`, previous, until) ??
        (node && checkCapacity(context.state, [node])))
      : undefined);
  if (rejection !== undefined) return rejection;
  if (action === 'lift') {
    overrides.removeAt(path);
  } else if (previous === undefined && !overrides.hasCapacity(context.root)) {
    return rejected(
      'TOO_LARGE',
      `there are ${overrides.size} overrides, and ${OVERRIDES_MAX} is the limit: remove some first`,
    );
  } else {
    overrides.set(service, id, { action, actor, reason, until, revision: context.revision });
  }
  context.audit(AUDIT_ACTION_BY_OVERRIDE[action], `${service}/${id}`, { actor, reason });
  if (action === 'block') context.state.suspects.remove(path);
  publishOverride(body, action === 'block', context);
  return DONE;
}

/**
 * Checks the service node's ACL for the permission that the equivalent direct change would need:
 * DELETE to deregister an instance, WRITE otherwise.
 */
function canOverride({ service, action }: SetOverride, context: ApplyContext): boolean {
  const node = context.state.nodes.get(servicePath(service));
  return node === undefined || context.hasPermission(action === 'block' ? DELETE : WRITE, node);
}

/**
 * Removes an expired override. It is a no-op if the override has been set again since the leader
 * proposed the expiry.
 */
export function applyExpireOverride(body: ExpireOverride, context: ApplyContext): DoneOutcome {
  const path = instancePath(body.service, body.id);
  const override = context.state.overrides.get(path);
  if (override?.revision !== body.revision) return DONE;
  context.state.overrides.removeAt(path);
  context.audit('overrideExpired', `${body.service}/${body.id}`, {
    actor: override.actor,
    reason: override.reason,
  });
  publishOverride(body, false, context);
  return DONE;
}

function publishOverride(
  instanceRef: { readonly service: string; readonly id: string },
  isBlocked: boolean,
  context: ApplyContext,
): void {
  const path = instancePath(instanceRef.service, instanceRef.id);
  const node = context.state.nodes.get(path);
  if (node === undefined) return context.state.suspects.markChanged(path);
  if (isBlocked && node.childCount === 0) context.delete(node, 'operator');
  else context.emit('overridden', node, 'operator');
  // A lifted override leaves no revision on the instance. Without this, a reader of a snapshot
  // could not tell that the service has changed.
  if (context.state.overrides.get(node.path) === undefined) context.touchParent(node);
}
