/**
 * Apply context of the reference model: buffers the changes of one log entry until `commit()`. The
 * model shares only types and path helpers with the production state machine that it checks, and
 * none of its decision logic.
 */

import { isInstancePath } from '../../../../src/common/codec/instance.js';
import type { Outcome, RejectedOutcome } from '../../../../src/common/model/command-outcome.js';
import type { Cause, EventType, TreeEvent } from '../../../../src/common/model/event.js';
import { asRevision, asSessionId } from '../../../../src/common/model/id-types.js';
import type {
  NodeStat,
  Override,
  QuotaLimits,
  TreeNode,
} from '../../../../src/common/model/node.js';
import { isWithin, parentPath } from '../../../../src/common/model/path.js';
import type { Versions } from './versions.js';

export interface ModelSession {
  readonly secret: string;
  readonly timeoutMs: number;
  readonly graceMs: number;
  epoch: number;
  isDetached: boolean;
  lastSeq: number;
  lastRevision: number;
  readonly results: Map<number, { readonly outcome: Outcome; readonly body: string }>;
  /** True for a placeholder session, which has no client and only owns listed suspects. */
  readonly isPlaceholder?: true;
}

export interface ModelSuspect {
  readonly path: string;
  readonly source: 'session' | 'probe';
  /** Revision at which the instance timed out. */
  readonly revision: number;
  readonly data: Uint8Array;
}

export interface ModelState {
  readonly versions: Pick<Versions, 'get' | 'put' | 'live'>;
  /**
   * Undefined in black-box runs, where sessions are not visible and every caller is assumed to have
   * one.
   */
  readonly sessions: Map<number, ModelSession> | undefined;
  /** Paths of ephemeral nodes, by owner. */
  readonly ephemerals: Map<number, Set<string>>;
  readonly overrides: Map<string, Override>;
  readonly quotas: Map<string, QuotaLimits>;
  /** Suspects by path. The map is copied on write, never mutated. */
  suspects: ReadonlyMap<string, ModelSuspect>;
  /** The registrations with a check that has timed out, as path and incarnation. */
  readonly timedOutChecks: Set<string>;
  /** True once any ACL is restrictive. From then on the model trusts observed DENIED outcomes. */
  isClosed: boolean;
}

export interface EntryInfo {
  readonly revision: number;
  readonly term: number;
  readonly time: number;
  /** ID of the session that sent the command, or 0 if there is none. */
  readonly session: number;
}

type NewNode = Pick<NodeStat, 'kind' | 'ttlMs'> & {
  readonly owner: number;
  readonly incarnation?: number;
  readonly cause?: Cause;
};

export class ModelApplyContext {
  readonly state: ModelState;
  readonly at: EntryInfo;
  readonly #changed = new Map<string, TreeNode | undefined>();
  readonly #events: TreeEvent[] = [];
  #createCount = 0;
  #suspects: ModelState['suspects'];

  constructor(state: ModelState, at: EntryInfo) {
    this.state = state;
    this.at = at;
    this.#suspects = state.suspects;
  }

  get suspects(): ModelState['suspects'] {
    return this.#suspects;
  }

  setSuspect(suspect: ModelSuspect): void {
    this.#suspects = new Map(this.#suspects).set(suspect.path, suspect);
  }

  removeSuspect(path: string): void {
    if (this.#suspects.has(path))
      this.#suspects = new Map([...this.#suspects].filter(([other]) => other !== path));
  }

  get events(): readonly TreeEvent[] {
    return this.#events;
  }

  get(path: string): TreeNode | undefined {
    return this.#changed.has(path) ? this.#changed.get(path) : this.state.versions.get(path);
  }

  /** Creates a node. The parent must exist. */
  create(path: string, data: Uint8Array, options: NewNode): NodeStat {
    const revision = asRevision(this.at.revision);
    const { time } = this.at;
    const parent = this.get(parentPath(path)!)!;
    const stat: NodeStat = {
      createRevision: revision,
      modifyRevision: revision,
      childrenRevision: revision,
      createTime: time,
      modifyTime: time,
      version: 0,
      createCount: 0,
      aclVersion: 0,
      owner: asSessionId(options.owner),
      dataLength: data.length,
      childCount: 0,
      kind: options.kind,
      ttlMs: options.ttlMs,
      ordinal: this.#createCount++,
      sequence: parent.stat.createCount,
      incarnation: asRevision(options.incarnation ?? 0),
    };
    this.#updateParentStat(parent, 1);
    return this.#writeAndEmit('created', { path, data, stat }, options.cause ?? 'client');
  }

  set(node: TreeNode, data: Uint8Array, cause: Cause = 'client'): NodeStat {
    return this.#writeAndEmit('changed', this.#nextVersion(node, data, {}), cause);
  }

  /** Transfers a node to a placeholder session, as a listed suspect. */
  transferToPlaceholder(node: TreeNode, data: Uint8Array, owner: number): void {
    this.touchParent(node);
    this.#writeAndEmit(
      'changed',
      this.#nextVersion(node, data, { owner: asSessionId(owner) }),
      'loss',
    );
  }

  takeOver(node: TreeNode, data: Uint8Array, owner: number): NodeStat {
    const isReclaimed = this.#suspects.get(node.path)?.source === 'session';
    if (isReclaimed) this.touchParent(node, 1);
    const kind = owner === 0 ? 'persistent' : 'ephemeral';
    const claim = { kind, owner: asSessionId(owner), incarnation: asRevision(this.at.revision) };
    const updated = this.#nextVersion(node, data, claim as Partial<NodeStat>);
    return this.#writeAndEmit('changed', updated, isReclaimed ? 'reclaim' : 'takeover');
  }

