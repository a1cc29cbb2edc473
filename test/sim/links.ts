/**
 * Fault model of each directed link between members: latency with a minimum and a long tail, loss,
 * delayed duplicates and reordering. The links of one seed can differ from each other as much as
 * those of different seeds.
 */

import type { MemberId } from '../../src/model/ids.js';
import type { Delivery, NetworkPolicy } from '../../src/transport/memory-network.js';
import { drawLink, type LinkTerms } from './swarm.js';
import type { SeededRandom, World } from './world.js';

const CALM: LinkTerms = {
  floorMs: 0.1,
  meanMs: 0.4,
  loss: 0,
  repeat: 0,
  overtake: 0,
  silentDeath: 0,
};
/** A lossless link with high latency, as between overloaded machines. */
const BUSY: LinkTerms = { ...CALM, floorMs: 1, meanMs: 40 };
/** Maximum delay, as a multiple of the mean delay. */
const TAIL = 20;
/** Extra delay of a duplicate frame, as a multiple of the mean delay. */
const COPY_LATER = 10;
const FINE = 1_000_000;

export class Links implements NetworkPolicy {
  readonly #world: World;
  readonly #terms: LinkTerms;
  readonly #differ: boolean;
  readonly #links = new Map<string, { readonly terms: LinkTerms; readonly random: SeededRandom }>();
  /** If set, replaces the randomly drawn config of every link. */
  #now: LinkTerms | undefined;

  /** If `isPerLink` is true, each link draws its own config and `config` is ignored. */
  constructor(world: World, terms: LinkTerms, differ: boolean) {
    this.#world = world;
    this.#terms = terms;
    this.#differ = differ;
  }

  /** Makes all links fast and reliable from now on. */
  calm(): void {
    this.#now = CALM;
  }

  /** Makes all links lossless but slow from now on. */
  busy(): void {
    this.#now = BUSY;
  }

  deliveries(from: MemberId, to: MemberId): readonly Delivery[] {
    const { terms, random } = this.#link(from, to);
    if (random.chance(terms.loss)) return this.#counted('frame lost', []);
    const first = this.#delivery(from, to, 0);
    if (!random.chance(terms.repeat)) return [first];
    return this.#counted('frame repeated', [first, this.#delivery(from, to, COPY_LATER)]);
  }

  dialMs(from: MemberId, to: MemberId): number {
    return this.#delayMs(from, to);
  }

  closeDetectionMs(killed: MemberId, observer: MemberId): number | undefined {
    const { terms, random } = this.#link(killed, observer);
    if (!random.chance(terms.silentDeath)) return this.#delayMs(killed, observer);
    this.#world.count('death unseen');
    return undefined;
  }

  #delivery(from: MemberId, to: MemberId, later: number): Delivery {
    const { terms, random } = this.#link(from, to);
    const overtakes = random.chance(terms.overtake);
    if (overtakes) this.#world.count('frame overtaking');
    return { delayMs: this.#delayMs(from, to) + later * terms.meanMs, overtakes };
  }

  #delayMs(from: MemberId, to: MemberId): number {
    const { terms, random } = this.#link(from, to);
    const means = -Math.log(1 - random.below(FINE) / FINE);
    return terms.floorMs + Math.min(means, TAIL) * terms.meanMs;
  }

  #counted<T>(what: string, deliveries: T): T {
    this.#world.count(what);
    return deliveries;
  }

  #link(from: MemberId, to: MemberId): { terms: LinkTerms; random: SeededRandom } {
    const key = `link ${from}>${to}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      const random = this.#world.stream(key);
      link = { terms: this.#differ ? drawLink(random) : this.#terms, random };
      this.#links.set(key, link);
    }
    return this.#now === undefined ? link : { terms: this.#now, random: link.random };
  }
}
