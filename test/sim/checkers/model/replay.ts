/**
 * Replays the ground truth against the reference model, once for all checkers. Every log entry (in
 * black-box runs, every request with a known revision) must have the outcome that the model
 * predicts. After the first mismatch the model follows the observed events, so that later
 * operations are checked against what really happened.
 */
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { Outcome } from '../../../../src/common/model/command-outcome.js';
import type { EventBatch, TreeEvent } from '../../../../src/common/model/event.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { comparePaths } from '../../../../src/common/model/path.js';
import type { AppliedEntry, History, OperationRecord, Violation } from '../history.js';
import { batchDifference, getEvents, listDifference, outcomeDifference } from './equal.js';
import { Model, type ModelResult } from './model.js';
import { isCode } from './sessions.js';
import type { Versions } from './versions.js';

export interface Replay {
  readonly versions: Versions;
  readonly batchAt: ReadonlyMap<number, EventBatch>;
  readonly entryAt: ReadonlyMap<number, AppliedEntry>;
  /**
   * Revisions of the entries that were evaluated, as opposed to rejected by the session checks or
   * served from the result cache.
   */
  readonly decided: ReadonlySet<number>;
  /** Sessions that are known to have ended, by session ID. */
  readonly ended: ReadonlyMap<number, SessionEnd>;
  /**
   * Sessions that are alive at the end of the run. In black-box runs, the owners of the remaining
   * nodes.
   */
  readonly alive: ReadonlySet<number>;
  /** True if some ACL is restrictive, in which case a DENIED outcome is not a violation. */
  readonly isClosed: boolean;
  readonly violations: readonly Violation[];
}

export interface SessionEnd {
  readonly revision: number;
  readonly cause: 'close' | 'expiry' | 'grace' | 'revoke';
  /** Attach epoch of the session's last attachment, or 0 if unknown. */
  readonly epoch: number;
  /** Time at which the end of the session was applied, or undefined if unknown. */
  readonly appliedMs: number | undefined;
}

/** A request that was applied at a revision. */
interface AppliedRequest {
  readonly revision: number;
  readonly term: number;
  readonly session: number;
  readonly body: CommandBody;
  readonly outcome: Outcome;
  readonly entry: AppliedEntry | undefined;
}

const replayCache = new WeakMap<History, Replay>();
const RULE = 'C2 state machine';

export function getReplay(history: History): Replay {
  const previous = replayCache.get(history);
  if (previous !== undefined) return previous;
  const replay = new Replayer(history).run();
  replayCache.set(history, replay);
  return replay;
}

class Replayer {
  readonly #history: History;
  readonly #model: Model;
  readonly #hasSessions: boolean;
  readonly #batchAt = new Map<number, EventBatch>();
  readonly #entryAt = new Map<number, AppliedEntry>();
  readonly #decided = new Set<number>();
  readonly #violations: Violation[] = [];
  readonly #ended = new Map<number, SessionEnd>();
  #hasDiverged = false;
  #time = 0;

  constructor(history: History) {
    const { base, from, entries } = history.truth;
    this.#history = history;
    this.#hasSessions = entries !== undefined && from === 0;
    this.#model = new Model(base, from, this.#hasSessions);
  }

