/**
 * The context for applying one log entry: its revision, its sender and the changes made so far.
 * Every node mutation goes through this class, so that dirty tracking, the transaction undo log and
 * events are always updated.
 */
import { authorOf, type KnownAuthor, NO_AUTHOR } from '../codec/author.js';
import { isBelowServices } from '../codec/instance.js';
import type { StatDraft } from '../codec/node-row.js';
import { MEMBER_ITSELF } from '../model/access.js';
import { type AuditAction, type Author, NOBODY } from '../model/audit-records.js';
import type { Envelope, Raise } from '../model/command.js';
import type { RefusalCode } from '../model/errors.js';
import type { Cause, EventType, TreeEvent } from '../model/event.js';
import {
  asRevision,
  NO_INDEX,
  NO_SESSION,
  type Revision,
  type SessionId,
  type Term,
} from '../model/ids.js';
import { fullName, rootAbove, rootOf } from '../model/namespace.js';
import { type AclEntry, NODE_VERSION_MAX, type NodeKind, type NodeStat } from '../model/node.js';
import type { Done, Refused } from '../model/outcome.js';
import { type AccessList, allows, OPEN_ACCESS, permits } from './acl.js';
import {
  type Endpoint,
  factsOf,
  type Leaving,
  lastOfEach,
  placeText,
  withTokenExpiry,
} from './departures.js';
import { NodeEvent } from './node-event.js';
import { isInstance, isVacant, NodeRecord } from './nodes.js';
import { hasAuthor, isSameData, wasWrittenBy } from './row-store.js';
import type { SessionRecord } from './sessions.js';
import { EMPTY_ROOT, NOTHING, type TreeState } from './tables.js';
import { type Ended, hasStood } from './value-history.js';

export type EndCause = 'close' | 'expiry' | 'grace' | 'revoke' | 'denied';

/** The effect of a log entry on a session, reported for the member's local bookkeeping. */
export type SessionChange =
  | {
      readonly type: 'opened' | 'attached' | 'detached';
      readonly session: SessionId;
      readonly epoch: number;
    }
  | {
      readonly type: 'ended';
      readonly session: SessionId;
      readonly cause: EndCause;
      /** The placeholder session that took over the ended session's instances. */
      readonly keeper?: SessionId | undefined;
    };

export interface NewNode {
  readonly path: string;
  readonly data: Uint8Array;
  readonly kind: NodeKind;
  readonly owner: SessionId;
  readonly ttlMs: number;
  readonly acl: readonly AclEntry[];
  readonly incarnation: Revision;
  /** True if the node's name has a sequence suffix, as used for lock waiters and queue items. */
  readonly isNumbered?: boolean;
}

export interface Claim {
  readonly data: Uint8Array;
  readonly owner: SessionId;
  readonly place: Endpoint;
}

export const NO_EVENTS: readonly TreeEvent[] = [];

export class Work {
  readonly state: TreeState;
  readonly envelope: Envelope;
  readonly revision: Revision;
  readonly term: Term;
  readonly time: number;
  /** The envelope's session, if it is still alive. */
  session: SessionRecord | undefined = undefined;
  change: SessionChange | undefined = undefined;
  /** The actor and reason of this change, if it is an operator action. */
  hand: Author = NOBODY;
  /**
   * The grant that the sender lacks. It is also set in `report` mode, where the command is still
   * applied.
   */
  lack: string | undefined = undefined;
  /** The total data size of the events emitted so far. */
  dataBytes = 0;
  #events: TreeEvent[] | undefined = undefined;
  #creates = 0;
  /** The undo log of the current transaction: one function per change made so far. */
  #undo: (() => void)[] | undefined = undefined;
  #leaving: Leaving[] | undefined = undefined;
  /** Overwritten or deleted values to add to the value history. */
  #ended: Ended[] | undefined = undefined;

  constructor(
    state: TreeState,
    envelope: Envelope,
    entry: { readonly revision: Revision; readonly term: Term; readonly time: number },
  ) {
    this.state = state;
    this.envelope = envelope;
    this.revision = entry.revision;
    this.term = entry.term;
    this.time = entry.time;
  }

