/**
 * Placeholder sessions: sessions without a client, which own instances that stay in the catalog
 * after their real session has ended. They are created after a restore from backup, and when a
 * timed-out instance may still be alive (`suspect-instances.ts`). An instance that registers again moves to
 * its new session.
 */

import { isRestored, markAsSuspect } from '../../common/codec/instance.js';
import { RESTORED_TIMEOUT_VERSION } from '../../common/model/cluster-version.js';
import type { EntryContext, Envelope } from '../../common/model/command.js';
import type { Cause } from '../../common/model/event.js';
import { asMemberId, NO_SESSION, type SessionId } from '../../common/model/id-types.js';
import { RESTORED_SESSION_MS, SUSPECT_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import { comparePaths } from '../../common/model/path.js';
import { ApplyContext } from './apply-context.js';
import { diagnoseAgentLoss } from './hosts/agent-loss.js';
import { endAllLockSessions } from './key-locks/session-end.js';
import { isInstance, type NodeRecord } from './node-table.js';
import { type PlaceholderKind, placeholderSecretHash, SessionRecord } from './sessions.js';
import type { TreeState } from './state-tables.js';

const PLACEHOLDER_LABELS: Readonly<Record<PlaceholderKind, string>> = {
  restore: 'was restored from a backup',
  loss: 'timed out',
};
const PLACEHOLDER_TIMEOUTS_MS: Readonly<Record<PlaceholderKind, number>> = {
  restore: RESTORED_SESSION_MS,
  // This is only an upper bound on the placeholder session's lifetime. The leader removes each
  // timed-out instance earlier, after the suspect timeout configured for its service.
  loss: SUSPECT_TIMEOUT_MS_MAX,
};
/**
 * A stand-in log entry header (envelope), with no sender or session, for state changes that no
 * client requested.
 */
export const INTERNAL_ENVELOPE: Envelope = {
  kind: 'expireSession',
  origin: { member: asMemberId(''), boot: 0, number: 0 },
  session: NO_SESSION,
  epoch: 0,
  seq: 0,
  ackedSeq: 0,
  identities: [],
};

interface PlaceholderSpec {
  readonly id: SessionId;
  readonly placeholderKind: PlaceholderKind;
  /** When the owner was last known to be authenticated. Default: the current revision. */
  readonly lastRevision?: SessionRecord['lastRevision'];
  /** Default: the longest timeout of its kind. */
  readonly timeoutMs?: number;
}

export interface PlaceholderOptions extends PlaceholderSpec {
  /** Returns the data with which a node is retained, or undefined to delete the node. */
  readonly getRetainedData: (node: NodeRecord) => Uint8Array | undefined;
  /** The cause to report for the session's nodes that are deleted. */
  readonly cause: Cause;
}

/** Ends the sessions of a restored state. Returns the context that holds the changes. */
export function endAllSessions(state: TreeState, context: EntryContext): ApplyContext {
  const applyContext = new ApplyContext(state, INTERNAL_ENVELOPE, context);
  endAllLockSessions(applyContext);
  // An instance whose checks the cluster times has no session. It is marked until one gets a response.
  const managedPaths = [...state.extensions.records()]
    .filter(({ row }) => row.extension.owner !== undefined && row.extension.definitions.size > 0)
    .map(({ row }) => row.path);
  for (const path of managedPaths.sort(comparePaths)) {
    const node = state.nodes.get(path)!;
    const { data } = state.suspects.get(path) ?? node;
    applyContext.setData(node, markAsSuspect(data) ?? data, 'restore');
  }
  // A static instance outlives the restore, so it must not stay marked as a served suspect.
  for (const { row } of [...state.suspects.records()].sort((a, b) =>
    comparePaths(a.row.path, b.row.path),
  )) {
    const node = state.nodes.get(row.path);
    if (node?.owner === NO_SESSION && !isRestored(node.data))
      applyContext.setData(node, row.data, 'restore');
  }
  const getRetainedData = (node: NodeRecord) =>
    isInstance(node) ? markAsSuspect(node.data) : undefined;
  // Give each placeholder session the id of the session that it replaces. A new session's id is
  // normally its creation revision, which would not be unique because all placeholders are created
  // at one revision.
  for (const session of [...state.sessions.values()])
    endSessionKeepingInstances(
      session,
      {
        id: session.id,
        lastRevision: session.lastRevision,
        timeoutMs: getRestoredTimeoutMs(session, state),
        placeholderKind: 'restore',
        cause: 'restore',
        getRetainedData,
      },
      applyContext,
    );
  state.suspects.removeWhere(() => true);
  return applyContext;
}

function getRestoredTimeoutMs(session: SessionRecord, { version, suspects }: TreeState): number {
  if (version.current < RESTORED_TIMEOUT_VERSION) return RESTORED_SESSION_MS;
  // The timeout of a suspect's placeholder is not that of its client.
  const [node] = session.placeholderKind === 'loss' ? session.ephemerals : [];
  const { timeoutMs } = (node && suspects.get(node.path)) ?? session;
  return Math.min(timeoutMs, RESTORED_SESSION_MS);
}

/**
 * Ends a session and moves its instances to a placeholder session. Returns false if it had no
 * instances to retain, in which case no placeholder is created.
 */
export function endSessionKeepingInstances(
  session: SessionRecord,
  { cause, getRetainedData, ...spec }: PlaceholderOptions,
  applyContext: ApplyContext,
): boolean {
  const { state } = applyContext;
  const retainedNodes: { readonly node: NodeRecord; readonly data: Uint8Array }[] = [];
  for (const node of [...session.ephemerals].sort((a, b) => comparePaths(a.path, b.path))) {
    const data = getRetainedData(node);
    if (data === undefined) applyContext.delete(node, cause);
    else retainedNodes.push({ node, data });
  }
  state.removeSession(session, applyContext.time, diagnoseAgentLoss(session, cause, applyContext));
  if (retainedNodes.length === 0) return false;
  createPlaceholderSession(session, spec, applyContext);
  for (const { node, data } of retainedNodes)
    applyContext.transferOwnership(node, { owner: spec.id, data }, spec.placeholderKind);
  return true;
}

type OriginalOwner = Pick<SessionRecord, 'member' | 'namespace' | 'quotaKey' | 'identities'>;

/**
 * Creates a session without a client to own instances whose real session has ended. It keeps the
 * original owner's identities, and is marked as disconnected so that a new registration can replace
 * its instances.
 */
export function createPlaceholderSession(
  { member, namespace, quotaKey, identities }: OriginalOwner,
  { id, placeholderKind, lastRevision, timeoutMs }: PlaceholderSpec,
  applyContext: ApplyContext,
): void {
  const placeholder = new SessionRecord({
    id,
    epoch: 1,
    member,
    namespace,
    quotaKey,
    identities,
    openedTime: applyContext.time,
    secretHash: placeholderSecretHash(id, placeholderKind),
    label: PLACEHOLDER_LABELS[placeholderKind],
    timeoutMs: timeoutMs ?? PLACEHOLDER_TIMEOUTS_MS[placeholderKind],
    graceMs: 0,
    detached: true,
    lastSeq: 0,
    lastRevision: lastRevision ?? applyContext.revision,
  });
  applyContext.state.addSession(placeholder);
}
