/**
 * The one interface that doors call. A door attaches a connection, submits requests in batches and
 * gets everything back (answers, failures, events, touch answers) through one ordered sink: there is
 * no promise per operation. Behind it live the order of each connection (pipelined reads and writes,
 * event before newer read), forwarding to the leader, sessions and watches, once for all doors.
 */

import type { AccessMode, ExpiringToken, IssuerRule, TokenRule, Verb } from '../model/access.js';
import type { CallsPage, CallsQuestion, ServiceReport } from '../model/call-stats.js';
import type { History } from '../model/cluster-epoch.js';
import type { Timeline } from '../model/cluster-events.js';
import type { CommandKind } from '../model/command.js';
import type { ErrorCode, FailureOutcome } from '../model/errors.js';
import type { EventBatch } from '../model/event.js';
import type { Revision, SessionId } from '../model/ids.js';
import type { MembershipAnswer, MembershipRequest } from '../model/membership.js';
import type { TreeNode } from '../model/node.js';
import type { Outcome } from '../model/outcome.js';
import type { MemberStatus, PassedQuestion } from '../model/peer-messages.js';
import type { CallersPage } from '../model/subscribers.js';
import type { TreeFigures } from '../state/view.js';
import type { Connections } from './connection-limiter.js';
import type { Answer, Query } from './query.js';

export interface Service {
  /** How many clients may be connected, through all doors together. */
  readonly connections: Connections;
  /** About single members, which another one is to answer. */
  readonly questions: Questions;
  readonly readers: Readers;
  /** For what doors answer by themselves. */
  readonly access: Access;
  /** A connection arrives. Everything for it goes to `sink` until `close`. */
  attach(options: AttachOptions, sink: Sink): Attachment;
  /** What may be written into log and state now (`model/cluster-version.ts`); it never falls. */
  readonly clusterVersion: number;
  status(): ServiceStatus;
  /** Every configured member, with what it last said of itself. */
  members(): readonly MemberView[];
  /** Who watches services here, or one of them: as many as `limit`, the worst off first. */
  callers(request: { readonly service: string; readonly limit: number }): CallersPage;
  /** How calls went, as callers have told this member: of services that these may read. */
  calls(request: CallsQuestion, asker: Pick<AttachOptions, 'identities' | 'namespace'>): CallsPage;
  /**
   * Whether the effective instances of a service are the registered ones, and it has had no split
   * at the revision `since` or later. A sink may call it.
   */
  isUnrouted(
    request: RoutingQuestion,
    asker: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): boolean;
  /**
   * What has happened since `from`, milliseconds since 1970, as this member saw it. Of an instance, "service/id": only the crowd
   * in which it left last, which names it alone.
   */
  timeline(from: number, instance?: string): Timeline;
  /** Asks the leader, wherever it is; `answer` is called once. `timeoutMs` 0: the default. */
  changeMembers(
    request: MembershipRequest,
    timeoutMs: number,
    answer: (answer: MembershipAnswer) => void,
  ): void;
  /**
   * The blocks of a backup: the whole state at a revision that holds every change acknowledged before the first was asked
   * for, whoever may read it. Throws RollcallError. The state is held on disk until it is read to the end or left.
   */
  backup(): AsyncIterable<Uint8Array>;
}

export interface RoutingQuestion {
  readonly service: string;
  readonly since: number;
}

/** Who asks for services again and again does not hear of a change at once. */
export interface Readers {
  /** Somebody has asked for it, and will have heard of a change of now after so long. */
  heard(service: string, needsMs: number): void;
  /** How long a server of that service waits between saying that it drains and leaving. */
  waitMs(service: string): number;
}

/** What a door says to such a question about the member here. */
export type Respond = (question: PassedQuestion) => Promise<Uint8Array>;

