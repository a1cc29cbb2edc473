/**
 * The listener on the peer port. It binds once, before cluster bootstrap, and stays bound until the
 * member shuts down, so that peers never find the port closed in between. Peer links and the
 * infrequent gRPC calls share the port and are distinguished by their first bytes. It does not
 * interpret their content.
 */

import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import {
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type ServiceError,
  type sendUnaryData,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { extractHost, formatRemoteAddress, parseHostPort } from '../../common/lib/net/address.js';
import { RollcallError } from '../../common/model/errors.js';
import type { MemberId } from '../../common/model/id-types.js';
import { type BoundListener, listenOnAll } from '../../common/rpc/tcp-listener.js';
import * as sniff from '../../common/security/tls/protocol-sniffer.js';
import { COMMON_OPTIONS } from './grpc/peer-channel.js';
import {
  type BootstrapMessage,
  type FetchCall,
  type ForwardRequestMessage,
  type ForwardResponseMessage,
  type JoinMessage,
  type JoinResponseMessage,
  PEER_SERVICE,
} from './grpc/peer-service.js';
import { PEER_CONNECTIONS_MAX, PEER_REQUEST_BYTES_MAX, PEER_STREAMS_MAX } from './limits.js';
import { rejectConnection } from './link/connection.js';
import { PREFACE, peekFirstFrameKind } from './link/frame.js';
import {
  type AuthenticatedPeer,
  createPeerTlsAcceptor,
  type Introduction,
  type PeerAuthenticator,
  PeerRejectedError,
} from './peer-auth.js';

export type BootstrapCall = ServerUnaryCall<BootstrapMessage, BootstrapMessage>;

export type JoinCall = ServerUnaryCall<JoinMessage, JoinResponseMessage>;

export type ForwardCall = ServerUnaryCall<ForwardRequestMessage, ForwardResponseMessage>;

export interface PeerServerHandlers {
  /** Handles an inbound peer link. `identity` is set if the peer authenticated. */
  link(socket: Socket, identity?: Introduction): void;
  /** Called when a connection to the peer port is rejected. */
  refused(rejection: { readonly peer: string; readonly reason: string }): void;
  fetchCheckpoint(call: FetchCall): void;
  bootstrap(call: BootstrapCall, respond: sendUnaryData<BootstrapMessage>): void;
  join(call: JoinCall, respond: sendUnaryData<JoinResponseMessage>): void;
  forward(call: ForwardCall, respond: sendUnaryData<ForwardResponseMessage>): void;
}

export type PeerServer = Awaited<ReturnType<typeof listenForPeers>>;

/** Time allowed on shutdown for peers to close their streams after ours are closed. */
const CLOSE_GRACE_MS = 100;

export async function listenForPeers(
  listen: string,
  handlers: PeerServerHandlers,
  authenticator: PeerAuthenticator,
) {
  const server = new Server({
    ...COMMON_OPTIONS,
    'grpc.max_concurrent_streams': PEER_STREAMS_MAX,
    'grpc.max_receive_message_length': PEER_REQUEST_BYTES_MAX,
    // Keepalive only frees the connections of dead peers. Its timeout is gRPC's default, because a
    // ping queues behind a full flow control window of a checkpoint transfer.
    'grpc.keepalive_time_ms': 5_000,
    'grpc.keepalive_timeout_ms': 20_000,
  });
  server.addService(PEER_SERVICE, {
    FetchCheckpoint: handlers.fetchCheckpoint,
    Bootstrap: handlers.bootstrap,
    Join: handlers.join,
    Forward: handlers.forward,
  } as UntypedServiceImplementation);
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const connections = new PeerConnectionLimiter();
  const dispatch = (socket: Socket, identity?: Introduction): void =>
    sniffPeerProtocol(socket, (protocol) => {
      if (protocol === 'link' || protocol === 'introduction')
        return handlers.link(socket, identity);
      if (protocol === 'call') return injector.injectConnection(socket);
      handlers.refused({
        peer: formatRemoteAddress(socket),
        reason: 'the peer uses TLS, but this member does not',
      });
      // Respond in plaintext, so that the peer's TLS library reports a recognizable "not TLS"
      // error.
      rejectConnection(socket, new Uint8Array());
    });
  const authGate = createAuthGate({
    authenticator,
    connections,
    dispatch,
    refused: handlers.refused,
  });
  const listener = await bind(listen, (socket) => {
    connections.add(socket);
    sniffPeerProtocol(socket, (protocol) => authGate.accept(socket, protocol));
  });
  return {
    address: listener.address,
    /** Protects a member's connection from being evicted by unauthenticated ones. */
    pinConnection: (member: MemberId, remoteAddress: string) =>
      connections.pinConnection(member, remoteAddress),
    /** Returns the authenticated identity of a gRPC caller, if it authenticated. */
    getAuthenticatedCaller: (call: { getPeer(): string }) =>
      connections.getIdentity(call.getPeer()),
    /** Stops listening, and destroys connections that are still open after a short grace period. */
    close: (): Promise<void> => {
      listener.close();
      authGate.close();
      return closeServer(server);
    },
  };
}

async function bind(listen: string, accept: (socket: Socket) => void): Promise<BoundListener> {
  if (parseHostPort(listen) === undefined)
    throw new RollcallError('INVALID_ARGUMENT', `invalid address ${listen}: expected HOST:PORT`);
  return listenOnAll(listen, accept).catch((cause: NodeJS.ErrnoException) => {
    const isInUse = cause.code === 'EADDRINUSE';
    const reason = isInUse ? 'another process is already listening on it' : cause.message;
    const text = `peer address ${listen}: ${reason}`;
    throw new RollcallError('UNAVAILABLE', text, { cause, endpoint: listen });
  });
}

function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => {
    const forceTimer = setTimeout(() => {
      server.forceShutdown();
      resolve();
    }, CLOSE_GRACE_MS);
    server.tryShutdown(() => {
      clearTimeout(forceTimer);
      resolve();
    });
  });
}

