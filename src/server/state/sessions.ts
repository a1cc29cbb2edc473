/**
 * Client sessions, with their ephemeral nodes and their deduplication window: the stored results of
 * recent requests, which make retries exactly-once. Invariant: the stored sequence numbers are
 * consecutive and end at `lastSeq`. A result is kept until the client acknowledges it; when the
 * window is full, new requests are rejected.
 */

import { UsageCounter } from '../../common/admission/fair-share.js';
import {
  type SessionRow,
  type StoredOutcome,
  writeSessionHeader,
  writeStoredOutcome,
} from '../../common/codec/checkpoint-row.js';
import { assert } from '../../common/lib/assert.js';
import { Fifo } from '../../common/lib/collections/queue.js';
import type { Outcome } from '../../common/model/command-outcome.js';
import type { MemberId, Revision, SessionId } from '../../common/model/id-types.js';
import { SESSION_LABEL_BYTES_MAX, SESSION_WINDOW_SEQS_MAX } from '../../common/model/limits.js';
import type { Delegator } from '../../common/model/session.js';
import { PlainRow, type RowHasher } from './dirty-tracking.js';
import { SESSION_WINDOW_BYTES_MAX } from './limits.js';
import type { NodeRecord } from './node-table.js';
import { OVERHEAD_BYTES } from './storage-usage.js';

interface WindowEntry extends StoredOutcome {
  readonly bytes: number;
  hashHigh: number;
  hashLow: number;
}

export type SessionFields = Omit<SessionRow, 'table' | 'window'>;

/**
 * The reasons for creating a placeholder session, which owns instances but has no client: a restore
 * from backup, or a session timeout (`placeholder-sessions.ts`). Only append to this list, because
 * the index is stored.
 */
const PLACEHOLDER_KINDS = ['restore', 'loss'] as const;
export type PlaceholderKind = (typeof PLACEHOLDER_KINDS)[number];

const HASH_BYTES = 32;

/**
 * Returns the synthetic secret hash of a placeholder session. It is unique per session and is not
 * the hash of any real secret.
 */
export function placeholderSecretHash(id: SessionId, placeholderKind: PlaceholderKind): Uint8Array {
  const hash = new Uint8Array(HASH_BYTES);
  hash[0] = PLACEHOLDER_KINDS.indexOf(placeholderKind);
  new DataView(hash.buffer).setFloat64(HASH_BYTES - 8, id);
  return hash;
}

/** Returns the synthetic secret hash of a lock session, to which no client can attach either. */
export function lockSessionSecretHash(id: SessionId): Uint8Array {
  return placeholderSecretHash(id, 'restore').fill(0xfe, 0, 1);
}

function detectLockSession({ id, secretHash }: SessionFields): boolean {
  return secretHash[1] === 0 && constantTimeEqual(secretHash, lockSessionSecretHash(id));
}

function detectPlaceholderKind({ id, secretHash }: SessionFields): PlaceholderKind | undefined {
  // Fast path: bytes 1 and 2 of a placeholder session's synthetic hash are zero, which is almost
  // never true of a real secret's hash.
  if (secretHash[1] !== 0 || secretHash[2] !== 0) return undefined;
  return PLACEHOLDER_KINDS.find((placeholderKind) =>
    constantTimeEqual(secretHash, placeholderSecretHash(id, placeholderKind)),
  );
}

export class SessionRecord extends PlainRow implements SessionFields {
  readonly id: SessionId;
  readonly secretHash: Uint8Array;
  /** The session timeout that the client last requested. */
  timeoutMs: number;
  graceMs: number;
  readonly label: string;
  readonly delegator: Delegator | undefined;
  readonly openedTime: number;
  readonly rowKey: string;
  epoch: number;
  detached: boolean;
  lastSeq: number;
  /** The revision of the session's latest activity that went through the log. */
  lastRevision: Revision;
  /** The cluster member through which the session's client last connected. */
  member: MemberId;
  readonly namespace: string;
  readonly quotaKey: string;
  identities: readonly string[];
  readonly ephemerals = new Set<NodeRecord>();
  /** The number of its ephemeral nodes that are in the services tree. */
  registrationCount = 0;
  readonly isLockSession: boolean;
  /**
   * Undefined for a normal session. For a placeholder session, which has no client and only keeps
   * instances in the catalog, it says whether a restore or a timeout created it.
   */
  readonly placeholderKind: PlaceholderKind | undefined;
  readonly #window = new Fifo<WindowEntry>();
  #windowBytes = 0;
  /** The table that contains the session, whose total it keeps up to date. */
  totals: { windowBytes: number } | undefined = undefined;
  /**
   * The number of stored request results, counted from the oldest, whose hashes have already been
   * added to the running sums `#windowHigh` and `#windowLow`.
   */
  #hashedCount = 0;
  #windowHigh = 0;
  #windowLow = 0;

