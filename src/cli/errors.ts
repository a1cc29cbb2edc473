/**
 * Maps errors to what the CLI user sees: a message, a hint on what to do, and an exit code. The
 * hint table is exhaustive, so a new error code without a hint does not compile. Nothing here
 * prints.
 */
import {
  type ErrorCode,
  type ErrorReason,
  isRollcallError,
  type RollcallError,
} from '../common/model/errors.js';

export const EXIT = {
  ok: 0,
  failure: 1,
  usage: 2,
  /** There is no quorum, or no member responds. */
  noQuorum: 3,
  /** `serve` only: this member must not run on this data directory. Restarting it does not help. */
  cannotRestart: 4,
  /** `apply --dry-run` only: the cluster differs from the files. */
  drift: 5,
  /**
   * `lock` only: the lock was lost while COMMAND ran. Few programs use this exit code themselves.
   */
  lost: 123,
  /** Same as timeout(1). */
  timeout: 124,
  /** `lock` only: it failed before COMMAND ran. Same as timeout(1) and env(1). */
  notRun: 125,
  /** The shell convention for Ctrl-C: 128 + SIGINT. */
  interrupted: 130,
} as const;

/** Thrown to end the command with an exit code, and optionally a final message and hint. */
export class Exit extends Error {
  override readonly name = 'Exit';
  readonly code: number;
  readonly hint: string;
  /** The signal that killed a wrapped command. The CLI re-raises it on itself. */
  readonly signal: NodeJS.Signals | undefined;

  constructor(code: number, message = '', hint = '', signal?: NodeJS.Signals) {
    super(message);
    this.code = code;
    this.hint = hint;
    this.signal = signal;
  }
}

/** A general failure, with exit code 1. */
export class Failure extends Exit {
  constructor(message: string, hint?: string) {
    super(EXIT.failure, message, hint);
  }
}

/** An invalid command line. The command exits with code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly hint: string;

  constructor(message: string, hint: string) {
    super(message);
    this.hint = hint;
  }
}

interface ErrorResolution {
  /** What to do about the error. Empty if there is nothing to add to the message. */
  readonly hint: string;
  readonly exitCode: number;
}

export const FIND_MEMBERS_HINT =
  "check that the members are running, or specify other members' client addresses (port 8655) with --endpoints or ROLLCALL_ENDPOINTS; `rollcall dev` starts a local cluster for testing";
/** The hint for ID_IN_USE. The error message already names the holder of the ID. */
const ID_IN_USE_HINT =
  'if the holder is another server, give this one a different --id; if it is an earlier run of this server, stop that first, or use --takeover, which deregisters the holder even if it is healthy';
const REPORT_BUG_HINT = "this is a bug: please report it with the member's log";

const HINTS: Readonly<Record<ErrorCode, string>> = {
  NO_NODE: 'list what exists with `rollcall services` and `rollcall tree list /`',
  NODE_EXISTS: 'choose another name, or change the existing node',
  NO_PARENT: 'create the parent first, or use `tree create --parents`',
  BAD_VERSION: 'another client changed it: read it again before you retry',
  NOT_EMPTY: 'delete its children first',
  NO_CHILDREN_FOR_EPHEMERALS: 'create it below a node that is not ephemeral',
  GUARD_FAILED:
    'another client changed a node that the transaction checks: read it again before you retry',
  INVALID_ARGUMENT: 'see the --help of this command',
  TOO_LARGE:
    'a node holds at most 1 MiB: store the data elsewhere and keep only its location in the node',
  SESSION_EXPIRED: 'run the command again: it opens a new session',
  MOVED: 'another process uses the same session: open one for each process',
  WRONG_SECRET: 'the session belongs to another client: open a new one',
  SEQ_GAP: REPORT_BUG_HINT,
  SEQ_REUSED: REPORT_BUG_HINT,
  RESULT_DROPPED: 'read the state to see whether the change was applied',
  WINDOW_FULL: 'wait for some requests of this session to complete, then try again',
  NO_SESSION: 'run the command again: it opens a new session',
  ID_IN_USE: ID_IN_USE_HINT,
  REPLACED: 'two servers use the same ID: give each its own --id',
  DENIED:
    'use other credentials, or ask an admin to add a role with `rollcall access grant IDENTITY ROLE --add`',
  QUOTA_EXCEEDED: '`rollcall quota` and `rollcall tree quota` show the quotas and their usage',
  NO_QUORUM: 'start the members that are down: `rollcall status` lists the unreachable ones',
  TIMEOUT: 'see `rollcall status` and `rollcall members`, then try again',
  ABORTED: 'the request was cancelled: try again',
  OVERLOADED: 'the member is overloaded: try again in a moment',
  BEHIND: 'try again in a moment, or use another member with --endpoints',
  UNAVAILABLE: FIND_MEMBERS_HINT,
  CLOSED: 'the connection was closed: try again',
  PROTOCOL:
    'check that --endpoints points to the client port (8655) of a member with a compatible version',
  COMPACTED: 'that revision has been compacted: start again from a snapshot',
  WRONG_CLUSTER:
    'list endpoints of only one cluster in --endpoints; run `rollcall status` with each endpoint to see its cluster',
  NEWER_VERSION: 'upgrade the members that run an older build: `rollcall status` lists them',
  OLDER_VERSION: 'keep the build that wrote it, or start this build on an empty data directory',
  WRONG_MEMBER: 'give each member a data directory of its own with --data-dir',
  REMOVED: 'empty its data directory and start it with --join',
  QUORUM_AT_RISK: 'first restore the unreachable members: `rollcall status` lists them',
  CONFIRMATION_REQUIRED:
    'fix the reported condition first, or add the flag that confirms the change',
  FAILED_PRECONDITION: 'see `rollcall services show SERVICE`',
  NO_INSTANCE: 'see `rollcall instances SERVICE`, or wait for one with `rollcall wait SERVICE`',
  DEREGISTERED: 'see who removed it, and why, with `rollcall why SERVICE/ID`',
  UNIMPLEMENTED:
    'this member does not support the request: send it to another one with --endpoints',
  CORRUPT: 'a member detected corrupt data and does not serve it: see its log',
  INTERNAL: REPORT_BUG_HINT,
  UNAUTHENTICATED:
    'use unexpired credentials issued by this cluster: if you signed in, repeat `rollcall login`; otherwise see `rollcall access token --help` and `rollcall cert client --help`',
};

