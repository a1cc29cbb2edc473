/**
 * The interface between a member and its peers. Sending never blocks, and messages may be lost
 * (link down, queue full). On an established link, appends and forwarded writes stay in order,
 * while all other messages may overtake them. Implemented by `socket-transport.ts`,
 * and by `testing/memory-network.ts` for the simulator.
 */
import { ByteWriter } from '../../common/codec/byte-buffer.js';
import { encodePeerMessage, estimateBytes } from '../../common/codec/peer-messages.js';
import {
  type ClusterEpoch,
  formatEpochToken,
  isLaterEpoch,
  isSameEpoch,
} from '../../common/model/cluster-epoch.js';
import type { Index, MemberId, Term } from '../../common/model/id-types.js';
import type { MembershipRequest, MembershipResponse } from '../../common/model/membership.js';
import type {
  ForwardedRequest,
  PeerHello,
  PeerMessage,
  PeerProtocolRange,
  RememberedProgress,
} from '../../common/model/peer-messages.js';
import type { ConfiguredMember } from '../../common/model/raft-log.js';
import { PEER_CHUNK_BYTES, PEER_URGENT_REPORT_BYTES_MAX } from './limits.js';
import type { Introduction } from './peer-auth.js';

export interface Transport {
  /** The address that the transport is actually bound to, as HOST:PORT. */
  readonly address: string;
  /** Starts dialing peers and delivering messages. Must be called exactly once. */
  start(handler: TransportHandler): void;
  /**
   * Sets the list of other members. New peers are dialed, removed peers are dropped, and moved
   * peers are redialed.
   */
  setPeers(peers: readonly ConfiguredMember[]): void;
  /**
   * Closes a member's inbound connection. When that member reconnects, the handshake tells it what
   * is recorded about it here, such as that it was removed from the cluster.
   */
  disconnectMember(member: MemberId): void;
  /** Returns whether the link that this member has dialed to the peer is established. */
  isConnected?(peer: MemberId): boolean;
  /**
   * Sends messages to a peer. Never blocks or throws; messages that cannot be sent soon are
   * dropped.
   */
  send(to: MemberId, messages: readonly PeerMessage[]): void;
  /**
   * Streams the rows of the checkpoint at (index, term) over a dedicated connection. Throws
   * RollcallError if the transfer fails; call again with the last row's key to resume.
   */
  fetchCheckpoint(from: MemberId, request: CheckpointRequest): AsyncIterable<CheckpointChunk>;
  /**
   * Forwards a request to a member over a dedicated connection and returns its response. Rejects
   * with UNAVAILABLE on timeout.
   */
  forwardRequest(
    member: MemberId,
    request: ForwardedRequest,
    timeoutMs: number,
  ): Promise<Uint8Array>;
  /** Closes the transport within one second. No messages are delivered afterwards. */
  close(): Promise<void>;
}

export interface TransportHandler {
  /**
   * Delivers messages from a peer. Entry bytes may be views of a receive buffer, which is never
   * modified afterwards.
   */
  receive(from: MemberId, messages: readonly PeerMessage[]): void;
  /**
   * Called every 100 ms while the bytes of a peer's message arrive slowly. The peer is alive, but
   * its heartbeats and statuses wait behind that message.
   */
  onReceiving?(from: MemberId): void;
  /**
   * Called when a link to the peer is established. Messages sent before this may have been lost.
   */
  connected(peer: MemberId): void;
  /**
   * Called when the peer closed an established link and a new connection was refused or got no
   * response for 50 ms. Never called for a local close, and at most once per connection loss.
   */
  peerDown(peer: MemberId): void;
  /**
   * Called when a dialed peer is in a later epoch of this cluster, which means that the local
   * cluster epoch has ended.
   */
  onSuperseded(laterEpoch: ClusterEpoch): void;
  /**
   * Returns true if this member has never written a log entry and is waiting to join. If not
   * implemented, the member is assumed to have data.
   */
  hasNoData?(): boolean;
  /**
   * Returns the term, log index and removal status that this member has recorded for a connecting
   * peer, so that the peer can detect that it restarted from an old copy of its disk.
   */
  getPeerRecord(peer: MemberId): RememberedProgress | undefined;
  /**
   * Called with the term, log index and removal status that a peer has recorded for this member, as
   * reported in its handshake.
   */
  onPeerRecord(record: RememberedProgress): void;
  /** Called when a member responds at an address where it was not expected. Optional. */
  onMemberFound?(member: MemberId, address: string): void;
  /** Handles a join request that a new member sent to this member. */
  changeMembers(
    request: MembershipRequest,
    timeoutMs: number,
    respond: (response: MembershipResponse) => void,
  ): void;
  /** Handles a client request about this member that another member forwarded. */
  handleForwarded(request: ForwardedRequest): Promise<Uint8Array>;
  /**
   * Produces the chunks of a checkpoint. The transfer fails if the iterable throws or ends before a
   * chunk marked `done`.
   */
  serveCheckpoint(request: CheckpointRequest): AsyncIterable<CheckpointChunk>;
}

