/**
 * The replicated state machine. Applying the same entries in the same order yields the same state,
 * outcomes and events on every member, whatever the entries contain. Rejections are ordinary
 * outcomes, and no entry can make `apply` throw (build rule R25). It reads no clock and is fully
 * synchronous.
 */

import { placedFields } from '../codec/command-schemas.js';
import { instancePath } from '../codec/instance.js';
import { assert, unreachable } from '../lib/assert.js';
import type {
  Command,
  CommandBody,
  EntryContext,
  Envelope,
  Register,
  Transact,
  TransactOperation,
} from '../model/command.js';
import type { TreeEvent } from '../model/event.js';
import { asMemberId, NO_SESSION, NO_TERM, type Revision } from '../model/ids.js';
import { fullPath, shownPath, shownText } from '../model/namespace.js';
import type { Override } from '../model/node.js';
import type { Applied, Outcome, Refused } from '../model/outcome.js';
import { ROOT } from '../model/path.js';
import type { Configuration } from '../model/raft-log.js';
import { NO_EVENTS, refused, type SessionChange, Work } from './apply-context.js';
import { applyBody, permissionProblem } from './commands/apply.js';
import { claimRefusal } from './commands/catalog.js';
import { endObsoleteSuspects } from './commands/suspects.js';
import type { Leaving } from './departures.js';
import type { DirtyRows } from './dirty-tracking.js';
import type { HistoryOptions } from './event-history.js';
import { checkState } from './invariants.js';
import { StateLoader } from './load.js';
import { endAllSessions } from './placeholder-sessions.js';
import type { SessionRecord } from './sessions.js';
import { TreeState } from './tables.js';
import { TreeView } from './view.js';

export type { SessionChange } from './apply-context.js';
export type { Reapable, SettingsView } from './view.js';

export interface ApplyResult {
  /**
   * The command's result. Undefined if the entry is not the next request from its origin, in which
   * case it is a no-op without a response.
   */
  readonly applied: Applied | undefined;
  readonly events: readonly TreeEvent[];
  readonly session?: SessionChange;
  /**
   * The grant that the sender lacks under the access rules, whether or not the command was rejected
   * for it.
   */
  readonly lack?: string;
  /** The registrations that the entry ended. */
  readonly left?: readonly Leaving[];
}

/** Builds a tree from the rows of a checkpoint, in key order. */
export interface TreeLoader {
  add(rows: Parameters<StateLoader['add']>[0]): void;
  /**
   * Returns the loaded tree, or undefined if the rows were damaged. The caller must also compare
   * `digest()` with the stored digest.
   */
  finish(): Tree | undefined;
}

export type Sender = Omit<Envelope, 'origin'>;

/** The dry-run result of a registration that would succeed. */
export interface ClaimPreview {
  readonly type: 'claim';
  /** True if the registration would replace the current one with the same id. */
  readonly takesOver: boolean;
  /** The operator override that would apply to the instance, if any. */
  readonly override: Override | undefined;
}

/**
 * The origin for dry runs. Its request number is nonzero, so that it is authorized like a client
 * request and not like a leader command.
 */
const A_MEMBERS = { member: asMemberId('0'.repeat(16)), boot: 0, number: 1 };
const SKIPPED: ApplyResult = { applied: undefined, events: NO_EVENTS };

export class Tree extends TreeView {
  constructor(options: HistoryOptions = {}, loaded?: TreeState) {
    super(loaded ?? new TreeState(options));
    if (loaded === undefined) this.state.tracker.created(this.state.nodes.root);
  }

  /** Creates the initial state of a new cluster at the given cluster version. */
  static founded(version: number, options: HistoryOptions): Tree {
    const tree = new Tree(options);
    tree.state.version.raise(version);
    return tree;
  }

  static load(revision: Revision, options: HistoryOptions = {}): TreeLoader {
    const loader = new StateLoader(revision, options);
    return {
      add: (rows) => loader.add(rows),
      finish: () => {
        const state = loader.finish();
        return state === undefined ? undefined : new Tree(options, state);
      },
    };
  }

  apply(command: Command, context: EntryContext): ApplyResult {
    this.advance(context.revision);
    const { envelope, body, bodyHash } = command;
    if (!this.state.origins.accept(envelope.origin)) return SKIPPED;
    const work = new Work(this.state, envelope, context);
    const answered = admit(work, bodyHash);
    const applied = answered ?? this.#decide(body, bodyHash, work);
    this.state.tracker.settle();
    return this.#finish(applied, work);
  }

