/**
 * REST handlers that expose tree nodes as raw values. A value's ETag is the revision that wrote it,
 * so that a client can make a write conditional on the value it has read.
 */

import type * as wire from '../../../common/gen/index.js';
import type { ChangeAuthor } from '../../../common/model/audit-records.js';
import {
  ignoreErrorCodes,
  invalidArgument,
  isRollcallError,
  RollcallError,
} from '../../../common/model/errors.js';
import { NODE_DATA_BYTES_MAX } from '../../../common/model/limits.js';
import { parentPath } from '../../../common/model/path.js';
import type { Outgoing } from '../../../common/rpc/message-types.js';
import { toJson } from '../../../common/rpc/proto-json.js';
import { codec } from '../../../common/rpc/service-definitions.js';
import { type RestoreDeps, restoreValue } from '../../../common/rpc/value-restore.js';
import { copyUnpooled } from '../../api/cache/response-cache.js';
import type { LocalClient } from '../../api/local-client.js';
import { expectQueryResult } from '../../api/operation.js';
import { TREE_OPERATIONS } from '../../api/tree-operations.js';
import { getSharedBody, internBody } from '../../http-common/response-body-cache.js';
import { findLastChange, listNodesToDelete, toDeleteTransaction } from '../conditional-delete.js';
import { formatJson, getLease, send, sendJson } from '../response-writer.js';
import { type NodeReader, parseNodePath } from './node-reads.js';
import { streamValue } from './node-stream.js';
import {
  getPrincipal,
  parseWriteCondition,
  type Request,
  type RequestParams,
  readBodyBytes,
  toEtag,
  type WriteCondition,
} from './request-params.js';
import { type RouteDeps, withRequestClient } from './route-builders.js';

export function createMemberNodeReader(c: Request, deps: RouteDeps): NodeReader {
  const read = <Result>(task: (localClient: LocalClient) => Promise<Result>) =>
    withRequestClient(c, deps, task);
  return {
    async get(path) {
      const request = createMessage('GetRequest', { path });
      const { node } = await read((client) => client.run(TREE_OPERATIONS.Get, request));
      return node && { data: node.data!, revision: node.stat!.modifyRevision! };
    },
    history(path) {
      const request = createMessage('HistoryRequest', { path });
      return read((client) => client.run(TREE_OPERATIONS.History, request));
    },
    sendList: (request) => read((client) => sendList(c, deps, request, client)),
    stream: (target) => streamValue(c, deps, target),
  };
}

/** Each request makes its own read. Those of one client at one revision share the encoding. */
async function sendList(
  c: Request,
  { context: { service } }: RouteDeps,
  request: wire.ListRequest,
  localClient: LocalClient,
): Promise<Response> {
  const page = await localClient.run(TREE_OPERATIONS.List, request);
  const key = `nodes ${JSON.stringify([getPrincipal(c), request, page.revision])}`;
  const body = await getSharedBody(service.access.rulesVersion, key, getLease(c), async () =>
    internBody(copyUnpooled(formatJson(toJson('ListResponse', page)))),
  );
  return send(c, ['', body, ''], { 'content-type': 'application/json' });
}

export async function writeValue(
  c: Request,
  deps: RouteDeps,
  query: RequestParams,
): Promise<Response> {
  const path = parseNodePath(c);
  const condition = parseWriteCondition(c);
  const data = await readBodyBytes(c, NODE_DATA_BYTES_MAX);
  if (query.restore !== undefined) {
    if (data.length > 0) throw invalidArgument('restore takes no body');
    return restore(c, deps, query);
  }
  const writeOptions = {
    path,
    data,
    condition,
    auditInfo: parseAuditInfo(query),
    createParents: query.parents === true,
  };
  const stat = await withRequestClient(c, deps, (localClient) => write(localClient, writeOptions));
  const { version, modifyRevision: revision } = stat;
  return sendJson(c, { path, version, revision }, { etag: toEtag(revision!) });
}

