/**
 * Placeholder sessions. A placeholder session owns instances that stay in the catalog as suspects
 * after their own session has ended: after a restore, and while a timed-out suspect is still served
 * (`suspects.ts`). No client can attach to it. A server that registers again takes its node back.
 */
import { suspectData } from '../codec/instance.js';
import type { EntryContext, Envelope } from '../model/command.js';
import type { Cause } from '../model/event.js';
import { asMemberId, NO_SESSION, type SessionId } from '../model/ids.js';
import { RESTORED_SESSION_MS, SUSPECT_TIMEOUT_MS_MAX } from '../model/limits.js';
import { comparePaths } from '../model/path.js';
import { Work } from './apply-context.js';
import { isInstance, type NodeRecord } from './nodes.js';
import { type Keeping, SessionRecord, secretOfKeeper } from './sessions.js';
import type { TreeState } from './tables.js';

const LABELS: Readonly<Record<Keeping, string>> = {
  restore: 'was restored from a backup',
  loss: 'timed out',
};
const TIMEOUTS: Readonly<Record<Keeping, number>> = {
  restore: RESTORED_SESSION_MS,
  // This is only an upper bound. The leader removes each suspect after its service's suspect
  // timeout.
  loss: SUSPECT_TIMEOUT_MS_MAX,
};
/** The envelope for changes that no client requested. */
const ENVELOPE: Envelope = {
  kind: 'expireSession',
  origin: { member: asMemberId(''), boot: 0, number: 0 },
  session: NO_SESSION,
  epoch: 0,
  seq: 0,
  ackedSeq: 0,
  identities: [],
};

interface Keeper {
  readonly id: SessionId;
  readonly keeping: Keeping;
}

export interface KeeperTerms extends Keeper {
  /** Returns the data with which a node is retained, or undefined to delete the node. */
  readonly dataOf: (node: NodeRecord) => Uint8Array | undefined;
  /** The cause to report for the session's nodes that are deleted. */
  readonly cause: Cause;
}

export function endAllSessions(state: TreeState, context: EntryContext): void {
  const work = new Work(state, ENVELOPE, context);
  state.suspects.removeWhere(() => true);
  const dataOf = (node: NodeRecord) => (isInstance(node) ? suspectData(node.data) : undefined);
  // Each placeholder reuses its session's id. All are created at one revision, and a revision can
  // serve as the id of only one session.
  for (const session of [...state.sessions.values()])
    endButInstances(
      session,
      { id: session.id, keeping: 'restore', cause: 'restore', dataOf },
      work,
    );
}

/**
 * Ends a session and moves its instances to a placeholder session. Returns false if it had no
 * instances to retain, in which case no placeholder is created.
 */
export function endButInstances(
  session: SessionRecord,
  { id, keeping, cause, dataOf }: KeeperTerms,
  work: Work,
): boolean {
  const { state } = work;
  const kept: { readonly node: NodeRecord; readonly data: Uint8Array }[] = [];
  for (const node of [...session.ephemerals].sort((a, b) => comparePaths(a.path, b.path))) {
    const data = dataOf(node);
    if (data === undefined) work.delete(node, cause);
    else kept.push({ node, data });
  }
  state.removeSession(session);
  if (kept.length === 0) return false;
  addKeeper(session, { id, keeping }, work);
  for (const { node, data } of kept) work.pass(node, { owner: id, data }, keeping);
  return true;
}

type Owner = Pick<SessionRecord, 'member' | 'namespace' | 'holder' | 'identities'>;

/**
 * Creates a placeholder session with the original owner's identities. It is marked as detached, so
 * that any client may take over its instance ids.
 */
export function addKeeper(
  { member, namespace, holder, identities }: Owner,
  { id, keeping }: Keeper,
  work: Work,
): void {
  const keeper = new SessionRecord({
    id,
    epoch: 1,
    member,
    namespace,
    holder,
    identities,
    openedTime: work.time,
    secretHash: secretOfKeeper(id, keeping),
    label: LABELS[keeping],
    timeoutMs: TIMEOUTS[keeping],
    graceMs: 0,
    detached: true,
    lastSeq: 0,
    lastRevision: work.revision,
  });
  work.state.addSession(keeper);
}
