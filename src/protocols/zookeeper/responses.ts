/**
 * Encodes the service's results as ZooKeeper responses. The functions return the response's code,
 * which is OK on success. They return undefined if ZooKeeper has no code for the error; then
 * nothing is written and the connection must close, so that the client reconnects.
 */

import { unreachable } from '../../lib/assert.js';
import { NAMES_BYTES_MAX } from '../../model/limits.js';
import { NULL_DATA } from '../../model/node.js';
import type { Outcome, Refused, TransactResult } from '../../model/outcome.js';
import type { Answer } from '../../server/query.js';
import type { Delivery } from '../../server/service.js';
import {
  codeOf,
  INVALID_ACL,
  MARSHALLING_ERROR,
  NO_AUTH,
  NO_NODE,
  NOT_TRIED,
  OK,
} from './jute/codes.js';
import type { ZooKeeperRequest } from './jute/messages.js';
import * as op from './jute/opcodes.js';
import type { ReplyWriter } from './jute/replies.js';
import { listToShow, problemOf } from './requests.js';

export type Answered = Extract<Delivery, { readonly type: 'outcome' | 'answer' | 'failure' }>;

export interface Reply {
  readonly writer: ReplyWriter;
  readonly xid: number;
  readonly zxid: number;
}

export function answer(
  reply: Reply,
  request: ZooKeeperRequest,
  delivery: Answered,
): number | undefined {
  switch (delivery.type) {
    case 'outcome':
      return tellOutcome(reply, request, delivery.outcome);
    case 'answer':
      return tellAnswer(reply, request, delivery.answer);
    case 'failure':
      return refuse(reply, codeOf(delivery.code));
    default:
      return unreachable(delivery);
  }
}

export function refuse<C extends number | undefined>({ writer, xid, zxid }: Reply, code: C): C {
  if (code !== undefined) writer.error(xid, zxid, code);
  return code;
}

/** Writes a successful response that consists of only a header. */
export function agree({ writer, xid, zxid }: Reply): number {
  writer.reply(xid, zxid);
  writer.end();
  return OK;
}

function tellOutcome(reply: Reply, request: ZooKeeperRequest, outcome: Outcome) {
  const { writer, xid, zxid } = reply;
  if (outcome.type === 'refused') {
    if (request.type === 'multi') return tellFailure(reply, request, outcome);
    return refuse(reply, codeOfRefusal(request, outcome));
  }
  writer.reply(xid, zxid);
  if (outcome.type === 'transacted') tellResults(writer, request as Multi, outcome.results);
  else tellRecord(writer, request, outcome);
  writer.end();
  return OK;
}

/** Writes the result record of a successful write. */
function tellRecord(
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

function tellResults(
  writer: ReplyWriter,
  { operations }: Multi,
  results: readonly TransactResult[],
): void {
  for (const [i, operation] of operations.entries()) {
    writer.result(opcodeOf(operation));
    tellRecord(writer, operation, results[i]!);
  }
  writer.endResults();
}

function opcodeOf(operation: Operation): number {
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
function codeOfRefusal({ type }: ZooKeeperRequest | Operation, { code }: Refused) {
  const isOfList = code === 'INVALID_ARGUMENT' && (type === 'create' || type === 'setAcl');
  return isOfList ? INVALID_ACL : codeOf(code);
}

/**
 * Writes the response to a failed multi. Each operation has its own error code, and the header has
 * none.
 */
function tellFailure(reply: Reply, { operations }: Multi, refused: Refused) {
  const { writer, xid, zxid } = reply;
  const { position } = refused;
  const failed = operations[position];
  const code = failed && (problemOf(failed) ?? codeOfRefusal(failed, refused));
  // As in ZooKeeper, a marshalling error fails the whole request once that operation is reached.
  if (code === undefined || code === MARSHALLING_ERROR) return refuse(reply, code);
  writer.reply(xid, zxid);
  for (const i of operations.keys())
    writer.failedResult(i < position ? OK : i === position ? code : NOT_TRIED);
  writer.endResults();
  writer.end();
  return code;
}

function tellAnswer(reply: Reply, request: ZooKeeperRequest, answer: Answer): number {
  const { writer, xid, zxid } = reply;
  const code = refusalIn(answer);
  if (code !== OK) return refuse(reply, code);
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
      tellReads(writer, request.operations, answer as Of<'several'>);
      break;
    default:
      tellRead(writer, request, answer);
  }
  writer.end();
  return OK;
}

type Of<T extends Answer['type']> = Extract<Answer, { readonly type: T }>;

function refusalIn(answer: Answer): number {
  switch (answer.type) {
    case 'denied':
      return NO_AUTH;
    case 'node':
      return answer.node === undefined ? NO_NODE : OK;
    case 'stat':
      return answer.stat === undefined ? NO_NODE : OK;
    case 'acl':
      return answer.found === undefined ? NO_NODE : OK;
    case 'names':
      if (answer.stat === undefined) return NO_NODE;
      return answer.names.bytes > NAMES_BYTES_MAX ? MARSHALLING_ERROR : OK;
    case 'count':
      if (answer.count === undefined) return NO_NODE;
      return answer.isTooLarge ? MARSHALLING_ERROR : OK;
    case 'owned':
    case 'several':
      return answer.isTooLarge ? MARSHALLING_ERROR : OK;
    default:
      return OK;
  }
}

/** Writes the result record of a successful read. */
function tellRead(writer: ReplyWriter, request: ZooKeeperRequest, answer: Answer): void {
  switch (answer.type) {
    case 'node':
      if (answer.node!.data === NULL_DATA) writer.null();
      else writer.bytes(answer.node!.data);
      return writer.stat(answer.node!.stat);
    case 'stat':
      return writer.stat(answer.stat!);
    case 'names':
      writer.children(answer.names);
      if (request.type === 'getChildren' && request.withStat) writer.stat(answer.stat!);
      return;
    case 'acl':
      writer.acl(listToShow(answer.found!.acl));
      return writer.stat(answer.found!.stat);
    case 'count':
      return writer.int(answer.count!);
    case 'owned':
      return writer.names(answer.paths);
    default:
  }
}

type Reads = Extract<ZooKeeperRequest, { readonly type: 'multiRead' }>['operations'];

function tellReads(writer: ReplyWriter, reads: Reads, { answers }: Of<'several'>): void {
  for (const [i, read] of reads.entries()) {
    const answer = answers[i]!;
    const code = refusalIn(answer);
    if (code !== OK) {
      writer.failedResult(code);
      continue;
    }
    writer.result(read.type === 'getData' ? op.GET_DATA : op.GET_CHILDREN);
    tellRead(writer, read, answer);
  }
  writer.endResults();
}
