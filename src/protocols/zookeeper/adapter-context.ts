/** State shared by all connections of the ZooKeeper adapter. */

import type { Cancel } from '../../common/lib/environment.js';
import type { OmissionBatch } from '../../common/model/omission.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { CallContext } from '../api/fault-isolation.js';
import type { ProtocolMetrics } from '../api/protocol-adapter.js';
import type { ProtocolEnvironment } from '../environment.js';
import type { ConnectionStats, LastResponse, Latency, WatcherStats } from './four-letter/stats.js';
import type { PasswordThrottle } from './identity.js';
import type { ReplyWriter } from './jute/reply-writer.js';

/** The parts of a connection that the rest of the adapter uses. */
export interface OpenConnection {
  readonly stats: ConnectionStats;
  readonly watchCount: number;
  readonly watcher: WatcherStats;
  resetCounts(): void;
  /** Queues the batch if it concerns the client's watches, and returns whether it does. */
  queueOmissions(batch: OmissionBatch): boolean;
  /** Sends the watch events of the queued batches, unless the client has to read first. */
  sendOmissions(): void;
  end(): void;
}

export interface ZooKeeperContext extends CallContext {
  readonly metrics: ProtocolMetrics;
  readonly deps: ProtocolEnvironment;
  /** Maximum session timeout. A client that requests more gets this value. */
  readonly sessionTimeoutMsMax: number;
  readonly counts: TrafficStats;
  readonly staleConnections: StaleConnectionCloser;
  readonly passwords: PasswordThrottle;
  readonly connections: Set<OpenConnection>;
  /**
   * The output buffer shared by all connections. Each connection takes what it has written before
   * the next one uses it.
   */
  readonly writer: ReplyWriter;
}

/**
 * Traffic counters of the adapter or of one connection, since startup or the last reset by an
 * operator.
 */
export class TrafficStats {
  /** The number of frames received. */
  received = 0;
  sent = 0;
  #responseCount = 0;
  #totalMs = 0;
  #minMs = Number.POSITIVE_INFINITY;
  #maxMs = 0;

  recordResponse(ms: number): void {
    this.#responseCount++;
    this.#totalMs += ms;
    if (ms < this.#minMs) this.#minMs = ms;
    if (ms > this.#maxMs) this.#maxMs = ms;
  }

  /** The operation and timing of the most recent response. */
  last: LastResponse | undefined;

  /** The response latency. As in ZooKeeper, the minimum and maximum are whole milliseconds. */
  get latency(): Latency {
    if (this.#responseCount === 0) return { min: 0, average: 0, max: 0 };
    const average = this.#totalMs / this.#responseCount;
    return { min: Math.floor(this.#minMs), average, max: Math.floor(this.#maxMs) };
  }

  reset(): void {
    this.received = 0;
    this.sent = 0;
    this.#responseCount = 0;
    this.#totalMs = 0;
    this.#minMs = Number.POSITIVE_INFINITY;
    this.#maxMs = 0;
  }
}

/**
 * How long to wait, after this member has lost contact with the leader, before closing its
 * ZooKeeper connections. A disconnected client may lose its locks or stop working, so a two-second
 * pause must not cause a disconnect. ZooKeeper itself waits ten seconds.
 */
const STALE_GRACE_MS = 1_500;

/**
 * Closes ZooKeeper connections while this member has no confirmed leader, so that their clients
 * move to another member. It waits briefly first, because a member that was only paused needs time
 * to hear from its leader. Connections stay open if the member has recovered by then.
 */
export class StaleConnectionCloser {
  readonly #canServe: () => boolean;
  readonly #deps: Pick<ProtocolEnvironment, 'after'>;
  readonly #staleConnections = new Set<Pick<OpenConnection, 'end'>>();
  #cancelTimer: Cancel | undefined;

  constructor(canServe: () => boolean, deps: Pick<ProtocolEnvironment, 'after'>) {
    this.#canServe = canServe;
    this.#deps = deps;
  }

  add(connection: Pick<OpenConnection, 'end'>): void {
    this.#staleConnections.add(connection);
    this.#cancelTimer ??= this.#deps.after(STALE_GRACE_MS, () => this.#closeIfStillStale());
  }

  /** Removes a connection that is live again or has closed. */
  delete(connection: Pick<OpenConnection, 'end'>): void {
    this.#staleConnections.delete(connection);
    if (this.#staleConnections.size > 0) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #closeIfStillStale(): void {
    this.#cancelTimer = this.#deps.after(STALE_GRACE_MS, () => this.#closeIfStillStale());
    if (this.#canServe()) return;
    for (const connection of [...this.#staleConnections]) connection.end();
  }
}

/** Returns whether the member has a leader with a quorum, and no other member would serve better. */
export function canServe(service: MemberApi): boolean {
  const { hasQuorum, isCorrupt, self } = service.status();
  return hasQuorum && !isCorrupt && (self.disk === 'ok' || service.leaderContact().isQuorumHung);
}
