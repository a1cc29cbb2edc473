/**
 * Translates ZooKeeper requests and responses into the common history format, so that the same
 * checkers can verify them. Fields that the protocol does not expose are omitted and not compared.
 */

import type { Create, TransactOperation } from '../../../../src/model/command.js';
import type { RejectionCode } from '../../../../src/model/errors.js';
import type { NodeKind, NodeStat } from '../../../../src/model/node.js';
import type { Outcome, TransactResult } from '../../../../src/model/outcome.js';
import type { Query, QueryResult } from '../../../../src/server/query.js';
import { arrayToNameList } from '../../../support/names.js';
import {
  getOpcode,
  OPCODES,
  type ZkRequest,
  type ZkWrite,
} from '../../../support/zookeeper/asks.js';
import type { WireReader } from '../../../support/zookeeper/wire.js';
import type { RecordedRequest, RecordedResult } from '../../checkers/history.js';
import type { Answered } from './client.js';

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
const ANSWERS: ReadonlySet<number> = new Set([0, NO_NODE, NO_WATCHER]);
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
const NOTHING: Query = { type: 'several', queries: [] };
const UNTOLD = {} as NodeStat;

// ---- Requests ----

export function askedOf(ask: ZkRequest): RecordedRequest {
  switch (ask.op) {
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTtl':
    case 'delete':
    case 'setData':
      return {
        type: 'change',
        body: operationOf(ask) as Exclude<TransactOperation, OfTransactions>,
      };
    case 'multi': {
      const operations = ask.parts.map(operationOf);
      return { type: 'change', body: { kind: 'transact', guards: [], operations } };
    }
    case 'closeSession':
      return { type: 'change', body: { kind: 'closeSession' } };
    case 'sync':
      return { type: 'read', query: NOTHING, consistency: 'linearizable' };
    default:
      return { type: 'read', query: queryOf(ask), consistency: 'session' };
  }
}

type OfTransactions = Extract<TransactOperation, { readonly kind: 'check' | 'raise' }>;

function queryOf(ask: ZkRequest): Query {
  const { path = '' } = ask as { readonly path?: string };
  switch (ask.op) {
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
      return NOTHING;
  }
}

function operationOf(change: ZkWrite): TransactOperation {
  const path = change.path!;
  switch (change.op) {
    case 'delete':
    case 'check':
      return { kind: change.op, path, version: change.version };
    case 'setData':
      return { kind: 'set', path, data: bytesOf(change.data!), version: change.version };
    default:
      return creationOf(change, path);
  }
}

type Creation = Extract<ZkWrite, { readonly flags: number }>;

function creationOf(change: Creation, path: string): Create {
  const { data, flags } = change;
  const kind = { nodeKind: KINDS[flags]!, sequential: SEQUENTIAL.has(flags) };
  const ttlMs = change.op === 'createTtl' ? change.ttl : 0;
  return { kind: 'create', path, data: bytesOf(data!), ...kind, ttlMs, acl: [] };
}

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

// ---- Responses ----

/**
 * Converts a response to a recorded result. An undefined response means that the connection was
 * lost, so the outcome is unknown.
 */
export function seenOf(ask: ZkRequest, answered: Answered | undefined): RecordedResult {
  if (answered === undefined) return { type: 'failure', code: 'CLOSED', outcome: 'unknown' };
  const { zxid: revision, code, body } = answered;
  if (askedOf(ask).type === 'read') {
    if (!ANSWERS.has(code)) return failed(code);
    return { type: 'answer', answer: answerOf(ask, code === 0 ? body : undefined), revision };
  }
  const outcome = code === 0 ? outcomeOf(ask, body) : refusalOf(ask, code);
  return outcome === undefined ? failed(code) : { type: 'outcome', outcome, revision };
}

/**
 * Converts SESSIONEXPIRED (-112) and SESSIONMOVED (-118) to a failure. Throws on any other code.
 */
function failed(code: number): RecordedResult {
  if (code !== -112 && code !== -118) throw new Error(`unexpected ZooKeeper error code ${code}`);
  return { type: 'failure', code: 'SESSION_EXPIRED', outcome: 'not-applied' };
}

function refusalOf(ask: ZkRequest | ZkWrite, code: number, position = 0): Outcome | undefined {
  const isCreate = ask.op.startsWith('create');
  const known = code === NO_NODE && isCreate ? 'NO_PARENT' : CODES[code];
  return known && { type: 'refused', code: known, position, detail: '' };
}

function outcomeOf(ask: ZkRequest, body: WireReader): Outcome | undefined {
  if (ask.op === 'closeSession') return { type: 'done' };
  return ask.op === 'multi' ? transactionOf(ask.parts, body) : resultOf(getOpcode(ask), body);
}

function resultOf(opcode: number, body: WireReader): TransactResult {
  switch (opcode) {
    case OPCODES.create:
      return { type: 'created', path: body.text()!, stat: UNTOLD };
    case OPCODES.create2:
    case OPCODES.createContainer:
    case OPCODES.createTtl:
      return { type: 'created', path: body.text()!, stat: statOf(body) };
    case OPCODES.setData:
      return { type: 'set', stat: statOf(body) };
    default:
      return { type: opcode === OPCODES.check ? 'checked' : 'deleted' };
  }
}

function transactionOf(parts: readonly ZkWrite[], body: WireReader): Outcome | undefined {
  const results: TransactResult[] = [];
  for (let i = 0; ; i++) {
    const [opcode, isEnd] = [body.int(), body.flag()];
    body.int();
    if (isEnd) return { type: 'transacted', results };
    if (opcode !== FAILED) {
      results.push(resultOf(opcode, body));
      continue;
    }
    const code = body.int();
    if (code !== 0 && code !== NOT_TRIED) return refusalOf(parts[i]!, code, i);
  }
}

/** Decodes the response to a read. `body` is undefined if the node does not exist. */
function answerOf(ask: ZkRequest, body: WireReader | undefined): QueryResult {
  switch (ask.op) {
    case 'getData':
      return { type: 'node', node: body && nodeOf(ask.path!, body) };
    case 'exists':
      return { type: 'stat', stat: body && statOf(body) };
    case 'getChildren':
    case 'getChildren2': {
      const names = body?.list(() => body.text()!) ?? [];
      const stat = ask.op === 'getChildren' ? UNTOLD : body && statOf(body);
      return { type: 'names', names: arrayToNameList(names), stat: body && stat };
    }
    case 'getAllChildrenNumber':
      return { type: 'count', count: body?.int(), isTooLarge: false };
    case 'getEphemerals':
      return { type: 'owned', paths: body?.list(() => body.text()!) ?? [], isTooLarge: false };
    default:
      return { type: 'several', answers: [], isTooLarge: false };
  }
}

function nodeOf(path: string, body: WireReader) {
  const data = Uint8Array.from(body.buffer() ?? []);
  return { path, data, stat: statOf(body) };
}

function statOf(body: WireReader): NodeStat {
  const long = () => Number(body.long());
  const zxids = { createRevision: long(), modifyRevision: long() };
  const times = { createTime: long(), modifyTime: long() };
  const [version, childVersion, aclVersion] = [body.int(), body.int(), body.int()];
  const [owner, dataLength, childCount] = [long(), body.int(), body.int()];
  const createCount = (childVersion + childCount) / 2;
  const counts = { version, aclVersion, owner, dataLength, childCount, createCount };
  return { ...zxids, ...times, ...counts, childrenRevision: long() } as NodeStat;
}
