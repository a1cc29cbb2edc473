/**
 * TLS termination for inbound connections. The handshake is allowed to complete even for an
 * untrusted certificate, and the certificate is validated afterwards. Rejecting it during the
 * handshake would not tell either side the reason.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureVersion, type Server, type TLSSocket } from 'node:tls';
import { FairQueue } from '../../admission/fair-share.js';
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
export const TLS_HANDSHAKE_OPTIONS = {
  rejectUnauthorized: false,
  secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
};

export interface TlsAcceptorOptions {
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
  readonly queueTimeoutMs: number;
  readonly onSecureConnection: (socket: TLSSocket) => void;
  /** Called when a handshake fails. The socket is closed afterwards. */
  readonly onHandshakeError: (error: NodeJS.ErrnoException, socket: Socket) => void;
}

interface QueuedSocket {
  readonly socket: Socket;
  readonly queuedAtMs: number;
}

export class TlsAcceptor {
  readonly #server: Server;
  readonly #unwatch: () => void;
  readonly #queueTimeoutMs: number;
  /**
   * Fair queue of pending handshakes, keyed by source address, so that a flood from one address
   * does not starve others. A handshake blocks the event loop for milliseconds, so only one starts
   * per event-loop iteration.
   */
  readonly #handshakeQueue = new FairQueue<QueuedSocket>();
  #isScheduled = false;

  constructor(acceptorOptions: TlsAcceptorOptions) {
    const {
      source,
      minVersion,
      protocols,
      timeoutMs,
      queueTimeoutMs,
      onSecureConnection,
      onHandshakeError,
    } = acceptorOptions;
    this.#queueTimeoutMs = queueTimeoutMs;
    const toContextOptions = ({ cert, key, ca }: Credentials) => {
      return {
        cert,
        key: key.reveal(),
        ca,
        ...TLS_HANDSHAKE_OPTIONS,
        ...(minVersion && { minVersion }),
      };
    };
    const options = { requestCert: true, handshakeTimeout: timeoutMs };
    const alpnOptions = protocols && { ALPNProtocols: [...protocols] };
    this.#server = createServer(
      { ...toContextOptions(source.current), ...options, ...alpnOptions },
      onSecureConnection,
    );
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      // A client that disconnects during the handshake is not worth reporting.
      if (error.code !== 'ECONNRESET') onHandshakeError(error, socket);
      socket.destroy();
    });
    this.#unwatch = source.onChange((newCredentials) =>
      this.#server.setSecureContext(toContextOptions(newCredentials)),
    );
  }

  accept(socket: Socket): void {
    // The socket has no other error listener while it is queued.
    socket.on('error', () => socket.destroy());
    this.#handshakeQueue.push(socket.remoteAddress ?? '', {
      socket,
      queuedAtMs: performance.now(),
    });
    if (!this.#isScheduled) this.#scheduleNext();
  }

  close(): void {
    this.#unwatch();
  }

  #scheduleNext(): void {
    this.#isScheduled = this.#handshakeQueue.length > 0;
    if (this.#isScheduled) setImmediate(() => this.#startNextHandshake());
  }

  #startNextHandshake(): void {
    const { socket, queuedAtMs } = this.#handshakeQueue.take()!;
    if (performance.now() - queuedAtMs > this.#queueTimeoutMs) socket.destroy();
    if (!socket.destroyed) this.#server.emit('connection', socket);
    this.#scheduleNext();
  }
}
