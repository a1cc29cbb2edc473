/**
 * The replicated state machine. Applying the same entries in the same order yields the same state,
 * outcomes and events on every member, whatever the entries contain. Rejections are ordinary
 * outcomes, and no entry can make `apply` throw (build rule R25). It reads no clock and is fully
 * synchronous.
 */

import { qualifyFields } from '../../common/codec/command-schemas.js';
import { instancePath } from '../../common/codec/instance.js';
import { assert, unreachable } from '../../common/lib/assert.js';
import type {
  Command,
  CommandBody,
  EntryContext,
  Envelope,
  FirstRegistration,
  ManagedChange,
  Register,
  Transact,
  TransactOperation,
} from '../../common/model/command.js';
import type {
  ApplyResult as CommandResult,
  Outcome,
  RegisteredOutcome,
  RejectedOutcome,
} from '../../common/model/command-outcome.js';
import type { TreeEvent } from '../../common/model/event.js';
import type { DrainPreview, DrainTarget } from '../../common/model/hosts.js';
import { asMemberId, NO_SESSION, NO_TERM, type Revision } from '../../common/model/id-types.js';
import { qualifyPath, stripNamespaceRoot, toClientPath } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import type { Configuration } from '../../common/model/raft-log.js';
import { getMemoryBudget } from '../../common/model/storage-quota.js';
import { annotateNeverPassed } from './annotations/never-passed.js';
import { clearRecordedPrimaries } from './annotations/primary.js';
import { updateAnnotations } from './annotations/update-annotations.js';
import { ApplyContext, NO_EVENTS, rejected, type SessionChange } from './apply-context.js';
import { applyBody, authorizeCommand } from './commands/apply.js';
import { checkRegistration } from './commands/instance-registration.js';
import { distrustCopies } from './commands/regions.js';
import { endObsoleteSuspects } from './commands/suspect-instances.js';
import type { PendingDeparture } from './departed-instances.js';
import type { DirtyRows } from './dirty-tracking.js';
import { previewDrain } from './drain-preview.js';
import type { EventHistoryOptions } from './event-history.js';
import { endAllLockSessions, endDependentSessions } from './key-locks/session-end.js';
import {
  FIRST_REGISTRATION_AGE_MS_MAX,
  SESSION_WINDOW_BYTES_MIN,
  SESSION_WINDOWS_SHARE,
} from './limits.js';
import { type ManagedPreview, previewManaged } from './managed-preview.js';
import { auditNodeChanges } from './node-audit.js';
import { isInstance } from './node-table.js';
import { endAllSessions, INTERNAL_ENVELOPE } from './placeholder-sessions.js';
import type { SessionRecord } from './sessions.js';
import { StateLoader } from './state-loader.js';
import { TreeView } from './state-queries.js';
import { TreeState } from './state-tables.js';

export type { SessionChange } from './apply-context.js';
export type { Reapable } from './state-queries.js';

export interface ApplyResult {
  /**
   * The command's result. Undefined if the entry was skipped because it is a duplicate, or is out
   * of order among the requests that its member forwarded. No response is sent for a skipped entry.
   */
  readonly applied: CommandResult | undefined;
  readonly events: readonly TreeEvent[];
  readonly session?: SessionChange;
  readonly lockSessions?: readonly SessionChange[];
  /**
   * The grant that the sender lacks under the access rules, whether or not the command was rejected
   * for it.
   */
  readonly missingGrant?: string;
  /** The instances that this log entry deregistered or replaced. */
  readonly departures?: readonly PendingDeparture[];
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
export interface RegistrationPreview {
  readonly type: 'claim';
}

/**
 * The stand-in sender of dry runs. Its request number is nonzero because number 0 marks the
 * leader's own commands, which skip authorization.
 */
const DRY_RUN_ORIGIN = { member: asMemberId('0'.repeat(16)), boot: 0, number: 1 };
const SKIPPED: ApplyResult = { applied: undefined, events: NO_EVENTS };

export class Tree extends TreeView {
  constructor(options: EventHistoryOptions = {}, loadedState?: TreeState) {
    super(loadedState ?? new TreeState(options));
    if (loadedState === undefined) this.state.tracker.markCreated(this.state.nodes.root);
  }

  /** Creates the initial state of a new cluster at the given cluster version. */
  static createForNewCluster(version: number, options: EventHistoryOptions): Tree {
    const tree = new Tree(options);
    tree.state.version.raise(version);
    return tree;
  }

  static load(revision: Revision, options: EventHistoryOptions = {}): TreeLoader {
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
    if (this.state.epochStart.get()?.time === 0) this.#setEpochStart(context.time);
    const applyContext = new ApplyContext(this.state, envelope, context);
    const earlyResult = admitRequest(applyContext, bodyHash);
    const commandResult = earlyResult ?? this.#execute(body, bodyHash, applyContext);
    return this.#finish(commandResult, applyContext);
  }

