/**
 * The outbound link to one peer. It redials with increasing backoff when the connection closes,
 * reports when the link is up, and uses a liveness probe to detect that the peer's process is gone.
 * Messages sent while the link is down are dropped. Each connection loss causes at most one
 * `peerDown`, and none once the link is up again.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Logger } from '../../../common/lib/environment.js';
import type { HostPort } from '../../../common/lib/net/address.js';
import { startResponseTimeout } from '../../../common/lib/time/system-clock.js';
import type { MemberId } from '../../../common/model/id-types.js';
import type { PeerHello, PeerMessage } from '../../../common/model/peer-messages.js';
import type { ConfiguredMember } from '../../../common/model/raft-log.js';
import { resolveHostPort } from '../address-resolution.js';
import { type Introduction, type PeerAuthenticator, PeerRejectedError } from '../peer-auth.js';
import {
  addTraffic,
  NO_TRAFFIC,
  type Payload,
  PROBE_SILENCE_MS,
  type Traffic,
  validateClaimedIdentity,
  validateHello,
} from '../transport.js';
import { type ConnectionCloseInfo, PeerConnection } from './connection.js';
import { PREFACE } from './frame.js';

interface LinkHandler {
  /** Called with the peer's hello before it is validated, so the peer may still be rejected. */
  onHello(hello: PeerHello): void;
  messages(from: MemberId, messages: readonly PeerMessage[]): void;
  receiving(from: MemberId): void;
  connected(peer: MemberId): void;
  peerDown(peer: MemberId): void;
}

interface LinkOptions {
  readonly peer: ConfiguredMember;
  readonly hello: PeerHello;
  readonly handler: LinkHandler;
  readonly logger: Logger;
  readonly authenticator: PeerAuthenticator;
}

/** Backoff delays for consecutive redials. The last one repeats. */
const REDIAL_DELAYS_MS = [5, 20, 50, 100, 200, 500] as const;
const REDIAL_DELAY_MS_MAX = 500;
/**
 * A link that closes sooner than this after connecting does not reset the redial backoff, so that a
 * rejected peer does not cause a busy loop.
 */
const STABLE_LINK_MS = 1_000;
const DROP_LOG_INTERVAL_MS = 1_000;
/** Timeout for a TCP connection. The kernel repeats a lost SYN after one second. */
const CONNECT_TIMEOUT_MS = 2_000;
/** Timeout of each step of the handshake (TLS, authentication, hello) with a nearby peer. */
const HANDSHAKE_TIMEOUT_MS = 1_000;
/** Limits the time that is added to a timeout for a distant peer. */
const DISTANCE_ALLOWANCE_MS_MAX = 5_000;

/**
 * Extends a timeout by four measured round trips: two for an exchange, and two to repeat a lost
 * packet. A nearby peer that hangs is thus noticed no later because others are far away.
 */
function allowForDistance(timeoutMs: number, roundTripMs: number): number {
  return timeoutMs + Math.min(4 * roundTripMs, DISTANCE_ALLOWANCE_MS_MAX);
}

/** Waits until a socket has connected, and returns how long that took. Destroys it on a timeout. */
async function measureConnect(socket: Socket): Promise<number> {
  const startMs = performance.now();
  const cancelTimeout = startResponseTimeout(CONNECT_TIMEOUT_MS, () =>
    socket.destroy(new Error('timed out connecting')),
  );
  await once(socket, 'connect').finally(cancelTimeout);
  return performance.now() - startMs;
}

export class PeerLink {
  readonly peer: ConfiguredMember;
  readonly #options: LinkOptions;
  #link: OutboundLink | undefined;
  /** The socket that is connecting, or on which peer authentication is in progress. */
  #authenticatingSocket: Socket | undefined;
  /** Total traffic of the earlier connections to this peer. */
  #previousTraffic: Traffic = NO_TRAFFIC;
  #resolvedAddress: HostPort | undefined;
  #isResolveFailing = false;
  #probe: PeerLivenessProbe | undefined;
  #redialTimer: NodeJS.Timeout | undefined;
  #failures = 0;
  #upSince = 0;
  #lastReason = '';
  #dropReportedAt = Number.NEGATIVE_INFINITY;
  #closed = false;

  constructor(options: LinkOptions) {
    this.peer = options.peer;
    this.#options = options;
    void this.#dial();
  }

  get isUp(): boolean {
    return this.#link?.isUp ?? false;
  }

  /** Returns whether the hello comes from the process that listens at the peer's address. */
  isFrom(hello: PeerHello): boolean {
    return this.#link?.isFrom(hello) ?? false;
  }

