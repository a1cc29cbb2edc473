/**
 * A `fetch` replacement for members and instances that bypasses any proxy configured in the
 * environment, which `fetch` uses with NODE_USE_ENV_PROXY. Their addresses are on the cluster's own
 * network or loopback. Redirects are not followed.
 */
import { once } from 'node:events';
import { type Agent, type IncomingMessage, request as requestPlain } from 'node:http';
import { request as requestTls } from 'node:https';
import { Readable } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { loadSecureContext } from '../client/core/secure-context.js';
import { findTls } from '../client/find-endpoints.js';

export interface DirectRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | null;
  readonly signal: AbortSignal;
  /** For HTTPS: the trusted CAs and the client certificate. */
  readonly secureContext?: SecureContext | undefined;
  /** A connection pool. By default, each request has its own connection. */
  readonly agent?: Agent;
}

/** Status codes for which a `Response` must not have a body. */
const NULL_BODY_STATUSES = [204, 205, 304];

export async function fetchDirectly(url: string, options: DirectRequest): Promise<Response> {
  const { method = 'GET', headers = {}, body, ...requestOptions } = options;
  const request = url.startsWith('https:') ? requestTls : requestPlain;
  const call = request(url, { agent: false, method, headers, ...requestOptions });
  call.end(body ?? undefined);
  const [message] = (await once(call, 'response')) as [IncomingMessage];
  // Later errors reach the caller through the response body stream.
  call.on('error', () => {});
  const { statusCode = 0, statusMessage = '', rawHeaders } = message;
  const isEmpty = NULL_BODY_STATUSES.includes(statusCode);
  if (isEmpty) message.resume();
  return new Response(isEmpty ? null : (Readable.toWeb(message) as ReadableStream), {
    status: statusCode,
    statusText: statusMessage,
    headers: rawHeaders.flatMap((name, i) => (i % 2 === 0 ? [[name, rawHeaders[i + 1]!]] : [])),
  });
}

/**
 * Fetches a member's Prometheus metrics as text. Rejects if access is denied or the request times
 * out.
 */
export async function readMetrics(httpAddress: string, timeoutMs: number): Promise<string> {
  // Import lazily: this module loads the whole protocol stack, which printing help does not need.
  const { TokenGuard, tokenHeaders, createTokenSource } = await import('../client/core/token.js');
  const tls = findTls();
  const token = new TokenGuard(createTokenSource(undefined), { isEncrypted: tls !== undefined });
  const url = `${tls === undefined ? 'http' : 'https'}://${httpAddress}/metrics`;
  const response = await fetchDirectly(url, {
    signal: AbortSignal.timeout(timeoutMs),
    headers: tokenHeaders(token.getTokenFor(httpAddress)),
    secureContext: tls && loadSecureContext(tls),
  });
  const text = await response.text();
  if (!response.ok)
    throw new Error(`${url} responded with status ${response.status}: ${text.trim()}`);
  return text;
}

/**
 * Returns the value of an unlabeled metric, named without its `rollcall_` prefix, or NaN if it is
 * missing.
 */
export function parseMetricValue(text: string, metric: string): number {
  return Number(new RegExp(`^rollcall_${metric} (\\S+)`, 'm').exec(text)?.[1]);
}
