/**
 * Applies committed log batches to the state machine. Each entry is decoded once and applied, its
 * events are published to watches, and its outcome is returned to the client if it was submitted
 * through this member. Events are queued before responses, so an event precedes every newer read
 * (guarantee W10).
 */
import { decodeCommand, getRequiredVersion, peekEnvelope } from '../../../common/codec/command.js';
import { decodeConfiguration } from '../../../common/codec/log-batch.js';
import { assert } from '../../../common/lib/assert.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import { newerVersionError } from '../../../common/model/cluster-version.js';
import type {
  Command,
  CommandBody,
  EntryContext,
  Envelope,
} from '../../../common/model/command.js';
import { asIndex, type Revision } from '../../../common/model/id-types.js';
import type { Configuration, LogBatch, SnapshotMeta } from '../../../common/model/raft-log.js';
import type { ApplyResult, State, Tree } from '../../state/state-machine.js';
import {
  type ClientConnection,
  notApplied,
  type Slot,
  unknownOutcome,
} from '../clients/connection.js';
import type { ReadScheduler } from '../clients/read-scheduler.js';
import type { RequestAdmission } from '../clients/request-admission.js';
import type { SessionTracker } from '../clients/session-tracking.js';
import { AppliedEntry, type ServiceIndex } from '../indexes/service-index.js';
import type { ReadAuthorizer } from '../read-authorizer.js';
import type { WatchHub } from '../watches/watch-dispatcher.js';
import { failCancelledWrite } from '../writes/write-deadlines.js';
import type { OriginQueue } from '../writes/write-forwarding.js';

/**
 * Term, configuration and timestamp of the last applied entry, which a checkpoint stores along with
 * the rows.
 */
export interface AppliedAt extends Omit<SnapshotMeta, 'index'> {
  readonly time: number;
}

/**
 * Number of entries applied between two checks of the clock. They take well under a millisecond.
 */
const STEP_ENTRIES = 64;
/**
 * A step also ends after this many events. One entry can change thousands of nodes, as when a
 * session with many instances ends.
 */
const STEP_EVENTS = 1_000;

export interface ApplierDeps {
  readonly state: State;
  readonly originQueue: OriginQueue;
  readonly reads: ReadScheduler;
  readonly watches: WatchHub;
  readonly requestAdmission: Pick<RequestAdmission, 'watchInstance'>;
  readonly sessions: SessionTracker;
  readonly authorizer: ReadAuthorizer;
  readonly indexes: ServiceIndex;
  readonly leaderDuties: { eventsApplied(events: ApplyResult['events']): void };
  /** Called for commands that a leader proposed on its own, whichever member was the leader. */
  onLeaderCommandApplied(body: CommandBody, revision: Revision): void;
}

export class Applier {
  readonly #deps: ApplierDeps;
  /** The newest cluster version that this build can read. */
  readonly #maxSupportedVersion: number;
  #appliedAt: AppliedAt;
  readonly #queue = new Fifo<LogBatch>();
  /** Number of entries of the first queued batch that have been applied. */
  #appliedInBatch = 0;

  constructor(deps: ApplierDeps, appliedAt: AppliedAt, maxSupportedVersion: number) {
    this.#deps = deps;
    this.#appliedAt = appliedAt;
    this.#maxSupportedVersion = maxSupportedVersion;
  }

