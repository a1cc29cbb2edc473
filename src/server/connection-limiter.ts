/**
 * Limits and counts client connections across all protocols, and tracks their traffic. A protocol
 * adapter must call `admit` before it spends resources on a connection. At the limit, connections
 * that are not yet authorized are evicted first. Authorized clients share the slots fairly
 * (`admission/fair-share.ts`).
 */

import { holderOf, mayHaveMore, SharedCount, Tally } from '../admission/fair-share.js';
import { Strangers } from '../admission/unauthorized-connections.js';
import { CALLS_MAX, CONNECTIONS_MAX, UNREAD_BYTES_MAX } from '../model/limits.js';

export interface Traffic {
  readonly received: number;
  readonly sent: number;
}

export interface AdmittedConnection {
  /** The client's IP address. */
  readonly host: string;
  /** Returns the bytes read from and written to the socket so far. */
  traffic(): Traffic;
  /** Closes the connection because its slot was given to another one. */
  giveWay(): void;
}

export class Connections {
  readonly limit: number;
  readonly #open = new Set<AdmittedConnection>();
  readonly #strangers = new Strangers<AdmittedConnection>();
  /** The quota key of each authorized connection. */
  readonly #holders = new Map<AdmittedConnection, string>();
  readonly #held = new Tally();
  /** Budget for the calls that are open on all client connections. */
  readonly calls = new SharedCount(CALLS_MAX);
  /** Budget for the bytes in send buffers that clients have not read yet. */
  readonly unread = new SharedCount(UNREAD_BYTES_MAX);
  /** Number of connections admitted since startup. */
  opened = 0;
  /** Number of connections rejected or evicted since startup. */
  refused = 0;
  /** Total traffic of the connections that have closed. */
  #received = 0;
  #sent = 0;

  constructor(limit = CONNECTIONS_MAX) {
    this.limit = limit;
  }

  get current(): number {
    return this.#open.size;
  }

  /** Number of open connections whose client is authorized. */
  get known(): number {
    return this.#holders.size;
  }

  /**
   * Admits a connection, evicting an unauthorized one if the limit is reached. Returns false, and
   * counts a rejection, if none can be evicted.
   */
  admit(connection: AdmittedConnection): boolean {
    if (this.#open.size >= this.limit) {
      this.refused++;
      const stranger = this.#strangers.takeOldest();
      if (stranger === undefined) return false;
      this.closed(stranger);
      stranger.giveWay();
    }
    this.#open.add(connection);
    this.#strangers.add(connection.host, connection);
    this.opened++;
    return true;
  }

  /**
   * Marks a connection as authorized, which exempts it from eviction. Returns false if its client
   * already has more than its fair share.
   */
  keep(
    connection: AdmittedConnection,
    identities: readonly string[],
    isOperator: () => boolean = () => false,
  ): boolean {
    if (this.#holders.has(connection) || !this.#open.has(connection)) return true;
    const holder = holderOf(identities);
    const shared = { limit: this.limit, used: this.#holders.size, own: this.#held.of(holder) };
    if (!mayHaveMore(shared, isOperator)) return false;
    this.#holders.set(connection, holder);
    this.#held.add(holder, 1);
    this.#strangers.delete(connection.host, connection);
    return true;
  }

  closed(connection: AdmittedConnection): void {
    if (!this.#open.delete(connection)) return;
    this.#strangers.delete(connection.host, connection);
    const holder = this.#holders.get(connection);
    if (holder !== undefined) this.#held.add(holder, -1);
    this.#holders.delete(connection);
    const { received, sent } = connection.traffic();
    this.#received += received;
    this.#sent += sent;
  }

  /** Returns the total traffic of all connections since startup. */
  traffic(): Traffic {
    let received = this.#received;
    let sent = this.#sent;
    for (const connection of this.#open) {
      const own = connection.traffic();
      received += own.received;
      sent += own.sent;
    }
    return { received, sent };
  }
}
