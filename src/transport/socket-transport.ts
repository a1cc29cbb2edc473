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
import { PEER_PROTOCOL_VERSION } from '../codec/peer.js';
import { assert } from '../lib/assert.js';
import type { Logger } from '../lib/environment.js';
import { DEFAULT_CLUSTER, type History, isSameHistory } from '../model/cluster-epoch.js';
import { KNOWN_VERSION } from '../model/cluster-version.js';
import { RollcallError } from '../model/errors.js';
import { asMemberId, type MemberId } from '../model/ids.js';
import type { PassedQuestion, PeerHello, PeerMessage } from '../model/peer-messages.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { RefusalLog, type Refused } from '../security/log-throttle.js';
import { resolveHostPort } from './address.js';
import { type Founded, Meeting, type MeetingOptions, whoAnswers } from './bootstrap.js';
import {
  type AskAnswerMessage,
  answerPeer,
  askPeer,
  type FetchCall,
  fetchChunks,
  historyOf,
  type JoinAnswerMessage,
  type MeetMessage,
  serveChunks,
} from './grpc/service.js';
import { answerJoin } from './joining.js';
import { turnAway } from './link/connection.js';
import { AcceptedLink } from './link/inbound.js';
import { PeerLink } from './link/peer-link.js';
import { type Introduction, Prover } from './peer-auth.js';
import {
  type AskCall,
  type JoinCall,
  listenForPeers,
  type PeerCalls,
  type PeerServer,
} from './peer-server.js';
import {
  addTraffic,
  type CheckpointChunk,
  type CheckpointRequest,
  encodePayloads,
  helloProblem,
  isOutdated,
  keepAddressed,
  NO_TRAFFIC,
  otherProblem,
  type PeerTraffic,
  type Traffic,
  type Transport,
  type TransportHandler,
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
  readonly prover?: Prover | undefined;
}

/**
 * Options for cluster bootstrap. `maxSupportedVersion` defaults to the newest cluster version of this
 * build.
 */
export type MeetOptions = Omit<
  MeetingOptions,
  'cluster' | 'self' | 'logger' | 'prover' | 'maxSupportedVersion'
> & { readonly maxSupportedVersion?: number };

/** Error for a caller whose identity is no longer known because its connection has closed. */
const GONE = "the caller's connection has closed";

/**
 * Interval between searches for moved peers. It gives members that restart together time to
 * reconnect normally first.
 */
