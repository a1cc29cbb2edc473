/**
 * Classifies the result of a call from its status, its returned value or its error, however the
 * client library has wrapped it. Also detects whether the caller hit a local resource limit or
 * aborted, and whether the request was sent at all. Pure. A property whose getter throws counts as
 * absent.
 */
import type { ConnectTarget } from './connect-target.js';

/**
 * The result of a call. `error` counts against the instance. `client_error` is a 4xx response or
 * its gRPC equivalent: it does not count against the instance, but a rollout compares how often
 * each version returns one. `cancelled` says nothing about the instance, as after an early abort.
 */
export type CallResult = 'ok' | 'client_error' | 'error' | 'cancelled';

type Predicate<T> = (subject: T) => boolean;
type Fields = Readonly<Record<string, unknown>>;
type FieldReader<T> = (fields: Fields) => T | undefined;

/**
 * Maximum depth to which error causes are followed. `fetch` wraps an error once, and a dual-stack
 * connect wraps it once more.
 */
const DEPTH_MAX = 4;

const OUT_OF_MEMORY_MESSAGE = 'this machine has no memory left for another connection';
/**
 * Hints for local resource errors that would fail a call to any server, by error code. Errors that
 * affect only one server count against that server instead.
 */
const RESOURCE_LIMIT_HINTS: ReadonlyMap<unknown, string> = new Map([
  [
    'EMFILE',
    'this process has no file descriptors left: raise its limit (ulimit -n), or close connections',
  ],
  ['ENFILE', 'this machine has no file descriptors left: close connections, or raise its limit'],
  [
    'EADDRNOTAVAIL',
    'this machine has run out of local addresses or ephemeral ports: reuse connections instead of opening one per call',
  ],
  ['ENOBUFS', OUT_OF_MEMORY_MESSAGE],
  ['ENOMEM', OUT_OF_MEMORY_MESSAGE],
]);
const CONNECT_FAILURE_CODES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENETDOWN',
  'EHOSTDOWN',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
]);
/** The error codes with which `node:http`, axios, got and undici report an aborted request. */
const ABORT_CODES: ReadonlySet<unknown> = new Set([
  'ABORT_ERR',
  'ERR_CANCELED',
  'ERR_ABORTED',
  'UND_ERR_ABORTED',
]);

/**
 * The HTTP methods that are safe to repeat. A request of which nothing was written is retried on
 * another instance regardless of its method; any other request is retried only if it is idempotent.
 */
export const IDEMPOTENT_METHODS: ReadonlySet<string> = new Set([
  'GET',
  'HEAD',
  'OPTIONS',
  'PUT',
  'DELETE',
]);
/** Error codes that mean that an established connection was lost. */
export const CONNECTION_BROKEN_CODES: readonly string[] = [
  'ECONNRESET',
  'ECONNABORTED',
  'EPIPE',
  // TCP gives up with the last ICMP error that it has received, or else with a timeout.
  'ETIMEDOUT',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'UND_ERR_SOCKET',
];

/** The errors of Deno's `fetch` have no code. The URL in their messages cannot contain a space. */
const DENO_CONNECT_FAILURE = /^error sending request for url \(\S+\): client error \(Connect\)/;
const DENO_CONNECTION_BROKEN =
  /^Connection reset by peer |^peer closed connection without |^error sending request .*: client error \(SendRequest\): connection (?:closed|error)/;

/** Hard limit on the attempts of one call, including attempts that failed to connect. */
export const TOTAL_ATTEMPTS_MAX = 10;

/**
 * Returns whether a call has used up its attempts and must not be retried. Attempts that failed to
 * connect do not count against `maxAttempts`, because half of a service's instances may have died
 * at once. A limit of 1 disables retries.
 */
export function wasLastAttempt(
  maxAttempts: number,
  { made, refused }: { readonly made: number; readonly refused: number },
): boolean {
  return maxAttempts === 1 || made - refused >= maxAttempts || made >= TOTAL_ATTEMPTS_MAX;
}

const GRPC_OK = 0;
const GRPC_CANCELLED = 1;
const GRPC_UNAVAILABLE = 14;
/**
 * The error text with which grpc-js reports that a call never started because no connection could
 * be established.
 */
const NOT_CONNECTED = 'No connection established';
/** grpc-js passes on only the message of a socket's error, with its address and port. */
const GRPC_CONNECT_ERROR = /\bconnect E\w+ (\S+):(\d+)/;
/** The gRPC status codes that correspond to HTTP 5xx, except UNIMPLEMENTED. */
const GRPC_FAULTS: ReadonlySet<number> = new Set([2, 4, 13, GRPC_UNAVAILABLE, 15]);

