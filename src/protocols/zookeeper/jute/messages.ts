/**
 * What ZooKeeper's clients say, decoded. Numbers of 64 bits that no number holds exactly (ids and zxids that
 * this cluster never gave out) are cut to the largest that one does: they are nobody's.
 */
import type { NodeKind } from '../../../model/node.js';

/** The first message of a connection; it has no header. */
export interface ConnectRequest {
  readonly lastZxidSeen: number;
  readonly timeoutMs: number;
  /** 0: a new session is wanted. */
  readonly session: number;
  readonly password: Uint8Array;
  /** undefined: an older client, which must not be sent the field either. */
  readonly isReadOnly: boolean | undefined;
}

/** undefined: null, which means something else than an empty text. */
export interface AskedAclEntry {
  readonly permissions: number;
  readonly scheme: string | undefined;
  readonly id: string | undefined;
}

interface About<Type extends string> {
  readonly type: Type;
  readonly path: string;
}

interface OfVersion<Type extends string> extends About<Type> {
  readonly version: number;
}

interface Reading<Type extends string> extends About<Type> {
  readonly watch: boolean;
}

export interface CreateRequest extends About<'create'> {
  readonly data: Uint8Array;
  readonly acl: readonly AskedAclEntry[];
  readonly nodeKind: NodeKind;
  readonly sequential: boolean;
  /** 0 unless a ttl node. */
  readonly ttlMs: number;
  /** create2, createContainer and createTTL are answered with the stat too. */
  readonly withStat: boolean;
}

export type DeleteRequest = OfVersion<'delete'>;
export type CheckRequest = OfVersion<'check'>;

export interface SetDataRequest extends OfVersion<'setData'> {
  readonly data: Uint8Array;
}

/** In a multi: to create a node of no kind there is. What it asked is left out. */
export interface ImpossibleRequest {
  readonly type: 'impossible';
}

export type GetDataRequest = Reading<'getData'>;

export interface GetChildrenRequest extends Reading<'getChildren'> {
  /** getChildren2. */
  readonly withStat: boolean;
}

export interface SetWatchesRequest {
  readonly type: 'setWatches';
  /** What the client has seen: changes after it fire at once. */
  readonly relativeZxid: number;
  readonly data: readonly string[];
  readonly exist: readonly string[];
  readonly child: readonly string[];
  readonly persistent: readonly string[];
  readonly recursive: readonly string[];
}

/** 'any' stands for all kinds at that path. */
export type WatcherType = 'children' | 'data' | 'any' | 'persistent' | 'recursive';

export type ZooKeeperRequest =
  | CreateRequest
  | DeleteRequest
  | SetDataRequest
  | Reading<'exists'>
  | GetDataRequest
  | GetChildrenRequest
  | SetWatchesRequest
  | About<'getAcl'>
  | (OfVersion<'setAcl'> & { readonly acl: readonly AskedAclEntry[] })
  | { readonly type: 'sync'; readonly path: string | undefined }
  | {
      readonly type: 'multi';
      readonly operations: readonly (
        | CreateRequest
        | DeleteRequest
        | SetDataRequest
        | CheckRequest
        | ImpossibleRequest
      )[];
    }
  | {
      readonly type: 'multiRead';
      readonly operations: readonly (GetDataRequest | GetChildrenRequest)[];
    }
  | (About<'addWatch'> & { readonly recursive: boolean })
  | (About<'removeWatches' | 'checkWatches'> & { readonly watcher: WatcherType })
  | { readonly type: 'getEphemerals'; readonly prefix: string }
  | About<'getAllChildrenNumber'>
  | {
      readonly type: 'auth';
      readonly scheme: string;
      readonly credential: Uint8Array | undefined;
    }
  | { readonly type: 'closeSession' }
  | { readonly type: 'whoAmI' | 'ping' | 'reconfig' | 'sasl' };

export type RequestType = ZooKeeperRequest['type'];

/** One message after the first. */
export interface Asked {
  readonly xid: number;
  /** ZooKeeper's number for the operation: it decides the form of the answer. */
  readonly opcode: number;
  readonly request: ZooKeeperRequest;
}
