/**
 * The port between a member and its peers. Messages may be lost (link down, queue full) and never block the
 * sender; on one established link, appends and forwards keep their order while votes, heartbeats and answers
 * may overtake them. Implementations: `socket-transport.ts`, and `memory-network.ts` for the simulator.
 */
import { ByteWriter } from '../codec/byte-buffer.js';
import { encodePeerMessage, estimateBytes } from '../codec/peer.js';
import {
  type History,
  historyToken,
  isLaterHistory,
  isSameHistory,
} from '../model/cluster-epoch.js';
import type { Index, MemberId, Term } from '../model/ids.js';
import { PEER_CHUNK_BYTES } from '../model/limits.js';
import type { MembershipAnswer, MembershipRequest } from '../model/membership.js';
import type { PassedQuestion, PeerHello, PeerMessage, Remembered } from '../model/peer-messages.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import type { Introduction } from './peer-auth.js';

export interface Transport {
  /** HOST:PORT that it really listens on. */
  readonly address: string;
  /** Begins dialing; messages flow from here on. Called once. */
  start(handler: TransportHandler): void;
  /** All members but this one: new ones are dialed, gone ones dropped, moved ones dialed again. */
  setPeers(peers: readonly ConfiguredMember[]): void;
  /** Ends the link that this member dialed: when it dials again, it hears what is remembered of it. */
  dismiss(member: MemberId): void;
  /** Never blocks, never throws; what cannot be sent now or soon is dropped. */
  send(to: MemberId, messages: readonly PeerMessage[]): void;
  /**
   * The rows of the checkpoint at (index, term), on a connection of its own. Throws RollcallError when the
   * transfer breaks; a new call with the last row's key goes on from there.
   */
  fetchCheckpoint(from: MemberId, request: CheckpointRequest): AsyncIterable<CheckpointChunk>;
  /** Answers what that member says, on a connection of its own. Rejects with UNAVAILABLE when it says nothing in time. */
  ask(member: MemberId, question: PassedQuestion, timeoutMs: number): Promise<Uint8Array>;
  /** Ends within a second. Nothing is received afterwards. */
  close(): Promise<void>;
}

export interface TransportHandler {
  /** Entry bytes inside may be views on a received buffer, which nobody else writes to. */
  receive(from: MemberId, messages: readonly PeerMessage[]): void;
  /** What is sent from now on can arrive; what was sent before may be lost. */
  connected(peer: MemberId): void;
  /**
   * An established link was closed by the other side, and a new connection was refused or stayed silent for
   * 50 ms. Never for a close of our own. At most once per loss.
   */
  peerDown(peer: MemberId): void;
  /** A member that was dialed serves a later history of this cluster: the one that is served here has ended. */
  superseded(by: History): void;
  /** No entry was ever written here: it waits to join. Unset: it may hold some. */
  holdsNothing?(): boolean;
  /** For a peer that dials, which may have come back with an old copy of its disk. */
  recall(peer: MemberId): Remembered | undefined;
  /** A member that was dialed remembers this of the member here. */
  reminded(of: Remembered): void;
  /** Another member was looked for at that address, and this one answers there. Unset: nobody wants to know. */
  found?(member: MemberId, address: string): void;
  /** A newcomer asks to join, through this member. */
  changeMembers(
    request: MembershipRequest,
    timeoutMs: number,
    answer: (answer: MembershipAnswer) => void,
  ): void;
  /** A client's question about the member here. */
  asked(question: PassedQuestion): Promise<Uint8Array>;
  /** Failing, or ending without a chunk that is `done`, breaks the transfer. */
  serveCheckpoint(request: CheckpointRequest): AsyncIterable<CheckpointChunk>;
}

export interface CheckpointRequest {
  readonly index: Index;
  readonly term: Term;
  /** Rows after this key only: an interrupted transfer goes on. */
  readonly afterKey: Uint8Array | undefined;
}

export interface CheckpointChunk {
  /** In the first chunk of a transfer only. */
  readonly meta?: Uint8Array;
  readonly rows: Uint8Array;
  /** The last chunk. */
  readonly done: boolean;
}

/** How long a new connection may stay silent before the peer counts as down. */
export const PROBE_SILENCE_MS = 50;

export interface Traffic {
  readonly sent: number;
  readonly received: number;
}

export interface PeerTraffic extends Traffic {
  readonly id: MemberId;
  /** What is sent to it now can arrive. */
  readonly isConnected: boolean;
}