  get traffic(): Traffic {
    return addTraffic(this.#previousTraffic, this.#link?.traffic);
  }

  send(payloads: readonly Payload[]): void {
    const link = this.#link;
    if (link?.isUp !== true || link.send(payloads)) return;
    const now = performance.now();
    if (now - this.#dropReportedAt < DROP_LOG_INTERVAL_MS) return;
    this.#dropReportedAt = now;
    this.#options.logger.warn(
      { event: 'peer.slow', ...this.#logFields() },
      'peer is too slow; dropping messages to it',
    );
  }

  /**
   * Skips the remaining backoff and redials immediately. Called when the peer has just shown that
   * it is alive.
   */
  redialNow(): void {
    if (this.#redialTimer === undefined || this.#closed) return;
    clearTimeout(this.#redialTimer);
    void this.#dial();
  }

  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#redialTimer);
    this.#probe?.cancel();
    this.#authenticatingSocket?.on('error', () => {}).destroy(new Error('the link was closed'));
    await this.#link?.close();
  }

  async #dial(): Promise<void> {
    this.#redialTimer = undefined;
    const { authenticator } = this.#options;
    const resolveError = await this.#resolveAddress();
    if (this.#closed) return;
    if (this.#resolvedAddress === undefined) {
      this.#scheduleRedial({ reason: String(resolveError), byPeer: false, isRefused: false });
      return;
    }
    const socket = connect(this.#resolvedAddress);
    this.#authenticatingSocket = socket;
    try {
      const roundTripMs = await measureConnect(socket);
      const timeoutMs = allowForDistance(HANDSHAKE_TIMEOUT_MS, roundTripMs);
      const dialOptions = { expectedName: this.peer.name, timeoutMs };
      const { socket: authenticatedSocket, peer: identity } = await authenticator.dial(
        socket,
        dialOptions,
      );
      this.#authenticatingSocket = undefined;
      if (this.#closed) authenticatedSocket.destroy();
      else this.#openLink(authenticatedSocket, roundTripMs, identity);
    } catch (error) {
      const isRefused = error instanceof PeerRejectedError;
      this.#scheduleRedial({ reason: (error as Error).message, isRefused, byPeer: false });
    }
  }

  #openLink(socket: Socket, roundTripMs: number, authenticatedPeer?: Introduction): void {
    const { peer, hello } = this.#options;
    this.#previousTraffic = this.traffic;
    this.#link = new OutboundLink({
      socket,
      roundTripMs,
      authenticatedPeer,
      hello,
      peer,
      events: {
        onHello: (peerHello) => this.#options.handler.onHello(peerHello),
        up: () => this.#onUp(),
        messages: (messages) => this.#options.handler.messages(peer.id, messages),
        receiving: () => this.#options.handler.receiving(peer.id),
        ended: (closeInfo) => this.#onClosed(closeInfo),
      },
    });
  }

  /**
   * Resolves the peer's host name before each dial, and returns the error if that fails. The last
   * resolved address then stays in use.
   */
  async #resolveAddress(): Promise<unknown> {
    try {
      this.#resolvedAddress = await resolveHostPort(this.#options.peer.peerAddress);
      this.#isResolveFailing = false;
      return undefined;
    } catch (resolveError) {
      if (this.#resolvedAddress !== undefined && !this.#isResolveFailing) {
        const fields = { ...this.#logFields(), reason: String(resolveError) };
        this.#options.logger.warn(
          { event: 'peer.resolve_failed', ...fields },
          'cannot resolve the host name of a peer; using its last known address',
        );
        this.#isResolveFailing = true;
      }
      return resolveError;
    }
  }

  #onUp(): void {
    this.#probe?.cancel();
    this.#upSince = performance.now();
    this.#lastReason = '';
    this.#options.logger.info(this.#logFields(), 'connected to peer');
    this.#options.handler.connected(this.peer.id);
  }

  #onClosed(closeInfo: ConnectionCloseInfo): void {
    if (this.#upSince > 0) this.#onLinkLost(closeInfo);
    this.#scheduleRedial(closeInfo);
  }

  #onLinkLost(closeInfo: ConnectionCloseInfo): void {
    if (performance.now() - this.#upSince > STABLE_LINK_MS) this.#failures = 0;
    this.#upSince = 0;
    this.#probe?.cancel();
    if (!closeInfo.byPeer || closeInfo.isRefused || this.#resolvedAddress === undefined) return;
    this.#probe = new PeerLivenessProbe(this.#resolvedAddress, (result) =>
      this.#onProbeResult(result),
    );
  }

  #onProbeResult(result: PeerProbeResult): void {
    if (this.#closed || this.isUp || result !== 'down') return;
    this.#options.logger.info(this.#logFields(), 'peer is down');
    this.#options.handler.peerDown(this.peer.id);
  }

