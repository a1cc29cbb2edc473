/**
 * Base class of the simulated client listeners, one per boot of a member. All input goes through
 * the member's process, so the listener pauses and dies with it. Behind it runs the real protocol
 * adapter, on virtual time.
 */

import type { Logger } from '../../../../src/common/lib/environment.js';
import { LISTEN_BACKLOG } from '../../../../src/common/model/limits.js';
import type { ProtocolEnvironment } from '../../../../src/protocols/environment.js';
import type { MemberApi } from '../../../../src/server/member/member-api.js';
import { createProcessTime } from '../../clock.js';
import { CLIENT_SCALE, COSTS } from '../../cpu.js';
import type { SimProcess } from '../../process.js';
import type { SeededRandom, World } from '../../world.js';
import type { Link, LinkEnd } from './link.js';

export interface ListenerOptions {
  readonly world: World;
  readonly random: SeededRandom;
  readonly service: MemberApi;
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

/** The listen backlog, in simulated clients. */
const BACKLOG_MAX = Math.round(LISTEN_BACKLOG / CLIENT_SCALE);

export abstract class MemberListener<E extends MemberSide> {
  readonly process: SimProcess;
  readonly environment: ProtocolEnvironment;
  readonly #connections: MemberApi['connections'];
  readonly #links = new Set<Link<E>>();
  /** The waiting connections, oldest first. */
  readonly #backlog: { readonly link: Link<E>; readonly open: () => void }[] = [];
  isDead = false;

  constructor({ world, random, process, service }: ListenerOptions) {
    this.#connections = service.connections;
    this.process = process;
    const entropy = (count: number) => Uint8Array.from({ length: count }, () => random.below(256));
    const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
    this.environment = { ...createProcessTime(process, clock), entropy, random };
  }

  /** True if the kernel drops new connection attempts. */
  get isBacklogFull(): boolean {
    return this.#backlog.length >= BACKLOG_MAX;
  }

  /** The CPU time that the waiting connections need even if all their clients give up. */
  get discardMs(): number {
    return this.#backlog.length * COSTS.discard * this.process.cpu.unitMs;
  }

  /** Accepts a connection after those that already wait, even if its client gives up meanwhile. */
  accept(link: Link<E>, onAccepted: (member: E) => void): void {
    this.#links.add(link);
    const open = () => onAccepted(this.open(link));
    if (this.process.cpu.unitMs === 0) this.process.run(open);
    else if (this.#backlog.push({ link, open }) === 1) this.#acceptNext(CLIENT_SCALE);
  }

  /**
   * Node.js accepts one connection per event-loop iteration, so a simulated connection takes one
   * iteration for each real one that it represents.
   */
  #acceptNext(iterations: number): void {
    this.process.run(() => {
      const { wasDialAborted } = this.#backlog[0]!.link;
      if (!wasDialAborted) this.#connections.opened++;
      const cost = wasDialAborted ? COSTS.discard : COSTS.accept;
      this.process.charge(cost / CLIENT_SCALE);
      if (iterations > 1) return this.#acceptNext(iterations - 1);
      this.#backlog.shift()!.open();
      if (this.#backlog.length > 0) this.#acceptNext(CLIENT_SCALE);
    });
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
