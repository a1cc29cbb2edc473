/**
 * In-memory network for the simulator. Each directed pair of members has a channel that delays,
 * drops, duplicates and reorders frames according to a policy, and that can be cut or clogged on
 * demand. Time advances only through the injected `schedule`, so the same calls and policy produce
 * the same run.
 */
import { decodePeerMessages, PEER_PROTOCOL_RANGE } from '../common/codec/peer-messages.js';
import { assert } from '../common/lib/assert.js';
import { type ClusterEpoch, isLaterEpoch } from '../common/model/cluster-epoch.js';
import { RollcallError } from '../common/model/errors.js';
import type { MemberId } from '../common/model/id-types.js';
import type { ForwardedRequest, PeerMessage } from '../common/model/peer-messages.js';
import type { ConfiguredMember } from '../common/model/raft-log.js';
import { PEER_FRAME_BYTES_MAX } from '../server/transport/limits.js';
import {
  type CheckpointChunk,
  type CheckpointRequest,
  encodePayloads,
  filterAddressedMessages,
  PROBE_SILENCE_MS,
  type Transport,
  type TransportHandler,
  validateHello,
} from '../server/transport/transport.js';

export interface MemoryNetworkOptions {
  readonly schedule: (delayMs: number, fn: () => void) => void;
  readonly policy: NetworkPolicy;
  /** Called for every frame that arrives, before it is delivered. */
  readonly onFrameArrived?: (from: MemberId, to: MemberId, bytes: Uint8Array) => void;
}

/** Time until missed pings reveal a half-open link. */
const HALF_OPEN_DETECTION_MS = 2_000;

interface InFlightFrame {
  readonly bytes: Uint8Array;
  readonly target: MemoryTransport;
  arrived: boolean;
}

/** A one-way network path between two members. */
interface DirectedChannel {
  cut: boolean;
  /**
   * Incremented each time the channel is partitioned (cut), so that a timer can tell whether the
   * partition has lasted or was healed and reapplied.
   */
  cutCount: number;
  clogged: boolean;
  /**
   * Frames in send order. The first is delivered once its delay has elapsed and the channel is not
   * stalled (clogged).
   */
  queue: InFlightFrame[];
}

export class MemoryNetwork {
  readonly options: MemoryNetworkOptions;
  readonly #members = new Map<MemberId, MemoryTransport>();
  readonly #channels = new Map<string, DirectedChannel>();

  constructor(options: MemoryNetworkOptions) {
    this.options = options;
  }

  /** Starts a member's transport. A running one with the same ID is killed first. */
  join(options: MemoryTransportOptions): MemoryTransport {
    this.kill(options.self.id);
    const transport = new MemoryTransport(this, options);
    this.#members.set(options.self.id, transport);
    return transport;
  }

  find(id: MemberId): MemoryTransport | undefined {
    return this.#members.get(id);
  }

  /** Simulates a crash of the member's process. Frames in flight to it are lost. */
  kill(id: MemberId): void {
    const killedTransport = this.#members.get(id);
    if (killedTransport === undefined) return;
    this.#members.delete(id);
    killedTransport.markDead();
    for (const otherTransport of this.#members.values())
      this.#closeLink(killedTransport, otherTransport);
  }

  #closeLink(killedTransport: MemoryTransport, observer: MemoryTransport): void {
    const detectHalfOpen = (): void =>
      this.options.schedule(HALF_OPEN_DETECTION_MS, () => observer.dropLink(killedTransport));
    const detectionDelayMs = this.options.policy.closeDetectionMs(killedTransport.id, observer.id);
    if (detectionDelayMs === undefined) {
      detectHalfOpen();
      return;
    }
    this.options.schedule(detectionDelayMs, () => {
      // The close notification travels over the same channel, so a partition hides it.
      if (this.isOpen(observer.id, killedTransport.id)) observer.onPeerClosed(killedTransport);
      else detectHalfOpen();
    });
  }

  /** Partitions one direction: frames from `from` to `to` are lost from now on. */
  cut(from: MemberId, to: MemberId): void {
    const channel = this.#getChannel(from, to);
    if (channel.cut) return;
    channel.cut = true;
    const cutCount = ++channel.cutCount;
    // A link needs both directions, because pings travel one way and pongs the other.
    this.options.schedule(HALF_OPEN_DETECTION_MS, () => {
      if (!channel.cut || channel.cutCount !== cutCount) return;
      this.#dropLink(from, to);
      this.#dropLink(to, from);
    });
  }

  heal(from: MemberId, to: MemberId): void {
    this.#getChannel(from, to).cut = false;
    this.#members.get(from)?.dial(to);
    this.#members.get(to)?.dial(from);
  }

