/**
 * A `fetch` replacement for servers on the cluster's own network or loopback. It bypasses any proxy
 * configured in the environment, which `fetch` uses with NODE_USE_ENV_PROXY. Redirects are not
 * followed.
 */
import { once } from 'node:events';
import { type Agent, type IncomingMessage, request as requestPlain } from 'node:http';
import { request as requestTls } from 'node:https';
import { Readable } from 'node:stream';
import type { SecureContext } from 'node:tls';

export interface DirectRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | null;
  readonly signal?: AbortSignal;
  /**
   * Fails the request, or its body, once no bytes have moved for this long. Unlike a signal with a
   * timeout, it lets a large response cross a slow link.
   */
  readonly idleTimeoutMs?: number;
  /** For HTTPS: the trusted CAs and the client certificate. */
  readonly secureContext?: SecureContext | undefined;
  /** A connection pool. By default, each request has its own connection. */
  readonly agent?: Agent;
}

/** Status codes for which a `Response` must not have a body. */
const NULL_BODY_STATUSES = [204, 205, 304];

export async function fetchDirectly(url: string, options: DirectRequest): Promise<Response> {
  const { method = 'GET', headers = {}, body, idleTimeoutMs: timeout, ...requestOptions } = options;
  const request = url.startsWith('https:') ? requestTls : requestPlain;
  const call = request(url, { agent: false, method, headers, timeout, ...requestOptions });
  let pending: { destroy(error: Error): unknown } = call;
  if (timeout !== undefined) call.once('timeout', () => pending.destroy(new Error('timed out')));
  call.end(body ?? undefined);
  const [message] = (await once(call, 'response')) as [IncomingMessage];
  pending = message;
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
