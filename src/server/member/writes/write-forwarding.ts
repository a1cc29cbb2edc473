/**
 * Write forwarding: sends the writes that this member received to the leader in order, into the
 * local log or over the peer stream. After a leader change or a reconnect, all unapplied writes are
 * resent, and after a stall those that the leader lacks. That is safe because the state machine
 * applies each request number exactly once. The leader replaces a write that arrives after its
 * deadline with a no-op.
 */

import { type ClientMemory, GUARANTEED } from '../../../common/admission/client-memory.js';
import { FairQueue, UsageCounter, withinFairShare } from '../../../common/admission/fair-share.js';
import { ByteWriter } from '../../../common/codec/byte-buffer.js';
import {
  encodeBody,
  encodeCommand,
  getVersionAfter,
  peekEnvelope,
} from '../../../common/codec/command.js';
import { assert } from '../../../common/lib/assert.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import { memberIdentity } from '../../../common/model/access.js';
import { minVersionForCommand } from '../../../common/model/cluster-version.js';
import type { Envelope, LeaderCommand } from '../../../common/model/command.js';
import { type MemberId, NO_SESSION, NO_TERM } from '../../../common/model/id-types.js';
import { PENDING_BYTES_MAX, RAFT_APPEND_BYTES_MAX } from '../../../common/model/limits.js';
import type { Forward, ForwardReply } from '../../../common/model/peer-messages.js';
import type { EntryBatch } from '../../../common/model/raft-log.js';
import type { Raft } from '../../raft/raft.js';
import type { ClientConnection, Slot } from '../clients/connection.js';
import {
  CLIENT_INFLIGHT_WRITE_BYTES_MAX,
  CONFIRMATION_AGE_MS_MAX,
  EARLY_FORWARDS_BYTES_MAX,
  FAIR_QUEUE_QUANTUM_BYTES,
  INFLIGHT_WRITE_BYTES_MAX,
  PENDING_REQUEST_BYTES,
} from '../limits.js';
import type { PeerOutbox, Peers } from '../peers.js';
import type { Tuning } from '../tuning-parameters.js';
import type { MemberClocks } from './member-clocks.js';
import { failOverdueWrite, getProposalTimeoutMs, usesSeqIfCancelled } from './write-deadlines.js';

interface ForwardingDeps {
  readonly raft: Pick<Raft, 'leader' | 'role' | 'term'>;
  readonly peers: Pick<Peers, 'maxSupportedVersion'>;
  readonly originQueue: OriginQueue;
  readonly clocks: MemberClocks;
  readonly outgoing: Pick<PeerOutbox, 'send'>;
}

/** Leaders that support this cluster version respond to every probe that finds a gap. */
const PROBE_VERSION = 15;
const NO_WRITES: EntryBatch = { count: 0, offsets: new Uint32Array(1), bytes: new Uint8Array(0) };

export class WriteForwarder {
  readonly #deps: ForwardingDeps;
  readonly #tuning: Tuning;
  #appliedAtProgress = 0;
  #progressAtMs = 0;
  /** The term of the leader to which the writes were sent. */
  #leaderTerm = NO_TERM;
  /** True if the leader has rejected a write, so that the next tick resends. */
  #isRejected = false;
  /** True if no write was pending at the last tick, and none has arrived since. */
  #isIdle = true;
  #dispatchedAtMs = Number.POSITIVE_INFINITY;
  #heldUntilMs = 0;
  /** The length of the process pause for which writes are being held, or 0. */
  #pauseMs = 0;
  /** Number of writes sent to a remote leader, including resends. */
  forwarded = 0;

  constructor(deps: ForwardingDeps, tuning: Tuning) {
    this.#deps = deps;
    this.#tuning = tuning;
  }