  /** The root of the namespace in which the command runs. */
  get root(): string {
    return rootOf(this.envelope.namespace);
  }

  get events(): readonly TreeEvent[] {
    return this.#events ?? NO_EVENTS;
  }

  /** The registrations that this entry has ended. */
  get left(): readonly Leaving[] | undefined {
    return this.#leaving;
  }

  /** Starts a transaction. Changes made from here on can be rolled back. */
  begin(): void {
    this.#undo = [];
  }

  commit(): void {
    this.#undo = undefined;
  }

  /** Undoes the transaction's changes in reverse order. */
  rollBack(): void {
    for (const undo of this.#undo?.reverse() ?? []) undo();
    this.#undo = undefined;
    this.#events = undefined;
    this.dataBytes = 0;
    this.#leaving = undefined;
    this.#ended = undefined;
    this.#creates = 0;
  }

  /** The node at a path, unless it is hidden from the sender (`hidden.ts`). */
  find(path: string): NodeRecord | undefined {
    const node = this.state.nodes.get(path);
    return this.envelope.hidesSuspects && this.state.hidden.includes(node) ? undefined : node;
  }

  /** Rejects a write to a listed suspect, because new data would erase its suspect marker. */
  suspectRefusal(node: NodeRecord): Refused | undefined {
    if (!this.state.hidden.includes(node)) return undefined;
    return refused('DENIED', `${node.path} timed out and is a suspect: register it again`);
  }

  /** A node's stat as the sender sees it. */
  visibleStat({ path }: NodeRecord, stat: NodeStat): NodeStat {
    return this.envelope.hidesSuspects ? this.state.hidden.visibleStat(path, stat) : stat;
  }

  may(permission: number, node: NodeRecord): boolean {
    const { identities } = this.envelope;
    if (allows(node.access, permission, identities)) return true;
    return this.state.rights.isAdmin(identities, node.path);
  }

  /** Checks a permission against an ACL that the node at this path used to have. */
  mayBy(acl: readonly AclEntry[], permission: number, path: string): boolean {
    const { identities } = this.envelope;
    return permits(acl, permission, identities) || this.state.rights.isAdmin(identities, path);
  }

  /** Returns a rejection if growing a node's data by this many bytes would exceed a quota. */
  overQuota(path: string, bytes: number): Refused | undefined {
    if (this.state.quotas.size === 0) return undefined;
    return this.#overQuota([path], false, bytes);
  }

  /**
   * Returns a rejection if creating these nodes would exceed a quota. Each path is a child of the
   * previous one, and the last node holds `bytes` bytes.
   */
  overQuotaBy(paths: readonly string[], bytes: number): Refused | undefined {
    return this.#overQuota(paths, true, bytes);
  }

  /**
   * Whether any quota exists. Callers check this first to avoid allocating the path array for
   * `checkQuotaForCreate`.
   */
  get hasQuotas(): boolean {
    return this.state.quotas.size > 0;
  }

  #overQuota(paths: readonly string[], isNew: boolean, bytes: number): Refused | undefined {
    const broken = this.state.quotas.broken(paths, isNew, bytes);
    if (broken === undefined) return undefined;
    const { path, limits } = broken.row;
    const holds = `${path} contains ${broken.nodes} nodes and ${broken.bytes} bytes`;
    const quota = `its quota is ${limits.nodes || 'unlimited'} nodes and ${limits.bytes || 'unlimited'} bytes`;
    return refused('QUOTA_EXCEEDED', `${paths.at(-1)}: ${holds}, ${quota}`);
  }

