/**
 * All tables of the replicated state, and the few mutations that span several of them. Everything
 * here except the event history is identical on every member at the same revision.
 */
import { encodedAuthor } from '../codec/author.js';
import { ByteWriter } from '../codec/byte-buffer.js';
import { isInstancePath } from '../codec/instance.js';
import { writeNodeHead } from '../codec/node-row.js';
import type { OriginRow, VersionRow } from '../codec/row.js';
import { ANYBODY } from '../model/access.js';
import { NOBODY } from '../model/audit-records.js';
import { FIRST_VERSION } from '../model/cluster-version.js';
import type { Origin } from '../model/command.js';
import {
  type MemberId,
  NO_INDEX,
  NO_SESSION,
  type Revision,
  type SessionId,
} from '../model/ids.js';
import { countsIn, DEFAULT_NAMESPACE, namespaceOf } from '../model/namespace.js';
import type { NodeStat } from '../model/node.js';
import { ROOT } from '../model/path.js';
import { type AccessList, AccessTable } from './acl.js';
import { AuditLog } from './audit.js';
import { DepartureTable } from './departures.js';
import { KeptRow, type TrackedRow, Tracker } from './dirty-tracking.js';
import { History, type HistoryOptions } from './event-history.js';
import { HiddenNodes } from './hidden.js';
import { type NodeRecord, NodeTable } from './nodes.js';
import { OverrideTable } from './overrides.js';
import { QuotaTable } from './quotas.js';
import { Rights } from './rbac/policy.js';
import { authorBytesOf, dataLengthOf, NO_DATA, RowStore, type StoredRow } from './row-store.js';
import { type SessionRecord, SessionTable } from './sessions.js';
import { SuspectTable } from './suspects.js';
import { PastTable } from './value-history.js';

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
export interface Written {
  readonly data: Uint8Array;
  readonly author: Uint8Array;
}

/** The initial content of a root node. */
export const NOTHING: Written = { data: NO_DATA, author: encodedAuthor(NOBODY) };

export interface Registrant {
  readonly identities: readonly string[];
  readonly session: SessionId;
}

export class TreeState {
  readonly tracker = new Tracker();
  readonly rows = new RowStore();
  readonly nodes = new NodeTable();
  readonly sessions = new SessionTable();
  readonly access = new AccessTable();
  readonly version = new ClusterVersion(this.tracker);
  readonly origins = new OriginTable(this.tracker);
  readonly overrides = new OverrideTable(this.tracker);
  readonly quotas = new QuotaTable(this.tracker);
  readonly departures = new DepartureTable(this.tracker);
  readonly audit = new AuditLog(this.tracker);
  readonly past = new PastTable(this.tracker);
  readonly rights = new Rights(this.tracker);
  readonly hidden: HiddenNodes = new HiddenNodes(this);
  readonly suspects = new SuspectTable(this.tracker);
  /** All tables except nodes and sessions, keyed by the `table` tag of their rows. */
  readonly tables = {
    version: this.version,
    origin: this.origins,
    override: this.overrides,
    quota: this.quotas,
    departure: this.departures,
    audit: this.audit,
    past: this.past,
    rule: this.rights,
    suspect: this.suspects,
  };
  /** The container and TTL nodes, which the leader may delete automatically. */
  readonly fading = new Set<NodeRecord>();
  readonly history: History;
  /** The revision of the last applied entry. */
  revision: Revision;
  readonly #head = new ByteWriter();

  /** The total size of all nodes except the roots: path characters plus data bytes. */
  dataBytes = 0;
  ephemeralCount = 0;

  constructor(options: HistoryOptions = {}, revision: Revision = NO_INDEX) {
    this.revision = revision;
    this.history = new History(revision, options);
    this.write(this.nodes.root, EMPTY_ROOT, NOTHING);
  }