/** Exit codes by error code. All other errors exit with 1. */
const EXIT_CODES: Readonly<Partial<Record<ErrorCode, number>>> = {
  INVALID_ARGUMENT: EXIT.usage,
  NO_QUORUM: EXIT.noQuorum,
  TIMEOUT: EXIT.timeout,
  UNAVAILABLE: EXIT.noQuorum,
};

/**
 * Returns the message, hint and exit code for any error. `endpoints` is used only in the message
 * for UNAVAILABLE.
 */
export function describeFailure(
  error: unknown,
  endpoints: string,
): ErrorResolution & Pick<Error, 'message'> {
  if (error instanceof Exit) {
    return { message: error.message, hint: error.hint, exitCode: error.code };
  }
  if (error instanceof UsageError) {
    return { message: error.message, hint: error.hint, exitCode: EXIT.usage };
  }
  if (isRollcallError(error)) {
    const resolution = resolveError(error);
    const message =
      error.code === 'UNAVAILABLE'
        ? `no member responded in time at ${error.endpoint ?? endpoints}`
        : error.message;
    const outcomeNote = error.outcome === 'unknown' ? ' (it may have been applied)' : '';
    return { message: message + outcomeNote, ...resolution };
  }
  const cause = findSystemError(error);
  if (cause !== undefined) {
    const { message, code = '' } = cause;
    const hint = findCause(code, message)?.hint ?? '';
    return { message: message || code, hint, exitCode: EXIT.failure };
  }
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return { message: text, hint: REPORT_BUG_HINT, exitCode: EXIT.failure };
}

/** Returns the hint and exit code for a `RollcallError`. */
export function resolveError(error: RollcallError): ErrorResolution {
  const { code, reason, message } = error;
  const forceHint = code === 'CONFIRMATION_REQUIRED' ? ', or add --force' : '';
  const ownHint = error.hint && error.hint + forceHint;
  const cause = findCause(code, message, reason);
  // An error code from a newer member may be missing from the table.
  const hint = ownHint ?? cause?.hint ?? HINTS[code] ?? HINTS.INTERNAL;
  return { hint, exitCode: cause?.isUsage ? EXIT.usage : (EXIT_CODES[code] ?? EXIT.failure) };
}

/**
 * Returns the message of the innermost operating system error in the cause chain, or undefined if
 * there is none.
 */
export function describeCause(error: unknown): string | undefined {
  const cause = findSystemError(error);
  return cause && (cause.message || cause.code);
}

function findSystemError(error: unknown): NodeJS.ErrnoException | undefined {
  if (!(error instanceof Error)) return undefined;
  // An AggregateError has one error per address that was tried. Use the first.
  const innerError = error instanceof AggregateError ? error.errors[0] : error.cause;
  const { code } = error as NodeJS.ErrnoException;
  const isSystemError = typeof code === 'string' && /^E[A-Z0-9]+$|^UND_ERR_/.test(code);
  return findSystemError(innerError) ?? (isSystemError ? error : undefined);
}

/**
 * A specific cause of an error with its own hint, for cases that the error code alone does not
 * distinguish. `test/e2e/diagnostics/error-hints.test.ts` reproduces each cause, so it detects entries
 * that no longer match a real failure.
 */
interface Cause {
  /** A `RollcallError` code or a system error code. */
  readonly code: string;
  /** The error reason to match. If omitted, any reason matches. */
  readonly reason?: ErrorReason;
  /**
   * A pattern for the error message. Use it only for operating system errors and for rejections by
   * the replicated state machine, which carry no reason. If omitted, any message matches.
   */
  readonly pattern?: RegExp;
  /** If set, the cause applies only where a command selects it with `rethrowWithHint`. */
  readonly isContextual?: true;
  readonly hint: string;
  /** If set, the error is a usage error and exits with code 2. */
  readonly isUsage?: true;
}

