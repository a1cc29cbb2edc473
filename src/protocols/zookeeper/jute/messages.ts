/**
 * The decoded requests of ZooKeeper clients. 64-bit values that a JavaScript number cannot hold
 * exactly are clamped to the largest safe integer. This cluster never issues such IDs or zxids, so
 * they match nothing.
 */
import type { NodeKind } from '../../../common/model/node.js';

/** The first message of a connection; it has no header. */
export interface ConnectRequest {
  readonly lastZxidSeen: number;
  readonly timeoutMs: number;
  /** The session to resume, or 0 to open a new one. */
  readonly session: number;
  readonly password: Uint8Array;
  /**
   * Whether the client allows read-only mode. Undefined for an older client, whose response must
   * omit the field too.
   */
  readonly isReadOnly: boolean | undefined;
}

/**
 * An ACL entry as sent by a client. An undefined field was null, which differs from an empty
 * string.
 */
export interface RequestedAclEntry {
  readonly permissions: number;
  readonly scheme: string | undefined;
  readonly id: string | undefined;
}

interface PathRequest<Type extends string> {
  readonly type: Type;
  readonly path: string;
}

interface VersionedRequest<Type extends string> extends PathRequest<Type> {
  readonly version: number;
}

interface ReadRequest<Type extends string> extends PathRequest<Type> {
  readonly watch: boolean;
}

export interface CreateRequest extends PathRequest<'create'> {
  readonly data: Uint8Array;
  readonly acl: readonly RequestedAclEntry[];
  readonly nodeKind: NodeKind;
  readonly sequential: boolean;
  /** The node's TTL. It is 0 unless the node is a TTL node. */
  readonly ttlMs: number;
  /** Whether the response includes the stat, as for create2, createContainer and createTTL. */
  readonly withStat: boolean;
}

export type DeleteRequest = VersionedRequest<'delete'>;
export type CheckRequest = VersionedRequest<'check'>;

export interface SetDataRequest extends VersionedRequest<'setData'> {
  readonly data: Uint8Array;
}

/** A create operation in a multi that has an unknown node kind. Its other fields are dropped. */
export interface InvalidCreateRequest {
  readonly type: 'impossible';
}

export type GetDataRequest = ReadRequest<'getData'>;

export interface GetChildrenRequest extends ReadRequest<'getChildren'> {
  /** Whether the response includes the stat, as for getChildren2. */
  readonly withStat: boolean;
}

export interface SetWatchesRequest {
  readonly type: 'setWatches';
  /** The last zxid that the client saw. Watches fire immediately for later changes. */
  readonly relativeZxid: number;
  readonly data: readonly string[];
  readonly exist: readonly string[];
  readonly child: readonly string[];
  readonly persistent: readonly string[];
  readonly recursive: readonly string[];
}

/** The kind of watch to check or remove. 'any' matches all kinds at the path. */
export type WatcherType = 'children' | 'data' | 'any' | 'persistent' | 'recursive';

export type ZooKeeperRequest =
  | CreateRequest
  | DeleteRequest
  | SetDataRequest
  | ReadRequest<'exists'>
  | GetDataRequest
  | GetChildrenRequest
  | SetWatchesRequest
  | PathRequest<'getAcl'>
  | (VersionedRequest<'setAcl'> & { readonly acl: readonly RequestedAclEntry[] })
  | { readonly type: 'sync'; readonly path: string | undefined }
  | {
      readonly type: 'multi';
      readonly operations: readonly (
        | CreateRequest
        | DeleteRequest
        | SetDataRequest
        | CheckRequest
        | InvalidCreateRequest
      )[];
    }
  | {
      readonly type: 'multiRead';
      readonly operations: readonly (GetDataRequest | GetChildrenRequest)[];
    }
  | (PathRequest<'addWatch'> & { readonly recursive: boolean })
  | (PathRequest<'removeWatches' | 'checkWatches'> & { readonly watcher: WatcherType })
  | { readonly type: 'getEphemerals'; readonly prefix: string }
  | PathRequest<'getAllChildrenNumber'>
  | {
      readonly type: 'auth';
      readonly scheme: string;
      readonly credential: Uint8Array | undefined;
    }
  | { readonly type: 'closeSession' }
  | { readonly type: 'whoAmI' | 'ping' | 'reconfig' | 'sasl' };

export type RequestType = ZooKeeperRequest['type'];

/** A request packet: any message after the connect request. */
export interface RequestPacket {
  readonly xid: number;
  /** ZooKeeper's operation code, which determines the format of the response. */
  readonly opcode: number;
  readonly request: ZooKeeperRequest;
}
