/**
 * All messages on the stream between two members: Raft messages, forwarded commands, session
 * reports, status and digests. They are encoded by `codec/peer.ts`, and one frame holds many
 * messages.
 */
import type { ClusterEpoch } from './cluster-epoch.js';
import type { Index, MemberId, Revision, SessionId, Term } from './ids.js';
import type { MembershipRequest, MembershipResponse } from './membership.js';
import type { EntryBatch } from './raft-log.js';
import type { RaftMessage } from './raft-messages.js';

/**
 * A member's Raft progress as a peer remembers it. The member's disk must contain at least this
 * much, or it has lost data.
 */
export interface RememberedProgress {
  /** The last term in which the member voted or acknowledged entries. */
  readonly term: Term;
  /** The highest committed index known to be in the member's log. */
  readonly index: Index;
  /** True if the member has been permanently removed from the cluster. */
  readonly isRemoved?: boolean;
}

/**
 * The handshake message that both sides send first on a peer stream. A mismatch closes the stream.
 */
export interface PeerHello {
  /** The sender's cluster epoch. Undefined during bootstrap, when it has none yet. */
  readonly clusterEpoch: ClusterEpoch | undefined;
  readonly memberId: MemberId;
  readonly name: string;
  readonly protocolVersion: number;
  /**
   * A secret that one process sends in all its hellos to one member, and to no other. It shows that
   * an inbound connection comes from the process that listens at the sender's address. Empty if the
   * sender has none.
   */
  readonly proof: string;
  /** The cluster name that the sender's operator configured. */
  readonly cluster?: string | undefined;
  /**
   * Set in the response to a hello: the dialing member's progress as the responder remembers it.
   */
  readonly remembered?: RememberedProgress | undefined;
}

/**
 * Commands that a member forwards to the leader, in request number order: first … first + count −
 * 1.
 */
export interface Forward {
  readonly type: 'forward';
  readonly boot: number;
  readonly first: number;
  readonly batch: EntryBatch;
}

/**
 * The leader's response to forwarded commands. `next` is the request number that it expects next.
 * If `accepting` is false, the sender must wait and resend.
 */
export interface ForwardReply {
  readonly type: 'forwardReply';
  readonly boot: number;
  readonly next: number;
  readonly accepting: boolean;
}

export interface SessionEpoch {
  readonly session: SessionId;
  readonly epoch: number;
}

/**
 * Sent to the leader on every session tick. Lists the sessions that were touched and those whose
 * client closed its connection; the latter are repeated until resolved.
 */
export interface SessionReport {
  readonly type: 'sessionReport';
  /**
   * The report's sequence number. It increases by one per report and exceeds all numbers from
   * earlier boots.
   */
  readonly number: number;
  readonly touched: readonly SessionEpoch[];
  readonly closed: readonly SessionEpoch[];
}

/**
 * The leader's reply to a session report. It is sent only after a quorum round that began after the
 * report was recorded has completed. Only then may the touches be acknowledged to clients (contract
 * 5).
 */
export interface SessionReportReply {
  readonly type: 'sessionReportReply';
  readonly number: number;
  readonly term: Term;
  /**
   * The commit index when the quorum round began. A member that has not applied this index serves
   * stale data.
   */
  readonly committed: Index;
  /**
   * Sessions that were touched in the report but whose expiry was already proposed. Their touches
   * are not acknowledged.
   */
  readonly refused: readonly SessionId[];
}

/**
 * Size of the message number range per boot. The boot counter advances by one per second, and a
 * member uses far fewer numbers than this in a second.
 */
const NUMBERS_PER_BOOT = 2 ** 22;

/**
 * Returns the number at which a member starts numbering its messages in the given boot. A response
 * meant for an earlier boot may still be in flight and must not match a new request.
 */
export function firstMessageNumber(boot: number): number {
  return boot * NUMBERS_PER_BOOT;
}

