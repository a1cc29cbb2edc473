/** Commands for lock sessions and their keys. */
import type { Transact, TransactOperation } from '../../../src/common/model/command.js';
import type { OpenLockSession } from '../../../src/common/model/key-locks.js';

export function openLockSession(
  uuid: string,
  fields: Partial<OpenLockSession> = {},
): OpenLockSession {
  const ties = { host: 'node1', endsWithAgent: true, checks: [] };
  const timing = { lockDelayMs: 15_000, timeoutMs: 20_000 };
  return {
    kind: 'openLockSession',
    uuid,
    ...ties,
    ...timing,
    behavior: 'release',
    protocolData: '{}',
    ...fields,
  };
}

export function acquire(path: string, holder: string, ...others: TransactOperation[]): Transact {
  const fields = { data: Uint8Array.of(1), flags: '7', lock: { holder, lockIndex: 1 } };
  return {
    kind: 'transact',
    guards: [],
    operations: [{ kind: 'setKey', path, ...fields }, ...others],
  };
}
