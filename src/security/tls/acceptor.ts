/**
 * TLS termination for inbound connections. The handshake never decides whether a peer is trusted,
 * because a rejection inside TLS tells neither side the reason. The handshake always completes, and
 * certificates are validated afterwards, when the error can be reported to both sides.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureVersion, type Server, type TLSSocket } from 'node:tls';
import { Lanes } from '../../admission/fair-share.js';
import type { Credentials } from './credentials.js';

/**
 * TLS modes for a rolling migration of a cluster to TLS. `accept`: the member accepts TLS but dials
 * in plaintext. `prefer`: it dials with TLS and still accepts plaintext. `require`: it uses only
 * TLS.
 */
export type TlsMode = 'accept' | 'prefer' | 'require';

/** Provides the current TLS credentials, which are reloaded when their files change. */
export interface CredentialSource {
  readonly current: Credentials;
  /** Subscribes to credential changes. Returns a function that unsubscribes. */
  onChange(listener: (credentials: Credentials) => void): () => void;
}

/**
 * TLS options for both client and server. Session tickets are disabled because certificate expiry
 * is checked only in a full handshake. Renegotiation is disabled because a client could request it
 * endlessly, and it costs the member more than the client.
 */
export const HANDSHAKE = {
  rejectUnauthorized: false,
  secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
};

export interface AcceptorTerms {
  readonly source: CredentialSource;
  /** Minimum TLS version. Defaults to whatever the system's OpenSSL allows. */
  readonly minVersion?: SecureVersion;
  /** ALPN protocol names to offer. Omit if the clients do not use ALPN. */
  readonly protocols?: readonly string[];
  /** Handshake timeout, measured from the start of the handshake. */
  readonly timeoutMs: number;
  /**
   * Maximum time a socket may wait for its handshake to start. After that the client has probably
   * given up, and the socket is closed.
   */
  readonly patienceMs: number;
  readonly secured: (socket: TLSSocket) => void;
  /** Called when a handshake fails. The socket is closed afterwards. */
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
   * Fair queue of pending handshakes, keyed by source address, so that a flood from one address
   * does not starve others. A handshake blocks the event loop for milliseconds, so only one starts
   * per event-loop iteration.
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
      // A client that disconnects during the handshake is not worth reporting.
      if (error.code !== 'ECONNRESET') failed(error, socket);
      socket.destroy();
    });
    this.#unwatch = source.onChange((now) => this.#server.setSecureContext(pem(now)));
  }

  take(socket: Socket): void {
    // The socket has no other error listener while it is queued.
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
