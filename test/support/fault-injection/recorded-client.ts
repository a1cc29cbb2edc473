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
} from '../../../src/client/index.js';
import type {
  Create,
  Delete,
  Guard,
  SetData,
  Transact,
  TreeOperation,
} from '../../../src/common/model/command.js';
import { ANY_VERSION } from '../../../src/common/model/command.js';
import type { Outcome, TransactionOutcome } from '../../../src/common/model/command-outcome.js';
import type { ErrorCode, RejectionCode } from '../../../src/common/model/errors.js';
import type { EventBatch, TreeEvent } from '../../../src/common/model/event.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type { TreeNode } from '../../../src/common/model/node.js';
import type { Query } from '../../../src/server/member/read-query-types.js';
import type { RecordedRequest, RecordedResult } from '../../sim/checkers/history.js';
import type { ClientRecorder } from '../../sim/checkers/recorder.js';

/**
 * Error codes that are decided when a write is applied, and so reveal a state of the tree to the
 * client.
 */
const DETERMINISTIC_REJECTIONS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
]);
const PAGE_SIZE = 1_000;

export interface RecordedOptions {
  readonly tree: Tree;
  readonly recorder: ClientRecorder;
  /** The session ID, or 0 for the client itself. */
  readonly session: number;
  readonly timeoutMs: number;
  /**
   * How long the client's process may be paused during a call. It is added to the recorded timeout.
   */
  readonly pauseMs?: number;
  /** Called before an event that reports a session's expiry is recorded. */
  readonly beforeExpiry?: () => void;
}

export class RecordedTree {
  readonly session: number;
  readonly recorder: ClientRecorder;
  readonly #tree: Tree;
  readonly #timeoutMs: number;
  readonly #pauseMs: number;
  readonly #beforeExpiry: (() => void) | undefined;
  readonly #resumes = new Set<() => void>();

  constructor(options: RecordedOptions) {
    const { tree, recorder, session, timeoutMs, pauseMs = 0, beforeExpiry } = options;
    this.#tree = tree;
    this.#beforeExpiry = beforeExpiry;
    this.recorder = recorder;
    this.session = session;
    this.#timeoutMs = timeoutMs;
    this.#pauseMs = pauseMs;
  }