/** The properties of a member that stay constant while it runs. */
export interface MemberDescription {
  readonly id: MemberId;
  readonly name: string;
  readonly pid: number;
  /** The software version of the member's build. */
  readonly version: string;
  readonly peerAddress: string;
  /** The address at which clients reach the member, as HOST:PORT. */
  readonly clientAddress: string;
  readonly httpAddress: string;
  readonly peerAuth: PeerAuthMode;
}

/**
 * Whether peers must authenticate on a member's peer port, with a certificate or the join secret.
 * With `accepted`, peers that have a credential present it, and the others are trusted without one.
 * `unknown` means that no status has been received from the member.
 */
export const PEER_AUTH_MODES = ['unknown', 'none', 'accepted', 'required'] as const;
export type PeerAuthMode = (typeof PEER_AUTH_MODES)[number];

/**
 * Returns whether any host that reaches the member's peer port can join the cluster, and thereby
 * gain full access. The mode is a plain string because it may come from a newer build.
 */
export function allowsUnauthenticatedPeers(authMode: string): boolean {
  return authMode !== 'required';
}

/** Gossip for `rollcall members`; about twice a second. */
export interface MemberStatus extends MemberDescription {
  readonly type: 'status';
  /**
   * The member's Raft role. `quarantined` means that its disk was damaged, and it does not vote
   * until it has refetched its state.
   */
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner' | 'quarantined';
  /**
   * Disk health. `stalled` means that a log write has been pending for too long, and the member
   * does not campaign for leadership.
   */
  readonly disk: 'ok' | 'stalled';
  /**
   * True if the member has client connections, and therefore wants to learn of new commits
   * immediately.
   */
  readonly hasClients: boolean;
  readonly term: Term;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  /** The newest cluster version that its build reads and writes. */
  readonly maxSupportedVersion: number;
  /** The services that clients poll at this member, slowest first. */
  readonly slowReaders: readonly PollerDelay[];
  /** The input for the health of services; at most CALL_COUNTS_SHARED_MAX. */
  readonly callCounts: readonly CallCount[];
}

/** The calls to a service that callers reported to one member in this minute and the previous one. */
export interface CallCount {
  /** The service name, including its namespace root. */
  readonly service: string;
  readonly requests: number;
  readonly failures: number;
}

/**
 * The propagation delay of the clients that poll a service through one of a member's protocol
 * adapters.
 */
export interface PollerDelay {
  /** The polled service. An empty name stands for all services that are not listed. */
  readonly service: string;
  /** The time after which the slowest polling client has seen a change, in milliseconds. */
  readonly needsMs: number;
}

/**
 * The digest of the sender's entire state at a digest marker in the log. It is resent until there
 * is a newer one.
 */
export interface DigestReport {
  readonly type: 'digest';
  /**
   * The version of the row encoding and hash. Digests with different formats cannot be compared.
   */
  readonly format: number;
  readonly revision: Revision;
  /** The state digest, as 16 hex digits. */
  readonly digest: string;
}

/** A membership request sent to the leader. The sender chooses `number` to match the response. */
export interface MembershipRequestMessage {
  readonly type: 'membership';
  readonly number: number;
  readonly request: MembershipRequest;
}

export interface MembershipReply {
  readonly type: 'membershipResponse';
  readonly number: number;
  readonly response: MembershipResponse;
}

/**
 * A client request for a specific member, forwarded by the member that the client is connected to.
 */
export interface ForwardedRequest {
  /**
   * The encoded `ForwardToMemberRequest` of the public API. The result is a
   * `ForwardToMemberResponse`.
   */
  readonly request: Uint8Array;
  /** The client's address, as HOST:PORT. */
  readonly client: string;
  /** The client's authenticated identities, in addition to its address. */
  readonly identities: readonly string[];
  readonly namespace: string;
}

export interface RaftEnvelope {
  readonly type: 'raft';
  readonly message: RaftMessage;
}

export type PeerMessage =
  | RaftEnvelope
  | Forward
  | ForwardReply
  | SessionReport
  | SessionReportReply
  | MemberStatus
  | DigestReport
  | MembershipRequestMessage
  | MembershipReply;
