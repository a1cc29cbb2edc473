/**
 * Wraps one SDK client, or one of its sessions, and records the start and end of each call for the
 * checkers. It makes no extra requests. Values that the SDK does not expose (sequence numbers, and
 * the revisions of rejections and single-node reads) are recorded as unknown.
 */
import {
  type Consistency,
  isRollcallError,
  type Tree,
  type WatchEvent,
  type WatchOptions,
} from '../../src/client/index.js';
import type {
  Create,
  Delete,
  Guard,
  SetData,
  Transact,
  TreeOperation,
} from '../../src/model/command.js';
import { ANY_VERSION } from '../../src/model/command.js';
import type { ErrorCode, RefusalCode } from '../../src/model/errors.js';
import type { EventBatch, TreeEvent } from '../../src/model/event.js';
import { asRevision } from '../../src/model/ids.js';
import type { TreeNode } from '../../src/model/node.js';
import type { Outcome, Transacted } from '../../src/model/outcome.js';
import type { Query } from '../../src/server/query.js';
import type { Asked, Seen } from '../sim/checkers/history.js';
import type { ClientRecorder } from '../sim/checkers/recorder.js';

/**
 * Error codes that are decided when a write is applied, and so reveal a state of the tree to the
 * client.
 */
const OUTCOMES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
]);
const PAGE = 1_000;

export interface RecordedOptions {
  readonly tree: Tree;
  readonly recorder: ClientRecorder;
  /** The session ID, or 0 for the client itself. */
  readonly session: number;
  readonly timeoutMs: number;
  /**
   * How long the client's process may be paused during a call. It is added to the recorded timeout.
   */
  readonly standsStillMs?: number;
  /** Called before an event that reports a session's expiry is recorded. */
  readonly beforeExpiry?: () => void;
}

export class RecordedTree {
  readonly session: number;
  readonly recorder: ClientRecorder;
  readonly #tree: Tree;
  readonly #timeoutMs: number;
  readonly #standsStillMs: number;
  readonly #beforeExpiry: (() => void) | undefined;
  readonly #resumes = new Set<() => void>();

  constructor(options: RecordedOptions) {
    const { tree, recorder, session, timeoutMs, standsStillMs = 0, beforeExpiry } = options;
    this.#tree = tree;
    this.#beforeExpiry = beforeExpiry;
    this.recorder = recorder;
    this.session = session;
    this.#timeoutMs = timeoutMs;
    this.#standsStillMs = standsStillMs;
  }

  create(body: Create): Promise<Seen> {
    const { path, data, nodeKind: kind, sequential } = body;
    return this.#record({ type: 'change', body }, async (terms) => {
      const made = await this.#tree.create(path, data, { ...terms, kind, sequential });
      return outcome({ type: 'created', path: made.path, stat: made.stat }, made.revision);
    });
  }

  set(body: SetData): Promise<Seen> {
    return this.#record({ type: 'change', body }, async (terms) => {
      const version = versionOf(body.version);
      const { stat, revision } = await this.#tree.set(body.path, body.data, { ...terms, version });
      return outcome({ type: 'set', stat }, revision);
    });
  }

  delete(body: Delete): Promise<Seen> {
    return this.#record({ type: 'change', body }, async (terms) => {
      const version = versionOf(body.version);
      const { revision } = await this.#tree.delete(body.path, { ...terms, version });
      return outcome({ type: 'deleted' }, revision);
    });
  }

  transact(guards: readonly Guard[], operations: readonly TreeOperation[]): Promise<Seen> {
    const body: Transact = { kind: 'transact', guards, operations };
    return this.#record({ type: 'change', body }, async (terms) => {
      const { results, revision } = await this.#tree.transact((t) => {
        for (const { path, ...conditions } of guards) t.check(path, conditions);
        for (const operation of operations) addTo(t, operation);
      }, terms);
      return outcome({ type: 'transacted', results: results.map(stepOf) }, revision);
    });
  }

  get(path: string, consistency: Consistency): Promise<Seen> {
    const query: Query = { type: 'get', path };
    return this.#record({ type: 'read', query, consistency }, async (terms) => {
      const node = await this.#tree.get(path, { ...terms, consistency });
      return { type: 'answer', answer: { type: 'node', node }, revision: undefined };
    });
  }

  list(path: string, consistency: Consistency): Promise<Seen> {
    const query: Query = { type: 'list', path, after: '', limit: PAGE, withData: true };
    return this.#record({ type: 'read', query, consistency }, async (terms) => {
      const options = { ...terms, consistency, limit: PAGE, withData: true };
      const { nodes, next, revision } = await this.#tree.list(path, options);
      const answer = { type: 'nodes', nodes, more: next !== undefined } as const;
      return { type: 'answer', answer, revision };
    });
  }

  /**
   * Runs and records a call. A RollcallError is recorded as the result; only unexpected errors
   * reject.
   */
  async #record(
    asked: Asked,
    call: (terms: { readonly timeoutMs: number }) => Promise<Seen>,
  ): Promise<Seen> {
    const timeoutMs = this.#timeoutMs;
    const waitsMs = timeoutMs + this.#standsStillMs;
    const terms = { session: this.session, seq: 0, timeoutMs: waitsMs };
    const begun = this.recorder.begin(asked, terms);
    const seen = await call({ timeoutMs }).catch((error: unknown) => failureOf(asked, error));
    begun.end(seen);
    return seen;
  }

  /**
   * Starts a watch and records its events synchronously, so that responses and events are in the
   * order that an application would see.
   */
  watch(path: string, options: Pick<WatchOptions, 'scope' | 'from'>): Disposable {
    const { scope = 'node', from = 'snapshot' } = options;
    const watch = this.#tree.watch(path, options);
    const record = this.recorder.watch({ session: this.session, path, scope, start: from });
    const resume = () => {
      // A watch from "now" that has no revision yet starts over instead of resuming.
      if (watch.revision > 0 || from === 'snapshot') record.resumed(watch.revision);
    };
    this.#resumes.add(resume);
    return watch.subscribe(
      (event) => {
        if (isExpiry(event)) this.#beforeExpiry?.();
        if (event.type === 'snapshot') record.snapshot(event);
        else if (event.type === 'stale') record.stale();
        else if (event.type === 'live') record.bookmark(event.revision);
        else record.events(batchOf(event));
      },
      (error) => {
        this.#resumes.delete(resume);
        record.end(error?.code ?? 'closed');
      },
    );
  }

  /** Records that the connection was lost, so that every watch resumes on another member. */
  left(): void {
    for (const resume of this.#resumes) resume();
  }
}