/** The known causes. The first match wins. */
export const CAUSES = {
  unknownRule: {
    code: 'NO_NODE',
    isContextual: true,
    hint: 'list roles, identities and tokens with `rollcall access list`',
  },
  unknownNamespace: {
    code: 'NO_NODE',
    isContextual: true,
    hint: 'list namespaces with `rollcall namespaces list`',
  },
  existingNamespace: {
    code: 'NODE_EXISTS',
    isContextual: true,
    hint: 'use it with --namespace, or choose another name',
  },
  unknownToken: {
    code: 'INVALID_ARGUMENT',
    isContextual: true,
    hint: 'create the token with `rollcall access token create NAME --role ROLE`',
  },
  noCredentials: {
    code: 'DENIED',
    // Members identify a client by its IP address if it presented no credentials.
    pattern: /not permitted: (ip:\S+|anonymous) (does not have the permission|has no role) /,
    hint: 'no token was sent: set ROLLCALL_TOKEN, give --token-file a file that is not empty, run `rollcall login`, or use a certificate with --cert and --key',
  },
  blockedId: {
    code: 'DENIED',
    pattern: /was deregistered by .*, (until it is unblocked|for another)/,
    hint: 'use another --id, or ask the operator to unblock this one with `rollcall undrain SERVICE/ID`',
  },
  tlsRequired: {
    code: 'UNAUTHENTICATED',
    reason: 'TLS_REQUIRED',
    hint: 'specify the CA certificate file with --ca or ROLLCALL_CA',
  },
  plaintextToken: {
    code: 'INVALID_ARGUMENT',
    // The SDK raises this error instead of sending a token over an unencrypted connection.
    reason: 'PLAINTEXT_TOKEN',
    hint: 'specify the CA certificate file with --ca; use --insecure only on a trusted network',
    isUsage: true,
  },
  invalidTlsFiles: {
    code: 'INVALID_ARGUMENT',
    reason: 'INVALID_TLS_OPTIONS',
    hint: 'check the files given by --ca, --cert and --key, or by ROLLCALL_CA, ROLLCALL_CERT and ROLLCALL_KEY',
    isUsage: true,
  },
  issuerUnreachable: {
    code: 'UNAVAILABLE',
    reason: 'ISSUER_KEYS_UNAVAILABLE',
    hint: 'the members are up, but cannot reach or trust the issuer of this JWT: see access.issuer_keys_failed in their log, and use a token meanwhile',
  },
  tokenExpired: {
    code: 'UNAUTHENTICATED',
    reason: 'TOKEN_EXPIRED',
    hint: 'an admin can issue a new token with `rollcall access token create NAME --replace`',
  },
  clientCertificateExpired: {
    code: 'UNAUTHENTICATED',
    reason: 'CLIENT_CERTIFICATE_EXPIRED',
    hint: 'issue a new certificate with `rollcall cert client NAME` on the machine that has the CA key',
  },
  memberCertificateExpired: {
    code: 'UNAVAILABLE',
    reason: 'SERVER_CERTIFICATE_EXPIRED',
    hint: 'renew it with `rollcall cert member NAME --renew` on the machine that has the CA key, and copy it to the member, which reloads it without a restart',
  },
  hostnameMismatch: {
    code: 'UNAVAILABLE',
    reason: 'HOSTNAME_MISMATCH',
    hint: 'if a member runs there, use a host name or address that is in its certificate, or reissue the certificate with all of them: `rollcall cert member NAME --renew --host HOST`',
  },
  unknownCa: {
    code: 'UNAVAILABLE',
    reason: 'UNKNOWN_CA',
    hint: "specify this cluster's CA with --ca or ROLLCALL_CA, and inspect the certificates with `rollcall cert show`",
  },
  readOnlyDisk: {
    code: 'EROFS',
    hint: 'that file system is read-only: it was mounted that way, or remounted after a disk error (see `dmesg`)',
  },
  fullDisk: { code: 'ENOSPC', hint: 'free up space on that disk' },
  missingFile: {
    code: 'ENOENT',
    pattern: /no such file or directory/,
    hint: 'check the path; to write a file, its directory must exist',
  },
  permissionDenied: {
    code: 'EACCES',
    hint: 'give this user the necessary permission, or choose another path',
  },
} as const satisfies Readonly<Record<string, Cause>>;

const ALL_CAUSES: readonly Cause[] = Object.values(CAUSES);

export function findCause(code: string, text: string, reason?: ErrorReason): Cause | undefined {
  return ALL_CAUSES.find(
    (cause) =>
      cause.code === code &&
      !cause.isContextual &&
      (cause.reason === undefined || cause.reason === reason) &&
      (cause.pattern?.test(text) ?? true),
  );
}

/**
 * Returns a `catch` handler that rethrows an error with the hint of the given cause. Use it for
 * requests where that error code has only this one meaning.
 */
export function rethrowWithHint({ code, hint }: Cause): (error: unknown) => never {
  return (error) => {
    if (!isRollcallError(error) || error.code !== code) throw error;
    const { message, exitCode } = describeFailure(error, '');
    throw new Exit(exitCode, message, hint);
  };
}
