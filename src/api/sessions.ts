/**
 * Session operations: listing, inspecting and revoking for operators, and opening and attaching for
 * a client on its own stream.
 */
import { createHash } from 'node:crypto';
import { validateBody } from '../codec/command.js';
import type * as wire from '../gen/index.js';
import { invalid, RollcallError } from '../model/errors.js';
import { asSessionId } from '../model/ids.js';
import {
  SESSION_SECRET_BYTES_MAX,
  SESSION_SECRET_BYTES_MIN,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../model/limits.js';
import type { SessionInfo } from '../model/session.js';
import type { Outgoing } from '../rpc/message-types.js';
import {
  type Answered,
  change,
  memberNames,
  type Operation,
  type OperationsOf,
  outcomeOf,
  read,
} from './operation.js';

export const SESSIONS: OperationsOf<wire.Services['Sessions'], 'Stream'> = {
  List: read(
    'sessions',
    ({ after, limit }) => ({ type: 'sessions', after: asSessionId(after), limit }),
    ({ sessions, more }, _, service) => {
      const nameOf = memberNames(service);
      const shown = sessions.map((session) => infoMessage(session, nameOf));
      return { sessions: shown, nextAfter: more ? (sessions.at(-1)?.id ?? 0) : 0 };
    },
    ({ after }) => after,
  ),
  Get: read(
    'session',
    ({ session, after, limit }) => {
      return { type: 'session', session: asSessionId(session), after, limit };
    },
    ({ session: info, paths, more }, _, service) => {
      if (info === undefined) return new RollcallError('SESSION_EXPIRED', 'no such session');
      const session = infoMessage(info, memberNames(service));
      return { session, paths, nextAfter: more ? (paths.at(-1) ?? '') : '' };
    },
  ),
  Revoke: change(
    ({ session, actor, reason }) => {
      return { kind: 'revokeSession', session: asSessionId(session), actor, reason };
    },
    (delivery) => {
      return { revision: delivery.revision, nodes: outcomeOf(delivery, 'removed').nodes };
    },
  ),
};

const open: Operation<wire.OpenSessionRequest, wire.OpenSessionResponse> = {
  ask: (message, { id, timeoutMs }, caller) => {
    const secretHash = hashSecret(message.secret);
    if (secretHash instanceof RollcallError) return secretHash;
    const timeoutMsWanted = message.timeoutMs || SESSION_TIMEOUT_MS_DEFAULT;
    const { graceMs } = message;
    const label = message.label || caller.address;
    const times = { timeoutMs: timeoutMsWanted, graceMs };
    const problem = validateBody({ kind: 'openSession', secretHash, ...times, label });
    if (problem !== undefined) return problem;
    return { type: 'openSession', id, timeoutMs, secretHash, timeoutMsWanted, graceMs, label };
  },
  answer: attachedMessage,
};

const attach: Operation<wire.AttachRequest, wire.OpenSessionResponse> = {
  ask: (message, { id, timeoutMs }) => {
    const secretHash = hashSecret(message.secret);
    if (secretHash instanceof RollcallError) return secretHash;
    const session = asSessionId(message.session);
    return { type: 'attachSession', id, timeoutMs, session, secretHash };
  },
  answer: attachedMessage,
};

/** The operations that a client uses on its stream to open or reattach its own session. */
export const OF_SESSION = { open, attach };

/**
 * Validates and hashes a session secret. The plaintext goes no further; the rest of the member sees
 * only the hash.
 */
export function hashSecret(secret: Uint8Array): Uint8Array | RollcallError {
  const { length } = secret;
  if (length < SESSION_SECRET_BYTES_MIN || length > SESSION_SECRET_BYTES_MAX) {
    return invalid(
      `secret must be ${SESSION_SECRET_BYTES_MIN} to ${SESSION_SECRET_BYTES_MAX} bytes long, got ${length}`,
    );
  }
  return createHash('sha256').update(secret).digest();
}

function attachedMessage(delivery: Answered): Outgoing<wire.OpenSessionResponse> {
  const { session, timeoutMs, graceMs, epoch, lastSeq } = outcomeOf(delivery, 'attached');
  return { session, timeoutMs, graceMs, epoch, lastSeq };
}

function infoMessage(
  info: SessionInfo,
  nameOfMember: (id: string) => string,
): Outgoing<wire.SessionInfo> {
  const { id, ephemeralCount, openedTime, member, isKeeper: _, ...same } = info;
  const shown = { session: id, nodes: ephemeralCount, openedAt: openedTime };
  return { ...same, ...shown, member: nameOfMember(member) };
}
