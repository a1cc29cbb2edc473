/** Validates the requests of a session stream, and builds their operation plans. */

import type { OperationResponse, StreamOperation } from '../../common/gen/index.js';
import { Consistency } from '../../common/gen/index.js';
import { check } from '../../common/model/check-options.js';
import { RollcallError } from '../../common/model/errors.js';
import { REQUEST_BYTES_MAX } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import type { Codec } from '../../common/rpc/message-types.js';
import { codec } from '../../common/rpc/service-definitions.js';
import type * as api from '../types.js';
import type { OperationBody, OperationPlan } from './operation.js';
import { expectResult, toTreeNode } from './responses.js';
import { checkRequest } from './validate-arguments.js';

/** Maximum size of an operation's ID, sequence number, timeouts and framing. */
const ENVELOPE_BYTES = 40;

/**
 * The highest revision that this client has seen in any response, which is the minimum revision of
 * its session reads.
 */
export interface ObservedRevision {
  revision: number;
  /** The cluster epoch of `revision`. Empty until a member has reported one. */
  readonly clusterEpoch: string;
}

/** The codec of operations. It is cached because every call uses it. */
let operationCodec: Codec<StreamOperation> | undefined;

/** Returns the size that a valid operation takes in a frame. */
export function measureOperation(body: OperationBody): number {
  operationCodec ??= codec('StreamOperation');
  return ENVELOPE_BYTES + operationCodec.measure(body);
}

/**
 * Returns TOO_LARGE for a request that a member would not accept. Sending it would end the stream
 * that all calls and watches share.
 */
export function validateRequestSize(bytes: number): RollcallError | undefined {
  if (bytes <= REQUEST_BYTES_MAX) return undefined;
  const text = `a request of ${bytes} bytes exceeds the limit of ${REQUEST_BYTES_MAX} bytes: make it smaller`;
  return new RollcallError('TOO_LARGE', text);
}

/**
 * Validates a request and builds its operation plan: the message to send and the response parser.
 * The message is built once, and the rest of the client treats it as opaque. The most common
 * operations are checked by hand (`isValidated`), which costs a tenth of the generic validation.
 */
const createPlanner =
  (kind: 'read' | 'write' | 'sessionless-write') =>
  <T>(
    body: OperationBody,
    parseResponse: (response: OperationResponse) => T,
    isValidated = false,
  ): OperationPlan<T> => {
    operationCodec ??= codec('StreamOperation');
    if (!isValidated) checkRequest(operationCodec.validate(body));
    const message = { id: 0, seq: 0, timeoutMs: 0, ...body };
    const bytes = measureOperation(message);
    const sizeError = validateRequestSize(bytes);
    if (sizeError !== undefined) throw sizeError;
    const isWrite = kind === 'write';
    const isSessionlessWrite = kind === 'sessionless-write';
    return { message, isWrite, isSessionlessWrite, bytes, parseResponse };
  };

export const planRead = createPlanner('read');
export const planWrite = createPlanner('write');
export const planSessionlessWrite = createPlanner('sessionless-write');

export interface ReadConsistency {
  /** A value of the protobuf enum `Consistency`. */
  readonly consistency: number;
  readonly minRevision: number;
}

/**
 * Returns the consistency fields of a read request. Session reads never return data older than what
 * this client has seen.
 */
export function toReadConsistency(
  { consistency = 'linearizable' }: api.CallOptions,
  observed: ObservedRevision,
): ReadConsistency {
  const isValid = consistency === 'session' || consistency === 'linearizable';
  check('consistency', isValid, 'linearizable or session');
  return consistency === 'session'
    ? { consistency: Consistency.SESSION, minRevision: observed.revision }
    : { consistency: Consistency.LINEARIZABLE, minRevision: 0 };
}

export function planGet(
  path: string,
  readOptions: ReadConsistency,
): OperationPlan<TreeNode | undefined> {
  const body = { get: { path, ...readOptions } };
  const isValidated = isWellFormedString(path);
  return planRead(body, parseGetResponse, isValidated);
}

/**
 * A cheap request used as a liveness probe. It lists services after the highest possible name, so
 * any member returns an empty result immediately, regardless of the client's permissions.
 */
const PROBE_REQUEST = {
  services: { consistency: Consistency.SESSION, minRevision: 0, limit: 1, after: '\u{10ffff}' },
};

export function planProbe(): OperationPlan<void> {
  return planRead(PROBE_REQUEST, () => undefined);
}

export function isWellFormedString(path: unknown): boolean {
  return typeof path === 'string' && path.isWellFormed();
}

function parseGetResponse(response: OperationResponse): TreeNode | undefined {
  const { node } = expectResult(response, response.get);
  return node && toTreeNode(node);
}
