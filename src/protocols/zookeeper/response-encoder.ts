/**
 * Encodes the service's results as ZooKeeper responses. The functions return the response's code,
 * which is OK on success. They return undefined if ZooKeeper has no code for the error; then
 * nothing is written and the connection must close, so that the client reconnects.
 */

import { unreachable } from '../../common/lib/assert.js';
import type {
  Outcome,
  RejectedOutcome,
  TransactResult,
} from '../../common/model/command-outcome.js';
import { NAMES_BYTES_MAX } from '../../common/model/limits.js';
import { NULL_DATA } from '../../common/model/node.js';
import type { Delivery } from '../../server/member/member-api.js';
import type { QueryResult } from '../../server/member/read-query-types.js';
import {
  INVALID_ACL,
  MARSHALLING_ERROR,
  NO_AUTH,
  NO_NODE,
  NOT_TRIED,
  OK,
  toZooKeeperCode,
} from './jute/error-codes.js';
import type { ZooKeeperRequest } from './jute/messages.js';
import * as op from './jute/opcodes.js';
import type { ReplyWriter } from './jute/reply-writer.js';
import { toClientAcl, validateOperation } from './request-translator.js';

export type RequestResult = Extract<
  Delivery,
  { readonly type: 'outcome' | 'queryResult' | 'failure' }
>;

export interface ReplyContext {
  readonly writer: ReplyWriter;
  readonly xid: number;
  readonly zxid: number;
}

export function writeResponse(
  reply: ReplyContext,
  request: ZooKeeperRequest,
  delivery: RequestResult,
): number | undefined {
  switch (delivery.type) {
    case 'outcome':
      return writeOutcome(reply, request, delivery.outcome);
    case 'queryResult':
      return writeReadResponse(reply, request, delivery.result);
    case 'failure':
      return writeError(reply, toZooKeeperCode(delivery.code));
    default:
      return unreachable(delivery);
  }
}

export function writeError<C extends number | undefined>(
  { writer, xid, zxid }: ReplyContext,
  code: C,
): C {
  if (code !== undefined) writer.error(xid, zxid, code);
  return code;
}

/** Writes a successful response that consists of only a header. */
export function writeEmptyResponse({ writer, xid, zxid }: ReplyContext): number {
  writer.reply(xid, zxid);
  writer.end();
  return OK;
}

function writeOutcome(reply: ReplyContext, request: ZooKeeperRequest, outcome: Outcome) {
  const { writer, xid, zxid } = reply;
  if (outcome.type === 'refused') {
    if (request.type === 'multi') return writeMultiFailure(reply, request, outcome);
    return writeError(reply, toRejectionCode(request, outcome));
  }
  writer.reply(xid, zxid);
  if (outcome.type === 'transacted') writeMultiResults(writer, request as Multi, outcome.results);
  else writeResultRecord(writer, request, outcome);
  writer.end();
  return OK;
}

/** Writes the result record of a successful write. */
function writeResultRecord(
  writer: ReplyWriter,
  request: ZooKeeperRequest | Operation,
  outcome: Outcome,
): void {
  if (outcome.type === 'set') writer.stat(outcome.stat);
  if (outcome.type !== 'created') return;
  writer.text(outcome.path);
  if (request.type === 'create' && request.withStat) writer.stat(outcome.stat);
}

type Multi = Extract<ZooKeeperRequest, { readonly type: 'multi' }>;
type Operation = Multi['operations'][number];

function writeMultiResults(
  writer: ReplyWriter,
  { operations }: Multi,
  results: readonly TransactResult[],
): void {
  for (const [i, operation] of operations.entries()) {
    writer.result(toResultOpcode(operation));
    writeResultRecord(writer, operation, results[i]!);
  }
  writer.endResults();
}

function toResultOpcode(operation: Operation): number {
  switch (operation.type) {
    case 'create':
      return operation.withStat ? op.CREATE_2 : op.CREATE;
    case 'setData':
      return op.SET_DATA;
    case 'delete':
      return op.DELETE;
    case 'check':
      return op.CHECK;
    case 'impossible':
      return op.FAILED;
    default:
      return unreachable(operation);
  }
}

/**
 * Returns the ZooKeeper code for a rejected write. INVALID_ARGUMENT on a create or setAcl must
 * concern the ACL, because all other arguments were validated earlier.
 */
