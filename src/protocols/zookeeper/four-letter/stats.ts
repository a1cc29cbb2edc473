/**
 * What the four-letter words tell of a member, as plain values. A getter will do where a value is dear: each
 * word reads only what it tells.
 */

export interface WordFacts {
  /** Version of this software, as in "1.2.3". */
  readonly version: string;
  /** Read-only: without a quorum. undefined: the member serves nothing now, and says only that. */
  readonly mode: 'leader' | 'follower' | 'read-only' | undefined;
  readonly zxid: number;
  readonly nodes: number;
  readonly ephemerals: number;
  readonly dataBytes: number;
  readonly sessions: number;
  /** At the leader: bytes of what it has proposed; −1: nothing yet. */
  readonly proposals: { readonly last: number; readonly min: number; readonly max: number };
  readonly members: number;
  readonly sessionTimeoutMsMax: number;
  /** At the leader: the others that it reaches and that keep up. */
  readonly syncedFollowers: number;
  readonly uptimeMs: number;
  /** Requests not answered yet. */
  readonly outstanding: number;
  /** Frames from and to clients, and what answers took, since the start or the latest "srst". */
  readonly received: number;
  readonly sent: number;
  readonly latency: Latency;
  readonly connections: readonly ConnectionFacts[];
  /** Set by clients of this door. */
  readonly watches: number;
  /** undefined: the system does not say. */
  readonly descriptors: DescriptorFacts | undefined;
  /** Connections with a watch. Read as they are told: there may be a million watches. */
  readonly watchers: Iterable<WatcherFacts>;
  /** Of those who own ephemeral nodes or are connected here. */
  readonly owners: readonly OwnerFacts[];
  /** On disk. */
  readonly stateBytes: number;
  readonly logBytes: number;
  readonly host: HostFacts;
}

/** Milliseconds. */
export interface Latency {
  readonly min: number;
  readonly average: number;
  readonly max: number;
}

/** Files and connections of this process. */
export interface DescriptorFacts {
  readonly open: number;
  readonly max: number;
}

export interface LastAnswer {
  /** What was asked, as in "getData"; undefined: it was not understood. */
  readonly type: string | undefined;
  readonly xid: number;
  /** Monotonic. */
  readonly atMs: number;
  readonly tookMs: number;
}

export interface ConnectionFacts {
  /** HOST:PORT of the client. */
  readonly address: string;
  /** False while the member takes nothing more from it. */
  readonly isRead: boolean;
  /** Requests not answered yet; frames since it began or the latest "crst". */
  readonly queued: number;
  readonly received: number;
  readonly sent: number;
  /** 0: none yet. The rest is told only of connections with one. */
  readonly session: number;
  /** Milliseconds since 1970. */
  readonly establishedAt: number;
  readonly timeoutMs: number;
  readonly latency: Latency;
  /** undefined: none yet. */
  readonly last: LastAnswer | undefined;
  /** Of the latest answer; 0 before. */
  readonly lastZxid: number;
}

export interface WatcherFacts {
  readonly session: number;
  readonly paths: Iterable<string>;
}

export interface OwnerFacts {
  readonly session: number;
  readonly timeoutMs: number;
  /** Its ephemeral nodes. */
  readonly paths: readonly string[];
}

export interface HostFacts {
  readonly name: string;
  readonly port: number;
  /** Of the operating system, as in Linux, amd64, 6.1.0. */
  readonly os: string;
  readonly architecture: string;
  readonly release: string;
}