  /**
   * Sends as many unsent writes as the flow control window allows. Called at the end of each
   * event-loop iteration.
   */
  dispatch(nowMs: number): void {
    const { raft, originQueue, outgoing, clocks } = this.#deps;
    this.#trackPause(nowMs);
    if (!originQueue.hasUnsent) return;
    if (this.#isIdle) this.#progressAtMs = nowMs;
    this.#isIdle = false;
    const { leader } = raft;
    if (leader === undefined || nowMs < this.#heldUntilMs) return;
    const sentAt = clocks.estimate(leader);
    if (sentAt === undefined) return;
    const { boot } = originQueue;
    for (const { first, batch } of originQueue.takeUnsent(this.#tuning.forwardWindowBytes)) {
      if (raft.role !== 'leader') this.forwarded += batch.count;
      const { timeoutsMs, usesSeq } = originQueue.getDeadlines(first, batch.count, nowMs);
      outgoing.send(leader, { type: 'forward', boot, first, batch, sentAt, timeoutsMs, usesSeq });
    }
  }

  /**
   * After a process pause, the sockets hold requests of clients that have given up. Each close is
   * read a few event-loop iterations after its request, so writes are held for a moment. A hold is
   * not extended, or a member whose every iteration is slow would send nothing.
   */
  #trackPause(nowMs: number): void {
    const gapMs = nowMs - this.#dispatchedAtMs;
    this.#dispatchedAtMs = nowMs;
    if (this.#pauseMs > 0) {
      if (nowMs < this.#heldUntilMs) return;
      this.#deps.originQueue.cancelUnsentDueBy(nowMs + this.#pauseMs);
      this.#pauseMs = 0;
    } else if (gapMs > CONFIRMATION_AGE_MS_MAX) {
      this.#pauseMs = gapMs;
      this.#heldUntilMs = nowMs + this.#tuning.sessionTickMs;
    }
  }

  /**
   * Handles the leader's reply, which means that it is missing writes or is not accepting any right
   * now.
   */
  handleReply(from: MemberId, reply: ForwardReply): void {
    const { raft, originQueue } = this.#deps;
    if (from !== raft.leader || reply.boot !== originQueue.boot) return;
    if (reply.accepting) originQueue.rewind(reply.next);
    else this.#isRejected = true;
  }

  /** Resends to a new leader, but not to one whose heartbeats were only late. */
  onLeaderChanged(): void {
    const { raft, originQueue } = this.#deps;
    if (raft.leader === undefined || raft.term === this.#leaderTerm) return;
    this.#leaderTerm = raft.term;
    originQueue.rewind();
  }

  /** Called on every tick. Probes the leader if no write has been applied for `forwardRetryMs`. */
  tick(nowMs: number): void {
    const { originQueue } = this.#deps;
    if (this.#isRejected) originQueue.rewind();
    this.#isRejected = false;
    this.#isIdle = originQueue.count === 0;
    if (this.#isIdle || originQueue.applied !== this.#appliedAtProgress) {
      this.#appliedAtProgress = originQueue.applied;
      this.#progressAtMs = nowMs;
    } else if (nowMs - this.#progressAtMs >= this.#tuning.forwardRetryMs) {
      this.#progressAtMs = nowMs;
      this.#probe();
    }
  }

  /**
   * Sends an empty batch after the sent writes, to which the leader responds if it lacks some.
   * Resending them instead would multiply the load on a link that is merely slow.
   */
  #probe(): void {
    const { raft, peers, originQueue, clocks, outgoing } = this.#deps;
    const { leader } = raft;
    if (leader === undefined) return;
    const sentAt = clocks.estimate(leader);
    if (sentAt === undefined || peers.maxSupportedVersion(leader) < PROBE_VERSION)
      return originQueue.rewind();
    const { boot, sent } = originQueue;
    const probe = { boot, first: sent + 1, batch: NO_WRITES, sentAt, timeoutsMs: [], usesSeq: [] };
    outgoing.send(leader, { type: 'forward', ...probe });
  }
}

export interface NumberedBatch {
  readonly first: number;
  readonly batch: EntryBatch;
}

type Sender = Omit<Envelope, 'origin'>;

/**
 * Queue of the writes that clients submitted to this member, held in request number order until
 * this member applies them. Numbers increase by one from each process start, and the state machine
 * accepts only the next number, so resending after a leader change, a lost message or a stall is
 * always safe.
 *
 * Invariant, in request numbers: last applied ≤ last sent ≤ last put into a finished batch ≤ last
 * assigned.
 */
export class OriginQueue {
  readonly member: MemberId;
  readonly boot: number;
  readonly #version: () => number;
  readonly #builder = new BatchBuilder();
  readonly #slots = new Fifo<Slot>();
  #batches: NumberedBatch[] = [];
  #applied = 0;
  #sent = 0;
  /** The highest request number that was ever sent. Unlike `#sent`, it is not rewound. */
  #sentMax = 0;
  #last = 0;
  #bytes = 0;
  /** The earliest time at which a queued write can reach its deadline. */
  #earliestDeadlineMs = Number.POSITIVE_INFINITY;

  /** `version` returns the current cluster version, with which all writes are encoded. */
  constructor(member: MemberId, boot: number, version: () => number) {
    this.member = member;
    this.boot = boot;
    this.#version = version;
  }

  /** Number of writes that are accepted but not yet applied. */
  get count(): number {
    return this.#slots.length;
  }

  get bytes(): number {
    return this.#bytes + this.#builder.bytes;
  }

  get applied(): number {
    return this.#applied;
  }

  get sent(): number {
    return this.#sent;
  }

  get last(): number {
    return this.#last;
  }

  /** The pending client request whose write will be applied next. */
  get next(): Slot | undefined {
    return this.#slots.peek();
  }

  get hasUnsent(): boolean {
    return this.#sent < this.#last;
  }

  add(sender: Sender, body: Uint8Array, slot: Slot): void {
    this.#last++;
    const origin = { member: this.member, boot: this.boot, number: this.#last };
    const version = this.#version();
    assert(
      minVersionForCommand(sender.kind) <= version,
      'the command must be readable at the current cluster version',
    );
    encodeCommand({ ...sender, origin }, body, this.#builder.writer, version);
    this.#builder.endEntry();
    this.#slots.push(slot);
    if (slot.deadlineMs < this.#earliestDeadlineMs) this.#earliestDeadlineMs = slot.deadlineMs;
    // A batch is sent as one message, so it must not exceed the size that a peer accepts.
    if (this.#builder.bytes >= RAFT_APPEND_BYTES_MAX) this.#seal();
  }

  /**
   * Returns the batches that can be sent now and marks them as sent. At most `windowBytes` may be
   * sent but unapplied.
   */
  takeUnsent(windowBytes: number): NumberedBatch[] {
    // Finish the current batch only if the flow control window has room. Otherwise let it grow,
    // because many small batches would each cost a replication round.
    if (this.#bytes < windowBytes) this.#seal();
    const toSend: NumberedBatch[] = [];
    let inFlightBytes = 0;
    for (const numberedBatch of this.#batches) {
      const { first, batch } = numberedBatch;
      const lastNumberInBatch = first + batch.count - 1;
      if (inFlightBytes > 0 && inFlightBytes + batch.bytes.length > windowBytes) break;
      inFlightBytes += batch.bytes.length;
      if (lastNumberInBatch <= this.#sent) continue;
      const skip = Math.max(0, this.#sent + 1 - first);
      toSend.push({ first: first + skip, batch: dropFirst(batch, skip) });
      this.#sent = lastNumberInBatch;
    }
    this.#sentMax = Math.max(this.#sentMax, this.#sent);
    return toSend;
  }

  /** Returns the deadlines of `count` unapplied writes, from request number `first`. */
  getDeadlines(
    first: number,
    count: number,
    nowMs: number,
  ): Pick<Forward, 'timeoutsMs' | 'usesSeq'> {
    const timeoutsMs: number[] = [];
    const usesSeq: boolean[] = [];
    for (let number = first; number < first + count; number++) {
      const slot = this.#slots.at(number - this.#applied - 1)!;
      timeoutsMs.push(getProposalTimeoutMs(slot, nowMs));
      usesSeq.push(usesSeqIfCancelled(slot));
    }
    return { timeoutsMs, usesSeq };
  }

  /**
   * Schedules a resend starting at request number `nextNumber`, or of all unapplied writes if it is
   * omitted.
   */
  rewind(next = 0): void {
    this.#sent = Math.max(this.#applied, Math.min(this.#sent, next - 1));
  }

  /**
   * Records that the write with this request number was applied, and returns the pending client
   * request that it belongs to.
   */
  markApplied(requestNumber: number): Slot {
    assert(requestNumber === this.#applied + 1, "this member's requests must be applied in order");
    const slot = this.#slots.shift();
    assert(slot !== undefined, 'an applied request must have a slot');
    this.#applied = requestNumber;
    this.#sent = Math.max(this.#sent, requestNumber);
    this.#dropApplied();
    return slot;
  }

  /** A lower bound for the deadlines of the writes. */
  get nextDeadlineMs(): number {
    return this.count === 0 ? Number.POSITIVE_INFINITY : this.#earliestDeadlineMs;
  }

  /** Fails the writes whose deadline has passed. Does no scan until the earliest one is due. */
  failOverdue(nowMs: number): void {
    if (nowMs < this.#earliestDeadlineMs) return;
    this.#earliestDeadlineMs = Number.POSITIVE_INFINITY;
    let number = this.#applied;
    for (const slot of this.#slots) {
      number++;
      if (slot.isDone) continue;
      if (slot.deadlineMs <= nowMs) failOverdueWrite(slot, number <= this.#sentMax);
      else this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, slot.deadlineMs);
    }
  }

  /**
   * Cancels the unsent writes whose proposal timeout ends by `dueMs`, because it may have passed in
   * a socket. Their client stays connected when a caller gives up, and resends what is still awaited.
   */
  cancelUnsentDueBy(dueMs: number): void {
    let number = this.#applied;
    for (const slot of this.#slots)
      if (++number > this.#sentMax && slot.proposeByMs < Math.min(dueMs, slot.deadlineMs))
        failOverdueWrite(slot, false);
  }

  #seal(): void {
    if (this.#builder.count === 0) return;
    const batch = this.#builder.take();
    this.#bytes += batch.bytes.length;
    this.#batches.push({ first: this.#last - batch.count + 1, batch });
  }

  #dropApplied(): void {
    const oldestBatch = this.#batches[0];
    if (
      oldestBatch === undefined ||
      oldestBatch.first + oldestBatch.batch.count - 1 > this.#applied
    )
      return;
    this.#bytes -= oldestBatch.batch.bytes.length;
    this.#batches.shift();
  }
}

interface OriginProgress {
  readonly boot: number;
  readonly next: number;
  /**
   * True if the leader rejected the write with the next expected number. The sender already knows
   * that it must resend, so its later writes need no reply.
   */
  readonly isRejected: boolean;
}

/**
 * Batches of writes that one member forwarded before this leader was ready, in request number
 * order.
 */
interface EarlyForwards {
  readonly forwards: Forward[];
  bytes: number;
}

interface AcceptorDeps {
  readonly clocks: Pick<MemberClocks, 'elapsedSince'>;
  /**
   * Returns the last applied request number from one run of a member's process, identified by its
   * boot counter. Returns 0 if that run is newer than any seen so far.
   */
  appliedNumber(member: MemberId, boot: number): number;
  /** Appends a batch to the Raft log. Returns false if the log cannot accept it right now. */
  propose(batch: EntryBatch): boolean;
}

/**
 * The leader's side of write forwarding: proposes each member's commands in request number order,
 * exactly once and without gaps. Writes that arrive before the leader is ready are deduplicated and
 * buffered up to a size limit.
 *
 * Invariant: for every sending member, all request numbers below the next expected one are applied
 * or in this leader's log.
 */
export class ForwardAcceptor {
  readonly #deps: AcceptorDeps;
  #progress = new Map<MemberId, OriginProgress>();
  #early = new Map<MemberId, EarlyForwards>();
  #isOpen = false;

  constructor(deps: AcceptorDeps) {
    this.#deps = deps;
  }

  /**
   * Starts accepting forwarded writes. Call once this member is leader and has applied the first
   * entry of its term, because the next expected request numbers are read from the applied state.
   * Returns the replies to the writes buffered so far.
   */
  open(): readonly (readonly [MemberId, ForwardReply])[] {
    this.#progress = new Map();
    this.#isOpen = true;
    const bufferedByMember = this.#early;
    this.#early = new Map();
    const replies: (readonly [MemberId, ForwardReply])[] = [];
    for (const [from, { forwards }] of bufferedByMember) {
      for (const forward of forwards) {
        const reply = this.accept(from, forward);
        if (reply !== undefined) replies.push([from, reply]);
      }
    }
    return replies;
  }

  close(): void {
    this.#isOpen = false;
    this.#early = new Map();
  }

  /**
   * Buffers a batch of writes that was forwarded before this leader was ready. A resent batch
   * repeats everything from its first request number on, so buffered batches from that number on
   * are dropped.
   */
  #bufferEarly(from: MemberId, forward: Forward): void {
    const { boot, first, batch } = forward;
    const memberBuffer = this.#early.getOrInsertComputed(from, () => ({ forwards: [], bytes: 0 }));
    const { forwards } = memberBuffer;
    for (
      let lastBuffered = forwards.at(-1);
      lastBuffered !== undefined;
      lastBuffered = forwards.at(-1)
    ) {
      if (lastBuffered.boot > boot) return;
      if (lastBuffered.boot === boot && lastBuffered.first < first) break;
      forwards.pop();
      memberBuffer.bytes -= lastBuffered.batch.bytes.length;
    }
    if (memberBuffer.bytes + batch.bytes.length > EARLY_FORWARDS_BYTES_MAX) return;
    forwards.push(forward);
    memberBuffer.bytes += batch.bytes.length;
  }

  /**
   * Proposes those writes of a forwarded batch that are not in the log yet. Returns a reply only if
   * the sender has to resend or wait.
   */
  accept(from: MemberId, forward: Forward): ForwardReply | undefined {
    if (!this.#isOpen) {
      this.#bufferEarly(from, forward);
      return undefined;
    }
    const { boot, first, batch } = forward;
    const senderProgress = this.#getProgress(from, boot);
    const transitMs = this.#deps.clocks.elapsedSince(forward.sentAt);
    if (senderProgress === undefined || transitMs === undefined) return undefined;
    const { next, isRejected } = senderProgress;
    // A probe always gets a reply, because the earlier one may have been lost.
    if (first > next && isRejected && batch.count > 0) return undefined;
    if (first > next) return { type: 'forwardReply', boot, next, accepting: !isRejected };
    const skip = next - first;
    if (skip >= batch.count) return undefined;
    const timelyBatch = cancelOverdue(from, forward, Math.max(0, transitMs));
    const isProposed = this.#deps.propose(dropFirst(timelyBatch, skip));
    const progress = {
      boot,
      next: isProposed ? first + batch.count : next,
      isRejected: !isProposed,
    };
    this.#progress.set(from, progress);
    return isProposed ? undefined : { type: 'forwardReply', boot, next, accepting: false };
  }

  /**
   * Returns the next request number expected from one run of a member's process (identified by
   * `boot`), or undefined if the member has restarted since.
   */
  #getProgress(from: MemberId, boot: number): OriginProgress | undefined {
    const senderProgress = this.#progress.get(from);
    if (senderProgress !== undefined && senderProgress.boot > boot) return undefined;
    if (senderProgress?.boot === boot) return senderProgress;
    return { boot, next: this.#deps.appliedNumber(from, boot) + 1, isRejected: false };
  }
}

const NO_SENDER = { session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0, identities: [] };

/** Returns the forwarded batch, with a no-op in place of each write whose timeout has passed. */
function cancelOverdue(member: MemberId, forward: Forward, transitMs: number): EntryBatch {
  const { boot, first, batch, timeoutsMs, usesSeq } = forward;
  if (timeoutsMs.every((timeoutMs) => timeoutMs > transitMs)) return batch;
  const builder = new BatchBuilder();
  const body = encodeBody({ kind: 'cancel' });
  for (const [i, timeoutMs] of timeoutsMs.entries()) {
    const entry = batch.bytes.subarray(batch.offsets[i], batch.offsets[i + 1]);
    const origin = { member, boot, number: first + i };
    if (timeoutMs > transitMs) builder.writer.raw(entry);
    else {
      const sender = (usesSeq[i] && peekEnvelope(entry)) || NO_SENDER;
      encodeCommand({ ...sender, kind: 'cancel', origin }, body, builder.writer);
    }
    builder.endEntry();
  }
  return builder.take();
}

/**
 * Returns the batch without its first `skip` entries, sharing the same bytes. Requires 0 ≤ skip <
 * count.
 */
export function dropFirst(batch: EntryBatch, skip: number): EntryBatch {
  if (skip === 0) return batch;
  assert(skip > 0 && skip < batch.count, 'slice outside the batch');
  const start = batch.offsets[skip]!;
  const offsets = batch.offsets.slice(skip);
  for (let i = 0; i < offsets.length; i++) offsets[i] = offsets[i]! - start;
  return { count: batch.count - skip, offsets, bytes: batch.bytes.subarray(start) };
}

/** Collects the encoded entries of one event-loop iteration into a batch. */
export class BatchBuilder {
  #writer = new ByteWriter(4096);
  #ends: number[] = [];

  get count(): number {
    return this.#ends.length;
  }

  get bytes(): number {
    return this.#writer.length;
  }

  /** The writer for the next entry. Call `endEntry` after writing it. */
  get writer(): ByteWriter {
    return this.#writer;
  }

  endEntry(): void {
    this.#ends.push(this.#writer.length);
  }

  take(): EntryBatch {
    const offsets = new Uint32Array(this.#ends.length + 1);
    offsets.set(this.#ends, 1);
    const batch = { count: this.#ends.length, offsets, bytes: this.#writer.finish().slice() };
    this.#writer.clear();
    this.#ends = [];
    return batch;
  }
}

/** Identifies the leader that proposes an entry on its own behalf. */
export interface Proposer {
  readonly self: MemberId;
  readonly boot: number;
  readonly name: string;
}

/**
 * Adds an entry that the leader proposes itself, with no session and no request number. `version`
 * is the cluster version. An entry that raises the version is encoded with the new one, so that a
 * member that does not support it stops at that entry.
 */
export function addLeaderEntry(
  builder: BatchBuilder,
  { self, boot, name }: Proposer,
  body: LeaderCommand,
  version: number,
): void {
  const origin = { member: self, boot, number: 0 };
  const identities = [memberIdentity(name)];
  const entryVersion = getVersionAfter(body, version);
  encodeCommand(
    { ...NO_SENDER, kind: body.kind, origin, identities },
    encodeBody(body),
    builder.writer,
    entryVersion,
  );
  builder.endEntry();
}

interface QueuedWrite {
  readonly sender: Sender;
  readonly body: Uint8Array;
  readonly slot: Slot;
}

/** The number of queued writes of one connection, and the quota key under which they are queued. */
interface ConnectionBacklog {
  readonly quotaKey: string;
  count: number;
}

/**
 * Admission control for writes. Writes wait here while too many bytes are in flight to the leader,
 * in total or for their quota key (the client's token, certificate or address). Each quota key has
 * its own queue and the queues are served round-robin, so a heavy writer delays only itself. While
 * there is capacity, nothing waits.
 *
 * Invariant: the writes of one connection keep their order. All its waiting writes therefore stay
 * in one queue, even if its quota key changes meanwhile.
 */
export class WriteAdmission {
  readonly #memory: ClientMemory;
  readonly #queue: OriginQueue;
  readonly #inFlight: InFlightBytes;
  readonly #fairQueue = new FairQueue<QueuedWrite>();
  /** Queued bytes, by quota key. */
  readonly #queuedBytes = new UsageCounter();
  readonly #backlogs = new Map<ClientConnection, ConnectionBacklog>();
  #bytes = 0;
  /** The earliest time at which a queued write can reach its deadline. */
  #earliestDeadlineMs = Number.POSITIVE_INFINITY;

  constructor(queue: OriginQueue, memory: ClientMemory) {
    this.#memory = memory;
    this.#queue = queue;
    this.#inFlight = new InFlightBytes(queue);
  }

  /** Number of writes that are accepted but not yet applied. */
  get count(): number {
    return this.#queue.count + this.#fairQueue.length;
  }

  get bytes(): number {
    return this.#queue.bytes + this.#bytes;
  }

  /** Whether any queued write can be admitted now. */
  get canAdmit(): boolean {
    return this.#fairQueue.length > 0 && this.#fairQueue.some(this.#hasCapacityFor);
  }

  /**
   * Returns whether this quota key has exceeded its fair share of the queue while little capacity
   * is left for others. A light client's small requests pass, such as heartbeats and reads.
   */
  isFullFor(quotaKey: string, requestBytes: number, isOperator: () => boolean): boolean {
    if (this.#fairQueue.length === 0) return false;
    const ownBytes = this.#queuedBytes.get(quotaKey);
    if (ownBytes + requestBytes <= GUARANTEED.requestBytes) return false;
    if (!this.#memory.admits(quotaKey, isOperator)) return true;
    return !withinFairShare(
      { limit: PENDING_BYTES_MAX, used: this.bytes, usedByClient: ownBytes },
      isOperator,
    );
  }

  add(sender: Sender, body: Uint8Array, slot: Slot): void {
    const { connection } = slot;
    const { quotaKey } = connection.binding;
    const hasQueuedWrites =
      this.#fairQueue.length > 0 &&
      (this.#backlogs.has(connection) || this.#fairQueue.has(quotaKey));
    if (!hasQueuedWrites && this.#hasCapacityFor(quotaKey))
      return this.#admit(quotaKey, { sender, body, slot });
    const backlog = this.#backlogs.get(connection) ?? this.#createBacklog(connection);
    backlog.count++;
    this.#fairQueue.push(backlog.quotaKey, { sender, body, slot });
    this.#addQueuedBytes(backlog.quotaKey, queueCost(body));
    this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, slot.deadlineMs);
  }

  /**
   * Admits as many queued writes as there is capacity for. Called at the start of each event-loop
   * iteration.
   */
  admitQueued(nowMs: number): void {
    if (this.#fairQueue.length === 0) return;
    for (let changes = this.#takeNextBatch(); changes.length > 0; changes = this.#takeNextBatch())
      for (const change of changes) this.#admitFromQueue(change, nowMs);
  }

  /** Fails the writes whose deadline has passed. */
  failOverdue(nowMs: number): void {
    this.#queue.failOverdue(nowMs);
    if (nowMs < this.#earliestDeadlineMs) return;
    this.#earliestDeadlineMs = Number.POSITIVE_INFINITY;
    for (const { slot } of this.#fairQueue) {
      if (slot.isDone) continue;
      if (slot.deadlineMs <= nowMs) failOverdueWrite(slot, false);
      else this.#earliestDeadlineMs = Math.min(this.#earliestDeadlineMs, slot.deadlineMs);
    }
  }

  readonly #hasCapacityFor = (quotaKey: string): boolean =>
    this.#queue.bytes < INFLIGHT_WRITE_BYTES_MAX &&
    this.#inFlight.bytesFor(quotaKey) < CLIENT_INFLIGHT_WRITE_BYTES_MAX;

  #admit(quotaKey: string, { sender, body, slot }: QueuedWrite): void {
    this.#queue.add(sender, body, slot);
    this.#inFlight.add(quotaKey, body.length);
  }

  #createBacklog(connection: ClientConnection): ConnectionBacklog {
    const backlog = { quotaKey: connection.binding.quotaKey, count: 0 };
    this.#backlogs.set(connection, backlog);
    return backlog;
  }

  #takeNextBatch(): readonly QueuedWrite[] {
    let bytes = 0;
    const isEnough = ({ body }: QueuedWrite): boolean => {
      bytes += queueCost(body);
      return bytes >= FAIR_QUEUE_QUANTUM_BYTES;
    };
    return this.#fairQueue.takeUntil(isEnough, this.#hasCapacityFor);
  }

  #admitFromQueue(change: QueuedWrite, nowMs: number): void {
    const { body, slot } = change;
    const backlog = this.#backlogs.get(slot.connection)!;
    this.#addQueuedBytes(backlog.quotaKey, -queueCost(body));
    if (--backlog.count === 0) this.#backlogs.delete(slot.connection);
    if (getProposalTimeoutMs(slot, nowMs) > 0 || usesSeqIfCancelled(slot))
      this.#admit(backlog.quotaKey, change);
    else failOverdueWrite(slot, false);
  }

  #addQueuedBytes(quotaKey: string, bytes: number): void {
    this.#queuedBytes.add(quotaKey, bytes);
    this.#memory.add(quotaKey, bytes);
    this.#bytes += bytes;
  }
}

function queueCost(body: Uint8Array): number {
  return body.length + PENDING_REQUEST_BYTES;
}

/** Consecutive in-flight writes of one quota key, accounted for together. */
interface WriteGroup {
  readonly quotaKey: string;
  last: number;
  bytes: number;
}

/**
 * For in-flight byte accounting, a client's consecutive small writes are tracked as one group of up
 * to this size, because tracking each write would cost more than the precision is worth.
 */
const GROUP_BYTES = 16 * 1024;

/**
 * Tracks, for each client (quota key), the bytes of writes that are on their way to the leader and
 * not yet applied. These bytes are limited because they delay all later writes until they are
 * replicated and persisted.
 */
class InFlightBytes {
  readonly #queue: Pick<OriginQueue, 'applied' | 'last'>;
  readonly #groups = new Fifo<WriteGroup>();
  readonly #bytes = new UsageCounter();

  constructor(queue: Pick<OriginQueue, 'applied' | 'last'>) {
    this.#queue = queue;
  }

  bytesFor(quotaKey: string): number {
    let first = this.#groups.peek();
    while (first !== undefined && first.last <= this.#queue.applied) {
      this.#groups.shift();
      this.#bytes.add(first.quotaKey, -first.bytes);
      first = this.#groups.peek();
    }
    return this.#bytes.get(quotaKey);
  }

  /** Adds the size of the most recently queued write to its client's in-flight bytes. */
  add(quotaKey: string, bytes: number): void {
    const { last } = this.#queue;
    const { length } = this.#groups;
    const newestGroup = length === 0 ? undefined : this.#groups.at(length - 1);
    if (newestGroup?.quotaKey === quotaKey && newestGroup.bytes < GROUP_BYTES) {
      newestGroup.last = last;
      newestGroup.bytes += bytes;
    } else this.#groups.push({ quotaKey, last, bytes });
    this.#bytes.add(quotaKey, bytes);
  }
}