export interface Questions {
  /** By the door for clients, when it opens. */
  answerWith(respond: Respond): void;
  /** `member`: its name. Rejects with a RollcallError that says what is in the way. */
  ask(member: string, question: PassedQuestion, asker: Asker): Promise<Uint8Array>;
}

export interface Asker {
  /** To whom the question is counted. */
  readonly identities: readonly string[];
  /** He waits no longer. */
  readonly timeoutMs: number;
}

export interface Access {
  /** Why they may not; undefined: they may, or it is only reported. */
  problem(identities: readonly string[], verb: Verb, path: string): string | undefined;
  /** Whether `problem` would allow it. It reports no denial, so it suits filters. */
  allows(identities: readonly string[], verb: Verb, path: string): boolean;
  /** Whether the access lists of a node, and of those above it, let them see it; rules are another matter. */
  isShown(identities: readonly string[], path: string): boolean;
  /** Rules are enforced, and they have no role. */
  isStranger(identities: readonly string[]): boolean;
  /** Calls `judge` once, when this member knows all rules that were acknowledged by now; soon in any case. */
  whenCertain(judge: () => void): void;
  /** They may operate the whole cluster, whether rules are enforced or not: the last places are for them. */
  isOperator(identities: readonly string[]): boolean;
  /** Why nobody who is only this may learn anything of the namespace with this root. */
  strangerProblem(identities: readonly string[], root: string): string | undefined;
  token(name: string): TokenRule | undefined;
  /** The expiring tokens that a client in the namespace with this root may see. */
  expiringTokens(
    identities: readonly string[],
    root: string,
    now: number,
  ): readonly ExpiringToken[];
  /** Another one after each change of a rule. */
  readonly era: object;
  /** What somebody may do can depend on the address that he comes from. */
  readonly heedsAddresses: boolean;
  /** What the audit calls somebody who says that this is his name. */
  sign(said: string, identities: readonly string[]): string;
  /** The issuers whose JWTs are trusted, by name. */
  readonly issuers: ReadonlyMap<string, IssuerRule>;
}

export interface AttachOptions {
  /** "scheme:id" of whoever is behind the connection; empty for the anonymous world. */
  readonly identities: readonly string[];
  /**
   * True: one client's stream; answers come in the order of the requests, and it may carry a session.
   * False: a bundle of unrelated unary calls; each is answered as soon as it can be.
   */
  readonly ordered: boolean;
  /** It is told where the members are, whenever that has changed. */
  readonly followsMembers?: boolean;
  /**
   * For ZooKeeper's clients: suspects whose session timed out do not exist in its point reads, ACL
   * reads, counts and node writes (`state/hidden.ts`). Its adapter applies `visibleEventType`.
   */
  readonly hidesSuspects?: boolean;
  /** Its watches are the member's own bookkeeping, and do not count as subscribers of a service. */
  readonly isInternal?: boolean;
  /**
   * Whose nodes, services and sessions it sees, and no others. Left out or empty: that of its token, or the default one.
   * Whether it may is said with each answer. Validated with `namespaceProblem` by the door.
   */
  readonly namespace?: string | undefined;
}

export interface Attachment {
  /** Never throws; what cannot be accepted is answered as a failure. Bodies are kept, not copied. */
  submit(requests: readonly Request[]): void;
  /** The client's highest consecutively received seq + 1, told with each later write. */
  acknowledge(ackedSeq: number): void;
  /**
   * Who is behind the connection from the next request on: clients of some doors say so late. Open watches
   * are judged by it at once. Validated with `identitiesProblem` by the door.
   */
  identify(identities: readonly string[]): void;
  /** Its caller takes no more answers for now: its reads wait until `drained`, its changes do not. */
  holdReads(): void;
  /** The sink had refused more (`unsentBytes` above its bound), or held its reads, and takes again. */
  drained(): void;
  /** `peerClosed`: the client's side ended the connection: its disconnect grace begins. Otherwise (the member's own doing) nothing is reported. */
  close(reason: 'peerClosed' | 'local'): void;
}