  constructor(fields: SessionFields) {
    super();
    this.id = fields.id;
    this.secretHash = fields.secretHash;
    this.timeoutMs = fields.timeoutMs;
    this.graceMs = fields.graceMs;
    this.label = fields.label;
    this.delegator = fields.delegator;
    this.openedTime = fields.openedTime;
    this.rowKey = `s${fields.id}`;
    this.epoch = fields.epoch;
    this.detached = fields.detached;
    this.lastSeq = fields.lastSeq;
    this.lastRevision = fields.lastRevision;
    this.member = fields.member;
    this.namespace = fields.namespace;
    this.quotaKey = fields.quotaKey;
    this.identities = fields.identities;
    this.placeholderKind = detectPlaceholderKind(fields);
    this.isLockSession = detectLockSession(fields);
  }

  /**
   * Builds a session from its checkpoint row. Returns undefined if the sequence numbers of its
   * stored request results have gaps or do not end at `lastSeq`.
   */
  static load({ window, ...fields }: SessionRow): SessionRecord | undefined {
    const session = new SessionRecord({ ...fields, secretHash: fields.secretHash.slice() });
    let expectedSeq = session.lastSeq - window.length;
    for (const storedOutcome of window) {
      if (storedOutcome.seq !== ++expectedSeq) return undefined;
      session.#push(storedOutcome);
    }
    return session;
  }

  get table(): 'session' {
    return 'session';
  }

  get windowCount(): number {
    return this.#window.length;
  }

  get windowBytes(): number {
    return this.#windowBytes;
  }

  override get consumer(): string {
    return 'sessions';
  }

  /** A placeholder is not charged, so that the client whose session it replaced can open another. */
  measure(): number {
    if (this.placeholderKind !== undefined) return 0;
    if (this.isLockSession) return OVERHEAD_BYTES.lockSession;
    // The overhead covers as much of a delegator as cluster version 14 can store.
    const delegatorBytes = sumLengths(this.delegator?.identities ?? []) - SESSION_LABEL_BYTES_MAX;
    return OVERHEAD_BYTES.session + sumLengths(this.identities) + Math.max(0, delegatorBytes);
  }

  get isFull(): boolean {
    if (this.windowCount >= SESSION_WINDOW_SEQS_MAX) return true;
    return this.#windowBytes >= SESSION_WINDOW_BYTES_MAX;
  }

  /**
   * Returns the stored outcome for a sequence number up to `lastSeq`, or undefined if the client
   * has already acknowledged it.
   */
  getStoredOutcome(seq: number): StoredOutcome | undefined {
    const position = this.windowCount - 1 - (this.lastSeq - seq);
    return position < 0 ? undefined : this.#window.at(position);
  }

  /**
   * Stores a request's result for deduplicating retries. Its sequence number must be `lastSeq + 1`.
   */
  store(storedOutcome: StoredOutcome): void {
    assert(storedOutcome.seq === this.lastSeq + 1, 'outcome stored out of order');
    this.#push(storedOutcome);
    this.lastSeq = storedOutcome.seq;
  }

  /**
   * Drops the stored request results that the client has acknowledged: those with a sequence number
   * below `ackedSeq`.
   */
  trim(ackedSeq: number): void {
    const dropCount = Math.min(ackedSeq - 1 - this.lastSeq + this.windowCount, this.windowCount);
    for (let remaining = dropCount; remaining > 0; remaining--) this.#dropFirst();
  }

