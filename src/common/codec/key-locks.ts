/** Codecs and checkpoint rows for lock sessions and the metadata of keys. */
import type { SessionId } from '../model/id-types.js';
import {
  type KeyMetadata,
  LOCK_SESSION_CHECKS_MAX,
  type LockSession,
  type SessionCheck,
} from '../model/key-locks.js';
import { COUNT, FLAG, NAME, oneOf, TEXT, text } from './command-field-codecs.js';
import { listOf, structCodec } from './struct-codec.js';

export interface LockSessionRow extends LockSession {
  readonly table: 'lockSession';
}

export interface KeyRow extends Omit<KeyMetadata, 'holder'> {
  readonly table: 'key';
  readonly path: string;
  /** The holder, the ended session whose lock-delay applies, or NO_SESSION. */
  readonly session: SessionId;
}

export const LOCK_SESSION_SPEC = {
  uuid: TEXT,
  host: TEXT,
  endsWithAgent: FLAG,
  checks: {
    ...listOf(
      structCodec<SessionCheck>({ service: NAME, id: NAME, checkId: TEXT }),
      3,
      LOCK_SESSION_CHECKS_MAX,
    ),
    validate: ({ length }: readonly SessionCheck[]) =>
      length > LOCK_SESSION_CHECKS_MAX
        ? `a session has at most ${LOCK_SESSION_CHECKS_MAX} checks, got ${length}`
        : undefined,
  },
  lockDelayMs: COUNT,
  behavior: oneOf('release', 'delete'),
  protocolData: TEXT,
};

export const LOCK_SESSION_VALUE = structCodec<Omit<LockSession, 'id'>>({
  ...LOCK_SESSION_SPEC,
  root: TEXT,
  owner: text(Number.MAX_SAFE_INTEGER),
  agentSession: COUNT,
  hasEnded: FLAG,
});

export const KEY_VALUE = structCodec<Omit<KeyRow, 'table' | 'path'>>({
  flags: TEXT,
  lockIndex: COUNT,
  session: COUNT,
});
