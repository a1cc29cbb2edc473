/**
 * The NDJSON format for nodes that `rollcall tree export` writes and `rollcall tree import` reads.
 */

/** One line of a tree export. Only `path` is required. */
export interface ExportedNode {
  readonly path: string;
  readonly data?: string;
  /** The encoding of `data`. Binary data uses base64. */
  readonly encoding?: 'utf8' | 'base64';
  /** True if the node has null data, which ZooKeeper clients distinguish from empty data. */
  readonly isNull?: boolean;
  readonly kind?: 'persistent' | 'container' | 'ttl';
  readonly ttlMs?: number;
  readonly version?: number;
  readonly createCount?: number;
  /** The node's ACL. An empty list grants all permissions to everyone. */
  readonly acl?: readonly string[];
}