  /** Increments the ACL version. Leaves the data unchanged, and emits an event only for an instance. */
  setAcl(node: TreeNode): NodeStat {
    const stat = { ...node.stat, aclVersion: node.stat.aclVersion + 1 };
    this.#changed.set(node.path, { ...node, stat });
    if (isInstancePath(node.path)) {
      this.touchParent(node);
      this.emitHealthEvent({ ...node, stat });
    }
    return stat;
  }

  raise(node: TreeNode, to: Pick<NodeStat, 'version' | 'createCount'>): NodeStat {
    const createCount = Math.max(to.createCount, node.stat.createCount);
    const isNewVersion = to.version > node.stat.version;
    const version = isNewVersion ? to.version - 1 : node.stat.version;
    const advanced = { ...node, stat: { ...node.stat, createCount, version } };
    if (isNewVersion) return this.set(advanced, node.data);
    this.#changed.set(node.path, advanced);
    return advanced.stat;
  }

  delete(node: TreeNode, cause: Cause): void {
    this.#updateParentStat(this.get(parentPath(node.path)!)!, 0);
    this.#emitEvent('deleted', node, cause);
    this.#changed.set(node.path, undefined);
  }

  emitHealthEvent(node: TreeNode): void {
    this.#emitEvent('healthChanged', node, 'client');
  }

  /** Emits an `overridden` event that carries the node's current override. */
  emitOverrideEvent(node: TreeNode): void {
    const { override: _, ...rest } = node;
    this.#writeAndEmit('overridden', rest, 'operator');
  }

  /** Returns a QUOTA_EXCEEDED rejection if adding these nodes and bytes would exceed a quota. */
  checkQuota(paths: readonly string[], bytes: number, isNew: boolean): RejectedOutcome | undefined {
    const last = paths.at(-1)!;
    for (const [rootPath, limits] of this.state.quotas) {
      if (!isWithin(last, rootPath)) continue;
      const usage = this.#subtreeUsage(rootPath);
      const nodes = isNew ? paths.filter((path) => isWithin(path, rootPath)).length : 0;
      const exceedsNodes = limits.nodes > 0 && nodes > 0 && usage.nodes + nodes > limits.nodes;
      const exceedsBytes = limits.bytes > 0 && bytes > 0 && usage.bytes + bytes > limits.bytes;
      if (exceedsNodes || exceedsBytes) return rejection('QUOTA_EXCEEDED');
    }
    return undefined;
  }

  /** Returns the nodes of a subtree, including uncommitted changes, in no particular order. */
  listSubtree(rootPath: string): TreeNode[] {
    const nodes = [...this.state.versions.live()].filter(({ path }) => !this.#changed.has(path));
    for (const node of this.#changed.values()) if (node !== undefined) nodes.push(node);
    return nodes.filter(({ path }) => isWithin(path, rootPath));
  }

  commit(): void {
    const { versions, ephemerals } = this.state;
    this.state.suspects = this.#suspects;
    for (const [path, node] of this.#changed) {
      const owner = versions.get(path)?.stat.owner ?? 0;
      if (owner !== 0) ephemerals.get(owner)?.delete(path);
      versions.put(path, this.at.revision, node);
      if (node !== undefined) indexEphemeral(ephemerals, node);
    }
  }

  #subtreeUsage(rootPath: string): { readonly nodes: number; readonly bytes: number } {
    const nodes = this.listSubtree(rootPath);
    return { nodes: nodes.length, bytes: nodes.reduce((sum, { data }) => sum + data.length, 0) };
  }

  #nextVersion(node: TreeNode, data: Uint8Array, statChanges: Partial<NodeStat>): TreeNode {
    const stat = {
      ...node.stat,
      ...statChanges,
      version: node.stat.version + 1,
      modifyRevision: asRevision(this.at.revision),
      modifyTime: this.at.time,
      dataLength: data.length,
    };
    return { ...node, data, stat };
  }

  /**
   * Updates the parent's stat as if a child had been added or removed, because ZooKeeper clients do
   * not see suspects.
   */
  touchParent({ path }: TreeNode, created: 0 | 1 = 0): void {
    const parent = this.get(parentPath(path)!)!;
    const createCount = parent.stat.createCount + created;
    const stat = { ...parent.stat, childrenRevision: asRevision(this.at.revision), createCount };
    this.#changed.set(parent.path, { ...parent, stat });
  }

  #updateParentStat(parent: TreeNode, created: 0 | 1): void {
    const { stat } = parent;
    const childrenRevision = asRevision(this.at.revision);
    const createCount = stat.createCount + created;
    const childCount = stat.childCount + (created === 1 ? 1 : -1);
    const changed = { ...stat, childrenRevision, createCount, childCount };
    this.#changed.set(parent.path, { ...parent, stat: changed });
  }

  #writeAndEmit(type: EventType, node: TreeNode, cause: Cause): NodeStat {
    const override = this.state.overrides.get(node.path);
    const withOverride = override === undefined ? node : { ...node, override };
    this.#changed.set(node.path, withOverride);
    this.#emitEvent(type, withOverride, cause);
    return node.stat;
  }

  #emitEvent(type: EventType, node: TreeNode, cause: Cause): void {
    const revision = asRevision(this.at.revision);
    this.#events.push({ type, ...node, revision, ordinal: this.#events.length, cause, aclId: 0 });
  }
}

export function indexEphemeral(
  ephemerals: ModelState['ephemerals'],
  { path, stat }: TreeNode,
): void {
  if (stat.owner === 0) return;
  const owned = ephemerals.get(stat.owner);
  if (owned === undefined) ephemerals.set(stat.owner, new Set([path]));
  else owned.add(path);
}

export function rejection(code: RejectedOutcome['code'], position = 0): RejectedOutcome {
  return { type: 'refused', code, position, detail: '' };
}
