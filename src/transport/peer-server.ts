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
import { hostOf, originOf, parseHostPort } from '../lib/net/address.js';
import { RollcallError } from '../model/errors.js';
import type { MemberId } from '../model/ids.js';
import {
  PEER_CONNECTIONS_MAX,
  PEER_QUESTION_BYTES_MAX,
  PEER_STREAMS_MAX,
} from '../model/limits.js';
import { type Listening, listenOnAll } from '../rpc/listen.js';
import * as spoken from '../security/tls/sniff.js';
import {
  type AskAnswerMessage,
  type AskMessage,
  COMMON_OPTIONS,
  type FetchCall,
  type JoinAnswerMessage,
  type JoinMessage,
  type MeetMessage,
  PEER_SERVICE,
} from './grpc/service.js';
import { turnAway } from './link/connection.js';
import { firstKindOf, PREFACE } from './link/frame.js';
import {
  acceptTls,
  type Introduction,
  type ProvenMember,
  type Prover,
  Refusal,
} from './peer-auth.js';

export type MeetCall = ServerUnaryCall<MeetMessage, MeetMessage>;

export type JoinCall = ServerUnaryCall<JoinMessage, JoinAnswerMessage>;

export type AskCall = ServerUnaryCall<AskMessage, AskAnswerMessage>;

export interface PeerCalls {
  /** Handles an inbound peer link. `identity` is set if the peer authenticated. */
  link(socket: Socket, who?: Introduction): void;
  /** Called when a connection to the peer port is rejected. */
  refused(why: { readonly peer: string; readonly reason: string }): void;
  fetchCheckpoint(call: FetchCall): void;
  meet(call: MeetCall, answer: sendUnaryData<MeetMessage>): void;
  join(call: JoinCall, answer: sendUnaryData<JoinAnswerMessage>): void;
  ask(call: AskCall, answer: sendUnaryData<AskAnswerMessage>): void;
}

export type PeerServer = Awaited<ReturnType<typeof listenForPeers>>;

/** Time allowed on shutdown for peers to close their streams after ours are closed. */
const CLOSE_GRACE_MS = 100;

export async function listenForPeers(listen: string, calls: PeerCalls, prover: Prover) {
  const server = new Server({
    ...COMMON_OPTIONS,
    'grpc.max_concurrent_streams': PEER_STREAMS_MAX,
    'grpc.max_receive_message_length': PEER_QUESTION_BYTES_MAX,
    'grpc.keepalive_time_ms': 1_000,
    'grpc.keepalive_timeout_ms': 1_000,
  });
  server.addService(PEER_SERVICE, {
    FetchCheckpoint: calls.fetchCheckpoint,
    Bootstrap: calls.meet,
    Join: calls.join,
    Forward: calls.ask,
  } as UntypedServiceImplementation);
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const room = new PeerRoom();
  const welcome = (socket: Socket, who?: Introduction): void =>
    whenSpoken(socket, (by) => {
      if (by === 'link' || by === 'introduction') return calls.link(socket, who);
      if (by === 'call') return injector.injectConnection(socket);
      calls.refused({ peer: originOf(socket), reason: 'the peer uses TLS, but this member does not' });
      // Respond in plaintext, so that the peer's TLS library reports a recognizable "not TLS"
      // error.
      turnAway(socket, new Uint8Array());
    });
  const entrance = createEntrance({ prover, room, welcome, refused: calls.refused });
  const listening = await bind(listen, (socket) => {
    room.add(socket);
    whenSpoken(socket, (by) => entrance.take(socket, by));
  });
  return {
    address: listening.address,
    /** Protects a member's connection from being evicted by unauthenticated ones. */
    keep: (member: MemberId, place: string) => room.keep(member, place),
    /** Returns the authenticated identity of a gRPC caller, if it authenticated. */
    callerOf: (call: { getPeer(): string }) => room.whoIsAt(call.getPeer()),
    /** Stops listening, and destroys connections that are still open after a short grace period. */
    close: (): Promise<void> => {
      listening.close();
      entrance.close();
      return closeServer(server);
    },
  };
}

async function bind(listen: string, accept: (socket: Socket) => void): Promise<Listening> {
  if (parseHostPort(listen) === undefined)
    throw new RollcallError('INVALID_ARGUMENT', `invalid address ${listen}: expected HOST:PORT`);
  return listenOnAll(listen, accept).catch((cause: NodeJS.ErrnoException) => {
    const taken = cause.code === 'EADDRINUSE';
    const reason = taken ? 'another process is already listening on it' : cause.message;
    const text = `peer address ${listen}: ${reason}`;
    throw new RollcallError('UNAVAILABLE', text, { cause, endpoint: listen });
  });
}

function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => {
    const force = setTimeout(() => {
      server.forceShutdown();
      resolve();
    }, CLOSE_GRACE_MS);
    server.tryShutdown(() => {
      clearTimeout(force);
      resolve();
    });
  });
}

interface EntranceOptions {
  readonly prover: Prover;
  readonly room: PeerRoom;
  /** Receives an admitted socket, which can be used like a fresh connection. */
  readonly welcome: (socket: Socket, who: ProvenMember | undefined) => void;
  readonly refused: (why: { readonly peer: string; readonly reason: string }) => void;
}

/**
 * Enforces authentication on the peer port. It runs the TLS and peer handshakes, rejects
 * unauthenticated connections with a reason, and passes only admitted peers to `dispatch`.
 */
