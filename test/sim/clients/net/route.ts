/**
 * One direction of the network route between two machines. Packets are delayed and arrive in order
 * per connection, as over TCP. While the route is blocked nothing arrives; packets are
 * retransmitted once it opens.
 */
import type { SeededRandom, World } from '../../world.js';

/** Maximum delay before TCP retransmits after the route is restored. */
const RESEND_MS_MAX = 200;

export class Route {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #waiters = new Set<() => void>();
  #isBlocked = false;
  /** Maximum latency. The minimum is 0.1 ms. */
  delayMsMax = 1;
  bytesPerMs = Number.POSITIVE_INFINITY;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
  }

  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  delayMs(): number {
    return 0.1 + this.#random.below(this.delayMsMax * 10) / 10;
  }

  block(): void {
    this.#isBlocked = true;
  }

  open(): void {
    if (!this.#isBlocked) return;
    this.#isBlocked = false;
    for (const wake of [...this.#waiters])
      this.#world.schedule(this.#random.below(RESEND_MS_MAX), wake);
    this.#waiters.clear();
  }

  /** Calls `wake` once, a random retransmission delay after the route is opened. */
  whenOpen(wake: () => void): void {
    this.#waiters.add(wake);
  }
}
