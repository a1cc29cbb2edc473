/**
 * Translates a ZooKeeper request into a service request, or into the error code with which
 * ZooKeeper would reject it up front. Reads use session consistency: they see this member's state,
 * but never anything older than the client has seen.
 */
import { encodeBody, validateBody } from '../../codec/command.js';
import { unreachable } from '../../lib/assert.js';
import { parseIpRange } from '../../lib/net/address.js';
import type { CommandBody, TransactOperation } from '../../model/command.js';
import type { Revision } from '../../model/ids.js';
import { ACL_ENTRIES_MAX, TRANSACTION_OPERATIONS_MAX } from '../../model/limits.js';
import { type AclEntry, PERMISSIONS_ALL } from '../../model/node.js';
import { pathProblem } from '../../model/path.js';
import type { PointRead, Query } from '../../server/query.js';
import type { ReadRequest, WriteRequest } from '../../server/service.js';
import { BAD_ARGUMENTS, codeOf, INVALID_ACL, MARSHALLING_ERROR } from './jute/codes.js';
import type { AskedAclEntry, ZooKeeperRequest } from './jute/messages.js';

export interface Frame {
  readonly id: number;
  /** The session sequence number, used if the request is a write. */
  readonly seq: number;
  /** The minimum revision for a read: the last one the client has seen. */
  readonly floor: Revision;
}

type ChangeType = 'create' | 'delete' | 'setData' | 'setAcl' | 'multi' | 'closeSession';
type Change = Extract<ZooKeeperRequest, { readonly type: ChangeType }>;
type Multi = Extract<ZooKeeperRequest, { readonly type: 'multi' }>;
type Operation = Multi['operations'][number];
type Read = Extract<ZooKeeperRequest, { readonly type: 'exists' | 'getData' | 'getChildren' }>;

/** ZooKeeper's reserved nodes, which clients expect to exist. */
export const RESERVED_PATHS = ['/zookeeper', '/zookeeper/config', '/zookeeper/quota'] as const;
const UNDELETABLE: ReadonlySet<string> = new Set(['/', ...RESERVED_PATHS]);

/** A version that no node ever has. */
const NO_VERSION = 0x7fff_ffff;

const NOTHING: Query = { type: 'several', queries: [] };
/**
 * Replaces an invalid operation in a multi, so that earlier operations are still checked but
 * nothing is applied.
 */
const IMPOSSIBLE: TransactOperation = { kind: 'check', path: '/', version: NO_VERSION };

export function translate(
  request: ZooKeeperRequest,
  frame: Frame,
): WriteRequest | ReadRequest | number {
  switch (request.type) {
    case 'create':
    case 'delete':
    case 'setData':
    case 'setAcl':
    case 'multi':
    case 'closeSession':
      return change(request, frame);
    case 'exists':
    case 'getData':
    case 'getChildren':
      if (request.watch && pathProblem(request.path) !== undefined) return BAD_ARGUMENTS;
      return read(pointReadOf(request), frame);
    case 'addWatch':
      return pathProblem(request.path) === undefined ? askNothing(frame) : BAD_ARGUMENTS;
    case 'sync':
      return { ...askNothing(frame), consistency: 'linearizable' };
    case 'getAcl':
      return read({ type: 'acl', path: request.path }, frame);
    case 'getEphemerals':
      return read({ type: 'owned', prefix: request.prefix }, frame);
    case 'getAllChildrenNumber':
      return read({ type: 'count', path: request.path }, frame);
    case 'multiRead':
      return read({ type: 'several', queries: request.operations.map(pointReadOf) }, frame);
    default:
      return askNothing(frame);
  }
}

/**
 * Creates a read that fetches nothing. It keeps a locally known response in order with the others.
 */
export function askNothing(frame: Frame): ReadRequest {
  return read(NOTHING, frame);
}

export function read(query: Query, { id, floor }: Pick<Frame, 'id' | 'floor'>): ReadRequest {
  return { type: 'read', id, timeoutMs: 0, query, consistency: 'session', minRevision: floor };
}

export function isChange({ type }: ZooKeeperRequest): boolean {
  return ['create', 'delete', 'setData', 'setAcl', 'multi'].includes(type);
}

/** Returns the error code if an operation of a multi is invalid regardless of the tree's state. */
export function problemOf(operation: Operation): number | undefined {
  const understood = operationOf(operation);
  return typeof understood === 'number' ? understood : undefined;
}

