/**
 * Translates ZooKeeper requests and responses into the common history format, so that the same
 * checkers can verify them. Fields that the protocol does not expose are omitted and not compared.
 */

import type { Create, TransactOperation } from '../../../../src/common/model/command.js';
import type { Outcome, TransactResult } from '../../../../src/common/model/command-outcome.js';
import type { RejectionCode } from '../../../../src/common/model/errors.js';
import type { NodeKind, NodeStat } from '../../../../src/common/model/node.js';
import type { Query, QueryResult } from '../../../../src/server/member/read-query-types.js';
import { arrayToNameList } from '../../../support/builders/names.js';
import {
  getOpcode,
  OPCODES,
  type ZkRequest,
  type ZkWrite,
} from '../../../support/zookeeper/requests.js';
import type { WireReader } from '../../../support/zookeeper/wire.js';
import type { RecordedRequest, RecordedResult } from '../../checkers/history.js';
import type { ZooKeeperResponse } from './client.js';

const KINDS: readonly NodeKind[] = [
  'persistent',
  'ephemeral',
  'persistent',
  'ephemeral',
  'container',
  'ttl',
  'ttl',
];
const SEQUENTIAL: ReadonlySet<number> = new Set([2, 3, 6]);

const NO_NODE = -101;
const NO_WATCHER = -121;
/** Error codes that are valid results of a read rather than failures. */
const READ_RESULT_CODES: ReadonlySet<number> = new Set([0, NO_NODE, NO_WATCHER]);
const CODES: Readonly<Record<number, RejectionCode>> = {
  [NO_NODE]: 'NO_NODE',
  [-103]: 'BAD_VERSION',
  [-108]: 'NO_CHILDREN_FOR_EPHEMERALS',
  [-110]: 'NODE_EXISTS',
  [-111]: 'NOT_EMPTY',
};
/** Error code of the operations in a multi that follow the one that failed. */
const NOT_TRIED = -2;
const FAILED = -1;
const EMPTY_QUERY: Query = { type: 'batch', queries: [] };
const UNKNOWN_STAT = {} as NodeStat;

// ---- Requests ----

export function toRecordedRequest(request: ZkRequest): RecordedRequest {
  switch (request.op) {
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTtl':
    case 'delete':
    case 'setData':
      return {
        type: 'change',
        body: toOperation(request) as Exclude<
          TransactOperation,
          TransactionOnlyOperation | { kind: 'setKey' }
        >,
      };
    case 'multi': {
      const operations = request.parts.map(toOperation);
      return { type: 'change', body: { kind: 'transact', guards: [], operations } };
    }
    case 'closeSession':
      return { type: 'change', body: { kind: 'closeSession' } };
    case 'sync':
      return { type: 'read', query: EMPTY_QUERY, consistency: 'linearizable' };
    default:
      return { type: 'read', query: toQuery(request), consistency: 'session' };
  }
}

type TransactionOnlyOperation = Extract<TransactOperation, { readonly kind: 'check' | 'raise' }>;

function toQuery(request: ZkRequest): Query {
  const { path = '' } = request as { readonly path?: string };
  switch (request.op) {
    case 'getData':
      return { type: 'get', path };
    case 'exists':
      return { type: 'stat', path };
    case 'getChildren':
    case 'getChildren2':
      return { type: 'names', path };
    case 'getAllChildrenNumber':
      return { type: 'count', path };
    case 'getEphemerals':
      return { type: 'owned', prefix: path };
    default:
      return EMPTY_QUERY;
  }
}

function toOperation(change: ZkWrite): TransactOperation {
  const path = change.path!;
  switch (change.op) {
    case 'delete':
    case 'check':
      return { kind: change.op, path, version: change.version };
    case 'setData':
      return { kind: 'set', path, data: encodeText(change.data!), version: change.version };
    default:
      return toCreate(change, path);
  }
}

type Creation = Extract<ZkWrite, { readonly flags: number }>;

function toCreate(change: Creation, path: string): Create {
  const { data, flags } = change;
  const kind = { nodeKind: KINDS[flags]!, sequential: SEQUENTIAL.has(flags) };
  const ttlMs = change.op === 'createTtl' ? change.ttl : 0;
  return { kind: 'create', path, data: encodeText(data!), ...kind, ttlMs, acl: [] };
}

