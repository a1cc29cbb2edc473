/**
 * Base class of the simulated client listeners, one per boot of a member. All input goes through
 * the member's process, so the listener pauses and dies with it. Behind it runs the real protocol
 * adapter, on virtual time.
 */

import type { Logger } from '../../../../src/lib/environment.js';
import type { ProtocolEnvironment } from '../../../../src/protocols/environment.js';
import type { Service } from '../../../../src/server/member-api.js';
import { createProcessTime } from '../../clock.js';
import type { SimProcess } from '../../process.js';
import type { SeededRandom, World } from '../../world.js';
import type { Link, LinkEnd } from './link.js';

export interface ListenerOptions {
  readonly world: World;
  readonly random: SeededRandom;
  readonly service: Service;
  readonly process: SimProcess;
}

/** The member's end of a connection. */
export interface MemberSide {
  ended(cause: LinkEnd): void;
}

export const METRICS = {
  request() {},
  slow() {},
  inFlight() {},
  registerListener() {},
  plaintext() {},
  loginFailed() {},
  dnsQuery() {},
  xdsUpdate() {},
};

/**
 * Logger that throws on errors. Production isolates such a fault to one call, but it is still a
 * bug, so it fails the simulation.
 */
export const THROWING_LOGGER: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: (fields, text) => {
    throw new Error(`${text}: ${JSON.stringify(fields)}`);
  },
};

export abstract class MemberListener<E extends MemberSide> {
  readonly process: SimProcess;
  readonly environment: ProtocolEnvironment;
  readonly #links = new Set<Link<E>>();
  isDead = false;

  constructor({ world, random, process }: ListenerOptions) {
    this.process = process;
    const entropy = (count: number) => Uint8Array.from({ length: count }, () => random.below(256));
    const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
    this.environment = { ...createProcessTime(process, clock), entropy };
  }

  accept(link: Link<E>): E {
    this.#links.add(link);
    return this.open(link);
  }

  forget(link: Link<E>): void {
    this.#links.delete(link);
  }

  died(cause: 'kill' | 'power'): void {
    this.isDead = true;
    for (const link of this.#links) link.memberDied(cause);
    this.#links.clear();
  }

  /** Redirects all clients to other members, as when the member shuts down. */
  abstract redirectAllClients(): void;

  protected abstract open(link: Link<E>): E;
}
