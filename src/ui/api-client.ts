/** Asks the member that showed this page, and tells what went wrong in its own words. Everything is relative to the page. */
import { place, type Query, withQuery } from './router.js';
import { keyHeaders } from './session-keys.js';

/** What a member says of a failure: a problem document, or that nobody answered. */
export class Refusal extends Error {
  readonly code: string;
  /** Whether what was asked may have happened all the same. */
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

/** Throws a Refusal unless the answer is what was asked for. A change is never sent twice. */
export async function ask(path: string, asking: Asking = {}): Promise<Response> {
  const isWrite = (asking.method ?? 'GET') !== 'GET';
  const namespace = place.peek().query.namespace;
  // Only until an answer begins: a stream has no end.
  const waiting = new AbortController();
  const timer = setTimeout(() => waiting.abort(), TIMEOUT_MS);
  const answer = await fetch(path, {
    ...asking,
    signal: AbortSignal.any([waiting.signal, ...(asking.signal ? [asking.signal] : [])]),
    // The browser asks whether what it has still holds.
    cache: 'no-cache',
    headers: {
      ...(namespace === undefined ? {} : { 'rollcall-namespace': namespace }),
      ...keyHeaders(),
      ...asking.headers,
    },
  }).catch((error: unknown) => {
    if (asking.signal?.aborted) throw error;
    throw new Refusal('UNREACHABLE', 'The member does not answer.', isWrite);
  });
  clearTimeout(timer);
  if (answer.ok) return answer;
  throw await refusalOf(answer, isWrite);
}

async function refusalOf(answer: Response, isWrite: boolean): Promise<Refusal> {
  const said = await answer.json().catch(() => ({}));
  const { code = `HTTP ${answer.status}`, detail = answer.statusText, outcome } = said;
  // Whatever stands between may have given up on a change that was made.
  const isUnknown = outcome === undefined ? isWrite && answer.status >= 500 : outcome === 'unknown';
  return new Refusal(String(code), String(detail), isUnknown);
}

const API = '../api/v1/';

/** Names are encoded one by one: they may hold anything. */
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
