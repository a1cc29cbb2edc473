/** The requests of the differential test, and the interface of their generators. */
import type { Random } from '../../../../src/common/lib/environment.js';

export interface Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** The path and query string. It may contain placeholders from `indexAt`, as may a text body. */
  readonly path: string;
  readonly body?: string | Buffer;
}

/**
 * A response in a form that does not depend on the server. Each index is replaced by the number of
 * the request that caused it, which is called its step.
 */
export interface Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number>>;
  readonly body: unknown;
}

/** Matches a placeholder, including the quotes that it has in a JSON body. */
export const INDEX_PLACEHOLDER = /"?\{step (-?\d+)\}"?/g;

/** Returns a placeholder for the index that each server has reported for a step. */
export function indexAt(step: number): string {
  return `{step ${step}}`;
}

/** Generates one sequence of requests for one part of the API. */
export interface Workload {
  /** Requests that remove everything that an earlier sequence wrote. */
  readonly reset: readonly Request[];
  next(): Request;
  /** Receives Consul's response to each request, so that later requests can refer to it. */
  observe(request: Request, response: Response): void;
}

export type WorkloadFactory = (random: Random) => Workload;

export function get(path: string): Request {
  return { method: 'GET', path };
}

/** Returns a PUT request, with `body` as JSON. */
export function put(path: string, body?: object): Request {
  return { method: 'PUT', path, body: body === undefined ? '' : JSON.stringify(body) };
}
