/**
 * The context for applying one log entry: its revision, its sender and the changes made so far.
 * Every node mutation goes through this class, so that dirty tracking, the transaction undo log and
 * events are always updated.
 */

import { hasValueHistory } from '../../common/catalog/value-retention.js';
import { type EncodedAuthor, NO_AUTHOR_BYTES, resolveAuthor } from '../../common/codec/author.js';
import type { SuspectRow } from '../../common/codec/auxiliary-table-rows.js';
import { isServicesRoot } from '../../common/codec/instance.js';
import type { KeyRow } from '../../common/codec/key-locks.js';
import type { MutableNodeStat } from '../../common/codec/node-row.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import {
  type AnnotationName,
  type InstanceAnnotations,
  withAnnotation,
} from '../../common/model/annotations.js';
import {
  type AuditAction,
  type ChangeAuthor,
  HISTORY_FLAGS_VERSION,
  NO_AUTHOR,
} from '../../common/model/audit-records.js';
import { DEPARTURE_HOST_VERSION } from '../../common/model/cluster-version.js';
import type { AdvanceCounters, Envelope } from '../../common/model/command.js';
import type { DoneOutcome, RejectedOutcome } from '../../common/model/command-outcome.js';
import type { RejectionCode } from '../../common/model/errors.js';
import type { Cause, EventType, TreeEvent } from '../../common/model/event.js';
import { EMPTY_EXTENSION } from '../../common/model/extension-changes.js';
import type { InstanceHealth } from '../../common/model/health-check.js';
import {
  asRevision,
  NO_INDEX,
  NO_SESSION,
  type Revision,
  type SessionId,
  type Term,
} from '../../common/model/id-types.js';
import type { InstanceExtension } from '../../common/model/instance-extension.js';
import { isKeyPath, type KeyMetadata, NO_KEY_METADATA } from '../../common/model/key-locks.js';
import {
  extractNamespaceRoot,
  qualifyName,
  toNamespaceRoot,
} from '../../common/model/namespace.js';
import {
  type AclEntry,
  NODE_VERSION_MAX,
  type NodeKind,
  type NodeStat,
  NULL_DATA,
} from '../../common/model/node.js';
import {
  type AccessList,
  isAllowedByAcl,
  isAllowedByEntries,
  measureAcl,
  OPEN_ACCESS,
} from './acl.js';
import {
  buildDepartureDetails,
  type Endpoint,
  formatEndpoint,
  keepLatestPerService,
  type PendingDeparture,
  withTokenExpiry,
} from './departed-instances.js';
import { NodeEvent } from './node-event.js';
import { hasAuthor, isSameData, wasWrittenBy } from './node-row-allocator.js';
import { isInstance, isVacant, NodeRecord } from './node-table.js';
import type { SessionRecord } from './sessions.js';
import { EMPTY_CONTENT, EMPTY_ROOT, type TreeState } from './state-tables.js';
import { type ReplacedValue, wasValueStable } from './value-history.js';

export type SessionEndCause = 'close' | 'expiry' | 'grace' | 'revoke' | 'denied';

/** The effect of a log entry on a session, reported for the member's local bookkeeping. */
export type SessionChange =
  | {
      readonly type: 'opened' | 'renewed' | 'attached' | 'detached';
      readonly session: SessionId;
      readonly epoch: number;
    }
  | {
      readonly type: 'ended';
      readonly session: SessionId;
      readonly cause: SessionEndCause;
      /**
       * The placeholder session (one without a client) that now owns the ended session's instances,
       * so that they stay listed while they may still be alive.
       */
      readonly placeholderSession?: SessionId | undefined;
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
  readonly isSequential?: boolean;
  readonly extension?: InstanceExtension | undefined;
}

export interface InstanceClaim {
  readonly data: Uint8Array;
  readonly owner: SessionId;
  readonly endpoint: Endpoint;
  /** True if the existing registration has another owner, and therefore ends. */
  readonly isReplacement: boolean;
  readonly extension: InstanceExtension | undefined;
}