const isGrpcFault = (code: number): boolean => GRPC_FAULTS.has(code);
const isServerError = (status: number): boolean => status >= 500;

/** Classifies an HTTP status. By default 500 and above are failures. */
export function classifyHttpStatus(
  status: number,
  isFailure: Predicate<number> = isServerError,
): CallResult {
  if (isFailure(status)) return 'error';
  return status >= 400 && status < 500 ? 'client_error' : 'ok';
}

/** Classifies a gRPC status. UNIMPLEMENTED is a client error, like a 404 for an unknown path. */
export function classifyGrpcStatus(
  code: number,
  isFailure: Predicate<number> = isGrpcFault,
): CallResult {
  if (code === GRPC_CANCELLED) return 'cancelled';
  if (isFailure(code)) return 'error';
  return code === GRPC_OK || isGrpcFault(code) ? 'ok' : 'client_error';
}

/**
 * Classifies a returned value by its numeric `status` or `statusCode`, or by the status of the
 * response from which it was made. Without either it is `ok`.
 */
export function classifyValue<T>(
  value: T,
  isFailure?: Predicate<T>,
  responseStatus = 0,
): CallResult {
  const status = Math.max(readStatusProperty(value) || 0, responseStatus);
  return classifyHttpStatus(status, isFailure && (() => isFailure(value)));
}

/**
 * Classifies a thrown error. An abort or a local resource limit is always `cancelled`, regardless
 * of `isFailure`.
 */
export function classifyError(error: unknown, isFailure?: Predicate<unknown>): CallResult {
  if (findResourceLimitHint(error) !== undefined || wasAborted(error)) return 'cancelled';
  const result = classifyErrorResponse(error) ?? 'error';
  if (isFailure === undefined) return result;
  if (isFailure(error)) return 'error';
  return result === 'error' ? 'ok' : result;
}

/**
 * Returns a hint if the error was caused by a local resource limit of the caller, otherwise
 * undefined.
 */
export function findResourceLimitHint(error: unknown): string | undefined {
  return findInErrorChain(
    error,
    (fields) => RESOURCE_LIMIT_HINTS.get(fields.code) ?? findResourceLimitInGrpcDetails(fields),
  );
}

/**
 * Appends the resource limit hint to the error's message and stack, so that logs show that the
 * server is not at fault.
 */
export function appendResourceLimitHint(error: unknown): void {
  appendHint(error, findResourceLimitHint(error));
}

/** Appends a hint to an error or, for `fetch`, to its cause: libraries match on "fetch failed". */
export function appendHintToCause(error: unknown, hint: string | undefined): void {
  appendHint(error instanceof TypeError ? (error.cause ?? error) : error, hint);
}

/** Appends a hint to the message and stack of an error, whose type and code the caller needs. */
function appendHint(error: unknown, hint: string | undefined): void {
  if (hint === undefined || !(error instanceof Error) || error.message.includes(hint)) return;
  const { message, stack = '' } = error;
  const messageWithHint = `${message}: ${hint}`;
  const descriptor = { configurable: true, writable: true };
  Reflect.defineProperty(error, 'message', { ...descriptor, value: messageWithHint });
  Reflect.defineProperty(error, 'stack', {
    ...descriptor,
    value: stack.replace(message, () => messageWithHint),
  });
}

/** Returns whether the error is a timeout, raised by an abort signal or by the client library. */
export function wasTimedOut(error: unknown): boolean {
  return matchesErrorChain(error, ({ name }) => name === 'TimeoutError');
}

/**
 * Returns whether the caller aborted the call, through a signal or explicitly. A timeout does not
 * count as an abort.
 */
export function wasAborted(error: unknown): boolean {
  if (wasTimedOut(error)) return false;
  return matchesErrorChain(error, ({ name, code, metadata }) => {
    const isGrpcCancellation = code === GRPC_CANCELLED && isObject(metadata);
    return isGrpcCancellation || name === 'AbortError' || ABORT_CODES.has(code);
  });
}

/**
 * Classifies the response attached to an error. A 2xx status counts as an error, because something
 * failed after the headers arrived.
 */
function classifyErrorResponse(error: unknown): CallResult | undefined {
  const status = findInErrorChain(error, findHttpStatus);
  if (status !== undefined) return status >= 300 ? classifyHttpStatus(status) : 'error';
  const code = findInErrorChain(error, ({ code, metadata }) =>
    typeof code === 'number' && isObject(metadata) ? code : undefined,
  );
  return code === undefined ? undefined : classifyGrpcStatus(code);
}