  /**
   * Returns the denial with which the access rules would reject the command now, if any. It changes
   * nothing.
   */
  checkAuthorization(body: CommandBody, sender: Sender, time: number): RejectedOutcome | undefined {
    const applyContext = this.#createDryRunContext(sender, time);
    return authorizeCommand(qualifyBody(body, applyContext.root), applyContext);
  }

  /**
   * Dry-runs a registration at the given time, as if the client had opened a session for it. It
   * changes nothing.
   */
  previewRegister(
    request: Register,
    sender: Sender,
    time: number,
  ): RejectedOutcome | RegistrationPreview {
    const applyContext = this.#createDryRunContext(sender, time);
    const body = qualifyBody(request, applyContext.root) as Register;
    const rejection = authorizeCommand(body, applyContext) ?? checkRegistration(body, applyContext);
    if (rejection !== undefined)
      return toClientOutcome(rejection, applyContext.root) as RejectedOutcome;
    return { type: 'claim' };
  }

  /** Dry-runs a command for a managed instance at the given time. It changes nothing. */
  previewManaged(request: ManagedChange, sender: Sender, time: number): ManagedPreview {
    const applyContext = this.#createDryRunContext(sender, time);
    const body = qualifyBody(request, applyContext.root) as ManagedChange;
    const preview = authorizeCommand(body, applyContext) ?? previewManaged(body, applyContext);
    if (preview.type !== 'refused') return preview;
    return toClientOutcome(preview, applyContext.root) as RejectedOutcome;
  }

  /** Dry-runs the drain of a host or of instances. It changes nothing. */
  previewDrain(target: DrainTarget, sender: Sender): DrainPreview | RejectedOutcome {
    return previewDrain(target, this.#createDryRunContext(sender, 0));
  }

  #createDryRunContext(sender: Sender, time: number): ApplyContext {
    const { revision, state } = this;
    return new ApplyContext(
      state,
      { ...sender, origin: DRY_RUN_ORIGIN },
      { revision, term: NO_TERM, time },
    );
  }

  /**
   * Applies a log entry that cannot be decoded as a command. If its header is readable, the request
   * is rejected but still uses up its sequence number, so that the sender's later requests are not
   * blocked by a gap.
   */
  applyUndecodable(context: EntryContext, envelope?: Envelope): ApplyResult {
    this.advance(context.revision);
    if (envelope === undefined || !this.state.origins.accept(envelope.origin)) return SKIPPED;
    const applyContext = new ApplyContext(this.state, envelope, context);
    const outcome = rejected('INVALID_ARGUMENT', 'the command cannot be decoded');
    const earlyResult = admitRequest(applyContext, 0);
    if (earlyResult === undefined) storeOutcome(applyContext, 0, outcome);
    return this.#finish(earlyResult ?? { outcome, revision: context.revision }, applyContext);
  }

  /** Applies a membership change, which is recorded in the audit log. */
  reconfigure({ change }: Configuration, context: EntryContext): void {
    const { revision, time } = context;
    this.advance(revision);
    if (change === undefined) return;
    this.state.audit.add({ ...change, revision, time });
    if (change.action === 'recover') this.#applyRecovery(context);
    this.state.tracker.flush();
  }

  /** A recovery may have lost the entries that passed a lock or a recorded primary role on. */
  #applyRecovery(context: EntryContext): void {
    const applyContext = new ApplyContext(this.state, INTERNAL_ENVELOPE, context);
    endAllLockSessions(applyContext);
    clearRecordedPrimaries(applyContext);
    this.#setEpochStart(0);
  }

