/**
 * All messages on the stream between two members: Raft messages, forwarded commands, session
 * reports, status and digests. They are encoded by `codec/peer-messages.ts`, and one frame holds many
 * messages.
 */
import type { CallTimesRow } from '../lib/latency-histogram.js';
import type { ClusterEpoch } from './cluster-epoch.js';
import type { CheckStatus } from './health-check.js';
import type { Index, MemberId, Revision, SessionId, Term } from './id-types.js';
import type { MembershipRequest, MembershipResponse } from './membership.js';
import type { EntryBatch } from './raft-log.js';
import type { RaftMessage } from './raft-messages.js';
import type { SharedLags } from './reader-lag.js';
import type { PenaltyState } from './shared-penalty.js';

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

/** The versions of the peer protocol that a member speaks. Both bounds are inclusive. */
export interface PeerProtocolRange {
  readonly minProtocolVersion: number;
  readonly maxProtocolVersion: number;
}

/**
 * The handshake message that both sides send first on a peer stream. A mismatch closes the stream.
 */
export interface PeerHello extends PeerProtocolRange {
  /** The sender's cluster epoch. Undefined during bootstrap, when it has none yet. */
  readonly clusterEpoch: ClusterEpoch | undefined;
  readonly memberId: MemberId;
  readonly name: string;
  /**
   * A secret that this process uses only in its handshakes with one particular member. It lets that
   * member verify that an inbound connection comes from the process that listens at the sender's
   * address. Empty if the sender has none.
   */
  readonly proof: string;
  /** The cluster name that the sender's operator configured. */
  readonly cluster?: string | undefined;
  /**
   * Set only in a handshake response: the dialing member's Raft progress as the responder last saw
   * it, so that the dialing member can detect lost data.
   */
  readonly remembered?: RememberedProgress | undefined;
}

/** A reading of one member's monotonic clock. Readings from different boots are not comparable. */
export interface MemberTime {
  readonly boot: number;
  readonly ms: number;
}

/**
 * A batch of client commands that a member forwards to the leader. They have consecutive request
 * numbers, starting at `first`. An empty batch is a probe, which asks for a reply if earlier commands
 * are missing.
 */
