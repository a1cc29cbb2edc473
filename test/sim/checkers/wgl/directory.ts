/**
 * Model of a set of directories (parent nodes and their children) for the linearizability search,
 * with in-place updates and undo. It tracks only what can be checked without trusting revisions:
 * names, data, versions, owners, and each directory's create count.
 */

import type { Create, Guard, SetData, TransactOperation } from '../../../../src/model/command.js';
import type { NodeKind, TreeNode } from '../../../../src/model/node.js';
import type { Outcome } from '../../../../src/model/outcome.js';
import { isWithin, parentPath } from '../../../../src/model/path.js';
import type { Query, QueryResult } from '../../../../src/server/query.js';
import { type SearchState, type Step, scatter } from './search.js';

export interface Entry {
  readonly data: string;
  readonly version: number;
  readonly owner: number;
  readonly kind: NodeKind;
}

export type Act =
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
  readonly act: Act;
  readonly session: number;
  /** The result or error code that the client observed, or undefined if it got no response. */
  readonly seen: Outcome | QueryResult | string | undefined;
}

type Undo = () => void;

export interface Beginning {
  /** The initial children of the modeled directories. */
  readonly nodes: readonly TreeNode[];
  /** The number of children ever created under each directory. */
  readonly creates: ReadonlyMap<string, number>;
  /** Looks up a node outside the modeled directories. Such nodes do not change. */
  readonly fixed: (path: string) => TreeNode | undefined;
}

export class Directories implements SearchState<DirectoryStep> {
  high = 0;
  low = 0;
  readonly #entries = new Map<string, Entry>();
  readonly #children = new Map<string, Set<string>>();
  readonly #creates: Map<string, number>;
  readonly #elsewhere: Beginning['fixed'];
  #undo: Undo[] = [];

  constructor({ nodes, creates, fixed }: Beginning) {
    this.#elsewhere = fixed;
    this.#creates = new Map(creates);
    for (const { path, data, stat } of nodes) {
      const { version, owner, kind } = stat;
      this.#put(path, { data: latin(data), version, owner, kind });
    }
  }

  apply(step: DirectoryStep): Undo | undefined {
    this.#undo = [];
    const isFitting = this.#act(step);
    const undo = this.#undo;
    this.#undo = [];
    const takeBack = () => {
      for (let i = undo.length - 1; i >= 0; i--) undo[i]!();
    };
    if (isFitting) return takeBack;
    takeBack();
    return undefined;
  }