  /** A restore or recovery runs offline, so its own time does not say when the cluster resumed. */
  #setEpochStart(time: number): void {
    this.state.epochStart.set({ table: 'epochStart', time });
  }

  /**
   * Prepares a state restored from a backup to continue in a new cluster epoch, by ending all its
   * sessions. Returns the sorted paths of the services that have instances without a session,
   * because those do not register again by themselves.
   */
  applyRestore(context: EntryContext, backupTime = context.time): string[] {
    this.advance(context.revision);
    const applyContext = endAllSessions(this.state, context);
    this.#setEpochStart(0);
    clearRecordedPrimaries(applyContext);
    distrustCopies(applyContext, backupTime);
    updateAnnotations(applyContext);
    this.state.tracker.flush();
    const services = new Set<string>();
    for (const node of this.state.nodes.values())
      if (isInstance(node) && node.owner === NO_SESSION) services.add(node.parent!.path);
    return [...services].sort();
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
    return this.state.tracker.digest.toHex();
  }

  /**
   * Takes a copy-on-write snapshot of the rows that changed since the last call, for writing an
   * incremental checkpoint at the current revision.
   */
  takeDirty(): DirtyRows {
    return this.state.tracker.takeDirty(this.revision);
  }

  get dirtyCount(): number {
    return this.state.tracker.dirtyCount;
  }

  #execute(body: CommandBody, bodyHash: number, applyContext: ApplyContext): CommandResult {
    const qualifiedBody = qualifyBody(body, applyContext.root);
    const rawOutcome =
      authorizeCommand(qualifiedBody, applyContext) ?? applyBody(qualifiedBody, applyContext);
    const outcome = toClientOutcome(rawOutcome, applyContext.root);
    const registered =
      body.kind === 'openSession' && body.registration !== undefined
        ? applyFirstRegistration(body.registration, bodyHash, applyContext)
        : undefined;
    annotateNeverPassed(applyContext);
    if (body.kind !== 'updateSuspect') endObsoleteSuspects(applyContext);
    updateAnnotations(applyContext);
    endDependentSessions(applyContext);
    applyContext.recordDepartures();
    applyContext.recordValueHistory();
    auditNodeChanges(body, applyContext);
    storeOutcome(applyContext, bodyHash, outcome);
    const { revision } = applyContext;
    if (registered === undefined || outcome.type !== 'attached') return { outcome, revision };
    return { outcome: { ...outcome, lastSeq: 1 }, revision, registered };
  }

  #finish(commandResult: CommandResult, applyContext: ApplyContext): ApplyResult {
    this.state.tracker.flush();
    const { events, sessionChange, revision, dataBytes, missingGrant, departures } = applyContext;
    if (events.length > 0) this.state.history.push({ revision, events }, dataBytes);
    const { lockSessionChanges: lockSessions } = applyContext;
    if (missingGrant === undefined && departures === undefined && lockSessions === undefined)
      return sessionChange === undefined
        ? { applied: commandResult, events }
        : { applied: commandResult, events, session: sessionChange };
    const optionalFields = {
      ...(missingGrant !== undefined && { missingGrant }),
      ...(departures && { departures }),
      ...(lockSessions && { lockSessions }),
    };
    return {
      applied: commandResult,
      events,
      ...optionalFields,
      ...(sessionChange && { session: sessionChange }),
    };
  }
}

/** Holds the current state machine. The tree is replaced when the member installs a snapshot. */
export interface State {
  readonly tree: Tree;
}

/**
 * Enforces ordering and exactly-once semantics for a session's request (guarantees, section 3). A
 * duplicate gets its stored result. A request from a superseded connection, or one that skips a
 * sequence number, is rejected.
 *
 * Returns the result if the command must not be applied. Otherwise sets `applyContext.session` and
 * returns undefined.
 */
function admitRequest(applyContext: ApplyContext, bodyHash: number): CommandResult | undefined {
  const { envelope, state } = applyContext;
  if (envelope.session === NO_SESSION) return undefined;
  const session = state.sessions.get(envelope.session);
  if (session === undefined) return rejectRequest(applyContext, rejected('SESSION_EXPIRED', ''));
  if (session.epoch !== envelope.epoch) return rejectRequest(applyContext, rejected('MOVED', ''));
  state.tracker.touch(session);
  session.lastRevision = applyContext.revision;
  applyContext.session = session;
  return envelope.seq === 0 ? undefined : admitSequenceNumber(applyContext, session, bodyHash);
}

/**
 * Applies the registration in a command that has opened a session, as the write with sequence
 * number 1. If it returns undefined, it has changed nothing, and the client sends the registration
 * as an ordinary write, which also reports any rejection.
 *
 * No session fences this command: a delayed copy of it opens a new session if the first has ended.
 * It must therefore neither replace an instance nor bring back one that has departed since the
 * request was sent, nor list one long after its client has given up.
 */
function applyFirstRegistration(
  { fence, body: request }: FirstRegistration,
  bodyHash: number,
  applyContext: ApplyContext,
): RegisteredOutcome | undefined {
  const { state, root, revision, sessionChange, missingGrant, envelope } = applyContext;
  if (sessionChange?.type !== 'opened' || request.isStatic) return undefined;
  if (envelope.session !== NO_SESSION) return undefined;
  if (applyContext.time - fence.time > FIRST_REGISTRATION_AGE_MS_MAX) return undefined;
  const body = qualifyBody(request, root) as Register;
  if (state.nodes.get(instancePath(body.service, body.id)) !== undefined) return undefined;
  if (state.departures.mayHaveDepartedSince(body.service, body.id, fence.revision))
    return undefined;
  const session = state.sessions.get(sessionChange.session)!;
  applyContext.session = session;
  const rawOutcome = authorizeCommand(body, applyContext) ?? applyBody(body, applyContext);
  const outcome = toClientOutcome(rawOutcome, root);
  if (outcome.type !== 'registered') {
    applyContext.missingGrant = missingGrant;
    return undefined;
  }
  state.tracker.touch(session);
  session.store({ seq: 1, bodyHash, revision, outcome });
  return outcome;
}

