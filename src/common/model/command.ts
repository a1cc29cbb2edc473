/**
 * The commands of the replicated state machine. A log entry is an *envelope* (sender and attempt)
 * followed by a *body* (the requested change). The protocol adapter that receives a request encodes
 * its body once. The outcome is decided when the command is applied, identically on every member.
 */

import type { Rule, RuleKind } from './access.js';
import type { ChangeAuthor } from './audit-records.js';
import type { RejectedOutcome } from './command-outcome.js';
import type { ExpireCheck, HealthCommand, ReviewInstance } from './health-commands.js';
import type { ExpireHost, HostCommand } from './host-commands.js';
import type { MemberId, Revision, SessionId, Term } from './id-types.js';
import type { ExtensionSpec, HealthSpec } from './instance-extension.js';
import type { LockSessionCommand, SetKey } from './key-locks.js';
import type { AclEntry, NodeKind, Override, QuotaLimits } from './node.js';
import type { RegionCommand } from './regions.js';
import type { Delegator } from './session.js';
import type { SetStorageCapacity, SetStorageQuota } from './storage-quota.js';

/** An expected version that matches every node version. */
export const ANY_VERSION = -1;

export interface Create {
  readonly kind: 'create';
  readonly path: string;
  readonly data: Uint8Array;
  readonly nodeKind: NodeKind;
  /** If true, the parent's create count is appended to the name as a ten-digit suffix. */
  readonly sequential: boolean;
  readonly ttlMs: number;
  /** The node's ACL. An empty list grants all permissions to everyone. */
  readonly acl: readonly AclEntry[];
}

export interface SetData {
  readonly kind: 'set';
  readonly path: string;
  readonly data: Uint8Array;
  /** Expected version or ANY_VERSION. */
  readonly version: number;
  /** If set, a missing node is created as this kind, with its ancestors. Not in a transaction. */
  readonly createAs?: NodeKind | undefined;
}

export interface Delete {
  readonly kind: 'delete';
  readonly path: string;
  readonly version: number;
}

/**
 * Deletes a node and all its descendants atomically, at one revision. Limited to
 * DELETE_TREE_NODES_MAX nodes.
 */
export interface DeleteTree {
  readonly kind: 'deleteTree';
  readonly path: string;
  /** The actor and reason to record in the value history of the deleted nodes. */
  readonly by?: ChangeAuthor | undefined;
}

/** Erases old values from the value history of a path. */
export interface PurgeHistory extends ChangeAuthor {
  readonly kind: 'forget';
  readonly path: string;
  /** The revision that wrote the value to erase, or 0 to erase all old values. */
  readonly value: Revision;
}

/** Replaces a node's ACL. Requires the ADMIN permission under the current ACL. */
export interface SetAcl {
  readonly kind: 'setAcl';
  readonly path: string;
  /** The new ACL. An empty list grants all permissions to everyone. */
  readonly acl: readonly AclEntry[];
  /** Expected ACL version, or ANY_VERSION. */
  readonly version: number;
}

/** Sets the quota of a subtree. Setting both limits to 0 removes the quota. */
export interface SetQuota extends ChangeAuthor {
  readonly kind: 'setQuota';
  readonly path: string;
  readonly limits: QuotaLimits;
}

/**
 * Leader-only command that deletes a container node that has been empty for a while, or an expired
 * TTL node. It is a no-op if the node has children again, or no longer matches `createRevision`,
 * `modifyRevision` and `createCount`.
 */
export interface Reap {
  readonly kind: 'reap';
  readonly path: string;
  readonly createRevision: Revision;
  readonly modifyRevision: Revision;
  readonly createCount: number;
}

/**
 * A precondition of a transaction. All conditions that are set must hold; unset fields are ignored.
 */
export interface Guard {
  readonly path: string;
  readonly exists?: boolean;
  readonly version?: number;
  readonly createRevision?: Revision;
  readonly modifyRevision?: Revision;
  /** The expected revision of the last change to the node's child list. */
  readonly childrenRevision?: Revision;
  readonly owner?: SessionId;
  /** The node's data must equal these bytes exactly. */
  readonly data?: Uint8Array;
}

