/**
 * Write forwarding: sends the writes that this member received to the leader in order, into the
 * local log or over the peer stream. After a leader change, a reconnect or a stall, all unapplied
 * writes are resent. That is safe because the state machine applies each request number exactly
 * once.
 */

import { Lanes, mayHaveMore, Tally } from '../../admission/fair-share.js';
import { ByteWriter } from '../../codec/byte-buffer.js';
import { encodeBody, encodeCommand, versionRaised } from '../../codec/command.js';
import { assert } from '../../lib/assert.js';
import { Fifo } from '../../lib/collections/queue.js';
import { memberNamed } from '../../model/access.js';
import { sinceVersion } from '../../model/cluster-version.js';
import type { Envelope, LeaderCommand } from '../../model/command.js';
import { type MemberId, NO_SESSION } from '../../model/ids.js';
import {
  EARLY_FORWARDS_BYTES_MAX,
  ENTRANCE_BYTES_MAX,
  HOLDER_ENTRANCE_BYTES_MAX,
  LANE_TURN_BYTES,
  PENDING_BYTES_MAX,
  PENDING_REQUEST_BYTES,
  RAFT_APPEND_BYTES_MAX,
} from '../../model/limits.js';
import type { Forward, ForwardReply } from '../../model/peer-messages.js';
import type { EntryBatch } from '../../model/raft-log.js';
import type { Raft } from '../../raft/raft.js';
import type { ClientConnection, Slot } from '../clients/connection.js';
import type { Outgoing } from '../peers.js';
import type { Tuning } from '../tuning.js';

interface ForwardingPorts {
  readonly raft: Pick<Raft, 'leader' | 'role'>;
  readonly changes: OriginQueue;
  readonly outgoing: Pick<Outgoing, 'send'>;
}

export class Forwarding {
  readonly #ports: ForwardingPorts;
  readonly #tuning: Tuning;
  #appliedAtProgress = 0;
  #progressAtMs = 0;
  /** Number of writes sent to a remote leader, including resends. */
  forwarded = 0;

  constructor(ports: ForwardingPorts, tuning: Tuning) {
    this.#ports = ports;
    this.#tuning = tuning;
  }

