/**
 * Checks that a read returns the state at its revision (contract C2-C4). If the response carries no
 * revision, some revision must match it: for a linearizable read, no older than any write
 * acknowledged before the read began, and no newer than what could have been committed when it
 * ended. Rejections without a revision are checked the same way.
 */
import type { CommandBody } from '../../../src/model/command.js';
import { parentPath } from '../../../src/model/path.js';
import type { Checker, History, OperationRecord, RecordedResult, Violation } from './history.js';
import { answerDifference, topOf } from './model/answers.js';
import { operate, transact } from './model/operations.js';
import { type Replay, replayOf, revisionOf } from './model/replay.js';
import { type ModelState, Work } from './model/work.js';
import { Windows } from './windows.js';

const RULE = 'I20 read';
const REFUSED = 'I20 refusal';

export const reads: Checker = (history) => {
  const judge = new Judge(history);
  return history.operations.flatMap((operation) => judge.problemOf(operation) ?? []);
};

/**
 * Returns undefined if the response matches the state at the revision, otherwise a description of
 * the mismatch.
 */
type Test = (revision: number) => string | undefined;

class Judge {
  readonly #history: History;
  readonly #replay: Replay;
  readonly #windows: Windows;

  constructor(history: History) {
    this.#history = history;
    this.#replay = replayOf(history);
    this.#windows = new Windows(history);
  }

  problemOf(operation: OperationRecord): Violation | undefined {
    const { request, result, id, client } = operation;
    if (result === undefined) return undefined;
    const text = (problem: string) => `operation ${id} of ${client} ${problem}`;
    if (request.type === 'read') {
      const problem = this.#readProblem(operation, result);
      return problem === undefined ? undefined : { rule: RULE, text: text(`read ${problem}`) };
    }
    const code = refusalOf(result);
    if (code === undefined || revisionOf(operation) > 0) return undefined;
    const problem = this.#refusalProblem(operation, request.body, code);
    return problem === undefined ? undefined : { rule: REFUSED, text: text(problem) };
  }

  #readProblem(operation: OperationRecord, seen: RecordedResult): string | undefined {
    if (operation.request.type !== 'read' || seen.type !== 'answer') return undefined;
    const { session } = operation;
    const { query } = operation.request;
    if (seen.answer.type === 'denied')
      return this.#replay.isClosed ? undefined : 'DENIED, although no ACL is restrictive';
    const { versions } = this.#replay;
    const test: Test = (revision) =>
      answerDifference(query, seen.answer, { versions, revision, session });
    const revision = revisionOf(operation);
    if (revision > 0) {
      if (revision < this.#history.truth.from) return undefined;
      const problem = test(revision);
      return problem && `at ${revision}: ${problem}`;
    }
    const top = topOf(query);
    return top && this.#somewhere(operation, [top], test);
  }

  #refusalProblem(operation: OperationRecord, body: CommandBody, code: string): string | undefined {
    if (!JUDGED.has(code) || !isOperation(body)) return undefined;
    const test: Test = (revision) => {
      const found = this.#refusalAt(operation, body, revision);
      return found === code ? undefined : `the model returns ${found ?? 'success'} at revision ${revision}`;
    };
    const problem = this.#somewhere(operation, pathsOf(body), test);
    return problem && `was rejected with ${code}, but ${problem}`;
  }

  #refusalAt({ session }: OperationRecord, body: Judged, revision: number): string | undefined {
    const state: ModelState = { ...EMPTY, versions: this.#replay.versions.asOf(revision) };
    const work = new Work(state, { revision, term: 0, time: 0, session });
    const outcome = body.kind === 'transact' ? transact(body, work).outcome : operate(body, work);
    return outcome.type === 'refused' ? outcome.code : undefined;
  }

  /**
   * Searches the operation's revision window for a matching state, trying both ends and every
   * revision at which one of the paths changed.
   */
  #somewhere(operation: OperationRecord, paths: readonly string[], test: Test): string | undefined {
    const window = this.#windows.of(operation);
    let newest: string | undefined;
    for (const revision of this.#windows.looks(paths, window)) {
      const problem = test(revision);
      if (problem === undefined) return undefined;
      newest ??= problem;
    }
    return `${newest} (no revision from ${window.join(' to ')} matches)`;
  }
}

type Judged = Extract<CommandBody, { kind: 'create' | 'set' | 'delete' | 'transact' }>;

function isOperation(body: CommandBody): body is Judged {
  const { kind } = body;
  return kind === 'create' || kind === 'set' || kind === 'delete' || kind === 'transact';
}

/** Rejection codes that depend only on the state of the nodes. */
const JUDGED: ReadonlySet<string> = new Set([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
]);

const EMPTY: Omit<ModelState, 'versions'> = {
  sessions: undefined,
  ephemerals: new Map(),
  overrides: new Map(),
  quotas: new Map(),
  suspects: new Map(),
  isClosed: false,
};

function refusalOf(seen: RecordedResult): string | undefined {
  if (seen.type === 'outcome')
    return seen.outcome.type === 'refused' ? seen.outcome.code : undefined;
  return seen.type === 'failure' && seen.outcome === 'not-applied' ? seen.code : undefined;
}

function pathsOf(body: Judged): readonly string[] {
  if (body.kind !== 'transact') return withParent(body.path);
  const paths = [...body.guards, ...body.operations].map(({ path }) => path);
  return paths.flatMap(withParent);
}

function withParent(path: string): readonly string[] {
  return [path, parentPath(path) ?? '/'];
}