  /** Writes the row of a node that is not linked into the tree yet. */
  write(node: NodeRecord, stat: NodeStat, { data, author }: Written): void {
    this.#head.clear();
    writeNodeHead({ stat, author, acl: node.access.entries, data }, this.#head);
    this.rows.put(node, this.#head.finish(), data);
  }

  /**
   * Replaces the row of a linked node. If `content` is omitted, the data and author stay the same.
   */
  rewrite(node: NodeRecord, stat: NodeStat, written?: Written): void {
    const { data, author } = written ?? { data: node.data, author: authorBytesOf(node) };
    this.#chargeMore(node, data.length);
    this.write(node, stat, { data, author });
  }

  /** Restores an earlier row of a linked node. */
  putBack(node: NodeRecord, row: StoredRow): void {
    this.#chargeMore(node, dataLengthOf(row));
    this.rows.putBack(node, row);
  }

  #chargeMore(node: NodeRecord, length: number): void {
    if (node.parent !== undefined) this.dataBytes += length - node.dataLength;
    if (this.quotas.size > 0) this.quotas.charge(node, 0, length - node.dataLength);
  }

  /**
   * Adds the root node of a namespace, whose row must already be written. Only roots have no
   * parent.
   */
  addRoot(node: NodeRecord): void {
    this.nodes.addRoot(node);
    this.access.hold(node.access);
    if (this.quotas.size > 0) this.quotas.charge(node, 1, node.dataLength);
  }

  removeRoot(node: NodeRecord): void {
    this.nodes.removeRoot(node);
    this.access.release(node.access, this.history.floor);
  }

  /** Links a node into the tree and updates all counters. Its row must already be written. */
  linkNode(node: NodeRecord): void {
    this.nodes.link(node);
    this.access.hold(node.access);
    this.own(node);
    this.dataBytes += node.path.length + node.dataLength;
    if (isFading(node)) this.fading.add(node);
    if (this.quotas.size > 0) this.quotas.charge(node, 1, node.dataLength);
  }

  unlinkNode(node: NodeRecord): void {
    this.nodes.unlink(node);
    this.access.used(node.access, this.revision);
    this.access.release(node.access, this.history.floor);
    this.disown(node);
    this.dataBytes -= node.path.length + node.dataLength;
    if (isFading(node)) this.fading.delete(node);
    if (this.quotas.size > 0) this.quotas.charge(node, -1, -node.dataLength);
  }

  /** Sets the ACL of a linked node. The caller must then rewrite the node's row. */
  setAccess(node: NodeRecord, access: AccessList): void {
    this.access.hold(access);
    this.access.release(node.access, this.history.floor);
    node.access = access;
  }

  addSession(session: SessionRecord): void {
    this.tracker.created(session);
    this.sessions.add(session);
  }

  removeSession(session: SessionRecord): void {
    this.tracker.removed(session);
    this.sessions.remove(session);
  }

  /** Adds an ephemeral node to the session that its row names as the owner. */
  own(node: NodeRecord): void {
    if (node.owner === NO_SESSION) return;
    this.ephemeralCount++;
    this.ownerOf(node)?.ephemerals.add(node);
  }

  disown(node: NodeRecord): void {
    if (node.owner === NO_SESSION) return;
    this.ephemeralCount--;
    this.ownerOf(node)?.ephemerals.delete(node);
  }

  ownerOf(node: NodeRecord): SessionRecord | undefined {
    return node.owner === NO_SESSION ? undefined : this.sessions.get(node.owner);
  }

  /**
   * Returns whether the client's session owns the instance at this path, and the client still has
   * permission to register there.
   */
  isOwnInstance({ identities, session }: Registrant, path: string): boolean {
    if (session === NO_SESSION || !isInstancePath(path)) return false;
    return this.nodes.get(path)?.owner === session && this.rights.may(identities, 'register', path);
  }

  /**
   * Returns an error message if the client may not use the namespace with this root. The message is
   * the same whether the namespace does not exist or the client is not allowed in.
   */
  closedProblem(root: string, identities: readonly string[]): string | undefined {
    const { nodes, rights } = this;
    // Fast path for the common case of a single namespace. This check runs on every request.
    if (root === ROOT && nodes.rootCount === 0) return undefined;
    const isHome = identities.every((identity) => countsIn(root, identity));
    const isGuest = root === ROOT || rights.mode !== 'enforce' || rights.isKnown(identities, root);
    if (nodes.get(root) !== undefined && isHome && isGuest) return undefined;
    const namespace = namespaceOf(root) || DEFAULT_NAMESPACE;
    return `namespace "${namespace}" does not exist or is not accessible to ${identities.at(-1) ?? ANYBODY}`;
  }
}

function isFading(node: NodeRecord): boolean {
  return node.kind === 'container' || node.kind === 'ttl';
}

type Draft<Row> = { -readonly [Name in keyof Row]: Row[Name] };

/**
 * The cluster version, stored as a row of the state. It determines which formats may be written to
 * the log and the state. No row exists while the cluster is at the first version.
 */
class ClusterVersion {
  #record: KeptRow<VersionRow> | undefined;
  readonly #tracker: Tracker;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  get current(): number {
    return this.#record?.row.version ?? FIRST_VERSION;
  }

  /** Whether the next version is enabled without an operator request. */
  get isAuto(): boolean {
    return this.#record?.row.isAuto ?? false;
  }

  /** Raises the cluster version. It never decreases. */
  raise(asked: number, isAuto = this.isAuto): void {
    const row: VersionRow = { table: 'version', version: Math.max(asked, this.current), isAuto };
    if (row.version === this.current && isAuto === this.isAuto) return;
    if (this.#record === undefined) return this.#tracker.created(this.load(row));
    this.#tracker.touch(this.#record);
    this.#record.row = row;
  }

  load(row: VersionRow): TrackedRow {
    this.#record = new KeptRow('v', row);
    return this.#record;
  }

  records(): Iterable<TrackedRow> {
    return this.#record === undefined ? [] : [this.#record];
  }
}

/**
 * Deduplicates forwarded requests. For each member that ever forwarded one, it stores the member's
 * boot and its last applied request number. Only the next number is accepted, so an entry that
 * reaches the log twice is applied once.
 */
class OriginTable {
  readonly #byMember = new Map<MemberId, KeptRow<Draft<OriginRow>>>();
  readonly #tracker: Tracker;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  /** Returns whether this request is the next one from its origin, and records it if so. */
  accept({ member, boot, number }: Origin): boolean {
    if (number === 0) return true;
    const record = this.#byMember.get(member);
    const row = record?.row;
    const next = row?.boot === boot ? row.number + 1 : 1;
    if (number !== next || (row !== undefined && boot < row.boot)) return false;
    if (record === undefined) {
      this.#tracker.created(this.load({ table: 'origin', member, boot, number }));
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
    const record = new KeptRow(`o${row.member}`, row);
    this.#byMember.set(row.member, record);
    return record;
  }
}
