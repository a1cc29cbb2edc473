/**
 * The replicated state machine. Applying the same entries in the same order gives the same state, outcomes
 * and events on every member, whatever stands in them: refusals are outcomes, and nothing that an entry
 * holds makes apply throw (build rule R25). It reads no clock and awaits nothing.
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
  /** undefined: not the next request of its origin, so a no-op that answers nobody. */
  readonly applied: Applied | undefined;
  readonly events: readonly TreeEvent[];
  readonly session?: SessionChange;
  /** What the sender lacks by the rules of access, whether he was refused for it or not. */
  readonly lack?: string;
  /** Registrations that it ended. */
  readonly left?: readonly Leaving[];
}

/** Builds a tree from the rows of a checkpoint, in key order. */
export interface TreeLoader {
  add(rows: Parameters<StateLoader['add']>[0]): void;
  /** undefined when the rows do not make a state; compare `digest()` with the stored one besides. */
  finish(): Tree | undefined;
}

export type Sender = Omit<Envelope, 'origin'>;

/** It would be taken. */
export interface ClaimPreview {
  readonly type: 'claim';
  /** The place of whoever has the id now. */
  readonly takesOver: boolean;
  /** An operator's, which would be in force over the instance. */
  readonly override: Override | undefined;
}

/** Not of what the leader does by itself. */
const A_MEMBERS = { member: asMemberId('0'.repeat(16)), boot: 0, number: 1 };
const SKIPPED: ApplyResult = { applied: undefined, events: NO_EVENTS };

export class Tree extends TreeView {
  constructor(options: HistoryOptions = {}, loaded?: TreeState) {
    super(loaded ?? new TreeState(options));
    if (loaded === undefined) this.state.tracker.created(this.state.nodes.root);
  }

  /** Of a new cluster. */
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

  /** Why the rules of access would refuse it now. Changes nothing. */
  denial(body: CommandBody, sender: Sender): Refused | undefined {
    const work = this.#question(sender, 0);
    return permissionProblem(placedBody(body, work.root), work);
  }

  /** What would come of a registration at that time, from somebody who opens a session for it. Changes nothing. */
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
   * An entry whose bytes are no command. With an envelope that could be read, its request is counted and
   * refused, so that those behind it are not held up.
   */
  applyUndecodable(context: EntryContext, envelope?: Envelope): ApplyResult {
    this.advance(context.revision);
    if (envelope === undefined || !this.state.origins.accept(envelope.origin)) return SKIPPED;
    const work = new Work(this.state, envelope, context);
    const outcome = refused('INVALID_ARGUMENT', 'the command cannot be read');
    const answered = admit(work, 0);
    if (answered === undefined) storeOutcome(work, 0, outcome);
    return this.#finish(answered ?? { outcome, revision: context.revision }, work);
  }

  /** The members are others now: the state has no part in it, but for the audit. */
  reconfigure({ act }: Configuration, { revision, time }: EntryContext): void {
    this.advance(revision);
    if (act === undefined) return;
    this.state.audit.add({ ...act, revision, time });
    this.state.tracker.settle();
  }

  /** It comes from a backup, and goes on from here in another history. */
  restored(context: EntryContext): void {
    this.advance(context.revision);
    endAllSessions(this.state, context);
    this.state.tracker.settle();
  }

  /** Entries that are no commands consume revisions too. */
  advance(revision: Revision): void {
    assert(revision > this.state.revision, 'entries are applied in order, each once');
    this.state.revision = revision;
  }

  /** Of the whole state, 16 hex digits: equal on members that hold the same. */
  digest(): string {
    return this.state.tracker.digest.text();
  }

  /** Freezes what changed since the last call, as of this revision. */
  takeDirty(): DirtyRows {
    return this.state.tracker.takeDirty(this.revision);
  }

  get dirtyCount(): number {
    return this.state.tracker.dirtyCount;
  }

  /** Asserts every invariant; costs a walk over everything. */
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

/** The state machine, as applied so far: another tree takes its place when the whole state was fetched anew. */
export interface State {
  readonly tree: Tree;
}

/**
 * Whether a session's request is the one to apply now: order and exactly-once (contract 3). A request of an older
 * attachment, one already applied, or one ahead of a gap is answered here and changes nothing.
 *
 * The answer when the body must not be applied; otherwise sets `work.session` and returns nothing.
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

/** After the body was applied. A session that ended with it has no window any more. */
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
 * A command of a namespace as the state knows it: everything else works on full paths and names
 * (`model/namespace.ts`), whichever namespace it is of.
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

/** What came of it, as the clients of that namespace know it. */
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
  // The name of a node right below the root may be all suffix: "/" is not the root then.
  const isBegun = operation.kind === 'create' && operation.sequential;
  const path = isBegun ? root + operation.path : fullPath(root, operation.path);
  return { ...operation, path };
}
