/**
 * TLS multiplexer. It accepts TLS and plaintext connections on one port and identifies clients by
 * their certificates. The protocol adapter receives each connection with its identities, or with an
 * error to report in its own protocol.
 */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { formatRemoteAddress } from '../common/lib/net/address.js';
import { RollcallError } from '../common/model/errors.js';
import { CLIENT_HANDSHAKE_MS_MAX, HANDSHAKE_WAIT_MS_MAX } from '../common/model/limits.js';
import { RejectionLogThrottle } from '../common/security/rejection-log-throttle.js';
import { TlsAcceptor } from '../common/security/tls/acceptor.js';
import { identifyTlsClient } from '../common/security/tls/client-identity.js';
import {
  classifyClientCertificateError,
  describeInboundTlsError,
  isExpectedOfBrowser,
} from '../common/security/tls/error-messages.js';
import { sniffProtocol, TLS_HANDSHAKE_BYTE } from '../common/security/tls/protocol-sniffer.js';
import type { ProtocolContext } from './api/protocol-adapter.js';

export interface AcceptedConnection {
  /**
   * The TLS or plaintext socket. If this member accepts both kinds, the socket may be paused after
   * protocol detection, and the adapter must resume it.
   */
  readonly socket: Socket;
  /**
   * The identities from the client's certificate, such as "cert:web" or "x509:CN=web". Its address
   * is a separate identity.
   */
  readonly authenticatedIdentities: readonly string[];
  /** The reason to reject the connection, if any. */
  readonly error: RollcallError | undefined;
}

export interface TlsMuxOptions extends Pick<ProtocolContext, 'tls' | 'logger' | 'time'> {
  /** The ALPN protocol names offered over TLS. Absent if the clients do not use ALPN. */
  readonly protocols?: readonly string[] | undefined;
  readonly onConnection: (connection: AcceptedConnection) => void;
}

const TLS_REQUIRED_MESSAGE =
  'this member requires TLS: configure the client with the cluster CA, such as ROLLCALL_CA=ca.crt';

export class TlsMux {
  readonly #options: TlsMuxOptions;
  readonly #acceptor: TlsAcceptor | undefined;
  readonly #logThrottle = new RejectionLogThrottle();

  constructor(options: TlsMuxOptions) {
    const { tls, protocols } = options;
    this.#options = options;
    this.#acceptor =
      tls &&
      new TlsAcceptor({
        source: tls.source,
        ...(protocols && { protocols }),
        timeoutMs: CLIENT_HANDSHAKE_MS_MAX,
        queueTimeoutMs: HANDSHAKE_WAIT_MS_MAX,
        onSecureConnection: (socket) => this.#acceptSecured(socket),
        onHandshakeError: (error, socket) => {
          const mayBeBrowser = protocols?.includes('http/1.1') && isExpectedOfBrowser(error);
          const reason = describeInboundTlsError(error, 'the client');
          this.#logRejection(socket, reason, mayBeBrowser ? 'info' : 'warn');
        },
      });
  }

  accept(socket: Socket): void {
    const acceptor = this.#acceptor;
    if (acceptor === undefined) return this.#acceptPlaintext(socket);
    sniffProtocol(socket, { timeoutMs: CLIENT_HANDSHAKE_MS_MAX }, ([firstByte]) => {
      if (firstByte === TLS_HANDSHAKE_BYTE) acceptor.accept(socket);
      else this.#acceptPlaintext(socket);
    });
  }

  close(): void {
    this.#acceptor?.close();
  }

  #acceptPlaintext(socket: Socket): void {
    const isTlsRequired = this.#options.tls?.mode === 'require';
    const error = isTlsRequired
      ? new RollcallError('UNAUTHENTICATED', TLS_REQUIRED_MESSAGE, { reason: 'TLS_REQUIRED' })
      : undefined;
    this.#options.onConnection({ socket, authenticatedIdentities: [], error });
  }

  #acceptSecured(socket: TLSSocket): void {
    const { tls, onConnection } = this.#options;
    const { identities: authenticatedIdentities, error } = identifyTlsClient(socket, tls!.cluster);
    if (error === undefined) return onConnection({ socket, authenticatedIdentities, error });
    this.#logRejection(socket, error);
    const reason = classifyClientCertificateError(socket.authorizationError);
    onConnection({
      socket,
      authenticatedIdentities,
      error: new RollcallError('UNAUTHENTICATED', error, { reason }),
    });
  }

  #logRejection(socket: Socket, reason: string, level: 'info' | 'warn' = 'warn'): void {
    const logFields = { peer: formatRemoteAddress(socket), reason };
    if (this.#logThrottle.shouldLog(logFields, this.#options.time.nowMs()))
      this.#options.logger[level](
        { event: 'client.refused', ...logFields },
        `rejected a client: ${reason}`,
      );
  }
}
