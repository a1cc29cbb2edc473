/**
 * A network in memory for the simulator: every directed pair of members is a cable that delays, loses, repeats
 * and reorders frames by policy, and that can be cut or clogged by order. Time passes only through the injected
 * `schedule`; the same calls and the same policy give the same run.
 */
import { decodePeerMessages, PEER_PROTOCOL_VERSION } from '../codec/peer.js';
import { assert } from '../lib/assert.js';
import type { Random } from '../lib/environment.js';
import { type History, isLaterHistory } from '../model/cluster-epoch.js';
import { RollcallError } from '../model/errors.js';
import type { MemberId } from '../model/ids.js';
import { PEER_FRAME_BYTES_MAX } from '../model/limits.js';
import type { PassedQuestion, PeerMessage } from '../model/peer-messages.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import {
  type CheckpointChunk,
  type CheckpointRequest,
  encodePayloads,
  helloProblem,
  keepAddressed,
  PROBE_SILENCE_MS,
  type Transport,
  type TransportHandler,
} from './transport.js';

export interface MemoryNetworkOptions {
  readonly schedule: (delayMs: number, fn: () => void) => void;
  readonly policy: NetworkPolicy;
  /** Told of every frame that arrives, before it is taken. */
  readonly arrived?: (from: MemberId, to: MemberId, bytes: Uint8Array) => void;
}

/** A half-open link is noticed by unanswered pings. */
const HALF_OPEN_MS = 2_000;

interface InFlight {
  readonly bytes: Uint8Array;
  readonly target: MemoryTransport;
  arrived: boolean;
}

/** One direction between two members. */
interface Cable {
  cut: boolean;
  /** Rises with every cut: tells a cut that lasted from one that was healed and made again. */
  cuts: number;
  clogged: boolean;
  /** In order of sending; the head leaves when it has arrived and the cable is not clogged. */
  queue: InFlight[];
}

export class MemoryNetwork {
  readonly options: MemoryNetworkOptions;
  readonly #members = new Map<MemberId, MemoryTransport>();
  readonly #cables = new Map<string, Cable>();

  constructor(options: MemoryNetworkOptions) {
    this.options = options;
  }

  /** A member's process starts. One that still runs under the same id is killed first. */
  join(options: MemoryTransportOptions): MemoryTransport {
    this.kill(options.self.id);
    const transport = new MemoryTransport(this, options);
    this.#members.set(options.self.id, transport);
    return transport;
  }

  find(id: MemberId): MemoryTransport | undefined {
    return this.#members.get(id);
  }

  /** The process ends without a word; what is on its way to it is lost. */
  kill(id: MemberId): void {
    const killed = this.#members.get(id);
    if (killed === undefined) return;
    this.#members.delete(id);
    killed.die();
    for (const other of this.#members.values()) this.#closeLink(killed, other);
  }

  #closeLink(killed: MemoryTransport, observer: MemoryTransport): void {
    const notice = (): void => this.options.schedule(HALF_OPEN_MS, () => observer.giveUp(killed));
    const seenMs = this.options.policy.closeSeenMs(killed.id, observer.id);
    if (seenMs === undefined) {
      notice();
      return;
    }
    this.options.schedule(seenMs, () => {
      // The word of the close travels the same cable.
      if (this.isOpen(observer.id, killed.id)) observer.seeClose(killed);
      else notice();
    });
  }

  /** Frames from one to the other are lost from here on. */
  cut(from: MemberId, to: MemberId): void {
    const cable = this.#cable(from, to);
    if (cable.cut) return;
    cable.cut = true;
    const cuts = ++cable.cuts;
    // A link needs both directions: pings go one way, their answers the other.
    this.options.schedule(HALF_OPEN_MS, () => {
      if (!cable.cut || cable.cuts !== cuts) return;
      this.#giveUp(from, to);
      this.#giveUp(to, from);
    });
  }

  heal(from: MemberId, to: MemberId): void {
    this.#cable(from, to).cut = false;
    this.#members.get(from)?.dial(to);
    this.#members.get(to)?.dial(from);
  }

  /** Frames stop where they are, and nobody notices. */
  clog(from: MemberId, to: MemberId): void {
    this.#cable(from, to).clogged = true;
  }

