/**
 * Partitions a history into independent parts whose linearizability can be checked separately. A
 * part consists of directories rather than single nodes, because a create or delete changes the
 * parent's child list. A directory that is created or deleted joins its parent's part, and
 * directories that one transaction touches share a part. Changes to the catalog or to ACLs, by the
 * leader, or by unrecorded clients are not checked here.
 */
import type { CommandBody } from '../../../../src/common/model/command.js';
import { parentPath } from '../../../../src/common/model/path.js';
import type { History, OperationRecord } from '../history.js';
import { commandKey } from '../model/model.js';
import { getOperationRevision, getReplay, type Replay } from '../model/replay.js';
import { DirectoryModel, type DirectoryStep } from './directory.js';
import {
  type CheckedStep,
  changesNothing,
  getObservedResult,
  getTouchedDirectories,
  isReapable,
  listReapablePaths,
  makesEphemerals,
  toModelAction,
  toReadStep,
} from './steps.js';

export interface Part {
  readonly directories: readonly string[];
  readonly steps: readonly DirectoryStep[];
  createModel(): DirectoryModel;
}

const CHECKED_COMMAND_KINDS: ReadonlySet<string> = new Set([
  'create',
  'set',
  'delete',
  'transact',
  'deleteTree',
]);

export function partitionHistory(history: History): readonly Part[] {
  return new HistoryPartitioner(history).parts();
}

/** Defaults for a step that no client observed, and that may not have happened at all. */
const OPTIONAL_STEP_DEFAULTS = {
  endMs: Infinity,
  isOptional: true,
  chain: 0,
  index: 0,
  observed: undefined,
} as const;
/**
 * Offset for the negative IDs of reap steps, so that they do not collide with those of session end
 * steps.
 */
const REAP_ID_OFFSET = 1_000_000_000;

class HistoryPartitioner {
  readonly #history: History;
  readonly #replay: Replay;
  /** The revision of the state before the first recorded write. */
  readonly #from: number;
  /** When the starting revision was applied. */
  readonly #fromMs: number;
  readonly #groups = new UnionFind();
  readonly #skipped = new Set<string>();
  readonly #chains = new Map<string, number>();
  readonly #seenRequestKeys = new Set<string>();
  #applied: ReadonlyMap<string, number[]> | undefined;

