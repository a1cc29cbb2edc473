/**
 * The shared client listener of the protocol adapters. Each connection is counted and measured, or
 * rejected if the member is at its connection limit. An unauthorized client keeps its slot only
 * until another connection needs it.
 */

import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { CLIENT_BYTES } from '../common/admission/client-memory.js';
import { formatRemoteAddress, isLoopback } from '../common/lib/net/address.js';
import { overloadedError, type RollcallError } from '../common/model/errors.js';
import type { InheritedSockets } from '../common/rpc/inherited-sockets.js';
import { type BoundListener, listenOnAll } from '../common/rpc/tcp-listener.js';
import type { AdmittedConnection } from '../server/member/connection-limiter.js';
import type { AccessChecker, MemberApi } from '../server/member/member-api.js';
import type { ProtocolContext, ProtocolMetrics } from './api/protocol-adapter.js';
import { type AcceptedConnection, TlsMux, type TlsMuxOptions } from './tls-mux.js';

export interface Client extends AcceptedConnection {
  /**
   * Marks the client as authorized, which protects its connection from eviction. Returns false if
   * the client already has too many connections.
   */
  readonly keep: (identities: readonly string[]) => boolean;
}

export interface ListenerOptions extends Pick<TlsMuxOptions, 'protocols'> {
  /** The listener's name, used in metrics. */
  readonly name: string;
  /**
   * Set if the protocol's clients do not support TLS. They are served in plaintext regardless of
   * the member's TLS mode.
   */
  readonly isPlaintextOnly?: boolean;
  readonly onConnection: (client: Client) => void;
}

export interface ListenerDeps extends Pick<ProtocolContext, 'listen' | 'tls' | 'logger' | 'time'> {
  readonly service: Pick<MemberApi, 'connections'> & {
    readonly access: Pick<AccessChecker, 'isOperator'>;
  };
  readonly metrics: Pick<ProtocolMetrics, 'plaintext'>;
  /** Returns false if it has rejected the connection, which then counts against no limit. */
  readonly admit?: ((socket: Socket) => boolean) | undefined;
  /** The listening sockets from systemd, if the process was socket-activated. */
  readonly inheritedSockets?: InheritedSockets | undefined;
}

/** Starts a client listener. Rejects with the system error if it cannot listen. */
export async function listenForClients(
  {
    listen,
    service,
    metrics,
    tls: configuredTls,
    logger,
    time,
    inheritedSockets,
    admit,
  }: ListenerDeps,
  { name, protocols, isPlaintextOnly = false, onConnection }: ListenerOptions,
): Promise<BoundListener> {
  const tls = isPlaintextOnly ? undefined : configuredTls;
  const { connections } = service;
  /**
   * Admitted connections by remote address and port, which are the same for a raw socket and its
   * TLS wrapper.
   */
  const connectionsByOrigin = new Map<string, AdmittedConnection>();
  const tlsMux = new TlsMux({
    tls,
    logger,
    time,
    protocols,
    onConnection: (acceptedConnection) => {
      if (!isPlaintextOnly && !(acceptedConnection.socket instanceof TLSSocket))
        metrics.plaintext(name, acceptedConnection.socket);
      const connection = connectionsByOrigin.get(formatRemoteAddress(acceptedConnection.socket));
      const keep: Client['keep'] = (identities) =>
        connection === undefined ||
        connections.markAuthorized(connection, identities, () =>
          service.access.isOperator(identities),
        );
      onConnection({ keep, ...acceptedConnection });
    },
  });
  const accept = (socket: Socket): void => {
    // A socket without a peer was reset while it waited in the accept queue.
    if (socket.remoteAddress === undefined) return void socket.destroy();
    if (admit?.(socket) === false) return;
    const connection = toAdmittedConnection(socket, {
      hasTls: tls !== undefined,
      hasHttp2: protocols?.includes('h2') === true,
    });
    if (connections.admit(connection)) {
      const origin = formatRemoteAddress(socket);
      connectionsByOrigin.set(origin, connection);
      socket.once('close', () => {
        connections.closed(connection);
        if (connectionsByOrigin.get(origin) === connection) connectionsByOrigin.delete(origin);
      });
      tlsMux.accept(socket);
      // At the connection limit with TLS enabled, just close the socket, because sending an error
      // would cost a TLS handshake.
    } else if (tls !== undefined) socket.destroy();
    else
      onConnection({
        socket,
        authenticatedIdentities: [],
        error: connectionLimitError(),
        keep: () => false,
      });
  };
  const { address, close } = await listenOnAll(listen, accept, inheritedSockets);
  return {
    address,
    close: () => {
      tlsMux.close();
      close();
    },
  };
}

export function connectionLimitError(): RollcallError {
  return overloadedError(
    'this member has reached its connection limit, or its memory budget for clients: try another member',
  );
}

export function toAdmittedConnection(
  socket: Socket,
  { hasTls, hasHttp2 }: Readonly<Record<'hasTls' | 'hasHttp2', boolean>>,
): AdmittedConnection {
  const { connection, tls, http2 } = CLIENT_BYTES;
  return {
    bytes: connection + (hasTls ? tls : 0) + (hasHttp2 ? http2 : 0),
    host: socket.remoteAddress ?? '',
    traffic: () => ({ received: socket.bytesRead, sent: socket.bytesWritten }),
    evict: () => void socket.destroy(),
  };
}

/**
 * Returns whether the client is on this machine: its address is the socket's local address or any
 * loopback address.
 */
export function isFromThisMachine({
  remoteAddress,
  localAddress,
}: Partial<Record<'remoteAddress' | 'localAddress', string | undefined>>): boolean {
  if (remoteAddress === undefined) return false;
  return remoteAddress === localAddress || isLoopback(remoteAddress);
}
