/**
 * What each directed link between members does to frames: delay with a floor and a long tail, loss, copies that
 * come later, and frames that overtake. Links of one seed may differ from each other as much as seeds do.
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
/** Everybody takes long to come to what was sent. */
const BUSY: LinkTerms = { ...CALM, floorMs: 1, meanMs: 40 };
/** The longest delay, in means. */
const TAIL = 20;
/** How much later a copy comes, in means. */
const COPY_LATER = 10;
const FINE = 1_000_000;

export class Links implements NetworkPolicy {
  readonly #world: World;
  readonly #terms: LinkTerms;
  readonly #differ: boolean;
  readonly #links = new Map<string, { readonly terms: LinkTerms; readonly random: SeededRandom }>();
  /** In place of what was drawn. */
  #now: LinkTerms | undefined;

  /** `differ`: each link draws terms of its own, and those here mean nothing. */
  constructor(world: World, terms: LinkTerms, differ: boolean) {
    this.#world = world;
    this.#terms = terms;
    this.#differ = differ;
  }

  /** All is well from here on. */
  calm(): void {
    this.#now = CALM;
  }

  /** Nothing is lost, but all is late. */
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