/** A node as it was before a log entry changed its data. */
export interface PreviousVersion {
  readonly data: Uint8Array;
  readonly owner: SessionId;
  readonly extension: InstanceExtension | undefined;
}

export const NO_EVENTS: readonly TreeEvent[] = [];

export class ApplyContext {
  readonly state: TreeState;
  readonly envelope: Envelope;
  readonly revision: Revision;
  readonly term: Term;
  readonly time: number;
  /**
   * The client session that sent this log entry. Undefined if the entry has no session or the
   * session has ended.
   */
  session: SessionRecord | undefined = undefined;
  sessionChange: SessionChange | undefined = undefined;
  /** One log entry can end any number of lock sessions. */
  lockSessionChanges: SessionChange[] | undefined = undefined;
  /** The actor and reason of this change, if it is an operator action. */
  author: ChangeAuthor = NO_AUTHOR;
  /**
   * The RBAC permission that the request's sender lacks, if any. It is also set when the access
   * mode is `report`, where a denied command is still applied.
   */
  missingGrant: string | undefined = undefined;
  /** The total size of the data, extensions and ACLs of the events emitted so far. */
  dataBytes = 0;
  #events: TreeEvent[] | undefined = undefined;
  /** The ordinal of each path's last event. It is built on demand, because few entries need it. */
  #lastOrdinals: Map<string, number> | undefined = undefined;
  #createdCount = 0;
  /** The undo log of the current transaction: one function per change made so far. */
  #undo: (() => void)[] | undefined = undefined;
  #departures: PendingDeparture[] | undefined = undefined;
  /** Overwritten or deleted values to add to the value history. */
  #replacedValues: ReplacedValue[] | undefined = undefined;
  #previousVersions: Map<NodeRecord, PreviousVersion> | undefined = undefined;
  #previousKeys: Map<string, KeyMetadata> | undefined = undefined;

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
    return toNamespaceRoot(this.envelope.namespace);
  }

  get events(): readonly TreeEvent[] {
    return this.#events ?? NO_EVENTS;
  }

  /**
   * The instances that this log entry has deregistered or replaced, whose departure records are
   * still to be written.
   */
  get departures(): readonly PendingDeparture[] | undefined {
    return this.#departures;
  }

  /**
   * Returns the version of a service's or an instance's node that this entry has overwritten.
   * Returns undefined if the entry has created the node, or has not written its data.
   */
  getPreviousVersion(node: NodeRecord): PreviousVersion | undefined {
    return node.createRevision === this.revision ? undefined : this.#previousVersions?.get(node);
  }

  /** Returns the flags and the lock that a key had before this entry, if the entry has set them. */
  getPreviousKey(path: string): KeyMetadata | undefined {
    return this.#previousKeys?.get(path);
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
    this.#lastOrdinals = undefined;
    this.dataBytes = 0;
    this.#departures = undefined;
    this.#replacedValues = undefined;
    this.#previousVersions = undefined;
    this.#previousKeys = undefined;
    this.#createdCount = 0;
  }

  /**
   * Returns the node at a path. Returns undefined if it does not exist, or if it is a timed-out
   * instance that is hidden from the requesting client (`hidden-nodes.ts`).
   */
  find(path: string): NodeRecord | undefined {
    const node = this.state.nodes.get(path);
    return this.envelope.hidesSuspects && this.state.hidden.includes(node) ? undefined : node;
  }

  /**
   * Rejects a write to a suspect, because new data would erase the flag that marks it as timed out.
   */
  checkSuspectWrite(node: NodeRecord): RejectedOutcome | undefined {
    if (!this.state.hidden.includes(node)) return undefined;
    return rejected('DENIED', `${node.path} timed out and is a suspect: register it again`);
  }

  /**
   * Returns a node's stat as the requesting client sees it. For ZooKeeper clients, it does not
   * count children that are timed-out instances.
   */
  visibleStat({ path }: NodeRecord, stat: NodeStat): NodeStat {
    return this.envelope.hidesSuspects ? this.state.hidden.visibleStat(path, stat) : stat;
  }

  hasPermission(permission: number, node: NodeRecord): boolean {
    const { identities } = this.envelope;
    if (isAllowedByAcl(node.access, permission, identities)) return true;
    return this.state.rbac.isAdmin(identities, node.path);
  }

  /** Checks a permission against an ACL that the node at this path used to have. */
  hasPermissionInAcl(acl: readonly AclEntry[], permission: number, path: string): boolean {
    const { identities } = this.envelope;
    return (
      isAllowedByEntries(acl, permission, identities) || this.state.rbac.isAdmin(identities, path)
    );
  }

  get isInTransaction(): boolean {
    return this.#undo !== undefined;
  }

  /**
   * Records when and why each instance that this log entry removed was deregistered. Called after
   * the whole entry has been applied without a rollback.
   */
  recordDepartures(): void {
    if (this.#departures === undefined) return;
    const recordsHost = this.state.version.current >= DEPARTURE_HOST_VERSION;
    for (const { node, owner, departureCause, data, agentHost, details } of keepLatestPerService(
      this.#departures,
    )) {
      const departure = details ?? buildDepartureDetails(node, owner, departureCause);
      const located = recordsHost && agentHost ? { ...departure, host: agentHost } : departure;
      this.state.departures.add(
        withTokenExpiry(located, owner, this.state.rbac),
        data,
        recordsHost,
      );
    }
  }

  /**
   * Saves the node values that this log entry overwrote or deleted to the history of previous
   * values. Called after the whole entry has been applied. Values in a removed namespace are not
   * saved.
   */
  recordValueHistory(): void {
    if (this.#replacedValues === undefined) return;
    const { nodes, valueHistory } = this.state;
    const retainedValues = this.#replacedValues.filter(
      ({ path }) => nodes.get(extractNamespaceRoot(path)) !== undefined,
    );
    valueHistory.add(retainedValues, this, this.state.storage.capacityBytes);
  }

  /**
   * Adds an audit log entry and marks this log entry as an operator action. If `target` is a path
   * or a service name, it must include the namespace root.
   */
  audit(
    action: AuditAction,
    target: string,
    { actor: declaredName, reason }: ChangeAuthor,
    changes = '',
  ): void {
    const { revision, time, envelope, root } = this;
    this.author = { actor: declaredName, reason };
    const subject = extractNamespaceRoot(target) === root ? target : qualifyName(root, target);
    const actor = this.state.rbac.formatAuditActor(
      declaredName,
      envelope.identities,
      extractNamespaceRoot(subject),
    );
    this.state.audit.add({
      revision,
      time,
      action,
      subject,
      actor,
      reason,
      ...(changes && { changes }),
    });
  }

  create(parent: NodeRecord, newNode: NewNode, cause: Cause = 'client'): NodeStat {
    const { state, revision, time } = this;
    this.#beforeChange(parent);
    const { stat: parentStat } = parent;
    const stat: NodeStat = {
      kind: newNode.kind,
      createRevision: revision,
      modifyRevision: revision,
      childrenRevision: revision,
      createTime: time,
      modifyTime: time,
      version: 0,
      createCount: 0,
      aclVersion: 0,
      owner: newNode.owner,
      ttlMs: newNode.ttlMs,
      ordinal: this.#createdCount++,
      sequence: parentStat.createCount,
      incarnation: newNode.incarnation,
      dataLength: newNode.data.length,
      childCount: 0,
    };
    const node = new NodeRecord(newNode.path, state.access.intern(newNode.acl), parent);
    const author = hasValueHistory(newNode) ? this.#author.bytes : NO_AUTHOR_BYTES;
    state.write(node, stat, { data: newNode.data, author });
    parentStat.createCount++;
    parentStat.childrenRevision = revision;
    state.rewrite(parent, parentStat);
    state.linkNode(node);
    state.tracker.markCreated(node);
    state.tracker.addUnhashedBytes(newNode.data.length);
    this.#undo?.push(undoCreated(state, node));
    if (newNode.owner !== NO_SESSION) this.#recordSessionIdentities();
    if (newNode.extension !== undefined) this.setExtension(node, newNode.extension);
    this.emit('created', node, cause);
    return stat;
  }

  /** Creates the root node of a namespace. As with the default root, no event is emitted. */
  createRoot(path: string): void {
    const { state, revision } = this;
    const root = new NodeRecord(path, OPEN_ACCESS, undefined);
    const stat = { createRevision: revision, modifyRevision: revision, childrenRevision: revision };
    state.write(root, { ...EMPTY_ROOT, ...stat }, EMPTY_CONTENT);
    state.addRoot(root);
    state.tracker.markCreated(root);
  }

  removeRoot(root: NodeRecord): void {
    this.state.tracker.markRemoved(root);
    this.state.removeRoot(root);
    this.state.rows.release(root);
  }

  setData(node: NodeRecord, data: Uint8Array, cause: Cause = 'client'): NodeStat {
    const wasVacant = isVacant(node);
    this.#beforeChange(node);
    const { stat } = node;
    this.#writeData(node, stat, data);
    if (data === NULL_DATA) this.#clearKeyRow(node);
    this.emit('changed', node, cause, wasVacant);
    return stat;
  }

  /**
   * Advances a node's version and create count. A new version emits a change event like any write;
   * a new create count emits none.
   */
  advanceCounters(
    node: NodeRecord,
    { version, createCount }: Pick<AdvanceCounters, 'version' | 'createCount'>,
  ) {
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
   * event, except for an instance, which may thereby join or leave its callers' lists. That event
   * has the previous ACL, so that a member can tell whose access has changed.
   */
  setAcl(node: NodeRecord, access: AccessList): NodeStat {
    this.#beforeChange(node);
    const { stat } = node;
    stat.aclVersion = nextVersion(stat.aclVersion);
    if (isInstance(node)) {
      this.state.rewrite(node, stat);
      this.touchParent(node);
      // A `changed` event would stand for a new version of the data.
      this.emit('healthChanged', node, 'client', isVacant(node));
    }
    this.state.setAccess(node, access);
    this.state.rewrite(node, stat);
    return stat;
  }

  /**
   * Overwrites an existing instance node with the owner and data of a new registration for the same
   * id. The instance keeps its position in the service's registration order.
   */
  takeOver(node: NodeRecord, claim: InstanceClaim): NodeStat {
    if (claim.isReplacement && isInstance(node)) {
      const author = { actor: formatEndpoint(claim.endpoint), reason: '' };
      this.#queueDeparture(node, 'takeover', author);
    }
    const wasVacant = isVacant(node);
    const isReclaimed = this.state.hidden.includes(node);
    if (isReclaimed) this.#recordChildChange(node.parent!, 'created');
    this.#beforeChange(node);
    this.state.removeFromOwner(node);
    const { stat } = node;
    stat.owner = claim.owner;
    stat.kind = claim.owner === NO_SESSION ? 'persistent' : 'ephemeral';
    stat.incarnation = this.revision;
    this.#writeData(node, stat, claim.data);
    this.state.addToOwner(node);
    if (claim.owner !== NO_SESSION) this.#recordSessionIdentities();
    this.setExtension(node, claim.extension);
    this.emit('changed', node, isReclaimed ? 'reclaim' : 'takeover', wasVacant);
    return stat;
  }

  /**
   * Moves an instance node to another owner session and replaces its data. It remains the same
   * registration, so its incarnation (the revision at which it was registered) is unchanged.
   */
  transferOwnership(
    node: NodeRecord,
    { owner, data }: { readonly owner: SessionId; readonly data: Uint8Array },
    cause: Cause,
  ): void {
    if (cause === 'loss') this.#recordChildChange(node.parent!, 'deleted');
    this.#beforeChange(node);
    this.state.removeFromOwner(node);
    const { stat } = node;
    stat.owner = owner;
    this.#writeData(node, stat, data);
    this.state.addToOwner(node);
    this.emit('changed', node, cause);
  }

  delete(node: NodeRecord, cause: Cause): void {
    const parent = node.parent!;
    if (hasAuthor(node)) this.#retireValue(node, node.stat, undefined);
    this.#beforeChange(parent);
    this.state.tracker.markRemoved(node);
    this.state.unlinkNode(node);
    this.state.rows.release(node);
    const { stat: parentStat } = parent;
    parentStat.childrenRevision = this.revision;
    this.state.rewrite(parent, parentStat);
    this.#undo?.push(undoDeleted(this.state, node));
    this.#clearKeyRow(node);
    this.emit('deleted', node, cause);
    if (isInstance(node)) this.#queueDeparture(node, cause, this.author);
    this.setExtension(node, undefined);
  }

  /** Replaces the metadata of a key. The caller then writes the node, which emits the event. */
  setKeyRow(row: KeyRow): void {
    this.#previousKeys ??= new Map();
    this.#previousKeys.getOrInsert(
      row.path,
      this.state.keys.getMetadata(row.path) ?? NO_KEY_METADATA,
    );
    const undo = this.state.keys.set(row);
    this.#undo?.push(undo);
  }

  /** Replaces or removes the row of a suspect. The caller then writes the node. */
  setSuspect(path: string, row: SuspectRow | undefined): void {
    const { suspects } = this.state;
    const store = (it: SuspectRow | undefined) => (it ? suspects.add(it) : suspects.remove(path));
    const previous = suspects.get(path);
    this.#undo?.push(() => store(previous));
    store(row);
  }

  #clearKeyRow({ path }: NodeRecord): void {
    const { keys } = this.state;
    if (keys.get(path) !== undefined) this.setKeyRow(keys.toBlankRow(path));
  }

  addLockSessionChange(change: SessionChange): void {
    this.lockSessionChanges ??= [];
    this.lockSessionChanges.push(change);
  }

  /** Replaces or removes an instance's extension. The caller emits the event. */
  setExtension({ path }: NodeRecord, extension: InstanceExtension | undefined): void {
    const { extensions } = this.state;
    const previous = extensions.get(path);
    if (previous === extension) return;
    extensions.set(path, extension);
    this.#undo?.push(() => extensions.set(path, previous));
  }

  /** Sets an annotation of an instance by `amendHealth`, or removes it if `value` is undefined. */
  annotate<Name extends AnnotationName>(
    node: NodeRecord,
    name: Name,
    value: InstanceAnnotations[Name] | undefined,
  ): void {
    const previous = this.state.extensions.get(node.path) ?? EMPTY_EXTENSION;
    if (previous.health.annotations?.[name] === value) return;
    const { annotations: previousAnnotations, ...health } = previous.health;
    const annotations = withAnnotation(previousAnnotations, name, value);
    this.amendHealth(node, { ...health, ...(annotations && { annotations }) });
  }

  /**
   * Replaces the health of an instance. If this entry already has an event for the instance, that
   * event is amended, so that no watcher sees the instance without the change. It must not be called
   * in a transaction.
   */
  amendHealth(node: NodeRecord, health: InstanceHealth): void {
    const { revision, state } = this;
    const previous = state.extensions.get(node.path) ?? EMPTY_EXTENSION;
    const extension = { ...previous, health: { ...health, revision } };
    this.setExtension(node, extension);
    const event = node.lastEventRevision === revision ? this.#findLastEvent(node.path) : undefined;
    if (event === undefined) return this.emit('healthChanged', node, 'client');
    const { getBytes } = state.extensions;
    this.dataBytes += getBytes(extension) - (event.extension ? getBytes(event.extension) : 0);
    const override = state.getOverride(node.path);
    this.#events![event.ordinal] = new NodeEvent(event, node, event, { override, extension });
  }

  #findLastEvent(path: string): TreeEvent | undefined {
    this.#lastOrdinals ??= new Map(this.events.map((event) => [event.path, event.ordinal]));
    const ordinal = this.#lastOrdinals.get(path);
    return ordinal === undefined ? undefined : this.events[ordinal];
  }

  emit(type: EventType, node: NodeRecord, cause: Cause, wasVacant = false): void {
    const { revision } = this;
    const position = { revision, ordinal: this.#events?.length ?? 0 };
    node.lastEventRevision = revision;
    this.#lastOrdinals?.set(node.path, position.ordinal);
    this.state.access.markUsed(node.access, revision);
    const override = this.state.getOverride(node.path);
    const extension = this.state.extensions.get(node.path);
    this.dataBytes += node.dataLength + (extension ? this.state.extensions.getBytes(extension) : 0);
    this.dataBytes += measureAcl(node.access.entries);
    const isHidden = this.state.hidden.includes(node);
    const event = new NodeEvent({ type, cause, wasVacant, isHidden }, node, position, {
      override,
      extension,
      keyMetadata: this.state.keys.getMetadata(node.path),
    });
    // Most entries emit a single event, and the array is retained for a long time. A literal avoids
    // the sixteen spare slots that V8 allocates on `push`.
    if (this.#events === undefined) this.#events = [event];
    else this.#events.push(event);
  }

  /**
   * Records in the parent's `childrenRevision` a change that leaves no trace on the node itself.
   */
  touchParent(node: NodeRecord): void {
    this.#recordChildChange(node.parent!, 'deleted');
  }

  /**
   * Updates a service node's stat as if a child was created or deleted. ZooKeeper clients cannot
   * see timed-out instances, so to them a timeout is a deletion and a re-registration is a
   * creation.
   */
  #recordChildChange(parent: NodeRecord, change: 'created' | 'deleted'): void {
    this.#beforeChange(parent);
    const { stat } = parent;
    // Only ever increment `createCount`: ZooKeeper's child version (`cversion`) is derived from it
    // and must not decrease.
    if (change === 'created') stat.createCount++;
    stat.childrenRevision = this.revision;
    this.state.rewrite(parent, stat);
  }

  /**
   * The identities of the client that sent this entry, or undefined if a member sent it with the
   * member's own permissions. A session must not inherit a member's permissions, or it would
   * survive the revocation of its user's access.
   */
  get userIdentities(): readonly string[] | undefined {
    const { identities } = this.envelope;
    return identities.includes(LOCAL_MEMBER_IDENTITY) ? undefined : identities;
  }

  /**
   * Stores the sender's identities on its session, so that the session's ephemeral nodes can be
   * removed if those identities later lose their permissions (`state/rbac/revocation.ts`).
   */
  #recordSessionIdentities(): void {
    const { session, userIdentities: identities } = this;
    if (session === undefined || identities === undefined) return;
    if (isSameIdentities(session.identities, identities)) return;
    this.state.tracker.touch(session);
    session.identities = identities;
  }

  #queueDeparture(node: NodeRecord, cause: Cause, author: ChangeAuthor): void {
    const { revision, time } = this;
    const owner = this.state.ownerOf(node);
    const departureCause = { cause, revision, time, author };
    const details =
      cause === 'takeover' ? buildDepartureDetails(node, owner, departureCause) : undefined;
    const agentHost = this.state.extensions.get(node.path)?.health.annotations?.host;
    this.#departures ??= [];
    this.#departures.push({ node, owner, departureCause, data: node.data, agentHost, details });
  }

  #writeData(node: NodeRecord, stat: MutableNodeStat, data: Uint8Array): void {
    const author = hasAuthor(node) ? this.#retireValue(node, stat, data) : NO_AUTHOR_BYTES;
    if (isInstance(node) || isServicesRoot(node.parent?.path)) this.#recordPreviousVersion(node);
    stat.modifyRevision = this.revision;
    stat.modifyTime = this.time;
    stat.version = nextVersion(stat.version);
    stat.dataLength = data.length;
    this.state.rewrite(node, stat, { data, author });
    this.state.tracker.addUnhashedBytes(data.length);
  }

  #recordPreviousVersion(node: NodeRecord): void {
    this.#previousVersions ??= new Map();
    if (this.#previousVersions.has(node)) return;
    const extension = this.state.extensions.get(node.path);
    this.#previousVersions.set(node, { data: node.data, owner: node.owner, extension });
  }

  /**
   * Called before a node's data is overwritten or deleted. The old value is added to the value
   * history if the change names its actor, or if the value was current for a long time or was
   * written by a different actor. `newData` is undefined if the node is being deleted. Returns the
   * encoded author of the new value.
   */
  #retireValue(
    node: NodeRecord,
    { modifyTime }: Pick<NodeStat, 'modifyTime'>,
    newData: Uint8Array | undefined,
  ): Uint8Array {
    const by = this.#author;
    const isWorthRetaining = wasValueStable(modifyTime, this.time) || !wasWrittenBy(node, by.bytes);
    const isOperatorChange = this.author.actor !== '';
    if ((isOperatorChange || isWorthRetaining) && isDataLost(node.data, newData)) {
      const { path, bytes, offset, large } = node;
      this.#replacedValues ??= [];
      this.#replacedValues.push({
        path,
        row: { bytes, offset, large },
        isDeleted: newData === undefined,
        by,
        flags: this.#findReplacedFlags(path),
        isOperatorChange,
      });
    }
    return by.bytes;
  }

  #findReplacedFlags(path: string): string | undefined {
    if (this.state.version.current < HISTORY_FLAGS_VERSION || !isKeyPath(path)) return undefined;
    return (this.getPreviousKey(path) ?? this.state.keys.get(path) ?? NO_KEY_METADATA).flags;
  }

  get #author(): EncodedAuthor {
    return resolveAuthor(this.author, this.envelope.identities);
  }

  #beforeChange(node: NodeRecord): void {
    this.state.tracker.touch(node);
    this.#undo?.push(undoChanged(this.state, node));
  }
}

