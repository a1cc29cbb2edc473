/**
 * TLS multiplexer. It accepts TLS and plaintext connections on one port and identifies clients by
 * their certificates. The protocol adapter receives each connection with its identities, or with an
 * error to report in its own protocol.
 */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { originOf } from '../lib/net/address.js';
import { RollcallError } from '../model/errors.js';
import { CLIENT_HANDSHAKE_MS_MAX, HANDSHAKE_WAIT_MS_MAX } from '../model/limits.js';
import { RefusalLog } from '../security/log-throttle.js';
import { TlsAcceptor } from '../security/tls/acceptor.js';
import { clientAt } from '../security/tls/client-identity.js';
import { callerProblem, clientReason } from '../security/tls/error-messages.js';
import { TLS_HANDSHAKE, whenSpoken } from '../security/tls/sniff.js';
import type { DoorContext } from '../server/protocol.js';

export interface Guest {
  /** The TLS or plaintext socket. It is paused if this member accepts both kinds. */
  readonly socket: Socket;
  /**
   * The identities from the client's certificate, such as "cert:web" or "x509:CN=web". Its address
   * is a separate identity.
   */
  readonly proven: readonly string[];
  /** The reason to reject the connection, if any. */
  readonly problem: RollcallError | undefined;
}

export interface EntranceTerms extends Pick<DoorContext, 'tls' | 'logger' | 'time'> {
  /** The ALPN protocol names offered over TLS. Absent if the clients do not use ALPN. */
  readonly protocols?: readonly string[] | undefined;
  readonly welcome: (guest: Guest) => void;
}

const PLAIN =
  'this member requires TLS: configure the client with the cluster CA, such as ROLLCALL_CA=ca.crt';

export class Entrance {
  readonly #terms: EntranceTerms;
  readonly #acceptor: TlsAcceptor | undefined;
  readonly #refusals = new RefusalLog();

  constructor(terms: EntranceTerms) {
    const { tls, protocols } = terms;
    this.#terms = terms;
    this.#acceptor =
      tls &&
      new TlsAcceptor({
        source: tls.source,
        ...(protocols && { protocols }),
        timeoutMs: CLIENT_HANDSHAKE_MS_MAX,
        patienceMs: HANDSHAKE_WAIT_MS_MAX,
        secured: (socket) => this.#secured(socket),
        failed: (error, socket) => this.#note(socket, callerProblem(error, 'the client')),
      });
  }

  take(socket: Socket): void {
    const acceptor = this.#acceptor;
    if (acceptor === undefined) return this.#plain(socket);
    whenSpoken(socket, { timeoutMs: CLIENT_HANDSHAKE_MS_MAX }, ([first]) => {
      if (first === TLS_HANDSHAKE) acceptor.take(socket);
      else this.#plain(socket);
    });
  }

  close(): void {
    this.#acceptor?.close();
  }

  #plain(socket: Socket): void {
    const isRefused = this.#terms.tls?.mode === 'require';
    const problem = isRefused
      ? new RollcallError('UNAUTHENTICATED', PLAIN, { reason: 'TLS_REQUIRED' })
      : undefined;
    this.#terms.welcome({ socket, proven: [], problem });
  }

  #secured(socket: TLSSocket): void {
    const { tls, welcome } = this.#terms;
    const { identities: proven, problem } = clientAt(socket, tls!.cluster);
    if (problem === undefined) return welcome({ socket, proven, problem });
    this.#note(socket, problem);
    const reason = clientReason(socket.authorizationError);
    welcome({ socket, proven, problem: new RollcallError('UNAUTHENTICATED', problem, { reason }) });
  }

  #note(socket: Socket, problem: string): void {
    const why = { peer: originOf(socket), reason: problem };
    if (this.#refusals.isNews(why, this.#terms.time.nowMs()))
      this.#terms.logger.warn({ event: 'client.refused', ...why }, `rejected a client: ${problem}`);
  }
}
