/**
 * The outbound link to one peer. It redials with increasing backoff when the connection closes,
 * reports when the link is up, and uses a liveness probe to detect that the peer's process is gone.
 * Messages sent while the link is down are dropped. Each connection loss causes at most one
 * `peerDown`, and none once the link is up again.
 */
import { connect, type Socket } from 'node:net';
import type { Logger } from '../../lib/environment.js';
import type { HostPort } from '../../lib/net/address.js';
import { afterSilence } from '../../lib/time/system-clock.js';
import type { MemberId } from '../../model/ids.js';
import type { PeerHello, PeerMessage } from '../../model/peer-messages.js';
import type { ConfiguredMember } from '../../model/raft-log.js';
import { resolveHostPort } from '../address.js';
import { type Introduction, type Prover, Refusal } from '../peer-auth.js';
import {
  addTraffic,
  helloProblem,
  NO_TRAFFIC,
  otherProblem,
  type Payload,
  PROBE_SILENCE_MS,
  type Traffic,
} from '../transport.js';
import { Wire, type WireEnd } from './connection.js';
import { PREFACE } from './frame.js';

interface LinkHandler {
  /** Called with the peer's hello before it is validated, so the peer may still be rejected. */
  met(hello: PeerHello): void;
  messages(from: MemberId, messages: readonly PeerMessage[]): void;
  connected(peer: MemberId): void;
  peerDown(peer: MemberId): void;
}

interface LinkOptions {
  readonly peer: ConfiguredMember;
  readonly hello: PeerHello;
  readonly handler: LinkHandler;
  readonly logger: Logger;
  readonly prover: Prover;
}

/** Backoff delays for consecutive redials. The last one repeats. */
const REDIAL_DELAYS_MS = [5, 20, 50, 100, 200, 500] as const;
const REDIAL_DELAY_MS_MAX = 500;
/**
 * A link that closes sooner than this counts as another failure, so that a rejected peer does not
 * cause a busy loop.
 */
const STEADY_MS = 1_000;
const DROP_REPORT_MS = 1_000;

