/**
 * Translates a ZooKeeper request into a service request, or into the error code with which
 * ZooKeeper would reject it up front. Reads use session consistency: they see this member's state,
 * but never anything older than the client has seen.
 */
import { encodeBody, validateBody } from '../../common/codec/command.js';
import { unreachable } from '../../common/lib/assert.js';
import { parseIpRange } from '../../common/lib/net/address.js';
import type { CommandBody, TransactOperation } from '../../common/model/command.js';
import type { Revision } from '../../common/model/id-types.js';
import { ACL_ENTRIES_MAX, TRANSACTION_OPERATIONS_MAX } from '../../common/model/limits.js';
import { type AclEntry, PERMISSIONS_ALL } from '../../common/model/node.js';
import { validatePath } from '../../common/model/path.js';
import type { ReadRequest, WriteRequest } from '../../server/member/member-api.js';
import type { PointRead, Query } from '../../server/member/read-query-types.js';
import {
  BAD_ARGUMENTS,
  INVALID_ACL,
  MARSHALLING_ERROR,
  toZooKeeperCode,
} from './jute/error-codes.js';
import type { RequestedAclEntry, ZooKeeperRequest } from './jute/messages.js';

export interface RequestPosition {
  readonly id: number;
  /** The session sequence number, used if the request is a write. */
  readonly seq: number;
  /** The minimum revision for a read: the last one the client has seen. */
  readonly floor: Revision;
}

type ChangeType = 'create' | 'delete' | 'setData' | 'setAcl' | 'multi' | 'closeSession';
type WriteOperation = Extract<ZooKeeperRequest, { readonly type: ChangeType }>;
type Multi = Extract<ZooKeeperRequest, { readonly type: 'multi' }>;
type Operation = Multi['operations'][number];
type Read = Extract<ZooKeeperRequest, { readonly type: 'exists' | 'getData' | 'getChildren' }>;

/** ZooKeeper's reserved nodes, which clients expect to exist. */
export const RESERVED_PATHS = ['/zookeeper', '/zookeeper/config', '/zookeeper/quota'] as const;
const UNDELETABLE: ReadonlySet<string> = new Set(['/', ...RESERVED_PATHS]);

/** A version that no node ever has. */
const NO_VERSION = 0x7fff_ffff;

const EMPTY_QUERY: Query = { type: 'batch', queries: [] };
/**
 * A version check that always fails. It replaces an invalid operation in a ZooKeeper multi, so that
 * earlier operations are still checked but nothing is applied.
 */
const ALWAYS_FAILING_CHECK: TransactOperation = { kind: 'check', path: '/', version: NO_VERSION };

export function translateRequest(
  request: ZooKeeperRequest,
  position: RequestPosition,
): WriteRequest | ReadRequest | number {
  switch (request.type) {
    case 'create':
    case 'delete':
    case 'setData':
    case 'setAcl':
    case 'multi':
    case 'closeSession':
      return toWriteRequest(request, position);
    case 'exists':
    case 'getData':
    case 'getChildren':
      if (request.watch && validatePath(request.path) !== undefined) return BAD_ARGUMENTS;
      return createRead(toPointRead(request), position);
    case 'addWatch':
      return validatePath(request.path) === undefined ? createNoOpRead(position) : BAD_ARGUMENTS;
    case 'sync':
      return { ...createNoOpRead(position), consistency: 'linearizable' };
    case 'getAcl':
      return createRead({ type: 'acl', path: request.path }, position);
    case 'getEphemerals':
      return createRead({ type: 'owned', prefix: request.prefix }, position);
    case 'getAllChildrenNumber':
      return createRead({ type: 'count', path: request.path }, position);
    case 'multiRead':
      return createRead({ type: 'batch', queries: request.operations.map(toPointRead) }, position);
    default:
      return createNoOpRead(position);
  }
}

/**
 * Creates a read that fetches nothing. It is submitted for a request that the adapter answers
 * itself, so that the response stays in order with those of other requests.
 */
export function createNoOpRead(position: RequestPosition): ReadRequest {
  return createRead(EMPTY_QUERY, position);
}

export function createRead(
  query: Query,
  { id, floor }: Pick<RequestPosition, 'id' | 'floor'>,
): ReadRequest {
  return { type: 'read', id, timeoutMs: 0, query, consistency: 'session', minRevision: floor };
}

export function isWrite({ type }: ZooKeeperRequest): boolean {
  return ['create', 'delete', 'setData', 'setAcl', 'multi'].includes(type);
}

/** Returns the error code if an operation of a multi is invalid regardless of the tree's state. */
export function validateOperation(operation: Operation): number | undefined {
  const transactOperation = toTransactOperation(operation);
  return typeof transactOperation === 'number' ? transactOperation : undefined;
}

function toPointRead({ type, path }: Read): PointRead {
  switch (type) {
    case 'exists':
      return { type: 'stat', path };
    case 'getData':
      return { type: 'get', path };
    case 'getChildren':
      return { type: 'names', path };
    default:
      return unreachable(type);
  }
}

function toWriteRequest(
  request: WriteOperation,
  { id, seq }: RequestPosition,
): WriteRequest | number {
  const body = toCommandBody(request);
  if (typeof body === 'number') return body;
  return { type: 'write', id, seq, timeoutMs: 0, kind: body.kind, body: encodeBody(body) };
}

