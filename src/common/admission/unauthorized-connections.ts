/**
 * Tracks connections that are not yet authorized, by source address, for eviction. At capacity, the
 * oldest connection of the address with the most connections is evicted, so a flood from one
 * address displaces only its own connections.
 */

/**
 * Number of evictions after which the busiest address is recomputed. The scan visits all addresses,
 * so it is not done on every eviction.
 */
const RESCAN_INTERVAL = 64;

export class UnauthorizedConnections<Connection> {
  /** The connections of each source address, in arrival order. */
  readonly #byAddress = new Map<string, Set<Connection>>();
  #busiestAddress = '';
  #evictionsSinceScan = RESCAN_INTERVAL;

  add(address: string, connection: Connection): void {
    this.#byAddress.getOrInsertComputed(address, () => new Set()).add(connection);
  }

  /** Stops tracking a connection that has closed or has become authorized. */
  delete(address: string, connection: Connection): void {
    const connections = this.#byAddress.get(address);
    if (connections?.delete(connection) === true && connections.size === 0)
      this.#byAddress.delete(address);
  }

  /** Removes and returns the connection to evict, or undefined if there is none. */
  takeOldest(): Connection | undefined {
    if (++this.#evictionsSinceScan > RESCAN_INTERVAL || !this.#byAddress.has(this.#busiestAddress))
      this.#findBusiestAddress();
    const [oldestConnection] = this.#byAddress.get(this.#busiestAddress) ?? [];
    if (oldestConnection !== undefined) this.delete(this.#busiestAddress, oldestConnection);
    return oldestConnection;
  }

  #findBusiestAddress(): void {
    this.#evictionsSinceScan = 0;
    let maxCount = 0;
    for (const [address, { size }] of this.#byAddress) {
      if (size <= maxCount) continue;
      maxCount = size;
      this.#busiestAddress = address;
    }
  }
}
