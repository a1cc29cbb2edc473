/**
 * Writes responses directly to the connection. Hono's Node.js adapter would pipe a Response through
 * its own stream, which costs more than all other work for a request.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { Http2ServerRequest, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response';
import type { Context } from 'hono';
import { HTTP_ANSWER_AT_ONCE_BYTES_MAX } from '../../model/limits.js';
import type { Exchange } from './auth.js';

type Asked = Context<Exchange>;

/** A response body. An array of chunks is sent concatenated. */
type Body = string | Uint8Array | readonly (string | Uint8Array)[];

/**
 * Sends a response. Rejects with OVERLOADED if the body is large and the member's send buffer is
 * full.
 */
export async function send(
  c: Asked,
  body: Body,
  headers: OutgoingHttpHeaders,
  status: 200 | 304 = 200,
): Promise<Response> {
  const out = c.env.outgoing as ServerResponse;
  const pieces = Array.isArray(body) ? body : [body];
  const bytes = pieces.reduce((sum, piece) => sum + Buffer.byteLength(piece), 0);
  if (bytes > HTTP_ANSWER_AT_ONCE_BYTES_MAX) await c.get('turns').next(bytes);
  out.writeHead(status, status === 304 ? headers : { ...headers, 'content-length': bytes });
  for (const piece of pieces.slice(0, -1)) out.write(piece);
  out.end(pieces.at(-1));
  return RESPONSE_ALREADY_SENT;
}

const JSON_TYPE = { 'content-type': 'application/json' };

/** Sends a JSON response. A string is assumed to be JSON already. */
export function sendJson(
  c: Asked,
  json: object | string,
  headers: OutgoingHttpHeaders = {},
): Promise<Response> {
  const text = typeof json === 'string' ? json : linesOf(json);
  return send(c, text, { ...headers, ...JSON_TYPE });
}

/**
 * Serializes JSON with each element of a top-level array on its own line, so that it is readable
 * and works with `grep`.
 */
function linesOf(json: object): string {
  const said = Object.entries(json).filter(([, value]) => value !== undefined);
  const fields = said.map(([name, value]) => {
    const isLong = Array.isArray(value) && value.length > 0;
    const items = isLong ? value.map((item) => JSON.stringify(item)).join(',\n') : '';
    return `${JSON.stringify(name)}:${isLong ? `[\n${items}\n]` : JSON.stringify(value)}`;
  });
  return `{${fields.join(',')}}\n`;
}

export type Line = Socket | ServerHttp2Stream;

export function lineOf(request: IncomingMessage | Http2ServerRequest): Line {
  return request instanceof Http2ServerRequest ? request.stream : request.socket;
}
