/**
 * Sends a request of the global `fetch` again if the instance of a `run` has refused its stream.
 * That is safe whatever else the process has sent, which a repeat of the whole function is not.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import { wasOnlyStreamRefused } from './refused-streams.js';

/** After these, the function fails, and `run` may repeat it. */
const RESENDS_MAX = 3;

type FetchArguments = readonly [url: string, init: Readonly<Record<string, unknown>>];

/** The requests of one call of `fetch`. It makes several if it follows redirects. */
class FetchCall {
  #requestCount = 0;
  /** The method and the path of a request that the instance has refused. */
  #refused: string | undefined;
  #isAttributed = false;
  readonly #earlier: FetchCall | undefined;

  constructor(earlier?: FetchCall) {
    this.#earlier = earlier;
  }

  /** True if the next request replaces one that was known to belong to its attempt. */
  get isResendOfFirst(): boolean {
    return this.#requestCount === 0 && this.#earlier !== undefined && this.#earlier.#isAttributed;
  }

  /** A pool may queue the first request and create it in another context, so the count is no proof. */
  wasUnprocessed([url, { method = 'GET' }]: FetchArguments): boolean {
    if (this.#requestCount !== 1 || this.#refused === undefined) return false;
    const { pathname, search } = new URL(url);
    return this.#refused === `${String(method).toUpperCase()} ${pathname}${search}`;
  }

  onRequest(isAttributed: boolean): void {
    this.#requestCount++;
    this.#isAttributed = isAttributed;
  }

  onRefused(method: string | undefined, path: string): void {
    this.#refused = `${method} ${path}`;
  }
}

const storage = new AsyncLocalStorage<FetchCall>();

/** Returns the call of `fetch` that is creating a request, if it could be sent again. */
export const getFetchCall = (): FetchCall | undefined => storage.getStore();

type Send = (args: readonly unknown[]) => Promise<Response>;

export function fetchWithResends(send: Send, args: readonly unknown[]): Promise<Response> {
  const copy = copyArguments(args);
  if (copy === undefined) return send(args);
  const sendOnce = async (
    it: readonly unknown[],
    call: FetchCall,
    resendsLeft: number,
  ): Promise<Response> => {
    try {
      return await storage.run(call, send, it);
    } catch (error) {
      if (resendsLeft === 0 || !call.wasUnprocessed(copy) || !wasOnlyStreamRefused(error))
        throw error;
      // A reload retires all connections at once, so the pool must first read the other GOAWAYs.
      await setImmediate();
      return sendOnce(copy, new FetchCall(call), resendsLeft - 1);
    }
  };
  return sendOnce(args, new FetchCall(), RESENDS_MAX);
}

/**
 * Copies the arguments of an HTTPS request, because the caller may change them once `fetch` has
 * returned. Returns undefined if that would take a copy of the body.
 */
function copyArguments([input, init = {}]: readonly unknown[]): FetchArguments | undefined {
  const url = input instanceof URL ? input.href : input;
  if (typeof url !== 'string' || !url.startsWith('https:') || !isPlainObject(init))
    return undefined;
  const { body, headers = {} } = init;
  if (typeof (body ?? '') !== 'string' && !(body instanceof Blob)) return undefined;
  if (headers instanceof Headers) return [url, { ...init, headers: new Headers(headers) }];
  return isPlainObject(headers) ? [url, { ...init, headers: { ...headers } }] : undefined;
}

function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return value instanceof Object && Object.getPrototypeOf(value) === Object.prototype;
}
