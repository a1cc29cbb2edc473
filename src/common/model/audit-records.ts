/**
 * Audit record types: previous node values, deregistered instances (departures) and operator
 * actions. These records are replicated and bounded; the oldest are dropped first.
 */
import type { MemberId, Revision, SessionId } from './id-types.js';
import type { LeaveReason } from './instance.js';
import type { AclEntry } from './node.js';

/** The cluster version from which the audit log has entries for changes to nodes. */
export const NODE_AUDIT_VERSION = 15;

/** The cluster version from which the value history records the flags of a Consul key. */
export const HISTORY_FLAGS_VERSION = 15;

/** The actor who made a change and the reason given for it. Both may be empty. */
export interface ChangeAuthor {
  /**
   * The actor: the self-declared name followed by the authenticated identity, such as "ann as
   * token:ops".
   */
  readonly actor: string;
  readonly reason: string;
}

export const NO_AUTHOR: ChangeAuthor = { actor: '', reason: '' };

/**
 * One entry of a node's value history: its current value, or a value that was since overwritten or
 * deleted.
 */
export interface NodeVersion extends ChangeAuthor {
  /** The revision that wrote this value. It identifies the history entry. */
  readonly revision: Revision;
  /** When the value was written, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  /** The node's data version for this value. */
  readonly version: number;
  readonly data: Uint8Array;
  /**
   * The ACL that controls who may read this value. For an old value, the ACL that was in force at
   * the time.
   */
  readonly acl: readonly AclEntry[];
  /** The flags of a Consul key. Absent for other nodes, and if they were not recorded. */
  readonly flags?: string;
  /** The change that replaced this value, or undefined for the current value. */
  readonly end: Replacement | undefined;
}

/** The change that overwrote or deleted a node's value, and its author. */
export interface Replacement extends ChangeAuthor {
  readonly revision: Revision;
  readonly time: number;
  /** True if the node was deleted, false if its value was overwritten. */
  readonly isDeleted: boolean;
}

/** A path without a node, for which the value history has the value that was deleted. */
export interface DeletedNode {
  readonly path: string;
  /** The revision that wrote the value. */
  readonly revision: Revision;
  readonly dataLength: number;
  readonly end: Replacement;
}

/**
 * Why a registration ended. `replaced` means that the id stayed in the catalog but another
 * registration took it over.
 */
export type DepartureReason = LeaveReason | 'replaced';

/**
 * The reason recorded when an instance is deregistered because its token expired. It does not name
 * the token.
 */
export const TOKEN_EXPIRED = 'its token expired';

/** The record of an instance registration that has ended. */
export interface Departure {
  readonly service: string;
  readonly id: string;
  /** The revision at which the registration ended. */
  readonly revision: Revision;
  /** When the registration ended, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  readonly reason: DepartureReason;
  readonly address: string;
  readonly port: number;
  readonly sequence: number;
  readonly createRevision: Revision;
  readonly incarnation: Revision;
  /** The session that owned the instance, or NO_SESSION for a static instance. */
  readonly session: SessionId;
  /** The timeout of the owning session, or 0 for a static instance. */
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** The member that the owning session was attached to. Empty for a static instance. */
  readonly member: MemberId | '';
  /**
   * The actor: an operator's name, or the address of the instance that took over the id. Empty if
   * there was no actor.
   */
  readonly actor: string;
  /** The operator's reason, how the server failed, or `TOKEN_EXPIRED`. */
  readonly actorReason: string;
  /** The instance's host. Absent if it has no name, and in records before cluster version 14. */
  readonly host?: string | undefined;
}

/**
 * Audited membership actions. Append only: the index of an action is its numeric code in an encoded
 * Raft configuration.
 */
export const MEMBERSHIP_AUDIT_ACTIONS = [
  'memberAdd',
  'memberPromote',
  'memberDemote',
  'memberRemove',
  'memberMove',
  'memberVoters',
  'recover',
  'restore',
  'upgrade',
] as const;
/**
 * An audited membership change: adding, promoting, demoting or removing a member, changing its
 * address, changing the target voter count, recovering from quorum loss, restoring from a backup,
 * or upgrading the cluster version.
 */
export type MembershipAuditAction = (typeof MEMBERSHIP_AUDIT_ACTIONS)[number];

/** The audited actions whose subject is the name of a host. */
export const HOST_AUDIT_ACTIONS = [
  'hostDrain',
  'hostUndrain',
  'hostDrainExpired',
  'hostRemove',
] as const;

/** The kind of operator action in an audit log entry. */
export type AuditAction =
  | MembershipAuditAction
  | 'drain'
  | 'block'
  | 'deregister'
  | 'undrain'
  | 'overrideExpired'
  | 'revoke'
  | 'settings'
  | 'quota'
  | 'access'
  | 'namespace'
  | 'promote'
  | 'resetPrimary'
  | 'regionAdd'
  | 'regionRemove'
  | 'storageQuota'
  | 'forget'
  | (typeof HOST_AUDIT_ACTIONS)[number];

/**
 * A change to a node's value, which the audit log includes on request: the value was overwritten
 * (`change`) or its node was deleted (`delete`).
 */
export type ValueAction = 'change' | 'delete';

export function isValueAction(action: string): action is ValueAction {
  return action === 'change' || action === 'delete';
}

/**
 * All audited actions. Append only: the index of an action is its numeric code in stored audit
 * rows.
 */
export const AUDIT_ACTIONS: readonly (AuditAction | ValueAction)[] = [
  'drain',
  'deregister',
  'undrain',
  'overrideExpired',
  'revoke',
  'settings',
  'quota',
  ...MEMBERSHIP_AUDIT_ACTIONS,
  'access',
  'namespace',
  'forget',
  ...HOST_AUDIT_ACTIONS,
  'promote',
  'resetPrimary',
  'regionAdd',
  'regionRemove',
  'storageQuota',
  'block',
  'change',
  'delete',
];

/**
 * Audited actions that change access control or cluster membership. Entries for other actions never
 * evict these from the audit log.
 */
export const SECURITY_CRITICAL_ACTIONS: ReadonlySet<AuditAction | ValueAction> = new Set([
  ...MEMBERSHIP_AUDIT_ACTIONS,
  'access',
  'namespace',
]);

/** An audit log entry as returned to clients. Its subject includes the count of other nodes. */
export interface DisplayedAuditEntry extends Omit<AuditEntry, 'otherNodes'> {
  /** For a change to nodes: the topmost of their paths. */
  readonly path?: string;
}

/** An audit log entry that records one operator action. */
export interface AuditEntry extends ChangeAuthor {
  readonly revision: Revision;
  /** When the action was applied, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  readonly action: AuditAction | ValueAction;
  /**
   * The target of the action: "service/id", a service, a host, a path, a session id, a member name, an
   * access rule or a namespace.
   */
  readonly subject: string;
  /**
   * The old and new values of a change to settings, such as "policy: p2c → random", or the session
   * from which a deletion took a node.
   */
  readonly changes?: string;
  /** For a change to nodes: how many it has affected besides the subject. It needs `changes`. */
  readonly otherNodes?: number;
}
