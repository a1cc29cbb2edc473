/**
 * All tables of the replicated state, and the few mutations that span several of them. Everything
 * here except the event history is identical on every member at the same revision.
 */

import { encodeAuthor } from '../../common/codec/author.js';
import type { EpochStartRow, StorageQuotaRow } from '../../common/codec/auxiliary-table-rows.js';
import { ByteWriter } from '../../common/codec/byte-buffer.js';
import type { OriginRow, VersionRow } from '../../common/codec/checkpoint-row.js';
import { isInServicesTree, isInstancePath } from '../../common/codec/instance.js';
import { writeNodeHeader } from '../../common/codec/node-row.js';
import { ANONYMOUS_IDENTITY } from '../../common/model/access.js';
import type { AgentProblem } from '../../common/model/agent-problems.js';
import { NO_AUTHOR } from '../../common/model/audit-records.js';
import { FIRST_VERSION } from '../../common/model/cluster-version.js';
import type { Origin } from '../../common/model/command.js';
import {
  type MemberId,
  NO_INDEX,
  NO_SESSION,
  type Revision,
  type SessionId,
} from '../../common/model/id-types.js';
import {
  DEFAULT_NAMESPACE,
  extractNamespaceRoot,
  isIdentityValidIn,
  toNamespaceName,
} from '../../common/model/namespace.js';
import type { NodeStat, Override } from '../../common/model/node.js';
import { ROOT } from '../../common/model/path.js';
import { NO_STORAGE_QUOTA, type StorageStatus } from '../../common/model/storage-quota.js';
import { type AccessList, AccessTable, type AclChange } from './acl.js';
import { AuditLog } from './audit.js';
import { findClientAccount } from './client-accounts.js';
import { DepartureTable } from './departed-instances.js';
import { DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { EventHistory, type EventHistoryOptions } from './event-history.js';
import { FormerPrimaryTable } from './former-primaries.js';
import { HiddenNodes } from './hidden-nodes.js';
import { HostIndex } from './hosts/host-index.js';
import { HostTable } from './hosts/host-table.js';
import { ExtensionTable, HostMaintenanceTable } from './instance-extensions.js';
import { OverrideTable } from './instance-overrides.js';
import { LockReader } from './key-locks/reader.js';
import { KeyTable, LockSessionTable } from './key-locks/tables.js';
import {
  NO_DATA,
  RowStore,
  readAuthorBytes,
  readDataLength,
  type StoredRow,
} from './node-row-allocator.js';
import { type NodeRecord, NodeTable } from './node-table.js';
import { PrimaryTable } from './primary-records.js';
import { QueueIndex } from './queues/queue-index.js';
import { QuotaTable } from './quotas.js';
import { RbacPolicy } from './rbac/policy.js';
import { RegionTables } from './regions/tables.js';
import { ServiceCountsCache } from './service-counts-cache.js';
import { type SessionRecord, SessionTable } from './sessions.js';
import { SingleRowTable } from './single-row-table.js';
import { StorageUsage } from './storage-usage.js';
import { SuspectTable } from './suspect-instances.js';
import { TagHistoryTable } from './tag-history.js';
import { ValueHistory } from './value-history.js';

export const EMPTY_ROOT: NodeStat = {
  kind: 'persistent',
  createRevision: NO_INDEX,
  modifyRevision: NO_INDEX,
  childrenRevision: NO_INDEX,
  createTime: 0,
  modifyTime: 0,
  version: 0,
  createCount: 0,
  aclVersion: 0,
  owner: NO_SESSION,
  ttlMs: 0,
  ordinal: 0,
  sequence: 0,
  incarnation: NO_INDEX,
  dataLength: 0,
  childCount: 0,
};

/** A node's data and its encoded author (`codec/author.ts`). */
export interface NodeContent {
  readonly data: Uint8Array;
  readonly author: Uint8Array;
}

/** The initial content of a root node. */
export const EMPTY_CONTENT: NodeContent = { data: NO_DATA, author: encodeAuthor(NO_AUTHOR) };

export interface Registrant {
  readonly identities: readonly string[];
  readonly session: SessionId;
}

export class TreeState {
  readonly tracker: DirtyTracker = new DirtyTracker(
    new StorageUsage((row) => findClientAccount(row, this)),
  );
  readonly rows = new RowStore();
  readonly nodes = new NodeTable();
  readonly sessions = new SessionTable();
  readonly access = new AccessTable();
  /** The last replacement of a node's ACL. */
  lastAclChange: AclChange | undefined;
  readonly version = new ClusterVersion(this.tracker, (version) =>
    this.rbac.setClusterVersion(version),
  );
  readonly origins = new OriginTable(this.tracker);
  readonly overrides = new OverrideTable(this.tracker);
  readonly quotas = new QuotaTable(this.tracker);
  readonly storageQuota = new SingleRowTable<StorageQuotaRow>(this.tracker, 'Qstorage');
  readonly departures = new DepartureTable(this.tracker);
  readonly audit = new AuditLog(this.tracker);
  readonly valueHistory = new ValueHistory(this.tracker);
  readonly rbac = new RbacPolicy(this.tracker);
  readonly hidden: HiddenNodes = new HiddenNodes(this);
  readonly suspects = new SuspectTable(this.tracker);
  readonly extensions = new ExtensionTable(this.tracker, this.nodes);
  readonly hostMaintenance = new HostMaintenanceTable(this.tracker);
  readonly hosts = new HostTable(this.tracker, (id) =>
    this.markAccountChanged(this.sessions.get(id)),
  );
  readonly hostIndex = new HostIndex(this.nodes);
  readonly services: ServiceCountsCache = new ServiceCountsCache(this);
  readonly primaries = new PrimaryTable(this.tracker);
  readonly formerPrimaries = new FormerPrimaryTable(this.tracker);
  readonly tagHistory = new TagHistoryTable(this.tracker, this.nodes);
  readonly epochStart = new SingleRowTable<EpochStartRow>(this.tracker, 'Repoch');
  readonly lockSessions = new LockSessionTable(this.tracker);
  readonly queues: QueueIndex = new QueueIndex(this);
  readonly keys: KeyTable = new KeyTable(this.tracker, this.lockSessions, (row, delta) =>
    this.queues.addKey(row, delta),
  );
  readonly locks: LockReader = new LockReader(this);
  readonly regions: RegionTables = new RegionTables(this);
  /** All tables except nodes and sessions, keyed by the `table` tag of their rows. */
  readonly tables = {
    version: this.version,
    origin: this.origins,
    override: this.overrides,
    quota: this.quotas,
    storageQuota: this.storageQuota,
    departure: this.departures,
    audit: this.audit,
    past: this.valueHistory,
    rule: this.rbac,
    primary: this.primaries,
    formerPrimaries: this.formerPrimaries,
    tagHistory: this.tagHistory,
    epochStart: this.epochStart,
    suspect: this.suspects,
    extension: this.extensions,
    hostMaintenance: this.hostMaintenance,
    host: this.hosts,
    lockSession: this.lockSessions,
    key: this.keys,
    regionName: this.regions.name,
    regionLink: this.regions.links,
    import: this.regions.imports,
  };
  /** The container and TTL nodes, which the leader may delete automatically. */
  readonly reapCandidates = new Set<NodeRecord>();
  readonly history: EventHistory;
  /** The revision of the last applied entry. */
  revision: Revision;
  readonly #headerWriter = new ByteWriter();

  /** The total size of all nodes except the roots: path characters plus data bytes. */
  dataBytes = 0;
  ephemeralCount = 0;

  constructor(options: EventHistoryOptions = {}, revision: Revision = NO_INDEX) {
    this.revision = revision;
    this.lockSessions.changeRevision = revision;
    this.history = new EventHistory(revision, options);
    this.write(this.nodes.root, EMPTY_ROOT, EMPTY_CONTENT);
    this.tracker.usage.charge(this.nodes.root);
  }

  /** The storage quota, and its usage as of the last `tracker.usage.update()` or log entry. */
  get storage(): StorageStatus {
    const { limitBytes, capacityBytes, isConfigured } = this.storageQuota.get() ?? NO_STORAGE_QUOTA;
    const usedBytes = this.tracker.usage.bytes + this.access.bytes;
    return { usedBytes, limitBytes, capacityBytes, isConfigured };
  }

  /** Writes the row of a node that is not linked into the tree yet. */
  write(node: NodeRecord, stat: NodeStat, { data, author }: NodeContent): void {
    this.#headerWriter.clear();
    writeNodeHeader({ stat, author, acl: node.access.entries, data }, this.#headerWriter);
    this.rows.put(node, this.#headerWriter.finish(), data);
  }

  /**
   * Replaces the stored row of a node that is already in the tree. If `content` is omitted, the
   * data and author stay the same.
   */
  rewrite(node: NodeRecord, stat: NodeStat, content?: NodeContent): void {
    const { data, author } = content ?? { data: node.data, author: readAuthorBytes(node) };
    this.#chargeDataChange(node, data.length);
    this.write(node, stat, { data, author });
  }

  /**
   * Restores an earlier version of a node's stored row and updates size and quota usage. Used to
   * roll back a transaction.
   */
  revertRow(node: NodeRecord, row: StoredRow): void {
    this.#chargeDataChange(node, readDataLength(row));
    this.rows.revertTo(node, row);
  }

  #chargeDataChange(node: NodeRecord, length: number): void {
    if (node.parent !== undefined) this.dataBytes += length - node.dataLength;
    if (this.quotas.size > 0) this.quotas.charge(node, 0, length - node.dataLength);
  }

  /**
   * Adds the root node of a namespace, whose row must already be written. Only roots have no
   * parent.
   */
  addRoot(node: NodeRecord): void {
    this.nodes.addRoot(node);
    this.access.retain(node.access);
    if (this.quotas.size > 0) this.quotas.charge(node, 1, node.dataLength);
  }

  removeRoot(node: NodeRecord): void {
    this.nodes.removeRoot(node);
    this.access.release(node.access, this.history.compactRevision);
  }

  /** Links a node into the tree and updates all counters. Its row must already be written. */
  linkNode(node: NodeRecord): void {
    this.nodes.link(node);
    this.access.retain(node.access);
    this.addToOwner(node);
    this.queues.addNode(node, 1);
    this.dataBytes += node.path.length + node.dataLength;
    if (isReapableKind(node)) this.reapCandidates.add(node);
    if (this.quotas.size > 0) this.quotas.charge(node, 1, node.dataLength);
  }

  unlinkNode(node: NodeRecord): void {
    this.nodes.unlink(node);
    this.access.markUsed(node.access, this.revision);
    this.access.release(node.access, this.history.compactRevision);
    this.removeFromOwner(node);
    this.queues.addNode(node, -1);
    this.dataBytes -= node.path.length + node.dataLength;
    if (isReapableKind(node)) this.reapCandidates.delete(node);
    if (this.quotas.size > 0) this.quotas.charge(node, -1, -node.dataLength);
  }

  /** Sets the ACL of a linked node. The caller must then rewrite the node's row. */
  setAccess(node: NodeRecord, access: AccessList): void {
    this.access.retain(access);
    this.access.release(node.access, this.history.compactRevision);
    this.lastAclChange = { path: node.path, previous: node.access, current: access };
    node.access = access;
  }

  addSession(session: SessionRecord): void {
    this.tracker.markCreated(session);
    this.sessions.add(session);
  }

  /** Removes a session. If it is that of an agent, the agent is down from `time` on. */
  removeSession(
    session: SessionRecord,
    time: number,
    agentProblems: readonly AgentProblem[],
  ): void {
    this.hosts.endSession(session.id, time, agentProblems);
    this.tracker.markRemoved(session);
    this.sessions.remove(session);
  }

  /** Adds an ephemeral node to the session that its row names as the owner. */
  addToOwner(node: NodeRecord): void {
    if (node.owner === NO_SESSION) return;
    this.ephemeralCount++;
    this.ownerOf(node)?.ephemerals.add(node);
    this.#countRegistration(node, 1);
  }

  removeFromOwner(node: NodeRecord): void {
    if (node.owner === NO_SESSION) return;
    this.ephemeralCount--;
    // A placeholder that has replaced the owner under the same ID does not have the node yet.
    if (this.ownerOf(node)?.ephemerals.delete(node)) this.#countRegistration(node, -1);
  }

  #countRegistration(node: NodeRecord, delta: number): void {
    const session = this.ownerOf(node);
    if (session === undefined || !isInServicesTree(node.path)) return;
    session.registrationCount += delta;
    this.markAccountChanged(session);
  }

  /** Call it when another row has changed the result of `findClientAccount` for this one. */
  markAccountChanged(row: TrackedRow | undefined): void {
    if (row !== undefined) this.tracker.usage.markChanged(row);
  }

  ownerOf(node: NodeRecord): SessionRecord | undefined {
    return node.owner === NO_SESSION ? undefined : this.sessions.get(node.owner);
  }

  /**
   * Returns the override in force for an instance: its own, or else the drain of its host. For an
   * instance whose annotations are not stored, pass those from `resolveHost`.
   */
  getOverride(
    path: string,
    annotations?: { readonly drainedHost?: string | undefined },
  ): Override | undefined {
    const own = this.overrides.get(path);
    if (own !== undefined || !this.hosts.hasDrains) return own;
    const host = (annotations ?? this.extensions.get(path)?.health.annotations)?.drainedHost;
    const drain = host && this.hosts.get(extractNamespaceRoot(path), host)?.drain;
    if (!drain) return undefined;
    const { actor, reason, until, revision } = drain;
    return { action: 'drain', actor, reason, until, revision, host };
  }

  /**
   * Returns whether the client's session owns the instance at this path, and the client still has
   * permission to register there.
   */
  isOwnInstance({ identities, session }: Registrant, path: string): boolean {
    if (session === NO_SESSION || !isInstancePath(path)) return false;
    return (
      this.nodes.get(path)?.owner === session && this.rbac.isAllowed(identities, 'register', path)
    );
  }

  /**
   * Returns an error message if the client may not use the namespace with this root. The message is
   * the same whether the namespace does not exist or the client is not allowed in.
   */
  checkNamespaceAccess(root: string, identities: readonly string[]): string | undefined {
    const { nodes, rbac } = this;
    // Fast path for the common case of a single namespace. This check runs on every request.
    if (root === ROOT && nodes.rootCount === 0) return undefined;
    const areIdentitiesValid = identities.every((identity) => isIdentityValidIn(root, identity));
    const isAdmitted =
      root === ROOT || rbac.mode !== 'enforce' || rbac.hasAnyRole(identities, root);
    if (nodes.get(root) !== undefined && areIdentitiesValid && isAdmitted) return undefined;
    const namespace = toNamespaceName(root) || DEFAULT_NAMESPACE;
    return `namespace "${namespace}" does not exist or is not accessible to ${identities.at(-1) ?? ANONYMOUS_IDENTITY}`;
  }
}

function isReapableKind(node: NodeRecord): boolean {
  return node.kind === 'container' || node.kind === 'ttl';
}

type Mutable<Row> = { -readonly [Name in keyof Row]: Row[Name] };

/**
 * The cluster version, stored as a row of the state. It determines which formats may be written to
 * the log and the state. No row exists while the cluster is at the first version.
 */
class ClusterVersion {
  #record: RetainedRow<VersionRow> | undefined;
  readonly #tracker: DirtyTracker;
  readonly #onChange: (version: number) => void;

  constructor(tracker: DirtyTracker, onChange: (version: number) => void) {
    this.#tracker = tracker;
    this.#onChange = onChange;
  }

  get current(): number {
    return this.#record?.row.version ?? FIRST_VERSION;
  }

  /**
   * Whether the cluster upgrades to the next cluster version automatically, without an operator
   * request.
   */
  get isAuto(): boolean {
    return this.#record?.row.isAuto ?? false;
  }

  /** Raises the cluster version. It never decreases. */
  raise(targetVersion: number, isAuto = this.isAuto): void {
    const row: VersionRow = {
      table: 'version',
      version: Math.max(targetVersion, this.current),
      isAuto,
    };
    if (row.version === this.current && isAuto === this.isAuto) return;
    if (this.#record === undefined) return this.#tracker.markCreated(this.load(row));
    this.#tracker.touch(this.#record);
    this.#record.row = row;
    this.#onChange(row.version);
  }

  load(row: VersionRow): TrackedRow {
    this.#record = new RetainedRow('v', row);
    this.#onChange(row.version);
    return this.#record;
  }

  records(): Iterable<TrackedRow> {
    return this.#record === undefined ? [] : [this.#record];
  }
}

/**
 * Deduplicates the requests that members forward to the leader. For each member, it stores the boot
 * number (which increases on every restart) and the last applied request number. Only the next
 * number is accepted, so an entry that reaches the log twice is applied once.
 */
class OriginTable {
  readonly #byMember = new Map<MemberId, RetainedRow<Mutable<OriginRow>>>();
  readonly #tracker: DirtyTracker;

  constructor(tracker: DirtyTracker) {
    this.#tracker = tracker;
  }

  /**
   * Returns whether this request has the next expected number from the member that forwarded it,
   * and records the number if so.
   */
  accept({ member, boot, number }: Origin): boolean {
    if (number === 0) return true;
    const record = this.#byMember.get(member);
    const row = record?.row;
    const next = row?.boot === boot ? row.number + 1 : 1;
    if (number !== next || (row !== undefined && boot < row.boot)) return false;
    if (record === undefined) {
      this.#tracker.markCreated(this.load({ table: 'origin', member, boot, number }));
      return true;
    }
    this.#tracker.touch(record);
    record.row.boot = boot;
    record.row.number = number;
    return true;
  }

  get(member: MemberId): OriginRow | undefined {
    return this.#byMember.get(member)?.row;
  }

  records(): Iterable<TrackedRow> {
    return this.#byMember.values();
  }

  load(row: OriginRow): TrackedRow {
    const record = new RetainedRow(`o${row.member}`, row);
    this.#byMember.set(row.member, record);
    return record;
  }
}
