/**
 * An inbound peer link: validates and responds to the peer's hello, then delivers its messages. A
 * protocol violation closes the link with a reason. Only one process may act as a given member: the
 * one that listens at the member's address wins; otherwise the first to connect wins for as long as
 * it responds to pings.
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
  /** Returns the member's currently active inbound link, if any. */
  holder(peer: MemberId): AcceptedLink | undefined;
  /** Returns the name of the member with this ID, or undefined if the ID is unknown. */
  nameOf(peer: MemberId): string | undefined;
  /** Returns whether the hello comes from the process that listens at the member's address. */
  isProven(hello: PeerHello): boolean;
  /** Called after the peer's hello was accepted and answered. */
  greeted(link: AcceptedLink, peer: MemberId): void;
  messages(from: MemberId, messages: readonly PeerMessage[]): void;
  refused(why: { readonly peer: string; readonly reason: string }): void;
  /** Called exactly once, as the last event, when the link closes. */
  ended(link: AcceptedLink): void;
}

export interface AcceptedOptions {
  readonly socket: Socket;
  /**
   * The authenticated identity of the dialing peer. Undefined if peer authentication is disabled.
   */
  readonly proven: Introduction | undefined;
  /** Builds this member's hello for the given peer. */
  readonly hello: (to: MemberId) => PeerHello;
  readonly events: AcceptedEvents;
}

/** Maximum time between accepting a connection and receiving the peer's hello. */
const HELLO_TIMEOUT_MS = 2_000;
/**
 * Time within which a live process responds to a ping. It must be shorter than the time a dialing
 * peer waits for our hello.
 */
const ALIVE_WITHIN_MS = 500;

export class AcceptedLink {
  /** The address from which the peer connected. */
  readonly place: string;
  readonly #options: AcceptedOptions;
  readonly #wire: Wire;
  #peer: MemberId | undefined;
  /** Callbacks of pending `isAlive` checks. */
  #asking: ((isAlive: boolean) => void)[] = [];
  readonly #stopWaiting: () => void;

  constructor(options: AcceptedOptions) {
    const { socket, events } = options;
    this.#options = options;
    this.place = originOf(socket);
    this.#wire = new Wire(socket, {
      hello: (hello) => this.#greet(hello),
      // Drop messages until the peer is admitted. Members wait for our hello before they send any.
      messages: (messages) => this.#peer && events.messages(this.#peer, messages),
      pong: () => this.#tell(true),
      ended: ({ reason, isRefused, byPeer }) => {
        const isOurs = isRefused && !byPeer;
        if (isOurs) events.refused({ peer: this.#peer ?? this.place, reason });
        this.#ended();
      },
    });
    this.#stopWaiting = afterSilence(HELLO_TIMEOUT_MS, () => this.end('timed out waiting for hello'));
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

  /**
   * Pings the peer. Resolves to false after a short timeout if the connection is half-open, as
   * after a power loss or network partition.
   */
  isAlive(): Promise<boolean> {
    if (this.#wire.isEnded) return Promise.resolve(false);
    this.#wire.outlet.signal('ping');
    return new Promise((resolve) => {
      this.#asking.push(resolve);
      afterSilence(ALIVE_WITHIN_MS, () => resolve(false));
    });
  }

  /** Closes the link from this side. */
  end(reason: string): void {
    void this.#wire.end(reason);
  }

  /**
   * Called when the name for the peer's member ID becomes known. Closes the link if the peer
   * authenticated under another name.
   */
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
    // Still send our hello to an outdated peer, so that it learns that its cluster epoch was
    // superseded.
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
    void this.#wire.end(`another running process is already connected as ${name} (${memberId})`, true);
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