/**
 * Transaction operation that requires the node to exist with the given version when this operation
 * is evaluated.
 */
export interface Check {
  readonly kind: 'check';
  readonly path: string;
  /** Expected version or ANY_VERSION. */
  readonly version: number;
}

/**
 * Transaction operation that restores the counters of a node imported from another system. Each
 * counter is raised to at least the given value and never decreases.
 */
export interface AdvanceCounters {
  readonly kind: 'raise';
  readonly path: string;
  /** The minimum data version (number of data changes). */
  readonly version: number;
  /** The minimum number of children created, which determines the next sequence suffix. */
  readonly createCount: number;
}

export type TreeOperation = Create | SetData | Delete;
export type TransactOperation = TreeOperation | Check | AdvanceCounters | SetKey;

/**
 * An atomic transaction at one revision. It checks the guards first, then applies the operations in
 * order. Transactions cannot be nested.
 */
export interface Transact {
  readonly kind: 'transact';
  readonly guards: readonly Guard[];
  readonly operations: readonly TransactOperation[];
  /**
   * The actor and reason to record in the value history of the nodes that the transaction changes.
   */
  readonly by?: ChangeAuthor | undefined;
}

/**
 * A no-op that consumes a session sequence number, in place of a request that the client abandoned.
 */
export interface Skip {
  readonly kind: 'skip';
}

/**
 * A no-op that the leader appends in place of a forwarded write whose deadline has passed or whose
 * client is gone. It consumes the write's request number; see `Forward.usesSeq` for its `seq`.
 */
interface Cancel {
  readonly kind: 'cancel';
}

/**
 * Placeholder for a write that the access rules denied. It omits the write's body, consumes its
 * sequence number, and yields the stored rejection as its result.
 */
export interface RejectCommand {
  readonly kind: 'refuse';
  /** Hash of the denied write's body, so that a retry gets the same response. */
  readonly bodyHash: number;
  /** The rejection to return. Its paths and names include the namespace root. */
  readonly rejection: RejectedOutcome;
}

interface InstanceRef {
  readonly service: string;
  readonly id: string;
}

/**
 * Registers an instance by claiming its id for the envelope's session. A static instance has no
 * owning session.
 */
export interface Register extends InstanceRef {
  readonly kind: 'register';
  readonly address: string;
  readonly port: number;
  /** The instance as JSON (`codec/instance.ts`). */
  readonly data: Uint8Array;
  /** If true, the instance is persistent instead of ephemeral. */
  readonly isStatic: boolean;
  /** If true, replaces a live registration that has the same id. */
  readonly takeover: boolean;
  /**
   * Restricts which holder of the id is replaced, even at the same address. `ifFree`: only one that
   * has timed out. `unlessLive`: any but another live registration.
   */
  readonly condition?: 'ifFree' | 'unlessLive' | undefined;
  /**
   * The checks, maintenance mode and protocol data. With a `host`, the instance is managed and must
   * be static.
   */
  readonly extension?: ExtensionSpec | undefined;
}

/**
 * Updates an instance's state, weight or tags. Only the registration that currently owns the id may
 * do so.
 */
export interface UpdateInstance extends InstanceRef {
  readonly kind: 'updateInstance';
  readonly data: Uint8Array;
  /**
   * The incarnation of the current registration. Any other value is rejected with REPLACED or
   * NO_NODE.
   */
  readonly incarnation: Revision;
  /** If set, replaces the checks and the maintenance mode in the same revision. */
  readonly extension?: HealthSpec | undefined;
  /** If set, the update is rejected with BAD_VERSION unless the instance has this revision. */
  readonly revision?: number | undefined;
}

/**
 * Deregisters an instance. A non-empty actor marks an operator action, which is recorded in the
 * audit log.
 */