function toCommandBody(request: WriteOperation): CommandBody | number {
  switch (request.type) {
    case 'multi':
      return toTransaction(request);
    case 'closeSession':
      return { kind: 'closeSession' };
    case 'setAcl': {
      const { path } = request;
      if (validatePath(path) !== undefined) return BAD_ARGUMENTS;
      const acl = toStoredAcl(request.acl);
      if (typeof acl === 'number') return acl;
      return validateOrCode({
        kind: 'setAcl',
        path,
        acl,
        version: toExpectedVersion(request.version),
      });
    }
    default:
      return toTransactOperation(request) as CommandBody | number;
  }
}

/**
 * Converts a multi to a transaction. Operations after an invalid one are dropped, since they would
 * never be tried.
 */
function toTransaction({ operations }: Multi): CommandBody | number {
  if (operations.length > TRANSACTION_OPERATIONS_MAX) return BAD_ARGUMENTS;
  const transactOperations: TransactOperation[] = [];
  for (const operation of operations) {
    const transactOperation = toTransactOperation(operation);
    const isValidOperation = typeof transactOperation !== 'number';
    transactOperations.push(isValidOperation ? transactOperation : ALWAYS_FAILING_CHECK);
    if (!isValidOperation) break;
  }
  return { kind: 'transact', guards: [], operations: transactOperations };
}

function toTransactOperation(request: Operation): TransactOperation | number {
  if (request.type === 'impossible') return BAD_ARGUMENTS;
  const { path } = request;
  switch (request.type) {
    case 'create': {
      const { data, nodeKind, sequential, ttlMs } = request;
      const acl = toStoredAcl(request.acl);
      if (typeof acl === 'number') return acl;
      return validateOrCode({ kind: 'create', path, data, nodeKind, sequential, ttlMs, acl });
    }
    case 'delete':
      if (UNDELETABLE.has(path)) return BAD_ARGUMENTS;
      return validateOrCode({
        kind: 'delete',
        path,
        version: toExpectedVersion(request.version),
      });
    case 'setData':
      return validateOrCode({
        kind: 'set',
        path,
        data: request.data,
        version: toExpectedVersion(request.version),
      });
    case 'check':
      if (validatePath(path) !== undefined) return BAD_ARGUMENTS;
      return {
        kind: 'check',
        path,
        version: toExpectedVersion(request.version),
      };
    default:
      return unreachable(request);
  }
}

/**
 * Returns the expected version. A value below −1 is mapped to one that no node has, so that the
 * check fails.
 */
function toExpectedVersion(version: number): number {
  return version < -1 ? NO_VERSION : version;
}

function validateOrCode<B extends CommandBody>(body: B): B | number {
  const validationError = validateBody(body);
  return validationError === undefined
    ? body
    : (toZooKeeperCode(validationError.code) ?? BAD_ARGUMENTS);
}

const OPEN_ACL_ENTRY: AclEntry = { scheme: 'world', id: 'anyone', permissions: PERMISSIONS_ALL };
const OPEN_ACL: readonly AclEntry[] = [OPEN_ACL_ENTRY];
const EMPTY_ACL: readonly AclEntry[] = [];

/**
 * Converts an ACL to the form that the tree stores, in which an empty list means unrestricted.
 * Returns ZooKeeper's error code if it is invalid. The tree resolves the `auth` scheme.
 */
function toStoredAcl(acl: readonly RequestedAclEntry[]): readonly AclEntry[] | number {
  if (acl.length === 1 && isSameAclEntry(acl[0]!, OPEN_ACL_ENTRY)) return EMPTY_ACL;
  if (acl.length === 0 || acl.length > ACL_ENTRIES_MAX) return INVALID_ACL;
  const storedAcl: AclEntry[] = [];
  for (const entry of acl) {
    const storedEntry = toStoredAclEntry(entry);
    if (typeof storedEntry === 'number') return storedEntry;
    if (!storedAcl.some((existingEntry) => isSameAclEntry(existingEntry, storedEntry)))
      storedAcl.push(storedEntry);
  }
  return storedAcl;
}

export function toClientAcl(acl: readonly AclEntry[]): readonly AclEntry[] {
  return acl.length === 0 ? OPEN_ACL : acl;
}

function toStoredAclEntry({ permissions, scheme, id }: RequestedAclEntry): AclEntry | number {
  // The "auth" scheme needs no ID, and kazoo sends null for an empty one.
  if (scheme === 'auth') return { permissions, scheme, id: id ?? '' };
  if (scheme === undefined || !SCHEMES.has(scheme)) return INVALID_ACL;
  if (id === undefined) return MARSHALLING_ERROR;
  return isValidAclId(scheme, id) ? { permissions, scheme, id } : INVALID_ACL;
}

const SCHEMES: ReadonlySet<string> = new Set(['world', 'digest', 'ip', 'x509', 'cert']);

function isValidAclId(scheme: string, id: string): boolean {
  if (scheme === 'world') return id === 'anyone';
  if (scheme === 'ip') return parseIpRange(id) !== undefined;
  return scheme === 'digest' ? id.split(':').length === 2 : id !== '';
}

function isSameAclEntry(a: RequestedAclEntry, b: AclEntry): boolean {
  return a.permissions === b.permissions && a.scheme === b.scheme && a.id === b.id;
}