function toRejectionCode({ type }: ZooKeeperRequest | Operation, { code }: RejectedOutcome) {
  const isAclError = code === 'INVALID_ARGUMENT' && (type === 'create' || type === 'setAcl');
  return isAclError ? INVALID_ACL : toZooKeeperCode(code);
}

/**
 * Writes the response to a failed multi. Each operation has its own error code, and the header has
 * none.
 */
function writeMultiFailure(reply: ReplyContext, { operations }: Multi, rejection: RejectedOutcome) {
  const { writer, xid, zxid } = reply;
  const { position } = rejection;
  const failedOperation = operations[position];
  const code =
    failedOperation &&
    (validateOperation(failedOperation) ?? toRejectionCode(failedOperation, rejection));
  // As in ZooKeeper, a marshalling error fails the whole request once that operation is reached.
  if (code === undefined || code === MARSHALLING_ERROR) return writeError(reply, code);
  writer.reply(xid, zxid);
  for (const i of operations.keys())
    writer.failedResult(i < position ? OK : i === position ? code : NOT_TRIED);
  writer.endResults();
  writer.end();
  return code;
}

function writeReadResponse(
  reply: ReplyContext,
  request: ZooKeeperRequest,
  result: QueryResult,
): number {
  const { writer, xid, zxid } = reply;
  const code = getReadErrorCode(result);
  if (code !== OK) return writeError(reply, code);
  writer.reply(xid, zxid);
  switch (request.type) {
    case 'sync':
      if (request.path === undefined) writer.null();
      else writer.text(request.path);
      break;
    case 'addWatch':
      writer.int(OK);
      break;
    case 'multiRead':
      writeMultiReadResults(writer, request.operations, result as ResultOfType<'batch'>);
      break;
    default:
      writeReadRecord(writer, request, result);
  }
  writer.end();
  return OK;
}

type ResultOfType<T extends QueryResult['type']> = Extract<QueryResult, { readonly type: T }>;

function getReadErrorCode(result: QueryResult): number {
  switch (result.type) {
    case 'denied':
      return NO_AUTH;
    case 'node':
      return result.node === undefined ? NO_NODE : OK;
    case 'stat':
      return result.stat === undefined ? NO_NODE : OK;
    case 'acl':
      return result.found === undefined ? NO_NODE : OK;
    case 'names':
      if (result.stat === undefined) return NO_NODE;
      return result.names.bytes > NAMES_BYTES_MAX ? MARSHALLING_ERROR : OK;
    case 'count':
      if (result.count === undefined) return NO_NODE;
      return result.isTooLarge ? MARSHALLING_ERROR : OK;
    case 'owned':
    case 'batch':
      return result.isTooLarge ? MARSHALLING_ERROR : OK;
    default:
      return OK;
  }
}

/** Writes the result record of a successful read. */
function writeReadRecord(
  writer: ReplyWriter,
  request: ZooKeeperRequest,
  result: QueryResult,
): void {
  switch (result.type) {
    case 'node':
      if (result.node!.data === NULL_DATA) writer.null();
      else writer.sharedBytes(result.node!.data);
      return writer.stat(result.node!.stat);
    case 'stat':
      return writer.stat(result.stat!);
    case 'names':
      writer.children(result.names);
      if (request.type === 'getChildren' && request.withStat) writer.stat(result.stat!);
      return;
    case 'acl':
      writer.acl(toClientAcl(result.found!.acl));
      return writer.stat(result.found!.stat);
    case 'count':
      return writer.int(result.count!);
    case 'owned':
      return writer.names(result.paths);
    default:
  }
}

type Reads = Extract<ZooKeeperRequest, { readonly type: 'multiRead' }>['operations'];

function writeMultiReadResults(
  writer: ReplyWriter,
  reads: Reads,
  { results }: ResultOfType<'batch'>,
): void {
  for (const [i, read] of reads.entries()) {
    const result = results[i]!;
    const code = getReadErrorCode(result);
    if (code !== OK) {
      writer.failedResult(code);
      continue;
    }
    writer.result(read.type === 'getData' ? op.GET_DATA : op.GET_CHILDREN);
    writeReadRecord(writer, read, result);
  }
  writer.endResults();
}
