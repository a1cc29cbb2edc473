/**
 * Every change that can be asked of the state machine. A log entry is an *envelope* (who asks, which
 * attempt) in front of a *body* (what is asked). Bodies are encoded once, by the door that received
 * them; commands are decided when applied, the same on every member.
 */
import type { Rule, RuleKind } from './access.js';
import type { Author } from './audit-records.js';
import type { MemberId, Revision, SessionId, Term } from './ids.js';
import type { AclEntry, NodeKind, Override, QuotaLimits } from './node.js';
import type { Refused } from './outcome.js';

/** A version that matches any. */
export const ANY_VERSION = -1;

export interface Create {
  readonly kind: 'create';
  readonly path: string;
  readonly data: Uint8Array;
  readonly nodeKind: NodeKind;
  /** The name is completed by the parent's create count, ten digits. */
  readonly sequential: boolean;
  readonly ttlMs: number;
  /** Empty: world, all permissions. */
  readonly acl: readonly AclEntry[];
}

export interface SetData {
  readonly kind: 'set';
  readonly path: string;
  readonly data: Uint8Array;
  /** Expected version or ANY_VERSION. */
  readonly version: number;
}

export interface Delete {
  readonly kind: 'delete';
  readonly path: string;
  readonly version: number;
}

/** A node and everything below, at one revision. At most DELETE_TREE_NODES_MAX nodes. */
export interface DeleteTree {
  readonly kind: 'deleteTree';
  readonly path: string;
  /** For the past of what goes. */
  readonly by?: Author | undefined;
}

/** Erases values that a path had. */
export interface Forget extends Author {
  readonly kind: 'forget';
  readonly path: string;
  /** Of the change that wrote it; 0: all of them. */
  readonly value: Revision;
}

/** Replaces a node's access list; needs ADMIN under the old one. */
export interface SetAcl {
  readonly kind: 'setAcl';
  readonly path: string;
  /** Empty: world, all permissions. */
  readonly acl: readonly AclEntry[];
  /** Expected version of the list or ANY_VERSION. */
  readonly version: number;
}

/** Bounds what may stand under a path. Both bounds 0: lifted. */
export interface SetQuota extends Author {
  readonly kind: 'setQuota';
  readonly path: string;
  readonly limits: QuotaLimits;
}

/**
 * By the leader only: a container whose last child went a while ago, or a ttl node past its time. A no-op
 * when any of the three numbers differs, or the node has children again.
 */
export interface Reap {
  readonly kind: 'reap';
  readonly path: string;
  readonly createRevision: Revision;
  readonly modifyRevision: Revision;
  readonly createCount: number;
}

/** All stated conditions must hold; unset ones are not looked at. */
export interface Guard {
  readonly path: string;
  readonly exists?: boolean;
  readonly version?: number;
  readonly createRevision?: Revision;
  readonly modifyRevision?: Revision;
  /** Of its list of children. */
  readonly childrenRevision?: Revision;
  readonly owner?: SessionId;
  /** Exactly these bytes. */
  readonly data?: Uint8Array;
}

/** Of a transaction: the node must be there, in that version, when its turn among the operations comes. */
export interface Check {
  readonly kind: 'check';
  readonly path: string;
  /** Expected version or ANY_VERSION. */
  readonly version: number;
}

/**
 * Of a transaction: numbers that a node had elsewhere, before it was moved here. Each becomes at least this; none
 * falls.
 */
export interface Raise {
  readonly kind: 'raise';
  readonly path: string;
  /** Changes of the data. */
  readonly version: number;
  /** Creates below it: the next sequence suffix. */
  readonly createCount: number;
}

export type TreeOperation = Create | SetData | Delete;
export type TransactOperation = TreeOperation | Check | Raise;

/** Flat: guards first, then operations in order; all or nothing at one revision. */
export interface Transact {
  readonly kind: 'transact';
  readonly guards: readonly Guard[];
  readonly operations: readonly TransactOperation[];
  /** For the past of the values that it ends and writes. */
  readonly by?: Author | undefined;
}

/** Consumes its seq and does nothing: for a request the client gave up. */
export interface Skip {
  readonly kind: 'skip';
}

/**
 * In the place of a change that the rules of access refuse, without its body: it consumes its seq, and is answered by what
 * stands here.
 */
export interface Refuse {
  readonly kind: 'refuse';
  /** Of the change, whose retry gets the same answer. */
  readonly bodyHash: number;
  /** With full paths and names. */
  readonly refusal: Refused;
}