  constructor(history: History) {
    this.#history = history;
    this.#replay = getReplay(history);
    const changes = history.operations.filter(({ request }) => request.type === 'change');
    const applied = indexAppliedRevisions(history, this.#replay);
    const revisions = changes.flatMap((item) => getFirstAppliedRevision(item, applied) ?? []);
    this.#from = Math.min(history.truth.to + 1, ...revisions) - 1;
    const last = history.truth.entries?.findLast(({ revision }) => revision <= this.#from);
    this.#fromMs = last?.appliedMs ?? 0;
  }

  parts(): readonly Part[] {
    const checked = this.#history.operations.flatMap(
      (operation) => this.#toCheckedStep(operation) ?? [],
    );
    for (const { directories } of checked)
      for (const path of directories) this.#groups.join(directories[0]!, path);
    this.#skipUnrecordedChanges();
    for (const path of this.#groups.all()) if (!this.#isFixed(path)) this.#joinWithParent(path);
    const byGroup = new Map<string, CheckedStep[]>();
    for (const item of checked) {
      const group = this.#groups.find(item.directories[0]!);
      const steps = byGroup.get(group);
      if (steps === undefined) byGroup.set(group, [item]);
      else steps.push(item);
    }
    return [...byGroup].flatMap(([group, steps]) => this.#buildPart(group, steps) ?? []);
  }

  #buildPart(group: string, checked: readonly CheckedStep[]): Part | undefined {
    const directories = this.#groups.all().filter((path) => this.#groups.find(path) === group);
    if (directories.some((path) => this.#isSkipped(path))) return undefined;
    const directorySet = new Set(directories);
    const { versions } = this.#replay;
    const startRevision = this.#from;
    const isInside = (path: string) => directorySet.has(parentPath(path) ?? '');
    const steps = checked.map(({ step }) => step);
    return {
      directories,
      steps: [
        ...steps,
        ...this.#createSessionEndSteps(steps, directorySet),
        ...this.#createReapSteps(steps, directorySet),
      ],
      createModel: () =>
        new DirectoryModel({
          nodes: directories.flatMap((path) => versions.childrenAt(path, startRevision)),
          createCounts: new Map(
            directories.map((path) => [
              path,
              versions.at(path, startRevision)?.stat.createCount ?? 0,
            ]),
          ),
          getFixedNode: (path) => (isInside(path) ? undefined : versions.at(path, startRevision)),
        }),
    };
  }

  /**
   * Creates an optional end step for each session that owned a node in this part, because it may
   * have ended at any time.
   */
  #createSessionEndSteps(
    steps: readonly DirectoryStep[],
    directorySet: ReadonlySet<string>,
  ): DirectoryStep[] {
    const owners = new Set(steps.filter(makesEphemerals).map(({ session }) => session));
    const initialNodes = [...directorySet].flatMap((path) =>
      this.#replay.versions.childrenAt(path, this.#from),
    );
    for (const { stat } of initialNodes) if (stat.owner !== 0) owners.add(stat.owner);
    const openedMsBySession = new Map(
      this.#history.sessions.map((item) => [item.session, item.openedMs]),
    );
    return [...owners].map((session) => ({
      ...OPTIONAL_STEP_DEFAULTS,
      id: -session,
      session,
      startMs: openedMsBySession.get(session) ?? 0,
      action: { type: 'end' },
      hint: this.#replay.ended.get(session)?.revision ?? Infinity,
    }));
  }

  /**
   * Creates an optional reap step for each container or TTL node, once for every time that it may
   * have been created.
   */
  #createReapSteps(
    steps: readonly DirectoryStep[],
    directorySet: ReadonlySet<string>,
  ): DirectoryStep[] {
    const initialNodes = [...directorySet].flatMap((path) =>
      this.#replay.versions.childrenAt(path, this.#from),
    );
    const reapableNodes = initialNodes.filter(({ stat }) => isReapable(stat.kind));
    const reapCandidates = reapableNodes.map(({ path }) => ({ path, startMs: 0 }));
    for (const step of steps)
      for (const path of listReapablePaths(step))
        reapCandidates.push({ path, startMs: step.startMs });
    const reaped = this.#getReapRevisions(directorySet);
    return reapCandidates.map(({ path, startMs }, i) => ({
      ...OPTIONAL_STEP_DEFAULTS,
      id: -(REAP_ID_OFFSET + i),
      session: 0,
      startMs,
      action: { type: 'reap', path },
      hint: reaped.get(path)?.shift() ?? Infinity,
    }));
  }

  /** Returns the revisions at which each path in these directories was reaped. */
  #getReapRevisions(directorySet: ReadonlySet<string>): ReadonlyMap<string, number[]> {
    const reaped = new Map<string, number[]>();
    for (const { revision, events } of this.#history.truth.batches)
      for (const { path, cause } of events) {
        if (cause !== 'reap' || !directorySet.has(parentPath(path) ?? '')) continue;
        reaped.set(path, [...(reaped.get(path) ?? []), revision]);
      }
    return reaped;
  }

  #toCheckedStep(operation: OperationRecord): CheckedStep | undefined {
    const { request } = operation;
    const checked =
      request.type === 'read' ? toReadStep(operation) : this.#toWriteStep(operation, request.body);
    if (checked === undefined || checked.directories.includes('')) return undefined;
    // Skip an early read or rejected write, because it may have observed a state from before the
    // unrecorded setup writes.
    const isEarly = operation.startMs < this.#fromMs && changesNothing(checked.step);
    return isEarly ? undefined : checked;
  }

  #toWriteStep(operation: OperationRecord, body: CommandBody): CheckedStep | undefined {
    if (!CHECKED_COMMAND_KINDS.has(body.kind) || this.#isRepeat(operation)) return undefined;
    const observed = getObservedResult(operation);
    if (observed === 'nothing') return undefined;
    const { id, session, startMs, endMs } = operation;
    const isOptional = observed === undefined;
    const times = { startMs, endMs: isOptional ? Infinity : endMs!, isOptional };
    const action = toModelAction(body);
    const chain = this.#getChainId(operation);
    const hint = this.#getOrderHint(operation, body);
    const step = { id, session, ...times, chain, index: id, action, observed, hint };
    return { step, directories: getTouchedDirectories(action) };
  }

  /**
   * Returns the revision at which a write was probably applied: the one in its response, or else
   * the one in the ground truth.
   */
  #getOrderHint(operation: OperationRecord, body: CommandBody): number {
    const { session, seq } = operation;
    const revision = getOperationRevision(operation);
    if (revision > 0) return revision;
    this.#applied ??= indexAppliedRevisions(this.#history, this.#replay);
    const key = seq > 0 ? `${session}/${seq}` : commandKey(body);
    return this.#applied.get(key)?.shift() ?? Infinity;
  }