export interface CheckpointRequest {
  readonly index: Index;
  readonly term: Term;
  /** If set, only rows after this key are sent. Used to resume an interrupted transfer. */
  readonly afterKey: Uint8Array | undefined;
}

export interface CheckpointChunk {
  /** Checkpoint metadata, present only in the first chunk of a transfer. */
  readonly meta?: Uint8Array;
  readonly rows: Uint8Array;
  /**
   * True if `rows` continues in the next chunk. A transport may fragment large chunks, so that the
   * receiver sees progress on a slow link.
   */
  readonly partial?: boolean;
  /** True for the last chunk of the transfer. */
  readonly done: boolean;
}

/** How long a probe connection may go without a response before the peer is considered down. */
export const PROBE_SILENCE_MS = 50;

export interface Traffic {
  readonly sent: number;
  readonly received: number;
}

export interface PeerTraffic extends Traffic {
  readonly id: MemberId;
  /** True if a link to the peer is currently established. */
  readonly isConnected: boolean;
}

export const NO_TRAFFIC: Traffic = { sent: 0, received: 0 };

/** Adds two byte counts. Used to total a peer's traffic over all connections since startup. */
export function addTraffic(a: Traffic, b: Traffic | undefined): Traffic {
  if (b === undefined) return a;
  return { sent: a.sent + b.sent, received: a.received + b.received };
}

/**
 * Returns an error if two members have no peer protocol version in common. Otherwise both use the
 * highest common one, which each derives from the two ranges before it sends a message.
 */
export function validateProtocolRange(
  remote: PeerProtocolRange,
  local: PeerProtocolRange,
): string | undefined {
  const version = Math.min(remote.maxProtocolVersion, local.maxProtocolVersion);
  if (version >= remote.minProtocolVersion && version >= local.minProtocolVersion) return undefined;
  const [remoteText, localText] = [remote, local].map(
    (range) => `${range.minProtocolVersion} to ${range.maxProtocolVersion}`,
  );
  return `no common peer protocol version: remote ${remoteText}, local ${localText}; upgrade the older member one release at a time`;
}

/**
 * Validates a peer's hello against the local one. Returns an error if the two members must not
 * communicate, otherwise undefined. `peer` is the ID that was dialed; omit it for inbound links.
 */
export function validateHello(
  hello: PeerHello,
  localHello: PeerHello,
  peer?: MemberId,
): string | undefined {
  const versionError = validateProtocolRange(hello, localHello);
  if (versionError !== undefined) return versionError;
  if (haveDifferentClusterNames(hello, localHello))
    return `cluster name mismatch: remote ${hello.cluster}, local ${localHello.cluster}`;
  const isEpochMissing = hello.clusterEpoch === undefined || localHello.clusterEpoch === undefined;
  if (isEpochMissing || !isSameEpoch(hello.clusterEpoch, localHello.clusterEpoch)) {
    const [remoteEpoch, localEpoch] = [hello, localHello].map(
      ({ clusterEpoch }) => clusterEpoch && formatEpochToken(clusterEpoch),
    );
    return `cluster ID or epoch mismatch: remote ${remoteEpoch ?? '(none)'}, local ${localEpoch ?? '(none)'}`;
  }
  if (hello.memberId === localHello.memberId)
    return 'the peer has the same member ID as this member';
  if (peer !== undefined && hello.memberId !== peer) {
    return `expected member ${peer}, but reached ${hello.memberId} (${hello.name})`;
  }
  return undefined;
}

