/**
 * Sends the heartbeats of managed health checks to the leader, in one batch per session tick. Like
 * a session touch, a heartbeat needs no log entry, and is acknowledged only after a leader with a
 * quorum has recorded it (guarantee HC1).
 */

import { type ResourceUsage, UsageLedger } from '../../../common/admission/fair-share.js';
import type { MemberId } from '../../../common/model/id-types.js';
import {
  type CheckHeartbeat,
  type CheckHeartbeats,
  type CheckHeartbeatsReply,
  firstMessageNumber,
} from '../../../common/model/peer-messages.js';
import type { State } from '../../state/state-machine.js';
import { CHECK_HEARTBEATS_PENDING_MAX, CHECK_HEARTBEATS_PER_MESSAGE_MAX } from '../limits.js';
import { notApplied, type Slot, unknownOutcome } from './connection.js';

/** Time after which an unacknowledged batch is resent. A reply takes up to one session tick. */
const RESEND_AFTER_MS = 300;

interface PendingHeartbeat {
  readonly heartbeat: CheckHeartbeat;
  readonly slot: Slot;
  readonly quotaKey: string;
}

/** Heartbeats that share one peer message, which is resent unchanged until it is acknowledged. */
interface Batch {
  readonly heartbeats: PendingHeartbeat[];
  sent: { readonly leader: MemberId; readonly atMs: number } | undefined;
}

export class CheckHeartbeatSender {
  readonly #state: State;
  /** The batches that have no reply yet, by message number. */
  readonly #batches = new Map<number, Batch>();
  readonly #pending = new UsageLedger(CHECK_HEARTBEATS_PENDING_MAX);
  #lastNumber: number;
  #nextDeadlineMs = Number.POSITIVE_INFINITY;

  /** `boot` increases with each start of this member and keeps message numbers unique. */
  constructor(state: State, boot: number) {
    this.#state = state;
    this.#lastNumber = firstMessageNumber(boot);
  }

  /** A lower bound for the deadlines of the pending heartbeats. */
  get nextDeadlineMs(): number {
    return this.#nextDeadlineMs;
  }

  getUsage(quotaKey: string): ResourceUsage {
    return this.#pending.getUsage(quotaKey);
  }

  add(slot: Slot, heartbeat: CheckHeartbeat): void {
    const { quotaKey } = slot.connection.binding;
    this.#getOpenBatch().heartbeats.push({ heartbeat, slot, quotaKey });
    this.#pending.add(quotaKey, 1);
    this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, slot.deadlineMs);
  }

  /** Returns the messages to send to the leader now. Called once per session tick. */
  takeMessages(leader: MemberId, nowMs: number): readonly CheckHeartbeats[] {
    const messages: CheckHeartbeats[] = [];
    for (const [number, batch] of this.#batches) {
      if (batch.sent?.leader === leader && nowMs - batch.sent.atMs < RESEND_AFTER_MS) continue;
      batch.sent = { leader, atMs: nowMs };
      const heartbeats = batch.heartbeats.map(({ heartbeat }) => heartbeat);
      messages.push({ type: 'checkHeartbeats', number, heartbeats });
    }
    return messages;
  }

  handleReply({ number, refused }: CheckHeartbeatsReply): void {
    const batch = this.#batches.get(number);
    if (batch?.sent === undefined) return;
    this.#remove(number, batch);
    const refusedPositions = new Set(refused);
    const { revision } = this.#state.tree;
    for (const [position, { slot }] of batch.heartbeats.entries()) {
      const { connection, id } = slot;
      if (refusedPositions.has(position)) connection.fail(slot, REFUSED);
      else connection.complete(slot, { type: 'outcome', id, outcome: { type: 'done' }, revision });
    }
  }

  /** Fails the heartbeats that are past their deadline, and drops batches that no client awaits. */
  failOverdue(nowMs: number): void {
    this.#nextDeadlineMs = Number.POSITIVE_INFINITY;
    for (const [number, batch] of this.#batches) {
      let isAwaited = false;
      for (const { slot } of batch.heartbeats) {
        if (slot.deadlineMs <= nowMs) slot.connection.fail(slot, TIMED_OUT);
        else this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, slot.deadlineMs);
        isAwaited ||= !slot.isDone && !slot.connection.isClosed;
      }
      if (!isAwaited) this.#remove(number, batch);
    }
  }

  #getOpenBatch(): Batch {
    const last = this.#batches.get(this.#lastNumber);
    const isUnsent = last !== undefined && last.sent === undefined;
    if (isUnsent && last.heartbeats.length < CHECK_HEARTBEATS_PER_MESSAGE_MAX) return last;
    const batch: Batch = { heartbeats: [], sent: undefined };
    this.#batches.set(++this.#lastNumber, batch);
    return batch;
  }

  #remove(number: number, { heartbeats }: Batch): void {
    this.#batches.delete(number);
    for (const { quotaKey } of heartbeats) this.#pending.add(quotaKey, -1);
  }
}

const REFUSED = notApplied(
  'GUARD_FAILED',
  'the leader has no running check with this result: write the result instead',
);

const TIMED_OUT = unknownOutcome(
  'TIMEOUT',
  'no leader confirmed the heartbeat before the deadline: send it again',
);