  run(): Replay {
    this.#indexGroundTruth();
    const requests = new Map(this.#collectRequests().map((request) => [request.revision, request]));
    const revisions = new Set([...this.#batchAt.keys(), ...requests.keys()]);
    for (const revision of [...revisions].sort((a, b) => a - b))
      this.#step(revision, requests.get(revision));
    this.#checkFinal();
    return {
      versions: this.#model.versions,
      batchAt: this.#batchAt,
      entryAt: this.#entryAt,
      decided: this.#decided,
      ended: this.#ended,
      alive: this.#liveSessions(),
      isClosed: this.#model.state.isClosed,
      violations: this.#violations,
    };
  }

  #indexGroundTruth(): void {
    const { batches, entries, from, to } = this.#history.truth;
    let last = from;
    for (const batch of batches) {
      if (batch.revision <= last || batch.revision > to)
        this.#reportViolation(
          `event batch at revision ${batch.revision} is out of order or out of range`,
        );
      last = batch.revision;
      this.#batchAt.set(batch.revision, batch);
    }
    for (const entry of entries ?? []) {
      if (this.#entryAt.has(entry.revision))
        this.#reportViolation(`two entries at ${entry.revision}`);
      this.#entryAt.set(entry.revision, entry);
    }
  }

  #collectRequests(): readonly AppliedRequest[] {
    const { entries, from } = this.#history.truth;
    if (entries !== undefined) return entries.map((entry) => ({ ...entry, entry }));
    return this.#history.operations.flatMap((operation) => {
      const { request: clientRequest, result, session } = operation;
      const revision = getOperationRevision(operation);
      if (clientRequest.type !== 'change' || result?.type !== 'outcome' || revision <= from)
        return [];
      const { outcome } = result;
      const owner = session === 0 && 'stat' in outcome ? outcome.stat.owner : session;
      const request = { revision, term: 0, session: owner, body: clientRequest.body, outcome };
      return [{ ...request, entry: undefined }];
    });
  }

  #step(revision: number, request: AppliedRequest | undefined): void {
    const batch = this.#batchAt.get(revision);
    this.#checkTimestamp(batch?.events ?? [], revision);
    if (batch !== undefined && !this.#hasSessions) this.#recordSessionEnds(batch);
    if (request === undefined) {
      if (this.#hasSessions)
        this.#reportViolation(`revision ${revision} has events but no log entry`);
      return this.#applyObservedEvents(batch);
    }
    const modelResult = this.#decide(request);
    if (modelResult.isDecided) this.#decided.add(revision);
    if (this.#hasDiverged) return this.#applyObservedEvents(batch);
    const mismatch =
      outcomeDifference(request.outcome, modelResult.outcome) ??
      batchDifference(getEvents(batch), modelResult.events);
    if (mismatch === undefined) return modelResult.commit();
    this.#hasDiverged = this.#hasSessions;
    this.#reportViolation(`${request.body.kind} at ${revision}: ${mismatch}`);
    this.#applyObservedEvents(batch);
  }

  #decide(request: AppliedRequest): ModelResult {
    const { body, outcome, entry } = request;
    if (entry !== undefined && this.#hasSessions) return this.#apply(entry);
    const modelResult = this.#model.decide(body, { ...request, time: this.#time }, outcome);
    if (
      outcome.type !== 'refused' ||
      !SESSION_REJECTION_CODES.some((code) => isCode(outcome, code))
    )
      return modelResult;
    return { outcome, events: [], isDecided: false, commit: () => {} };
  }

  #apply(entry: AppliedEntry): ModelResult {
    const sessions = this.#model.state.sessions!;
    const [session, cause] = getSessionEndTarget(entry);
    const previous = sessions.get(session);
    const modelResult = this.#model.apply(entry, this.#time);
    const { revision, appliedMs } = entry;
    if (previous !== undefined && !sessions.has(session))
      this.#ended.set(session, { revision, cause, epoch: previous.epoch, appliedMs });
    return modelResult;
  }

  #liveSessions(): ReadonlySet<number> {
    const { sessions } = this.#model.state;
    if (sessions !== undefined) return new Set(sessions.keys());
    return new Set(this.#history.truth.final.map(({ stat }) => stat.owner));
  }

  /**
   * In black-box runs, infers which sessions ended from the delete events of their ephemeral nodes.
   */
  #recordSessionEnds({ events, revision }: EventBatch): void {
    for (const { type, cause, stat } of events) {
      const isEnd = cause === 'expiry' || cause === 'grace' || cause === 'revoke';
      if (type === 'deleted' && isEnd)
        this.#ended.set(stat.owner, { revision, cause, epoch: 0, appliedMs: undefined });
    }
  }

  #applyObservedEvents(batch: EventBatch | undefined): void {
    const mismatch = batch && this.#model.applyEvents(batch);
    if (mismatch !== undefined) this.#reportViolation(mismatch);
  }

  /**
   * Reads the leader's timestamp from the nodes written at this revision, and checks that it never
   * decreases.
   */
  #checkTimestamp(events: readonly TreeEvent[], revision: number): void {
    const writeEvent = events.find(({ type }) => type === 'created' || type === 'changed');
    const time = writeEvent?.stat.modifyTime ?? this.#time;
    if (time < this.#time)
      this.#reportViolation(
        `the timestamp of revision ${revision} is older than that of an earlier revision`,
      );
    this.#time = time;
  }

  /** Checks that the final tree equals the tree that results from all changes. */
  #checkFinal(): void {
    const final = [...this.#history.truth.final].sort((a, b) => comparePaths(a.path, b.path));
    const modelNodes = this.#model.versions.subtreeAt('/', Number.POSITIVE_INFINITY);
    const mismatch = listDifference(final, this.#withObservedAclVersions(modelNodes, final));
    if (mismatch !== undefined) this.#reportViolation(`at the end, ${mismatch}`);
  }

  /**
   * Copies ACL versions from the final tree in black-box runs, where ACL changes are not
   * observable.
   */
  #withObservedAclVersions(
    modelNodes: readonly TreeNode[],
    final: readonly TreeNode[],
  ): readonly TreeNode[] {
    if (this.#history.truth.entries !== undefined) return modelNodes;
    const stats = new Map(final.map(({ path, stat }) => [path, stat]));
    return modelNodes.map((node) => {
      const aclVersion = stats.get(node.path)?.aclVersion ?? node.stat.aclVersion;
      return { ...node, stat: { ...node.stat, aclVersion } };
    });
  }

  #reportViolation(text: string): void {
    this.#violations.push({ rule: RULE, text });
  }
}

/** Returns the session that the entry may end, and the cause. */
function getSessionEndTarget({
  body,
  session,
}: AppliedEntry): readonly [number, SessionEnd['cause']] {
  if (body.kind === 'expireSession') return [body.session, body.cause];
  return body.kind === 'revokeSession' ? [body.session, 'revoke'] : [session, 'close'];
}

/**
 * Rejection codes that depend on session state, which the model cannot verify in black-box runs.
 */
const SESSION_REJECTION_CODES = [
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'SEQ_REUSED',
  'RESULT_DROPPED',
  'WINDOW_FULL',
  'WRONG_SECRET',
];

/**
 * Returns the revision of a write or read, or 0 if unknown. Falls back to the revision in the stat
 * of the written node.
 */
export function getOperationRevision({ result, request }: OperationRecord): number {
  if (result === undefined || result.type === 'failure') return 0;
  if (result.revision !== undefined && result.revision > 0) return result.revision;
  if (result.type === 'queryResult' || request.type === 'read') return 0;
  // An ACL change does not update any revision in the node's stat.
  return request.body.kind === 'setAcl' ? 0 : getWriteRevision(result.outcome);
}

function getWriteRevision(outcome: Outcome): number {
  if (outcome.type === 'created' || outcome.type === 'registered' || outcome.type === 'set')
    return Math.max(outcome.stat.createRevision, outcome.stat.modifyRevision);
  if (outcome.type !== 'transacted') return 0;
  return outcome.results.reduce(
    (revision, result) => Math.max(revision, getWriteRevision(result)),
    0,
  );
}