function encodeText(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

// ---- Responses ----

/**
 * Converts a response to a recorded result. An undefined response means that the connection was
 * lost, so the outcome is unknown.
 */
export function toRecordedResult(
  request: ZkRequest,
  response: ZooKeeperResponse | undefined,
): RecordedResult {
  if (response === undefined) return { type: 'failure', code: 'CLOSED', outcome: 'unknown' };
  const { zxid: revision, code, body } = response;
  if (toRecordedRequest(request).type === 'read') {
    if (!READ_RESULT_CODES.has(code)) return toSessionFailure(code);
    return {
      type: 'queryResult',
      result: decodeReadResult(request, code === 0 ? body : undefined),
      revision,
    };
  }
  const outcome = code === 0 ? decodeOutcome(request, body) : toRejection(request, code);
  return outcome === undefined ? toSessionFailure(code) : { type: 'outcome', outcome, revision };
}

/**
 * Converts SESSIONEXPIRED (-112) and SESSIONMOVED (-118) to a failure. Throws on any other code.
 */
function toSessionFailure(code: number): RecordedResult {
  if (code !== -112 && code !== -118) throw new Error(`unexpected ZooKeeper error code ${code}`);
  return { type: 'failure', code: 'SESSION_EXPIRED', outcome: 'not-applied' };
}

function toRejection(
  request: ZkRequest | ZkWrite,
  code: number,
  position = 0,
): Outcome | undefined {
  const isCreate = request.op.startsWith('create');
  const rejectionCode = code === NO_NODE && isCreate ? 'NO_PARENT' : CODES[code];
  return rejectionCode && { type: 'refused', code: rejectionCode, position, detail: '' };
}

function decodeOutcome(request: ZkRequest, body: WireReader): Outcome | undefined {
  if (request.op === 'closeSession') return { type: 'done' };
  return request.op === 'multi'
    ? decodeTransaction(request.parts, body)
    : decodeResult(getOpcode(request), body);
}

function decodeResult(opcode: number, body: WireReader): TransactResult {
  switch (opcode) {
    case OPCODES.create:
      return { type: 'created', path: body.text()!, stat: UNKNOWN_STAT };
    case OPCODES.create2:
    case OPCODES.createContainer:
    case OPCODES.createTtl:
      return { type: 'created', path: body.text()!, stat: decodeStat(body) };
    case OPCODES.setData:
      return { type: 'set', stat: decodeStat(body) };
    default:
      return { type: opcode === OPCODES.check ? 'checked' : 'deleted' };
  }
}

function decodeTransaction(parts: readonly ZkWrite[], body: WireReader): Outcome | undefined {
  const results: TransactResult[] = [];
  for (let i = 0; ; i++) {
    const [opcode, isEnd] = [body.int(), body.flag()];
    body.int();
    if (isEnd) return { type: 'transacted', results };
    if (opcode !== FAILED) {
      results.push(decodeResult(opcode, body));
      continue;
    }
    const code = body.int();
    if (code !== 0 && code !== NOT_TRIED) return toRejection(parts[i]!, code, i);
  }
}

/** Decodes the response to a read. `body` is undefined if the node does not exist. */
function decodeReadResult(request: ZkRequest, body: WireReader | undefined): QueryResult {
  switch (request.op) {
    case 'getData':
      return { type: 'node', node: body && decodeNode(request.path!, body) };
    case 'exists':
      return { type: 'stat', stat: body && decodeStat(body) };
    case 'getChildren':
    case 'getChildren2': {
      const names = body?.list(() => body.text()!) ?? [];
      const stat = request.op === 'getChildren' ? UNKNOWN_STAT : body && decodeStat(body);
      return { type: 'names', names: arrayToNameList(names), stat: body && stat };
    }
    case 'getAllChildrenNumber':
      return { type: 'count', count: body?.int(), isTooLarge: false };
    case 'getEphemerals':
      return { type: 'owned', paths: body?.list(() => body.text()!) ?? [], isTooLarge: false };
    default:
      return { type: 'batch', results: [], isTooLarge: false };
  }
}

function decodeNode(path: string, body: WireReader) {
  const data = Uint8Array.from(body.buffer() ?? []);
  return { path, data, stat: decodeStat(body) };
}

function decodeStat(body: WireReader): NodeStat {
  const long = () => Number(body.long());
  const zxids = { createRevision: long(), modifyRevision: long() };
  const times = { createTime: long(), modifyTime: long() };
  const [version, childVersion, aclVersion] = [body.int(), body.int(), body.int()];
  const [owner, dataLength, childCount] = [long(), body.int(), body.int()];
  const createCount = (childVersion + childCount) / 2;
  const counts = { version, aclVersion, owner, dataLength, childCount, createCount };
  return { ...zxids, ...times, ...counts, childrenRevision: long() } as NodeStat;
}