  /** The log position and configuration of the applied state. */
  get meta(): SnapshotMeta {
    const { term, configuration } = this.#appliedAt;
    return { term, configuration, index: this.#deps.state.tree.revision };
  }

  /** Timestamp of the last applied batch. It never decreases. */
  get time(): number {
    return this.#appliedAt.time;
  }

  /** Queues committed log batches, in order, to be applied by `step`. */
  add(runs: readonly LogBatch[]): void {
    for (const batch of runs) this.#queue.push(batch);
  }

  get hasMore(): boolean {
    return this.#queue.length > 0;
  }

  /** Applies the next few entries, so that a long backlog can be processed in time slices. */
  step(): void {
    const batch = this.#queue.peek();
    if (batch === undefined) return;
    const isConfigChange = batch.kind === 'configuration';
    const configuration = isConfigChange ? readConfiguration(batch) : this.#appliedAt.configuration;
    // Never let the state's timestamp decrease. A new leader's no-op entry may carry an older
    // timestamp, because a leader with an empty log does not know the time of the last entry.
    const time = Math.max(this.#appliedAt.time, batch.time);
    this.#appliedAt = { term: batch.term, time, configuration };
    let endOffset = Math.min(batch.count, this.#appliedInBatch + STEP_ENTRIES);
    const { tree } = this.#deps.state;
    if (batch.kind === 'command')
      endOffset = this.#applyCommands(batch, this.#appliedInBatch, endOffset);
    else if (isConfigChange) tree.reconfigure(configuration, { ...batch, revision: batch.first });
    else tree.advance(batch.first);
    this.#appliedInBatch = endOffset;
    if (endOffset < batch.count) return;
    this.#appliedInBatch = 0;
    this.#queue.shift();
  }

  /**
   * Called after a checkpoint replaced the state. Queued entries are dropped, because they are
   * included in it or obsolete.
   */
  stateReplaced(appliedAt: AppliedAt): void {
    this.#failReplacedWrites();
    this.#appliedAt = appliedAt;
    this.#queue.clear();
    this.#appliedInBatch = 0;
    this.#deps.sessions.reconcile();
    this.#deps.indexes.reset(appliedAt.time);
  }

  /**
   * Fails the pending writes that a newly installed checkpoint already includes. They were never
   * applied on this member, so their outcomes are unknown.
   */
  #failReplacedWrites(): void {
    const { originQueue, reads, state } = this.#deps;
    const lastAppliedNumber = state.tree.originNumber(originQueue.member, originQueue.boot);
    const reason = 'this member was refetching its state';
    const lastSlots = new Map<ClientConnection, Slot>();
    while (originQueue.applied < lastAppliedNumber) {
      const slot = originQueue.markApplied(originQueue.applied + 1);
      slot.connection.fail(slot, unknownOutcome('UNAVAILABLE', reason));
      lastSlots.set(slot.connection, slot);
    }
    for (const slot of lastSlots.values())
      reads.failBefore(slot, notApplied('UNAVAILABLE', reason));
  }

  /**
   * Applies the commands in the given range of a log batch, or fewer if they cause many events, and
   * returns the offset of the next one. On reaching an entry that needs a newer build, throws
   * NEWER_VERSION without applying that entry.
   */
  #applyCommands(batch: LogBatch, from: number, to: number): number {
    const tree = this.#deps.state.tree;
    const maxSupportedVersion = this.#maxSupportedVersion;
    const { term, time, offsets, bytes } = batch;
    let eventCount = 0;
    for (let i = from; i < to; i++) {
      if (eventCount >= STEP_EVENTS) return i;
      const requiredVersion = getRequiredVersion(bytes, offsets[i]);
      if (requiredVersion > maxSupportedVersion)
        throw newerVersionError(`entry ${batch.first + i}`, {
          needed: requiredVersion,
          known: maxSupportedVersion,
        });
      const entry = bytes.subarray(offsets[i], offsets[i + 1]);
      const command = decodeCommand(entry);
      const context: EntryContext = { revision: asIndex(batch.first + i), term, time };
      if (command === undefined) this.#applyUndecodable(entry, context);
      else eventCount += this.#applyOne(tree, command, context);
    }
    return to;
  }

  #applyUndecodable(entry: Uint8Array, context: EntryContext): void {
    const envelope = peekEnvelope(entry);
    const result = this.#deps.state.tree.applyUndecodable(context, envelope);
    if (envelope === undefined || result.applied === undefined) return;
    this.#deps.sessions.onActive(envelope);
    this.#respondToOrigin(envelope, result);
  }

  /** Applies a command, and returns the number of its events. */
  #applyOne(tree: Tree, command: Command, context: EntryContext): number {
    const { envelope, body } = command;
    const { originQueue, reads, sessions } = this.#deps;
    if (this.#isFromThisMember(envelope)) reads.runBefore(originQueue.next);
    const result = tree.apply(command, context);
    if (result.applied === undefined) return 0;
    // ZooKeeper's watches must learn what an entry omits from their lists before they get its events.
    this.#deps.indexes.onApplied(new AppliedEntry(result, context.time));
    this.#deps.watches.publish(result.events);
    this.#deps.leaderDuties.eventsApplied(result.events);
    if (result.session !== undefined) sessions.onSessionChanged(result.session);
    if (result.lockSessions !== undefined)
      for (const change of result.lockSessions) sessions.onSessionChanged(change);
    sessions.onActive(envelope);
    if (envelope.origin.number === 0) this.#deps.onLeaderCommandApplied(body, context.revision);
    if (body.kind === 'expireSession' && result.session === undefined)
      sessions.onExpiryCancelled(body.session);
    this.#respondToOrigin(envelope, result);
    return result.events.length;
  }

  /** Sends the outcome to the client if the command was submitted through this member. */
  #respondToOrigin(
    envelope: Envelope,
    { applied, events, missingGrant: denial }: ApplyResult,
  ): void {
    if (applied === undefined || !this.#isFromThisMember(envelope)) return;
    if (denial !== undefined) this.#deps.authorizer.recordDenial(envelope.identities, denial);
    const slot = this.#deps.originQueue.markApplied(envelope.origin.number);
    const { outcome, revision, registered } = applied;
    const { connection, id } = slot;
    if (envelope.kind === 'cancel') failCancelledWrite(slot, envelope, outcome);
    if (outcome.type === 'attached') this.#deps.sessions.attached(connection, outcome);
    const writeOutcome = registered ?? outcome;
    // A retry gets a stored result, and the instance may have changed since its revision. A result
    // also lacks the annotations. In both cases the client must start its watch with a snapshot.
    const isWatching =
      slot.watchesInstance &&
      writeOutcome.type === 'registered' &&
      revision === this.#deps.state.tree.revision &&
      !events.some(({ extension }) => extension?.health.annotations) &&
      this.#deps.requestAdmission.watchInstance(slot, writeOutcome.path);
    connection.complete(slot, { type: 'outcome', id, outcome, revision, registered, isWatching });
    if (isWatching) connection.release(slot);
  }

  /**
   * Returns whether the command is the next pending write that this member's current process
   * submitted.
   */
  #isFromThisMember({ origin: { member, boot, number } }: Envelope): boolean {
    const { originQueue } = this.#deps;
    return (
      number === originQueue.applied + 1 &&
      member === originQueue.member &&
      boot === originQueue.boot
    );
  }
}

function readConfiguration(batch: LogBatch): Configuration {
  const configuration = decodeConfiguration(batch.bytes);
  assert(configuration !== undefined, 'a configuration entry in the log must be decodable');
  return configuration;
}