/**
 * Returns whether a connection could not be opened, so that nothing was sent on it.
 */
export function wasConnectFailure(error: unknown): boolean {
  return matchesErrorChain(
    error,
    (fields) =>
      (CONNECT_FAILURE_CODES.has(fields.code) &&
        fields.syscall !== 'read' &&
        fields.syscall !== 'write') ||
      wasNotConnected(fields),
  );
}

/**
 * Returns whether Deno's `fetch` failed to connect. The request may still have been sent, because
 * Deno repeats it on a new connection if a reused one breaks.
 */
export function wasDenoConnectFailure(error: unknown): boolean {
  return matchesErrorChain(error, (fields) => matchesDenoError(fields, DENO_CONNECT_FAILURE));
}

/** Returns whether an established connection was lost. */
export function wasConnectionBroken(error: unknown): boolean {
  return matchesErrorChain(
    error,
    (fields) =>
      CONNECTION_BROKEN_CODES.includes(String(fields.code)) ||
      matchesDenoError(fields, DENO_CONNECTION_BROKEN),
  );
}

function matchesDenoError({ message }: Fields, pattern: RegExp): boolean {
  return typeof message === 'string' && pattern.test(message);
}

/**
 * Returns the server to which a connection has failed, if the error names one. The URL in an error
 * of Bun's `fetch` does not count, because it stays that of the first request after a redirect.
 */
export function findConnectTarget(error: unknown): ConnectTarget | undefined {
  return findInErrorChain(error, (fields) => {
    const { address, hostname, port, details } = fields;
    const host = address ?? hostname;
    if (typeof host === 'string') return { host, port: Number(port) || undefined };
    const match = wasNotConnected(fields) ? GRPC_CONNECT_ERROR.exec(String(details)) : null;
    return match ? { host: match[1]!, port: Number(match[2]) } : undefined;
  });
}

function wasNotConnected({ code, details }: Fields): boolean {
  return code === GRPC_UNAVAILABLE && String(details).startsWith(NOT_CONNECTED);
}

function findResourceLimitInGrpcDetails(fields: Fields): string | undefined {
  if (!wasNotConnected(fields)) return undefined;
  return RESOURCE_LIMIT_HINTS.get(/\bconnect (E\w+)/.exec(String(fields.details))?.[1]);
}

/**
 * Finds the HTTP status in an error: on its `response` (axios, ky, superagent, got), or else on the
 * error itself (undici, http-errors and others).
 */
function findHttpStatus(fields: Fields): number | undefined {
  return (
    readStatusProperty(tryRead(fields, ({ response }) => response)) ?? readStatusProperty(fields)
  );
}

function readStatusProperty(value: unknown): number | undefined {
  if (!isObject(value)) return undefined;
  const status = tryRead(value, (fields) => fields.status);
  if (typeof status === 'number') return status;
  const statusCode = tryRead(value, (fields) => fields.statusCode);
  return typeof statusCode === 'number' ? statusCode : undefined;
}

/**
 * Reads from an application-supplied object and ignores exceptions. A throwing getter must not
 * change the outcome of the call.
 */
function tryRead<T>(fields: Fields, read: FieldReader<T>): T | undefined {
  try {
    return read(fields);
  } catch {
    return undefined;
  }
}

/** Returns whether the error, or one of its causes, passes the test. */
export function hasCause(error: unknown, test: (cause: object) => boolean): boolean {
  return matchesErrorChain(error, test);
}

function matchesErrorChain(error: unknown, test: (fields: Fields) => boolean): boolean {
  return findInErrorChain(error, (fields) => test(fields) || undefined) !== undefined;
}

/**
 * Searches the error and then its chain of causes for a value. An aggregate error matches only if
 * every inner error matches.
 */
function findInErrorChain<T>(error: unknown, read: FieldReader<T>, depth = 0): T | undefined {
  if (!isObject(error) || depth > DEPTH_MAX) return undefined;
  const directMatch = tryRead(error, read);
  if (directMatch !== undefined) return directMatch;
  const { cause, errors } = tryRead(error, ({ cause, errors }) => ({ cause, errors })) ?? {};
  if (!Array.isArray(errors) || errors.length === 0)
    return findInErrorChain(cause, read, depth + 1);
  const matches = errors.map((innerError) => findInErrorChain(innerError, read, depth + 1));
  return matches.includes(undefined) ? undefined : matches[0];
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}
