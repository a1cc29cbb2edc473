/**
 * An inbound peer link: validates and responds to the peer's handshake (hello), then delivers its
 * messages. A protocol violation closes the link with a reason. If two processes claim the same
 * member ID, the one that listens at the member's configured address is accepted; otherwise the
 * existing connection is kept while it responds to pings.
 */
import type { Socket } from 'node:net';
import { formatRemoteAddress } from '../../../common/lib/net/address.js';
import { startResponseTimeout } from '../../../common/lib/time/system-clock.js';
import type { MemberId } from '../../../common/model/id-types.js';
import type { PeerHello, PeerMessage } from '../../../common/model/peer-messages.js';
import type { Introduction } from '../peer-auth.js';
import {
  isOutdated,
  type Payload,
  type Traffic,
  validateClaimedIdentity,
  validateHello,
} from '../transport.js';
import { PeerConnection } from './connection.js';

export interface InboundLinkEvents {
  /** Returns the member's currently active inbound link, if any. */
  activeLink(peer: MemberId): InboundLink | undefined;
  /** Returns the name of the member with this ID, or undefined if the ID is unknown. */
  getMemberName(peer: MemberId): string | undefined;
  /** Returns whether the hello comes from the process that listens at the member's address. */
  isVerifiedByAddress(hello: PeerHello): boolean;
  /** Called after the peer's hello was accepted and answered. */
  onHelloAccepted(link: InboundLink, peer: MemberId): void;
  messages(from: MemberId, messages: readonly PeerMessage[]): void;
  receiving(from: MemberId): void;
  refused(rejection: { readonly peer: string; readonly reason: string }): void;
  /** Called exactly once, as the last event, when the link closes. */
  ended(link: InboundLink): void;
}

export interface InboundLinkOptions {
  readonly socket: Socket;
  /**
   * The authenticated identity of the dialing peer. Undefined if peer authentication is disabled.
   */
  readonly authenticatedPeer: Introduction | undefined;
  /** Builds this member's hello for the given peer. */
  readonly hello: (to: MemberId) => PeerHello;
  readonly events: InboundLinkEvents;
}

/** Maximum time between accepting a connection and receiving the peer's hello. */
const HELLO_TIMEOUT_MS = 2_000;
/**
 * Timeout for the ping that checks whether an existing link is alive when the same member connects
 * again. It must be shorter than the dialing peer's handshake timeout.
 */
const LIVENESS_TIMEOUT_MS = 500;

export class InboundLink {
  /** The address from which the peer connected. */
  readonly remoteAddress: string;
  readonly #options: InboundLinkOptions;
  readonly #connection: PeerConnection;
  #peer: MemberId | undefined;
  /** Callbacks of pending `isAlive` checks. */
  #livenessWaiters: ((isAlive: boolean) => void)[] = [];
  readonly #cancelHelloTimeout: () => void;

  constructor(options: InboundLinkOptions) {
    const { socket, events } = options;
    this.#options = options;
    this.remoteAddress = formatRemoteAddress(socket);
    this.#connection = new PeerConnection(socket, {
      hello: (hello) => this.#handleHello(hello),
      // Drop messages until the peer is admitted. Members wait for our hello before they send any.
      messages: (messages) => this.#peer && events.messages(this.#peer, messages),
      receiving: () => this.#peer && events.receiving(this.#peer),
      pong: () => this.#resolveLivenessWaiters(true),
      ended: ({ reason, isRefused, byPeer }) => {
        const isRejectedLocally = isRefused && !byPeer;
        if (isRejectedLocally) events.refused({ peer: this.#peer ?? this.remoteAddress, reason });
        this.#onClosed();
      },
    });
    this.#cancelHelloTimeout = startResponseTimeout(HELLO_TIMEOUT_MS, () =>
      this.end('timed out waiting for hello'),
    );
  }

  get peer(): MemberId | undefined {
    return this.#peer;
  }

  get traffic(): Traffic {
    return this.#connection.traffic;
  }

  send(payloads: readonly Payload[]): void {
    this.#connection.writer.send(payloads);
  }

  /**
   * Pings the peer. Resolves to false after a short timeout if the connection is half-open, as
   * after a power loss or network partition.
   */
  isAlive(): Promise<boolean> {
    if (this.#connection.isEnded) return Promise.resolve(false);
    this.#connection.writer.sendControlFrame('ping');
    return new Promise((resolve) => {
      this.#livenessWaiters.push(resolve);
      startResponseTimeout(LIVENESS_TIMEOUT_MS, () => resolve(false));
    });
  }

  /** Closes the link from this side. */
  end(reason: string): void {
    void this.#connection.end(reason);
  }

  /**
   * Called when the name for the peer's member ID becomes known. Closes the link if the peer
   * authenticated under another name.
   */
  checkMemberName(name: string): void {
    const { authenticatedPeer } = this.#options;
    const identityError =
      authenticatedPeer && validateClaimedIdentity(authenticatedPeer, authenticatedPeer, name);
    if (identityError !== undefined) void this.#connection.end(identityError, true);
  }

  #resolveLivenessWaiters(isAlive: boolean): void {
    const waiters = this.#livenessWaiters;
    this.#livenessWaiters = [];
    for (const resolve of waiters) resolve(isAlive);
  }

  #handleHello(hello: PeerHello): string | undefined {
    const { events, authenticatedPeer } = this.#options;
    const identityError = validateClaimedIdentity(
      hello,
      authenticatedPeer,
      events.getMemberName(hello.memberId),
    );
    if (identityError !== undefined) return identityError;
    const localHello = this.#options.hello(hello.memberId);
    const helloError = validateHello(hello, localHello);
    // Still send our hello to an outdated peer, so that it learns that its cluster epoch was
    // superseded.
    if (helloError !== undefined && isOutdated(hello, localHello))
      this.#connection.hello(localHello);
    if (helloError !== undefined) return helloError;
    this.#cancelHelloTimeout();
    const activeLink = events.activeLink(hello.memberId);
    if (activeLink === undefined || events.isVerifiedByAddress(hello)) this.#admit(hello.memberId);
    else void activeLink.isAlive().then((isAlive) => this.#resolveDuplicate(hello, isAlive));
    return undefined;
  }

  #resolveDuplicate({ memberId, name }: PeerHello, isExistingAlive: boolean): void {
    if (this.#connection.isEnded) return;
    if (!isExistingAlive) return this.#admit(memberId);
    void this.#connection.end(
      `another running process is already connected as ${name} (${memberId})`,
      true,
    );
  }

  #admit(peer: MemberId): void {
    this.#peer = peer;
    this.#connection.hello(this.#options.hello(peer));
    this.#options.events.onHelloAccepted(this, peer);
  }

  #onClosed(): void {
    this.#cancelHelloTimeout();
    this.#resolveLivenessWaiters(false);
    this.#options.events.ended(this);
  }
}
