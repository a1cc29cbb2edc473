/**
 * The table of all nodes, indexed by path. A `NodeRecord` holds only the links to its parent and
 * children; its data and metadata are in an encoded row that is replaced on every change. Code
 * outside the state machine gets only `NodeStat` or `TreeNode` copies. Invariant: a record is in
 * the table exactly when it is in its parent's child list.
 */

import type { ByteWriter } from '../../common/codec/byte-buffer.js';
import { writeNodeKey } from '../../common/codec/checkpoint-row.js';
import { decodeHostPort, isCopyPath, isServicesRoot } from '../../common/codec/instance.js';
import type { MutableNodeStat } from '../../common/codec/node-row.js';
import { assert } from '../../common/lib/assert.js';
import type { Revision, SessionId } from '../../common/model/id-types.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import type { NodeKind } from '../../common/model/node.js';
import { compareNames, ROOT } from '../../common/model/path.js';
import { endsWithCopyId } from '../../common/model/regions.js';
import { type AccessList, OPEN_ACCESS } from './acl.js';
import { ChildList } from './child-list.js';
import { TrackedRow } from './dirty-tracking.js';
import {
  NO_SLAB,
  type RowOwner,
  readDataLength,
  readHeaderLength,
  readRowData,
  readRowKind,
  readRowStat,
  readStatField,
  type Slab,
  writeStoredRow,
} from './node-row-allocator.js';
import { OVERHEAD_BYTES, toConsumer } from './storage-usage.js';

/** The part of a row's header that a node's overhead covers, so that a new version adds nothing. */
const HEADER_BYTES_INCLUDED = 160;

export class NodeRecord extends TrackedRow implements RowOwner {
  readonly path: string;
  readonly parent: NodeRecord | undefined;
  /** The interned form of the ACL in the node's row, ready for permission checks. */
  access: AccessList;
  children: ChildList<NodeRecord> | undefined = undefined;
  slab: Slab = NO_SLAB;
  offset = 0;
  large: Uint8Array | undefined = undefined;
  /**
   * No event of this node has a later revision. It is not part of the replicated state, and ignores
   * the events from before the state was loaded.
   */
  lastEventRevision = 0;

  constructor(path: string, access: AccessList, parent: NodeRecord | undefined) {
    super();
    this.path = path;
    this.parent = parent;
    this.access = access;
  }

  get rowKey(): string {
    return this.path;
  }

  get aclId(): number {
    return this.access.id;
  }

  get bytes(): Uint8Array {
    return this.slab.bytes;
  }

  /** A view of the node's data. The bytes are immutable, because a change writes a new row. */
  get data(): Uint8Array {
    return readRowData(this);
  }

  get dataLength(): number {
    return readDataLength(this);
  }

  get childCount(): number {
    return this.children === undefined ? 0 : this.children.size;
  }

  /**
   * The node's metadata, decoded into a new object on each access. Modifying the object does not
   * affect the node until it is passed to `TreeState.rewrite`.
   */
  get stat(): MutableNodeStat {
    return readRowStat(this, this.childCount);
  }

  get kind(): NodeKind {
    return readRowKind(this);
  }

  /** The owning session. It is NO_SESSION unless the node is ephemeral. */
  get owner(): SessionId {
    return readStatField(this, 'owner') as SessionId;
  }

  get version(): number {
    return readStatField(this, 'version');
  }

  get createCount(): number {
    return readStatField(this, 'createCount');
  }

  get createRevision(): Revision {
    return readStatField(this, 'createRevision') as Revision;
  }

  get ordinal(): number {
    return readStatField(this, 'ordinal');
  }

  override get consumer(): string {
    return toConsumer(this.path);
  }

  measure(): number {
    const { parent, path, dataLength } = this;
    const headerBytes = Math.max(0, readHeaderLength(this) - HEADER_BYTES_INCLUDED);
    const bytes = OVERHEAD_BYTES.node + 2 * path.length + headerBytes + dataLength;
    if (isServicesRoot(parent?.path)) return bytes + OVERHEAD_BYTES.service + dataLength;
    if (!isServicesRoot(parent?.parent?.path)) return bytes;
    // Members also hold an instance in decoded form. A large one may consist of many short tags.
    return (
      bytes +
      Math.max(OVERHEAD_BYTES.instance + dataLength, 6 * (dataLength - OVERHEAD_BYTES.instance))
    );
  }

