/**
 * Restores a value from the value history, for the SDK and the REST API. A deleted node gets its
 * ACL back, and a Consul key its flags.
 */
import type * as wire from '../gen/index.js';
import { inlineCommand } from '../lib/shell-quote.js';
import { ignoreErrorCodes, isRollcallError, RollcallError } from '../model/errors.js';
import { isKeyPath, KV_ROOT, NO_KEY_METADATA } from '../model/key-locks.js';
import { parentPath } from '../model/path.js';
import type { Outgoing } from './message-types.js';

type Version = Outgoing<wire.NodeVersion>;
type Transaction = Pick<Outgoing<wire.TransactRequest>, 'guards' | 'operations'>;

export interface RestoreDeps {
  readHistory(path: string): Promise<Outgoing<wire.HistoryResponse>>;
  transact(transaction: Transaction): Promise<Outgoing<wire.TransactResponse>>;
}

export interface RestoreRequest {
  readonly path: string;
  /** The revision that wrote the value to restore. */
  readonly revision: number;
  /** If set, the current value must be from this revision. 0 means that there must be no node. */
  readonly ifRevision?: number | undefined;
}

/** Returns the node's new version and revision. Throws NO_NODE, BAD_VERSION or DENIED. */
export async function restoreValue(
  deps: RestoreDeps,
  { path, revision, ifRevision }: RestoreRequest,
): Promise<{ readonly version: number; readonly revision: number }> {
  const { values = [] } = await deps.readHistory(path);
  const value = values.find((candidate) => candidate.revision === revision);
  if (value === undefined)
    throw new RollcallError(
      'NO_NODE',
      `no value written to ${path} at revision ${revision} is retained: list its history again`,
    );
  const current = values.find(({ end }) => !end);
  const conflict = new RollcallError('BAD_VERSION', `${path} has changed: read it again`);
  if (ifRevision !== undefined && ifRevision !== (current?.revision ?? 0)) throw conflict;
  const response = await transactWithParents(deps, path, planRestore(path, value, current)).catch(
    ignoreErrorCodes('GUARD_FAILED', 'NODE_EXISTS'),
  );
  if (response === undefined) throw conflict;
  const { create, set } = response.results!.at(-1)!;
  return { version: (create ?? set)!.stat!.version ?? 0, revision: response.revision! };
}

/** Returns whether restoring `value` would change the flags. Older values have none recorded. */
export function changesFlags({ flags }: Version, current: Version | undefined): boolean {
  return flags !== undefined && flags !== (current?.flags ?? NO_KEY_METADATA.flags);
}

function planRestore(path: string, value: Version, current: Version | undefined): Transaction {
  const { data, flags, acl = [] } = value;
  const setKey = changesFlags(value, current) && { setKey: { path, data, flags } };
  if (current !== undefined)
    return {
      guards: [{ path, modifyRevision: current.revision }],
      operations: [setKey || { set: { path, data } }],
    };
  if (acl.some(({ scheme, id }) => scheme === 'digest' && id?.endsWith(':x')))
    throw new RollcallError(
      'DENIED',
      `${path} had an ACL that you are not permitted to read in full: create it with ${inlineCommand`rollcall tree create ${path} --acl …`}, then restore the value`,
    );
  return { operations: [{ create: { path, data, acl } }, ...(setKey ? [setKey] : [])] };
}

async function transactWithParents(
  deps: RestoreDeps,
  path: string,
  transaction: Transaction,
): Promise<Outgoing<wire.TransactResponse>> {
  try {
    return await deps.transact(transaction);
  } catch (error) {
    const parent = parentPath(path);
    if (!isRollcallError(error, 'NO_PARENT') || parent === undefined) throw error;
    // Consul's clients would list a parent with empty data as a key.
    const create = { path: parent, nullData: parent === KV_ROOT || isKeyPath(parent) };
    await transactWithParents(deps, parent, { operations: [{ create }] }).catch(
      ignoreErrorCodes('NODE_EXISTS'),
    );
    return deps.transact(transaction);
  }
}