/**
 * Stores a request's outcome in its session's deduplication window, unless the request ended the
 * session.
 */
function storeOutcome(applyContext: ApplyContext, bodyHash: number, outcome: Outcome): void {
  const { session, envelope, revision } = applyContext;
  if (session === undefined || envelope.seq === 0 || session.isRemoved) return;
  session.store({ seq: envelope.seq, bodyHash, revision, outcome });
}

function admitSequenceNumber(
  applyContext: ApplyContext,
  session: SessionRecord,
  bodyHash: number,
): CommandResult | undefined {
  const { kind, seq, ackedSeq } = applyContext.envelope;
  session.trim(ackedSeq);
  if (seq <= session.lastSeq) return replayStoredOutcome(applyContext, session, bodyHash);
  // A client that closes its session does not resend the writes that were cancelled before.
  if (seq > session.lastSeq + 1 && kind !== 'closeSession')
    return rejectRequest(applyContext, rejected('SEQ_GAP', `${session.lastSeq}`));
  if (!isWindowFull(session, applyContext.state)) return undefined;
  return rejectRequest(applyContext, rejected('WINDOW_FULL', ''));
}

/** Stored results have a bound apart from the storage quota, or rejected values would use its reserve. */
function isWindowFull(session: SessionRecord, state: TreeState): boolean {
  if (session.isFull || session.windowBytes < SESSION_WINDOW_BYTES_MIN) return session.isFull;
  const { storage, sessions } = state;
  return (
    storage.capacityBytes > 0 &&
    sessions.windowBytes > getMemoryBudget(storage) * SESSION_WINDOWS_SHARE
  );
}

function replayStoredOutcome(
  applyContext: ApplyContext,
  session: SessionRecord,
  bodyHash: number,
): CommandResult {
  const storedOutcome = session.getStoredOutcome(applyContext.envelope.seq);
  if (storedOutcome === undefined)
    return rejectRequest(applyContext, rejected('RESULT_DROPPED', ''));
  if (storedOutcome.bodyHash !== bodyHash)
    return rejectRequest(applyContext, rejected('SEQ_REUSED', ''));
  return { outcome: storedOutcome.outcome, revision: storedOutcome.revision };
}

function rejectRequest(applyContext: ApplyContext, outcome: Outcome): CommandResult {
  return { outcome, revision: applyContext.revision };
}

/**
 * Prefixes a command's paths and names with its namespace root. All later processing works on fully
 * qualified paths and names (`model/namespace.ts`), regardless of namespace.
 */
function qualifyBody(body: CommandBody, root: string): CommandBody {
  if (root === ROOT) return body;
  switch (body.kind) {
    case 'create':
    case 'set':
    case 'delete':
      return qualifyOperation(body, root);
    case 'transact':
      return qualifyTransaction(body, root);
    default:
      return qualifyFields(body, root);
  }
}

/**
 * Removes the namespace root from the paths in an outcome, so that it can be returned to the
 * namespace's clients.
 */
function toClientOutcome(outcome: Outcome, root: string): Outcome {
  if (root === ROOT) return outcome;
  switch (outcome.type) {
    case 'created':
    case 'registered':
      return { ...outcome, path: toClientPath(outcome.path) };
    case 'refused':
      return { ...outcome, detail: stripNamespaceRoot(root, outcome.detail) };
    case 'transacted':
      return {
        ...outcome,
        results: outcome.results.map((result) =>
          result.type === 'created' ? { ...result, path: toClientPath(result.path) } : result,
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

function qualifyTransaction(body: Transact, root: string): Transact {
  return {
    ...body,
    guards: body.guards.map((guard) => ({ ...guard, path: qualifyPath(root, guard.path) })),
    operations: body.operations.map((operation) => qualifyOperation(operation, root)),
  };
}

function qualifyOperation<Operation extends TransactOperation>(
  operation: Operation,
  root: string,
): Operation {
  // For a sequential create, the path "/" is a prefix for a child of the root, not the root itself.
  const isSequential = operation.kind === 'create' && operation.sequential;
  const path = isSequential ? root + operation.path : qualifyPath(root, operation.path);
  return { ...operation, path };
}
