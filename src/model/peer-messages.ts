/**
 * Everything that travels on the stream between two members: Raft's own messages, forwarded commands,
 * session reports, status and digests. Encoded by `codec/peer.ts`; a frame holds many messages.
 */
import type { History } from './cluster-epoch.js';
import type { Index, MemberId, Revision, SessionId, Term } from './ids.js';
import type { MembershipAnswer, MembershipRequest } from './membership.js';
import type { EntryBatch } from './raft-log.js';
import type { RaftMessage } from './raft-messages.js';

/** What a member's disk must hold, as another remembers it. */
export interface Remembered {
  /** The last one in which it voted or acknowledged entries. */
  readonly term: Term;
  /** Committed, and in its log. */
  readonly index: Index;
  /** It is no member any more, and will never be one again. */
  readonly isRemoved?: boolean;
}

/** First on every stream, both ways; a mismatch ends the stream. */
export interface PeerHello {
  /** Unset while the sender has none: the founding meeting. */
  readonly history: History | undefined;
  readonly memberId: MemberId;
  readonly name: string;
  readonly protocolVersion: number;
  /**
   * The same in all hellos of one process to one member, and told to no other: who comes with it is the process
   * that answers at that member's address. Empty: it has none.
   */
  readonly proof: string;
  /** The name that its operator gave the cluster. */
  readonly cluster?: string | undefined;
  /** Of the member that dialed, in the answer to it. */
  readonly remembered?: Remembered | undefined;
}

/** Commands that `from` received, in its request-number order: numbers first … first + count − 1. */
export interface Forward {
  readonly type: 'forward';
  readonly boot: number;
  readonly first: number;
  readonly batch: EntryBatch;
}

/** The leader's answer: `next` is the number it wants to see next; `accepting` false asks to wait and send again. */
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

/** Every session tick: who was heard from, and whose connection the peer closed (repeated until resolved). */
export interface SessionReport {
  readonly type: 'sessionReport';
  /** Rises by one with each report, and is above those of earlier boots. */
  readonly number: number;
  readonly touched: readonly SessionEpoch[];
  readonly closed: readonly SessionEpoch[];
}

/**
 * Sent once a quorum round begun after the report was recorded has completed: only then may touches
 * be acknowledged to clients (contract 5).
 */
export interface SessionReportReply {
  readonly type: 'sessionReportReply';
  readonly number: number;
  readonly term: Term;
  /** When that round began: a member that has not applied so far shows what is old. */
  readonly committed: Index;
  /** Touched in that report, but their expiry was already proposed: these are not acknowledged. */
  readonly refused: readonly SessionId[];
}

/** Boots rise by one a second; the numbers that a member gives to its messages by far fewer. */
const NUMBERS_PER_BOOT = 2 ** 22;

/**
 * What a member counts its numbered messages from in one life: an answer to an earlier life may still be on its way, and must
 * not be taken for one to this.
 */
export function numbersFrom(boot: number): number {
  return boot * NUMBERS_PER_BOOT;
}

/** What does not change while a member runs. */
export interface MemberDescription {
  readonly id: MemberId;
  readonly name: string;
  readonly pid: number;
  /** Of its build. */
  readonly version: string;
  readonly peerAddress: string;
  /** Where clients reach it: HOST:PORT. */
  readonly clientAddress: string;
  readonly httpAddress: string;
  readonly peerAuth: PeerProof;
}

/**
 * Whether who comes to a member's peer port must prove to be a member, by a certificate or the join secret. `accepted`: who
 * has a proof shows it, and others are taken at their word. `unknown`: it has not been heard.
 */
export const PEER_PROOFS = ['unknown', 'none', 'accepted', 'required'] as const;
export type PeerProof = (typeof PEER_PROOFS)[number];

/** Whoever reaches the peer port of such a member may join, and a member may do everything. `proof`: as a build says it that may be newer. */
export function isOpenToStrangers(proof: string): boolean {
  return proof !== 'required';
}

/** Gossip for `rollcall members`; about twice a second. */
export interface MemberStatus extends MemberDescription {
  readonly type: 'status';
  /** `quarantined`: its disk was damaged; no votes until its state is refetched. */
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner' | 'quarantined';
  /** `stalled`: a write to its log has been under way too long; it does not stand for the lead. */
  readonly disk: 'ok' | 'stalled';
  /** Connections that may ask or be told: it wants to know at once what is committed. */
  readonly hasClients: boolean;
  readonly term: Term;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  /** The newest cluster version that its build reads and writes. */
  readonly maxSupportedVersion: number;
  /** The slowest first. */
  readonly slowReaders: readonly SlowReader[];
  /** The input for the health of services; at most CALL_COUNTS_SHARED_MAX. */
  readonly callCounts: readonly CallCount[];
}

/** The calls to a service that callers reported to one member in this minute and the previous one. */
export interface CallCount {
  /** The full name. */
  readonly service: string;
  readonly requests: number;
  readonly failures: number;
}

/** Who asks for a service again and again, at a door of that member. */
export interface SlowReader {
  /** Empty: stands for every service that is not named. */
  readonly service: string;
  /** After so long he has heard of a change. */
  readonly needsMs: number;
}

/** What the sender's whole state comes to at a mark in the log. Said again until there is a newer one. */
export interface DigestReport {
  readonly type: 'digest';
  /** How rows are written and hashed: digests of different formats say nothing about each other. */
  readonly format: number;
  readonly revision: Revision;
  /** 16 hex digits. */
  readonly digest: string;
}

/** To the leader; `number` is the asker's, for the answer. */
export interface MembershipQuestion {
  readonly type: 'membership';
  readonly number: number;
  readonly request: MembershipRequest;
}

export interface MembershipReply {
  readonly type: 'membershipAnswer';
  readonly number: number;
  readonly answer: MembershipAnswer;
}

/** A client's question about one member, from another that the client reaches. */
export interface PassedQuestion {
  /** As the public API has it: an `ForwardToMemberRequest`, whose answer is an `ForwardToMemberResponse`. */
  readonly request: Uint8Array;
  /** HOST:PORT of the client. */
  readonly client: string;
  /** What else it has proven to be. */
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
  | MembershipQuestion
  | MembershipReply;