export interface Sink {
  /** All that one turn of the member has for this connection, in order. Must not call back synchronously. */
  deliver(batch: readonly Delivery[]): void;
  /** Bytes accepted and not yet handed to the kernel; past ATTACHMENT_UNSENT_BYTES_MAX deliveries wait. */
  unsentBytes(): number;
}

interface Base {
  /** Chosen by the door, unique among the open requests of the attachment. */
  readonly id: number;
  /** The door's caller gives up after this; 0 means the default. */
  readonly timeoutMs: number;
}

/** A change. Inside a session `seq` ≥ 1 (rising by one), otherwise 0. */
export interface WriteRequest extends Base {
  readonly type: 'write';
  readonly kind: CommandKind;
  /** From `encodeBody`; validated with `validateBody` by the door. */
  readonly body: Uint8Array;
  readonly seq: number;
  /** Of a change of the rules: harm that its sender knows of. */
  readonly accepts?: Accepted;
}

export interface Accepted {
  /** Instances that leave the roll, however many. */
  readonly losses: boolean;
  /** Rules are enforced although whoever reaches the port of a member may join, and do everything. */
  readonly strangersAsMembers: boolean;
}

export interface OpenSessionRequest extends Base {
  readonly type: 'openSession';
  readonly secretHash: Uint8Array;
  readonly timeoutMsWanted: number;
  readonly graceMs: number;
  /** What the client says of itself; for people. */
  readonly label: string;
}

/** From here on the attachment speaks for the session. */
export interface AttachSessionRequest extends Base {
  readonly type: 'attachSession';
  readonly session: SessionId;
  readonly secretHash: Uint8Array;
}

/**
 * The attachment speaks for a session that others speak for as well: nothing is written, and nobody is MOVED. Answered as
 * `attachSession`, by what this member knows: SESSION_EXPIRED may mean that it is behind.
 */
export interface ShareSessionRequest extends Base {
  readonly type: 'shareSession';
  readonly secretHash: Uint8Array;
}

export interface ReadRequest extends Base {
  readonly type: 'read';
  readonly query: Query;
  readonly consistency: 'linearizable' | 'session';
  /** Session reads: answered once the member has applied this far. One that the cluster never reached is ignored. */
  readonly minRevision: Revision;
}

/** Answered (`touched`) when the leader has confirmed a report that includes it. */
export interface TouchRequest {
  readonly type: 'touch';
  readonly number: number;
}

/** How calls to services went since the client said so last. Not answered: nonsense is passed over. */
export interface CallsReport {
  readonly type: 'calls';
  readonly services: readonly ServiceReport[];
}

export interface WatchStart extends Base {
  readonly type: 'watch';
  /** Names the watch in deliveries; unique on the attachment. */
  readonly watch: number;
  readonly path: string;
  readonly scope: WatchScope;
  /**
   * 'snapshot': the nodes in scope first. A revision: everything after it. 'foreign': the same as a revision of
   * another history, for which a snapshot makes up that is marked so.
   */
  readonly start: 'now' | 'snapshot' | 'foreign' | Revision;
}

export interface WatchEnd {
  readonly type: 'unwatch';
  readonly watch: number;
}

/**
 * 'names': children that come and go as ZooKeeper's clients see it (`visibleEventType`), without
 * their data, for whoever may list them.
 */
export type WatchScope = 'node' | 'children' | 'names' | 'subtree';

export type Request =
  | WriteRequest
  | OpenSessionRequest
  | AttachSessionRequest
  | ShareSessionRequest
  | ReadRequest
  | TouchRequest
  | CallsReport
  | WatchStart
  | WatchEnd;

/** To the request with that id, from the state at that revision. */
interface Reply {
  readonly id: number;
  readonly revision: Revision;
}

/** Why a request is not answered, and whether it may have had an effect. */
export interface Failure {
  readonly code: ErrorCode;
  readonly outcome: FailureOutcome;
  readonly message: string;
}

