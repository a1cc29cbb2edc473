/**
 * The member statistics that ZooKeeper's four-letter words (such as "mntr") report. An expensive
 * value may be computed lazily, since each command reads only the values that it prints.
 */

export interface FourLetterStats {
  /** Version of this software, as in "1.2.3". */
  readonly version: string;
  /**
   * The server mode. 'read-only' means there is no quorum. Undefined means the member is not
   * serving requests, and reports only that.
   */
  readonly mode: 'leader' | 'follower' | 'read-only' | undefined;
  readonly zxid: number;
  readonly nodes: number;
  readonly ephemerals: number;
  readonly dataBytes: number;
  readonly sessions: number;
  /** On the leader, the sizes of its proposals in bytes, or −1 if there have been none. */
  readonly proposals: { readonly last: number; readonly min: number; readonly max: number };
  readonly members: number;
  readonly sessionTimeoutMsMax: number;
  /** On the leader, the number of followers that are reachable and keeping up. */
  readonly syncedFollowers: number;
  readonly uptimeMs: number;
  /** The number of requests waiting for a response. */
  readonly outstanding: number;
  /**
   * Number of frames received from clients since startup or the last "srst" (reset statistics)
   * command.
   */
  readonly received: number;
  /**
   * Number of frames sent to clients since startup or the last "srst" (reset statistics) command.
   */
  readonly sent: number;
  readonly latency: Latency;
  readonly connections: readonly ConnectionStats[];
  /** The number of watches set by ZooKeeper clients. */
  readonly watches: number;
  /** File descriptor usage, or undefined if the operating system does not report it. */
  readonly descriptors: FileDescriptorStats | undefined;
  /** The connections that have a watch. Iterated lazily, because there may be a million watches. */
  readonly watchers: Iterable<WatcherStats>;
  /** The sessions that own ephemeral nodes or are connected to this member. */
  readonly owners: readonly EphemeralOwner[];
  /** The size of the state on disk, in bytes. */
  readonly stateBytes: number;
  readonly logBytes: number;
  readonly host: HostInfo;
}

/** Response latency in milliseconds. */
export interface Latency {
  readonly min: number;
  readonly average: number;
  readonly max: number;
}

/** The file descriptors (files and sockets) of this process. */
export interface FileDescriptorStats {
  readonly open: number;
  readonly max: number;
}

export interface LastResponse {
  /** The request type, such as "getData", or undefined if the request could not be decoded. */
  readonly type: string | undefined;
  readonly xid: number;
  /** When the response was sent, by the monotonic clock. */
  readonly atMs: number;
  readonly latencyMs: number;
}

export interface ConnectionStats {
  /** HOST:PORT of the client. */
  readonly address: string;
  /** Whether the member is reading from the connection. False while it is paused. */
  readonly isReading: boolean;
  /** The number of this connection's requests that are waiting for a response. */
  readonly queued: number;
  /**
   * Number of frames received since the connection opened or the last "crst" (reset statistics)
   * command.
   */
  readonly received: number;
  readonly sent: number;
  /** The ID of the connection's session, or 0 if there is none yet. */
  readonly session: number;
  /** When the connection was opened, in Unix milliseconds. */
  readonly establishedAt: number;
  readonly timeoutMs: number;
  readonly latency: Latency;
  /** The most recent response, or undefined if there has been none. */
  readonly last: LastResponse | undefined;
  /** The zxid of the most recent response, or 0 if there has been none. */
  readonly lastZxid: number;
}

export interface WatcherStats {
  readonly session: number;
  readonly paths: Iterable<string>;
}

export interface EphemeralOwner {
  readonly session: number;
  readonly timeoutMs: number;
  /** The paths of the session's ephemeral nodes. */
  readonly paths: readonly string[];
}

export interface HostInfo {
  readonly name: string;
  readonly port: number;
  /** The operating system's name, such as Linux. */
  readonly os: string;
  /** The CPU architecture, such as amd64. */
  readonly architecture: string;
  /** The operating system's release, such as 6.1.0. */
  readonly release: string;
}
