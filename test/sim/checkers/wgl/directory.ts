/**
 * Model of a set of directories (parent nodes and their children) for the linearizability search,
 * with in-place updates and undo. It tracks only what can be checked without trusting revisions:
 * names, data, versions, owners, and each directory's create count.
 */

import type {
  Create,
  Guard,
  SetData,
  TransactOperation,
} from '../../../../src/common/model/command.js';
import type { Outcome } from '../../../../src/common/model/command-outcome.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { isWithin, parentPath } from '../../../../src/common/model/path.js';
import type { Query, QueryResult } from '../../../../src/server/member/read-query-types.js';
import { mixHash, type SearchState, type Step } from './search.js';

export interface Entry {
  readonly data: string;
  readonly version: number;
  readonly owner: number;
  readonly kind: TreeNode['stat']['kind'];
}

export type ModelAction =
  | {
      readonly type: 'change';
      readonly operations: readonly TransactOperation[];
      readonly guards: readonly Guard[];
    }
  | { readonly type: 'clear'; readonly path: string }
  /** The leader reaps a container or TTL node. */
  | { readonly type: 'reap'; readonly path: string }
  | { readonly type: 'read'; readonly query: Query }
  /** A session ends, and its ephemeral nodes are deleted. */
  | { readonly type: 'end' };

export interface DirectoryStep extends Step {
  readonly action: ModelAction;
  readonly session: number;
  /** The result or error code that the client observed, or undefined if it got no response. */
  readonly observed: Outcome | QueryResult | string | undefined;
}

type Undo = () => void;

export interface InitialState {
  /** The initial children of the modeled directories. */
  readonly nodes: readonly TreeNode[];
  /** The number of children ever created under each directory. */
  readonly createCounts: ReadonlyMap<string, number>;
  /** Looks up a node outside the modeled directories. Such nodes do not change. */
  readonly getFixedNode: (path: string) => TreeNode | undefined;
}

export class DirectoryModel implements SearchState<DirectoryStep> {
  high = 0;
  low = 0;
  readonly #entries = new Map<string, Entry>();
  readonly #children = new Map<string, Set<string>>();
  readonly #createCounts: Map<string, number>;
  readonly #getOutsideNode: InitialState['getFixedNode'];
  #undo: Undo[] = [];

  constructor({ nodes, createCounts, getFixedNode }: InitialState) {
    this.#getOutsideNode = getFixedNode;
    this.#createCounts = new Map(createCounts);
    for (const { path, data, stat } of nodes) {
      const { version, owner, kind } = stat;
      this.#put(path, { data: toLatin1(data), version, owner, kind });
    }
  }

  apply(step: DirectoryStep): Undo | undefined {
    this.#undo = [];
    const isConsistent = this.#applyAction(step);
    const undo = this.#undo;
    this.#undo = [];
    const rollBack = () => {
      for (let i = undo.length - 1; i >= 0; i--) undo[i]!();
    };
    if (isConsistent) return rollBack;
    rollBack();
    return undefined;
  }

