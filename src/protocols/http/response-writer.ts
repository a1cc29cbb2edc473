/**
 * Writes responses directly to the connection. Hono's Node.js adapter would pipe a Response through
 * its own stream, which costs more than all other work for a request.
 */

import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { Http2ServerRequest, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Context } from 'hono';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import { writeBody } from '../http-common/body-writer.js';
import { HTTP_SMALL_RESPONSE_BYTES_MAX } from '../http-common/limits.js';
import { ResponseBody } from '../http-common/response-body.js';
import { internBody } from '../http-common/response-body-cache.js';
import type { HttpEnv } from './auth.js';

type HttpContext = Context<HttpEnv>;

/** A response body. The array is a shared body with the text before and after it. */
type Body = string | Uint8Array | readonly [string, ResponseBody, string];

/** Returns the lease that accounts for the memory of the request's response. */
export const getLease = memoizeWeak((c: HttpContext) =>
  c
    .get('responseScheduler')
    .leaseFor(c.env.outgoing as ServerResponse, c.get('client')?.identities ?? []),
);

/**
 * Sends a response. Rejects with OVERLOADED if the body is large and the member's send buffer is
 * full.
 */
export async function send(
  c: HttpContext,
  body: Body,
  headers: OutgoingHttpHeaders,
  status: 200 | 304 = 200,
): Promise<Response> {
  const response = c.env.outgoing as ServerResponse;
  const [lease, scheduler] = [getLease(c), c.get('responseScheduler')];
  if (lease.isAbandoned) return RESPONSE_ALREADY_SENT;
  const isPlain = typeof body === 'string' || body instanceof Uint8Array;
  const shared = isPlain ? internBody(body) : body[1];
  const whole = isPlain
    ? shared
    : new ResponseBody([Buffer.from(body[0]), ...shared.chunks, Buffer.from(body[2])]);
  // The response to a write must not be replaced by an error that says that nothing was applied.
  const mayReject = c.req.method === 'GET';
  // Text cannot wait for capacity, because it is a copy that no budget counts meanwhile.
  if (!mayReject) lease.holdAdmitted(shared);
  else if (typeof body === 'string') lease.hold(shared);
  else await lease.retryWhileFull(() => lease.hold(shared));
  const { length } = whole;
  const write = async () => {
    if (mayReject && length > HTTP_SMALL_RESPONSE_BYTES_MAX)
      await lease.retryWhileFull(() => lease.admitWriter());
    response.writeHead(status, status === 304 ? headers : { ...headers, 'content-length': length });
    writeBody(response, whole, lease, scheduler);
    return RESPONSE_ALREADY_SENT;
  };
  // An `await` would retain this request's own copy of an interned body.
  return length > HTTP_IMMEDIATE_RESPONSE_BYTES_MAX ? scheduler.wait(length).then(write) : write();
}

/**
 * Returns the Age header, in seconds. Without contact with a leader, the last known state is served,
 * and the header says how stale it may be.
 */
export function getAgeHeader(staleAgeMs: number | undefined): { readonly age?: string } {
  return staleAgeMs === undefined ? {} : { age: String(Math.ceil(staleAgeMs / 1_000)) };
}

const JSON_TYPE = { 'content-type': 'application/json' };

/** Sends a JSON response. A string is assumed to be JSON already. */
export function sendJson(
  c: HttpContext,
  json: object | string,
  headers: OutgoingHttpHeaders = {},
): Promise<Response> {
  const text = typeof json === 'string' ? json : formatJson(json);
  return send(c, text, { ...headers, ...JSON_TYPE });
}

/**
 * Serializes JSON with each element of a top-level array on its own line, so that it is readable
 * and works with `grep`. `formatItem` returns the JSON of such an element.
 */
export function formatJson(
  json: object,
  formatItem: (item: never) => string = JSON.stringify,
): string {
  const definedEntries = Object.entries(json).filter(([, value]) => value !== undefined);
  const fields = definedEntries.map(([name, value]) => {
    const isNonEmptyArray = Array.isArray(value) && value.length > 0;
    const items = isNonEmptyArray ? value.map((item) => formatItem(item as never)).join(',\n') : '';
    return `${JSON.stringify(name)}:${isNonEmptyArray ? `[\n${items}\n]` : JSON.stringify(value)}`;
  });
  return `{${fields.join(',')}}\n`;
}

export type HttpChannel = Socket | ServerHttp2Stream;

export function getHttpChannel(request: IncomingMessage | Http2ServerRequest): HttpChannel {
  return request instanceof Http2ServerRequest ? request.stream : request.socket;
}