interface OfInstance {
  readonly service: string;
  readonly id: string;
}

/** Claims an id of a service for the envelope's session (or for nobody, when static). */
export interface Register extends OfInstance {
  readonly kind: 'register';
  readonly address: string;
  readonly port: number;
  /** The instance as JSON (`codec/instance.ts`). */
  readonly data: Uint8Array;
  /** Persistent instead of ephemeral. */
  readonly isStatic: boolean;
  /** Displace a live holder. */
  readonly takeover: boolean;
}

/** Changes what an instance says of itself (state, weight, tags); guarded by the claim. */
export interface UpdateInstance extends OfInstance {
  readonly kind: 'updateInstance';
  readonly data: Uint8Array;
  /** The claim's incarnation; anything else is answered REPLACED or NO_NODE. */
  readonly incarnation: Revision;
}

/** If `who` is not empty, an operator acts, and the act goes into the audit. */
export interface Deregister extends OfInstance, Author {
  readonly kind: 'deregister';
  /** 0: whatever claim stands (an operator's hand). */
  readonly incarnation: Revision;
}

/** Sets or lifts an operator's override. */
export interface SetOverride extends OfInstance {
  readonly kind: 'setOverride';
  /** `lift`: what stood ends. */
  readonly action: Override['action'] | 'lift';
  readonly actor: string;
  readonly reason: string;
  /** Milliseconds since 1970, or 0 for "until lifted". */
  readonly until: number;
}

/** By the leader only: the time of an override has come. A no-op unless it is still the one of `revision`. */
export interface ExpireOverride extends OfInstance {
  readonly kind: 'expireOverride';
  readonly revision: Revision;
}

/** Replaces a service's settings; makes the service when there is none. */
export interface SetSettings extends Author {
  readonly kind: 'setSettings';
  readonly service: string;
  /** JSON (`codec/settings.ts`); empty: none, and an empty service may be reaped. */
  readonly data: Uint8Array;
  /** Expected version, 0 also standing for a service that does not exist; or ANY_VERSION. */
  readonly version: number;
}

/** By the leader only: here every member takes the digest of its state, to compare. Changes nothing. */
export interface MarkDigest {
  readonly kind: 'markDigest';
}

/** By the leader only: from here on entries and rows of this cluster version may be written. It never falls. */
export interface RaiseVersion {
  readonly kind: 'raiseVersion';
  readonly version: number;
}

/** The same by an operator's word, which the leader writes down once it may be followed. */
export interface Upgrade extends Author {
  readonly kind: 'upgrade';
  /** The one that the cluster has, where only `isAuto` changes. */
  readonly version: number;
  /** Later versions need no word. */
  readonly isAuto: boolean;
}

/** Writes a rule of access, in place of the one of its kind and name. */
export interface SetRule extends Author {
  readonly kind: 'setRule';
  readonly name: string;
  readonly rule: Rule;
}

export interface RemoveRule extends Author {
  readonly kind: 'removeRule';
  readonly what: RuleKind;
  readonly name: string;
}

/** Asked in the default namespace, like its removal. */
export interface CreateNamespace extends Author {
  readonly kind: 'createNamespace';
  readonly name: string;
}

/** With its rules and quotas. Refused while somebody has a session in it. */
export interface RemoveNamespace extends Author {
  readonly kind: 'removeNamespace';
  readonly name: string;
  /** With its nodes, at most DELETE_TREE_NODES_MAX; otherwise refused while there are some. */
  readonly recursive: boolean;
}

/** By the leader only: serves a suspect, stops serving it, or forgets it (`state/suspects.ts`). */
export interface UpdateSuspect {
  readonly kind: 'updateSuspect';
  readonly path: string;
  /** The revision at which the instance timed out. A no-op for any other suspect at this path. */
  readonly revision: Revision;
  readonly action: 'list' | 'unlist' | 'end';
}

/**
 * Reports that a member's probe of an instance got no response. It is sent in the instance's
 * session, and makes a healthy instance a suspect. For any other instance it is a no-op.
 */
export interface ReportTimeout {
  readonly kind: 'reportTimeout';
  readonly service: string;
  readonly id: string;
  /** The longest time from a failure of the instance to this report. */
  readonly timeoutMs: number;
}

/** An operator's word that the suspects of a service are gone. */
export interface DropSuspects extends Author {
  readonly kind: 'dropSuspects';
  readonly service: string;
}

