/**
 * What one client of ZooKeeper's protocol said and was told in one session, in its order, over all connections.
 * Like the rest of a history it is plain data: the rules that only that door has are judged from it.
 */
import type { ZkRequest } from '../../../support/zookeeper/asks.js';

export type Line =
  /** Let in on a new connection. */
  | { readonly type: 'connected' }
  | { readonly type: 'asked'; readonly xid: number; readonly ask: ZkRequest }
  | {
      readonly type: 'answered';
      readonly xid: number;
      readonly zxid: number;
      /** 0: a success. */
      readonly code: number;
    }
  | Told;

/** An event. */
export interface Told {
  readonly type: 'told';
  /** ZooKeeper's number: created, deleted, data changed, children changed. */
  readonly kind: number;
  readonly path: string;
  readonly zxid: number;
}

export interface ZooKeeperLog {
  readonly client: string;
  /** Of the cluster that the session was of. */
  readonly history?: string | undefined;
  readonly session: number;
  readonly lines: readonly Line[];
  /** It is connected to the end, and hears. */
  readonly isListening: boolean;
}
