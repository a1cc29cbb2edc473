/**
 * The tables of the replicated state, bundled, and the few changes that touch more than one of them.
 * Everything here but the history is the same on every member at the same revision.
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

/** The data of a node, and who wrote them (`codec/author.ts`). */
export interface Written {
  readonly data: Uint8Array;
  readonly author: Uint8Array;
}

/** Of the roots, until somebody writes there. */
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
  /** All but nodes and sessions, by the names of their rows. */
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
  /** Containers and ttl nodes: those that may go by themselves. */
  readonly fading = new Set<NodeRecord>();
  readonly history: History;
  /** Last applied. */
  revision: Revision;
  readonly #head = new ByteWriter();

  /** Of all nodes but the root: their paths and data, in characters and bytes. */
  dataBytes = 0;
  ephemeralCount = 0;

  constructor(options: HistoryOptions = {}, revision: Revision = NO_INDEX) {
    this.revision = revision;
    this.history = new History(revision, options);
    this.write(this.nodes.root, EMPTY_ROOT, NOTHING);
  }

  /** The row of a node that is not linked yet. */
  write(node: NodeRecord, stat: NodeStat, { data, author }: Written): void {
    this.#head.clear();
    writeNodeHead({ stat, author, acl: node.access.entries, data }, this.#head);
    this.rows.put(node, this.#head.finish(), data);
  }

  /** In place of what a linked node had; left out: its data are the same. */
  rewrite(node: NodeRecord, stat: NodeStat, written?: Written): void {
    const { data, author } = written ?? { data: node.data, author: authorBytesOf(node) };
    this.#chargeMore(node, data.length);
    this.write(node, stat, { data, author });
  }

  /** A linked node gets a row again that it had before. */
  putBack(node: NodeRecord, row: StoredRow): void {
    this.#chargeMore(node, dataLengthOf(row));
    this.rows.putBack(node, row);
  }

  #chargeMore(node: NodeRecord, length: number): void {
    if (node.parent !== undefined) this.dataBytes += length - node.dataLength;
    if (this.quotas.size > 0) this.quotas.charge(node, 0, length - node.dataLength);
  }

  /** Of a namespace; it has its row. Every other one has a parent. */
  addRoot(node: NodeRecord): void {
    this.nodes.addRoot(node);
    this.access.hold(node.access);
    if (this.quotas.size > 0) this.quotas.charge(node, 1, node.dataLength);
  }

  removeRoot(node: NodeRecord): void {
    this.nodes.removeRoot(node);
    this.access.release(node.access, this.history.floor);
  }

  /** A node that has its row. */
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

  /** Of a linked node, whose row must follow. */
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

  /** An ephemeral node gets the owner that its row names. */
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

  /** What somebody has registered is his while his session lives, and he may still register there. */
  isOwnInstance({ identities, session }: Registrant, path: string): boolean {
    if (session === NO_SESSION || !isInstancePath(path)) return false;
    return this.nodes.get(path)?.owner === session && this.rights.may(identities, 'register', path);
  }

  /**
   * Why somebody is not let into the namespace with this root: the same words whether it does not exist or is not for him.
   */
  closedProblem(root: string, identities: readonly string[]): string | undefined {
    const { nodes, rights } = this;
    // Most clusters have one: each request asks.
    if (root === ROOT && nodes.rootCount === 0) return undefined;
    const isHome = identities.every((identity) => countsIn(root, identity));
    const isGuest = root === ROOT || rights.mode !== 'enforce' || rights.isKnown(identities, root);
    if (nodes.get(root) !== undefined && isHome && isGuest) return undefined;
    const namespace = namespaceOf(root) || DEFAULT_NAMESPACE;
    return `there is no namespace "${namespace}" for ${identities.at(-1) ?? ANYBODY}`;
  }
}

function isFading(node: NodeRecord): boolean {
  return node.kind === 'container' || node.kind === 'ttl';
}

type Draft<Row> = { -readonly [Name in keyof Row]: Row[Name] };

/**
 * The cluster version as a row of the state: what may be written into log and state from here on. There is no row
 * while it is the first.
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

  /** The next needs no operator. */
  get isAuto(): boolean {
    return this.#record?.row.isAuto ?? false;
  }

  /** It never falls. */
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
 * For each member that ever forwarded a request: its boot and the last of its numbers that was applied.
 * Apply accepts exactly the next number, so an entry that reaches the log twice counts once.
 */
class OriginTable {
  readonly #byMember = new Map<MemberId, KeptRow<Draft<OriginRow>>>();
  readonly #tracker: Tracker;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  /** Whether this request is the next of its origin; if so it is counted. */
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
