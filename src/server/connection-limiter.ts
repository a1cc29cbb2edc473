/**
 * The connections of clients to this member, through whatever door: how many may be open at once, how many
 * are, and what went over them. A door asks before a connection costs anything. When all places are taken, who has not
 * shown yet that he may do anything here gives way. The places of those who have are shared (`admission/fair-share.ts`).
 */

import { holderOf, mayHaveMore, SharedCount, Tally } from '../admission/fair-share.js';
import { Strangers } from '../admission/unauthorized-connections.js';
import { CALLS_MAX, CONNECTIONS_MAX, UNREAD_BYTES_MAX } from '../model/limits.js';

export interface Traffic {
  readonly received: number;
  readonly sent: number;
}

export interface AdmittedConnection {
  /** The address of its client. */
  readonly host: string;
  /** Read from and written to its socket so far. */
  traffic(): Traffic;
  /** Another one has its place now. */
  giveWay(): void;
}

export class Connections {
  readonly limit: number;
  readonly #open = new Set<AdmittedConnection>();
  readonly #strangers = new Strangers<AdmittedConnection>();
  /** Whose the others are. */
  readonly #holders = new Map<AdmittedConnection, string>();
  readonly #held = new Tally();
  /** Open on them. */
  readonly calls = new SharedCount(CALLS_MAX);
  /** Bytes that their clients have not taken. */
  readonly unread = new SharedCount(UNREAD_BYTES_MAX);
  /** Since the start, those refused not counted. */
  opened = 0;
  /** Those that had to give way, too. */
  refused = 0;
  /** Over those that are closed. */
  #received = 0;
  #sent = 0;

  constructor(limit = CONNECTIONS_MAX) {
    this.limit = limit;
  }

  get current(): number {
    return this.#open.size;
  }

  /** Of them, those whose clients may do something here. */
  get known(): number {
    return this.#holders.size;
  }

  /** False, and counted as refused, when there are as many as there may be. */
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

  /** Its client may do something here, and it gives way to nobody; unless he has too many already: then false. */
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

  /** Of all connections since the start. */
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