/**
 * Returns an error if a peer's claimed identity differs from its authenticated one. A certificate
 * contains a name but no ID, so the ID must also belong to that name: `registeredName` is the name
 * of the member with that ID, if known.
 */
export function validateClaimedIdentity(
  claimedIdentity: { readonly memberId: string; readonly name: string },
  authenticatedIdentity: Introduction | undefined,
  registeredName?: string,
): string | undefined {
  if (authenticatedIdentity === undefined) return undefined;
  const { name, memberId } = authenticatedIdentity;
  if (claimedIdentity.memberId !== memberId || claimedIdentity.name !== name)
    return `${name} (${memberId}) claims to be ${claimedIdentity.name} (${claimedIdentity.memberId})`;
  if (registeredName === undefined || registeredName === name) return undefined;
  return `${name} uses the member ID of ${registeredName}`;
}

/** Returns whether the cluster names differ. A hello without a cluster name matches any name. */
function haveDifferentClusterNames({ cluster }: PeerHello, otherHello: PeerHello): boolean {
  return (
    cluster !== undefined && otherHello.cluster !== undefined && cluster !== otherHello.cluster
  );
}

/**
 * Returns whether the member that sent `hello` is in an earlier epoch of the same cluster than the
 * sender of `otherHello`, as after a restore. The cluster names must match, because a restored copy
 * may be tested under another name.
 */
export function isOutdated(hello: PeerHello, otherHello: PeerHello): boolean {
  if (hello.clusterEpoch === undefined || otherHello.clusterEpoch === undefined) return false;
  return (
    !haveDifferentClusterNames(hello, otherHello) &&
    isLaterEpoch(otherHello.clusterEpoch, hello.clusterEpoch)
  );
}

/** Drops Raft messages whose sender is not `from` or whose recipient is not `to`. */
export function filterAddressedMessages(
  messages: readonly PeerMessage[],
  from: MemberId,
  to: MemberId,
): readonly PeerMessage[] {
  const isAddressed = (message: PeerMessage) =>
    message.type !== 'raft' || (message.message.from === from && message.message.to === to);
  return messages.every(isAddressed) ? messages : messages.filter(isAddressed);
}

type SendPriority = 'urgent' | 'bulk';

export interface Payload {
  readonly priority: SendPriority;
  readonly bytes: Uint8Array;
}

/**
 * Raft message types that must stay in order: a commit must not overtake the entries that it
 * covers.
 */
const ORDERED_RAFT_TYPES: ReadonlySet<string> = new Set(['append', 'commit']);

/**
 * Returns 'bulk' for messages that must stay in order or are large enough to delay others, and
 * 'urgent' for the rest.
 */
function getSendPriority(message: PeerMessage): SendPriority {
  switch (message.type) {
    case 'raft':
      return ORDERED_RAFT_TYPES.has(message.message.type) ? 'bulk' : 'urgent';
    case 'forward':
      return 'bulk';
    case 'sessionReport':
    case 'checkHeartbeats':
    case 'status':
      return estimateBytes(message) > PEER_URGENT_REPORT_BYTES_MAX ? 'bulk' : 'urgent';
    default:
      return 'urgent';
  }
}

const SLAB_BYTES = 16 * 1024;
/**
 * Consecutive payloads share a buffer, which is never reused. Allocating one costs more than encoding
 * a heartbeat.
 */
let slab = new ByteWriter(SLAB_BYTES);

/**
 * Encodes messages for sending. Consecutive messages of the same priority are batched into one
 * payload until it reaches PEER_CHUNK_BYTES.
 */
export function encodePayloads(messages: readonly PeerMessage[]): Payload[] {
  const payloads: Payload[] = [];
  for (let i = 0; i < messages.length;) {
    const priority = getSendPriority(messages[i]!);
    const bytes = estimateBytes(messages[i]!);
    if (slab.length + bytes > SLAB_BYTES) slab = new ByteWriter(Math.max(SLAB_BYTES, bytes));
    const start = slab.length;
    do encodePeerMessage(messages[i++]!, slab);
    while (
      i < messages.length &&
      getSendPriority(messages[i]!) === priority &&
      slab.length - start < PEER_CHUNK_BYTES
    );
    payloads.push({ priority, bytes: slab.finish(start) });
  }
  return payloads;
}