  unclog(from: MemberId, to: MemberId): void {
    const cable = this.#cable(from, to);
    cable.clogged = false;
    this.#drain(from, cable);
  }

  /** Whether a connection between the two can be made now. */
  isOpen(from: MemberId, to: MemberId): boolean {
    return !this.#cable(from, to).cut && !this.#cable(to, from).cut;
  }

  /** A member began to listen: those that wait for it dial. */
  announce(id: MemberId): void {
    for (const other of this.#members.values()) if (other.id !== id) other.dial(id);
  }

  /** Invariant: each delivery decodes a copy of its own, as if read from a socket. */
  transmit(from: MemberId, target: MemoryTransport, bytes: Uint8Array): void {
    const cable = this.#cable(from, target.id);
    if (this.#members.get(target.id) !== target) this.#refuse(from, target);
    for (const { delayMs, overtakes } of this.options.policy.deliveries(
      from,
      target.id,
      bytes.length,
    )) {
      const frame: InFlight = { bytes: bytes.slice(), target, arrived: false };
      if (!overtakes) cable.queue.push(frame);
      this.options.schedule(delayMs, () => {
        frame.arrived = true;
        if (overtakes && !cable.clogged) this.#deliver(from, cable, frame);
        else if (overtakes) cable.queue.push(frame);
        this.#drain(from, cable);
      });
    }
  }

  /** Whoever runs there now knows nothing of a connection to one before it. */
  #refuse(from: MemberId, gone: MemoryTransport): void {
    if (!this.#members.has(gone.id)) return;
    this.options.schedule(this.options.policy.dialMs(from, gone.id), () => {
      if (this.isOpen(from, gone.id)) this.#members.get(from)?.seeClose(gone);
    });
  }

  /** One way of a request or an answer outside the links. */
  hop(from: MemberId, to: MemberId): Promise<void> {
    return new Promise((resolve, reject) => {
      this.options.schedule(this.options.policy.dialMs(from, to), () => {
        if (this.isOpen(from, to) && this.#members.has(to)) resolve();
        else reject(new RollcallError('UNAVAILABLE', `no way from ${from} to ${to}`));
      });
    });
  }

  /** What was once sent arrives again, now, at whoever runs under that id: nothing that an earlier life heard may count. */
  replay(from: MemberId, to: MemberId, bytes: Uint8Array): void {
    const target = this.#members.get(to);
    if (target === undefined) return;
    this.#deliver(from, this.#cable(from, to), { bytes: bytes.slice(), target, arrived: true });
  }

  #drain(from: MemberId, cable: Cable): void {
    while (!cable.clogged && cable.queue[0]?.arrived === true) {
      this.#deliver(from, cable, cable.queue.shift()!);
    }
  }

  #deliver(from: MemberId, cable: Cable, frame: InFlight): void {
    if (cable.cut) return;
    this.options.arrived?.(from, frame.target.id, frame.bytes);
    const messages = decodePeerMessages(frame.bytes);
    if (messages !== undefined) frame.target.take(from, messages);
  }

  #giveUp(at: MemberId, to: MemberId): void {
    const target = this.#members.get(to);
    if (target !== undefined) this.#members.get(at)?.giveUp(target);
  }

  #cable(from: MemberId, to: MemberId): Cable {
    const key = `${from}>${to}`;
    let cable = this.#cables.get(key);
    if (cable === undefined) {
      cable = { cut: false, cuts: 0, clogged: false, queue: [] };
      this.#cables.set(key, cable);
    }
    return cable;
  }
}

interface MemoryTransportOptions {
  readonly self: { readonly id: MemberId; readonly name: string };
  readonly history: History;
  /** For show; members are found by id. */
  readonly address?: string;
}

/**
 * One member's end of a `MemoryNetwork`: links that come up by dialing, are lost when the other side dies or the
 * cable stays cut, and come up again. Messages pass the real codec both ways. No timers and no clock of its own.
 */