export type SessionEnd = 'closed' | 'expired' | 'disconnected' | 'revoked' | 'moved';

export type Delivery =
  /** A change was applied; refusals are outcomes too. */
  | (Reply & { readonly type: 'outcome'; readonly outcome: Outcome })
  | (Reply & { readonly type: 'answer'; readonly answer: Answer })
  | (Failure & { readonly type: 'failure'; readonly id: number; readonly retryAfterMs: number })
  | { readonly type: 'events'; readonly watch: number; readonly batch: EventBatch }
  | {
      readonly type: 'snapshot';
      readonly watch: number;
      readonly nodes: readonly TreeNode[];
      readonly revision: Revision;
      /** Until then, events in between change what the parts have shown. */
      readonly complete: boolean;
      readonly resync: boolean;
      /** Marked because the watch was to go on from a revision of another history. */
      readonly isForeign: boolean;
      /** Parts before this one are void. */
      readonly restarted: boolean;
    }
  | { readonly type: 'touched'; readonly number: number }
  | { readonly type: 'bookmark'; readonly revision: Revision }
  | { readonly type: 'stale'; readonly ageMs: number }
  | { readonly type: 'live'; readonly revision: Revision }
  | { readonly type: 'sessionEnded'; readonly cause: SessionEnd }
  /** The rules of access have changed, and nothing is for this client any more: the door must close the connection. */
  | { readonly type: 'dismissed'; readonly why: string }
  /** Requests are open and nothing was said for 250 ms. */
  | { readonly type: 'progress' }
  | MembersFound;

/** Where clients reach the members: HOST:PORT. */
export interface MembersFound {
  readonly type: 'members';
  readonly addresses: readonly string[];
}

export interface ServiceStatus extends TreeFigures {
  /** What its operator calls the cluster. */
  readonly cluster: string;
  /** All revisions here are of this one. */
  readonly history: History;
  readonly self: MemberStatus;
  /** Name of the leader it follows. */
  readonly leader: string | undefined;
  readonly hasQuorum: boolean;
  /** Its disk was damaged: every request is refused until it has refetched its state. */
  readonly isQuarantined: boolean;
  readonly confirmationAgeMs: number;
  readonly watches: number;
  /** What this member has proposed as a leader. */
  readonly proposals: ProposalFigures;
  readonly uptimeMs: number;
  /** Connections of clients now. */
  readonly connections: number;
  /** Streams of clients that use this member: spare connections have none. */
  readonly clients: number;
  /** Watches resume without a snapshot after this revision or a later one. */
  readonly compactRevision: Revision;
  /** The state on disk, apart from the log, is of this revision. */
  readonly checkpointIndex: Revision;
  /** On disk: the rows of the latest checkpoint of this life, and the log. */
  readonly stateBytes: number;
  readonly logBytes: number;
  /** Free on the disk of the data directory; undefined when it cannot be told. */
  readonly diskFreeBytes: number | undefined;
  /** Members disagree about the state and no majority holds one: nothing is served. */
  readonly isCorrupt: boolean;
  /** 0: never set. */
  readonly targetVoters: number;
  /** The cluster version rises without an operator. */
  readonly isAutoUpgraded: boolean;
  readonly accessMode: AccessMode;
}

/** Bytes of the entries that a member has proposed as a leader; −1: none yet. */
export interface ProposalFigures {
  readonly last: number;
  readonly min: number;
  readonly max: number;
}

export interface MemberView {
  readonly status: MemberStatus;
  /** False: not heard of lately; the rest is the last that was said. */
  readonly reachable: boolean;
  /** How long it has not been heard of; Infinity: never since this member started. */
  readonly silentMs: number;
  /** Where the others look for it: HOST:PORT. */
  readonly configuredAddress: string;
  /** False: it learns, and counts for no majority. */
  readonly isVoter: boolean;
}