  #scheduleRedial(closeInfo: ConnectionCloseInfo): void {
    if (this.#closed) return;
    this.#logCloseReason(closeInfo);
    const delay = closeInfo.isRefused ? REDIAL_DELAY_MS_MAX : this.#nextDelayMs();
    this.#failures++;
    // Add jitter, so that members that lost the same peer do not redial in lockstep.
    this.#redialTimer = setTimeout(() => void this.#dial(), delay * (0.75 + 0.5 * Math.random()));
  }

  #nextDelayMs(): number {
    return REDIAL_DELAYS_MS[this.#failures] ?? REDIAL_DELAY_MS_MAX;
  }

  /**
   * Logs each new close reason once, so that a peer that is down for an hour does not flood the
   * log.
   */
  #logCloseReason(closeInfo: ConnectionCloseInfo): void {
    if (closeInfo.reason === this.#lastReason) return;
    this.#lastReason = closeInfo.reason;
    const fields = { ...this.#logFields(), reason: closeInfo.reason };
    if (closeInfo.isRefused)
      this.#options.logger.error(
        { event: 'peer.refused', ...fields },
        'peer connection was rejected',
      );
    else this.#options.logger.info(fields, 'not connected to peer');
  }

  #logFields(): { peer: string; id: MemberId; address: string } {
    return { peer: this.peer.name, id: this.peer.id, address: this.peer.peerAddress };
  }
}

export type PeerProbeResult = 'down' | 'up' | 'unknown';

/** Delay before the probe retries a connection that was accepted and then reset. */
const RETRY_MS = 2;

/**
 * Failure detector for a peer that closed its connection. The peer is down if a plain TCP
 * connection to its address is refused or gets no response within PROBE_SILENCE_MS. Connections
 * that are reset immediately are retried, because a dying process can still accept one on a
 * listening socket that is about to close. A local error yields 'unknown'.
 */
export class PeerLivenessProbe {
  readonly #resolvedAddress: HostPort;
  #onResult: ((result: PeerProbeResult) => void) | undefined;
  #socket: Socket | undefined;
  #accepted = false;
  readonly #cancelTimeout: () => void;
  #retryTimer: NodeJS.Timeout | undefined;

  constructor(address: HostPort, onResult: (result: PeerProbeResult) => void) {
    this.#resolvedAddress = address;
    this.#onResult = onResult;
    const decide = (): void => this.#finish(this.#accepted ? 'up' : 'down');
    this.#cancelTimeout = startResponseTimeout(PROBE_SILENCE_MS, decide);
    this.#connect();
  }

  /** Stops the probe without reporting a result. */
  cancel(): void {
    this.#finish(undefined);
  }