export class PeerLink {
  readonly peer: ConfiguredMember;
  readonly #options: LinkOptions;
  #current: DialedLink | undefined;
  /** The socket on which peer authentication is in progress. */
  #unproven: Socket | undefined;
  /** Total traffic of the earlier connections to this peer. */
  #before: Traffic = NO_TRAFFIC;
  #place: HostPort | undefined;
  #isNameLost = false;
  #probe: Probe | undefined;
  #redial: NodeJS.Timeout | undefined;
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
    return this.#current?.isUp ?? false;
  }

  /** Returns whether the hello comes from the process that listens at the peer's address. */
  isFrom(hello: PeerHello): boolean {
    return this.#current?.isFrom(hello) ?? false;
  }

  get traffic(): Traffic {
    return addTraffic(this.#before, this.#current?.traffic);
  }

  send(payloads: readonly Payload[]): void {
    const current = this.#current;
    if (current?.isUp !== true || current.send(payloads)) return;
    const now = performance.now();
    if (now - this.#dropReportedAt < DROP_REPORT_MS) return;
    this.#dropReportedAt = now;
    this.#options.logger.warn(
      { event: 'peer.slow', ...this.#fields() },
      'peer is too slow; dropping messages to it',
    );
  }

  /**
   * Skips the remaining backoff and redials immediately. Called when the peer has just shown that
   * it is alive.
   */
  nudge(): void {
    if (this.#redial === undefined || this.#closed) return;
    clearTimeout(this.#redial);
    void this.#dial();
  }

  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#redial);
    this.#probe?.cancel();
    this.#unproven?.destroy();
    await this.#current?.close();
  }

  async #dial(): Promise<void> {
    this.#redial = undefined;
    const { prover } = this.#options;
    const problem = await this.#locate();
    if (this.#closed) return;
    if (this.#place === undefined) {
      this.#dialAgain({ reason: String(problem), byPeer: false, isRefused: false });
      return;
    }
    const socket = connect(this.#place);
    this.#unproven = socket;
    try {
      const terms = { wanted: this.peer.name, timeoutMs: HELLO_TIMEOUT_MS };
      const { socket: proven, who } = await prover.dial(socket, terms);
      this.#unproven = undefined;
      if (this.#closed) proven.destroy();
      else this.#begin(proven, who);
    } catch (error) {
      const isRefused = error instanceof Refusal;
      this.#dialAgain({ reason: (error as Error).message, isRefused, byPeer: false });
    }
  }

  #begin(socket: Socket, proven?: Introduction): void {
    const { peer, hello } = this.#options;
    this.#before = this.traffic;
    this.#current = new DialedLink({
      socket,
      proven,
      hello,
      peer,
      events: {
        met: (peerHello) => this.#options.handler.met(peerHello),
        up: () => this.#up(),
        messages: (messages) => this.#options.handler.messages(peer.id, messages),
        ended: (end) => this.#ended(end),
      },
    });
  }

  /**
   * Resolves the peer's host name before each dial, and returns the error if that fails. The last
   * resolved address then stays in use.
   */
  async #locate(): Promise<unknown> {
    try {
      this.#place = await resolveHostPort(this.#options.peer.peerAddress);
      this.#isNameLost = false;
      return undefined;
    } catch (problem) {
      if (this.#place !== undefined && !this.#isNameLost) {
        const fields = { ...this.#fields(), reason: String(problem) };
        this.#options.logger.warn(
          { event: 'peer.resolve_failed', ...fields },
          'cannot resolve the host name of a peer; using its last known address',
        );
        this.#isNameLost = true;
      }
      return problem;
    }
  }

  #up(): void {
    this.#probe?.cancel();
    this.#upSince = performance.now();
    this.#lastReason = '';
    this.#options.logger.info(this.#fields(), 'connected to peer');
    this.#options.handler.connected(this.peer.id);
  }

  #ended(end: WireEnd): void {
    if (this.#upSince > 0) this.#lost(end);
    this.#dialAgain(end);
  }

  #lost(end: WireEnd): void {
    if (performance.now() - this.#upSince > STEADY_MS) this.#failures = 0;
    this.#upSince = 0;
    this.#probe?.cancel();
    if (!end.byPeer || end.isRefused || this.#place === undefined) return;
    this.#probe = new Probe(this.#place, (verdict) => this.#judge(verdict));
  }

  #judge(verdict: Verdict): void {
    if (this.#closed || this.isUp || verdict !== 'down') return;
    this.#options.logger.info(this.#fields(), 'peer is down');
    this.#options.handler.peerDown(this.peer.id);
  }

  #dialAgain(end: WireEnd): void {
    if (this.#closed) return;
    this.#report(end);
    const delay = end.isRefused ? REDIAL_DELAY_MS_MAX : this.#nextDelayMs();
    this.#failures++;
    // Add jitter, so that members that lost the same peer do not redial in lockstep.
    this.#redial = setTimeout(() => void this.#dial(), delay * (0.75 + 0.5 * Math.random()));
  }

  #nextDelayMs(): number {
    return REDIAL_DELAYS_MS[this.#failures] ?? REDIAL_DELAY_MS_MAX;
  }

  /**
   * Logs each new close reason once, so that a peer that is down for an hour does not flood the
   * log.
   */
  #report(end: WireEnd): void {
    if (end.reason === this.#lastReason) return;
    this.#lastReason = end.reason;
    const fields = { ...this.#fields(), reason: end.reason };
    if (end.isRefused)
      this.#options.logger.error(
        { event: 'peer.refused', ...fields },
        'peer connection was rejected',
      );
    else this.#options.logger.info(fields, 'not connected to peer');
  }

  #fields(): { peer: string; id: MemberId; address: string } {
    return { peer: this.peer.name, id: this.peer.id, address: this.peer.peerAddress };
  }
}

export type Verdict = 'down' | 'up' | 'unknown';

/** Delay before the probe retries a connection that was accepted and then reset. */
const RETRY_MS = 2;

/**
 * Failure detector for a peer that closed its connection. The peer is down if a plain TCP
 * connection to its address is refused or gets no response within PROBE_SILENCE_MS. Connections
 * that are reset immediately are retried, because a dying process can still accept one on a
 * listening socket that is about to close. A local error yields 'unknown'.
 */
export class Probe {
  readonly #place: HostPort;
  #onVerdict: ((verdict: Verdict) => void) | undefined;
  #socket: Socket | undefined;
  #accepted = false;
  readonly #stopWaiting: () => void;
  #retry: NodeJS.Timeout | undefined;

  constructor(place: HostPort, onVerdict: (verdict: Verdict) => void) {
    this.#place = place;
    this.#onVerdict = onVerdict;
    const decide = (): void => this.#end(this.#accepted ? 'up' : 'down');
    this.#stopWaiting = afterSilence(PROBE_SILENCE_MS, decide);
    this.#try();
  }

  /** Stops the probe without reporting a result. */
  cancel(): void {
    this.#end(undefined);
  }