interface AuthGateOptions {
  readonly authenticator: PeerAuthenticator;
  readonly connections: PeerConnectionLimiter;
  /** Receives an admitted socket, which can be used like a fresh connection. */
  readonly dispatch: (socket: Socket, identity: AuthenticatedPeer | undefined) => void;
  readonly refused: (rejection: { readonly peer: string; readonly reason: string }) => void;
}

/**
 * Enforces authentication on the peer port. It runs the TLS and peer handshakes, rejects
 * unauthenticated connections with a reason, and passes only admitted peers to `dispatch`.
 */
function createAuthGate({ authenticator, connections, dispatch, refused }: AuthGateOptions) {
  const rejectingServer = createRejectingServer(authenticator.authRequiredMessage);
  const authenticate = async (connection: Socket): Promise<void> => {
    const peer = formatRemoteAddress(connection);
    try {
      const { socket, peer: identity } = await authenticator.authenticateInbound(connection);
      if (identity !== undefined) connections.markAuthenticated(peer, identity);
      dispatch(socket, identity);
    } catch (error) {
      // Report only rejections. A liveness probe disconnects without completing the handshake.
      if (error instanceof PeerRejectedError) refused({ peer, reason: error.message });
    }
  };
  const accept = (socket: Socket, protocol: PeerProtocol): void => {
    const isEncrypted = socket instanceof TLSSocket;
    if (protocol === 'tls' && tls !== undefined && !isEncrypted) return tls.accept(socket);
    if (protocol === 'introduction') return void authenticate(socket);
    if (protocol === 'tls' || (authenticator.allowsUnauthenticated && !isEncrypted))
      return dispatch(socket, undefined);
    if (protocol === 'link') return void authenticate(socket);
    refused({
      peer: formatRemoteAddress(socket),
      reason: 'the peer made a gRPC call without authenticating',
    });
    rejectingServer.accept(socket);
  };
  const onSecureConnection = (socket: Socket): void =>
    sniffPeerProtocol(socket, (protocol) => accept(socket, protocol));
  const tls =
    authenticator.credentials &&
    createPeerTlsAcceptor({
      source: authenticator.credentials,
      onSecureConnection,
      onHandshakeError: refused,
    });
  const close = (): void => {
    rejectingServer.close();
    tls?.close();
  };
  return { accept, close };
}

/**
 * The protocol detected on a peer connection. `introduction` is the authentication handshake that
 * precedes a link or gRPC call.
 */
type PeerProtocol = 'introduction' | 'link' | 'tls' | 'call';

/** Timeout for the first bytes of a connection. Members send them immediately. */
const FIRST_BYTES_TIMEOUT_MS = 2_000;

/** Detects the protocol of a connection to the peer port from its first bytes. */
function sniffPeerProtocol(socket: Socket, onDetected: (protocol: PeerProtocol) => void): void {
  const hasEnoughBytes = (firstBytes: Buffer): boolean => detectProtocol(firstBytes) !== undefined;
  const sniffOptions = { timeoutMs: FIRST_BYTES_TIMEOUT_MS, hasEnoughBytes };
  sniff.sniffProtocol(socket, sniffOptions, (firstBytes) =>
    onDetected(detectProtocol(firstBytes) ?? 'link'),
  );
}

