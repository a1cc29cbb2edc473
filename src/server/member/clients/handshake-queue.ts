/**
 * Admission control for session handshakes (open and attach) of all protocols. A member with spare
 * CPU proposes them at once. A saturated member proposes one batch per session tick, which shares a
 * replication round and leaves the time in between to Raft, heartbeats and other requests. Existing
 * sessions have priority over new ones, and each class is fair-queued by quota key.
 */
import {
  FairQueue,
  type ResourceUsage,
  UsageCounter,
} from '../../../common/admission/fair-share.js';
import {
  ATTACHES_PER_OPEN,
  HANDSHAKE_BATCH_MAX,
  HANDSHAKES_QUEUED_MAX,
  OPENS_PER_BATCH_MIN,
} from '../limits.js';
import { notApplied, type Slot } from './connection.js';

/** `attach` resumes a session that exists, and `open` creates one. */
export type HandshakeClass = keyof typeof HANDSHAKES_QUEUED_MAX;

interface Handshake {
  readonly slot: Slot;
  readonly quotaKey: string;
  readonly propose: () => void;
}

const TIMED_OUT = notApplied('TIMEOUT', 'this member is overloaded: try again shortly');

export class HandshakeQueue {
  readonly #overload: { readonly isSaturated: boolean };
  readonly #queues = { attach: new FairQueue<Handshake>(), open: new FairQueue<Handshake>() };
  readonly #counts = { attach: new UsageCounter(), open: new UsageCounter() };
  /** Number of handshakes that were rejected because their queue was full. */
  shedCount = 0;
  /** Number of handshakes that were admitted. */
  arrivals = 0;

  constructor(overload: { readonly isSaturated: boolean }) {
    this.#overload = overload;
  }

  get length(): number {
    return this.#queues.attach.length + this.#queues.open.length;
  }

  getUsage(kind: HandshakeClass, quotaKey: string): ResourceUsage {
    return {
      limit: HANDSHAKES_QUEUED_MAX[kind],
      used: this.#queues[kind].length,
      usedByClient: this.#counts[kind].get(quotaKey),
    };
  }

  /** Calls `propose` now or with a later batch, unless the client has given up by then. */
  add(kind: HandshakeClass, slot: Slot, propose: () => void): void {
    this.arrivals++;
    if (this.length === 0 && !this.#overload.isSaturated) return propose();
    const { quotaKey } = slot.connection.binding;
    this.#queues[kind].push(quotaKey, { slot, quotaKey, propose });
    this.#counts[kind].add(quotaKey, 1);
  }

  /** Proposes the next batch. Called once per session tick. */
  releaseBatch(nowMs: number): void {
    const attaches = this.#release('attach', HANDSHAKE_BATCH_MAX, nowMs);
    const isContended = attaches > 0 && this.#overload.isSaturated;
    const share = Math.max(OPENS_PER_BATCH_MIN, attaches / ATTACHES_PER_OPEN);
    this.#release('open', isContended ? share : HANDSHAKE_BATCH_MAX, nowMs);
  }

  /** Proposes up to `limit` handshakes of a class, and returns their number. */
  #release(kind: HandshakeClass, limit: number, nowMs: number): number {
    const queue = this.#queues[kind];
    let count = 0;
    while (count < limit && queue.length > 0) {
      const { slot, quotaKey, propose } = queue.take()!;
      this.#counts[kind].add(quotaKey, -1);
      if (slot.deadlineMs <= nowMs) slot.connection.fail(slot, TIMED_OUT);
      else if (!slot.connection.isClosed) {
        propose();
        count++;
      }
    }
    return count;
  }
}