  /**
   * Returns the denial with which the access rules would reject the command now, if any. It changes
   * nothing.
   */
  denial(body: CommandBody, sender: Sender): Refused | undefined {
    const work = this.#question(sender, 0);
    return permissionProblem(placedBody(body, work.root), work);
  }

  /**
   * Dry-runs a registration at the given time, as if the client had opened a session for it. It
   * changes nothing.
   */
  previewRegister(asked: Register, sender: Sender, time: number): Refused | ClaimPreview {
    const work = this.#question(sender, time);
    const body = placedBody(asked, work.root) as Register;
    const refusal = permissionProblem(body, work) ?? claimRefusal(body, work);
    if (refusal !== undefined) return shownOutcome(refusal, work.root) as Refused;
    const path = instancePath(body.service, body.id);
    const override = this.state.overrides.get(path);
    return { type: 'claim', takesOver: this.state.nodes.get(path) !== undefined, override };
  }

  #question(sender: Sender, time: number): Work {
    const { revision, state } = this;
    return new Work(state, { ...sender, origin: A_MEMBERS }, { revision, term: NO_TERM, time });
  }

  /**
   * Applies an entry that cannot be decoded as a command. If its envelope is readable, the request
   * is counted and rejected, so that later requests are not blocked.
   */
  applyUndecodable(context: EntryContext, envelope?: Envelope): ApplyResult {
    this.advance(context.revision);
    if (envelope === undefined || !this.state.origins.accept(envelope.origin)) return SKIPPED;
    const work = new Work(this.state, envelope, context);
    const outcome = refused('INVALID_ARGUMENT', 'the command cannot be decoded');
    const answered = admit(work, 0);
    if (answered === undefined) storeOutcome(work, 0, outcome);
    return this.#finish(answered ?? { outcome, revision: context.revision }, work);
  }

  /** Applies a membership change. It affects the state only by adding an audit log entry. */
  reconfigure({ act }: Configuration, { revision, time }: EntryContext): void {
    this.advance(revision);
    if (act === undefined) return;
    this.state.audit.add({ ...act, revision, time });
    this.state.tracker.settle();
  }

  /**
   * Prepares a state restored from a backup to continue in a new cluster epoch, by ending all its
   * sessions.
   */
  restored(context: EntryContext): void {
    this.advance(context.revision);
    endAllSessions(this.state, context);
    this.state.tracker.settle();
  }

  /** Advances the revision. Log entries that are not commands also consume a revision. */
  advance(revision: Revision): void {
    assert(revision > this.state.revision, 'entries must be applied in order, exactly once');
    this.state.revision = revision;
  }

  /**
   * Returns the digest of the whole state as 16 hex digits. Members with the same state have the
   * same digest.
   */
  digest(): string {
    return this.state.tracker.digest.text();
  }

  /** Freezes the rows that changed since the last call, as of the current revision. */
  takeDirty(): DirtyRows {
    return this.state.tracker.takeDirty(this.revision);
  }

  get dirtyCount(): number {
    return this.state.tracker.dirtyCount;
  }

  /** Asserts all invariants. It walks the entire state, so it is expensive. */
  checkTree(): void {
    checkState(this.state);
  }

  #decide(body: CommandBody, bodyHash: number, work: Work): Applied {
    const placed = placedBody(body, work.root);
    const decided = permissionProblem(placed, work) ?? applyBody(placed, work);
    const outcome = shownOutcome(decided, work.root);
    if (body.kind !== 'updateSuspect') endObsoleteSuspects(work);
    work.rememberLeaving();
    work.rememberEnded();
    storeOutcome(work, bodyHash, outcome);
    return { outcome, revision: work.revision };
  }

  #finish(applied: Applied, work: Work): ApplyResult {
    const { events, change, revision, dataBytes, lack, left } = work;
    if (events.length > 0) this.state.history.push({ revision, events }, dataBytes);
    if (lack === undefined && left === undefined)
      return change === undefined ? { applied, events } : { applied, events, session: change };
    const rare = { ...(lack !== undefined && { lack }), ...(left && { left }) };
    return { applied, events, ...rare, ...(change && { session: change }) };
  }
}

