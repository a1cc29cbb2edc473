/** The REST route that reads and watches the values of nodes, on members and on agents. */

import { isUtf8 } from 'node:buffer';
import type * as wire from '../../../common/gen/index.js';
import { invalidArgument, RollcallError } from '../../../common/model/errors.js';
import { ROOT, validatePath } from '../../../common/model/path.js';
import type { Outgoing } from '../../../common/rpc/message-types.js';
import { fromJson, toJson } from '../../../common/rpc/proto-json.js';
import { send, sendJson } from '../response-writer.js';
import {
  booleanParam,
  EVENT_STREAM_MEDIA,
  integerParam,
  RESUME_HEADERS,
  stringParam,
  WATCH_PARAMETERS,
} from './parameter-schemas.js';
import { type Request, type RequestParams, toEtag } from './request-params.js';
import type { Route } from './route-builders.js';
import { wantsEventStream } from './sse-format.js';

export interface WatchTarget {
  readonly path: string;
  readonly isSubtree: boolean;
}

/** The source of nodes for one request, with the permissions of its client. */
export interface NodeReader {
  get(path: string): Promise<{ readonly data: Uint8Array; readonly revision: number } | undefined>;
  history(path: string): Promise<Outgoing<wire.HistoryResponse>>;
  sendList(request: wire.ListRequest): Promise<Response>;
  stream(target: WatchTarget): Promise<Response>;
}

export function createNodeReadRoute<Deps>(
  createReader: (c: Request, deps: Deps) => NodeReader,
): Route<Deps> {
  return {
    verb: 'GET',
    path: '/nodes/{path}',
    isPrivate: true,
    summary: "a node's value; ?list=true for its children, ?history=true for earlier values",
    parameters: {
      at: integerParam('return the value written at this revision'),
      history: booleanParam('return the current and earlier values, newest first'),
      list: booleanParam('list the children of the node'),
      recursive: booleanParam('with list or watch: include the whole subtree'),
      after: stringParam('with list: `nextAfter` from the previous page'),
      limit: integerParam('with list: maximum number of nodes'),
      withData: booleanParam('with list: include the values'),
      ...WATCH_PARAMETERS,
    },
    response: {
      anyOf: [
        { $ref: '#/components/schemas/ListResponse' },
        { $ref: '#/components/schemas/HistoryResponse' },
      ],
    },
    media: ['text/plain', 'application/octet-stream', ...EVENT_STREAM_MEDIA],
    headers: RESUME_HEADERS,
    handle: (c, deps, query) => readValue(c, createReader(c, deps), query),
  };
}

async function readValue(c: Request, reader: NodeReader, query: RequestParams): Promise<Response> {
  const path = parseNodePath(c);
  const { list, history, at, watch: _, ...page } = query;
  if (wantsEventStream(c, query)) {
    const { watch, recursive, heartbeatIntervalMs, ...otherParams } = query;
    if (Object.keys(otherParams).length === 0)
      return reader.stream({ path, isSubtree: recursive === true });
    throw invalidArgument('watch can only be combined with recursive and heartbeatIntervalMs');
  }
  if ([list, history, at !== undefined].filter((isSet) => isSet === true).length > 1)
    throw invalidArgument('use only one of list, history and at');
  if (list === true) return reader.sendList(fromJson('ListRequest', { path, ...page }));
  if (Object.keys(page).length > 0)
    throw invalidArgument(`${Object.keys(page).join(', ')} can only be used with list=true`);
  if (history === true) return sendHistory(c, await reader.history(path));
  if (at !== undefined) return sendValueAtRevision(c, { path, at }, reader);
  const value = await reader.get(path);
  if (value === undefined) throw new RollcallError('NO_NODE', `${path} does not exist`);
  return sendValue(c, value.data, value.revision);
}

/** An agent does not know the revision of the read, and must not report it as 0. */
function sendHistory(c: Request, history: Outgoing<wire.HistoryResponse>): Promise<Response> {
  return sendJson(c, { ...toJson('HistoryResponse', history), revision: history.revision });
}

async function sendValueAtRevision(
  c: Request,
  { path, at }: { readonly path: string; readonly at: unknown },
  reader: NodeReader,
): Promise<Response> {
  const { values = [] } = await reader.history(path);
  const entry = values.find(({ revision }) => revision === at);
  if (entry !== undefined) return sendValue(c, entry.data!, entry.revision!);
  const text = `no value written to ${path} at revision ${at} is retained: see ?history=true`;
  throw new RollcallError('NO_NODE', text);
}

/**
 * Responds with a node's value. The headers prevent stored content from executing in a browser
 * (XSS).
 */
function sendValue(c: Request, data: Uint8Array, revision: number): Promise<Response> {
  const etag = toEtag(revision);
  const headers = {
    etag,
    'cache-control': 'no-cache',
    'content-type': isUtf8(data) ? 'text/plain; charset=utf-8' : 'application/octet-stream',
    'content-security-policy': "default-src 'none'; sandbox",
    'x-content-type-options': 'nosniff',
  };
  if (c.req.header('if-none-match') === etag) return send(c, '', headers, 304);
  return send(c, data, headers);
}

const NODES_URL_PREFIX = '/api/v1/nodes';

/**
 * Returns the node path that follows /api/v1/nodes in the URL. Its segments may be percent-encoded,
 * but not the slashes between them.
 */
export function parseNodePath(c: Request): string {
  const encodedPath = new URL(c.req.url).pathname.slice(NODES_URL_PREFIX.length);
  const names = encodedPath.split('/').map(decodeSegment);
  if (names.some((name) => name.includes('/')))
    throw invalidArgument('a path segment must not contain /');
  const path = names.join('/') || ROOT;
  const validationError = validatePath(path);
  if (validationError !== undefined) throw invalidArgument(validationError);
  return path;
}

function decodeSegment(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    throw invalidArgument(`path segment "${name}" is not valid percent-encoding: URL-encode it`);
  }
}