  writeKey(writer: ByteWriter): void {
    writeNodeKey(this.path, writer);
  }

  writeValue(writer: ByteWriter): void {
    writeStoredRow(this, writer);
  }
}

export class NodeTable {
  readonly #byPath = new Map<string, NodeRecord>();
  /** The roots of the non-default namespaces, each with its namespace's node count. */
  readonly #roots = new Map<string, { readonly node: NodeRecord; count: number }>();
  /** The root of the default namespace, which always exists. `TreeState` writes its row. */
  readonly root = new NodeRecord(ROOT, OPEN_ACCESS, undefined);

  constructor() {
    this.#byPath.set(ROOT, this.root);
  }

  get size(): number {
    return this.#byPath.size;
  }

  get(path: string): NodeRecord | undefined {
    return this.#byPath.get(path);
  }

  values(): Iterable<NodeRecord> {
    return this.#byPath.values();
  }

  /** The number of namespaces other than the default one. */
  get rootCount(): number {
    return this.#roots.size;
  }

  /** The roots of the non-default namespaces, sorted by name. */
  get roots(): readonly NodeRecord[] {
    const roots = [...this.#roots.values()].map(({ node }) => node);
    return roots.sort((a, b) => compareNames(a.path, b.path));
  }

  /** Returns the number of nodes in a namespace, including its root. */
  countIn(root: string): number {
    if (root !== ROOT) return this.#roots.get(root)?.count ?? 0;
    let otherNamespaceCount = 0;
    for (const { count } of this.#roots.values()) otherNamespaceCount += count;
    return this.#byPath.size - otherNamespaceCount;
  }

  /** Adds the root node of a namespace. */
  addRoot(node: NodeRecord): void {
    this.#byPath.set(node.path, node);
    this.#roots.set(node.path, { node, count: 1 });
  }

  removeRoot(node: NodeRecord): void {
    assert(node.childCount === 0, 'cannot remove a namespace that has nodes');
    this.#byPath.delete(node.path);
    this.#roots.delete(node.path);
  }

  link(node: NodeRecord): void {
    assert(node.parent !== undefined, 'only the root has no parent');
    this.#byPath.set(node.path, node);
    this.#adjustNamespaceCount(node, 1);
    node.parent.children ??= new ChildList<NodeRecord>();
    node.parent.children.insert(node);
  }

  unlink(node: NodeRecord): void {
    const siblings = node.parent?.children;
    assert(siblings !== undefined, 'node without a parent');
    assert(node.childCount === 0, 'cannot unlink a node that has children');
    siblings.remove(node);
    if (siblings.size === 0) node.parent!.children = undefined;
    this.#byPath.delete(node.path);
    this.#adjustNamespaceCount(node, -1);
  }

  #adjustNamespaceCount({ path }: NodeRecord, delta: 1 | -1): void {
    const root = this.#roots.size === 0 ? ROOT : extractNamespaceRoot(path);
    if (root !== ROOT) this.#roots.get(root)!.count += delta;
  }
}

/** Yields the children of a node. The iterator is valid until the next change. */
export function* iterateChildren(node: NodeRecord | undefined): Iterable<NodeRecord> {
  const cursor = node?.children?.cursor();
  for (let child = cursor?.next(); child !== undefined; child = cursor!.next()) yield child;
}

/**
 * Returns whether the node is at an instance path (`/services/<service>/<id>`), whether or not its
 * data is a valid instance.
 */
export function isInstance(node: NodeRecord): boolean {
  return isServicesRoot(node.parent?.parent?.path) && !endsWithCopyId(node.path);
}

/** Returns whether the node is a copy from another region, which is not an instance of this one. */
export function isCopy(node: NodeRecord): boolean {
  return isCopyPath(node.path);
}

/** Yields the children of a service, except copies. The iterator is valid until the next change. */
export function* iterateInstances(service: NodeRecord | undefined): Iterable<NodeRecord> {
  for (const node of iterateChildren(service)) if (!endsWithCopyId(node.path)) yield node;
}

/**
 * Returns whether the node is at an instance path but holds no valid instance, as when it was
 * created manually.
 */
export function isVacant(node: NodeRecord): boolean {
  return isInstance(node) && decodeHostPort(node.data) === undefined;
}