export interface Deregister extends InstanceRef, ChangeAuthor {
  readonly kind: 'deregister';
  /**
   * The incarnation to deregister. Operators pass 0 to remove whichever registration currently owns
   * the id.
   */
  readonly incarnation: Revision;
}

/** Sets or removes an operator override of an instance. */
export interface SetOverride extends InstanceRef {
  readonly kind: 'setOverride';
  /** The override to apply. `lift` removes the current override. */
  readonly action: Override['action'] | 'lift';
  readonly actor: string;
  readonly reason: string;
  /** When the override expires, in Unix milliseconds. 0 keeps it until it is removed. */
  readonly until: number;
  /** If set, a drain may take the last capacity of the service. */
  readonly force?: true | undefined;
  /** If set, the command changes only an override with this revision. 0 stands for none. */
  readonly overrideRevision?: number | undefined;
}

/**
 * Leader-only command that removes an expired override. It is a no-op unless the current override
 * is still the one set at `revision`.
 */
export interface ExpireOverride extends InstanceRef {
  readonly kind: 'expireOverride';
  readonly revision: Revision;
}

/**
 * Replaces a service's settings, and creates the service if it does not exist. The `stat` of its
 * outcome has the version of the settings, not that of the node.
 */
export interface SetSettings extends ChangeAuthor {
  readonly kind: 'setSettings';
  readonly service: string;
  /**
   * The settings as JSON (`codec/service-settings.ts`). Empty data clears them, after which a
   * service without instances and release state may be reaped.
   */
  readonly data: Uint8Array;
  /** Expected version, or ANY_VERSION. Version 0 also matches a service that does not exist. */
  readonly version: number;
}

/**
 * Replaces a service's release state, and creates the service if it does not exist. The `stat` of
 * its outcome has the version of the release state. If nothing changes, the outcome is `done`.
 */
export interface SetRelease extends ChangeAuthor {
  readonly kind: 'setRelease';
  readonly service: string;
  /** The revision of the release state that it replaces. It is rejected if that has changed. */
  readonly revision: Revision;
  /** The release state as JSON (`codec/release.ts`). */
  readonly data: Uint8Array;
}

/**
 * Leader-only command that makes every member compute a hash (digest) of its state at this log
 * entry, so that members can compare them to detect divergence. It changes no state.
 */
export interface MarkDigest {
  readonly kind: 'markDigest';
}

/**
 * Leader-only command that raises the cluster version, allowing entries and rows of that version
 * from here on. The version never decreases.
 */
export interface RaiseVersion {
  readonly kind: 'raiseVersion';
  readonly version: number;
}

/**
 * Raises the cluster version at an operator's request. The leader proposes it once the upgrade is
 * allowed.
 */
export interface Upgrade extends ChangeAuthor {
  readonly kind: 'upgrade';
  /** The target cluster version. Equals the current version if only `isAuto` changes. */
  readonly version: number;
  /** If true, later cluster versions are enabled automatically, without an operator request. */
  readonly isAuto: boolean;
}

/** Creates an access rule, or replaces the rule with the same kind and name. */
export interface SetRule extends ChangeAuthor {
  readonly kind: 'setRule';
  readonly name: string;
  readonly rule: Rule;
  /** If set, the command fails with BAD_VERSION unless the rule has exactly these roles now. */
  readonly expectedRoles?: readonly string[] | undefined;
}

export interface RemoveRule extends ChangeAuthor {
  readonly kind: 'removeRule';
  readonly ruleKind: RuleKind;
  readonly name: string;
}

/** Creates a namespace. Namespaces are created and removed from the default namespace. */
export interface CreateNamespace extends ChangeAuthor {
  readonly kind: 'createNamespace';
  readonly name: string;
}

/**
 * Removes a namespace with its access rules and quotas. Rejected while the namespace has open
 * sessions.
 */
export interface RemoveNamespace extends ChangeAuthor {
  readonly kind: 'removeNamespace';
  readonly name: string;
  /**
   * If true, also deletes the namespace's nodes (at most DELETE_TREE_NODES_MAX). Otherwise a
   * non-empty namespace is rejected.
   */
  readonly recursive: boolean;
}