  #act(step: DirectoryStep): boolean {
    const { act, seen, session } = step;
    if (act.type === 'end') this.#end(session);
    if (act.type === 'reap') return this.#reap(act.path);
    if (act.type === 'change') return this.#change(act, step);
    if (act.type === 'clear') return this.#clear(act.path, seen as Outcome | string | undefined);
    return act.type === 'end' || this.#isAnswer(act.query, seen as QueryResult);
  }

  #end(session: number): void {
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
  #clear(path: string, seen: Outcome | string | undefined): boolean {
    const wanted = refusalOf(seen);
    if (!this.#entries.has(path)) return seen === undefined || wanted === 'NO_NODE';
    const paths = [...this.#entries.keys()].filter((one) => isWithin(one, path));
    const isAll =
      typeof seen !== 'object' || seen.type !== 'removed' || seen.nodes === paths.length;
    if (wanted !== undefined || !isAll) return false;
    for (const one of paths) this.#put(one, undefined);
    return true;
  }

  #change({ operations, guards }: Act & { type: 'change' }, step: DirectoryStep): boolean {
    const wanted = refusalOf(step.seen);
    // The model has no revisions, so it cannot evaluate the revision conditions of a guard.
    const isHeld = guards.every((guard) => this.#holds(guard));
    if (!isHeld) return wanted === undefined ? step.seen === undefined : wanted === 'GUARD_FAILED';
    if (wanted === 'GUARD_FAILED') return guards.some(hasRevision);
    const results = resultsOf(step.seen);
    const begun = this.#undo.length;
    for (const [i, operation] of operations.entries()) {
      const code = this.#operate(operation, { session: step.session, seen: results?.[i] });
      if (code === undefined) continue;
      for (; this.#undo.length > begun; ) this.#undo.pop()!();
      return code === 'differs' ? false : step.seen === undefined || code === wanted;
    }
    return wanted === undefined;
  }

  /**
   * Applies one operation. Returns its error code, `differs` if it contradicts the observed result,
   * or undefined on success.
   */
  #operate(
    operation: TransactOperation,
    of: { readonly session: number; readonly seen: Outcome | undefined },
  ): string | undefined {
    if (operation.kind === 'create') return this.#create(operation, of);
    const entry = this.#entries.get(operation.path);
    if (entry === undefined) return 'NO_NODE';
    if (operation.version !== -1 && operation.version !== entry.version) return 'BAD_VERSION';
    if (operation.kind === 'check') return undefined;
    return operation.kind === 'set'
      ? this.#set(operation, entry, of.seen)
      : this.#delete(operation.path);
  }

  #create(
    body: Create,
    { session, seen }: { readonly session: number; readonly seen: Outcome | undefined },
  ): string | undefined {
    const parent = parentPath(body.path) ?? '/';
    const above = this.#entries.get(parent) ?? this.#fixed(parent);
    if (above === undefined) return 'NO_PARENT';
    const count = this.#creates.get(parent) ?? 0;
    const path = body.sequential ? `${body.path}${`${count}`.padStart(10, '0')}` : body.path;
    if (this.#entries.has(path)) return 'NODE_EXISTS';
    if (above.kind === 'ephemeral') return 'NO_CHILDREN_FOR_EPHEMERALS';
    if (seen?.type === 'created' && seen.path !== path) return 'differs';
    const kind = body.nodeKind;
    const owner = kind === 'ephemeral' ? session : 0;
    this.#put(path, { data: latin(body.data), version: 0, owner, kind });
    this.#count(parent, count + 1);
    if (this.#creates.has(path)) this.#count(path, 0);
    return undefined;
  }

  #set({ path, data }: SetData, entry: Entry, seen: Outcome | undefined): string | undefined {
    const version = entry.version + 1;
    if (seen?.type === 'set' && seen.stat.version !== version) return 'differs';
    this.#put(path, { ...entry, data: latin(data), version });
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
    if (data !== undefined && latin(data) !== entry?.data) return false;
    return entry !== undefined || !hasRevision(guard);
  }

  #isAnswer(query: Query, seen: QueryResult): boolean {
    if (query.type === 'get' && seen.type === 'node')
      return this.#isEntry(query.path, seen.node, true);
    if (query.type !== 'list' || seen.type !== 'nodes') return true;
    const top = this.#entries.get(query.path) ?? this.#fixed(query.path);
    if (seen.nodes === undefined || top === undefined) return seen.nodes === top;
    const children = this.#children.get(query.path) ?? new Set();
    if (children.size !== seen.nodes.length) return false;
    return seen.nodes.every((node) => this.#isEntry(node.path, node, query.withData));
  }

  #isEntry(path: string, seen: TreeNode | undefined, withData: boolean): boolean {
    const entry = this.#entries.get(path);
    if (entry === undefined || seen === undefined) return entry === seen;
    if (entry.version !== seen.stat.version || entry.owner !== seen.stat.owner) return false;
    return !withData || entry.data === latin(seen.data);
  }

  #fixed(path: string): Entry | undefined {
    const node = this.#elsewhere(path);
    return node && { data: '', version: 0, owner: 0, kind: node.stat.kind };
  }

  #put(path: string, entry: Entry | undefined): void {
    const before = this.#entries.get(path);
    this.#undo.push(() => this.#replace(path, before));
    this.#replace(path, entry);
  }

  #replace(path: string, entry: Entry | undefined): void {
    const before = this.#entries.get(path);
    if (before !== undefined) this.#toggle(factOf(path, before));
    const siblings = this.#siblings(path);
    if (entry === undefined) {
      this.#entries.delete(path);
      siblings.delete(path);
      return;
    }
    this.#entries.set(path, entry);
    siblings.add(path);
    this.#toggle(factOf(path, entry));
  }

  #siblings(path: string): Set<string> {
    const parent = parentPath(path) ?? '';
    const siblings = this.#children.get(parent) ?? new Set();
    this.#children.set(parent, siblings);
    return siblings;
  }

  #count(path: string, creates: number): void {
    const before = this.#creates.get(path) ?? 0;
    const change = (from: number, to: number) => {
      this.#toggle(`${path}#${from}`);
      this.#toggle(`${path}#${to}`);
      this.#creates.set(path, to);
    };
    this.#undo.push(() => change(creates, before));
    change(before, creates);
  }

  #toggle(fact: string): void {
    let high = 0x811c9dc5;
    let low = 0x01000193;
    for (let i = 0; i < fact.length; i++) {
      const code = fact.charCodeAt(i);
      high = Math.imul(high ^ code, 0x01000193);
      low = Math.imul(low + code, 0x85ebca6b);
    }
    this.high ^= scatter(high);
    this.low ^= scatter(low);
  }
}

function factOf(path: string, { data, version, owner, kind }: Entry): string {
  return `${path}=${version}/${owner}/${kind}/${data}`;
}

/** Decodes bytes as Latin-1, which maps every byte sequence to a distinct string. */
function latin(data: Uint8Array): string {
  return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('latin1');
}

function hasRevision({ createRevision, modifyRevision, childrenRevision }: Guard): boolean {
  return (createRevision ?? modifyRevision ?? childrenRevision) !== undefined;
}

/** Returns the error code of an observed result, or undefined if it was not rejected. */
export function refusalOf(seen: DirectoryStep['seen']): string | undefined {
  if (typeof seen === 'string') return seen;
  return seen?.type === 'refused' ? seen.code : undefined;
}

function resultsOf(seen: DirectoryStep['seen']): readonly Outcome[] | undefined {
  if (seen === undefined || typeof seen === 'string') return undefined;
  return seen.type === 'transacted' ? seen.results : [seen as Outcome];
}
