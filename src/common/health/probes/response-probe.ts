/**
 * Runs the default probe, which finds out whether a server's process reacts to a new connection.
 * The kernel accepts connections for a process that is frozen or still loading, so an open port is
 * enough only for protocols that Rollcall does not know.
 *
 * For HTTP the probe half-closes the connection without sending anything, and waits for the server
 * to close it. Only a running process does that, and no request handler is involved. No request is
 * safe: many handlers ignore the method or throw on `OPTIONS *`, and `http` is also the protocol of
 * every server whose owner has named none.
 */
import { systemTime } from '../../lib/time/system-clock.js';
import { withTimeout } from '../../lib/time/timeout.js';
import type { CheckResult } from '../../model/health-check.js';
import { abandonOnAbort } from '../check-loop.js';
import type { DefaultTarget } from '../default-probe.js';
import {
  CLOSE_WAIT_MS,
  GREETING_WAIT_MS,
  KNOWN_GREETING_WAIT_MS,
  TIMEOUTS_BEFORE_REQUEST,
} from '../limits.js';
import { type ConnectionOptions, ProbeConnection, type Reaction } from './probe-connection.js';

const HTTP_PROTOCOLS: ReadonlySet<string> = new Set(['http', 'https', 'ws', 'wss']);
const GRPC_PROTOCOLS: ReadonlySet<string> = new Set(['grpc', 'grpcs']);

/** The connection preface, an empty SETTINGS frame and a PING frame. */
const HTTP2_PING = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from('000000040000000000', 'hex'),
  Buffer.from('000008060000000000', 'hex'),
  Buffer.from('rollcall'),
]);
/** Nearly every HTTP parser rejects it before a handler runs. */
const INVALID_REQUEST = Buffer.from('rollcall-check\r\n\r\n');

const RESPONDED: CheckResult = { status: 'passing', output: 'the server responds' };
const CONNECTED: CheckResult = { status: 'passing', output: 'connected' };
const NOT_REPEATED: CheckResult = {
  status: 'passing',
  output: 'the server has responded, and would block a client that keeps probing it',
};
/** A forwarder such as docker-proxy does this while nothing listens behind it. */
const TURNED_AWAY: CheckResult = {
  status: 'critical',
  output: 'the connection was closed before a request was sent',
  connectFailed: true,
};

type ConnectionKind = 'main' | 'spare' | 'request';

/** The runs of the default probe for one address and port. */
export class ResponseProbe {
  readonly target: DefaultTarget;
  /** True until the port has kept a connection open, and again once it has not. */
  #isNew = true;
  /** True for a server that blocks clients which connect without logging in. */
  #countsConnections = false;
  /** The number of consecutive runs that have timed out. */
  #timeouts = 0;
  /**
   * The number of timeouts after which the server is sent the invalid request. That can harm a
   * server that is not HTTP, so it is high for one that closes empty connections, and 0 for one
   * that has proved to need the request.
   */
  #timeoutsBeforeRequest = 1;
  /** The latest connection of each kind. Another is opened only when that has had a reaction. */
  readonly #connections = new Map<ConnectionKind, ProbeConnection>();

  constructor(target: DefaultTarget) {
    this.target = target;
  }

  /** Rejects with the error of the connection attempt, or when `signal` aborts. */
  async run(signal: AbortSignal): Promise<CheckResult> {
    if (this.#countsConnections) return NOT_REPEATED;
    try {
      const contact = () => abandonOnAbort(() => this.#contact(signal), signal);
      let reaction = await contact();
      // The kernel resets the waiting connections of a process that exits, also in a reload.
      this.#isNew ||= reaction === 'turned-away';
      if (reaction === 'reset' || reaction === 'turned-away') reaction = await contact();
      if (reaction === 'accepted') return CONNECTED;
      if (reaction !== 'turned-away') return this.#countsConnections ? NOT_REPEATED : RESPONDED;
      this.#expectNewServer();
      return TURNED_AWAY;
    } catch (error) {
      if (!signal.aborted) this.#expectNewServer();
      throw error;
    } finally {
      this.#timeouts = signal.aborted ? this.#timeouts + 1 : 0;
      for (const connection of this.#connections.values()) connection.release();
    }
  }

  #expectNewServer(): void {
    this.#isNew = true;
    this.#timeoutsBeforeRequest = Math.min(this.#timeoutsBeforeRequest, 1);
  }

  async #contact(signal: AbortSignal): Promise<Reaction | 'accepted'> {
    const { protocol } = this.target;
    const isNew = this.#isNew;
    this.#isNew = false;
    if (HTTP_PROTOCOLS.has(protocol))
      return this.#contactHttpServer(isNew ? GREETING_WAIT_MS : KNOWN_GREETING_WAIT_MS, signal);
    if (!GRPC_PROTOCOLS.has(protocol)) {
      const { accepted, reaction } = this.#open('main', {});
      return Promise.race([accepted, reaction]);
    }
    const greetingWaitMs = isNew ? GREETING_WAIT_MS : undefined;
    const options = { request: HTTP2_PING, greetingWaitMs, alpnProtocols: ['h2'] };
    const reaction = await this.#open('main', options).reaction;
    // Without a frame, this may be a forwarder that has lost its server. The next contact tells.
    if (typeof reaction === 'string') this.#isNew = true;
    return reaction;
  }

  /**
   * A slow reaction gets a second connection. That is empty too, in case a stuck worker has the
   * first. In the end it has the invalid request, because some servers and forwarders ignore the
   * end of a connection.
   */
  async #contactHttpServer(greetingWaitMs: number, signal: AbortSignal): Promise<Reaction> {
    const isOverdue = this.#connections.get('main')?.isPending === true;
    const main = this.#open('main', { greetingWaitMs });
    if (!isOverdue) {
      const reaction = await withTimeout(systemTime, CLOSE_WAIT_MS, main.reaction);
      signal.throwIfAborted();
      if (reaction !== undefined) {
        if (this.#timeoutsBeforeRequest > 0) this.#timeoutsBeforeRequest = TIMEOUTS_BEFORE_REQUEST;
        return reaction;
      }
    }
    if (this.#timeouts < this.#timeoutsBeforeRequest)
      return Promise.race([main.reaction, this.#open('spare', {}).reaction]);
    const request = this.#open('request', { request: INVALID_REQUEST });
    const reaction = await Promise.race([main.reaction, request.reaction]);
    if (main.isPending) this.#timeoutsBeforeRequest = 0;
    return reaction;
  }

  #open(kind: ConnectionKind, options: ConnectionOptions): ProbeConnection {
    const previous = this.#connections.get(kind);
    if (previous?.isPending) return previous.retain();
    const connection = new ProbeConnection(this.target, options);
    this.#connections.set(kind, connection);
    const onReaction = (reaction: Reaction): void => {
      this.#countsConnections ||= countsConnections(reaction);
    };
    connection.reaction.then(onReaction, () => {});
    return connection;
  }
}

/**
 * Recognizes the greetings of MySQL and SSH. MySQL and MariaDB block an address after 100
 * connections without a login, and OpenSSH after fewer. Local callers have the probe's address.
 */
function countsConnections(reaction: Reaction): boolean {
  if (typeof reaction === 'string') return false;
  const start = reaction.toString('latin1', 0, 6);
  // A packet of MySQL begins with its length and number. The protocol's version, 10, follows.
  return start.startsWith('SSH-') || start.slice(1, 5) === '\0\0\0\n';
}
