/** What the connections of this door share. */
import type { CallContext } from '../../api/fault-isolation.js';
import type { Cancel } from '../../lib/environment.js';
import type { Revision } from '../../model/ids.js';
import type { DoorMetrics } from '../../server/protocol.js';
import type { Ports } from '../environment.js';
import type { Enabled } from './curator-enabled-flag.js';
import type { ConnectionFacts, LastAnswer, Latency, WatcherFacts } from './four-letter/stats.js';
import type { Passwords } from './identity.js';
import type { ReplyWriter } from './jute/replies.js';

/** A connection, as the whole door sees it. */
export interface OpenConnection {
  readonly facts: ConnectionFacts;
  readonly watchCount: number;
  readonly watcher: WatcherFacts;
  resetCounts(): void;
  /** The data of these nodes is another now, though the tree is the same. */
  shownAnew(paths: readonly string[], revision: Revision): void;
  end(): void;
}

export interface ZooKeeperContext extends CallContext {
  readonly metrics: DoorMetrics;
  readonly ports: Ports;
  /** Whoever asks for more gets this. */
  readonly sessionTimeoutMsMax: number;
  readonly counts: Counts;
  readonly doubts: Doubts;
  readonly passwords: Passwords;
  readonly enabled: Pick<Enabled, 'shown'>;
  readonly connections: Set<OpenConnection>;
  /** Of whoever is told something at the moment: what is written is taken before the next. */
  readonly writer: ReplyWriter;
}

/** What went through this door, or one connection, since the start or since an operator asked to begin anew. */
export class Counts {
  /** Frames. */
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

  /** The latest answer: to what, and when. */
  last: LastAnswer | undefined;

  /** Whole milliseconds but for the average, as ZooKeeper counts. */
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
 * Added to the age at which a member doubts its leader: a client that loses its connection loses its locks or
 * stops its work, so a machine that was only busy for two seconds must not cost it one. ZooKeeper takes ten.
 */
const LOOK_MS = 1_500;

/**
 * Connections that were told that no leader stands behind this member. Their clients are better off elsewhere, but a member that only
 * stood still has to hear its leader first: they are sent away when nothing has changed a moment later. One that reads slowly may learn
 * late that all is well, and stays meanwhile.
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

  /** It was told that all is well, or is over. */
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
