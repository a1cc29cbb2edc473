/** ZooKeeper's numbers for what went wrong, and which of them our own codes are. */
import type { ErrorCode } from '../../../model/errors.js';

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
export const SESSION_MOVED = -118;
export const NOT_READ_ONLY = -119;
export const NO_WATCHER = -121;
export const RECONFIG_DISABLED = -123;
export const QUOTA_EXCEEDED = -125;
/** Of the operations after the one that failed, in the answer to a multi. */
export const NOT_TRIED = -2;

/** Total: a new error code does not compile without its number, or the word that there is none. */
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
  NO_INSTANCE: undefined,
  DEREGISTERED: undefined,
  CORRUPT: undefined,
  INTERNAL: undefined,
  UNAUTHENTICATED: AUTH_FAILED,
};

/** undefined: ZooKeeper has no word for it, and the connection is closed, which its clients understand. */
export function codeOf(error: ErrorCode): number | undefined {
  return CODES[error];
}

const NAMES = new Map<number, string>([[OK, 'OK']]);
for (const [name, code] of Object.entries(CODES))
  if (code !== undefined && !NAMES.has(code)) NAMES.set(code, name);

/** For metrics: what the same failure is called elsewhere, or ZooKeeper's number. */
export function nameOf(code: number): string {
  return NAMES.get(code) ?? String(code);
}
