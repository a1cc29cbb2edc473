/**
 * Applies committed log batches to the state machine. Each entry is decoded once and applied, its
 * events are published to watches, and its outcome is returned to the client if it was submitted
 * through this member. Events are queued before responses, so an event precedes every newer read
 * (contract W10).
 */
import { decodeCommand, peekEnvelope, versionNeeded } from '../../codec/command.js';
import { decodeConfiguration } from '../../codec/log-batch.js';
import { assert } from '../../lib/assert.js';
import { Fifo } from '../../lib/collections/queue.js';
import { newerVersion } from '../../model/cluster-version.js';
import type { Command, CommandBody, EntryContext, Envelope } from '../../model/command.js';
import { asIndex, type Revision } from '../../model/ids.js';
import type { Configuration, Run, SnapshotMeta } from '../../model/raft-log.js';
import type { ApplyResult, State, Tree } from '../../state/state-machine.js';
import {
  type ClientConnection,
  notApplied,
  type Slot,
  unknownOutcome,
} from '../clients/connection.js';
import type { RollCounts } from '../clients/instance-counts.js';
import type { Gate } from '../clients/read-authorizer.js';
import type { Reads } from '../clients/reads.js';
import type { RoutingIndex } from '../clients/routing-index.js';
import type { Sessions } from '../clients/sessions.js';
import type { RecentEvents } from '../events/recent-events.js';
import type { WatchHub } from '../watches/watch-hub.js';
import type { OriginQueue } from '../writes/forwarding.js';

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

export interface ApplierPorts {
  readonly state: State;
  readonly changes: OriginQueue;
  readonly reads: Reads;
  readonly watches: WatchHub;
  readonly sessions: Sessions;
  readonly gate: Gate;
  readonly recent: RecentEvents;
  readonly counts: Pick<RollCounts, 'applied' | 'forget'>;
  readonly routing: Pick<RoutingIndex, 'applied' | 'forget'>;
  readonly leading: { eventsApplied(events: ApplyResult['events']): void };
  /** Called for commands that a leader proposed on its own, whichever member was the leader. */
  leadersApplied(body: CommandBody, revision: Revision): void;
}

export class Applier {
  readonly #ports: ApplierPorts;
  /** The newest cluster version that this build can read. */
  readonly #maxSupportedVersion: number;
  #at: AppliedAt;
  readonly #queue = new Fifo<Run>();
  /** Number of entries of the first queued batch that have been applied. */
  #done = 0;

  constructor(ports: ApplierPorts, at: AppliedAt, maxSupportedVersion: number) {
    this.#ports = ports;
    this.#at = at;
    this.#maxSupportedVersion = maxSupportedVersion;
  }