  /**
   * Sends as many unsent writes as the flow control window allows. Called at the end of each
   * event-loop iteration.
   */
  dispatch(): void {
    const { raft, changes, outgoing } = this.#ports;
    const { leader } = raft;
    if (leader === undefined || !changes.hasUnsent) return;
    const { boot } = changes;
    for (const { first, batch } of changes.takeUnsent(this.#tuning.forwardWindowBytes)) {
      if (raft.role !== 'leader') this.forwarded += batch.count;
      outgoing.send(leader, { type: 'forward', boot, first, batch });
    }
  }

  /**
   * Handles the leader's reply, which means that it is missing writes or is not accepting any right
   * now.
   */
  replied(from: MemberId, reply: ForwardReply): void {
    const { raft, changes } = this.#ports;
    if (from !== raft.leader || reply.boot !== changes.boot) return;
    if (reply.accepting) changes.rewind(reply.next);
    else this.#progressAtMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Called on every tick. Resends all unapplied writes if none has been applied for
   * `forwardRetryMs`.
   */
  tick(nowMs: number): void {
    const { changes } = this.#ports;
    if (changes.count === 0 || changes.applied !== this.#appliedAtProgress) {
      this.#appliedAtProgress = changes.applied;
      this.#progressAtMs = nowMs;
    } else if (nowMs - this.#progressAtMs >= this.#tuning.forwardRetryMs) {
      this.#progressAtMs = nowMs;
      changes.rewind();
    }
  }
}

export interface NumberedBatch {
  readonly first: number;
  readonly batch: EntryBatch;
}

type Sender = Omit<Envelope, 'origin'>;

/**
 * The writes that entered the cluster at this member, ordered by request number, until this member
 * applies them. Numbers increase by one within a boot and the state machine accepts only the next
 * one, so resending after a leader change, a lost frame or a stall is always safe.
 *
 * Invariant: applied ≤ sent ≤ sealed ≤ last assigned number.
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
  #last = 0;
  #bytes = 0;
  /** The earliest time at which a queued write can reach its deadline. */
  #dueMs = Number.POSITIVE_INFINITY;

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

  get last(): number {
    return this.#last;
  }

  /** The slot of the request that will be applied next. */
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
    assert(sinceVersion(sender.kind) <= version, 'the command must be readable at the current cluster version');
    encodeCommand({ ...sender, origin }, body, this.#builder.writer, version);
    this.#builder.endEntry();
    this.#slots.push(slot);
    if (slot.deadlineMs < this.#dueMs) this.#dueMs = slot.deadlineMs;
    // A batch is sent as one message, so it must not exceed the size that a peer accepts.
    if (this.#builder.bytes >= RAFT_APPEND_BYTES_MAX) this.#seal();
  }

  /**
   * Returns the batches that can be sent now and marks them as sent. At most `windowBytes` may be
   * sent but unapplied.
   */
  takeUnsent(windowBytes: number): NumberedBatch[] {
    // While the window is full, keep adding to the open batch. Sealing one per event-loop iteration
    // would cost a replication round for each.
    if (this.#bytes < windowBytes) this.#seal();
    const taken: NumberedBatch[] = [];
    let inFlight = 0;
    for (const numbered of this.#batches) {
      const { first, batch } = numbered;
      const end = first + batch.count - 1;
      if (inFlight > 0 && inFlight + batch.bytes.length > windowBytes) break;
      inFlight += batch.bytes.length;
      if (end <= this.#sent) continue;
      const skip = Math.max(0, this.#sent + 1 - first);
      taken.push({ first: first + skip, batch: dropFirst(batch, skip) });
      this.#sent = end;
    }
    return taken;
  }

  /** Schedules a resend from request number `next`, or of all unapplied writes if it is omitted. */
  rewind(next = 0): void {
    this.#sent = Math.max(this.#applied, Math.min(this.#sent, next - 1));
  }

  /** Records that the entry with this request number was applied, and returns its slot. */
  settle(number: number): Slot {
    assert(number === this.#applied + 1, "this member's requests must be applied in order");
    const slot = this.#slots.shift();
    assert(slot !== undefined, 'an applied request must have a slot');
    this.#applied = number;
    this.#sent = Math.max(this.#sent, number);
    this.#dropApplied();
    return slot;
  }

  /**
   * Returns the unfinished requests whose deadline has passed. Does no scan until the earliest
   * deadline is due.
   */
  takeOverdue(nowMs: number): Slot[] {
    if (nowMs < this.#dueMs) return [];
    const overdue: Slot[] = [];
    this.#dueMs = Number.POSITIVE_INFINITY;
    for (const slot of this.#slots) {
      if (slot.done !== undefined) continue;
      if (slot.deadlineMs <= nowMs) overdue.push(slot);
      else this.#dueMs = Math.min(this.#dueMs, slot.deadlineMs);
    }
    return overdue;
  }

  #seal(): void {
    if (this.#builder.count === 0) return;
    const batch = this.#builder.take();
    this.#bytes += batch.bytes.length;
    this.#batches.push({ first: this.#last - batch.count + 1, batch });
  }

  #dropApplied(): void {
    const head = this.#batches[0];
    if (head === undefined || head.first + head.batch.count - 1 > this.#applied) return;
    this.#bytes -= head.batch.bytes.length;
    this.#batches.shift();
  }
}

interface Progress {
  readonly boot: number;
  readonly next: number;
  /** Whether `next` was rejected and will be resent, so that later forwards need no reply. */
  readonly isTurnedAway: boolean;
}

/** Forwards that one member sent before this leader was ready, in request number order. */
interface Early {
  readonly forwards: Forward[];
  bytes: number;
}

interface AcceptorHost {
  /**
   * Returns the last applied request number of a member's boot, or 0 if that boot is newer than any
   * seen.
   */
  appliedNumber(member: MemberId, boot: number): number;
  /** Appends a batch to the Raft log. Returns false if the log cannot accept it right now. */
  propose(batch: EntryBatch): boolean;
}

/**
 * The leader's side of write forwarding: proposes each member's commands in request number order,
 * exactly once and without gaps. Forwards that arrive before the leader is ready are buffered,
 * deduplicated and up to a size limit.
 *
 * Invariant: for every origin, all numbers below `next` are applied or in this leader's log.
 */
export class Acceptor {
  readonly #host: AcceptorHost;
  #progress = new Map<MemberId, Progress>();
  #early = new Map<MemberId, Early>();
  #isOpen = false;

  constructor(host: AcceptorHost) {
    this.#host = host;
  }

  /**
   * Starts accepting, once this member is leader and has applied the first entry of its term, so
   * that the applied state gives the next expected numbers. Returns the replies to the buffered
   * forwards.
   */
  open(): readonly (readonly [MemberId, ForwardReply])[] {
    this.#progress = new Map();
    this.#isOpen = true;
    const early = this.#early;
    this.#early = new Map();
    const replies: (readonly [MemberId, ForwardReply])[] = [];
    for (const [from, { forwards }] of early) {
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
   * Buffers an early forward. A resend repeats everything from its first number on, so buffered
   * forwards from that number are dropped.
   */
  #keep(from: MemberId, forward: Forward): void {
    const { boot, first, batch } = forward;
    const early = this.#early.get(from) ?? { forwards: [], bytes: 0 };
    this.#early.set(from, early);
    const { forwards } = early;
    for (let last = forwards.at(-1); last !== undefined; last = forwards.at(-1)) {
      if (last.boot > boot) return;
      if (last.boot === boot && last.first < first) break;
      forwards.pop();
      early.bytes -= last.batch.bytes.length;
    }
    if (early.bytes + batch.bytes.length > EARLY_FORWARDS_BYTES_MAX) return;
    forwards.push(forward);
    early.bytes += batch.bytes.length;
  }

  /**
   * Proposes the new part of a forward. Returns a reply only if the sender has to resend or wait.
   */
  accept(from: MemberId, forward: Forward): ForwardReply | undefined {
    if (!this.#isOpen) {
      this.#keep(from, forward);
      return undefined;
    }
    const { boot, first, batch } = forward;
    const known = this.#progressOf(from, boot);
    if (known === undefined) return undefined;
    const { next, isTurnedAway } = known;
    if (first > next)
      return isTurnedAway ? undefined : { type: 'forwardReply', boot, next, accepting: true };
    const skip = next - first;
    if (skip >= batch.count) return undefined;
    const isTaken = this.#host.propose(dropFirst(batch, skip));
    const progress = { boot, next: isTaken ? first + batch.count : next, isTurnedAway: !isTaken };
    this.#progress.set(from, progress);
    return isTaken ? undefined : { type: 'forwardReply', boot, next, accepting: false };
  }

  /** Returns the progress of a member's boot, or undefined if a newer boot has superseded it. */
  #progressOf(from: MemberId, boot: number): Progress | undefined {
    const known = this.#progress.get(from);
    if (known !== undefined && known.boot > boot) return undefined;
    if (known?.boot === boot) return known;
    return { boot, next: this.#host.appliedNumber(from, boot) + 1, isTurnedAway: false };
  }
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
export function addOwnEntry(
  builder: BatchBuilder,
  { self, boot, name }: Proposer,
  body: LeaderCommand,
  version: number,
): void {
  const origin = { member: self, boot, number: 0 };
  const nobody = { session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0 };
  const identities = [memberNamed(name)];
  const under = versionRaised(body, version);
  encodeCommand(
    { kind: body.kind, origin, identities, ...nobody },
    encodeBody(body),
    builder.writer,
    under,
  );
  builder.endEntry();
}

interface Waiting {
  readonly sender: Sender;
  readonly body: Uint8Array;
  readonly slot: Slot;
}

/** The number of queued writes of one connection, and the quota key under which they are queued. */
interface Stand {
  readonly holder: string;
  count: number;
}

/**
 * Admission control for writes. Writes wait here while too many bytes are in flight to the leader,
 * in total or for their quota key. Each quota key has its own queue and the queues are served
 * round-robin, so a heavy writer delays only itself. While there is capacity, nothing waits.
 *
 * Invariant: the writes of one connection keep their order. All its waiting writes therefore stay
 * in one queue, even if its quota key changes meanwhile.
 */
export class Entrance {
  readonly #queue: OriginQueue;
  readonly #underWay: UnderWay;
  readonly #lanes = new Lanes<Waiting>();
  /** Queued bytes, by quota key. */
  readonly #held = new Tally();
  readonly #stands = new Map<ClientConnection, Stand>();
  #bytes = 0;
  /** The earliest time at which a queued write can reach its deadline. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(queue: OriginQueue) {
    this.#queue = queue;
    this.#underWay = new UnderWay(queue);
  }

  /** Number of writes that are accepted but not yet applied. */
  get count(): number {
    return this.#queue.count + this.#lanes.length;
  }

  get bytes(): number {
    return this.#queue.bytes + this.#bytes;
  }

  /** Whether any queued write can be admitted now. */
  get hasRoom(): boolean {
    return this.#lanes.some(this.#hasRoomFor);
  }

  /**
   * Returns whether this quota key has exceeded its fair share of the queue while little capacity
   * is left for others.
   */
  isFullFor(holder: string, isOperator: () => boolean): boolean {
    if (this.#lanes.length === 0) return false;
    const own = this.#held.of(holder);
    return !mayHaveMore({ limit: PENDING_BYTES_MAX, used: this.#bytes, own }, isOperator);
  }

  add(sender: Sender, body: Uint8Array, slot: Slot): void {
    const { connection } = slot;
    const { holder } = connection.speaker;
    const isBehind =
      this.#lanes.length > 0 && (this.#stands.has(connection) || this.#lanes.has(holder));
    if (!isBehind && this.#hasRoomFor(holder)) return this.#pass(holder, { sender, body, slot });
    const stand = this.#stands.get(connection) ?? this.#begin(connection);
    stand.count++;
    this.#lanes.push(stand.holder, { sender, body, slot });
    this.#resize(stand.holder, costOf(body));
    this.#dueMs = Math.min(this.#dueMs, slot.deadlineMs);
  }

  /**
   * Admits as many queued writes as there is capacity for. Called at the start of each event-loop
   * iteration.
   */
  letIn(): void {
    for (let changes = this.#takeTurn(); changes.length > 0; changes = this.#takeTurn())
      for (const change of changes) this.#goOn(change);
  }

  /** Returns the unfinished requests whose deadline has passed. */
  takeOverdue(nowMs: number): Slot[] {
    const overdue = this.#queue.takeOverdue(nowMs);
    if (nowMs < this.#dueMs) return overdue;
    this.#dueMs = Number.POSITIVE_INFINITY;
    for (const { slot } of this.#lanes) {
      if (slot.done !== undefined) continue;
      if (slot.deadlineMs <= nowMs) overdue.push(slot);
      else this.#dueMs = Math.min(this.#dueMs, slot.deadlineMs);
    }
    return overdue;
  }

  readonly #hasRoomFor = (holder: string): boolean =>
    this.#queue.bytes < ENTRANCE_BYTES_MAX && this.#underWay.of(holder) < HOLDER_ENTRANCE_BYTES_MAX;

  #pass(holder: string, { sender, body, slot }: Waiting): void {
    this.#queue.add(sender, body, slot);
    this.#underWay.add(holder, body.length);
  }

  #begin(connection: ClientConnection): Stand {
    const stand = { holder: connection.speaker.holder, count: 0 };
    this.#stands.set(connection, stand);
    return stand;
  }

  #takeTurn(): readonly Waiting[] {
    let bytes = 0;
    const isEnough = ({ body }: Waiting): boolean => {
      bytes += costOf(body);
      return bytes >= LANE_TURN_BYTES;
    };
    return this.#lanes.takeUntil(isEnough, this.#hasRoomFor);
  }

  #goOn(change: Waiting): void {
    const { sender, body, slot } = change;
    const stand = this.#stands.get(slot.connection)!;
    this.#resize(stand.holder, -costOf(body));
    if (--stand.count === 0) this.#stands.delete(slot.connection);
    // Drop an abandoned write, unless it has a session sequence number that later writes depend on.
    const isGivenUp = slot.done !== undefined || slot.connection.isClosed;
    if (!isGivenUp || sender.seq > 0) this.#pass(stand.holder, change);
  }

  #resize(holder: string, bytes: number): void {
    this.#held.add(holder, bytes);
    this.#bytes += bytes;
  }
}

function costOf(body: Uint8Array): number {
  return body.length + PENDING_REQUEST_BYTES;
}

/** Consecutive in-flight writes of one quota key, accounted for together. */
interface Piece {
  readonly holder: string;
  last: number;
  bytes: number;
}

/**
 * Small writes are grouped up to this size, because tracking each one would cost more than the
 * precision is worth.
 */
const PIECE_BYTES = 16 * 1024;

/**
 * Tracks the bytes in flight to the leader per quota key. Every later write has to wait for them to
 * reach each log and disk.
 */
class UnderWay {
  readonly #queue: Pick<OriginQueue, 'applied' | 'last'>;
  readonly #pieces = new Fifo<Piece>();
  readonly #bytes = new Tally();

  constructor(queue: Pick<OriginQueue, 'applied' | 'last'>) {
    this.#queue = queue;
  }

  of(holder: string): number {
    let first = this.#pieces.peek();
    while (first !== undefined && first.last <= this.#queue.applied) {
      this.#pieces.shift();
      this.#bytes.add(first.holder, -first.bytes);
      first = this.#pieces.peek();
    }
    return this.#bytes.of(holder);
  }

  /** Accounts for the write that was last added to the origin queue. */
  add(holder: string, bytes: number): void {
    const { last } = this.#queue;
    const { length } = this.#pieces;
    const newest = length === 0 ? undefined : this.#pieces.at(length - 1);
    if (newest?.holder === holder && newest.bytes < PIECE_BYTES) {
      newest.last = last;
      newest.bytes += bytes;
    } else this.#pieces.push({ holder, last, bytes });
    this.#bytes.add(holder, bytes);
  }
}
