/**
 * REST handlers that expose tree nodes as raw values. A value's ETag is the revision that wrote it,
 * so that a client can make a write conditional on the value it has read.
 */
import { isUtf8 } from 'node:buffer';
import type { Conversation } from '../../../api/local-client.js';
import { TREE } from '../../../api/tree.js';
import type * as wire from '../../../gen/index.js';
import { invalid, isRollcallError, RollcallError } from '../../../model/errors.js';
import { NODE_DATA_BYTES_MAX } from '../../../model/limits.js';
import { parentPath, pathProblem, ROOT } from '../../../model/path.js';
import { codec } from '../../../rpc/definitions.js';
import { fromJson, toJson } from '../../../rpc/json.js';
import type { Outgoing } from '../../../rpc/message-types.js';
import { send, sendJson } from '../response.js';
import { bytesOf, conditionOf, type Request, type Said, type Seen, tagOf } from './request.js';
import { type Parts, talk } from './route.js';
import { wantsEvents } from './sse-format.js';
import { followValue } from './value-stream.js';

export async function readValue(c: Request, parts: Parts, query: Said): Promise<Response> {
  const path = pathOf(c);
  const { list, history, at, watch: _, ...page } = query;
  if (wantsEvents(c, query)) {
    const { watch, recursive, ...others } = query;
    if (Object.keys(others).length === 0)
      return followValue(c, parts, { path, isSubtree: recursive === true });
    throw invalid('watch can only be combined with recursive');
  }
  if ([list, history, at !== undefined].filter((one) => one === true).length > 1)
    throw invalid('use only one of list, history and at');
  return talk(c, parts, async (talking) => {
    if (list === true) {
      const asked = fromJson('ListRequest', { path, ...page });
      return sendJson(c, toJson('ListResponse', await talking.run(TREE.List, asked)));
    }
    if (Object.keys(page).length > 0)
      throw invalid(`${Object.keys(page).join(', ')} can only be used with list=true`);
    if (history === true)
      return sendJson(c, toJson('HistoryResponse', await pastOf(path, talking)));
    return at === undefined ? valueNow(c, path, talking) : valueThen(c, { path, at }, talking);
  });
}

async function valueNow(c: Request, path: string, talking: Conversation): Promise<Response> {
  const { node } = await talking.run(TREE.Get, messageOf('GetRequest', { path }));
  if (node === undefined) throw new RollcallError('NO_NODE', `${path} does not exist`);
  return shown(c, node.data!, node.stat!.modifyRevision!);
}

async function valueThen(
  c: Request,
  { path, at }: { readonly path: string; readonly at: unknown },
  talking: Conversation,
): Promise<Response> {
  const { values = [] } = await pastOf(path, talking);
  const found = values.find(({ revision }) => revision === at);
  if (found !== undefined) return shown(c, found.data!, found.revision!);
  const text = `no value written to ${path} at revision ${at} is retained: see ?history=true`;
  throw new RollcallError('NO_NODE', text);
}

function pastOf(path: string, talking: Conversation): Promise<Outgoing<wire.HistoryResponse>> {
  return talking.run(TREE.History, messageOf('HistoryRequest', { path }));
}

/**
 * Responds with a node's value. The headers prevent stored content from executing in a browser
 * (XSS).
 */
function shown(c: Request, data: Uint8Array, revision: number): Promise<Response> {
  const tag = tagOf(revision);
  const headers = {
    etag: tag,
    'cache-control': 'no-cache',
    'content-type': isUtf8(data) ? 'text/plain; charset=utf-8' : 'application/octet-stream',
    'content-security-policy': "default-src 'none'; sandbox",
    'x-content-type-options': 'nosniff',
  };
  if (c.req.header('if-none-match') === tag) return send(c, '', headers, 304);
  return send(c, data, headers);
}

export async function writeValue(c: Request, parts: Parts, query: Said): Promise<Response> {
  const path = pathOf(c);
  const seen = conditionOf(c);
  const data = await bytesOf(c, NODE_DATA_BYTES_MAX);
  const writing = { path, data, seen, by: byOf(query), hasParents: query.parents === true };
  const stat = await talk(c, parts, (talking) => write(talking, writing));
  const { version, modifyRevision: revision } = stat;
  return sendJson(c, { path, version, revision }, { etag: tagOf(revision!) });
}

interface Writing {
  readonly path: string;
  readonly data: Uint8Array;
  readonly seen: Seen;
  readonly by: By;
  /** Whether to create missing ancestors. */
  readonly hasParents: boolean;
}

/** The actor and reason recorded in the node's value history. */
interface By {
  readonly actor: string;
  readonly reason: string;
}

function byOf({ actor = '', reason = '' }: Said): By {
  return { actor: actor as string, reason: reason as string };
}

/** Maximum attempts for a write that races with another client creating or deleting the node. */
const TRIES = 4;

async function write(talking: Conversation, writing: Writing): Promise<Outgoing<wire.Stat>> {
  const { seen } = writing;
  if (seen === 'none') return create(talking, writing);
  if (seen !== 'any') return set(talking, writing);
  for (let tries = 1; ; tries++) {
    const replaced = await set(talking, writing).catch(unless('NO_NODE'));
    if (replaced !== undefined) return replaced;
    const last = tries === TRIES;
    const created = await create(talking, writing).catch((error) =>
      last ? Promise.reject(error) : unless('NODE_EXISTS')(error),
    );
    if (created !== undefined) return created;
  }
}