  #connect(): void {
    const socket = connect(this.#resolvedAddress);
    this.#socket = socket;
    this.#accepted = false;
    socket.on('connect', () => {
      this.#accepted = true;
      // A live member responds with the same preface.
      socket.write(PREFACE);
    });
    socket.on('data', () => this.#finish('up'));
    socket.on('error', (error: NodeJS.ErrnoException) => this.#onConnectError(error.code ?? ''));
    socket.on('end', () => this.#onConnectError('ECONNRESET'));
  }

  #onConnectError(code: string): void {
    if (this.#onResult === undefined) return;
    if (code !== 'ECONNRESET' && code !== 'EPIPE') {
      this.#finish(code === 'ECONNREFUSED' ? 'down' : 'unknown');
      return;
    }
    this.#accepted = false;
    this.#socket?.destroy();
    clearTimeout(this.#retryTimer);
    this.#retryTimer = setTimeout(() => this.#connect(), RETRY_MS);
  }

  #finish(result: PeerProbeResult | undefined): void {
    const onResult = this.#onResult;
    if (onResult === undefined) return;
    this.#onResult = undefined;
    this.#cancelTimeout();
    clearTimeout(this.#retryTimer);
    this.#socket?.destroy();
    if (result !== undefined) onResult(result);
  }
}

interface OutboundLinkEvents {
  /** Called with the peer's hello before it is validated, so the peer may still be rejected. */
  onHello(hello: PeerHello): void;
  up(): void;
  messages(messages: readonly PeerMessage[]): void;
  receiving(): void;
  /** Called exactly once, as the last event, when the link closes. Not called after `close`. */
  ended(closeInfo: ConnectionCloseInfo): void;
}

interface OutboundLinkOptions {
  readonly socket: Socket;
  /** The time that the socket took to connect. */
  readonly roundTripMs: number;
  /** The authenticated identity of the peer. Undefined if peer authentication is disabled. */
  readonly authenticatedPeer: Introduction | undefined;
  readonly hello: PeerHello;
  readonly peer: ConfiguredMember;
  readonly events: OutboundLinkEvents;
}

/** Time after which a ping goes out with the next messages, which saves both sides a wake-up. */
const PING_INTERVAL_MS = 900;
/** Time after which it goes out alone, and also the timeout for a nearby peer's pong. */
const PING_TIMEOUT_MS = 1_100;

/**
 * One outbound connection to a peer: exchanges hellos, then carries messages. It reports its
 * closure once, with the reason and which side closed it. If the peer sends nothing at all after a
 * ping, the connection is closed locally, which does not imply that the peer's process is gone.
 */
export class OutboundLink {
  readonly #options: OutboundLinkOptions;
  readonly #connection: PeerConnection;
  #isUp = false;
  #isClosed = false;
  #peerProcessToken = '';
  #isPingAnswered = true;
  #pingedAtMs = performance.now();
  /** The duration of the last ping, including its wait behind bulk data. */
  #roundTripMs: number;
  /** Cancels the timeout for the hello, or for an overdue pong. */
  #cancelTimeout: () => void;
  #pingTimer: NodeJS.Timeout | undefined;

  constructor(options: OutboundLinkOptions) {
    this.#options = options;
    this.#roundTripMs = options.roundTripMs;
    this.#connection = new PeerConnection(options.socket, {
      hello: (hello) => this.#handleHello(hello),
      messages: (messages) => options.events.messages(messages),
      receiving: () => options.events.receiving(),
      pong: () => this.#onPong(),
      ended: (closeInfo) => this.#onClosed(closeInfo),
    });
    this.#connection.hello(options.hello);
    const onTimeout = (): void => this.#connection.abort('timed out waiting for hello');
    const timeoutMs = allowForDistance(HANDSHAKE_TIMEOUT_MS, this.#roundTripMs);
    this.#cancelTimeout = startResponseTimeout(timeoutMs, onTimeout);
  }

  get isUp(): boolean {
    return this.#isUp && !this.#connection.isEnded;
  }

  /** Returns whether the hello comes from the process at the other end of this connection. */
  isFrom({ proof }: PeerHello): boolean {
    return this.isUp && proof !== '' && proof === this.#peerProcessToken;
  }

  get traffic(): Traffic {
    return this.#connection.traffic;
  }

  /** Sends payloads. Returns false if any were dropped because the peer is too slow. */
  send(payloads: readonly Payload[]): boolean {
    const withPing =
      this.#isPingAnswered && performance.now() - this.#pingedAtMs >= PING_INTERVAL_MS;
    if (withPing) this.#onPingSent();
    return this.#connection.writer.send(payloads, withPing);
  }

  /** Flushes what was sent and closes the link, without calling `ended`. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#connection.end('the member closed its link');
  }

  #handleHello(hello: PeerHello): string | undefined {
    const { peer, hello: localHello, events, authenticatedPeer } = this.#options;
    const expectedName = hello.memberId === peer.id ? peer.name : undefined;
    const identityError = validateClaimedIdentity(hello, authenticatedPeer, expectedName);
    if (identityError !== undefined) return identityError;
    events.onHello(hello);
    const helloError = validateHello(hello, localHello, peer.id);
    if (helloError !== undefined) return helloError;
    this.#isUp = true;
    this.#peerProcessToken = hello.proof;
    this.#cancelTimeout();
    this.#pingTimer = setInterval(() => this.#ping(), PING_TIMEOUT_MS);
    events.up();
    return undefined;
  }

  #ping(): void {
    if (this.#isPingAnswered) {
      this.#onPingSent();
      this.#connection.writer.sendControlFrame('ping');
      return;
    }
    this.#awaitPong();
  }

  /** The time until the link is given up. Any bytes from the peer restart it. */
  get #remainingMs(): number {
    const silentSinceMs = Math.max(this.#pingedAtMs, this.#connection.readAtMs);
    return silentSinceMs + allowForDistance(PING_TIMEOUT_MS, this.#roundTripMs) - performance.now();
  }

  #awaitPong(): void {
    this.#cancelTimeout();
    this.#cancelTimeout = startResponseTimeout(Math.max(0, this.#remainingMs), () => {
      if (this.#isPingAnswered) return;
      if (this.#remainingMs > 0) this.#awaitPong();
      else this.#connection.abort('ping timed out');
    });
  }

  #onPong(): void {
    if (!this.#isPingAnswered) this.#roundTripMs = performance.now() - this.#pingedAtMs;
    this.#isPingAnswered = true;
  }

  #onPingSent(): void {
    this.#isPingAnswered = false;
    this.#pingedAtMs = performance.now();
    this.#pingTimer?.refresh();
  }

  #onClosed(closeInfo: ConnectionCloseInfo): void {
    this.#cancelTimeout();
    clearInterval(this.#pingTimer);
    this.#pingTimer = undefined;
    if (!this.#isClosed) this.#options.events.ended(closeInfo);
  }
}