/** Returns the protocol, or undefined if more bytes are needed. */
function detectProtocol(firstBytes: Buffer): PeerProtocol | undefined {
  if (firstBytes[0] === sniff.TLS_HANDSHAKE_BYTE) return 'tls';
  if (firstBytes[0] !== PREFACE[0]) return 'call';
  const kind = peekFirstFrameKind(firstBytes);
  return kind && (kind === 'introduction' ? kind : 'link');
}

/** How long a rejected connection stays open, so that the caller can read the error. */
const REJECTED_CONNECTION_LINGER_MS = 1_000;

/** Creates a gRPC server that rejects every call with UNAUTHENTICATED and the given details. */
function createRejectingServer(details: string) {
  const server = new Server({
    'grpc.enable_channelz': 0,
    'grpc.max_concurrent_streams': 1,
    'grpc.max_receive_message_length': PEER_REQUEST_BYTES_MAX,
  });
  const rejection: Partial<ServiceError> = { code: status.UNAUTHENTICATED, details };
  const reject = (_call: unknown, respond: (error: object) => void) => respond(rejection);
  server.addService(PEER_SERVICE, {
    FetchCheckpoint: (call: { emit(event: 'error', error: object): void }) =>
      call.emit('error', rejection),
    Bootstrap: reject,
    Join: reject,
    Forward: reject,
  } as unknown as UntypedServiceImplementation);
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const accept = (socket: Socket): void => {
    const timer = setTimeout(() => socket.destroy(), REJECTED_CONNECTION_LINGER_MS);
    socket.once('close', () => clearTimeout(timer));
    injector.injectConnection(socket);
  };
  return { accept, close: () => server.forceShutdown() };
}

/**
 * Connection limiter for the peer port, which keeps file descriptors free for the Raft log. Above
 * the limit, it evicts the oldest unauthenticated connection or, if there is none, the oldest that
 * is not a member's link. It evicts from the host with the most such connections, so that a
 * flooding host loses only its own. Members' links are never evicted.
 */
export class PeerConnectionLimiter {
  /** Open sockets by remote address, oldest first. */
  readonly #sockets = new Map<string, Socket>();
  readonly #pinnedAddresses = new Map<MemberId, string>();
  readonly #identities = new Map<string, AuthenticatedPeer>();

  add(socket: Socket): void {
    const remoteAddress = formatRemoteAddress(socket);
    this.#sockets.set(remoteAddress, socket);
    this.#identities.delete(remoteAddress);
    socket.once('close', () => {
      if (this.#sockets.get(remoteAddress) !== socket) return;
      this.#sockets.delete(remoteAddress);
      this.#identities.delete(remoteAddress);
    });
    if (this.#sockets.size > PEER_CONNECTIONS_MAX) this.#findEvictionCandidate()?.destroy();
  }

  /** Records the identity with which the connection from `remoteAddress` authenticated. */
  markAuthenticated(remoteAddress: string, identity: AuthenticatedPeer): void {
    if (this.#sockets.has(remoteAddress)) this.#identities.set(remoteAddress, identity);
  }

  /**
   * Returns the identity of the connection from `remoteAddress`, or undefined if it did not
   * authenticate.
   */
  getIdentity(remoteAddress: string): AuthenticatedPeer | undefined {
    return this.#identities.get(remoteAddress);
  }

  /**
   * Marks the connection from `remoteAddress` as the member's only link, which exempts it from
   * eviction.
   */
  pinConnection(member: MemberId, remoteAddress: string): void {
    this.#pinnedAddresses.set(member, remoteAddress);
  }

  #findEvictionCandidate(): Socket | undefined {
    const pinnedAddresses = new Set(this.#pinnedAddresses.values());
    const unpinnedSockets = [...this.#sockets].filter(
      ([remoteAddress, { destroyed }]) => !pinnedAddresses.has(remoteAddress) && !destroyed,
    );
    const unauthenticatedSockets = unpinnedSockets.filter(
      ([remoteAddress]) => !this.#identities.has(remoteAddress),
    );
    const [countByHost, candidates] = [
      new Map<string, number>(),
      unauthenticatedSockets.length > 0 ? unauthenticatedSockets : unpinnedSockets,
    ];
    for (const [remoteAddress] of candidates)
      countByHost.set(
        extractHost(remoteAddress),
        (countByHost.get(extractHost(remoteAddress)) ?? 0) + 1,
      );
    const maxCount = Math.max(...countByHost.values());
    return candidates.find(
      ([remoteAddress]) => countByHost.get(extractHost(remoteAddress)) === maxCount,
    )?.[1];
  }
}
