/** What a member finds out about its process, its machine and its way to the others when somebody asks. */

/** Undefined: the system does not say. */
export interface MemberDiagnostics {
  /** Versions of Node.js and of the operating system. */
  readonly runtime: string;
  readonly system: string;
  readonly files: {
    readonly open: number | undefined;
    readonly max: number | undefined;
    /** Connections that clients may have, by its settings. */
    readonly connectionsMax: number;
  };
  readonly memory: {
    readonly residentBytes: number;
    /** What the process may have: of its container, else of the machine. */
    readonly limitBytes: number;
    readonly heapBytes: number;
    readonly heapMaxBytes: number;
    /** Moved to disk by the system: each use of it waits. */
    readonly swappedBytes: number | undefined;
  };
  readonly load: {
    /** Of the last minute, to be compared with `processors`. */
    readonly average: number;
    readonly processors: number;
    /** Longest time that the event loop was held up while it was examined. */
    readonly eventLoopLagMs: number;
  };
  readonly disk: {
    readonly freeBytes: number | undefined;
    readonly totalBytes: number | undefined;
    /** What small writes to the data directory took until they were on disk, the shortest first. */
    readonly writesMs: readonly number[];
    /** Why they could not be made, or not in time; empty: they were. */
    readonly error: string;
  };
  readonly peerProbes: readonly PeerProbe[];
  /** Why newer files of its certificate are not taken; empty: those in use are the newest. */
  readonly certificateError: string;
}

/** From this member to a port of another. */
export interface PeerProbe {
  readonly member: string;
  /** peer: the members' own. client: where clients come. */
  readonly port: 'peer' | 'client';
  /** HOST:PORT. */
  readonly address: string;
  /** Until the connection stood. */
  readonly ms: number;
  /** Why there is none; empty: there is. */
  readonly error: string;
}

/** What takes long, and what may be why. A request that took long. */
export interface SlowRequest {
  /** When it was answered, milliseconds since 1970. */
  readonly time: number;
  /** As in the metrics: "Tree/Get". */
  readonly method: string;
  /** OK, or an error's code. */
  readonly code: string;
  readonly ms: number;
  /** A path, or a service with an instance; empty: of neither. */
  readonly subject: string;
  /** Address of whoever asked. */
  readonly from: string;
}

/** A node that holds much, or has many children. */
export interface LargeNode {
  readonly path: string;
  readonly bytes: number;
  readonly children: number;
}