/**
 * Returns whether a write discards data. Empty data and data that is rewritten unchanged do not
 * count.
 */
function isDataLost(data: Uint8Array, newData: Uint8Array | undefined): boolean {
  return data.length > 0 && (newData === undefined || !isSameData(data, newData));
}

/**
 * Increments a version and wraps it to 0 at the 32-bit limit. ZooKeeper clients could neither
 * compare nor set a larger version.
 */
function nextVersion(version: number): number {
  return version >= NODE_VERSION_MAX ? 0 : version + 1;
}

function isSameIdentities(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((identity, i) => identity === b[i]);
}

export function rejected(code: RejectionCode, detail: string, position = 0): RejectedOutcome {
  return { type: 'refused', code, position, detail };
}

export const DONE: DoneOutcome = { type: 'done' };

export const NO_INCARNATION = asRevision(NO_INDEX);

/**
 * Returns a function that undoes a node's creation when a transaction rolls back. It is a separate
 * function because a closure inside `create` would slow down every call, even outside transactions.
 */
function undoCreated(state: TreeState, node: NodeRecord): () => void {
  const { lastEventRevision } = node.access;
  return () => {
    state.tracker.markRemoved(node);
    state.unlinkNode(node);
    state.rows.release(node);
    node.access.lastEventRevision = lastEventRevision;
  };
}

function undoDeleted(state: TreeState, node: NodeRecord): () => void {
  return () => {
    state.linkNode(node);
    state.tracker.markRestored(node);
    state.rows.restore(node);
  };
}

function undoChanged(state: TreeState, node: NodeRecord): () => void {
  const { bytes, offset, large } = node;
  return () => state.revertRow(node, { bytes, offset, large });
}
