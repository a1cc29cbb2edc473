/**
 * The ground truth of a simulation: the committed log, applied from its first entry to a reference
 * state machine that belongs to no member. It never restarts, takes no checkpoints and retains all
 * events. Every member's state must match its digest (I7, I8), and every ephemeral node must always
 * belong to a live session (I12).
 */
import { decodeCommand, peekEnvelope } from '../../../src/common/codec/command.js';
import { decodeConfiguration } from '../../../src/common/codec/log-batch.js';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import type { Command, EntryContext } from '../../../src/common/model/command.js';
import type { EventBatch, TreeEvent } from '../../../src/common/model/event.js';
import {
  asRevision,
  asTerm,
  NO_SESSION,
  type SessionId,
} from '../../../src/common/model/id-types.js';
import { type ApplyResult, Tree } from '../../../src/server/state/state-machine.js';
import type { ReportViolation } from '../interfaces.js';
import type { AppliedEntry, GroundTruth } from './history.js';
import type { Entry } from './inside/entries.js';
import type { Commit } from './inside/suspect-history.js';
import { ValueHistoryChecker } from './value-history.js';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export class TruthLog {
  readonly tree: Tree;
  /** The revision at which each ended session ended, by session ID. */
  readonly ended = new Map<number, number>();
  readonly #reportViolation: ReportViolation;
  readonly #digests: string[] = [];
  readonly #batches: EventBatch[] = [];
  readonly #entries: Mutable<AppliedEntry>[] = [];
  readonly #owners = new Map<string, SessionId>();
  readonly #attachedMs = new Map<number, number>();
  readonly #valueHistoryCheck: ValueHistoryChecker;
  /**
   * Number of entries that at least one member has applied, and that therefore have an `appliedMs`.
   */
  #timestampedCount = 0;

  constructor(reportViolation: ReportViolation, initialVersion = MAX_SUPPORTED_VERSION) {
    this.tree = Tree.createForNewCluster(initialVersion, {});
    this.#reportViolation = reportViolation;
    this.#valueHistoryCheck = new ValueHistoryChecker(this.tree, reportViolation);
    this.#digests.push(this.tree.digest());
  }

  /** Applies the next committed entry. Returns its command and the events that it produced. */
  add(entry: Entry): Omit<Commit, 'appendedAtMs' | 'atMs'> {
    const { index, term, time, kind, bytes } = entry;
    const context = { revision: asRevision(index), term: asTerm(term), time };
    const applied = kind === 'command' ? this.#apply(bytes, context) : undefined;
    if (kind === 'noop') this.tree.advance(context.revision);
    else if (kind !== 'command') this.tree.reconfigure(decodeConfiguration(bytes)!, context);
    this.#digests.push(this.tree.digest());
    return { ...context, body: applied?.body, events: applied?.events ?? [] };
  }

  /** Records the time at which a revision was first applied by any member. */
  recordApplied(revision: number, nowMs: number): void {
    const entries = this.#entries;
    let entry = entries[this.#timestampedCount];
    for (
      ;
      entry !== undefined && entry.revision <= revision;
      entry = entries[++this.#timestampedCount]
    ) {
      entry.appliedMs = nowMs;
      if (entry.outcome.type === 'attached') this.#attachedMs.set(entry.outcome.session, nowMs);
    }
  }

  /** Returns when a member first applied the session's latest open or attach. */
  attachedMs(session: number): number | undefined {
    return this.#attachedMs.get(session);
  }

  /** Returns the digest of the state after a committed entry. */
  digestAt(revision: number): string | undefined {
    return this.#digests[revision];
  }

  /**
   * Returns the ground truth up to the revision of a member's tree, with that tree's nodes as the
   * final state.
   */
  upTo(member: Tree): GroundTruth {
    const to = member.revision;
    const isWithin = ({ revision }: { readonly revision: number }) => revision <= to;
    const noLimits = { limit: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY };
    return {
      from: 0,
      to,
      base: [],
      batches: this.#batches.filter(isWithin),
      entries: this.#entries.filter(isWithin),
      final: member.subtree('/', noLimits).nodes,
    };
  }

  #apply(bytes: Uint8Array, context: EntryContext): Pick<Commit, 'body' | 'events'> {
    const command = decodeCommand(bytes);
    const result =
      command === undefined
        ? this.tree.applyUndecodable(context, peekEnvelope(bytes))
        : this.tree.apply(command, context);
    const { revision } = context;
    if (command !== undefined)
      this.#valueHistoryCheck.onEntryApplied(command, context.time, result.events);
    if (result.events.length > 0) this.#batches.push({ revision, events: result.events });
    for (const event of result.events) this.#trackOwner(event);
    if (command !== undefined) this.#recordEntry(command, context, result);
    if (result.session?.type === 'ended') this.#checkSessionEnd(result.session.session, revision);
    return { body: command?.body, events: result.events };
  }

  /**
   * Records an applied entry. A skipped entry is omitted because it produced no response. A
   * replayed result is recorded because it counts as session activity.
   */
  #recordEntry({ envelope, body }: Command, context: EntryContext, result: ApplyResult): void {
    const { applied } = result;
    if (applied === undefined) return;
    const { session, epoch, seq } = envelope;
    const { outcome } = applied;
    const appliedMs = Number.POSITIVE_INFINITY;
    this.#entries.push({ ...context, session, epoch, seq, body, outcome, appliedMs });
  }

  #trackOwner({ type, path, stat: { owner }, revision }: TreeEvent): void {
    if (type === 'deleted' || owner === NO_SESSION) {
      this.#owners.delete(path);
      return;
    }
    this.#owners.set(path, owner);
    if (this.tree.session(owner) === undefined)
      this.#reportViolation(
        `I12: ${path} is owned by a session that does not exist at revision ${revision}`,
      );
  }

  /**
   * Records the end of a session, and checks that all its ephemeral nodes were deleted at the same
   * revision.
   */
  #checkSessionEnd(session: SessionId, revision: number): void {
    this.ended.set(session, revision);
    for (const [path, owner] of this.#owners)
      if (owner === session)
        this.#reportViolation(`I12: ${path} outlives its session, which ended at ${revision}`);
  }
}
