/** ZooKeeper's error codes, and the mapping from Rollcall's error codes to them. */
import type { ErrorCode } from '../../../common/model/errors.js';

export const OK = 0;
export const MARSHALLING_ERROR = -5;
export const UNIMPLEMENTED = -6;
export const BAD_ARGUMENTS = -8;
export const NO_NODE = -101;
export const NO_AUTH = -102;
export const BAD_VERSION = -103;
export const NO_CHILDREN_FOR_EPHEMERALS = -108;
export const NODE_EXISTS = -110;
export const NOT_EMPTY = -111;
export const SESSION_EXPIRED = -112;
export const INVALID_ACL = -114;
export const AUTH_FAILED = -115;
const SESSION_MOVED = -118;
export const NOT_READ_ONLY = -119;
export const NO_WATCHER = -121;
export const RECONFIG_DISABLED = -123;
export const QUOTA_EXCEEDED = -125;
/** The result code, in a multi response, of the operations after the one that failed. */
export const NOT_TRIED = -2;

/**
 * The ZooKeeper code for each Rollcall error code. The mapping is exhaustive: a new code does not
 * compile without a number or an explicit undefined.
 */
const CODES: Readonly<Record<ErrorCode, number | undefined>> = {
  NO_NODE,
  NODE_EXISTS,
  NO_PARENT: NO_NODE,
  BAD_VERSION,
  NOT_EMPTY,
  NO_CHILDREN_FOR_EPHEMERALS,
  GUARD_FAILED: BAD_VERSION,
  INVALID_ARGUMENT: BAD_ARGUMENTS,
  TOO_LARGE: BAD_ARGUMENTS,
  SESSION_EXPIRED,
  MOVED: SESSION_MOVED,
  DENIED: NO_AUTH,
  QUOTA_EXCEEDED,
  UNIMPLEMENTED,
  WRONG_SECRET: undefined,
  SEQ_GAP: undefined,
  SEQ_REUSED: undefined,
  RESULT_DROPPED: undefined,
  WINDOW_FULL: undefined,
  NO_SESSION: undefined,
  ID_IN_USE: undefined,
  REPLACED: undefined,
  NO_QUORUM: undefined,
  TIMEOUT: undefined,
  ABORTED: undefined,
  OVERLOADED: undefined,
  BEHIND: undefined,
  UNAVAILABLE: undefined,
  CLOSED: undefined,
  PROTOCOL: undefined,
  COMPACTED: undefined,
  WRONG_CLUSTER: undefined,
  NEWER_VERSION: UNIMPLEMENTED,
  OLDER_VERSION: UNIMPLEMENTED,
  WRONG_MEMBER: undefined,
  REMOVED: undefined,
  QUORUM_AT_RISK: undefined,
  CONFIRMATION_REQUIRED: undefined,
  FAILED_PRECONDITION: undefined,
  NO_INSTANCE: undefined,
  DEREGISTERED: undefined,
  CORRUPT: undefined,
  INTERNAL: undefined,
  UNAUTHENTICATED: AUTH_FAILED,
};

/**
 * Returns the ZooKeeper code for an error, or undefined if there is none. The connection is then
 * closed, which ZooKeeper clients handle.
 */
export function toZooKeeperCode(error: ErrorCode): number | undefined {
  return CODES[error];
}

const NAMES = new Map<number, string>([[OK, 'OK']]);
for (const [name, code] of Object.entries(CODES))
  if (code !== undefined && !NAMES.has(code)) NAMES.set(code, name);

/**
 * Returns the metrics label for a ZooKeeper code: the equivalent Rollcall error code, or else the
 * number.
 */
export function getCodeName(code: number): string {
  return NAMES.get(code) ?? String(code);
}