/** Holds the current state machine. The tree is replaced when the member installs a snapshot. */
export interface State {
  readonly tree: Tree;
}

/**
 * Enforces ordering and exactly-once semantics for a session's request (contract 3). A request from
 * an older attachment, a duplicate, or one that follows a gap is handled here and changes nothing.
 *
 * Returns the result if the body must not be applied. Otherwise sets `applyContext.session` and
 * returns undefined.
 */
function admit(work: Work, bodyHash: number): Applied | undefined {
  const { envelope, state } = work;
  if (envelope.session === NO_SESSION) return undefined;
  const session = state.sessions.get(envelope.session);
  if (session === undefined) return turnAway(work, refused('SESSION_EXPIRED', ''));
  if (session.epoch !== envelope.epoch) return turnAway(work, refused('MOVED', ''));
  state.tracker.touch(session);
  session.lastRevision = work.revision;
  work.session = session;
  return envelope.seq === 0 ? undefined : admitSeq(work, session, bodyHash);
}

/**
 * Stores a request's outcome in its session's deduplication window, unless the request ended the
 * session.
 */
function storeOutcome(work: Work, bodyHash: number, outcome: Outcome): void {
  const { session, envelope, revision } = work;
  if (session === undefined || envelope.seq === 0 || session.isRemoved) return;
  session.store({ seq: envelope.seq, bodyHash, revision, outcome });
}

function admitSeq(work: Work, session: SessionRecord, bodyHash: number): Applied | undefined {
  const { seq, ackedSeq } = work.envelope;
  session.trim(ackedSeq);
  if (seq <= session.lastSeq) return repeat(work, session, bodyHash);
  if (seq > session.lastSeq + 1) return turnAway(work, refused('SEQ_GAP', `${session.lastSeq}`));
  return session.isFull ? turnAway(work, refused('WINDOW_FULL', '')) : undefined;
}

function repeat(work: Work, session: SessionRecord, bodyHash: number): Applied {
  const stored = session.stored(work.envelope.seq);
  if (stored === undefined) return turnAway(work, refused('RESULT_DROPPED', ''));
  if (stored.bodyHash !== bodyHash) return turnAway(work, refused('SEQ_REUSED', ''));
  return { outcome: stored.outcome, revision: stored.revision };
}

function turnAway(work: Work, outcome: Outcome): Applied {
  return { outcome, revision: work.revision };
}

/**
 * Prefixes a command's paths and names with its namespace root. All later processing works on fully
 * qualified paths and names (`model/namespace.ts`), regardless of namespace.
 */
function placedBody(body: CommandBody, root: string): CommandBody {
  if (root === ROOT) return body;
  switch (body.kind) {
    case 'create':
    case 'set':
    case 'delete':
      return placedOperation(body, root);
    case 'transact':
      return placedTransaction(body, root);
    default:
      return placedFields(body, root);
  }
}

/**
 * Removes the namespace root from the paths in an outcome, so that it can be returned to the
 * namespace's clients.
 */
function shownOutcome(outcome: Outcome, root: string): Outcome {
  if (root === ROOT) return outcome;
  switch (outcome.type) {
    case 'created':
    case 'registered':
      return { ...outcome, path: shownPath(outcome.path) };
    case 'refused':
      return { ...outcome, detail: shownText(root, outcome.detail) };
    case 'transacted':
      return {
        ...outcome,
        results: outcome.results.map((result) =>
          result.type === 'created' ? { ...result, path: shownPath(result.path) } : result,
        ),
      };
    case 'set':
    case 'deleted':
    case 'checked':
    case 'attached':
    case 'done':
    case 'removed':
      return outcome;
    default:
      return unreachable(outcome);
  }
}

function placedTransaction(body: Transact, root: string): Transact {
  return {
    ...body,
    guards: body.guards.map((guard) => ({ ...guard, path: fullPath(root, guard.path) })),
    operations: body.operations.map((operation) => placedOperation(operation, root)),
  };
}

function placedOperation<Operation extends TransactOperation>(
  operation: Operation,
  root: string,
): Operation {
  // For a sequential create, the path "/" is a prefix for a child of the root, not the root itself.
  const isBegun = operation.kind === 'create' && operation.sequential;
  const path = isBegun ? root + operation.path : fullPath(root, operation.path);
  return { ...operation, path };
}