function isExpiry(event: WatchEvent): boolean {
  return event.type === 'change' && event.changes.some(({ cause }) => cause === 'expiry');
}

/**
 * Converts a watch event to a batch. The SDK exposes neither the ordinal within the revision nor
 * the ACL; the ordinals are exact only for a watch of the whole tree.
 */
export function batchOf(event: WatchEvent & { type: 'change' }): EventBatch {
  const revision = asRevision(event.revision);
  const events = event.changes.map(({ type, path, node, cause }, ordinal): TreeEvent => {
    const { stat, data, override } = node;
    const told = { type, path, revision, ordinal, stat, data, cause, aclId: 0 };
    return override === undefined ? told : { ...told, override };
  });
  return { revision, events };
}

function outcome(value: Outcome, revision: number): Seen {
  return { type: 'outcome', outcome: value, revision };
}

function failureOf(asked: Asked, error: unknown): Seen {
  if (!isRollcallError(error)) throw error;
  const { code, position = 0 } = error;
  if (asked.type === 'change' && OUTCOMES.has(code)) {
    return outcome({ type: 'refused', code: code as RefusalCode, position, detail: '' }, 0);
  }
  if (asked.type === 'read' && code === 'NO_NODE') {
    const answer = { type: 'nodes', nodes: undefined, more: false } as const;
    return { type: 'answer', answer, revision: undefined };
  }
  return { type: 'failure', code, outcome: error.outcome };
}

type Builder = Parameters<Parameters<Tree['transact']>[0]>[0];

function addTo(t: Builder, operation: TreeOperation): void {
  const { path } = operation;
  if (operation.kind === 'create') {
    const { data, nodeKind: kind, sequential } = operation;
    t.create(path, data, { kind, sequential });
  } else {
    const version = versionOf(operation.version);
    if (operation.kind === 'set') t.set(path, operation.data, { version });
    else t.delete(path, { version });
  }
}

type Step = Awaited<ReturnType<Tree['transact']>>['results'][number];

function stepOf(step: Step): Transacted['results'][number] {
  if (step.type === 'create') return { type: 'created', path: step.path, stat: step.stat };
  if (step.type === 'set') return { type: 'set', stat: step.stat };
  return { type: 'deleted' };
}

const versionOf = (version: number) => (version === ANY_VERSION ? undefined : version);

/** Reads all nodes of the tree from one member. Call it only after writes have stopped. */
export async function readAll(
  tree: Tree,
  consistency: Consistency,
): Promise<Map<string, TreeNode>> {
  const found = new Map<string, TreeNode>();
  for (let after: string | undefined = ''; after !== undefined; ) {
    const options = { recursive: true, withData: true, after, consistency, timeoutMs: 20_000 };
    const page = await tree.list('/', options);
    for (const node of page.nodes) found.set(node.path, node);
    after = page.next;
  }
  return found;
}