async function restore(c: Request, deps: RouteDeps, query: RequestParams): Promise<Response> {
  const [path, condition] = [parseNodePath(c), parseWriteCondition(c)];
  if (condition === 'exists')
    throw invalidArgument('if-match: * cannot be combined with restore: use the etag');
  const ifRevision = condition === 'any' ? undefined : condition === 'none' ? 0 : condition;
  const result = await withRequestClient(c, deps, (client) => {
    const restoreDeps: RestoreDeps = {
      readHistory: () =>
        client.run(TREE_OPERATIONS.History, createMessage('HistoryRequest', { path })),
      transact: (transaction) => {
        const request = { ...transaction, ...parseAuditInfo(query) };
        return client.run(TREE_OPERATIONS.Transact, createMessage('TransactRequest', request));
      },
    };
    return restoreValue(restoreDeps, { path, revision: query.restore as number, ifRevision });
  });
  return sendJson(c, { path, ...result }, { etag: toEtag(result.revision) });
}

interface WriteOptions {
  readonly path: string;
  readonly data: Uint8Array;
  readonly condition: WriteCondition;
  readonly auditInfo: ChangeAuthor;
  /** Whether to create missing ancestors. */
  readonly createParents: boolean;
}

function parseAuditInfo({ actor = '', reason = '' }: RequestParams): ChangeAuthor {
  return { actor: actor as string, reason: reason as string };
}

/** Maximum attempts for a write that races with another client creating or deleting the node. */
const ATTEMPTS_MAX = 4;

async function write(
  localClient: LocalClient,
  writeOptions: WriteOptions,
): Promise<Outgoing<wire.Stat>> {
  const { condition } = writeOptions;
  if (condition === 'none') return create(localClient, writeOptions);
  if (condition !== 'any') return set(localClient, writeOptions);
  for (let attempt = 1; ; attempt++) {
    const updatedStat = await set(localClient, writeOptions).catch(ignoreErrorCodes('NO_NODE'));
    if (updatedStat !== undefined) return updatedStat;
    const isLastAttempt = attempt === ATTEMPTS_MAX;
    const createdStat = await create(localClient, writeOptions).catch((error) =>
      isLastAttempt ? Promise.reject(error) : ignoreErrorCodes('NODE_EXISTS')(error),
    );
    if (createdStat !== undefined) return createdStat;
  }
}

async function set(
  localClient: LocalClient,
  { path, data, condition, auditInfo }: WriteOptions,
): Promise<Outgoing<wire.Stat>> {
  const operations = [{ set: { path, data } }];
  const { results } = await transact(localClient, { path, condition, auditInfo, operations });
  return results![0]!.set!.stat!;
}

async function create(
  localClient: LocalClient,
  writeOptions: WriteOptions,
): Promise<Outgoing<wire.Stat>> {
  const { path, data, auditInfo, createParents } = writeOptions;
  let missingAncestors = createParents ? await findMissingAncestors(path, localClient) : [];
  for (let conflicts = 0; ;) {
    const operations = [
      ...missingAncestors.map((ancestor) => ({ create: { path: ancestor } })),
      { create: { path, data } },
    ];
    try {
      const { results } = await transact(localClient, {
        path,
        condition: 'any',
        auditInfo,
        operations,
      });
      return results!.at(-1)!.create!.stat!;
    } catch (error) {
      const ancestor = parentPath(missingAncestors[0] ?? path);
      if (createParents && isRollcallError(error, 'NO_PARENT') && ancestor !== undefined) {
        missingAncestors = [ancestor, ...missingAncestors];
        continue;
      }
      const isAncestorConflict =
        isRollcallError(error, 'NODE_EXISTS') && error.position !== missingAncestors.length;
      if (!isAncestorConflict || missingAncestors.length === 0 || ++conflicts === ATTEMPTS_MAX)
        throw error;
      missingAncestors = await findMissingAncestors(path, localClient);
    }
  }
}

/**
 * Returns the ancestors of the path that do not exist yet, from the top down. An ancestor that the
 * client may not read is assumed to exist.
 */
async function findMissingAncestors(
  path: string,
  localClient: LocalClient,
): Promise<readonly string[]> {
  const missingAncestors: string[] = [];
  for (let ancestor = parentPath(path); ancestor !== undefined; ancestor = parentPath(ancestor)) {
    const isMissing = await localClient
      .run(TREE_OPERATIONS.Get, createMessage('GetRequest', { path: ancestor }))
      .then(
        ({ node }) => node === undefined,
        (error) => (isRollcallError(error, 'DENIED') ? false : Promise.reject(error)),
      );
    if (!isMissing) break;
    missingAncestors.unshift(ancestor);
  }
  return missingAncestors;
}