export class MemoryTransport implements Transport {
  readonly address: string;
  readonly #network: MemoryNetwork;
  readonly #options: MemoryTransportOptions;
  /** The processes at the other ends; another one under the same id is another link. */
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
    assert(this.#handler === undefined, 'start is called once');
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

  dismiss(member: MemberId): void {
    this.#callerOf(member)?.giveUp(this);
  }

  send(to: MemberId, messages: readonly PeerMessage[]): void {
    const target = this.#peers.has(to) ? this.#links.get(to) : this.#callerOf(to);
    if (target === undefined || !this.#alive) return;
    for (const { bytes } of encodePayloads(messages)) {
      if (bytes.length <= PEER_FRAME_BYTES_MAX) this.#network.transmit(this.id, target, bytes);
    }
  }

  async *fetchCheckpoint(
    from: MemberId,
    request: CheckpointRequest,
  ): AsyncGenerator<CheckpointChunk> {
    await this.#network.hop(this.id, from);
    const source = this.#network.find(from)?.serve(request);
    if (source === undefined) throw new RollcallError('UNAVAILABLE', `${from} does not serve`);
    try {
      for (;;) {
        const chunk = await nextChunk(source);
        await this.#network.hop(from, this.id);
        yield chunk;
        if (chunk.done) return;
        await this.#network.hop(this.id, from);
      }
    } finally {
      await source.return?.();
    }
  }

  async ask(to: MemberId, question: PassedQuestion, timeoutMs: number): Promise<Uint8Array> {
    const silence = new Promise<never>((_, reject) => {
      const silent = new RollcallError('UNAVAILABLE', `no answer within ${timeoutMs} ms`);
      this.#network.options.schedule(timeoutMs, () => reject(silent));
    });
    return Promise.race([this.#askThere(to, question), silence]);
  }

  async #askThere(to: MemberId, question: PassedQuestion): Promise<Uint8Array> {
    await this.#network.hop(this.id, to);
    const answer = await this.#network.find(to)?.asked(question);
    if (answer === undefined) throw new RollcallError('UNAVAILABLE', `${to} does not answer`);
    await this.#network.hop(to, this.id);
    return answer.slice();
  }

  close(): Promise<void> {
    if (this.#network.find(this.id) === this) this.#network.kill(this.id);
    return Promise.resolve();
  }

  // ---- What the network calls. ----

  /** No call reaches the handler from here on. */
  die(): void {
    this.#alive = false;
    this.#links.clear();
  }

  /** Tries to link, unless linked; if it fails, `announce` and `heal` bring the next try. */
  dial(to: MemberId): void {
    if (!this.#wants(to)) return;
    this.#network.options.schedule(this.#network.options.policy.dialMs(this.id, to), () =>
      this.#connect(to),
    );
  }

  /** The other side's connections closed; whether it is gone, a new connection tells. */
  seeClose(killed: MemoryTransport): void {
    if (!this.#lose(killed)) return;
    const { schedule, policy } = this.#network.options;
    schedule(policy.dialMs(this.id, killed.id), () => this.#probe(killed.id));
    this.dial(killed.id);
  }

  /** A close of our own. */
  giveUp(target: MemoryTransport): void {
    if (this.#lose(target)) this.dial(target.id);
  }

  take(from: MemberId, messages: readonly PeerMessage[]): void {
    if (!this.#alive || this.#handler === undefined) return;
    const kept = keepAddressed(messages, from, this.id);
    if (kept.length > 0) this.#handler.receive(from, kept);
  }

  serve(request: CheckpointRequest): AsyncIterator<CheckpointChunk> | undefined {
    return this.#handler?.serveCheckpoint(request)[Symbol.asyncIterator]();
  }

  asked(question: PassedQuestion): Promise<Uint8Array> | undefined {
    return this.#handler?.asked(question);
  }

  #wants(to: MemberId): boolean {
    const started = this.#alive && this.#handler !== undefined;
    return started && this.#peers.has(to) && !this.#links.has(to);
  }

  #connect(to: MemberId): void {
    const target = this.#network.find(to);
    if (!this.#wants(to) || target === undefined || !this.#network.isOpen(this.id, to)) return;
    if (target.#handler === undefined) return;
    const { history } = target.#options;
    if (isLaterHistory(history, this.#options.history)) this.#handler!.superseded(history);
    if (!this.#mayTalk(target)) return;
    this.#links.set(to, target);
    const remembered = target.#handler.recall(this.id);
    if (remembered !== undefined) this.#handler!.reminded(remembered);
    this.#handler!.connected(to);
    target.#greeted(this);
  }

  /** A peer that is not configured here yet is answered on its own stream. */
  #greeted(caller: MemoryTransport): void {
    if (!this.#peers.has(caller.id)) this.#handler!.connected(caller.id);
  }

  #callerOf(to: MemberId): MemoryTransport | undefined {
    const caller = this.#network.find(to);
    if (caller === undefined) return undefined;
    return caller.#links.get(this.id) === this ? caller : undefined;
  }

  #mayTalk(target: MemoryTransport): boolean {
    const hello = (of: MemoryTransport) => ({
      history: of.#options.history,
      memberId: of.id,
      name: of.#options.self.name,
      protocolVersion: PEER_PROTOCOL_VERSION,
      proof: '',
    });
    return helloProblem(hello(target), hello(this), target.id) === undefined;
  }

  #lose(target: MemoryTransport): boolean {
    if (!this.#alive || this.#links.get(target.id) !== target) return false;
    this.#links.delete(target.id);
    return true;
  }

  #probe(id: MemberId): void {
    if (!this.#network.isOpen(this.id, id)) {
      this.#network.options.schedule(PROBE_SILENCE_MS, () => this.#tellDown(id));
    } else if (this.#network.find(id) === undefined) this.#tellDown(id);
  }

  #tellDown(id: MemberId): void {
    if (this.#alive && !this.#links.has(id) && this.#peers.has(id)) this.#handler?.peerDown(id);
  }
}

/** A copy, as if read from a socket. */
async function nextChunk(source: AsyncIterator<CheckpointChunk>): Promise<CheckpointChunk> {
  const next = await source.next().catch((cause) => {
    throw new RollcallError('UNAVAILABLE', `checkpoint transfer: ${String(cause)}`, { cause });
  });
  if (next.done === true) throw new RollcallError('UNAVAILABLE', 'transfer ended too early');
  const { meta, rows, done } = next.value;
  return { rows: rows.slice(), done, ...(meta === undefined ? {} : { meta: meta.slice() }) };
}

export interface Delivery {
  readonly delayMs: number;
  /** May arrive before what was sent earlier; otherwise a link keeps order, as a stream does. */
  readonly overtakes: boolean;
}

export interface NetworkPolicy {
  /** When each copy of a frame arrives; none: it is lost. */
  deliveries(from: MemberId, to: MemberId, bytes: number): readonly Delivery[];
  /** From dialing to an established link. */
  dialMs(from: MemberId, to: MemberId): number;
  /** When the observer sees the connections of a killed member close; `undefined`: never, its machine is gone. */
  closeSeenMs(killed: MemberId, observer: MemberId): number | undefined;
}

/** Everything arrives once, in order, at once. */
export const CALM_POLICY: NetworkPolicy = {
  deliveries: () => [{ delayMs: 0, overtakes: false }],
  dialMs: () => 0,
  closeSeenMs: () => 0,
};

/** Chances are out of 10 000. */
export const NO_FAULTS = {
  delayMsMax: 1,
  loss: 0,
  duplicate: 0,
  overtake: 0,
  /** That nobody sees the connections of a killed member close. */
  silentDeath: 0,
};

const CERTAIN = 10_000;

/**
 * What a network in memory does to frames, decided by a random source that the caller seeds: the same seed gives
 * the same network. Cutting, clogging and killing are orders to `MemoryNetwork`, not chances.
 */
export function createRandomPolicy(
  random: Random,
  faults: Readonly<typeof NO_FAULTS>,
): NetworkPolicy {
  const chance = (share: number): boolean => share > 0 && random.below(CERTAIN) < share;
  const delayMs = (): number => random.below(faults.delayMsMax + 1);
  const delivery = (): Delivery => ({ delayMs: delayMs(), overtakes: chance(faults.overtake) });
  return {
    deliveries: () => {
      if (chance(faults.loss)) return [];
      return chance(faults.duplicate) ? [delivery(), delivery()] : [delivery()];
    },
    dialMs: delayMs,
    closeSeenMs: () => (chance(faults.silentDeath) ? undefined : delayMs()),
  };
}
