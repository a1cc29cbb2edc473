/**
 * TLS for connections that come. A handshake never decides who is trusted: where TLS itself refuses somebody, neither
 * side is told why. So it always comes to its end, and the certificates are judged afterwards, where both can be told.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureVersion, type Server, type TLSSocket } from 'node:tls';
import { Lanes } from '../../admission/fair-share.js';
import type { Credentials } from './credentials.js';

/**
 * What is done while a cluster changes to TLS, one member after the other. `accept`: others may use it, this member dials
 * without. `prefer`: it dials with TLS, and lets those in that come without. `require`: nothing goes without.
 */
export type TlsMode = 'accept' | 'prefer' | 'require';

/** They change when their files do. */
export interface CredentialSource {
  readonly current: Credentials;
  /** Returns what ends the notices. */
  onChange(listener: (credentials: Credentials) => void): () => void;
}

/**
 * At both ends. Dates are looked at in a whole handshake only, so none is cut short by a ticket. And there is one for each
 * connection: a client could ask for another without end, and each costs the member more than him.
 */
export const HANDSHAKE = {
  rejectUnauthorized: false,
  secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
};

export interface AcceptorTerms {
  readonly source: CredentialSource;
  /** Left out: whatever this system's OpenSSL allows. */
  readonly minVersion?: SecureVersion;
  /** What is spoken over it, by its names in ALPN. Left out: its clients know nothing of that. */
  readonly protocols?: readonly string[];
  /** For a handshake, once it has begun. */
  readonly timeoutMs: number;
  /** Whose turn comes no sooner has gone by then, and is sent away. */
  readonly patienceMs: number;
  readonly secured: (socket: TLSSocket) => void;
  /** It is closed then. */
  readonly failed: (error: NodeJS.ErrnoException, socket: Socket) => void;
}

interface Waiting {
  readonly socket: Socket;
  readonly sinceMs: number;
}

export class TlsAcceptor {
  readonly #server: Server;
  readonly #unwatch: () => void;
  readonly #patienceMs: number;
  /**
   * By their addresses, which take turns: a flood from one is not in the way of others. A handshake takes milliseconds in
   * which nothing else is done, so one begins in each turn of the event loop.
   */
  readonly #waiting = new Lanes<Waiting>();
  #isBusy = false;

  constructor(terms: AcceptorTerms) {
    const { source, minVersion, protocols, timeoutMs, patienceMs, secured, failed } = terms;
    this.#patienceMs = patienceMs;
    const pem = ({ cert, key, ca }: Credentials) => {
      return { cert, key: key.reveal(), ca, ...HANDSHAKE, ...(minVersion && { minVersion }) };
    };
    const options = { requestCert: true, handshakeTimeout: timeoutMs };
    const named = protocols && { ALPNProtocols: [...protocols] };
    this.#server = createServer({ ...pem(source.current), ...options, ...named }, secured);
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      // Whoever has gone by itself wanted nothing.
      if (error.code !== 'ECONNRESET') failed(error, socket);
      socket.destroy();
    });
    this.#unwatch = source.onChange((now) => this.#server.setSecureContext(pem(now)));
  }

  take(socket: Socket): void {
    // Nobody else listens before its turn.
    socket.on('error', () => socket.destroy());
    this.#waiting.push(socket.remoteAddress ?? '', { socket, sinceMs: performance.now() });
    if (!this.#isBusy) this.#beginSoon();
  }

  close(): void {
    this.#unwatch();
  }

  #beginSoon(): void {
    this.#isBusy = this.#waiting.length > 0;
    if (this.#isBusy) setImmediate(() => this.#begin());
  }

  #begin(): void {
    const { socket, sinceMs } = this.#waiting.take()!;
    if (performance.now() - sinceMs > this.#patienceMs) socket.destroy();
    if (!socket.destroyed) this.#server.emit('connection', socket);
    this.#beginSoon();
  }
}
