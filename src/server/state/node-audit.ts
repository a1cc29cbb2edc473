/**
 * Audits the changes to nodes that the value history may not show: every change that names an actor
 * or a reason, and the deletion of a node that another session owns or locks.
 */
import { resolveAuthor } from '../../common/codec/author.js';
import { isInServicesTree } from '../../common/codec/instance.js';
import { NO_AUTHOR, NODE_AUDIT_VERSION } from '../../common/model/audit-records.js';
import type { CommandBody } from '../../common/model/command.js';
import type { TreeEvent } from '../../common/model/event.js';
import { NO_SESSION } from '../../common/model/id-types.js';
import type { ApplyContext } from './apply-context.js';
import { findTopmostPath } from './value-history.js';

/** Adds at most one entry. Call it after the whole log entry has been applied. */
export function auditNodeChanges(body: CommandBody, context: ApplyContext): void {
  if (body.kind !== 'delete' && body.kind !== 'deleteTree' && body.kind !== 'transact') return;
  const { state, events, envelope, revision, time } = context;
  if (state.version.current < NODE_AUDIT_VERSION) return;
  const by = (body.kind === 'delete' ? undefined : body.by) ?? NO_AUTHOR;
  const takenNode = events.find((event) => describeOwner(event, context) !== undefined);
  if (takenNode === undefined && by.actor === '' && by.reason === '') return;
  const changes = events.filter(
    ({ type, cause, stat }) =>
      cause === 'client' &&
      (type === 'changed' || type === 'deleted') &&
      stat.createRevision < revision,
  );
  if (changes.length === 0 || state.audit.hasEntryAt(revision)) return;
  const deletions = changes.filter(({ type }) => type === 'deleted');
  const paths = new Set((deletions.length > 0 ? deletions : changes).map(({ path }) => path));
  const { actor, reason } = resolveAuthor(by, envelope.identities);
  state.audit.add({
    revision,
    time,
    action: deletions.length > 0 ? 'delete' : 'change',
    subject: findTopmostPath([...paths]),
    actor,
    reason,
    changes: takenNode === undefined ? '' : describeOwner(takenNode, context)!,
    otherNodes: paths.size - 1,
  });
}

/**
 * Names the session from which an event takes its node, unless that is the sender's. An instance
 * has a departure record instead.
 */
function describeOwner(event: TreeEvent, context: ApplyContext): string | undefined {
  if (event.type !== 'deleted' || event.cause !== 'client') return undefined;
  const holder = context.getPreviousKey(event.path)?.holder;
  if (holder) return `taken from the Consul session ${holder}`;
  const { owner } = event.stat;
  if (owner === NO_SESSION || owner === context.session?.id || isInServicesTree(event.path))
    return undefined;
  return `taken from ${context.state.sessions.get(owner)?.label || 'another session'}`;
}
