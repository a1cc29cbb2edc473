/** Random sampling without replacement, for the P2C policy. */
import type { Random } from '../../common/lib/environment.js';

/**
 * The rounds that a skipped index misses. Rounds find a slow instance busy less often than independent
 * samples do, and with this value it loses at least as many calls.
 */
const SKIPPED_ROUNDS = 6;
/**
 * After the first round, each sample is one of this many indexes that are next in order. With fewer,
 * a quiet caller of a small service would hardly ever find a slow instance busy.
 */
const SHUFFLE_WINDOW = 4;

/**
 * Returns every index once in each round. Independent samples come in bursts, which overload a server
 * that round robin would not. The first round has a random order (an incremental Fisher-Yates
 * shuffle). Later rounds shuffle only neighbors: a fixed order can resonate with a pattern in the
 * calls, and a new one can repeat an index at once. `next` takes amortized constant time.
 */
export class ShuffledRounds {
  readonly #random: Random;
  /** The order, as each index minus its position, so that a new array needs no initialization. */
  readonly #offsets: Int32Array;
  readonly #skipsByIndex: Uint8Array;
  #position = 0;
  #isFirstRound = true;

  constructor(length: number, random: Random) {
    this.#random = random;
    this.#offsets = new Int32Array(length);
    this.#skipsByIndex = new Uint8Array(length);
  }

  next(): number {
    let index = this.#draw();
    for (; this.#skipsByIndex[index]! > 0; index = this.#draw()) this.#skipsByIndex[index]!--;
    return index;
  }

  skip(index: number): void {
    this.#skipsByIndex[index] = SKIPPED_ROUNDS;
  }

  #draw(): number {
    const offsets = this.#offsets;
    const position = this.#position;
    const remaining = offsets.length - position;
    const choices = this.#isFirstRound ? remaining : Math.min(SHUFFLE_WINDOW, remaining);
    const drawn = position + this.#random.below(choices);
    const index = drawn + offsets[drawn]!;
    offsets[drawn] = position + offsets[position]! - drawn;
    offsets[position] = index - position;
    this.#position = remaining === 1 ? 0 : position + 1;
    if (remaining === 1) this.#isFirstRound = false;
    return index;
  }
}
