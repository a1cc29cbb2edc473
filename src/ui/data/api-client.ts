/**
 * The web UI's HTTP client. It sends requests to the member that served the page, using relative
 * URLs, and reports errors with the member's own messages.
 */
import { currentRoute, type Query, withQuery } from '../router.js';
import { keyHeaders } from './session-keys.js';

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

/** Sends a request, and throws an `ApiError` unless it succeeds. Writes are never retried. */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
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

async function toApiError(response: Response, isWrite: boolean): Promise<ApiError> {
  const body = await response.json().catch(() => ({}));
  const { code = `HTTP ${response.status}`, detail = response.statusText, outcome } = body;
  // A proxy may have returned a 5xx error for a write that was applied.
  const isOutcomeUnknown =
    outcome === undefined ? isWrite && response.status >= 500 : outcome === 'unknown';
  return new ApiError(String(code), String(detail), isOutcomeUnknown);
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