  /** The log position and configuration of the applied state. */
  get meta(): SnapshotMeta {
    const { term, configuration } = this.#at;
    return { term, configuration, index: this.#ports.state.tree.revision };
  }

  /** Timestamp of the last applied batch. It never decreases. */
  get time(): number {
    return this.#at.time;
  }

  /** Queues committed log batches, in order, to be applied by `step`. */
  add(runs: readonly Run[]): void {
    for (const run of runs) this.#queue.push(run);
  }

  get hasMore(): boolean {
    return this.#queue.length > 0;
  }

  /** Applies the next few entries, so that a long backlog can be processed in time slices. */
  step(): void {
    const run = this.#queue.peek();
    if (run === undefined) return;
    const isChange = run.kind === 'configuration';
    const configuration = isChange ? read(run) : this.#at.configuration;
    // A leader's no-op may have a timestamp older than the state, because a leader with an empty
    // log does not know that time.
    const time = Math.max(this.#at.time, run.time);
    this.#at = { term: run.term, time, configuration };
    const end = Math.min(run.count, this.#done + STEP_ENTRIES);
    const { tree } = this.#ports.state;
    if (run.kind === 'command') this.#applyCommands(run, this.#done, end);
    else if (isChange) tree.reconfigure(configuration, { ...run, revision: run.first });
    else tree.advance(run.first);
    this.#done = end;
    if (end < run.count) return;
    this.#done = 0;
    this.#queue.shift();
  }

  /**
   * Called after a checkpoint replaced the state. Queued entries are dropped, because they are
   * included in it or obsolete.
   */
  stateReplaced(at: AppliedAt): void {
    this.#settleReplaced();
    this.#at = at;
    this.#queue.clear();
    this.#done = 0;
    this.#ports.sessions.reconcile();
    this.#ports.counts.forget();
    this.#ports.routing.forget();
    this.#ports.recent.recall();
  }

  /**
   * Fails the pending writes that the new state already includes, because their outcomes are
   * unknown.
   */
  #settleReplaced(): void {
    const { changes, reads, state } = this.#ports;
    const applied = state.tree.originNumber(changes.member, changes.boot);
    const reason = 'this member was refetching its state';
    const last = new Map<ClientConnection, Slot>();
    while (changes.applied < applied) {
      const slot = changes.settle(changes.applied + 1);
      slot.connection.fail(slot, unknownOutcome('UNAVAILABLE', reason));
      last.set(slot.connection, slot);
    }
    for (const slot of last.values()) reads.failBefore(slot, notApplied('UNAVAILABLE', reason));
  }

  /**
   * Applies a range of commands. Throws NEWER_VERSION, before applying it, at an entry that this
   * build cannot read.
   */
  #applyCommands(run: Run, from: number, to: number): void {
    const tree = this.#ports.state.tree;
    const known = this.#maxSupportedVersion;
    const { term, time, offsets, bytes } = run;
    for (let i = from; i < to; i++) {
      const needed = versionNeeded(bytes, offsets[i]);
      if (needed > known) throw newerVersion(`entry ${run.first + i}`, { needed, known });
      const entry = bytes.subarray(offsets[i], offsets[i + 1]);
      const command = decodeCommand(entry);
      const context: EntryContext = { revision: asIndex(run.first + i), term, time };
      if (command === undefined) this.#applyUndecodable(entry, context);
      else this.#applyOne(tree, command, context);
    }
  }

  #applyUndecodable(entry: Uint8Array, context: EntryContext): void {
    const envelope = peekEnvelope(entry);
    const result = this.#ports.state.tree.applyUndecodable(context, envelope);
    if (envelope === undefined || result.applied === undefined) return;
    this.#ports.sessions.active(envelope);
    this.#answer(envelope, result);
  }

  #applyOne(tree: Tree, command: Command, context: EntryContext): void {
    const { envelope, body } = command;
    const { changes, reads, sessions } = this.#ports;
    if (this.#isOwn(envelope)) reads.runBefore(changes.next);
    const result = tree.apply(command, context);
    if (result.applied === undefined) return;
    this.#ports.watches.publish(result.events);
    this.#ports.counts.applied(result.events, context.time);
    this.#ports.routing.applied(result.events);
    this.#ports.recent.applied(result, context.time);
    this.#ports.leading.eventsApplied(result.events);
    if (result.session !== undefined) sessions.changed(result.session);
    sessions.active(envelope);
    if (envelope.origin.number === 0) this.#ports.leadersApplied(body, context.revision);
    if (body.kind === 'expireSession' && result.session === undefined)
      sessions.survived(body.session);
    this.#answer(envelope, result);
  }

  /** Sends the outcome to the client if the command was submitted through this member. */
  #answer(envelope: Envelope, { applied, lack }: ApplyResult): void {
    if (applied === undefined || !this.#isOwn(envelope)) return;
    if (lack !== undefined) this.#ports.gate.note(envelope.identities, lack);
    const slot = this.#ports.changes.settle(envelope.origin.number);
    const { outcome, revision } = applied;
    const { connection } = slot;
    if (outcome.type === 'attached') this.#ports.sessions.attached(connection, outcome);
    connection.complete(slot, { type: 'outcome', id: slot.id, outcome, revision });
  }

  /** Returns whether the command is the next one that this boot of this member is waiting for. */
  #isOwn({ origin: { member, boot, number } }: Envelope): boolean {
    const { changes } = this.#ports;
    return number === changes.applied + 1 && member === changes.member && boot === changes.boot;
  }
}

function read(run: Run): Configuration {
  const configuration = decodeConfiguration(run.bytes);
  assert(configuration !== undefined, 'a configuration entry in the log must be decodable');
  return configuration;
}
