/**
 * Where clients come in, with TLS and without at one port, and are told apart by what they have shown of themselves. A door
 * hears who it is, or why somebody is not to be served, and says so in the words of its protocol.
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
  /** With TLS or without it; paused where this member has both. */
  readonly socket: Socket;
  /** By a certificate: "cert:web", "x509:CN=web". Its address is another identity. */
  readonly proven: readonly string[];
  /** Why it is not to be served. */
  readonly problem: RollcallError | undefined;
}

export interface EntranceTerms extends Pick<DoorContext, 'tls' | 'logger' | 'time'> {
  /** What is spoken here over TLS, by its names in ALPN. Left out: its clients know nothing of that. */
  readonly protocols?: readonly string[] | undefined;
  readonly welcome: (guest: Guest) => void;
}

const PLAIN =
  'this member speaks TLS only: give the client the CA of the cluster, as in ROLLCALL_CA=ca.crt';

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
      this.#terms.logger.warn({ event: 'client.refused', ...why }, `refused a client: ${problem}`);
  }
}