  /** Stalls one direction: frames are held back, and neither side detects it. */
  clog(from: MemberId, to: MemberId): void {
    this.#getChannel(from, to).clogged = true;
  }

  unclog(from: MemberId, to: MemberId): void {
    const channel = this.#getChannel(from, to);
    channel.clogged = false;
    this.#drain(from, channel);
  }

  /** Returns whether the two members can currently connect to each other. */
  isOpen(from: MemberId, to: MemberId): boolean {
    return !this.#getChannel(from, to).cut && !this.#getChannel(to, from).cut;
  }

  /** Makes the other members dial a member that has started listening. */
  announce(id: MemberId): void {
    for (const otherTransport of this.#members.values())
      if (otherTransport.id !== id) otherTransport.dial(id);
  }

  /** Sends a frame. Each delivery decodes its own copy of the bytes, as if read from a socket. */
  transmit(from: MemberId, target: MemoryTransport, bytes: Uint8Array): void {
    const channel = this.#getChannel(from, target.id);
    if (this.#members.get(target.id) !== target) this.#resetStaleConnection(from, target);
    for (const { delayMs, overtakes } of this.options.policy.deliveries(
      from,
      target.id,
      bytes.length,
    )) {
      const frame: InFlightFrame = { bytes: bytes.slice(), target, arrived: false };
      if (!overtakes) channel.queue.push(frame);
      this.options.schedule(delayMs, () => {
        frame.arrived = true;
        if (overtakes && !channel.clogged) this.#deliver(from, channel, frame);
        else if (overtakes) channel.queue.push(frame);
        this.#drain(from, channel);
      });
    }
  }

  /**
   * Simulates the connection reset that a sender gets when the target member has restarted and no
   * longer knows the connection.
   */
  #resetStaleConnection(from: MemberId, staleTarget: MemoryTransport): void {
    if (!this.#members.has(staleTarget.id)) return;
    this.options.schedule(this.options.policy.dialMs(from, staleTarget.id), () => {
      if (this.isOpen(from, staleTarget.id)) this.#members.get(from)?.onPeerClosed(staleTarget);
    });
  }

  /** Simulates the one-way trip of a request or response that does not use the peer links. */
  simulateHop(from: MemberId, to: MemberId): Promise<void> {
    return new Promise((resolve, reject) => {
      this.options.schedule(this.options.policy.dialMs(from, to), () => {
        if (this.isOpen(from, to) && this.#members.has(to)) resolve();
        else reject(new RollcallError('UNAVAILABLE', `no route from ${from} to ${to}`));
      });
    });
  }

  /**
   * Redelivers an old frame immediately to the process that now has the ID `to`. Used to check that
   * messages from before a restart are ignored.
   */
  replay(from: MemberId, to: MemberId, bytes: Uint8Array): void {
    const target = this.#members.get(to);
    if (target === undefined) return;
    this.#deliver(from, this.#getChannel(from, to), {
      bytes: bytes.slice(),
      target,
      arrived: true,
    });
  }

  #drain(from: MemberId, channel: DirectedChannel): void {
    while (!channel.clogged && channel.queue[0]?.arrived === true) {
      this.#deliver(from, channel, channel.queue.shift()!);
    }
  }

  #deliver(from: MemberId, channel: DirectedChannel, frame: InFlightFrame): void {
    if (channel.cut) return;
    this.options.onFrameArrived?.(from, frame.target.id, frame.bytes);
    const messages = decodePeerMessages(frame.bytes);
    if (messages !== undefined) frame.target.receiveMessages(from, messages);
  }

  #dropLink(observerId: MemberId, to: MemberId): void {
    const target = this.#members.get(to);
    if (target !== undefined) this.#members.get(observerId)?.dropLink(target);
  }

  #getChannel(from: MemberId, to: MemberId): DirectedChannel {
    const key = `${from}>${to}`;
    return this.#channels.getOrInsertComputed(key, () => ({
      cut: false,
      cutCount: 0,
      clogged: false,
      queue: [],
    }));
  }
}

interface MemoryTransportOptions {
  readonly self: { readonly id: MemberId; readonly name: string };
  readonly clusterEpoch: ClusterEpoch;
  /** For display only; members are looked up by ID. */
  readonly address?: string;
}

/**
 * One member's endpoint on a `MemoryNetwork`. Links are established by dialing, are lost when the
 * peer dies or the channel stays cut, and are then reestablished. Messages are encoded and decoded
 * with the real codec. It has no timers or clock of its own.
 */