/**
 * Leader-only command that starts serving a suspect to clients, stops serving it, or removes it.
 */
export interface UpdateSuspect {
  readonly kind: 'updateSuspect';
  readonly path: string;
  /**
   * The revision at which the instance timed out. The command is a no-op if the instance at `path`
   * has since re-registered or timed out again.
   */
  readonly revision: Revision;
  readonly action: 'list' | 'unlist' | 'end';
}

/**
 * Removes all suspect instances of a service after an operator has confirmed that they are gone.
 */
export interface DropSuspects extends ChangeAuthor {
  readonly kind: 'dropSuspects';
  readonly service: string;
}

/** Records an instance that has the primary tag as the primary of its service. */
export interface Promote extends ChangeAuthor {
  readonly kind: 'promote';
  readonly service: string;
  readonly id: string;
  /** If set, the ID of the only primary that the command may replace. Empty for none. */
  readonly expectedPrimary?: string | undefined;
}

/** Removes the primary record of a service. */
export interface ResetPrimary extends ChangeAuthor {
  readonly kind: 'resetPrimary';
  readonly service: string;
}

/** Leader-only command that replaces a service's release state, as when a rollout advances. */
export interface UpdateRelease {
  readonly kind: 'updateRelease';
  /** The namespace-qualified name. */
  readonly service: string;
  /** The revision of the release state that it replaces. It is a no-op if that has changed. */
  readonly revision: Revision;
  readonly data: Uint8Array;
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
  | Cancel
  | RejectCommand
  | Register
  | UpdateInstance
  | Deregister
  | SetOverride
  | DeleteTree
  | PurgeHistory
  | SetAcl
  | SetQuota
  | SetStorageQuota
  | Reap
  | RevokeSession
  | ReviewSession
  | ExpireOverride
  | SetSettings
  | SetRelease
  | MarkDigest
  | RaiseVersion
  | SetStorageCapacity
  | Upgrade
  | SetRule
  | RemoveRule
  | CreateNamespace
  | RemoveNamespace
  | UpdateSuspect
  | UpdateRelease
  | DropSuspects
  | Promote
  | ResetPrimary
  | HealthCommand
  | HostCommand
  | RegionCommand
  | LockSessionCommand;

/** The commands that a client sends for a managed instance, apart from its deregistration. */
export type ManagedChange = Register | Exclude<HealthCommand, LeaderCommand>;

export type CommandKind = CommandBody['kind'];

/**
 * Commands that the leader proposes itself. Clients cannot submit them, except that an operator can
 * ask the leader for an `Upgrade`.
 */
export type LeaderCommand =
  | Reap
  | ExpireOverride
  | ExpireCheck
  | ExpireHost
  | ReviewInstance
  | DetachSession
  | ExpireSession
  | ReviewSession
  | UpdateSuspect
  | UpdateRelease
  | MarkDigest
  | RaiseVersion
  | SetStorageCapacity
  | Upgrade;

/**
 * Identifies the member through which a request entered the cluster. Request number 0 marks a
 * command that the leader proposed itself, which is neither forwarded nor sequenced.
 */
export interface Origin {
  readonly member: MemberId;
  /** The member's boot counter, incremented on each start. */
  readonly boot: number;
  /**
   * The member's request number, starting at 1. Requests are applied strictly in this order,
   * exactly once.
   */
  readonly number: number;
}

export interface Envelope {
  readonly kind: CommandKind;
  readonly origin: Origin;
  /** NO_SESSION for anonymous requests. */
  readonly session: SessionId;
  readonly epoch: number;
  /**
   * The request's sequence number within its session, starting at 1. It is 0 for a request without
   * a session.
   */
  readonly seq: number;
  /** The client has received the results of all requests with a lower sequence number. */
  readonly ackedSeq: number;
  /** The sender's identities, each as "scheme:id". Empty for an anonymous client. */
  readonly identities: readonly string[];
  /** The namespace of the paths and services in the body. Absent for the default namespace. */
  readonly namespace?: string | undefined;
  /**
   * If set, the command behaves as if instances whose session timed out (suspects) did not exist,
   * although their nodes are still in the tree.
   */
  readonly hidesSuspects?: true | undefined;
}

export interface Command {
  readonly envelope: Envelope;
  readonly body: CommandBody;
  /**
   * FNV-1a hash of the encoded body. It distinguishes a retry from a different request with the
   * same sequence number. 0 if the request has no sequence number. For an `OpenSession` with a
   * registration, it is the hash of that registration.
   */
  readonly bodyHash: number;
}

/** The revision, term and timestamp of the log entry that holds a command. */
export interface EntryContext {
  readonly revision: Revision;
  readonly term: Term;
  readonly time: number;
}

/** Opens a session. The command is idempotent: the same secret hash yields the same session. */
export interface OpenSession {
  readonly kind: 'openSession';
  /** SHA-256 of the client's secret. */
  readonly secretHash: Uint8Array;
  readonly timeoutMs: number;
  /** Grace period after a disconnect, or 0 for none (guarantees, section 6). */
  readonly graceMs: number;
  /** A human-readable description supplied by the client. */
  readonly label: string;
  readonly delegator?: Delegator | undefined;
  /** A registration to apply as the session's first write; see `applyFirstRegistration`. */
  readonly registration?: FirstRegistration | undefined;
}

export interface FirstRegistration {
  readonly fence: ConnectionFence;
  readonly body: Register;
}

/**
 * A member's applied revision and wall clock time when it accepted a connection. The client sends
 * its requests after that, so the fence bounds their age, however long the member was paused.
 */
export interface ConnectionFence {
  readonly revision: number;
  readonly time: number;
}

/**
 * Attaches a connection to a session and increments the session's `epoch`, which counts its
 * connections. From then on, requests from older connections are rejected with MOVED.
 */
export interface AttachSession {
  readonly kind: 'attachSession';
  readonly session: SessionId;
  readonly secretHash: Uint8Array;
}

/** Closes the envelope's session and deletes its ephemeral nodes at the same revision. */
export interface CloseSession {
  readonly kind: 'closeSession';
}

/**
 * Leader-only command that records that the client closed its connection, which starts the
 * session's grace period. `epoch` identifies that connection.
 */
export interface DetachSession {
  readonly kind: 'detachSession';
  readonly session: SessionId;
  readonly epoch: number;
  /**
   * The term in which the leader proposed this command. It is a no-op unless its log entry has the
   * same term (guarantee S4).
   */
  readonly term: Term;
}

/**
 * Leader-only command that expires a session. It is a no-op if the session was active after
 * `lastRevision` or has attached again.
 */
export interface ExpireSession {
  readonly kind: 'expireSession';
  readonly session: SessionId;
  readonly epoch: number;
  readonly lastRevision: Revision;
  readonly term: Term;
  readonly cause: 'expiry' | 'grace';
  /**
   * What happens to the session's instances. With `none`, the client closed the connection and they
   * are deregistered. Otherwise the session timed out and they become suspects, which are served to
   * clients if `listed` and withheld if `unlisted`.
   */
  readonly suspects: 'none' | 'listed' | 'unlisted';
}

/**
 * Revokes a session at an operator's request. Its ephemeral nodes are deleted, and the action is
 * recorded in the audit log.
 */
export interface RevokeSession extends ChangeAuthor {
  readonly kind: 'revokeSession';
  readonly session: SessionId;
  /** If set, the session must not own a node that was created or registered after this revision. */
  readonly nodesRevision?: number | undefined;
}

/**
 * Leader-only command that re-authorizes a session, because the access rules may no longer allow
 * its owner to keep the session or its registrations.
 */
export interface ReviewSession {
  readonly kind: 'reviewSession';
  readonly session: SessionId;
}
