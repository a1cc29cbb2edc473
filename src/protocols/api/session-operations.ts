/**
 * Session operations: listing, inspecting and revoking for operators, and opening and attaching for
 * a client on its own stream.
 */
import { createHash } from 'node:crypto';
import { validateBody } from '../../common/codec/command.js';
import type * as wire from '../../common/gen/index.js';
import type { ConnectionFence } from '../../common/model/command.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { asSessionId } from '../../common/model/id-types.js';
import {
  SESSION_SECRET_BYTES_MAX,
  SESSION_SECRET_BYTES_MIN,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../common/model/limits.js';
import type { SessionInfo } from '../../common/model/session.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { toRegisterResponse } from './catalog-operations.js';
import type { CallContext } from './fault-isolation.js';
import {
  type CallerInfo,
  createMemberNameLookup,
  expectOutcome,
  type Operation,
  type OperationsOf,
  readOperation,
  type SuccessDelivery,
  writeOperation,
} from './operation.js';
import { type ParsedRegistration, parseRegisterRequest } from './registration.js';

export const SESSION_OPERATIONS: OperationsOf<wire.Services['Sessions'], 'Stream' | 'Touch'> = {
  List: readOperation(
    'sessions',
    ({ after, limit }) => ({ type: 'sessions', after: asSessionId(after), limit }),
    ({ sessions, more }, _, service) => {
      const getMemberName = createMemberNameLookup(service);
      const messages = sessions.map((session) => toSessionInfoMessage(session, getMemberName));
      return { sessions: messages, nextAfter: more ? (sessions.at(-1)?.id ?? 0) : 0 };
    },
    ({ after }) => after,
  ),
  Get: readOperation(
    'session',
    ({ session, after, limit }) => {
      return { type: 'session', session: asSessionId(session), after, limit };
    },
    ({ session: info, paths, more }, _, service) => {
      if (info === undefined) return new RollcallError('SESSION_EXPIRED', 'no such session');
      const session = toSessionInfoMessage(info, createMemberNameLookup(service));
      return { session, paths, nextAfter: more ? (paths.at(-1) ?? '') : '' };
    },
  ),
  Revoke: writeOperation(
    ({ session, actor, reason, nodesRevision }) => {
      return { kind: 'revokeSession', session: asSessionId(session), actor, reason, nodesRevision };
    },
    (delivery) => {
      return { revision: delivery.revision, nodes: expectOutcome(delivery, 'removed').nodes };
    },
  ),
};

/**
 * Returns the fence for a registration in a request to open a session. Call it before that request
 * is sent: for a connection, before the client can see the accept.
 */
export function createFence({ service, deps }: CallContext): ConnectionFence {
  return { revision: service.revision, time: Math.floor(deps.wallMs()) };
}

const openSessionOperation: Operation<wire.OpenSessionRequest, wire.OpenSessionResponse> = {
  toRequest: (message, { id, timeoutMs }, caller) => {
    const secretHash = hashSecret(message.secret);
    if (secretHash instanceof RollcallError) return secretHash;
    const requestedTimeoutMs = message.timeoutMs || SESSION_TIMEOUT_MS_DEFAULT;
    const { graceMs, delegator } = message;
    const label = message.label || caller.address;
    const fields = { secretHash, graceMs, label, delegator };
    const validationError = validateBody({
      kind: 'openSession',
      ...fields,
      timeoutMs: requestedTimeoutMs,
    });
    if (validationError !== undefined) return validationError;
    const parsed = message.register && parseFirstRegistration(message.register, caller);
    const registration = parsed && caller.fence && { fence: caller.fence, body: parsed.body };
    const session = { ...fields, requestedTimeoutMs, registration };
    return { type: 'openSession', id, timeoutMs, ...session, responseContext: parsed };
  },
  toResponse: (delivery, parsed: ParsedRegistration) => {
    const registered = delivery.type === 'outcome' ? delivery.registered : undefined;
    const register = registered && toRegisterResponse(parsed, registered, delivery.revision);
    return { register, ...toAttachedResponse(delivery) };
  },
};

/** Returns undefined for an invalid registration, which fails when it is sent as a write. */
function parseFirstRegistration(
  message: wire.RegisterRequest,
  caller: CallerInfo,
): ParsedRegistration | undefined {
  const parsed = parseRegisterRequest(message, caller);
  if (parsed instanceof RollcallError) return undefined;
  return validateBody(parsed.body) === undefined ? parsed : undefined;
}

const attachSessionOperation: Operation<wire.AttachRequest, wire.OpenSessionResponse> = {
  toRequest: (message, { id, timeoutMs }) => {
    const secretHash = hashSecret(message.secret);
    if (secretHash instanceof RollcallError) return secretHash;
    const session = asSessionId(message.session);
    return { type: 'attachSession', id, timeoutMs, session, secretHash };
  },
  toResponse: toAttachedResponse,
};

/** The operations that a client uses on its stream to open or reattach its own session. */
export const SESSION_STREAM_OPERATIONS = {
  open: openSessionOperation,
  attach: attachSessionOperation,
};

/**
 * Validates and hashes a session secret. The plaintext goes no further; the rest of the member sees
 * only the hash.
 */
export function hashSecret(secret: Uint8Array): Uint8Array | RollcallError {
  const { length } = secret;
  if (length < SESSION_SECRET_BYTES_MIN || length > SESSION_SECRET_BYTES_MAX) {
    return invalidArgument(
      `secret must be ${SESSION_SECRET_BYTES_MIN} to ${SESSION_SECRET_BYTES_MAX} bytes long, got ${length}`,
    );
  }
  return createHash('sha256').update(secret).digest();
}

function toAttachedResponse(delivery: SuccessDelivery): Outgoing<wire.OpenSessionResponse> {
  const { session, timeoutMs, graceMs, epoch, lastSeq } = expectOutcome(delivery, 'attached');
  return { session, timeoutMs, graceMs, epoch, lastSeq };
}

function toSessionInfoMessage(
  info: SessionInfo,
  getMemberName: (id: string) => string,
): Outgoing<wire.SessionInfo> {
  const { id, ephemeralCount, openedTime, member, isPlaceholder: _, lockCount: __, ...rest } = info;
  const renamedFields = { session: id, nodes: ephemeralCount, openedAt: openedTime };
  return { ...rest, ...renamedFields, member: getMemberName(member) };
}