const SEEK_PAUSE_MS = 2_000;
/** Timeout of a search probe. It is generous, because all members may have just started at once. */
const SEEK_ANSWER_MS = 2_000;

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
  readonly #prover: Prover;
  readonly #links = new Map<MemberId, PeerLink>();
  /** The most recent inbound link of each peer. */
  readonly #inbound = new Map<MemberId, AcceptedLink>();
  readonly #streams = new Set<AcceptedLink>();
  /** Accumulated traffic of closed links, per peer. */
  readonly #gone = new Map<MemberId, Traffic>();
  /** Random secret of this process, from which the per-peer token in its hello is derived. */
  readonly #secret = randomBytes(32);
  readonly #refusals = new RefusalLog();
  readonly #closing = new AbortController();
  #peers: readonly ConfiguredMember[] = [];
  /** The peer addresses of other members according to this member's startup settings. */
  #stated: readonly string[] = [];
  #server: PeerServer | undefined;
  #meeting: Meeting | undefined;
  #history: History | undefined;
  #handler: TransportHandler | undefined;

  constructor(options: SocketTransportOptions) {
    this.#options = options;
    const { self, prover } = options;
    this.#prover = prover ?? new Prover({ self, cluster: this.#cluster });
  }

  get #cluster(): string {
    return this.#options.cluster ?? DEFAULT_CLUSTER;
  }

  get address(): string {
    assert(this.#server !== undefined, 'the transport is not listening yet');
    return this.#server.address;
  }

  /** Called by `createSocketTransport`. */
  async listen(): Promise<void> {
    const { listen } = this.#options;
    const calls: PeerCalls = {
      link: (socket, who) => this.#accept(socket, who),
      refused: (why) => this.#reportRefused(why),
      fetchCheckpoint: (call) => this.#serve(call),
      meet: (_call, answer) => this.#answer(answer),
      join: (call, answer) => this.#letJoin(call, answer),
      ask: (call, answer) => this.#answerAsked(call, answer),
    };
    this.#server = await listenForPeers(listen, calls, this.#prover);
  }

  /**
   * Determines this member's cluster, and forms it with the other initial members if it does not
   * exist. Call once, before `start`.
   */
  async meet(options: MeetOptions): Promise<Founded> {
    assert(this.#meeting === undefined, 'bootstrap must be called only once');
    const { self, logger } = this.#options;
    const { signal: wanted, maxSupportedVersion = KNOWN_VERSION, ...rest } = options;
    const { initialMembers, joinVia = [] } = options;
    const own = initialMembers.find(({ name }) => name === self.name)?.peerAddress;
    const all = [...initialMembers.map(({ peerAddress }) => peerAddress), ...joinVia];
    this.#stated = all.filter((address) => address !== own);
    const closing = this.#closing.signal;
    this.#meeting = new Meeting({
      ...rest,
      maxSupportedVersion,
      self,
      cluster: this.#cluster,
      prover: this.#prover,
      logger,
      signal: wanted === undefined ? closing : AbortSignal.any([wanted, closing]),
    });
    const founded = await this.#meeting.run();
    this.#history = founded.history;
    return founded;
  }

  start(handler: TransportHandler): void {
    assert(this.#handler === undefined, 'start must be called only once');
    assert(this.#history !== undefined, 'start must be called after bootstrap');
    this.#handler = handler;
    this.setPeers(this.#peers);
    void this.#seekPeers();
  }

  /**
   * Searches the configured addresses for members that have moved. If all members change address at
   * once, none of them can learn the new addresses from the cluster. Runs until the transport
   * closes, and never rejects.
   *
   * Invariant: the settings only supply addresses to probe. A member's identity comes only from the
   * ID in its response.
   */
  async #seekPeers(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await delay(SEEK_PAUSE_MS, undefined, { signal }).catch(() => {});
      if (!signal.aborted) await Promise.all(this.#placesToSeek().map((at) => this.#seekAt(at)));
    }
  }

  async #seekAt(peerAddress: string): Promise<void> {
    const answer = await whoAnswers({ name: '', peerAddress }, this.#prover, SEEK_ANSWER_MS);
    if (typeof answer !== 'object' || this.#closing.signal.aborted) return;
    const theirs = historyOf(answer);
    if (theirs !== undefined && isSameHistory(theirs, this.#history!))
      this.#handler!.found?.(asMemberId(answer.memberId), peerAddress);
  }

  /**
   * Returns the configured addresses that belong to no known member. Empty while all peers are
   * connected.
   */
  #placesToSeek(): readonly string[] {
    if ([...this.#links.values()].every(({ isUp }) => isUp)) return [];
    const known = new Set(this.#peers.map(({ peerAddress }) => peerAddress));
    return [...new Set(this.#stated)].filter((address) => !known.has(address));
  }

  setPeers(peers: readonly ConfiguredMember[]): void {
    this.#peers = peers.filter((peer) => peer.id !== this.#options.self.id);
    if (this.#handler === undefined || this.#closing.signal.aborted) return;
    const wanted = new Map(this.#peers.map((peer) => [peer.id, peer]));
    for (const [id, link] of this.#links) {
      if (wanted.get(id)?.peerAddress === link.peer.peerAddress) wanted.delete(id);
      else void this.#dropLink(id, link);
    }
    for (const peer of wanted.values()) this.#links.set(peer.id, this.#createLink(peer));
    for (const { id, name } of this.#peers) this.#inbound.get(id)?.named(name);
  }

  dismiss(member: MemberId): void {
    this.#inbound.get(member)?.end('removed from the cluster');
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
      const own = addTraffic(this.#gone.get(id) ?? NO_TRAFFIC, link?.traffic);
      const all = addTraffic(own, this.#inbound.get(id)?.traffic);
      return { id, isConnected: link?.isUp ?? false, ...all };
    });
  }

  async *fetchCheckpoint(
    from: MemberId,
    request: CheckpointRequest,
  ): AsyncGenerator<CheckpointChunk> {
    const { peer, history } = this.#wayTo(from);
    const address = peer.peerAddress;
    const place = await resolveHostPort(address);
    yield* fetchChunks({
      dial: { address, place, prover: this.#prover, wanted: peer.name },
      history,
      memberId: this.#options.self.id,
      request,
      signal: this.#closing.signal,
    });
  }

  async ask(member: MemberId, question: PassedQuestion, timeoutMs: number): Promise<Uint8Array> {
    return askPeer(question, { ...this.#wayTo(member), prover: this.#prover, timeoutMs });
  }

  #wayTo(member: MemberId): { readonly peer: ConfiguredMember; readonly history: History } {
    const peer = this.#peers.find(({ id }) => id === member);
    const history = this.#history;
    if (peer === undefined || history === undefined)
      throw new RollcallError('UNAVAILABLE', `no known address for member ${member}`);
    return { peer, history };
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    const links = [...this.#links].map(([id, link]) => this.#dropLink(id, link));
    // Close the listener before the links, so that a peer's liveness probe finds the port closed.
    const closed = this.#server?.close();
    for (const stream of this.#streams) stream.end('the member is shutting down');
    await Promise.all([closed, ...links]);
  }

  #createLink(peer: ConfiguredMember): PeerLink {
    const { logger } = this.#options;
    const handler = this.#handler!;
    return new PeerLink({
      peer,
      hello: this.#hello(peer.id),
      logger,
      prover: this.#prover,
      handler: {
        met: (hello) => this.#met(peer, hello),
        messages: (from, messages) => this.#deliver(from, messages),
        connected: (id) => handler.connected(id),
        peerDown: (id) => handler.peerDown(id),
      },
    });
  }

  #dropLink(id: MemberId, link: PeerLink): Promise<void> {
    this.#links.delete(id);
    this.#gone.set(id, addTraffic(link.traffic, this.#gone.get(id)));
    return link.close();
  }

  #hello(to: MemberId): PeerHello {
    const { id, name } = this.#options.self;
    return {
      history: this.#history,
      memberId: id,
      name,
      protocolVersion: PEER_PROTOCOL_VERSION,
      proof: createHmac('sha256', this.#secret).update(to).digest('hex'),
      cluster: this.#cluster,
    };
  }

  /**
   * Handles the hello on an outbound link. Only dialed peers are trusted for this; otherwise any
   * client that reaches the peer port and claims a member's name could stop this member. A
   * different member may respond at the address, in a later cluster epoch or as the replacement of
   * the old one. Its report that this member was removed is also accepted.
   */
  #met({ id, peerAddress }: ConfiguredMember, hello: PeerHello): void {
    const own = this.#hello(id);
    if (isOutdated(own, hello)) return this.#handler!.superseded(hello.history!);
    const { remembered, memberId } = hello;
    if (helloProblem(hello, own) !== undefined) return;
    if (memberId !== id) this.#handler!.found?.(memberId, peerAddress);
    if (remembered === undefined) return;
    if (memberId === id || remembered.isRemoved) this.#handler!.reminded(remembered);
  }

  #deliver(from: MemberId, messages: readonly PeerMessage[]): void {
    if (this.#closing.signal.aborted) return;
    const kept = keepAddressed(messages, from, this.#options.self.id);
    if (kept.length < messages.length) {
      this.#options.logger.warn(
        { event: 'peer.misdirected', peer: from },
        'dropped peer messages with a wrong sender or recipient',
      );
    }
    if (kept.length > 0) this.#handler!.receive(from, kept);
  }

  #accept(socket: Socket, proven: Introduction | undefined): void {
    if (this.#handler === undefined || this.#closing.signal.aborted) return turnAway(socket);
    const stream = new AcceptedLink({
      socket,
      proven,
      hello: (to) => ({ ...this.#hello(to), remembered: this.#handler!.recall(to) }),
      events: {
        holder: (peer) => this.#inbound.get(peer),
        nameOf: (id) => this.#peers.find((peer) => peer.id === id)?.name,
        isProven: (hello) => this.#links.get(hello.memberId)?.isFrom(hello) ?? false,
        greeted: (greeted, peer) => this.#greeted(greeted, peer),
        messages: (from, messages) => this.#deliver(from, messages),
        refused: (why) => this.#reportRefused(why),
        ended: (ended) => this.#forget(ended),
      },
    });
    this.#streams.add(stream);
  }

  #reportRefused(why: Refused): void {
    if (this.#refusals.isNews(why, performance.now()))
      this.#options.logger.error({ event: 'peer.refused', ...why }, 'rejected an inbound peer connection');
  }

  #greeted(stream: AcceptedLink, peer: MemberId): void {
    this.#inbound.get(peer)?.end('replaced by a newer link');
    this.#inbound.set(peer, stream);
    const link = this.#links.get(peer);
    if (link === undefined) return this.#handler!.connected(peer);
    this.#server!.keep(peer, stream.place);
    link.nudge();
  }

  #forget(stream: AcceptedLink): void {
    this.#streams.delete(stream);
    const { peer } = stream;
    if (peer === undefined) return;
    // Track traffic only for configured peers, because an untrusted client could invent any number
    // of IDs.
    if (this.#links.has(peer))
      this.#gone.set(peer, addTraffic(stream.traffic, this.#gone.get(peer)));
    if (this.#inbound.get(peer) === stream) this.#inbound.delete(peer);
  }

  #serve(call: FetchCall): void {
    const problem = this.#callProblem(call);
    if (problem !== undefined) call.emit('error', problem);
    else void serveChunks(call, (request) => this.#handler!.serveCheckpoint(request));
  }

  #answerAsked(call: AskCall, answer: sendUnaryData<AskAnswerMessage>): void {
    const problem = this.#callProblem(call);
    if (problem !== undefined) return answer(problem);
    void answerPeer(call.request, (question) => this.#handler!.asked(question), answer);
  }

  /**
   * Returns a gRPC error unless the caller is a member of this cluster, in the same cluster epoch.
   */
  #callProblem(call: FetchCall | AskCall): Pick<ServiceError, 'code' | 'details'> | undefined {
    const wanted = historyOf(call.request);
    const isOurs =
      wanted !== undefined && this.#history !== undefined && isSameHistory(wanted, this.#history);
    if (this.#handler === undefined || !isOurs) {
      const details = `this member does not serve cluster ${call.request.clusterId} in that generation`;
      return { code: status.FAILED_PRECONDITION, details };
    }
    const details = this.#strangerProblem(this.#server!.callerOf(call));
    return details === undefined ? undefined : { code: status.PERMISSION_DENIED, details };
  }

  /**
   * Returns an error unless the caller is a current member: a removed member may still have valid
   * credentials. If authentication is optional, unauthenticated callers pass.
   */
  #strangerProblem(caller: Introduction | undefined): string | undefined {
    if (caller === undefined) return this.#prover.isOpen ? undefined : GONE;
    const known = this.#peers.find(({ id }) => id === caller.memberId)?.name;
    return known === undefined
      ? `${caller.name} is not a member of this cluster`
      : otherProblem(caller, caller, known);
  }

  #letJoin(call: JoinCall, answer: sendUnaryData<JoinAnswerMessage>): void {
    const { request } = call;
    const caller = this.#server!.callerOf(call);
    const isNobody = caller === undefined && !this.#prover.isOpen;
    const problem = isNobody ? GONE : otherProblem(request, caller);
    if (problem !== undefined) return answer({ code: status.PERMISSION_DENIED, details: problem });
    const [history, handler] = [this.#history, this.#handler];
    if (history === undefined || handler === undefined)
      return answer({ code: status.UNAVAILABLE, details: 'this member does not belong to a cluster yet' });
    const asked = { from: call.getPeer(), proof: caller?.by, history, handler };
    answerJoin(request, asked, answer);
  }

  #answer(answer: sendUnaryData<MeetMessage>): void {
    if (this.#meeting === undefined)
      return answer({ code: status.UNAVAILABLE, details: 'member is not ready' });
    const empty = this.#handler?.holdsNothing?.() === true;
    answer(null, { ...this.#meeting.answer(), empty });
  }
}
