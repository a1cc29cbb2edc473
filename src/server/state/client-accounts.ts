/**
 * Decides which rows count against a client's fair share of the storage quota: its locks, and its
 * sessions that register nothing. Registrations do not count, because a fleet may share one token.
 */
import type { StateRow } from '../../common/codec/checkpoint-row.js';
import { isInServicesTree } from '../../common/codec/instance.js';
import { NO_SESSION, type SessionId } from '../../common/model/id-types.js';
import { RetainedRow } from './dirty-tracking.js';
import type { HostTable } from './hosts/host-table.js';
import type { KeyTable, LockSessionTable } from './key-locks/tables.js';
import { NodeRecord } from './node-table.js';
import { SessionRecord, type SessionTable } from './sessions.js';
import type { ChargedRow, ClientAccount } from './storage-usage.js';

interface Tables {
  readonly sessions: SessionTable;
  readonly lockSessions: LockSessionTable;
  readonly keys: KeyTable;
  readonly hosts: HostTable;
}

export function findClientAccount(record: ChargedRow, tables: Tables): ClientAccount | undefined {
  if (record instanceof SessionRecord && !record.isLockSession) {
    if (record.registrationCount > 0 || tables.hosts.findBySession(record.id)) return undefined;
    return { writeClass: 'session', quotaKey: record.quotaKey };
  }
  const holder = tables.sessions.get(findHolder(record, tables));
  return holder && { writeClass: 'lock', quotaKey: holder.quotaKey };
}

/** Returns the session to whose locks the row belongs, or NO_SESSION. */
function findHolder(record: ChargedRow, { keys, lockSessions }: Tables): SessionId {
  if (record instanceof SessionRecord) return record.id;
  if (record instanceof NodeRecord) {
    if (record.kind === 'ephemeral')
      return isInServicesTree(record.path) ? NO_SESSION : record.owner;
    const session = lockSessions.get(keys.get(record.path)?.session ?? NO_SESSION);
    return session?.hasEnded === false ? session.id : NO_SESSION;
  }
  const row: StateRow | undefined = record instanceof RetainedRow ? record.row : undefined;
  if (row?.table === 'lockSession') return row.id;
  return row?.table === 'key' ? row.session : NO_SESSION;
}