interface TransactOptions {
  readonly path: string;
  readonly condition: WriteCondition;
  readonly auditInfo: ChangeAuthor;
  readonly operations: Outgoing<wire.TransactRequest>['operations'];
}

async function transact(
  localClient: LocalClient,
  { path, condition, auditInfo, operations }: TransactOptions,
): Promise<Outgoing<wire.TransactResponse>> {
  const guards = typeof condition === 'number' ? [{ path, modifyRevision: condition }] : [];
  const message = createMessage('TransactRequest', { guards, operations, ...auditInfo });
  try {
    return await localClient.run(TREE_OPERATIONS.Transact, message);
  } catch (error) {
    if (!isRollcallError(error, 'GUARD_FAILED')) throw error;
    const text = `${path} has changed since revision ${condition}: read it again`;
    throw new RollcallError('BAD_VERSION', text);
  }
}

export async function deleteValue(
  c: Request,
  deps: RouteDeps,
  query: RequestParams,
): Promise<Response> {
  const path = parseNodePath(c);
  const [condition, auditInfo, isRecursive] = [
    parseWriteCondition(c),
    parseAuditInfo(query),
    query.recursive === true,
  ];
  if (condition === 'none')
    throw invalidArgument('if-none-match: * is only for values that do not exist yet');
  if (isRecursive && typeof condition === 'number')
    throw invalidArgument('if-match cannot be combined with recursive: use unchangedSince');
  const unchangedSince = query.unchangedSince as number | undefined;
  if (!isRecursive && unchangedSince !== undefined)
    throw invalidArgument('unchangedSince needs recursive=true: use if-match for one node');
  return withRequestClient(c, deps, async (localClient) => {
    if (unchangedSince !== undefined) {
      const result = await deleteIfUnchanged(localClient, { path, unchangedSince, auditInfo });
      return sendJson(c, toJson('DeleteResponse', result));
    }
    if (!isRecursive) {
      const operations = [{ delete: { path } }];
      const { revision } = await transact(localClient, { path, condition, auditInfo, operations });
      return sendJson(c, toJson('DeleteResponse', { revision, nodes: 1 }));
    }
    const message = createMessage('DeleteRequest', { path, recursive: true, ...auditInfo });
    return sendJson(
      c,
      toJson('DeleteResponse', await localClient.run(TREE_OPERATIONS.Delete, message)),
    );
  });
}

interface ConditionalDelete {
  readonly path: string;
  readonly unchangedSince: number;
  readonly auditInfo: ChangeAuthor;
}

async function deleteIfUnchanged(
  localClient: LocalClient,
  { path, unchangedSince, auditInfo }: ConditionalDelete,
): Promise<Outgoing<wire.DeleteResponse>> {
  const nodes = await listNodesToDelete(path, async (query) =>
    expectQueryResult(await localClient.read(query, 'session'), 'nodes'),
  );
  const message = createMessage('TransactRequest', { ...toDeleteTransaction(nodes), ...auditInfo });
  const result =
    findLastChange(nodes) > unchangedSince
      ? undefined
      : await localClient
          .run(TREE_OPERATIONS.Transact, message)
          .catch(ignoreErrorCodes('GUARD_FAILED'));
  if (result !== undefined) return { revision: result.revision, nodes: nodes.length };
  const text = `the subtree of ${path} has changed since revision ${unchangedSince}: read it again`;
  throw new RollcallError('BAD_VERSION', text);
}

/**
 * Validates a message and fills in its defaults by encoding and decoding it, as if it had come over
 * the wire. Throws INVALID_ARGUMENT.
 */
function createMessage<Name extends keyof wire.Messages & string>(
  name: Name,
  message: Outgoing<wire.Messages[Name]>,
): wire.Messages[Name] {
  const { encode, decode, validate } = codec(name);
  const validationError = validate(message);
  if (validationError !== undefined) throw invalidArgument(validationError);
  return decode(encode(message));
}
