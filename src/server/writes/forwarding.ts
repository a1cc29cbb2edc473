/**
 * Takes what came in here to the leader: into the own log, or over the peer stream, in order. After
 * any doubt (another leader, a new link, no progress) everything not applied is sent again, which is
 * harmless because the state machine takes each request number exactly once.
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
  /** Changes sent to a leader elsewhere, those sent again included. */
  forwarded = 0;

  constructor(ports: ForwardingPorts, tuning: Tuning) {
    this.#ports = ports;
    this.#tuning = tuning;
  }

  /** End of the turn: hands over what the window allows. */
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

  /** The leader misses something, or takes nothing for now. */
  replied(from: MemberId, reply: ForwardReply): void {
    const { raft, changes } = this.#ports;
    if (from !== raft.leader || reply.boot !== changes.boot) return;
    if (reply.accepting) changes.rewind(reply.next);
    else this.#progressAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Once per tick: without progress for a while, sends again. */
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
 * The changes that entered the cluster at this member, in the order of their request numbers, until
 * this member applies them. Numbers rise by one within a boot and the state machine accepts exactly
 * the next one, so sending again after a leader change, a lost frame or a doubt is always safe.
 *
 * Invariant: applied ≤ sent ≤ sealed ≤ last number given.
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
  /** When the next deadline may be over. */
  #dueMs = Number.POSITIVE_INFINITY;

  /** `version`: the cluster's, which everything is written under. */
  constructor(member: MemberId, boot: number, version: () => number) {
    this.member = member;
    this.boot = boot;
    this.#version = version;
  }

  /** Accepted and not applied. */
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

  /** Whose request is applied next. */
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
    assert(sinceVersion(sender.kind) <= version, 'every member can read what is written');
    encodeCommand({ ...sender, origin }, body, this.#builder.writer, version);
    this.#builder.endEntry();
    this.#slots.push(slot);
    if (slot.deadlineMs < this.#dueMs) this.#dueMs = slot.deadlineMs;
    // A batch travels as one message, and a longer one than a peer takes would never arrive.
    if (this.#builder.bytes >= RAFT_APPEND_BYTES_MAX) this.#seal();
  }

  /** What may be sent now, within `windowBytes` of sent and not applied; marked as sent. */
  takeUnsent(windowBytes: number): NumberedBatch[] {
    // What finds no room goes with all that follows it until there is some: in a batch for each turn, each would take a round of its own.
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

  /** The leader wants `next` (or, without it, everything not applied) sent again. */
  rewind(next = 0): void {
    this.#sent = Math.max(this.#applied, Math.min(this.#sent, next - 1));
  }

  /** The entry with this number was applied: whose it was. */
  settle(number: number): Slot {
    assert(number === this.#applied + 1, 'own requests are applied in order');
    const slot = this.#slots.shift();
    assert(slot !== undefined, 'an applied request has a slot');
    this.#applied = number;
    this.#sent = Math.max(this.#sent, number);
    this.#dropApplied();
    return slot;
  }

  /** Those without an outcome whose deadline is over. Costs nothing while none has come. */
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
  /** `next` was turned away and will be sent again: what follows it needs no answer. */
  readonly isTurnedAway: boolean;
}

/** What one member sent too early, in the order of its numbers. */
interface Early {
  readonly forwards: Forward[];
  bytes: number;
}

interface AcceptorHost {
  /** The last number applied of that member's boot; 0 when it is newer than any seen. */
  appliedNumber(member: MemberId, boot: number): number;
  /** False: the log takes nothing now. */
  propose(batch: EntryBatch): boolean;
}

/**
 * The leader's side of forwarding: takes each member's commands in the order of their numbers, once,
 * and never drops one out of a sequence. What arrives before the leader is ready waits here, each number
 * once however often it is sent, and within a bound.
 *
 * Invariant: of every origin, the numbers below `next` are applied or in this leader's log.
 */
export class Acceptor {
  readonly #host: AcceptorHost;
  #progress = new Map<MemberId, Progress>();
  #early = new Map<MemberId, Early>();
  #isOpen = false;

  constructor(host: AcceptorHost) {
    this.#host = host;
  }

  /** This member leads and has applied its first own entry: counting starts from the state. */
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

  /** A member that sends again repeats everything after that number, so what was kept of it is dropped. */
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

  /** An answer only when the sender has to do something. */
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

  /** Undefined for a boot that is over. */
  #progressOf(from: MemberId, boot: number): Progress | undefined {
    const known = this.#progress.get(from);
    if (known !== undefined && known.boot > boot) return undefined;
    if (known?.boot === boot) return known;
    return { boot, next: this.#host.appliedNumber(from, boot) + 1, isTurnedAway: false };
  }
}

/** Without its first `skip` entries; 0 ≤ skip < count. */
export function dropFirst(batch: EntryBatch, skip: number): EntryBatch {
  if (skip === 0) return batch;
  assert(skip > 0 && skip < batch.count, 'slice outside the batch');
  const start = batch.offsets[skip]!;
  const offsets = batch.offsets.slice(skip);
  for (let i = 0; i < offsets.length; i++) offsets[i] = offsets[i]! - start;
  return { count: batch.count - skip, offsets, bytes: batch.bytes.subarray(start) };
}

/** Collects the entries of one turn. */
export class BatchBuilder {
  #writer = new ByteWriter(4096);
  #ends: number[] = [];

  get count(): number {
    return this.#ends.length;
  }

  get bytes(): number {
    return this.#writer.length;
  }

  /** Write one entry here, then call `endEntry`. */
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

/** Building and slicing batches of encoded entries. A slice shares the bytes of the whole. */
export interface Proposer {
  readonly self: MemberId;
  readonly boot: number;
  readonly name: string;
}

/**
 * What a leader puts into the log by itself: from no session, and outside the order of its requests. `version`: the
 * cluster's. A raise is written under the version that it raises to: who does
 * not know that one stops there.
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

/** Of a connection. */
interface Stand {
  readonly holder: string;
  count: number;
}

/**
 * Where changes wait while more is under way to the leader than it takes at once, of all or of their holder. Each holder has a lane
 * of his own, and they take turns: whoever writes without end waits for himself, and others pass. While there is room nothing waits here.
 *
 * Invariant: the changes of one connection keep their order. So all that wait of one are in one lane, whoever it speaks for meanwhile.
 */
export class Entrance {
  readonly #queue: OriginQueue;
  readonly #underWay: UnderWay;
  readonly #lanes = new Lanes<Waiting>();
  /** Of what waits, by holder. */
  readonly #held = new Tally();
  readonly #stands = new Map<ClientConnection, Stand>();
  #bytes = 0;
  /** When the next deadline may be over. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(queue: OriginQueue) {
    this.#queue = queue;
    this.#underWay = new UnderWay(queue);
  }

  /** Accepted and not applied. */
  get count(): number {
    return this.#queue.count + this.#lanes.length;
  }

  get bytes(): number {
    return this.#queue.bytes + this.#bytes;
  }

  /** What waits here can go on. */
  get hasRoom(): boolean {
    return this.#lanes.some(this.#hasRoomFor);
  }

  /** He has most of what waits, and there is hardly room for others. */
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

  /** At the beginning of a turn: as many as there is room for. */
  letIn(): void {
    for (let changes = this.#takeTurn(); changes.length > 0; changes = this.#takeTurn())
      for (const change of changes) this.#goOn(change);
  }

  /** Those without an outcome whose deadline is over. */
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
    // Nobody waits for it any more, and no later one of its session needs it.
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

/** Successive changes of one holder. */
interface Piece {
  readonly holder: string;
  last: number;
  bytes: number;
}

/** Small changes are counted together until they are so much: each alone would cost more than it tells. */
const PIECE_BYTES = 16 * 1024;

/** How much of each holder is on its way to the leader: whoever comes next waits for all of it, in every log and on every disk. */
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

  /** The change that the queue was given last. */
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
