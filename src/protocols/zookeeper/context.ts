/** State shared by all connections of the ZooKeeper adapter. */
import type { CallContext } from '../../api/fault-isolation.js';
import type { Cancel } from '../../lib/environment.js';
import type { Revision } from '../../model/ids.js';
import type { DoorMetrics } from '../../server/protocol.js';
import type { Ports } from '../environment.js';
import type { Enabled } from './curator-enabled-flag.js';
import type { ConnectionFacts, LastAnswer, Latency, WatcherFacts } from './four-letter/stats.js';
import type { Passwords } from './identity.js';
import type { ReplyWriter } from './jute/replies.js';

/** The parts of a connection that the rest of the adapter uses. */
export interface OpenConnection {
  readonly facts: ConnectionFacts;
  readonly watchCount: number;
  readonly watcher: WatcherFacts;
  resetCounts(): void;
  /**
   * Fires the watches on nodes whose data has changed as clients see it, although the tree itself
   * has not.
   */
  shownAnew(paths: readonly string[], revision: Revision): void;
  end(): void;
}

export interface ZooKeeperContext extends CallContext {
  readonly metrics: DoorMetrics;
  readonly ports: Ports;
  /** Maximum session timeout. A client that requests more gets this value. */
  readonly sessionTimeoutMsMax: number;
  readonly counts: Counts;
  readonly doubts: Doubts;
  readonly passwords: Passwords;
  readonly enabled: Pick<Enabled, 'shown'>;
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
export class Counts {
  /** The number of frames received. */
  received = 0;
  sent = 0;
  #answers = 0;
  #totalMs = 0;
  #minMs = Number.POSITIVE_INFINITY;
  #maxMs = 0;

  answered(ms: number): void {
    this.#answers++;
    this.#totalMs += ms;
    if (ms < this.#minMs) this.#minMs = ms;
    if (ms > this.#maxMs) this.#maxMs = ms;
  }

  /** The operation and timing of the most recent response. */
  last: LastAnswer | undefined;

  /** The response latency. As in ZooKeeper, the minimum and maximum are whole milliseconds. */
  get latency(): Latency {
    if (this.#answers === 0) return { min: 0, average: 0, max: 0 };
    const average = this.#totalMs / this.#answers;
    return { min: Math.floor(this.#minMs), average, max: Math.floor(this.#maxMs) };
  }

  reset(): void {
    this.received = 0;
    this.sent = 0;
    this.#answers = 0;
    this.#totalMs = 0;
    this.#minMs = Number.POSITIVE_INFINITY;
    this.#maxMs = 0;
  }
}

/**
 * Extra time, after a member reports itself stale, before its connections are closed. A client that
 * loses its connection loses its locks or stops working, so a machine that was merely busy for two
 * seconds must not cause that. ZooKeeper waits ten seconds.
 */
const LOOK_MS = 1_500;

/**
 * Closes connections while this member has no confirmed leader, so that their clients move
 * elsewhere. It waits briefly first, because a member that was only paused needs time to hear from
 * its leader. A slow connection may learn late that the member has recovered; it stays open in the
 * meantime.
 */
export class Doubts {
  readonly #isLed: () => boolean;
  readonly #ports: Pick<Ports, 'after'>;
  readonly #doubted = new Set<Pick<OpenConnection, 'end'>>();
  #cancel: Cancel | undefined;

  constructor(isLed: () => boolean, ports: Pick<Ports, 'after'>) {
    this.#isLed = isLed;
    this.#ports = ports;
  }

  add(connection: Pick<OpenConnection, 'end'>): void {
    this.#doubted.add(connection);
    this.#cancel ??= this.#ports.after(LOOK_MS, () => this.#look());
  }

  /** Removes a connection that is live again or has closed. */
  delete(connection: Pick<OpenConnection, 'end'>): void {
    this.#doubted.delete(connection);
    if (this.#doubted.size > 0) return;
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #look(): void {
    this.#cancel = this.#ports.after(LOOK_MS, () => this.#look());
    if (this.#isLed()) return;
    for (const connection of [...this.#doubted]) connection.end();
  }
}