  #try(): void {
    const socket = connect(this.#place);
    this.#socket = socket;
    this.#accepted = false;
    socket.on('connect', () => {
      this.#accepted = true;
      // A live member responds with the same preface.
      socket.write(PREFACE);
    });
    socket.on('data', () => this.#end('up'));
    socket.on('error', (error: NodeJS.ErrnoException) => this.#failed(error.code ?? ''));
    socket.on('end', () => this.#failed('ECONNRESET'));
  }

  #failed(code: string): void {
    if (this.#onVerdict === undefined) return;
    if (code !== 'ECONNRESET' && code !== 'EPIPE') {
      this.#end(code === 'ECONNREFUSED' ? 'down' : 'unknown');
      return;
    }
    this.#accepted = false;
    this.#socket?.destroy();
    clearTimeout(this.#retry);
    this.#retry = setTimeout(() => this.#try(), RETRY_MS);
  }

  #end(verdict: Verdict | undefined): void {
    const tell = this.#onVerdict;
    if (tell === undefined) return;
    this.#onVerdict = undefined;
    this.#stopWaiting();
    clearTimeout(this.#retry);
    this.#socket?.destroy();
    if (verdict !== undefined) tell(verdict);
  }
}

interface DialedEvents {
  /** Called with the peer's hello before it is validated, so the peer may still be rejected. */
  met(hello: PeerHello): void;
  up(): void;
  messages(messages: readonly PeerMessage[]): void;
  /** Called exactly once, as the last event, when the link closes. Not called after `close`. */
  ended(end: WireEnd): void;
}

interface DialedOptions {
  /** The socket to the peer, which may still be connecting. */
  readonly socket: Socket;
  /** The authenticated identity of the peer. Undefined if peer authentication is disabled. */
  readonly proven: Introduction | undefined;
  readonly hello: PeerHello;
  readonly peer: ConfiguredMember;
  readonly events: DialedEvents;
}

/**
 * Maximum time from dialing to the peer's hello. Peer authentication, if enabled, has the same
 * timeout.
 */
const HELLO_TIMEOUT_MS = 1_000;
/** Interval between pings, and also the timeout for the pong. */
const PING_INTERVAL_MS = 1_000;

/**
 * One outbound connection to a peer: connects, exchanges hellos, then carries messages. It reports
 * its closure once, with the reason and which side closed it. If the peer misses a ping, the
 * connection is closed locally, which does not imply that the peer's process is gone.
 */
export class DialedLink {
  readonly #options: DialedOptions;
  readonly #wire: Wire;
  #isUp = false;
  #isClosed = false;
  #proof = '';
  #isPingAnswered = true;
  readonly #stopWaiting: () => void;
  #pings: NodeJS.Timeout | undefined;

  constructor(options: DialedOptions) {
    this.#options = options;
    this.#wire = new Wire(options.socket, {
      hello: (hello) => this.#greet(hello),
      messages: (messages) => options.events.messages(messages),
      pong: () => {
        this.#isPingAnswered = true;
      },
      ended: (end) => this.#ended(end),
    });
    this.#wire.hello(options.hello);
    const giveUp = (): void => this.#wire.giveUp('timed out waiting for hello');
    this.#stopWaiting = afterSilence(HELLO_TIMEOUT_MS, giveUp);
  }

  get isUp(): boolean {
    return this.#isUp && !this.#wire.isEnded;
  }

  /** Returns whether the hello comes from the process at the other end of this connection. */
  isFrom({ proof }: PeerHello): boolean {
    return this.isUp && proof !== '' && proof === this.#proof;
  }

  get traffic(): Traffic {
    return this.#wire.traffic;
  }

  /** Sends payloads. Returns false if any were dropped because the peer is too slow. */
  send(payloads: readonly Payload[]): boolean {
    return this.#wire.outlet.send(payloads);
  }

  /** Flushes what was sent and closes the link, without calling `ended`. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#wire.end('the member closed its link');
  }

  #greet(hello: PeerHello): string | undefined {
    const { peer, hello: own, events, proven } = this.#options;
    const known = hello.memberId === peer.id ? peer.name : undefined;
    const other = otherProblem(hello, proven, known);
    if (other !== undefined) return other;
    events.met(hello);
    const problem = helloProblem(hello, own, peer.id);
    if (problem !== undefined) return problem;
    this.#isUp = true;
    this.#proof = hello.proof;
    this.#stopWaiting();
    this.#pings = setInterval(() => this.#ping(), PING_INTERVAL_MS);
    events.up();
    return undefined;
  }

  #ping(): void {
    if (this.#isPingAnswered) {
      this.#isPingAnswered = false;
      this.#wire.outlet.signal('ping');
      return;
    }
    // After a pause of this process, the pong may be waiting in the socket buffer, so let I/O run
    // first.
    setImmediate(() => {
      if (!this.#isPingAnswered) this.#wire.giveUp('ping timed out');
    });
  }

  #ended(end: WireEnd): void {
    this.#stopWaiting();
    clearInterval(this.#pings);
    if (!this.#isClosed) this.#options.events.ended(end);
  }
}