  #applyAction(step: DirectoryStep): boolean {
    const { action, observed, session } = step;
    if (action.type === 'end') this.#endSession(session);
    if (action.type === 'reap') return this.#reap(action.path);
    if (action.type === 'change') return this.#change(action, step);
    if (action.type === 'clear')
      return this.#clear(action.path, observed as Outcome | string | undefined);
    return action.type === 'end' || this.#matchesRead(action.query, observed as QueryResult);
  }

  #endSession(session: number): void {
    for (const [path, { owner }] of [...this.#entries])
      if (owner === session) this.#put(path, undefined);
  }

  #reap(path: string): boolean {
    const kind = this.#entries.get(path)?.kind;
    if (kind !== 'container' && kind !== 'ttl') return false;
    return this.#delete(path) === undefined;
  }

  /**
   * Deletes a node and its subtree. Returns whether that is consistent with the observed result.
   */
  #clear(path: string, observed: Outcome | string | undefined): boolean {
    const observedErrorCode = getRejectionCode(observed);
    if (!this.#entries.has(path)) return observed === undefined || observedErrorCode === 'NO_NODE';
    const paths = [...this.#entries.keys()].filter((descendant) => isWithin(descendant, path));
    const isCountCorrect =
      typeof observed !== 'object' ||
      observed.type !== 'removed' ||
      observed.nodes === paths.length;
    if (observedErrorCode !== undefined || !isCountCorrect) return false;
    for (const descendant of paths) this.#put(descendant, undefined);
    return true;
  }

  #change({ operations, guards }: ModelAction & { type: 'change' }, step: DirectoryStep): boolean {
    const observedErrorCode = getRejectionCode(step.observed);
    // The model has no revisions, so it cannot evaluate the revision conditions of a guard.
    const guardsHold = guards.every((guard) => this.#holds(guard));
    if (!guardsHold)
      return observedErrorCode === undefined
        ? step.observed === undefined
        : observedErrorCode === 'GUARD_FAILED';
    if (observedErrorCode === 'GUARD_FAILED') return guards.some(hasRevision);
    const results = getOperationResults(step.observed);
    const undoMark = this.#undo.length;
    for (const [i, operation] of operations.entries()) {
      const code = this.#applyOperation(operation, {
        session: step.session,
        observed: results?.[i],
      });
      if (code === undefined) continue;
      for (; this.#undo.length > undoMark;) this.#undo.pop()!();
      return code === 'differs' ? false : step.observed === undefined || code === observedErrorCode;
    }
    return observedErrorCode === undefined;
  }

  /**
   * Applies one operation. Returns its error code, `differs` if it contradicts the observed result,
   * or undefined on success.
   */
  #applyOperation(
    operation: TransactOperation,
    context: { readonly session: number; readonly observed: Outcome | undefined },
  ): string | undefined {
    if (operation.kind === 'create') return this.#create(operation, context);
    if (operation.kind === 'setKey') throw new Error('the model has no key locks');
    const entry = this.#entries.get(operation.path);
    if (entry === undefined) return 'NO_NODE';
    if (operation.version !== -1 && operation.version !== entry.version) return 'BAD_VERSION';
    if (operation.kind === 'check') return undefined;
    return operation.kind === 'set'
      ? this.#set(operation, entry, context.observed)
      : this.#delete(operation.path);
  }

  #create(
    body: Create,
    { session, observed }: { readonly session: number; readonly observed: Outcome | undefined },
  ): string | undefined {
    const parent = parentPath(body.path) ?? '/';
    const parentEntry = this.#entries.get(parent) ?? this.#getFixedEntry(parent);
    if (parentEntry === undefined) return 'NO_PARENT';
    const count = this.#createCounts.get(parent) ?? 0;
    const path = body.sequential ? `${body.path}${`${count}`.padStart(10, '0')}` : body.path;
    if (this.#entries.has(path)) return 'NODE_EXISTS';
    if (parentEntry.kind === 'ephemeral') return 'NO_CHILDREN_FOR_EPHEMERALS';
    if (observed?.type === 'created' && observed.path !== path) return 'differs';
    const kind = body.nodeKind;
    const owner = kind === 'ephemeral' ? session : 0;
    this.#put(path, { data: toLatin1(body.data), version: 0, owner, kind });
    this.#setCreateCount(parent, count + 1);
    if (this.#createCounts.has(path)) this.#setCreateCount(path, 0);
    return undefined;
  }

  #set({ path, data }: SetData, entry: Entry, observed: Outcome | undefined): string | undefined {
    const version = entry.version + 1;
    if (observed?.type === 'set' && observed.stat.version !== version) return 'differs';
    this.#put(path, { ...entry, data: toLatin1(data), version });
    return undefined;
  }

  #delete(path: string): string | undefined {
    if ((this.#children.get(path)?.size ?? 0) > 0) return 'NOT_EMPTY';
    this.#put(path, undefined);
    return undefined;
  }

  #holds(guard: Guard): boolean {
    const entry = this.#entries.get(guard.path);
    const { exists, version, data, owner } = guard;
    if (exists !== undefined && exists !== (entry !== undefined)) return false;
    if (version !== undefined && version !== entry?.version) return false;
    if (owner !== undefined && owner !== entry?.owner) return false;
    if (data !== undefined && toLatin1(data) !== entry?.data) return false;
    return entry !== undefined || !hasRevision(guard);
  }

  #matchesRead(query: Query, observed: QueryResult): boolean {
    if (query.type === 'get' && observed.type === 'node')
      return this.#matchesEntry(query.path, observed.node, true);
    if (query.type !== 'list' || observed.type !== 'nodes') return true;
    const directory = this.#entries.get(query.path) ?? this.#getFixedEntry(query.path);
    if (observed.nodes === undefined || directory === undefined)
      return observed.nodes === directory;
    const children = this.#children.get(query.path) ?? new Set();
    if (children.size !== observed.nodes.length) return false;
    return observed.nodes.every((node) => this.#matchesEntry(node.path, node, query.withData));
  }

  #matchesEntry(path: string, observed: TreeNode | undefined, withData: boolean): boolean {
    const entry = this.#entries.get(path);
    if (entry === undefined || observed === undefined) return entry === observed;
    if (entry.version !== observed.stat.version || entry.owner !== observed.stat.owner)
      return false;
    return !withData || entry.data === toLatin1(observed.data);
  }

  #getFixedEntry(path: string): Entry | undefined {
    const node = this.#getOutsideNode(path);
    return node && { data: '', version: 0, owner: 0, kind: node.stat.kind };
  }

  #put(path: string, entry: Entry | undefined): void {
    const before = this.#entries.get(path);
    this.#undo.push(() => this.#replace(path, before));
    this.#replace(path, entry);
  }

  #replace(path: string, entry: Entry | undefined): void {
    const before = this.#entries.get(path);
    if (before !== undefined) this.#toggleHash(toHashInput(path, before));
    const siblings = this.#siblings(path);
    if (entry === undefined) {
      this.#entries.delete(path);
      siblings.delete(path);
      return;
    }
    this.#entries.set(path, entry);
    siblings.add(path);
    this.#toggleHash(toHashInput(path, entry));
  }

  #siblings(path: string): Set<string> {
    const parent = parentPath(path) ?? '';
    const siblings = this.#children.get(parent) ?? new Set();
    this.#children.set(parent, siblings);
    return siblings;
  }

  #setCreateCount(path: string, newCount: number): void {
    const before = this.#createCounts.get(path) ?? 0;
    const change = (from: number, to: number) => {
      this.#toggleHash(`${path}#${from}`);
      this.#toggleHash(`${path}#${to}`);
      this.#createCounts.set(path, to);
    };
    this.#undo.push(() => change(newCount, before));
    change(before, newCount);
  }

  #toggleHash(hashInput: string): void {
    let high = 0x811c9dc5;
    let low = 0x01000193;
    for (let i = 0; i < hashInput.length; i++) {
      const code = hashInput.charCodeAt(i);
      high = Math.imul(high ^ code, 0x01000193);
      low = Math.imul(low + code, 0x85ebca6b);
    }
    this.high ^= mixHash(high);
    this.low ^= mixHash(low);
  }
}

function toHashInput(path: string, { data, version, owner, kind }: Entry): string {
  return `${path}=${version}/${owner}/${kind}/${data}`;
}

/** Decodes bytes as Latin-1, which maps every byte sequence to a distinct string. */
function toLatin1(data: Uint8Array): string {
  return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('latin1');
}

function hasRevision({ createRevision, modifyRevision, childrenRevision }: Guard): boolean {
  return (createRevision ?? modifyRevision ?? childrenRevision) !== undefined;
}

/** Returns the error code of an observed result, or undefined if it was not rejected. */
export function getRejectionCode(observed: DirectoryStep['observed']): string | undefined {
  if (typeof observed === 'string') return observed;
  return observed?.type === 'refused' ? observed.code : undefined;
}

function getOperationResults(observed: DirectoryStep['observed']): readonly Outcome[] | undefined {
  if (observed === undefined || typeof observed === 'string') return undefined;
  return observed.type === 'transacted' ? observed.results : [observed as Outcome];
}
