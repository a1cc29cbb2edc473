/**
 * The web UI's HTTP client. It sends requests to the member that served the page, using relative
 * URLs, and reports errors with the member's own messages.
 */
import { place, type Query, withQuery } from './router.js';
import { keyHeaders } from './session-keys.js';

/** A failed request: either a problem document from the member, or no response at all. */
export class Refusal extends Error {
  readonly code: string;
  /** Whether the request may have taken effect despite the error. */
  readonly isUnknown: boolean;

  constructor(code: string, detail: string, isUnknown: boolean) {
    super(detail);
    this.code = code;
    this.isUnknown = isUnknown;
  }
}

const TIMEOUT_MS = 10_000;

export interface Asking {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: BodyInit;
  readonly signal?: AbortSignal;
}

/** Sends a request, and throws an `ApiError` unless it succeeds. Writes are never retried. */
export async function ask(path: string, asking: Asking = {}): Promise<Response> {
  const isWrite = (asking.method ?? 'GET') !== 'GET';
  const namespace = place.peek().query.namespace;
  // The timeout applies only until the response starts, because an event stream never ends.
  const waiting = new AbortController();
  const timer = setTimeout(() => waiting.abort(), TIMEOUT_MS);
  const answer = await fetch(path, {
    ...asking,
    signal: AbortSignal.any([waiting.signal, ...(asking.signal ? [asking.signal] : [])]),
    // Make the browser revalidate any cached response.
    cache: 'no-cache',
    headers: {
      ...(namespace === undefined ? {} : { 'rollcall-namespace': namespace }),
      ...keyHeaders(),
      ...asking.headers,
    },
  }).catch((error: unknown) => {
    if (asking.signal?.aborted) throw error;
    throw new Refusal('UNREACHABLE', 'The member is not responding.', isWrite);
  });
  clearTimeout(timer);
  if (answer.ok) return answer;
  throw await refusalOf(answer, isWrite);
}

async function refusalOf(answer: Response, isWrite: boolean): Promise<Refusal> {
  const said = await answer.json().catch(() => ({}));
  const { code = `HTTP ${answer.status}`, detail = answer.statusText, outcome } = said;
  // A proxy may have returned a 5xx error for a write that was applied.
  const isUnknown = outcome === undefined ? isWrite && answer.status >= 500 : outcome === 'unknown';
  return new Refusal(String(code), String(detail), isUnknown);
}

const API = '../api/v1/';

/**
 * Builds a REST API path. Each segment is encoded separately, because names may contain any
 * character.
 */
export function apiPath(parts: readonly string[], query: Query = {}): string {
  return withQuery(`${API}${parts.map(encodeURIComponent).join('/')}`, query);
}

export async function act(method: string, path: string, body?: object): Promise<void> {
  await ask(path, {
    method,
    headers: { 'content-type': 'application/json' },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
}
