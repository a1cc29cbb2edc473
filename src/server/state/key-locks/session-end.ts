/**
 * Ends lock sessions. One that held keys stays in the session table with its lock-delay as its
 * timeout, so the leader's session timers measure that delay, and no clock or restart shortens it.
 */
import type { LockSessionRow } from '../../../common/codec/key-locks.js';
import type { Cause } from '../../../common/model/event.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { LOCK_DELAY_MS_MAX, type SessionCheck } from '../../../common/model/key-locks.js';
import { NULL_DATA } from '../../../common/model/node.js';
import { comparePaths } from '../../../common/model/path.js';
import { OPEN_ACCESS } from '../acl.js';
import type { ApplyContext, SessionEndCause } from '../apply-context.js';
import type { NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';
import { getCheckedPath } from './tables.js';

/** Releases or deletes the session's keys, and returns their number. */
export function endLockSession(
  row: LockSessionRow,
  cause: SessionEndCause,
  context: ApplyContext,
): number {
  const count = row.hasEnded ? 0 : releaseKeys(row, cause, context);
  if (count > 0 && row.lockDelayMs > 0) restartTimeout(row, context, row.lockDelayMs);
  else if (!row.hasEnded || cause === 'expiry') removeSession(row, cause, context);
  return count;
}

/** It also cancels an expiry that the leader has already proposed. */
export function restartTimeout(
  { id }: LockSessionRow,
  context: ApplyContext,
  timeoutMs?: number,
): void {
  const session = context.state.sessions.get(id)!;
  context.state.tracker.touch(session);
  session.lastRevision = context.revision;
  session.timeoutMs = timeoutMs ?? session.timeoutMs;
  context.addLockSessionChange({ type: 'renewed', session: id, epoch: session.epoch });
}

/** Ends the lock sessions whose agent or check has failed in this log entry. */
export function endDependentSessions(context: ApplyContext): void {
  const { state, sessionChange } = context;
  if (state.lockSessions.size === 0) return;
  for (const { path } of [...context.events])
    for (const row of state.lockSessions.listDependents(path))
      if (row.checks.some((check) => findCheckError(state, row.root, check) !== undefined))
        endLockSession(row, 'expiry', context);
  if (sessionChange?.type !== 'ended') return;
  for (const row of state.lockSessions.listDependents(sessionChange.session))
    endWithAgent(row, context);
}

/**
 * A holder without a lock-delay, such as Patroni, relies on its timeout, and may still run when its
 * agent has left. Its timer therefore continues, and the rest of it is the lock-delay.
 */
function endWithAgent(row: LockSessionRow, context: ApplyContext): void {
  const { sessions, keys } = context.state;
  const { timeoutMs } = sessions.get(row.id)!;
  if (row.lockDelayMs > 0 || timeoutMs === 0 || keys.pathsOf(row.id).size === 0) {
    endLockSession(row, 'expiry', context);
    return;
  }
  releaseKeys(row, 'expiry', context);
  if (timeoutMs > LOCK_DELAY_MS_MAX) restartTimeout(row, context, LOCK_DELAY_MS_MAX);
}

/** Call it when a cluster epoch starts. RESTORE_LOCK_DELAY_MS replaces their lock-delays. */
export function endAllLockSessions(context: ApplyContext): void {
  const rows = [...context.state.lockSessions.records()].map(({ row }) => row);
  for (const row of rows.sort((a, b) => a.id - b.id)) {
    if (!row.hasEnded) releaseKeys(row, 'restore', context);
    removeSession(row, 'revoke', context);
  }
}

/** Returns Consul's message if the check does not allow a session. */
export function findCheckError(
  state: TreeState,
  root: string,
  check: SessionCheck,
): string | undefined {
  const { checkId } = check;
  const path = getCheckedPath(root, check);
  const isRegistered = state.nodes.get(path) !== undefined && !state.hidden.has(path);
  if (checkId === '') return isRegistered ? undefined : 'Missing node registration';
  const status = state.extensions.get(path)?.health.checks.find(({ id }) => id === checkId)?.status;
  if (!isRegistered || status === undefined) return `Missing check '${checkId}' registration`;
  return status === 'critical' ? `Check '${checkId}' is in critical state` : undefined;
}

function releaseKeys(row: LockSessionRow, cause: Cause, context: ApplyContext): number {
  const { keys, lockSessions, nodes } = context.state;
  lockSessions.set({ ...row, hasEnded: true });
  lockSessions.changeRevision = context.revision;
  const paths = [...keys.pathsOf(row.id)].sort((a, b) => comparePaths(b, a));
  for (const path of paths) {
    const node = nodes.get(path)!;
    if (row.behavior === 'release') context.setData(node, node.data, cause);
    else if (node.childCount > 0) context.setData(node, NULL_DATA, cause);
    else deleteWithParents(node, cause, context);
  }
  return paths.length;
}

/** Deletes a key, and those parents below the root of all keys that exist only for it. */
function deleteWithParents(node: NodeRecord, cause: Cause, context: ApplyContext): void {
  const parent = node.parent!;
  context.delete(node, cause);
  const isPlain =
    parent.kind === 'persistent' && parent.data === NULL_DATA && parent.access === OPEN_ACCESS;
  if (isPlain && parent.childCount === 0 && parent.parent?.parent !== undefined)
    deleteWithParents(parent, cause, context);
}

function removeSession(
  { id }: LockSessionRow,
  cause: SessionEndCause,
  context: ApplyContext,
): void {
  const { state } = context;
  for (const path of [...state.keys.pathsOf(id)])
    state.keys.set({ ...state.keys.get(path)!, session: NO_SESSION });
  state.lockSessions.remove(id);
  state.removeSession(state.sessions.get(id)!, context.time, []);
  context.addLockSessionChange({ type: 'ended', session: id, cause });
}