function pointReadOf({ type, path }: Read): PointRead {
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

function change(request: Change, { id, seq }: Frame): WriteRequest | number {
  const body = bodyOf(request);
  if (typeof body === 'number') return body;
  return { type: 'write', id, seq, timeoutMs: 0, kind: body.kind, body: encodeBody(body) };
}

function bodyOf(request: Change): CommandBody | number {
  switch (request.type) {
    case 'multi':
      return transactOf(request);
    case 'closeSession':
      return { kind: 'closeSession' };
    case 'setAcl': {
      const { path } = request;
      if (pathProblem(path) !== undefined) return BAD_ARGUMENTS;
      const acl = listToKeep(request.acl);
      if (typeof acl === 'number') return acl;
      return checked({ kind: 'setAcl', path, acl, version: versionOf(request) });
    }
    default:
      return operationOf(request) as CommandBody | number;
  }
}

/**
 * Converts a multi to a transaction. Operations after an invalid one are dropped, since they would
 * never be tried.
 */
function transactOf({ operations }: Multi): CommandBody | number {
  if (operations.length > TRANSACTION_OPERATIONS_MAX) return BAD_ARGUMENTS;
  const wanted: TransactOperation[] = [];
  for (const operation of operations) {
    const understood = operationOf(operation);
    const isPossible = typeof understood !== 'number';
    wanted.push(isPossible ? understood : IMPOSSIBLE);
    if (!isPossible) break;
  }
  return { kind: 'transact', guards: [], operations: wanted };
}

function operationOf(request: Operation): TransactOperation | number {
  if (request.type === 'impossible') return BAD_ARGUMENTS;
  const { path } = request;
  switch (request.type) {
    case 'create': {
      const { data, nodeKind, sequential, ttlMs } = request;
      const acl = listToKeep(request.acl);
      if (typeof acl === 'number') return acl;
      return checked({ kind: 'create', path, data, nodeKind, sequential, ttlMs, acl });
    }
    case 'delete':
      if (UNDELETABLE.has(path)) return BAD_ARGUMENTS;
      return checked({ kind: 'delete', path, version: versionOf(request) });
    case 'setData':
      return checked({ kind: 'set', path, data: request.data, version: versionOf(request) });
    case 'check':
      if (pathProblem(path) !== undefined) return BAD_ARGUMENTS;
      return { kind: 'check', path, version: versionOf(request) };
    default:
      return unreachable(request);
  }
}

/**
 * Returns the expected version. A value below −1 is mapped to one that no node has, so that the
 * check fails.
 */
function versionOf({ version }: { readonly version: number }): number {
  return version < -1 ? NO_VERSION : version;
}

function checked<B extends CommandBody>(body: B): B | number {
  const problem = validateBody(body);
  return problem === undefined ? body : (codeOf(problem.code) ?? BAD_ARGUMENTS);
}

const OPEN: AclEntry = { scheme: 'world', id: 'anyone', permissions: PERMISSIONS_ALL };
const OPEN_LIST: readonly AclEntry[] = [OPEN];
const NO_LIST: readonly AclEntry[] = [];

/**
 * Converts an ACL to the form that the tree stores, in which an empty list means unrestricted.
 * Returns ZooKeeper's error code if it is invalid. The tree resolves the `auth` scheme.
 */
function listToKeep(acl: readonly AskedAclEntry[]): readonly AclEntry[] | number {
  if (acl.length === 1 && isSame(acl[0]!, OPEN)) return NO_LIST;
  if (acl.length === 0 || acl.length > ACL_ENTRIES_MAX) return INVALID_ACL;
  const kept: AclEntry[] = [];
  for (const entry of acl) {
    const wanted = entryToKeep(entry);
    if (typeof wanted === 'number') return wanted;
    if (!kept.some((earlier) => isSame(earlier, wanted))) kept.push(wanted);
  }
  return kept;
}

export function listToShow(acl: readonly AclEntry[]): readonly AclEntry[] {
  return acl.length === 0 ? OPEN_LIST : acl;
}

function entryToKeep({ permissions, scheme, id }: AskedAclEntry): AclEntry | number {
  // The "auth" scheme needs no ID, and kazoo sends null for an empty one.
  if (scheme === 'auth') return { permissions, scheme, id: id ?? '' };
  if (scheme === undefined || !SCHEMES.has(scheme)) return INVALID_ACL;
  if (id === undefined) return MARSHALLING_ERROR;
  return isValid(scheme, id) ? { permissions, scheme, id } : INVALID_ACL;
}

const SCHEMES: ReadonlySet<string> = new Set(['world', 'digest', 'ip', 'x509', 'cert']);

function isValid(scheme: string, id: string): boolean {
  if (scheme === 'world') return id === 'anyone';
  if (scheme === 'ip') return parseIpRange(id) !== undefined;
  return scheme === 'digest' ? id.split(':').length === 2 : id !== '';
}

function isSame(a: AskedAclEntry, b: AclEntry): boolean {
  return a.permissions === b.permissions && a.scheme === b.scheme && a.id === b.id;
}