  asRow(): SessionRow {
    const { id, secretHash, timeoutMs, graceMs, epoch, detached, lastSeq, lastRevision } = this;
    const { label, openedTime, member, namespace, quotaKey, identities, delegator } = this;
    const header = { id, secretHash, timeoutMs, graceMs, epoch, detached, lastSeq, lastRevision };
    const window = [...this.#window];
    const origin = { label, openedTime, member, namespace, quotaKey, identities };
    return { table: 'session', ...header, ...origin, ...(delegator && { delegator }), window };
  }

  /**
   * Computes the session's hash as the header's hash plus the hashes of the stored outcomes. Each
   * outcome is hashed only once.
   */
  override hashInto(hasher: RowHasher): void {
    for (; this.#hashedCount < this.#window.length; this.#hashedCount++) this.#hashEntry(hasher);
    hasher.writer.clear();
    hasher.writer.varint(this.id);
    writeSessionHeader(this, hasher.writer);
    hasher.hashBytes(hasher.writer.finish());
    hasher.high = (hasher.high + this.#windowHigh) >>> 0;
    hasher.low = (hasher.low + this.#windowLow) >>> 0;
  }

  #hashEntry(hasher: RowHasher): void {
    const entry = this.#window.at(this.#hashedCount)!;
    hasher.writer.clear();
    hasher.writer.varint(this.id);
    writeStoredOutcome(entry, hasher.writer);
    hasher.hashBytes(hasher.writer.finish());
    entry.hashHigh = hasher.high;
    entry.hashLow = hasher.low;
    this.#windowHigh = (this.#windowHigh + entry.hashHigh) >>> 0;
    this.#windowLow = (this.#windowLow + entry.hashLow) >>> 0;
  }

  #push({ seq, bodyHash, revision, outcome }: StoredOutcome): void {
    const bytes = outcomeBytes(outcome);
    this.#addWindowBytes(bytes);
    this.#window.push({ seq, bodyHash, revision, outcome, bytes, hashHigh: 0, hashLow: 0 });
  }

  #addWindowBytes(bytes: number): void {
    this.#windowBytes += bytes;
    if (this.totals !== undefined) this.totals.windowBytes += bytes;
  }

  #dropFirst(): void {
    const entry = this.#window.shift()!;
    this.#addWindowBytes(-entry.bytes);
    this.#windowHigh = (this.#windowHigh - entry.hashHigh) >>> 0;
    this.#windowLow = (this.#windowLow - entry.hashLow) >>> 0;
    if (this.#hashedCount > 0) this.#hashedCount--;
  }
}

export class SessionTable {
  readonly #byId = new Map<SessionId, SessionRecord>();
  readonly #bySecret = new Map<string, SessionRecord>();
  readonly countByQuotaKey = new UsageCounter();
  /** Lock sessions do not use up a client's share of ordinary ones. */
  readonly lockCountByQuotaKey = new UsageCounter();
  readonly placeholders = new Set<SessionRecord>();
  /** The size of the stored results of all sessions. */
  windowBytes = 0;

  get size(): number {
    return this.#byId.size;
  }

  get(id: SessionId): SessionRecord | undefined {
    return this.#byId.get(id);
  }

  findBySecret(secretHash: Uint8Array): SessionRecord | undefined {
    return this.#bySecret.get(secretKey(secretHash));
  }

  values(): Iterable<SessionRecord> {
    return this.#byId.values();
  }

  /**
   * Counts the sessions in a namespace, excluding the clientless placeholder sessions that keep
   * timed-out instances listed.
   */
  countIn(namespace: string): number {
    let count = 0;
    for (const session of this.#byId.values())
      if (session.namespace === namespace && session.placeholderKind !== 'loss') count++;
    return count;
  }

  add(session: SessionRecord): void {
    this.#byId.set(session.id, session);
    this.windowBytes += session.windowBytes;
    session.totals = this;
    this.#bySecret.set(secretKey(session.secretHash), session);
    this.#count(session, 1);
    if (session.placeholderKind !== undefined) this.placeholders.add(session);
  }

  remove(session: SessionRecord): void {
    this.#byId.delete(session.id);
    this.windowBytes -= session.windowBytes;
    session.totals = undefined;
    this.#bySecret.delete(secretKey(session.secretHash));
    this.#count(session, -1);
    this.placeholders.delete(session);
  }

  #count({ isLockSession, quotaKey }: SessionRecord, delta: number): void {
    (isLockSession ? this.lockCountByQuotaKey : this.countByQuotaKey).add(quotaKey, delta);
  }
}

function sumLengths(identities: readonly string[]): number {
  return identities.reduce((sum, { length }) => sum + length, 0);
}

function secretKey(secretHash: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, undefined, secretHash);
}

/**
 * Estimates the memory used by a stored request result, which counts against the session's
 * `SESSION_WINDOW_BYTES_MAX`. The estimate is the same on every member.
 */
function outcomeBytes(outcome: Outcome): number {
  switch (outcome.type) {
    case 'refused':
      return 64 + 2 * outcome.detail.length;
    case 'created':
      return 256 + 2 * outcome.path.length;
    case 'registered': {
      const { actor, reason } = outcome.override ?? { actor: '', reason: '' };
      return 256 + 2 * (outcome.path.length + actor.length + reason.length);
    }
    case 'set':
      return 256;
    case 'transacted':
      return outcome.results.reduce((sum, result) => sum + outcomeBytes(result), 64);
    default:
      return 64;
  }
}

/** Compares two secrets in constant time, so that timing does not reveal where they differ. */
export function constantTimeEqual(a: Uint8Array, b: Uint8Array): boolean {
  let difference = a.length ^ b.length;
  for (let i = 0; i < a.length; i++) difference |= a[i]! ^ b[i]!;
  return difference === 0;
}