  /**
   * Writes the departure records. Called after the whole entry has been applied without a rollback.
   */
  rememberLeaving(): void {
    if (this.#leaving === undefined) return;
    for (const { node, owner, leave, data, facts } of lastOfEach(this.#leaving)) {
      const found = facts ?? factsOf(node, owner, leave);
      this.state.departures.add(withTokenExpiry(found, owner, this.state.rights), data);
    }
  }

  /**
   * Adds the replaced values to the value history after the whole entry has been applied. Values of
   * a removed namespace are dropped.
   */
  rememberEnded(): void {
    if (this.#ended === undefined) return;
    const { nodes, past } = this.state;
    const kept = this.#ended.filter(({ path }) => nodes.get(rootAbove(path)) !== undefined);
    past.add(kept, this);
  }

  /**
   * Adds an audit log entry and marks this log entry as an operator action. If `target` is a path
   * or a service name, it must include the namespace root.
   */
  audit(action: AuditAction, about: string, { actor: said, reason }: Author): void {
    const { revision, time, envelope, root } = this;
    this.hand = { actor: said, reason };
    const subject = rootAbove(about) === root ? about : fullName(root, about);
    const actor = this.state.rights.sign(said, envelope.identities, rootAbove(subject));
    this.state.audit.add({ revision, time, action, subject, actor, reason });
  }

  create(parent: NodeRecord, made: NewNode, cause: Cause = 'client'): NodeStat {
    const { state, revision, time } = this;
    this.#beforeChange(parent);
    const { stat: above } = parent;
    const stat: NodeStat = {
      kind: made.kind,
      createRevision: revision,
      modifyRevision: revision,
      childrenRevision: revision,
      createTime: time,
      modifyTime: time,
      version: 0,
      createCount: 0,
      aclVersion: 0,
      owner: made.owner,
      ttlMs: made.ttlMs,
      ordinal: this.#creates++,
      sequence: above.createCount,
      incarnation: made.incarnation,
      dataLength: made.data.length,
      childCount: 0,
    };
    const node = new NodeRecord(made.path, state.access.intern(made.acl), parent);
    const author = hasPast(made) ? this.#author.bytes : NO_AUTHOR;
    state.write(node, stat, { data: made.data, author });
    above.createCount++;
    above.childrenRevision = revision;
    state.rewrite(parent, above);
    state.linkNode(node);
    state.tracker.created(node);
    state.tracker.weigh(made.data.length);
    this.#undo?.push(undoCreated(state, node));
    if (made.owner !== NO_SESSION) this.#noteOwner();
    this.emit('created', node, cause);
    return stat;
  }

  /** Creates the root node of a namespace. As with the default root, no event is emitted. */
  createRoot(path: string): void {
    const { state, revision } = this;
    const root = new NodeRecord(path, OPEN_ACCESS, undefined);
    const stat = { createRevision: revision, modifyRevision: revision, childrenRevision: revision };
    state.write(root, { ...EMPTY_ROOT, ...stat }, NOTHING);
    state.addRoot(root);
    state.tracker.created(root);
  }

  removeRoot(root: NodeRecord): void {
    this.state.tracker.removed(root);
    this.state.removeRoot(root);
    this.state.rows.release(root);
  }

  setData(node: NodeRecord, data: Uint8Array, cause: Cause = 'client'): NodeStat {
    const wasVacant = isVacant(node);
    this.#beforeChange(node);
    const { stat } = node;
    this.#writeData(node, stat, data);
    this.emit('changed', node, cause, wasVacant);
    return stat;
  }

  /**
   * Advances a node's version and create count. A new version emits a change event like any write;
   * a new create count emits none.
   */
  raise(node: NodeRecord, { version, createCount }: Pick<Raise, 'version' | 'createCount'>) {
    this.#beforeChange(node);
    const { stat } = node;
    const isNewVersion = version > stat.version;
    stat.createCount = Math.max(stat.createCount, createCount);
    if (isNewVersion) {
      stat.version = version;
      stat.modifyRevision = this.revision;
      stat.modifyTime = this.time;
    }
    this.state.rewrite(node, stat);
    if (isNewVersion) this.emit('changed', node, 'client', isVacant(node));
    return stat;
  }

  /**
   * Replaces a node's ACL. As in ZooKeeper, this does not change the data version and emits no
   * event.
   */
  setAcl(node: NodeRecord, access: AccessList): NodeStat {
    this.#beforeChange(node);
    const { stat } = node;
    stat.aclVersion = nextVersion(stat.aclVersion);
    this.state.setAccess(node, access);
    this.state.rewrite(node, stat);
    return stat;
  }

  /**
   * Gives an instance node to a new or repeated registration. The node keeps its position in the
   * registration order.
   */
  takeOver(node: NodeRecord, claim: Claim): NodeStat {
    if (node.owner !== claim.owner && isInstance(node)) {
      const hand = { actor: placeText(claim.place), reason: '' };
      this.#leave(node, 'takeover', hand);
    }
    const wasVacant = isVacant(node);
    const isReclaimed = this.state.hidden.includes(node);
    if (isReclaimed) this.#noteChildChange(node.parent!, 'created');
    this.#beforeChange(node);
    this.state.disown(node);
    const { stat } = node;
    stat.owner = claim.owner;
    stat.kind = claim.owner === NO_SESSION ? 'persistent' : 'ephemeral';
    stat.incarnation = this.revision;
    this.#writeData(node, stat, claim.data);
    this.state.own(node);
    if (claim.owner !== NO_SESSION) this.#noteOwner();
    this.emit('changed', node, isReclaimed ? 'reclaim' : 'takeover', wasVacant);
    return stat;
  }

  /** Moves a node to another session without changing its incarnation. */
  pass(
    node: NodeRecord,
    { owner, data }: { readonly owner: SessionId; readonly data: Uint8Array },
    cause: Cause,
  ): void {
    if (cause === 'loss') this.#noteChildChange(node.parent!, 'deleted');
    this.#beforeChange(node);
    this.state.disown(node);
    const { stat } = node;
    stat.owner = owner;
    this.#writeData(node, stat, data);
    this.state.own(node);
    this.emit('changed', node, cause);
  }

  delete(node: NodeRecord, cause: Cause): void {
    const parent = node.parent!;
    if (hasAuthor(node)) this.#end(node, node.stat, undefined);
    this.#beforeChange(parent);
    this.state.tracker.removed(node);
    this.state.unlinkNode(node);
    this.state.rows.release(node);
    const { stat: above } = parent;
    above.childrenRevision = this.revision;
    this.state.rewrite(parent, above);
    this.#undo?.push(undoDeleted(this.state, node));
    this.emit('deleted', node, cause);
    if (isInstance(node)) this.#leave(node, cause, this.hand);
  }

  emit(type: EventType, node: NodeRecord, cause: Cause, wasVacant = false): void {
    const { revision } = this;
    const place = { revision, ordinal: this.#events?.length ?? 0 };
    this.state.access.used(node.access, revision);
    const override = this.state.overrides.get(node.path);
    this.dataBytes += node.dataLength;
    const isHidden = this.state.hidden.includes(node);
    const event = new NodeEvent({ type, cause, wasVacant, isHidden }, node, place, override);
    // Most entries emit a single event, and the array is retained for a long time. A literal avoids
    // the sixteen spare slots that V8 allocates on `push`.
    if (this.#events === undefined) this.#events = [event];
    else this.#events.push(event);
  }

  /**
   * Updates the parent's stat as if a child was created or deleted, because ZooKeeper clients do
   * not see suspects.
   */
  #noteChildChange(parent: NodeRecord, change: 'created' | 'deleted'): void {
    this.#beforeChange(parent);
    const { stat } = parent;
    // ZooKeeper's `cversion` is derived from this count and must not decrease.
    if (change === 'created') stat.createCount++;
    stat.childrenRevision = this.revision;
    this.state.rewrite(parent, stat);
  }

  /**
   * The sender's own identities. Undefined if a member sends the entry with its own permissions. A
   * session never inherits those, because revoking its user's permissions would then no longer end
   * it.
   */
  get userIdentities(): readonly string[] | undefined {
    const { identities } = this.envelope;
    return identities.includes(MEMBER_ITSELF) ? undefined : identities;
  }

  /**
   * Records on the session the identities whose permissions its nodes depend on
   * (`state/rbac/revocation.ts`).
   */
  #noteOwner(): void {
    const { session, userIdentities: identities } = this;
    if (session === undefined || identities === undefined) return;
    if (isSame(session.identities, identities)) return;
    this.state.tracker.touch(session);
    session.identities = identities;
  }

  #leave(node: NodeRecord, cause: Cause, hand: Author): void {
    const { revision, time } = this;
    const owner = this.state.ownerOf(node);
    const leave = { cause, revision, time, hand };
    const facts = cause === 'takeover' ? factsOf(node, owner, leave) : undefined;
    this.#leaving ??= [];
    this.#leaving.push({ node, owner, leave, data: node.data, facts });
  }

  #writeData(node: NodeRecord, stat: StatDraft, data: Uint8Array): void {
    const author = hasAuthor(node) ? this.#end(node, stat, data) : NO_AUTHOR;
    stat.modifyRevision = this.revision;
    stat.modifyTime = this.time;
    stat.version = nextVersion(stat.version);
    stat.dataLength = data.length;
    this.state.rewrite(node, stat, { data, author });
    this.state.tracker.weigh(data.length);
  }

  /**
   * Called before a node's data is overwritten or deleted. The old value is added to the value
   * history if it was current for a long time or was written by a different actor. `newData` is
   * undefined if the node is being deleted. Returns the encoded author of the new value.
   */
  #end(
    node: NodeRecord,
    { modifyTime }: Pick<NodeStat, 'modifyTime'>,
    next: Uint8Array | undefined,
  ): Uint8Array {
    const by = this.#author;
    const isOver = hasStood(modifyTime, this.time) || !wasWrittenBy(node, by.bytes);
    if (isOver && isLost(node.data, next)) {
      const { path, bytes, offset, large } = node;
      this.#ended ??= [];
      this.#ended.push({ path, row: { bytes, offset, large }, isDeleted: next === undefined, by });
    }
    return by.bytes;
  }

