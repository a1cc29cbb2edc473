/**
 * One link that a peer dialed: its hello is checked and answered, its messages delivered. One that breaks the rules is
 * ended with the reason. Two processes must not speak for one member: the one that answers at the member's address does,
 * else the one that came first, for as long as it answers.
 */
import type { Socket } from 'node:net';
import { originOf } from '../../lib/net/address.js';
import { afterSilence } from '../../lib/time/system-clock.js';
import type { MemberId } from '../../model/ids.js';
import type { PeerHello, PeerMessage } from '../../model/peer-messages.js';
import type { Introduction } from '../peer-auth.js';
import {
  helloProblem,
  isOutdated,
  otherProblem,
  type Payload,
  type Traffic,
} from '../transport.js';
import { Wire } from './connection.js';

export interface AcceptedEvents {
  /** The link that speaks for that member now. */
  holder(peer: MemberId): AcceptedLink | undefined;
  /** What the member with that id is called; undefined: it is unknown here. */
  nameOf(peer: MemberId): string | undefined;
  /** It comes from the process that answers at that member's address. */
  isProven(hello: PeerHello): boolean;
  /** The hello was accepted and answered. */
  greeted(link: AcceptedLink, peer: MemberId): void;
  messages(from: MemberId, messages: readonly PeerMessage[]): void;
  refused(why: { readonly peer: string; readonly reason: string }): void;
  /** Once, and last. */
  ended(link: AcceptedLink): void;
}

export interface AcceptedOptions {
  readonly socket: Socket;
  /** Who dialed, where members have to prove it. */
  readonly proven: Introduction | undefined;
  /** What this member says of itself to that one. */
  readonly hello: (to: MemberId) => PeerHello;
  readonly events: AcceptedEvents;
}

/** From the connection to the peer's hello. */
const HELLO_TIMEOUT_MS = 2_000;
/** Whose process lives answers within this, below the time that a dialing peer waits for our hello. */
const ALIVE_WITHIN_MS = 500;

export class AcceptedLink {
  /** Where its connection comes from. */
  readonly place: string;
  readonly #options: AcceptedOptions;
  readonly #wire: Wire;
  #peer: MemberId | undefined;
  /** Whoever wants to know whether the peer's process still answers here. */
  #asking: ((isAlive: boolean) => void)[] = [];
  readonly #stopWaiting: () => void;

  constructor(options: AcceptedOptions) {
    const { socket, events } = options;
    this.#options = options;
    this.place = originOf(socket);
    this.#wire = new Wire(socket, {
      hello: (hello) => this.#greet(hello),
      // Members wait for the answer to their hello; until then it is open who speaks for this one.
      messages: (messages) => this.#peer && events.messages(this.#peer, messages),
      pong: () => this.#tell(true),
      ended: ({ reason, isRefused, byPeer }) => {
        const isOurs = isRefused && !byPeer;
        if (isOurs) events.refused({ peer: this.#peer ?? this.place, reason });
        this.#ended();
      },
    });
    this.#stopWaiting = afterSilence(HELLO_TIMEOUT_MS, () => this.end('no hello in time'));
  }

  get peer(): MemberId | undefined {
    return this.#peer;
  }

  get traffic(): Traffic {
    return this.#wire.traffic;
  }

  send(payloads: readonly Payload[]): void {
    this.#wire.outlet.send(payloads);
  }

  /** A power loss or a cut leaves connections that look open: then this is false, after a moment. */
  isAlive(): Promise<boolean> {
    if (this.#wire.isEnded) return Promise.resolve(false);
    this.#wire.outlet.signal('ping');
    return new Promise((resolve) => {
      this.#asking.push(resolve);
      afterSilence(ALIVE_WITHIN_MS, () => resolve(false));
    });
  }

  /** Ends the link from this side. */
  end(reason: string): void {
    void this.#wire.end(reason);
  }

  /** The member with the peer's id has become known under that name. */
  named(name: string): void {
    const { proven } = this.#options;
    const problem = proven && otherProblem(proven, proven, name);
    if (problem !== undefined) void this.#wire.end(problem, true);
  }

  #tell(isAlive: boolean): void {
    const asking = this.#asking;
    this.#asking = [];
    for (const resolve of asking) resolve(isAlive);
  }

  #greet(hello: PeerHello): string | undefined {
    const { events, proven } = this.#options;
    const other = otherProblem(hello, proven, events.nameOf(hello.memberId));
    if (other !== undefined) return other;
    const own = this.#options.hello(hello.memberId);
    const problem = helloProblem(hello, own);
    // One that serves what has ended must hear of it from whom it dialed.
    if (problem !== undefined && isOutdated(hello, own)) this.#wire.hello(own);
    if (problem !== undefined) return problem;
    this.#stopWaiting();
    const holder = events.holder(hello.memberId);
    if (holder === undefined || events.isProven(hello)) this.#admit(hello.memberId);
    else void holder.isAlive().then((isAlive) => this.#decide(hello, isAlive));
    return undefined;
  }

  #decide({ memberId, name }: PeerHello, isTaken: boolean): void {
    if (this.#wire.isEnded) return;
    if (!isTaken) return this.#admit(memberId);
    void this.#wire.end(`another process is ${name} (${memberId}) already, and answers`, true);
  }

  #admit(peer: MemberId): void {
    this.#peer = peer;
    this.#wire.hello(this.#options.hello(peer));
    this.#options.events.greeted(this, peer);
  }

  #ended(): void {
    this.#stopWaiting();
    this.#tell(false);
    this.#options.events.ended(this);
  }
}
