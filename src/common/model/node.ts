/** Types for tree nodes and their metadata, following ZooKeeper's data model and its full stat. */

import type { Revision, SessionId } from './id-types.js';
import type { InstanceExtension } from './instance-extension.js';
import type { KeyMetadata } from './key-locks.js';

/**
 * Sentinel for null node data, which ZooKeeper clients distinguish from empty data. Compare it by
 * identity. Code that does not check for it sees empty data.
 */
export const NULL_DATA = new Uint8Array(0);

/**
 * The lifetime of a node. A container node is deleted after its last child. A TTL node is deleted
 * once it has been unmodified and childless for `ttlMs`.
 */
export type NodeKind = 'persistent' | 'ephemeral' | 'container' | 'ttl';

/**
 * The highest node version, because ZooKeeper clients use a signed 32-bit integer. The version then
 * wraps to 0.
 */
export const NODE_VERSION_MAX = 0x7fff_ffff;

/** ACL permission bits, with the same values as in ZooKeeper. */
export const READ = 1;
export const WRITE = 2;
export const CREATE = 4;
export const DELETE = 8;
/** Permission to change the ACL itself. */
export const ADMIN = 16;
export const PERMISSIONS_ALL = READ | WRITE | CREATE | DELETE | ADMIN;

/** One entry of a node's ACL. It grants a bit mask of permissions to the identity `scheme:id`. */
export interface AclEntry {
  readonly scheme: string;
  readonly id: string;
  /** Bits as in ZooKeeper: 1 read, 2 write, 4 create, 8 delete, 16 admin. */
  readonly permissions: number;
}

/**
 * Node metadata: ZooKeeper's stat followed by Rollcall's own fields. Revisions correspond to zxids.
 */
export interface NodeStat {
  /** ZooKeeper's `cversion`, if it does not follow from the counts. Never stored. */
  readonly childrenVersion?: number;
  /** The revision that created the node. */
  readonly createRevision: Revision;
  /** The revision of the last change to the node's data. */
  readonly modifyRevision: Revision;
  /**
   * The revision of the last change to the node's child list. For a service, the end of an
   * instance's override also counts.
   */
  readonly childrenRevision: Revision;
  /** Creation time in Unix milliseconds, by the leader's clock. */
  readonly createTime: number;
  readonly modifyTime: number;
  /** Number of data changes since creation. It wraps to 0 after NODE_VERSION_MAX. */
  readonly version: number;
  /**
   * Total number of children ever created under this node, which is the next sequence suffix.
   * ZooKeeper's cversion = 2·creates − children.
   */
  readonly createCount: number;
  readonly aclVersion: number;
  /** The session that owns an ephemeral node. 0 for other nodes. */
  readonly owner: SessionId;
  readonly dataLength: number;
  readonly childCount: number;
  /** A client reports `unknown` for a kind that a later version has added. */
  readonly kind: NodeKind | 'unknown';
  /** The time to live of a TTL node in milliseconds. 0 for other nodes. */
  readonly ttlMs: number;
  /**
   * Index among the nodes created at the same revision. Together with `createRevision`, it gives
   * all nodes a total order.
   */
  readonly ordinal: number;
  /**
   * The parent's create count when this node was created. It never changes and is never reused
   * under that parent.
   */
  readonly sequence: number;
  /**
   * For an instance, the fencing token: the revision at which its id was last registered or taken
   * over. 0 for other nodes.
   */
  readonly incarnation: Revision;
}

/** A node as it was read: path, data and stat. */
export interface TreeNode {
  readonly path: string;
  readonly data: Uint8Array;
  readonly stat: NodeStat;
  /**
   * Set by the SDK if the node has null data, which ZooKeeper clients distinguish from empty data.
   */
  readonly isNull?: true;
  /** Instances only: set while an operator's override is in force. */
  readonly override?: Override;
  /**
   * Instances only: the data stored beside the node. A client receives only its `health`.
   * @internal
   */
  readonly extension?: InstanceExtension;
}

/** A node with its flags and lock. Only reads that ask for them, and events, have these. */
export interface KeyNode extends TreeNode {
  readonly keyMetadata?: KeyMetadata | undefined;
}

/** The sort key that orders all nodes by creation. */
export interface CreationOrder {
  readonly createRevision: number;
  readonly ordinal: number;
}

/**
 * Compares nodes by creation order, which for instances is registration order. No two nodes compare
 * equal.
 */
export function compareByCreation(a: CreationOrder, b: CreationOrder): number {
  return a.createRevision - b.createRevision || a.ordinal - b.ordinal;
}

export function compareNodesByCreation({ stat: a }: TreeNode, { stat: b }: TreeNode): number {
  return compareByCreation(a, b);
}

/**
 * An operator's drain or block of an instance. It is stored separately from the instance, so that
 * it survives re-registration.
 */
export interface Override {
  readonly action: 'drain' | 'block';
  readonly actor: string;
  readonly reason: string;
  /** When the override expires, in Unix milliseconds. 0 keeps it until it is removed. */
  readonly until: number;
  readonly revision: Revision;
  /** Set if the override is the drain of this host, and not one of the instance itself. */
  readonly host?: string;
}

/** An override together with the instance that it applies to. */
export interface InstanceOverride {
  readonly service: string;
  readonly id: string;
  readonly override: Override;
}

/** Quota limits of a subtree, including its root node. A limit of 0 means unlimited. */
export interface QuotaLimits {
  readonly nodes: number;
  readonly bytes: number;
}

/** A quota and its current usage: the number of nodes and the bytes of their data. */
export interface QuotaUsage {
  readonly path: string;
  readonly limits: QuotaLimits;
  readonly nodes: number;
  readonly bytes: number;
}

/**
 * The ordered names of a node's children at one point in time. The list is split into chunks. A
 * chunk keeps its object identity while its children are unchanged, so encoders can cache their
 * output per chunk.
 */
export interface NameList {
  readonly size: number;
  /** The approximate total size of the names in bytes. */
  readonly bytes: number;
  readonly parts: readonly NameChunk[];
}

export interface NameChunk {
  readonly size: number;
  /** Returns the name at the given zero-based index. */
  at(index: number): string;
}

/** The empty list of child names. */
export const NO_NAMES: NameList = { size: 0, bytes: 0, parts: [] };

/** Returns whether the entry grants all permissions to everyone. */
export function isOpenAclEntry({ scheme, id, permissions }: AclEntry): boolean {
  return scheme === 'world' && id === 'anyone' && permissions === PERMISSIONS_ALL;
}