  get #author(): KnownAuthor {
    return authorOf(this.hand, this.envelope.identities);
  }

  #beforeChange(node: NodeRecord): void {
    this.state.tracker.touch(node);
    this.#undo?.push(undoChanged(this.state, node));
  }
}

/**
 * Returns whether a node gets a value history. Ephemeral, TTL and sequential nodes are transient
 * and do not. Neither do instances and service settings, which have departure records and audit
 * entries instead.
 */
function hasPast({ kind, isNumbered, path }: NewNode): boolean {
  return (kind === 'persistent' || kind === 'container') && !isNumbered && !isBelowServices(path);
}

/**
 * Returns whether a write discards data. Empty data and data that is rewritten unchanged do not
 * count.
 */
function isLost(data: Uint8Array, next: Uint8Array | undefined): boolean {
  return data.length > 0 && (next === undefined || !isSameData(data, next));
}

/**
 * Increments a version and wraps it to 0 at the 32-bit limit. ZooKeeper clients could neither
 * compare nor set a larger version.
 */
function nextVersion(version: number): number {
  return version >= NODE_VERSION_MAX ? 0 : version + 1;
}

function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((identity, i) => identity === b[i]);
}

export function refused(code: RefusalCode, detail: string, position = 0): Refused {
  return { type: 'refused', code, position, detail };
}

export const DONE: Done = { type: 'done' };

export const NO_INCARNATION = asRevision(NO_INDEX);

/**
 * Creates the undo function for a node creation. Undo closures are created outside the mutating
 * methods, where they would slow down every call. Only nodes change in transactions.
 */
function undoCreated(state: TreeState, node: NodeRecord): () => void {
  return () => {
    state.tracker.removed(node);
    state.unlinkNode(node);
    state.rows.release(node);
  };
}

function undoDeleted(state: TreeState, node: NodeRecord): () => void {
  return () => {
    state.linkNode(node);
    state.tracker.revived(node);
    state.rows.restore(node);
  };
}

function undoChanged(state: TreeState, node: NodeRecord): () => void {
  const { bytes, offset, large } = node;
  return () => state.putBack(node, { bytes, offset, large });
}