function createEntrance({ prover, room, welcome, refused }: EntranceOptions) {
  const refusing = refuseCalls(prover.demand);
  const admit = async (connection: Socket): Promise<void> => {
    const peer = originOf(connection);
    try {
      const { socket, who } = await prover.admit(connection);
      if (who !== undefined) room.prove(peer, who);
      welcome(socket, who);
    } catch (error) {
      // Report only rejections. A liveness probe disconnects without completing the handshake.
      if (error instanceof Refusal) refused({ peer, reason: error.message });
    }
  };
  const take = (socket: Socket, by: Opening): void => {
    const isEncrypted = socket instanceof TLSSocket;
    if (by === 'tls' && tls !== undefined && !isEncrypted) return tls.take(socket);
    if (by === 'introduction') return void admit(socket);
    if (by === 'tls' || (prover.isOpen && !isEncrypted)) return welcome(socket, undefined);
    if (by === 'link') return void admit(socket);
    refused({ peer: originOf(socket), reason: 'the peer made a gRPC call without authenticating' });
    refusing.take(socket);
  };
  const secured = (socket: Socket): void => whenSpoken(socket, (by) => take(socket, by));
  const tls =
    prover.credentials && acceptTls({ source: prover.credentials, secured, failed: refused });
  const close = (): void => {
    refusing.close();
    tls?.close();
  };
  return { take, close };
}

/**
 * The protocol detected on a peer connection. `introduction` is the authentication handshake that
 * precedes a link or gRPC call.
 */
type Opening = 'introduction' | 'link' | 'tls' | 'call';

/** Timeout for the first bytes of a connection. Members send them immediately. */
const FIRST_BYTES_TIMEOUT_MS = 2_000;

/** Detects the protocol of a connection to the peer port from its first bytes. */
function whenSpoken(socket: Socket, next: (by: Opening) => void): void {
  const isEnough = (beginning: Buffer): boolean => openingOf(beginning) !== undefined;
  const terms = { timeoutMs: FIRST_BYTES_TIMEOUT_MS, isEnough };
  spoken.whenSpoken(socket, terms, (beginning) => next(openingOf(beginning) ?? 'link'));
}

/** Returns the protocol, or undefined if more bytes are needed. */
function openingOf(beginning: Buffer): Opening | undefined {
  if (beginning[0] === spoken.TLS_HANDSHAKE) return 'tls';
  if (beginning[0] !== PREFACE[0]) return 'call';
  const kind = firstKindOf(beginning);
  return kind && (kind === 'introduction' ? kind : 'link');
}

/** How long a rejected connection stays open, so that the caller can read the error. */
const STAY_MS = 1_000;

/** Creates a gRPC server that rejects every call with UNAUTHENTICATED and the given details. */
function refuseCalls(details: string) {
  const server = new Server({
    'grpc.enable_channelz': 0,
    'grpc.max_concurrent_streams': 1,
    'grpc.max_receive_message_length': PEER_QUESTION_BYTES_MAX,
  });
  const refusal: Partial<ServiceError> = { code: status.UNAUTHENTICATED, details };
  const refuse = (_call: unknown, answer: (error: object) => void) => answer(refusal);
  server.addService(PEER_SERVICE, {
    FetchCheckpoint: (call: { emit(event: 'error', error: object): void }) =>
      call.emit('error', refusal),
    Bootstrap: refuse,
    Join: refuse,
    Forward: refuse,
  } as unknown as UntypedServiceImplementation);
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const take = (socket: Socket): void => {
    const timer = setTimeout(() => socket.destroy(), STAY_MS);
    socket.once('close', () => clearTimeout(timer));
    injector.injectConnection(socket);
  };
  return { take, close: () => server.forceShutdown() };
}

/**
 * Connection limiter for the peer port. Every connection uses a file descriptor, and the Raft log
 * cannot be written without free ones. Above the limit, it evicts the oldest unauthenticated
 * connection or, if there is none, the oldest that is not a member's link. It picks from the host
 * with the most such connections, so that a flood only evicts its own. Members' links are never
 * evicted.
 */
export class PeerRoom {
  /** Open sockets by remote address, oldest first. */
  readonly #open = new Map<string, Socket>();
  readonly #members = new Map<MemberId, string>();
  readonly #proven = new Map<string, ProvenMember>();

  add(socket: Socket): void {
    const place = originOf(socket);
    this.#open.set(place, socket);
    this.#proven.delete(place);
    socket.once('close', () => {
      if (this.#open.get(place) !== socket) return;
      this.#open.delete(place);
      this.#proven.delete(place);
    });
    if (this.#open.size > PEER_CONNECTIONS_MAX) this.#oldestStranger()?.destroy();
  }

  /** Records the identity with which the connection from `remoteAddress` authenticated. */
  prove(place: string, who: ProvenMember): void {
    if (this.#open.has(place)) this.#proven.set(place, who);
  }

  /**
   * Returns the identity of the connection from `remoteAddress`, or undefined if it did not
   * authenticate.
   */
  whoIsAt(place: string): ProvenMember | undefined {
    return this.#proven.get(place);
  }

  /**
   * Marks the connection from `remoteAddress` as the member's only link, which exempts it from
   * eviction.
   */
  keep(member: MemberId, place: string): void {
    this.#members.set(member, place);
  }

  #oldestStranger(): Socket | undefined {
    const kept = new Set(this.#members.values());
    const others = [...this.#open].filter(
      ([place, { destroyed }]) => !kept.has(place) && !destroyed,
    );
    const strangers = others.filter(([place]) => !this.#proven.has(place));
    const [hosts, places] = [new Map<string, number>(), strangers.length > 0 ? strangers : others];
    for (const [place] of places) hosts.set(hostOf(place), (hosts.get(hostOf(place)) ?? 0) + 1);
    const most = Math.max(...hosts.values());
    return places.find(([place]) => hosts.get(hostOf(place)) === most)?.[1];
  }
}
