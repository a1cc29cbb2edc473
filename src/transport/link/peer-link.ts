/**
 * The link to one peer: dials, and dials again when a stream ends, first fast and then ever slower; reports when
 * it is up, and through the detector when the peer's process is gone. Sends go to the stream that is up, or
 * nowhere. One loss gives at most one `peerDown`, and none once the link is up again.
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
  /** The peer has said who it is; it may yet be refused. */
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

/** The last one repeats. */
const REDIAL_DELAYS_MS = [5, 20, 50, 100, 200, 500] as const;
const REDIAL_DELAY_MS_MAX = 500;
/** A link that lived shorter counts as one more failure, so that a refused peer does not make a busy loop. */
const STEADY_MS = 1_000;
const DROP_REPORT_MS = 1_000;

export class PeerLink {
  readonly peer: ConfiguredMember;
  readonly #options: LinkOptions;
  #current: DialedLink | undefined;
  /** Nothing has been proven on it yet. */
  #unproven: Socket | undefined;
  /** Over streams before this one. */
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

  /** Whether that hello comes from the process that answers at the peer's address. */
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
      'peer is too slow: messages to it are dropped',
    );
  }

  /** The peer has just shown that it lives: do not wait for the next attempt. */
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

  /** Looks the peer's name up before each dial. While that fails, the last address found is used. */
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
          "peer's name cannot be resolved: its last place is used",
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
    this.#options.logger.info(this.#fields(), 'linked to peer');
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
    // Jitter: members that lost the same peer do not knock in step.
    this.#redial = setTimeout(() => void this.#dial(), delay * (0.75 + 0.5 * Math.random()));
  }

  #nextDelayMs(): number {
    return REDIAL_DELAYS_MS[this.#failures] ?? REDIAL_DELAY_MS_MAX;
  }

  /** Each new reason once: a peer that is away for an hour does not fill the log. */
  #report(end: WireEnd): void {
    if (end.reason === this.#lastReason) return;
    this.#lastReason = end.reason;
    const fields = { ...this.#fields(), reason: end.reason };
    if (end.isRefused)
      this.#options.logger.error(
        { event: 'peer.refused', ...fields },
        'peer and this member refuse each other',
      );
    else this.#options.logger.info(fields, 'no link to peer');
  }

  #fields(): { peer: string; id: MemberId; address: string } {
    return { peer: this.peer.name, id: this.peer.id, address: this.peer.peerAddress };
  }
}

export type Verdict = 'down' | 'up' | 'unknown';

/** Between two tries, when a connection was taken and then reset. */
const RETRY_MS = 2;

/**
 * Tells whether a peer that closed its connection is gone: a plain TCP connection to its address is refused, or stays
 * unanswered for PROBE_SILENCE_MS. Connections that die at once are tried again, because a dying process can take one
 * more into a listening socket that is about to close. Trouble on this side is no verdict.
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

  /** No verdict from here on. */
  cancel(): void {
    this.#end(undefined);
  }

  #try(): void {
    const socket = connect(this.#place);
    this.#socket = socket;
    this.#accepted = false;
    socket.on('connect', () => {
      this.#accepted = true;
      // Whoever lives says the same.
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
  /** The peer has said who it is; it may yet be refused. */
  met(hello: PeerHello): void;
  up(): void;
  messages(messages: readonly PeerMessage[]): void;
  /** Once, and last; not after `close`. */
  ended(end: WireEnd): void;
}

interface DialedOptions {
  /** To the peer: it may still be connecting. */
  readonly socket: Socket;
  /** Who answers there, where members have to prove it. */
  readonly proven: Introduction | undefined;
  readonly hello: PeerHello;
  readonly peer: ConfiguredMember;
  readonly events: DialedEvents;
}

/** From dialing to the peer's hello, and before it for the proof where one is wanted. */
const HELLO_TIMEOUT_MS = 1_000;
/** Between pings, and for the answer to one. */
const PING_INTERVAL_MS = 1_000;

/**
 * One dial to one peer: a connection, the two hellos, then messages. Ends once, with the reason and whether the other side
 * did it. A peer that stays silent past a ping is given up here, which is a close of our own and says nothing about the
 * peer's process.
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
    const giveUp = (): void => this.#wire.giveUp('no hello in time');
    this.#stopWaiting = afterSilence(HELLO_TIMEOUT_MS, giveUp);
  }

  get isUp(): boolean {
    return this.#isUp && !this.#wire.isEnded;
  }

  /** Whether that hello comes from the process that answers here. */
  isFrom({ proof }: PeerHello): boolean {
    return this.isUp && proof !== '' && proof === this.#proof;
  }

  get traffic(): Traffic {
    return this.#wire.traffic;
  }

  /** False when at least one payload was dropped: the peer is too slow. */
  send(payloads: readonly Payload[]): boolean {
    return this.#wire.outlet.send(payloads);
  }

  /** Lets what was sent go out, then ends; `ended` is not called. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#wire.end('the member closes its link');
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
    // After a pause of this process the answer may be waiting in the socket: read it first.
    setImmediate(() => {
      if (!this.#isPingAnswered) this.#wire.giveUp('no answer to a ping');
    });
  }

  #ended(end: WireEnd): void {
    this.#stopWaiting();
    clearInterval(this.#pings);
    if (!this.#isClosed) this.#options.events.ended(end);
  }
}