  create(body: Create): Promise<RecordedResult> {
    const { path, data, nodeKind: kind, sequential } = body;
    return this.#record({ type: 'change', body }, async (callOptions) => {
      const created = await this.#tree.create(path, data, { ...callOptions, kind, sequential });
      return toRecordedOutcome(
        { type: 'created', path: created.path, stat: created.stat },
        created.revision,
      );
    });
  }

  set(body: SetData): Promise<RecordedResult> {
    return this.#record({ type: 'change', body }, async (callOptions) => {
      const version = toVersionOption(body.version);
      const { stat, revision } = await this.#tree.set(body.path, body.data, {
        ...callOptions,
        version,
      });
      return toRecordedOutcome({ type: 'set', stat }, revision);
    });
  }

  delete(body: Delete): Promise<RecordedResult> {
    return this.#record({ type: 'change', body }, async (callOptions) => {
      const version = toVersionOption(body.version);
      const { revision } = await this.#tree.delete(body.path, { ...callOptions, version });
      return toRecordedOutcome({ type: 'deleted' }, revision);
    });
  }

  transact(
    guards: readonly Guard[],
    operations: readonly TreeOperation[],
  ): Promise<RecordedResult> {
    const body: Transact = { kind: 'transact', guards, operations };
    return this.#record({ type: 'change', body }, async (callOptions) => {
      const { results, revision } = await this.#tree.transact((t) => {
        for (const { path, ...conditions } of guards) t.check(path, conditions);
        for (const operation of operations) addOperation(t, operation);
      }, callOptions);
      return toRecordedOutcome(
        { type: 'transacted', results: results.map(toTransactResult) },
        revision,
      );
    });
  }

  get(path: string, consistency: Consistency): Promise<RecordedResult> {
    const query: Query = { type: 'get', path };
    return this.#record({ type: 'read', query, consistency }, async (callOptions) => {
      const node = await this.#tree.get(path, { ...callOptions, consistency });
      return { type: 'queryResult', result: { type: 'node', node }, revision: undefined };
    });
  }

  list(path: string, consistency: Consistency): Promise<RecordedResult> {
    const query: Query = { type: 'list', path, after: '', limit: PAGE_SIZE, withData: true };
    return this.#record({ type: 'read', query, consistency }, async (callOptions) => {
      const options = { ...callOptions, consistency, limit: PAGE_SIZE, withData: true };
      const { nodes, next, revision } = await this.#tree.list(path, options);
      const result = { type: 'nodes', nodes, more: next !== undefined } as const;
      return { type: 'queryResult', result, revision };
    });
  }

  /**
   * Runs and records a call. A RollcallError is recorded as the result; only unexpected errors
   * reject.
   */
  async #record(
    request: RecordedRequest,
    call: (callOptions: { readonly timeoutMs: number }) => Promise<RecordedResult>,
  ): Promise<RecordedResult> {
    const timeoutMs = this.#timeoutMs;
    const maxWaitMs = timeoutMs + this.#pauseMs;
    const callInfo = { session: this.session, seq: 0, timeoutMs: maxWaitMs };
    const pendingCall = this.recorder.begin(request, callInfo);
    const result = await call({ timeoutMs }).catch((error: unknown) =>
      toRecordedFailure(request, error),
    );
    pendingCall.end(result);
    return result;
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
        else record.events(toEventBatch(event));
      },
      (error) => {
        this.#resumes.delete(resume);
        record.end(error?.code ?? 'closed');
      },
    );
  }

  /** Records that the connection was lost, so that every watch resumes on another member. */
  recordReconnect(): void {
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
export function toEventBatch(event: WatchEvent & { type: 'change' }): EventBatch {
  const revision = asRevision(event.revision);
  const events = event.changes.map(({ type, path, node, cause }, ordinal): TreeEvent => {
    const { stat, data, override } = node;
    const treeEvent = { type, path, revision, ordinal, stat, data, cause, aclId: 0 };
    return override === undefined ? treeEvent : { ...treeEvent, override };
  });
  return { revision, events };
}

function toRecordedOutcome(value: Outcome, revision: number): RecordedResult {
  return { type: 'outcome', outcome: value, revision };
}

function toRecordedFailure(request: RecordedRequest, error: unknown): RecordedResult {
  if (!isRollcallError(error)) throw error;
  const { code, position = 0 } = error;
  if (request.type === 'change' && DETERMINISTIC_REJECTIONS.has(code)) {
    return toRecordedOutcome(
      { type: 'refused', code: code as RejectionCode, position, detail: '' },
      0,
    );
  }
  if (request.type === 'read' && code === 'NO_NODE') {
    const result = { type: 'nodes', nodes: undefined, more: false } as const;
    return { type: 'queryResult', result, revision: undefined };
  }
  return { type: 'failure', code, outcome: error.outcome };
}

type TransactionBuilder = Parameters<Parameters<Tree['transact']>[0]>[0];

function addOperation(t: TransactionBuilder, operation: TreeOperation): void {
  const { path } = operation;
  if (operation.kind === 'create') {
    const { data, nodeKind: kind, sequential } = operation;
    t.create(path, data, { kind, sequential });
  } else {
    const version = toVersionOption(operation.version);
    if (operation.kind === 'set') t.set(path, operation.data, { version });
    else t.delete(path, { version });
  }
}

type Step = Awaited<ReturnType<Tree['transact']>>['results'][number];

function toTransactResult(step: Step): TransactionOutcome['results'][number] {
  if (step.type === 'create') return { type: 'created', path: step.path, stat: step.stat };
  if (step.type === 'set') return { type: 'set', stat: step.stat };
  return { type: 'deleted' };
}

const toVersionOption = (version: number) => (version === ANY_VERSION ? undefined : version);

/** Reads all nodes of the tree from one member. Call it only after writes have stopped. */
export async function readAllNodes(
  tree: Tree,
  consistency: Consistency,
): Promise<Map<string, TreeNode>> {
  const nodesByPath = new Map<string, TreeNode>();
  for (let after: string | undefined = ''; after !== undefined;) {
    const options = { recursive: true, withData: true, after, consistency, timeoutMs: 20_000 };
    const page = await tree.list('/', options);
    for (const node of page.nodes) nodesByPath.set(node.path, node);
    after = page.next;
  }
  return nodesByPath;
}
