/**
 * Checks that a read returns the state at its revision (guarantee C2-C4). If the response carries
 * no revision, some revision must match it: for a linearizable read, no older than any write
 * acknowledged before the read began, and no newer than what could have been committed when it
 * ended. Rejections without a revision are checked the same way.
 */
import type { CommandBody } from '../../../src/common/model/command.js';
import { parentPath } from '../../../src/common/model/path.js';
import type { Checker, History, OperationRecord, RecordedResult, Violation } from './history.js';
import { ModelApplyContext, type ModelState } from './model/apply-context.js';
import { applyOperation, transact } from './model/operations.js';
import { diffReadResult, getQueryRoot } from './model/read-results.js';
import { getOperationRevision, getReplay, type Replay } from './model/replay.js';
import { RevisionWindows } from './revision-windows.js';

const RULE = 'I20 read';
const REJECTION_RULE = 'I20 rejection';

export const reads: Checker = (history) => {
  const checker = new ReadChecker(history);
  return history.operations.flatMap((operation) => checker.checkOperation(operation) ?? []);
};

/**
 * Returns undefined if the response matches the state at the revision, otherwise a description of
 * the mismatch.
 */
type RevisionCheck = (revision: number) => string | undefined;

class ReadChecker {
  readonly #history: History;
  readonly #replay: Replay;
  readonly #windows: RevisionWindows;

  constructor(history: History) {
    this.#history = history;
    this.#replay = getReplay(history);
    this.#windows = new RevisionWindows(history);
  }

  checkOperation(operation: OperationRecord): Violation | undefined {
    const { request, result, id, client } = operation;
    if (result === undefined) return undefined;
    const text = (mismatch: string) => `operation ${id} of ${client} ${mismatch}`;
    if (request.type === 'read') {
      const mismatch = this.#checkRead(operation, result);
      return mismatch === undefined ? undefined : { rule: RULE, text: text(`read ${mismatch}`) };
    }
    const code = getRejectionCode(result);
    if (code === undefined || getOperationRevision(operation) > 0) return undefined;
    const mismatch = this.#checkRejection(operation, request.body, code);
    return mismatch === undefined ? undefined : { rule: REJECTION_RULE, text: text(mismatch) };
  }

  #checkRead(operation: OperationRecord, observed: RecordedResult): string | undefined {
    if (operation.request.type !== 'read' || observed.type !== 'queryResult') return undefined;
    const { session } = operation;
    const { query } = operation.request;
    if (observed.result.type === 'denied')
      return this.#replay.isClosed ? undefined : 'DENIED, although no ACL is restrictive';
    const { versions } = this.#replay;
    const checkAt: RevisionCheck = (revision) =>
      diffReadResult(query, observed.result, { versions, revision, session });
    const revision = getOperationRevision(operation);
    if (revision > 0) {
      if (revision < this.#history.truth.from) return undefined;
      const mismatch = checkAt(revision);
      return mismatch && `at ${revision}: ${mismatch}`;
    }
    const queryRoot = getQueryRoot(query);
    return queryRoot && this.#checkAnyRevisionInWindow(operation, [queryRoot], checkAt);
  }

  #checkRejection(operation: OperationRecord, body: CommandBody, code: string): string | undefined {
    if (!CHECKED_CODES.has(code) || !isNodeCommand(body)) return undefined;
    const checkAt: RevisionCheck = (revision) => {
      const modelCode = this.#rejectionCodeAt(operation, body, revision);
      return modelCode === code
        ? undefined
        : `the model returns ${modelCode ?? 'success'} at revision ${revision}`;
    };
    const mismatch = this.#checkAnyRevisionInWindow(operation, getAffectedPaths(body), checkAt);
    return mismatch && `was rejected with ${code}, but ${mismatch}`;
  }

  #rejectionCodeAt(
    { session }: OperationRecord,
    body: NodeCommand,
    revision: number,
  ): string | undefined {
    const state: ModelState = { ...EMPTY_STATE, versions: this.#replay.versions.asOf(revision) };
    const context = new ModelApplyContext(state, { revision, term: 0, time: 0, session });
    const outcome =
      body.kind === 'transact' ? transact(body, context).outcome : applyOperation(body, context);
    return outcome.type === 'refused' ? outcome.code : undefined;
  }

  /**
   * Searches the operation's revision window for a matching state, trying both ends and every
   * revision at which one of the paths changed.
   */
  #checkAnyRevisionInWindow(
    operation: OperationRecord,
    paths: readonly string[],
    checkAt: RevisionCheck,
  ): string | undefined {
    const window = this.#windows.getWindow(operation);
    let firstMismatch: string | undefined;
    for (const revision of this.#windows.listCandidateRevisions(paths, window)) {
      const mismatch = checkAt(revision);
      if (mismatch === undefined) return undefined;
      firstMismatch ??= mismatch;
    }
    return `${firstMismatch} (no revision from ${window.join(' to ')} matches)`;
  }
}

type NodeCommand = Extract<CommandBody, { kind: 'create' | 'set' | 'delete' | 'transact' }>;

function isNodeCommand(body: CommandBody): body is NodeCommand {
  const { kind } = body;
  return kind === 'create' || kind === 'set' || kind === 'delete' || kind === 'transact';
}

/** Rejection codes that depend only on the state of the nodes. */
const CHECKED_CODES: ReadonlySet<string> = new Set([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
]);

const EMPTY_STATE: Omit<ModelState, 'versions'> = {
  sessions: undefined,
  ephemerals: new Map(),
  overrides: new Map(),
  quotas: new Map(),
  suspects: new Map(),
  timedOutChecks: new Set(),
  isClosed: false,
};

function getRejectionCode(observed: RecordedResult): string | undefined {
  if (observed.type === 'outcome')
    return observed.outcome.type === 'refused' ? observed.outcome.code : undefined;
  return observed.type === 'failure' && observed.outcome === 'not-applied'
    ? observed.code
    : undefined;
}

function getAffectedPaths(body: NodeCommand): readonly string[] {
  if (body.kind !== 'transact') return withParent(body.path);
  const paths = [...body.guards, ...body.operations].map(({ path }) => path);
  return paths.flatMap(withParent);
}

function withParent(path: string): readonly string[] {
  return [path, parentPath(path) ?? '/'];
}
