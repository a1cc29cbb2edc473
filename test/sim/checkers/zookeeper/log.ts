/**
 * The requests, responses and watch events of one ZooKeeper client session, in order, across all
 * its connections. Like the rest of a history, it is plain data, from which the ZooKeeper-specific
 * rules are checked.
 */
import type { ZkRequest } from '../../../support/zookeeper/requests.js';

export type LogLine =
  /** The session was accepted on a new connection. */
  | { readonly type: 'connected' }
  | { readonly type: 'request'; readonly xid: number; readonly request: ZkRequest }
  | {
      readonly type: 'response';
      readonly xid: number;
      readonly zxid: number;
      /** The ZooKeeper error code, or 0 for success. */
      readonly code: number;
    }
  | WatchEventLine;

/** A watch event that the client received. */
export interface WatchEventLine {
  readonly type: 'notification';
  /** ZooKeeper's event type: 1 created, 2 deleted, 3 data changed, 4 children changed. */
  readonly kind: number;
  readonly path: string;
  readonly zxid: number;
}

export interface ZooKeeperLog {
  readonly client: string;
  /** The cluster epoch that the session belonged to. */
  readonly history?: string | undefined;
  readonly session: number;
  readonly lines: readonly LogLine[];
  /** Whether the client stayed connected and receiving until the end of the run. */
  readonly isListening: boolean;
}