function unless(code: 'NO_NODE' | 'NODE_EXISTS'): (error: unknown) => undefined {
  return (error) => {
    if (!isRollcallError(error, code)) throw error;
  };
}

async function set(
  talking: Conversation,
  { path, data, seen, by }: Writing,
): Promise<Outgoing<wire.Stat>> {
  const operations = [{ set: { path, data } }];
  const { results } = await transact(talking, { path, seen, by, operations });
  return results![0]!.set!.stat!;
}

async function create(talking: Conversation, writing: Writing): Promise<Outgoing<wire.Stat>> {
  const { path, data, by, hasParents } = writing;
  let missing = hasParents ? await missingAbove(path, talking) : [];
  for (let conflicts = 0; ; ) {
    const operations = [
      ...missing.map((above) => ({ create: { path: above } })),
      { create: { path, data } },
    ];
    try {
      const { results } = await transact(talking, { path, seen: 'any', by, operations });
      return results!.at(-1)!.create!.stat!;
    } catch (error) {
      const above = parentPath(missing[0] ?? path);
      if (hasParents && isRollcallError(error, 'NO_PARENT') && above !== undefined) {
        missing = [above, ...missing];
        continue;
      }
      const isCrossed = isRollcallError(error, 'NODE_EXISTS') && error.position !== missing.length;
      if (!isCrossed || missing.length === 0 || ++conflicts === TRIES) throw error;
      missing = await missingAbove(path, talking);
    }
  }
}

/** The missing ancestors, top down. One that the client may not read is assumed to exist. */
async function missingAbove(path: string, talking: Conversation): Promise<readonly string[]> {
  const missing: string[] = [];
  for (let above = parentPath(path); above !== undefined; above = parentPath(above)) {
    const isMissing = await talking.run(TREE.Get, messageOf('GetRequest', { path: above })).then(
      ({ node }) => node === undefined,
      (error) => (isRollcallError(error, 'DENIED') ? false : Promise.reject(error)),
    );
    if (!isMissing) break;
    missing.unshift(above);
  }
  return missing;
}

interface Change {
  readonly path: string;
  readonly seen: Seen;
  readonly by: By;
  readonly operations: Outgoing<wire.TransactRequest>['operations'];
}

async function transact(
  talking: Conversation,
  { path, seen, by, operations }: Change,
): Promise<Outgoing<wire.TransactResponse>> {
  const guards = typeof seen === 'number' ? [{ path, modifyRevision: seen }] : [];
  const message = messageOf('TransactRequest', { guards, operations, ...by });
  try {
    return await talking.run(TREE.Transact, message);
  } catch (error) {
    if (!isRollcallError(error, 'GUARD_FAILED')) throw error;
    const text = `${path} has changed since revision ${seen}: read it again`;
    throw new RollcallError('BAD_VERSION', text);
  }
}

export async function deleteValue(c: Request, parts: Parts, query: Said): Promise<Response> {
  const path = pathOf(c);
  const [seen, by, isRecursive] = [conditionOf(c), byOf(query), query.recursive === true];
  if (seen === 'none') throw invalid('if-none-match: * is only for values that do not exist yet');
  if (isRecursive && typeof seen === 'number')
    throw invalid('if-match cannot be combined with recursive');
  return talk(c, parts, async (talking) => {
    if (!isRecursive) {
      const operations = [{ delete: { path } }];
      const { revision } = await transact(talking, { path, seen, by, operations });
      return sendJson(c, toJson('DeleteResponse', { revision, nodes: 1 }));
    }
    const message = messageOf('DeleteRequest', { path, recursive: true, ...by });
    return sendJson(c, toJson('DeleteResponse', await talking.run(TREE.Delete, message)));
  });
}

/**
 * Validates a message and fills in its defaults by encoding and decoding it, as if it had come over
 * the wire. Throws INVALID_ARGUMENT.
 */
function messageOf<Of extends keyof wire.Messages & string>(
  name: Of,
  message: Outgoing<wire.Messages[Of]>,
): wire.Messages[Of] {
  const { encode, decode, problem } = codec(name);
  const found = problem(message);
  if (found !== undefined) throw invalid(found);
  return decode(encode(message));
}

const BEFORE = '/api/v1/nodes';

/**
 * Returns the node path that follows `prefix` in the URL. Its segments may be percent-encoded, but
 * not the slashes between them.
 */
function pathOf(c: Request): string {
  const encoded = new URL(c.req.url).pathname.slice(BEFORE.length);
  const names = encoded.split('/').map(decoded);
  if (names.some((name) => name.includes('/'))) throw invalid('a path segment must not contain /');
  const path = names.join('/') || ROOT;
  const problem = pathProblem(path);
  if (problem !== undefined) throw invalid(problem);
  return path;
}

function decoded(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    throw invalid(`path segment "${name}" is not valid percent-encoding: URL-encode it`);
  }
}