export const NO_TRAFFIC: Traffic = { sent: 0, received: 0 };

/** Bytes that passed between this member and its peers, over all streams since the start. */
export function addTraffic(a: Traffic, b: Traffic | undefined): Traffic {
  if (b === undefined) return a;
  return { sent: a.sent + b.sent, received: a.received + b.received };
}

/**
 * Why two members may not talk, or undefined when they may: what they say of themselves before anything else is believed.
 * `peer`: who was dialed; left out when the other side dialed.
 */
export function helloProblem(
  hello: PeerHello,
  own: PeerHello,
  peer?: MemberId,
): string | undefined {
  if (hello.protocolVersion !== own.protocolVersion) {
    return `peer protocol ${hello.protocolVersion}, here ${own.protocolVersion}`;
  }
  if (areNamedApart(hello, own))
    return `member of a cluster called ${hello.cluster}, here ${own.cluster}`;
  const isMixed = hello.history === undefined || own.history === undefined;
  if (isMixed || !isSameHistory(hello.history, own.history)) {
    const [there, here] = [hello, own].map(({ history }) => history && historyToken(history));
    return `member of cluster ${there ?? '(none)'}, here ${here ?? '(none)'}`;
  }
  if (hello.memberId === own.memberId) return 'a member met its own id';
  if (peer !== undefined && hello.memberId !== peer) {
    return `member ${hello.memberId} (${hello.name}) answers where ${peer} was expected`;
  }
  return undefined;
}

/**
 * Why what somebody says of itself is not so, where it has proven who it is. A certificate holds a name and no id, so
 * the id must be that of the name: `known` is what the member with it is called, where that is known.
 */
export function otherProblem(
  said: { readonly memberId: string; readonly name: string },
  proven: Introduction | undefined,
  known?: string,
): string | undefined {
  if (proven === undefined) return undefined;
  const { name, memberId } = proven;
  if (said.memberId !== memberId || said.name !== name)
    return `${name} (${memberId}) speaks as ${said.name} (${said.memberId})`;
  if (known === undefined || known === name) return undefined;
  return `${name} speaks with the id of ${known}`;
}

/** Where one does not say what its cluster is called, nothing tells them apart. */
function areNamedApart({ cluster }: PeerHello, other: PeerHello): boolean {
  return cluster !== undefined && other.cluster !== undefined && cluster !== other.cluster;
}

/** It serves a history of a cluster that went on as the other's: under its name, for a copy may be tried out under another. */
export function isOutdated(hello: PeerHello, other: PeerHello): boolean {
  if (hello.history === undefined || other.history === undefined) return false;
  return !areNamedApart(hello, other) && isLaterHistory(other.history, hello.history);
}

/** Raft messages that do not come from that peer for this member are not delivered. */
export function keepAddressed(
  messages: readonly PeerMessage[],
  from: MemberId,
  to: MemberId,
): readonly PeerMessage[] {
  const isAddressed = (m: PeerMessage) =>
    m.type !== 'raft' || (m.message.from === from && m.message.to === to);
  return messages.every(isAddressed) ? messages : messages.filter(isAddressed);
}

type Lane = 'urgent' | 'bulk';

export interface Payload {
  readonly lane: Lane;
  readonly bytes: Uint8Array;
}

/** A commit must not overtake the entries that it speaks of. */
const ORDERED: ReadonlySet<string> = new Set(['append', 'commit']);

/** Whether the order of these among each other matters, or their size would delay others. */
function laneOf(message: PeerMessage): Lane {
  switch (message.type) {
    case 'raft':
      return ORDERED.has(message.message.type) ? 'bulk' : 'urgent';
    case 'forward':
    case 'sessionReport':
    case 'status':
      return 'bulk';
    default:
      return 'urgent';
  }
}

/** Neighbours of one lane share a payload until it is long enough to stand alone. */
export function encodePayloads(messages: readonly PeerMessage[]): Payload[] {
  const payloads: Payload[] = [];
  let writer: ByteWriter | undefined;
  let lane: Lane = 'urgent';
  for (const message of messages) {
    if (writer !== undefined && (laneOf(message) !== lane || writer.length >= PEER_CHUNK_BYTES)) {
      payloads.push({ lane, bytes: writer.finish() });
      writer = undefined;
    }
    lane = laneOf(message);
    writer ??= new ByteWriter(estimateBytes(message));
    encodePeerMessage(message, writer);
  }
  if (writer !== undefined) payloads.push({ lane, bytes: writer.finish() });
  return payloads;
}
