/**
 * The web UI's HTTP client. It sends requests to the member that served the page, using relative
 * URLs, and reports errors with the member's own messages.
 */
import { currentRoute, type Query, withQuery } from '../router.js';
import { getSessionKey, hasOidcSession, keyHeaders, storeSessionKey } from './session-keys.js';

/** A failed request: either a problem document from the member, or no response at all. */
export class ApiError extends Error {
  readonly code: string;
  /** Whether the request may have taken effect despite the error. */
  readonly isOutcomeUnknown: boolean;

  constructor(code: string, detail: string, isOutcomeUnknown: boolean) {
    super(detail);
    this.code = code;
    this.isOutcomeUnknown = isOutcomeUnknown;
  }
}

const TIMEOUT_MS = 10_000;

export interface RequestOptions {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: BodyInit;
  readonly signal?: AbortSignal;
}

/**
 * Sends a request, and throws an `ApiError` unless it succeeds. It is retried only if the member
 * rejected an expired session that could then be renewed.
 */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const key = getSessionKey();
  try {
    return await send(path, options);
  } catch (error) {
    if (!isUnauthenticated(error) || !hasOidcSession()) throw error;
    // A provider revokes a refresh token that is used twice, so all tabs share one lock.
    await navigator.locks.request('rollcall.session', () => renewSession(key));
    if (getSessionKey() === key) throw error;
    return send(path, options);
  }
}

/** How long a write to `localStorage` may take to reach the processes of other tabs. */
const STORAGE_PROPAGATION_MS = 1_000;

const isUnauthenticated = (error: unknown): boolean =>
  error instanceof ApiError && error.code === 'UNAUTHENTICATED';

/** Replaces the session key, or removes it if the provider refuses. An outage leaves it in place. */
async function renewSession(expiredKey: string): Promise<void> {
  if (getSessionKey() !== expiredKey) return;
  const key = await postOidc<{ key: string }>('renew', {}).then(
    (session) => session.key,
    (error) => (isUnauthenticated(error) ? '' : expiredKey),
  );
  // The user may have signed out in the meantime.
  if (getSessionKey() === expiredKey) storeSessionKey(key);
  // Hold the lock until other tabs can read the new key, or they would reuse the refresh token.
  await new Promise((resolve) => setTimeout(resolve, STORAGE_PROPAGATION_MS));
}

/** Calls a step of the member's OpenID Connect flow. */
export async function postOidc<Result>(step: string, body: object): Promise<Result> {
  const headers = { 'content-type': 'application/json' };
  return (
    await send(`oidc/${step}`, { method: 'POST', headers, body: JSON.stringify(body) })
  ).json();
}

async function send(path: string, options: RequestOptions): Promise<Response> {
  const isWrite = (options.method ?? 'GET') !== 'GET';
  const namespace = currentRoute.peek().query.namespace;
  // The timeout applies only until the response starts, because an event stream never ends.
  const timeoutController = new AbortController();
  const timer = setTimeout(() => timeoutController.abort(), TIMEOUT_MS);
  const response = await fetch(path, {
    ...options,
    signal: AbortSignal.any([
      timeoutController.signal,
      ...(options.signal ? [options.signal] : []),
    ]),
    // Make the browser revalidate any cached response.
    cache: 'no-cache',
    headers: {
      ...(namespace === undefined ? {} : { 'rollcall-namespace': namespace }),
      ...keyHeaders(),
      ...options.headers,
    },
  }).catch((error: unknown) => {
    if (options.signal?.aborted) throw error;
    throw new ApiError('UNREACHABLE', 'The member is not responding.', isWrite);
  });
  clearTimeout(timer);
  if (response.ok) return response;
  throw await toApiError(response, isWrite);
}

/** The statuses with which a proxy reports that it has not reached a member. */
const GATEWAY_STATUSES: readonly number[] = [502, 503, 504];

async function toApiError(response: Response, isWrite: boolean): Promise<ApiError> {
  const { status } = response;
  const { code, detail, outcome } = (await response.json().catch(() => undefined)) ?? {};
  // A proxy may have returned a 5xx error for a write that was applied.
  const isOutcomeUnknown = outcome === undefined ? isWrite && status >= 500 : outcome === 'unknown';
  if (code !== undefined && detail !== undefined)
    return new ApiError(String(code), String(detail), isOutcomeUnknown);
  return new ApiError(
    GATEWAY_STATUSES.includes(status) ? 'UNREACHABLE' : `HTTP ${status}`,
    `The member, or a proxy in front of it, responded with status ${status}.`,
    isOutcomeUnknown,
  );
}

const API = '../api/v1/';

/**
 * Builds a REST API path. Each segment is encoded separately, because names may contain any
 * character.
 */
export function apiPath(parts: readonly string[], query: Query = {}): string {
  return withQuery(`${API}${parts.map(encodeURIComponent).join('/')}`, query);
}

export function sendJson(method: string, path: string, body?: object): Promise<Response> {
  return request(path, {
    method,
    headers: { 'content-type': 'application/json' },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
}
