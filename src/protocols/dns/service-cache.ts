/**
 * Services that are asked for again and again, so that most answers need no more than a look at whether anything has changed. Where it
 * depends on his address what somebody may see, each question is asked of the roll.
 */

import type { Rolls } from '../../api/cache/catalog-cache.js';
import type { Party } from '../../api/member-fanout.js';
import type { Instance } from '../../model/instance.js';
import type { Access } from '../../server/service.js';

type Instances = readonly Instance[];

export interface KeptService {
  /** As it is now, the same array as long as nothing changes. Undefined: it has to be read anew. */
  readonly instances: Instances | undefined;
}

export class KeptServices {
  readonly #rolls: Rolls;
  readonly #access: Access;
  readonly #kept = new Map<string, Kept>();

  constructor(rolls: Rolls, access: Access) {
    this.#rolls = rolls;
    this.#access = access;
  }

  /** `read`: what the reader was shown just now. Undefined where readers differ, or when that holds no longer. */
  keep(service: string, reader: Party, read: Instances): KeptService | undefined {
    if (this.#access.heedsAddresses) return undefined;
    const known = this.#kept.get(service);
    if (known?.instances === read) return known;
    known?.stop();
    this.#kept.delete(service);
    const kept = new Kept(
      this.#access,
      this.#rolls.follow(service, reader, () => {}),
    );
    // Another set may have taken its place, and may know nothing yet.
    if (kept.instances !== read) return void kept.stop();
    this.#kept.set(service, kept);
    return kept;
  }

  /** Lets go of those that nobody has asked for since the last time. */
  sweep(): void {
    for (const [service, kept] of this.#kept) {
      if (kept.wasAsked) kept.wasAsked = false;
      else {
        kept.stop();
        this.#kept.delete(service);
      }
    }
  }
}

class Kept implements KeptService {
  readonly #access: Access;
  readonly #followed: ReturnType<Rolls['follow']>;
  /** Of the rules by which readers may see it. */
  readonly #era: object;
  wasAsked = true;

  constructor(access: Access, followed: ReturnType<Rolls['follow']>) {
    this.#access = access;
    this.#followed = followed;
    this.#era = access.era;
  }

  get instances(): Instances | undefined {
    this.wasAsked = true;
    if (this.#access.era !== this.#era || this.#access.heedsAddresses) return undefined;
    try {
      return this.#followed.show().instances;
    } catch {
      // The set has ended; whoever reads it anew hears why, if that lasts.
      return undefined;
    }
  }

  stop(): void {
    this.#followed.stop();
  }
}