  /**
   * Returns the ID of the operation's ordering chain, one per session, because a session's writes
   * apply in request order.
   */
  #getChainId({ client, session, seq }: OperationRecord): number {
    if (seq === 0) return 0;
    const key = `${client}/${session}`;
    const chain = this.#chains.get(key) ?? this.#chains.size + 1;
    this.#chains.set(key, chain);
    return chain;
  }

  #isRepeat({ session, seq }: OperationRecord): boolean {
    const key = `${session}/${seq}`;
    if (seq === 0) return false;
    const isKnown = this.#seenRequestKeys.has(key);
    this.#seenRequestKeys.add(key);
    return isKnown;
  }

  /**
   * Excludes directories that were changed by unrecorded clients, operators, takeovers or
   * registrations.
   */
  #skipUnrecordedChanges(): void {
    const clientWrites = collectClientWrites(this.#history.operations);
    for (const { revision, events } of this.#history.truth.batches) {
      if (revision <= this.#from) continue;
      for (const { type, path, data, cause, stat } of events) {
        const parent = parentPath(path) ?? '';
        const isOperatorOrTakeover = cause === 'operator' || cause === 'takeover';
        const isUnrecorded = type !== 'deleted' && !isClientWrite(clientWrites, path, data);
        if (isOperatorOrTakeover || isUnrecorded || stat.incarnation > 0) this.#skipped.add(parent);
      }
    }
  }

  #isSkipped(path: string): boolean {
    return this.#skipped.has(path);
  }

  /** Returns whether a node exists throughout the history. */
  #isFixed(path: string): boolean {
    if (path === '' || path === '/') return true;
    const { versions } = this.#replay;
    if (versions.at(path, this.#from) === undefined) return false;
    for (const { node } of versions.changes(path, [this.#from, Infinity]))
      if (node === undefined) return false;
    return true;
  }

  #joinWithParent(path: string): void {
    const parent = parentPath(path)!;
    const isKnown = this.#groups.has(parent);
    this.#groups.join(path, parent);
    if (!isKnown && !this.#isFixed(parent)) this.#joinWithParent(parent);
  }
}

/**
 * Indexes the revisions of successful writes in the ground truth, both by session and sequence
 * number and by content.
 */
function indexAppliedRevisions(
  { truth }: History,
  { decided }: Replay,
): ReadonlyMap<string, number[]> {
  const applied = new Map<string, number[]>();
  for (const { session, seq, body, revision, outcome } of truth.entries ?? []) {
    if (!decided.has(revision) || outcome.type === 'refused') continue;
    // Index by content too, because some clients do not know their sequence numbers.
    const keys = seq > 0 ? [`${session}/${seq}`, commandKey(body)] : [commandKey(body)];
    for (const key of keys) applied.set(key, [...(applied.get(key) ?? []), revision]);
  }
  return applied;
}

/**
 * Returns the revision at which an operation was first applied, if any, even if its client got no
 * response.
 */
function getFirstAppliedRevision(
  operation: OperationRecord,
  applied: ReadonlyMap<string, readonly number[]>,
): number | undefined {
  const { request, session, seq } = operation;
  const revision = getOperationRevision(operation);
  if (revision > 0 || request.type !== 'change') return revision || undefined;
  return applied.get(seq > 0 ? `${session}/${seq}` : commandKey(request.body))?.[0];
}

/** Union-find structure that groups the directories which must be checked together. */
class UnionFind {
  readonly #parents = new Map<string, string>();

  has(path: string): boolean {
    return this.#parents.has(path);
  }

  all(): readonly string[] {
    return [...this.#parents.keys()];
  }

  find(path: string): string {
    const parent = this.#parents.get(path);
    if (parent === undefined) this.#parents.set(path, path);
    return parent === undefined || parent === path ? path : this.find(parent);
  }

  join(a: string, b: string): void {
    this.#parents.set(this.find(a), this.find(b));
  }
}

/** Returns every path and data pair that recorded clients may have written. */
function collectClientWrites(operations: readonly OperationRecord[]): ReadonlySet<string> {
  const clientWrites = new Set<string>();
  for (const { request } of operations) {
    if (request.type !== 'change') continue;
    const { body } = request;
    const written = body.kind === 'transact' ? body.operations : [body];
    for (const item of written)
      if (item.kind === 'create' || item.kind === 'set')
        clientWrites.add(`${item.path}=${toLatin1(item.data)}`);
  }
  return clientWrites;
}

/**
 * Returns whether a recorded client wrote this path and data, allowing for the ten-digit suffix of
 * a sequential node.
 */
function isClientWrite(clientWrites: ReadonlySet<string>, path: string, data: Uint8Array): boolean {
  const text = toLatin1(data);
  return clientWrites.has(`${path}=${text}`) || clientWrites.has(`${path.slice(0, -10)}=${text}`);
}

function toLatin1(data: Uint8Array): string {
  return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('latin1');
}