export interface Forward {
  readonly type: 'forward';
  readonly boot: number;
  readonly first: number;
  readonly batch: EntryBatch;
  /** A lower bound of the leader's clock when the message was sent. */
  readonly sentAt: MemberTime;
  /** For each command, how long after `sentAt` the leader may append it. 0 cancels it. */
  readonly timeoutsMs: readonly number[];
  /** For each command, whether it uses its session sequence number even if it is cancelled. */
  readonly usesSeq: readonly boolean[];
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
 * Periodic report from a member to the leader. It lists the sessions that sent a heartbeat
 * (`touched`), and those whose client closed its connection (`closed`). Closed sessions are
 * repeated until the leader has handled them.
 */
export interface SessionReport {
  readonly type: 'sessionReport';
  /**
   * The report's sequence number. It increases by one per report and exceeds all numbers used
   * before the member last restarted.
   */
  readonly number: number;
  readonly touched: readonly SessionEpoch[];
  readonly closed: readonly SessionEpoch[];
}

/**
 * The leader's reply to a session report. The leader sends it only after a quorum has confirmed its
 * leadership since it recorded the report. Only then may the member acknowledge the reported
 * heartbeats to its clients (guarantees, section 5).
 */
export interface SessionReportReply {
  readonly type: 'sessionReportReply';
  readonly number: number;
  readonly term: Term;
  /**
   * The leader's commit index when it began confirming its leadership for this reply. A member that
   * has not applied this index serves stale data.
   */
  readonly committed: Index;
  /**
   * Sessions that sent a heartbeat in the report but whose expiry was already proposed. Their
   * heartbeats are not acknowledged.
   */
  readonly refused: readonly SessionId[];
}

/** A result of a managed health check that is expected to equal the stored one. */
export interface CheckHeartbeat {
  /** The instance's path, including its namespace root. */
  readonly path: string;
  readonly checkId: string;
  readonly status: CheckStatus;
  readonly timedOut: boolean;
}

/** A batch of check heartbeats that a member sends to the leader, which restarts their TTLs. */
export interface CheckHeartbeats {
  readonly type: 'checkHeartbeats';
  /** Identifies the batch. It exceeds all numbers used before the member last restarted. */
  readonly number: number;
  readonly heartbeats: readonly CheckHeartbeat[];
}

/** The leader's reply to check heartbeats. It is sent when a `SessionReportReply` would be. */
export interface CheckHeartbeatsReply {
  readonly type: 'checkHeartbeatsReply';
  readonly number: number;
  /** The positions in the batch of the heartbeats that restarted no TTL. */
  readonly refused: readonly number[];
}

/**
 * Number of message numbers reserved for each value of a member's boot counter, so that numbers
 * never repeat across restarts. The counter advances by one per second, and a member uses far fewer
 * numbers than this in a second.
 */
const NUMBERS_PER_BOOT = 2 ** 22;
/** Message numbers wrap around after this many boot numbers (34 years), to stay safe integers. */
const BOOTS_PER_CYCLE = 2 ** 30;

/**
 * Returns the number at which a member starts numbering its messages in the given boot. A response
 * meant for an earlier boot may still be in flight and must not match a new request.
 */
export function firstMessageNumber(boot: number): number {
  return (boot % BOOTS_PER_CYCLE) * NUMBERS_PER_BOOT;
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

/** The state of a member's log disk. */
export interface DiskStatus {
  /** `stalled` means that the disk hangs, or is much slower than those of a quorum. */
  readonly disk: 'ok' | 'stalled';
  /** How long the disk has had writes in flight without completing one. */
  readonly diskWaitMs: number;
  /** The duration of the last write, or the age of the oldest one in flight if that is more. */
  readonly diskLatencyMs: number;
}

/**
 * Status that each member sends to its peers about twice a second. `rollcall members` displays it.
 */
export interface MemberStatus extends MemberDescription, DiskStatus, SharedLags {
  readonly type: 'status';
  /** The member's clock, in which its peers express the deadlines of their requests to it. */
  readonly time: MemberTime;
  /** The member's wall clock in Unix milliseconds, against which a leader checks its own. */
  readonly wallMs: number;
  /**
   * The member's Raft role. `quarantined` means that its disk was damaged, and it does not vote
   * until it has refetched its state. `fenced` is the last status of a member that found a fork.
   */
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner' | 'quarantined' | 'fenced';
  /**
   * True if the member has client connections, and therefore wants to learn of new commits
   * immediately.
   */
  readonly hasClients: boolean;
  /** Number of session streams, which the members balance among each other. */
  readonly sessionStreams: number;
  /** The largest storage quota that fits the member's memory, or 0 if it is unknown. */
  readonly storageCapacityBytes: number;
  /** True if the member's event loop has almost no idle time. */
  readonly isSaturated: boolean;
  /** True if clients may be waiting for the member. The leader then postpones expiry. */
  readonly isOverloaded: boolean;
  /** True if a leader with a quorum has recently confirmed the member. */
  readonly hasQuorum: boolean;
  readonly term: Term;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  /** The newest cluster version that the member's build can read and write. */
  readonly maxSupportedVersion: number;
  /** Reserved: peer protocol version 9 has this list, which members send empty and never read. */
  readonly slowReaders: readonly PollerDelay[];
  /**
   * Recent request and failure counts per service, from which members compute service health. At
   * most CALL_COUNTS_SHARED_MAX entries.
   */
  readonly callCounts: readonly CallCount[];
}

/** The calls to a service that callers reported to one member in this minute and the previous one. */
export interface CallCount {
  /** The service name, including its namespace root. */
  readonly service: string;
  readonly requests: number;
  readonly failures: number;
}

/** An item of the reserved list `slowReaders`. */
export interface PollerDelay {
  readonly service: string;
  readonly needsMs: number;
}

/**
 * A hash of the sender's entire state at an agreed log revision, which members compare to detect
 * divergence. It is resent until there is a newer one.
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
  /** The time on the leader's clock from which it must reject the request. */
  readonly deadline: MemberTime;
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
  | MembershipReply
  | CheckHeartbeats
  | CheckHeartbeatsReply
  | SplitReportsRequest
  | SplitReportsReply
  | OverdueCall
  | PenaltyUpdate;

/** A caller's report of an overdue call, on its way to the member of the instance's session. */
export interface OverdueCall {
  readonly type: 'overdueCall';
  /** The namespace-qualified name. */
  readonly service: string;
  readonly id: string;
}

/** The member of an instance's session raises, renews or ends its shared penalty. */
export interface PenaltyUpdate extends Omit<OverdueCall, 'type'> {
  readonly type: 'penalty';
  readonly state: PenaltyState;
}

/** The leader requests the call results that a member has for the split of a service. */
export interface SplitReportsRequest {
  readonly type: 'splitReports';
  /** The namespace-qualified name. */
  readonly service: string;
  readonly term: Term;
  /** By the leader's monotonic clock. */
  readonly requestedAtMs: number;
}

export interface SplitReportsReply extends Omit<SplitReportsRequest, 'type'> {
  readonly type: 'splitReportsReply';
  /** The sender's boot number. A member loses its call results when it restarts. */
  readonly boot: number;
  /** The stage of the split to which the reports belong. */
  readonly split: string;
  readonly reports: readonly SplitReportRow[];
}

export interface SplitReportRow {
  readonly identityHash: number;
  readonly old: CallTimesRow;
  readonly new: CallTimesRow;
}