export type CommandBody =
  | TreeOperation
  | Transact
  | OpenSession
  | AttachSession
  | CloseSession
  | DetachSession
  | ExpireSession
  | Skip
  | Refuse
  | Register
  | UpdateInstance
  | Deregister
  | SetOverride
  | DeleteTree
  | Forget
  | SetAcl
  | SetQuota
  | Reap
  | RevokeSession
  | ReviewSession
  | ExpireOverride
  | SetSettings
  | MarkDigest
  | RaiseVersion
  | Upgrade
  | SetRule
  | RemoveRule
  | CreateNamespace
  | RemoveNamespace
  | UpdateSuspect
  | DropSuspects
  | ReportTimeout;

export type CommandKind = CommandBody['kind'];

/** What a leader proposes by itself: no door offers it, but for an operator's `Upgrade`, which he asks of the leader. */
export type LeaderCommand =
  | Reap
  | ExpireOverride
  | DetachSession
  | ExpireSession
  | ReviewSession
  | UpdateSuspect
  | MarkDigest
  | RaiseVersion
  | Upgrade;

/** Where a request entered the cluster. Number 0: proposed by the leader itself, never forwarded, not sequenced. */
export interface Origin {
  readonly member: MemberId;
  /** Counts the starts of that member. */
  readonly boot: number;
  /** Counts its requests from 1; applied strictly in order, each once. */
  readonly number: number;
}

export interface Envelope {
  readonly kind: CommandKind;
  readonly origin: Origin;
  /** NO_SESSION for anonymous requests. */
  readonly session: SessionId;
  readonly epoch: number;
  /** Rises by one per request of the session, from 1; 0 when anonymous. */
  readonly seq: number;
  /** The client has the results of all seqs below this one. */
  readonly ackedSeq: number;
  /** "scheme:id" of whoever asks, empty for the anonymous world. */
  readonly identities: readonly string[];
  /** In which the body's paths and services are. Left out: the default one. */
  readonly namespace?: string;
  /** For the sender, suspects whose session timed out do not exist (`state/hidden.ts`). */
  readonly hidesSuspects?: true;
}

export interface Command {
  readonly envelope: Envelope;
  readonly body: CommandBody;
  /** FNV-1a of the encoded body: tells a retry from another request with the same seq. 0 where there is no seq. */
  readonly bodyHash: number;
}

/** The place of a command in the log. */
export interface EntryContext {
  readonly revision: Revision;
  readonly term: Term;
  readonly time: number;
}

/** Idempotent by the secret: the same hash gets the same session. */
export interface OpenSession {
  readonly kind: 'openSession';
  /** SHA-256 of the client's secret. */
  readonly secretHash: Uint8Array;
  readonly timeoutMs: number;
  /** Disconnect grace, 0 for none (contract 6). */
  readonly graceMs: number;
  /** What the client says of itself; for people. */
  readonly label: string;
}

/** Raises the attach epoch; older attachments are MOVED from here on. */
export interface AttachSession {
  readonly kind: 'attachSession';
  readonly session: SessionId;
  readonly secretHash: Uint8Array;
}

/** The envelope's session ends; its ephemerals go in the same revision. */
export interface CloseSession {
  readonly kind: 'closeSession';
}

/** By the leader only: the peer closed the connection of this epoch. */
export interface DetachSession {
  readonly kind: 'detachSession';
  readonly session: SessionId;
  readonly epoch: number;
  /** A no-op unless it is the term of its entry (contract S4). */
  readonly term: Term;
}

/** By the leader only. A no-op when the session was active after `lastRevision` or attached again since. */
export interface ExpireSession {
  readonly kind: 'expireSession';
  readonly session: SessionId;
  readonly epoch: number;
  readonly lastRevision: Revision;
  readonly term: Term;
  readonly cause: 'expiry' | 'grace';
  /**
   * What becomes of its instances. `none`: the client closed the connection, so they are gone.
   * Otherwise the session timed out and they are suspects, which are served while `listed`.
   */
  readonly suspects: 'none' | 'listed' | 'unlisted';
}

/** An operator ends a session: its nodes go, and the act is in the audit. */
export interface RevokeSession extends Author {
  readonly kind: 'revokeSession';
  readonly session: SessionId;
}

/** By the leader only: the rules may no longer let its owner have the session, or what he has registered in it. */
export interface ReviewSession {
  readonly kind: 'reviewSession';
  readonly session: SessionId;
}
