/**
 * The peer transport over TCP. It owns the peer listener (from before cluster bootstrap until
 * shutdown), one outbound link per configured peer, and the inbound links. Messages to a peer that
 * is not configured yet use that peer's inbound link, because a new member hears from the leader
 * before it knows the configuration.
 */
import { createHmac, randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { type ServiceError, type sendUnaryData, status } from '@grpc/grpc-js';
import { PEER_PROTOCOL_RANGE } from '../../common/codec/peer-messages.js';
import { assert } from '../../common/lib/assert.js';
import type { Logger } from '../../common/lib/environment.js';
import {
  type ClusterEpoch,
  DEFAULT_CLUSTER_NAME,
  isSameEpoch,
} from '../../common/model/cluster-epoch.js';
import { MAX_SUPPORTED_VERSION } from '../../common/model/cluster-version.js';
import { RollcallError } from '../../common/model/errors.js';
import { asMemberId, type MemberId } from '../../common/model/id-types.js';
import type { ForwardedRequest, PeerHello, PeerMessage } from '../../common/model/peer-messages.js';
import type { ConfiguredMember } from '../../common/model/raft-log.js';
import {
  type RejectedPeer,
  RejectionLogThrottle,
} from '../../common/security/rejection-log-throttle.js';
import { resolveHostPort } from './address-resolution.js';
import {
  type BootstrapOptions,
  ClusterBootstrap,
  type ClusterInfo,
  probeMember,
} from './bootstrap.js';
import { ForwardingChannel } from './grpc/forwarding-channel.js';
import {
  type BootstrapMessage,
  type FetchCall,
  type ForwardResponseMessage,
  fetchChunks,
  fromEpochMessage,
  handleForwardedRequest,
  type JoinResponseMessage,
  serveChunks,
  toEpochMessage,
} from './grpc/peer-service.js';
import { handleJoinRequest } from './joining.js';
import { rejectConnection } from './link/connection.js';
import { InboundLink } from './link/inbound.js';
import { PeerLink } from './link/peer-link.js';
import { type Introduction, PeerAuthenticator } from './peer-auth.js';
import {
  type ForwardCall,
  type JoinCall,
  listenForPeers,
  type PeerServer,
  type PeerServerHandlers,
} from './peer-server.js';
import {
  addTraffic,
  type CheckpointChunk,
  type CheckpointRequest,
  encodePayloads,
  filterAddressedMessages,
  isOutdated,
  NO_TRAFFIC,
  type PeerTraffic,
  type Traffic,
  type Transport,
  type TransportHandler,
  validateClaimedIdentity,
  validateHello,
} from './transport.js';

export interface SocketTransportOptions {
  /** Listen address as HOST:PORT. Port 0 picks a free port. */
  readonly listen: string;
  readonly self: { readonly id: MemberId; readonly name: string };
  readonly logger: Logger;
  /**
   * The cluster name that the operator configured. Peers with a different cluster name are
   * rejected.
   */
  readonly cluster?: string;
  /** If omitted, this member neither requires nor performs peer authentication. */
  readonly authenticator?: PeerAuthenticator | undefined;
}

/**
 * Options for cluster bootstrap. `maxSupportedVersion` defaults to the newest cluster version of this
 * build.
 */
export type TransportBootstrapOptions = Omit<
  BootstrapOptions,
  'cluster' | 'self' | 'logger' | 'authenticator' | 'maxSupportedVersion'
> & { readonly maxSupportedVersion?: number };

/** Error for a caller whose identity is no longer known because its connection has closed. */
const CONNECTION_CLOSED_MESSAGE = "the caller's connection has closed";

/**
 * Interval between probes of the configured addresses for unreachable peers that may have moved.
 * The wait gives members that restart together time to reconnect normally first.
 */
const PEER_SEARCH_INTERVAL_MS = 2_000;
/**
 * Timeout for probing an address in search of a peer that has moved. It is generous, because all
 * members may have just started at once.
 */
const PEER_SEARCH_TIMEOUT_MS = 2_000;

/**
 * Creates the transport and binds its port; throws RollcallError UNAVAILABLE if the port is in use.
 * Call `bootstrap` and then `start` afterwards.
 */
export async function createSocketTransport(
  options: SocketTransportOptions,
): Promise<SocketTransport> {
  const transport = new SocketTransport(options);
  await transport.listen();
  return transport;
}

export class SocketTransport implements Transport {
  readonly #options: SocketTransportOptions;
  readonly #authenticator: PeerAuthenticator;
  readonly #links = new Map<MemberId, PeerLink>();
  readonly #forwardingChannels = new Map<MemberId, ForwardingChannel>();
  /** The most recent inbound link of each peer. */
  readonly #inbound = new Map<MemberId, InboundLink>();
  readonly #streams = new Set<InboundLink>();
  /** Accumulated traffic of closed links, per peer. */
  readonly #closedLinkTraffic = new Map<MemberId, Traffic>();
  /**
   * Random secret of this process. The handshake (hello) to each peer carries a token derived from
   * it, which lets the peer confirm that an inbound and an outbound connection lead to the same
   * process.
   */
  readonly #processSecret = randomBytes(32);
  readonly #logThrottle = new RejectionLogThrottle();
  readonly #closing = new AbortController();
  #peers: readonly ConfiguredMember[] = [];
  /** The peer addresses of other members according to this member's startup settings. */
  #configuredAddresses: readonly string[] = [];
  #server: PeerServer | undefined;
  #bootstrap: ClusterBootstrap | undefined;
  #clusterEpoch: ClusterEpoch | undefined;
  #handler: TransportHandler | undefined;

  constructor(options: SocketTransportOptions) {
    this.#options = options;
    const { self, authenticator } = options;
    this.#authenticator = authenticator ?? new PeerAuthenticator({ self, cluster: this.#cluster });
  }

  get #cluster(): string {
    return this.#options.cluster ?? DEFAULT_CLUSTER_NAME;
  }

  get address(): string {
    assert(this.#server !== undefined, 'the transport is not listening yet');
    return this.#server.address;
  }

  /** Binds the peer port and starts accepting connections. Called by `createSocketTransport`. */
  async listen(): Promise<void> {
    const { listen } = this.#options;
    const handlers: PeerServerHandlers = {
      link: (socket, identity) => this.#accept(socket, identity),
      refused: (rejection) => this.#logRejection(rejection),
      fetchCheckpoint: (call) => this.#handleFetchCheckpoint(call),
      bootstrap: (_call, respond) => this.#handleBootstrap(respond),
      join: (call, respond) => this.#handleJoin(call, respond),
      forward: (call, respond) => this.#handleForward(call, respond),
    };
    this.#server = await listenForPeers(listen, handlers, this.#authenticator);
  }

  /**
   * Determines this member's cluster, and forms it with the other initial members if it does not
   * exist. Call once, before `start`.
   */
  async bootstrap(options: TransportBootstrapOptions): Promise<ClusterInfo> {
    assert(this.#bootstrap === undefined, 'bootstrap must be called only once');
    const { self, logger } = this.#options;
    const {
      signal: callerSignal,
      maxSupportedVersion = MAX_SUPPORTED_VERSION,
      ...bootstrapOptions
    } = options;
    const { initialMembers, joinVia = [] } = options;
    const ownAddress = initialMembers.find(({ name }) => name === self.name)?.peerAddress;
    const allAddresses = [...initialMembers.map(({ peerAddress }) => peerAddress), ...joinVia];
    this.#configuredAddresses = allAddresses.filter((address) => address !== ownAddress);
    const closingSignal = this.#closing.signal;
    this.#bootstrap = new ClusterBootstrap({
      ...bootstrapOptions,
      maxSupportedVersion,
      self,
      cluster: this.#cluster,
      authenticator: this.#authenticator,
      logger,
      signal:
        callerSignal === undefined ? closingSignal : AbortSignal.any([callerSignal, closingSignal]),
    });
    const cluster = await this.#bootstrap.run();
    this.#clusterEpoch = cluster.clusterEpoch;
    return cluster;
  }

  start(handler: TransportHandler): void {
    assert(this.#handler === undefined, 'start must be called only once');
    assert(this.#clusterEpoch !== undefined, 'start must be called after bootstrap');
    this.#handler = handler;
    this.setPeers(this.#peers);
    void this.#searchForMovedPeers();
  }

  /**
   * Searches the configured addresses for members that have moved. If all members change address at
   * once, none of them can learn the new addresses from the cluster. Runs until the transport
   * closes, and never rejects.
   *
   * Invariant: the settings only supply addresses to probe. A member's identity comes only from the
   * ID in its response.
   */
  async #searchForMovedPeers(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await delay(PEER_SEARCH_INTERVAL_MS, undefined, { signal }).catch(() => {});
      if (!signal.aborted)
        await Promise.all(
          this.#addressesToSearch().map((candidate) => this.#probeAddress(candidate)),
        );
    }
  }

  async #probeAddress(peerAddress: string): Promise<void> {
    const response = await probeMember(
      { name: '', peerAddress },
      this.#authenticator,
      PEER_SEARCH_TIMEOUT_MS,
    );
    if (typeof response !== 'object' || this.#closing.signal.aborted) return;
    const peerEpoch = fromEpochMessage(response);
    if (peerEpoch !== undefined && isSameEpoch(peerEpoch, this.#clusterEpoch!))
      this.#handler!.onMemberFound?.(asMemberId(response.memberId), peerAddress);
  }

  /**
   * Returns the configured addresses that belong to no known member. Empty while all peers are
   * connected.
   */
  #addressesToSearch(): readonly string[] {
    if ([...this.#links.values()].every(({ isUp }) => isUp)) return [];
    const knownAddresses = new Set(this.#peers.map(({ peerAddress }) => peerAddress));
    return [...new Set(this.#configuredAddresses)].filter(
      (address) => !knownAddresses.has(address),
    );
  }

  setPeers(peers: readonly ConfiguredMember[]): void {
    this.#peers = peers.filter((peer) => peer.id !== this.#options.self.id);
    if (this.#handler === undefined || this.#closing.signal.aborted) return;
    const peersToLink = new Map(this.#peers.map((peer) => [peer.id, peer]));
    for (const [id, link] of this.#links) {
      if (peersToLink.get(id)?.peerAddress === link.peer.peerAddress) peersToLink.delete(id);
      else void this.#dropLink(id, link);
    }
    for (const peer of peersToLink.values()) this.#links.set(peer.id, this.#createLink(peer));
    for (const { id, name } of this.#peers) this.#inbound.get(id)?.checkMemberName(name);
  }

  disconnectMember(member: MemberId): void {
    this.#inbound.get(member)?.end('removed from the cluster');
  }

  isConnected(peer: MemberId): boolean {
    return this.#links.get(peer)?.isUp ?? false;
  }

  send(to: MemberId, messages: readonly PeerMessage[]): void {
    const link = this.#links.get(to);
    if (link?.isUp === true) link.send(encodePayloads(messages));
    else if (link === undefined) this.#inbound.get(to)?.send(encodePayloads(messages));
  }

  /** Returns the connection state and total traffic of every configured peer. */
  traffic(): readonly PeerTraffic[] {
    return this.#peers.map(({ id }) => {
      const link = this.#links.get(id);
      const outboundTraffic = addTraffic(
        this.#closedLinkTraffic.get(id) ?? NO_TRAFFIC,
        link?.traffic,
      );
      const totalTraffic = addTraffic(outboundTraffic, this.#inbound.get(id)?.traffic);
      return { id, isConnected: link?.isUp ?? false, ...totalTraffic };
    });
  }

  async *fetchCheckpoint(
    from: MemberId,
    request: CheckpointRequest,
  ): AsyncGenerator<CheckpointChunk> {
    const { peer, clusterEpoch } = this.#getRoute(from);
    const address = peer.peerAddress;
    const resolvedAddress = await resolveHostPort(address);
    yield* fetchChunks({
      dial: {
        address,
        resolvedAddress,
        authenticator: this.#authenticator,
        expectedName: peer.name,
      },
      clusterEpoch,
      memberId: this.#options.self.id,
      request,
      signal: this.#closing.signal,
    });
  }

  async forwardRequest(
    member: MemberId,
    forwardedRequest: ForwardedRequest,
    timeoutMs: number,
  ): Promise<Uint8Array> {
    const channel = this.#forwardingChannels.get(member);
    if (channel === undefined)
      throw new RollcallError('UNAVAILABLE', `no known address for member ${member}`);
    const { clusterEpoch } = this.#getRoute(member);
    return channel.forward({ ...toEpochMessage(clusterEpoch), ...forwardedRequest }, timeoutMs);
  }

  #getRoute(member: MemberId): {
    readonly peer: ConfiguredMember;
    readonly clusterEpoch: ClusterEpoch;
  } {
    const peer = this.#peers.find(({ id }) => id === member);
    const clusterEpoch = this.#clusterEpoch;
    if (peer === undefined || clusterEpoch === undefined)
      throw new RollcallError('UNAVAILABLE', `no known address for member ${member}`);
    return { peer, clusterEpoch };
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    const links = [...this.#links].map(([id, link]) => this.#dropLink(id, link));
    // Close the listener before the links, so that a peer's liveness probe finds the port closed.
    const serverClosed = this.#server?.close();
    for (const stream of this.#streams) stream.end('the member is shutting down');
    await Promise.all([serverClosed, ...links]);
  }

  #createLink(peer: ConfiguredMember): PeerLink {
    const { logger } = this.#options;
    const handler = this.#handler!;
    const forwardingChannel = new ForwardingChannel(peer, this.#authenticator);
    this.#forwardingChannels.set(peer.id, forwardingChannel);
    return new PeerLink({
      peer,
      hello: this.#hello(peer.id),
      logger,
      authenticator: this.#authenticator,
      handler: {
        onHello: (hello) => this.#onPeerHello(peer, hello),
        messages: (from, messages) => this.#deliver(from, messages),
        receiving: (from) => handler.onReceiving?.(from),
        connected: (id) => {
          // Whatever ended the previous link may have left the channel's connection hanging.
          forwardingChannel.disconnect();
          handler.connected(id);
        },
        peerDown: (id) => handler.peerDown(id),
      },
    });
  }

  #dropLink(id: MemberId, link: PeerLink): Promise<void> {
    this.#links.delete(id);
    this.#forwardingChannels.get(id)?.disconnect();
    this.#forwardingChannels.delete(id);
    this.#closedLinkTraffic.set(id, addTraffic(link.traffic, this.#closedLinkTraffic.get(id)));
    return link.close();
  }

  #hello(to: MemberId): PeerHello {
    const { id, name } = this.#options.self;
    return {
      clusterEpoch: this.#clusterEpoch,
      memberId: id,
      name,
      ...PEER_PROTOCOL_RANGE,
      proof: createHmac('sha256', this.#processSecret).update(to).digest('hex'),
      cluster: this.#cluster,
    };
  }

  /**
   * Handles the handshake (hello) of a peer that this member dialed. The peer may report that this
   * member was removed or that the cluster has started a new epoch, which stops this member. Such
   * reports are trusted only on outbound connections, because anyone can connect inbound under a
   * member's name. They are accepted even if a different member now answers at that address.
   */
  #onPeerHello({ id, peerAddress }: ConfiguredMember, hello: PeerHello): void {
    const localHello = this.#hello(id);
    if (isOutdated(localHello, hello)) return this.#handler!.onSuperseded(hello.clusterEpoch!);
    const { remembered, memberId } = hello;
    if (validateHello(hello, localHello) !== undefined) return;
    if (memberId !== id) this.#handler!.onMemberFound?.(memberId, peerAddress);
    if (remembered === undefined) return;
    if (memberId === id || remembered.isRemoved) this.#handler!.onPeerRecord(remembered);
  }

  #deliver(from: MemberId, messages: readonly PeerMessage[]): void {
    if (this.#closing.signal.aborted) return;
    const validMessages = filterAddressedMessages(messages, from, this.#options.self.id);
    if (validMessages.length < messages.length) {
      this.#options.logger.warn(
        { event: 'peer.misdirected', peer: from },
        'dropped peer messages with a wrong sender or recipient',
      );
    }
    if (validMessages.length > 0) this.#handler!.receive(from, validMessages);
  }

  #accept(socket: Socket, authenticatedPeer: Introduction | undefined): void {
    if (this.#handler === undefined || this.#closing.signal.aborted)
      return rejectConnection(socket);
    const stream = new InboundLink({
      socket,
      authenticatedPeer,
      hello: (to) => ({ ...this.#hello(to), remembered: this.#handler!.getPeerRecord(to) }),
      events: {
        activeLink: (peer) => this.#inbound.get(peer),
        getMemberName: (id) => this.#peers.find((peer) => peer.id === id)?.name,
        isVerifiedByAddress: (hello) => this.#links.get(hello.memberId)?.isFrom(hello) ?? false,
        onHelloAccepted: (inboundLink, peer) => this.#onInboundLinkReady(inboundLink, peer),
        messages: (from, messages) => this.#deliver(from, messages),
        receiving: (from) => this.#handler!.onReceiving?.(from),
        refused: (rejection) => this.#logRejection(rejection),
        ended: (inboundLink) => this.#removeInboundLink(inboundLink),
      },
    });
    this.#streams.add(stream);
  }

  #logRejection(rejection: RejectedPeer): void {
    if (this.#logThrottle.shouldLog(rejection, performance.now()))
      this.#options.logger.error(
        { event: 'peer.refused', ...rejection },
        'rejected an inbound peer connection',
      );
  }

  #onInboundLinkReady(stream: InboundLink, peer: MemberId): void {
    this.#inbound.get(peer)?.end('replaced by a newer link');
    this.#inbound.set(peer, stream);
    const link = this.#links.get(peer);
    if (link === undefined) return this.#handler!.connected(peer);
    this.#server!.pinConnection(peer, stream.remoteAddress);
    link.redialNow();
  }

  #removeInboundLink(stream: InboundLink): void {
    this.#streams.delete(stream);
    const { peer } = stream;
    if (peer === undefined) return;
    // Track traffic only for configured peers, because an untrusted client could invent any number
    // of IDs.
    if (this.#links.has(peer))
      this.#closedLinkTraffic.set(
        peer,
        addTraffic(stream.traffic, this.#closedLinkTraffic.get(peer)),
      );
    if (this.#inbound.get(peer) === stream) this.#inbound.delete(peer);
  }

  #handleFetchCheckpoint(call: FetchCall): void {
    const error = this.#authorizeCall(call);
    if (error !== undefined) call.emit('error', error);
    else void serveChunks(call, (request) => this.#handler!.serveCheckpoint(request));
  }

  #handleForward(call: ForwardCall, respond: sendUnaryData<ForwardResponseMessage>): void {
    const error = this.#authorizeCall(call);
    if (error !== undefined) return respond(error);
    void handleForwardedRequest(
      call.request,
      (forwardedRequest) => this.#handler!.handleForwarded(forwardedRequest),
      respond,
    );
  }

  /**
   * Returns a gRPC error unless the caller is a member of this cluster, in the same cluster epoch.
   */
  #authorizeCall(
    call: FetchCall | ForwardCall,
  ): Pick<ServiceError, 'code' | 'details'> | undefined {
    const requestedEpoch = fromEpochMessage(call.request);
    const isSameCluster =
      requestedEpoch !== undefined &&
      this.#clusterEpoch !== undefined &&
      isSameEpoch(requestedEpoch, this.#clusterEpoch);
    if (this.#handler === undefined || !isSameCluster) {
      const details = `this member does not serve cluster ${call.request.clusterId} in that generation`;
      return { code: status.FAILED_PRECONDITION, details };
    }
    const details = this.#validateCallerMembership(this.#server!.getAuthenticatedCaller(call));
    return details === undefined ? undefined : { code: status.PERMISSION_DENIED, details };
  }

  /**
   * Returns an error unless the caller is a current member: a removed member may still have valid
   * credentials. If authentication is optional, unauthenticated callers pass.
   */
  #validateCallerMembership(caller: Introduction | undefined): string | undefined {
    if (caller === undefined)
      return this.#authenticator.allowsUnauthenticated ? undefined : CONNECTION_CLOSED_MESSAGE;
    const registeredName = this.#peers.find(({ id }) => id === caller.memberId)?.name;
    return registeredName === undefined
      ? `${caller.name} is not a member of this cluster`
      : validateClaimedIdentity(caller, caller, registeredName);
  }

  #handleJoin(call: JoinCall, respond: sendUnaryData<JoinResponseMessage>): void {
    const { request } = call;
    const caller = this.#server!.getAuthenticatedCaller(call);
    const isUnauthenticated = caller === undefined && !this.#authenticator.allowsUnauthenticated;
    const error = isUnauthenticated
      ? CONNECTION_CLOSED_MESSAGE
      : validateClaimedIdentity(request, caller);
    if (error !== undefined) return respond({ code: status.PERMISSION_DENIED, details: error });
    const [clusterEpoch, handler] = [this.#clusterEpoch, this.#handler];
    if (clusterEpoch === undefined || handler === undefined)
      return respond({
        code: status.UNAVAILABLE,
        details: 'this member does not belong to a cluster yet',
      });
    const context = { from: call.getPeer(), authMethod: caller?.authMethod, clusterEpoch, handler };
    handleJoinRequest(request, context, respond);
  }

  #handleBootstrap(respond: sendUnaryData<BootstrapMessage>): void {
    if (this.#bootstrap === undefined)
      return respond({ code: status.UNAVAILABLE, details: 'member is not ready' });
    const empty = this.#handler?.hasNoData?.() === true;
    respond(null, { ...this.#bootstrap.buildMessage(), empty });
  }
}
