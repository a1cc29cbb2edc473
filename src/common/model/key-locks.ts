/**
 * Advisory locks on persistent nodes, as in Consul's KV store. Their holders are lock sessions:
 * sessions that have no connection, and that a client names by a UUID.
 */
import type { SessionId } from './id-types.js';
import { extractNamespaceRoot, qualifyPath } from './namespace.js';

/** The node below which the keys are stored. */
export const KV_ROOT = '/kv';
/** The check that ties a lock session to the agent of its host. */
export const AGENT_CHECK_ID = 'serfHealth';
/** Maximum number of checks of a lock session. It bounds the size of the session's row. */
export const LOCK_SESSION_CHECKS_MAX = 16;
/** The longest lock-delay, as in Consul. */
export const LOCK_DELAY_MS_MAX = 60_000;
/**
 * How long no lock can be acquired after a restore or recovery, which may have lost any holder. It
 * is twice Patroni's default lease, and also covers the session and lock-delay of `consul lock`.
 */
export const RESTORE_LOCK_DELAY_MS = 60_000;

/** Returns whether a path, with or without a namespace's root, is that of a key. */
export function isKeyPath(path: string): boolean {
  return path.startsWith(`${qualifyPath(extractNamespaceRoot(path), KV_ROOT)}/`);
}

/** Returns flags in canonical decimal form, or undefined if they are no unsigned 64-bit integer. */
export function normalizeFlags(text: string): string | undefined {
  return /^\d{1,20}$/.test(text) && BigInt(text) < 2n ** 64n ? String(BigInt(text)) : undefined;
}

export interface KeyLock {
  /** The UUID of the session that holds the lock, or an empty string. */
  readonly holder: string;
  /** How often the lock has been acquired. */
  readonly lockIndex: number;
}

/** What is stored beside the node of a key. It changes only together with the node. */
export interface KeyMetadata extends KeyLock {
  /** An unsigned 64-bit integer in decimal, which is opaque to the cluster. */
  readonly flags: string;
}

export const NO_KEY_METADATA: KeyMetadata = { holder: '', lockIndex: 0, flags: '0' };

/** Why a session cannot acquire a key that has no holder. */
export type LockRefusal = 'delayed' | 'invalidSession';

/** A check whose failure or removal ends a lock session. */
export interface SessionCheck {
  readonly service: string;
  readonly id: string;
  /** If empty, only the removal of the instance ends the session. */
  readonly checkId: string;
}

export interface LockSessionSpec {
  readonly uuid: string;
  readonly host: string;
  /** If true, the session ends with that of the host's agent, if the host has one. */
  readonly endsWithAgent: boolean;
  readonly checks: readonly SessionCheck[];
  /** How long nobody can acquire the session's keys after its end. */
  readonly lockDelayMs: number;
  /** What happens to the session's keys at its end. */
  readonly behavior: 'release' | 'delete';
  /** JSON that the protocol adapter returns to clients. */
  readonly protocolData: string;
}

export interface LockSession extends LockSessionSpec {
  readonly id: SessionId;
  /** The root of its namespace. */
  readonly root: string;
  /** The authenticated identity that opened it, or an empty string. */
  readonly owner: string;
  /** The session of the agent with which it ends, or NO_SESSION. */
  readonly agentSession: SessionId;
  /** If true, it remains only to time the lock-delay of its former keys. */
  readonly hasEnded: boolean;
}

/** Selects the lock sessions of a namespace. An omitted field matches all. */
export interface LockSessionFilter {
  readonly uuid?: string;
  readonly host?: string;
}

export interface OpenLockSession extends LockSessionSpec {
  readonly kind: 'openLockSession';
  /** 0 means that the session does not time out. */
  readonly timeoutMs: number;
}

/** Restarts the timeout of a lock session. */
export interface RenewLockSession {
  readonly kind: 'renewLockSession';
  readonly uuid: string;
}

/** Ends a lock session. It is a no-op if there is none. */
export interface CloseLockSession {
  readonly kind: 'closeLockSession';
  readonly uuid: string;
}

export type LockSessionCommand = OpenLockSession | RenewLockSession | CloseLockSession;

/** Transaction operation that creates or overwrites a persistent node, and sets its metadata. */
export interface SetKey {
  readonly kind: 'setKey';
  readonly path: string;
  readonly data: Uint8Array;
  readonly flags: string;
  /** If omitted, the lock stays as it is. Guard the node's revision to change it safely. */
  readonly lock?: KeyLock | undefined;
}
