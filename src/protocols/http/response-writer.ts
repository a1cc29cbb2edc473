/**
 * Writes responses directly to the connection. Hono's Node.js adapter would pipe a Response through
 * its own stream, which costs more than all other work for a request.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { Http2ServerRequest, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Context } from 'hono';
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import type { Chunk } from '../http-common/gzip-blocks.js';
import { writeChunks } from '../http-common/response-body.js';
import type { HttpEnv } from './auth.js';

type HttpContext = Context<HttpEnv>;

/** A response body. An array of chunks is sent concatenated. */
type Body = string | Uint8Array | readonly (string | Uint8Array | Chunk)[];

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
  const chunks = Array.isArray(body) ? body : [body];
  const bytes = chunks.reduce(
    (sum, chunk) => sum + (typeof chunk === 'string' ? Buffer.byteLength(chunk) : chunk.length),
    0,
  );
  if (bytes > HTTP_IMMEDIATE_RESPONSE_BYTES_MAX)
    await c.get('responseScheduler').waitOrReject(bytes);
  response.writeHead(status, status === 304 ? headers : { ...headers, 'content-length': bytes });
  if (!Array.isArray(body)) response.end(body);
  else await writeChunks(response, chunks, c.get('responseScheduler').time);
  return RESPONSE_ALREADY_SENT;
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
 * and works with `grep`.
 */
function formatJson(json: object): string {
  const definedEntries = Object.entries(json).filter(([, value]) => value !== undefined);
  const fields = definedEntries.map(([name, value]) => {
    const isNonEmptyArray = Array.isArray(value) && value.length > 0;
    const items = isNonEmptyArray ? value.map((item) => JSON.stringify(item)).join(',\n') : '';
    return `${JSON.stringify(name)}:${isNonEmptyArray ? `[\n${items}\n]` : JSON.stringify(value)}`;
  });
  return `{${fields.join(',')}}\n`;
}

export type HttpChannel = Socket | ServerHttp2Stream;

export function getHttpChannel(request: IncomingMessage | Http2ServerRequest): HttpChannel {
  return request instanceof Http2ServerRequest ? request.stream : request.socket;
}
