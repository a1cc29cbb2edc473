/**
 * Runs the default probe, which finds out whether a server's process reacts to a new connection.
 * The kernel accepts connections for a process that is frozen or still loading, so an open port is
 * enough only for protocols that Rollcall does not know.
 *
 * For HTTP the connection is empty: the probe ends its side, and waits until the server closes the
 * other. That needs the server's process, but reaches no handler and no access log. No request is
 * safe: many handlers ignore the method or throw on `OPTIONS *`, and `http` is also the protocol of
 * every server whose owner has named none.
 */
import { systemTime } from '../../lib/time/system-clock.js';
import { withTimeout } from '../../lib/time/timeout.js';
import type { CheckResult } from '../../model/health-check.js';
import { abandonOnAbort } from '../check-loop.js';
import type { DefaultTarget } from '../default-probe.js';
import { CLOSE_WAIT_MS } from '../limits.js';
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
/** An HTTP server's parser rejects it, so it reaches no handler. */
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

/**
 * What the runs have learned about the server behind the port.
 *
 * - `new`: nothing. Its first connection waits for a greeting.
 * - `reached`: the port has accepted a connection.
 * - `reacts`: it has promptly reacted to an empty connection, so it never needs a request.
 * - `ignores-end`: it has kept one open for a whole run. It is loading, or reacts only to bytes.
 * - `counts-connections`: it blocks clients that connect without logging in.
 */
type ServerKind = 'new' | 'reached' | 'reacts' | 'ignores-end' | 'counts-connections';

/** The runs of the default probe for one address and port. */
export class ResponseProbe {
  readonly target: DefaultTarget;
  #server: ServerKind = 'new';
  /** The latest connection of each kind. Another is opened only when that has had a reaction. */
  readonly #connections = new Map<'main' | 'request', ProbeConnection>();

  constructor(target: DefaultTarget) {
    this.target = target;
  }

  /** Rejects with the error of the connection attempt, or when `signal` aborts. */
  async run(signal: AbortSignal): Promise<CheckResult> {
    if (this.#server === 'counts-connections') return NOT_REPEATED;
    try {
      const contact = () => abandonOnAbort(() => this.#contact(signal), signal);
      let reaction = await contact();
      // The kernel also resets the waiting connections of a process that exits.
      if (reaction === 'reset') reaction = await contact();
      if (reaction === 'accepted') return CONNECTED;
      if (reaction !== 'turned-away') return countsConnections(reaction) ? NOT_REPEATED : RESPONDED;
      this.#server = 'new';
      return TURNED_AWAY;
    } catch (error) {
      if (!signal.aborted) this.#server = 'new';
      throw error;
    } finally {
      for (const connection of this.#connections.values()) connection.release();
    }
  }

  #contact(signal: AbortSignal): Promise<Reaction | 'accepted'> {
    const { protocol } = this.target;
    const awaitsGreeting = this.#server === 'new';
    if (awaitsGreeting) this.#server = 'reached';
    if (HTTP_PROTOCOLS.has(protocol)) return this.#contactHttpServer(awaitsGreeting, signal);
    if (GRPC_PROTOCOLS.has(protocol))
      return this.#open('main', { request: HTTP2_PING, awaitsGreeting, alpnProtocols: ['h2'] })
        .reaction;
    const { accepted, reaction } = this.#open('main', {});
    return Promise.race([accepted, reaction]);
  }

  /** Some servers and forwarders ignore the end of a connection. Only those are sent any bytes. */
  async #contactHttpServer(awaitsGreeting: boolean, signal: AbortSignal): Promise<Reaction> {
    const isOverdue = this.#connections.get('main')?.isPending === true;
    const { reaction } = this.#open('main', { awaitsGreeting });
    if (this.#server === 'reacts') return reaction;
    if (isOverdue) this.#server = 'ignores-end';
    else {
      const prompt = await withTimeout(systemTime, CLOSE_WAIT_MS, reaction);
      if (prompt !== undefined && !countsConnections(prompt)) this.#server = 'reacts';
    }
    if (this.#server !== 'ignores-end' || signal.aborted) return reaction;
    return Promise.race([reaction, this.#open('request', { request: INVALID_REQUEST }).reaction]);
  }

  #open(kind: 'main' | 'request', options: ConnectionOptions): ProbeConnection {
    const previous = this.#connections.get(kind);
    if (previous?.isPending) return previous.retain();
    const connection = new ProbeConnection(this.target, options);
    this.#connections.set(kind, connection);
    const onReaction = (reaction: Reaction): void => {
      if (countsConnections(reaction)) this.#server = 'counts-connections';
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