export class MemoryTransport implements Transport {
  readonly address: string;
  readonly #network: MemoryNetwork;
  readonly #options: MemoryTransportOptions;
  /**
   * The peer transports that are currently linked. A restarted peer with the same ID needs a new
   * link.
   */
  readonly #links = new Map<MemberId, MemoryTransport>();
  #peers = new Set<MemberId>();
  #handler: TransportHandler | undefined;
  #alive = true;

  constructor(network: MemoryNetwork, options: MemoryTransportOptions) {
    this.#network = network;
    this.#options = options;
    this.address = options.address ?? `${options.self.name}:1`;
  }

  get id(): MemberId {
    return this.#options.self.id;
  }

  start(handler: TransportHandler): void {
    assert(this.#handler === undefined, 'start must be called only once');
    this.#handler = handler;
    for (const peer of this.#peers) this.dial(peer);
    this.#network.announce(this.id);
  }

  setPeers(peers: readonly ConfiguredMember[]): void {
    const ids = peers.map((peer) => peer.id).filter((id) => id !== this.id);
    this.#peers = new Set(ids);
    for (const id of this.#links.keys()) if (!this.#peers.has(id)) this.#links.delete(id);
    for (const id of ids) this.dial(id);
  }

  disconnectMember(member: MemberId): void {
    this.#findInboundPeer(member)?.dropLink(this);
  }

  send(to: MemberId, messages: readonly PeerMessage[]): void {
    const target = this.#peers.has(to) ? this.#links.get(to) : this.#findInboundPeer(to);
    if (target === undefined || !this.#alive) return;
    for (const { bytes } of encodePayloads(messages)) {
      if (bytes.length <= PEER_FRAME_BYTES_MAX) this.#network.transmit(this.id, target, bytes);
    }
  }

  async *fetchCheckpoint(
    from: MemberId,
    request: CheckpointRequest,
  ): AsyncGenerator<CheckpointChunk> {
    await this.#network.simulateHop(this.id, from);
    const source = this.#network.find(from)?.serve(request);
    if (source === undefined)
      throw new RollcallError('UNAVAILABLE', `${from} is not serving checkpoints`);
    try {
      for (;;) {
        const chunk = await nextChunk(source);
        await this.#network.simulateHop(from, this.id);
        yield chunk;
        if (chunk.done) return;
        await this.#network.simulateHop(this.id, from);
      }
    } finally {
      await source.return?.();
    }
  }

  async forwardRequest(
    to: MemberId,
    request: ForwardedRequest,
    timeoutMs: number,
  ): Promise<Uint8Array> {
    const timeout = new Promise<never>((_, reject) => {
      const timeoutError = new RollcallError('UNAVAILABLE', `timed out after ${timeoutMs} ms`);
      this.#network.options.schedule(timeoutMs, () => reject(timeoutError));
    });
    return Promise.race([this.#forwardRequest(to, request), timeout]);
  }

  async #forwardRequest(to: MemberId, request: ForwardedRequest): Promise<Uint8Array> {
    await this.#network.simulateHop(this.id, to);
    const response = await this.#network.find(to)?.handleForwarded(request);
    if (response === undefined) throw new RollcallError('UNAVAILABLE', `${to} is not responding`);
    await this.#network.simulateHop(to, this.id);
    return response.slice();
  }

  close(): Promise<void> {
    if (this.#network.find(this.id) === this) this.#network.kill(this.id);
    return Promise.resolve();
  }

  /** Marks the process as dead. The handler receives no further calls. */
  markDead(): void {
    this.#alive = false;
    this.#links.clear();
  }

  /**
   * Tries to connect to a peer unless already linked. A failed attempt is retried when the peer
   * starts or the partition heals.
   */
  dial(to: MemberId): void {
    if (!this.#shouldDial(to)) return;
    this.#network.options.schedule(this.#network.options.policy.dialMs(this.id, to), () =>
      this.#connect(to),
    );
  }

  /** Handles a connection closed by the peer, and probes whether the peer is down. */
  onPeerClosed(killedTransport: MemoryTransport): void {
    if (!this.#removeLink(killedTransport)) return;
    const { schedule, policy } = this.#network.options;
    schedule(policy.dialMs(this.id, killedTransport.id), () => this.#probe(killedTransport.id));
    this.dial(killedTransport.id);
  }

  /** Closes the link from this side and redials. */
  dropLink(target: MemoryTransport): void {
    if (this.#removeLink(target)) this.dial(target.id);
  }

  receiveMessages(from: MemberId, messages: readonly PeerMessage[]): void {
    if (!this.#alive || this.#handler === undefined) return;
    const addressedMessages = filterAddressedMessages(messages, from, this.id);
    if (addressedMessages.length > 0) this.#handler.receive(from, addressedMessages);
  }

  serve(request: CheckpointRequest): AsyncIterator<CheckpointChunk> | undefined {
    return this.#handler?.serveCheckpoint(request)[Symbol.asyncIterator]();
  }

  handleForwarded(request: ForwardedRequest): Promise<Uint8Array> | undefined {
    return this.#handler?.handleForwarded(request);
  }

  #shouldDial(to: MemberId): boolean {
    const isStarted = this.#alive && this.#handler !== undefined;
    return isStarted && this.#peers.has(to) && !this.#links.has(to);
  }

  #connect(to: MemberId): void {
    const target = this.#network.find(to);
    if (!this.#shouldDial(to) || target === undefined || !this.#network.isOpen(this.id, to)) return;
    if (target.#handler === undefined) return;
    const { clusterEpoch } = target.#options;
    if (isLaterEpoch(clusterEpoch, this.#options.clusterEpoch))
      this.#handler!.onSuperseded(clusterEpoch);
    if (!this.#isCompatible(target)) return;
    this.#links.set(to, target);
    const rememberedProgress = target.#handler.getPeerRecord(this.id);
    if (rememberedProgress !== undefined) this.#handler!.onPeerRecord(rememberedProgress);
    this.#handler!.connected(to);
    target.#onInboundLink(this);
  }

  /**
   * Reports an inbound link from a peer that is not configured here yet. Replies to it use that
   * link.
   */
  #onInboundLink(caller: MemoryTransport): void {
    if (!this.#peers.has(caller.id)) this.#handler!.connected(caller.id);
  }

  #findInboundPeer(to: MemberId): MemoryTransport | undefined {
    const caller = this.#network.find(to);
    if (caller === undefined) return undefined;
    return caller.#links.get(this.id) === this ? caller : undefined;
  }

  #isCompatible(target: MemoryTransport): boolean {
    const hello = (transport: MemoryTransport) => ({
      clusterEpoch: transport.#options.clusterEpoch,
      memberId: transport.id,
      name: transport.#options.self.name,
      ...PEER_PROTOCOL_RANGE,
      proof: '',
    });
    return validateHello(hello(target), hello(this), target.id) === undefined;
  }

  #removeLink(target: MemoryTransport): boolean {
    if (!this.#alive || this.#links.get(target.id) !== target) return false;
    this.#links.delete(target.id);
    return true;
  }

  #probe(id: MemberId): void {
    if (!this.#network.isOpen(this.id, id)) {
      this.#network.options.schedule(PROBE_SILENCE_MS, () => this.#reportPeerDown(id));
    } else if (this.#network.find(id) === undefined) this.#reportPeerDown(id);
  }

  #reportPeerDown(id: MemberId): void {
    if (this.#alive && !this.#links.has(id) && this.#peers.has(id)) this.#handler?.peerDown(id);
  }
}

/** Returns a copy of the next checkpoint chunk, as if read from a socket. */
async function nextChunk(source: AsyncIterator<CheckpointChunk>): Promise<CheckpointChunk> {
  const nextResult = await source.next().catch((cause) => {
    throw new RollcallError('UNAVAILABLE', `checkpoint transfer failed: ${String(cause)}`, {
      cause,
    });
  });
  if (nextResult.done === true)
    throw new RollcallError('UNAVAILABLE', 'the checkpoint transfer ended before its last chunk');
  const { meta, rows, done } = nextResult.value;
  return { rows: rows.slice(), done, ...(meta === undefined ? {} : { meta: meta.slice() }) };
}

export interface Delivery {
  readonly delayMs: number;
  /**
   * True if the frame may arrive before earlier frames. Otherwise the link preserves order, like
   * TCP.
   */
  readonly overtakes: boolean;
}

export interface NetworkPolicy {
  /**
   * Returns one delivery for each copy of a frame that arrives. An empty list means that the frame
   * is lost.
   */
  deliveries(from: MemberId, to: MemberId, bytes: number): readonly Delivery[];
  /** Returns the time from dialing until the link is established. */
  dialMs(from: MemberId, to: MemberId): number;
  /**
   * Returns the delay until the observer sees a killed member's connections close, or undefined if
   * it never does because the machine is gone.
   */
  closeDetectionMs(killed: MemberId, observer: MemberId): number | undefined;
}

/** A network without faults: every frame arrives exactly once, in order and without delay. */
export const RELIABLE_POLICY: NetworkPolicy = {
  deliveries: () => [{ delayMs: 0, overtakes: false }],
  dialMs: () => 0,
  closeDetectionMs: () => 0,
};
