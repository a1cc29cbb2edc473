/** What the cluster remembers for the question "why": replicated, bounded, oldest dropped first. */
import type { MemberId, Revision, SessionId } from './ids.js';
import type { LeaveReason } from './instance.js';
import type { AclEntry } from './node.js';

/** Who wrote a value, and his reason; both may be empty. */
export interface Author {
  /** What he has shown, and in front of that what he calls himself: "ann as token:ops". */
  readonly actor: string;
  readonly reason: string;
}

export const NOBODY: Author = { actor: '', reason: '' };

/** A value that a node has, or had until another took its place or the node went. */
export interface NodeVersion extends Author {
  /** Of the change that wrote it: names it. */
  readonly revision: Revision;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly time: number;
  /** Of the node. */
  readonly version: number;
  readonly data: Uint8Array;
  /** Who may read it; of one that has ended, that of then. */
  readonly acl: readonly AclEntry[];
  /** undefined: it stands. */
  readonly end: Replacement | undefined;
}

/** How a value ended, and by whose change. */
export interface Replacement extends Author {
  readonly revision: Revision;
  readonly time: number;
  /** With its node. */
  readonly isDeleted: boolean;
}

/** `replaced`: the id stayed on the roll, another registration took it. */
export type DepartureReason = LeaveReason | 'replaced';

/** The `actorReason` of a departure that the expiry of a token caused. It does not name the token. */
export const TOKEN_EXPIRED = 'its token expired';

/** A registration that ended. */
export interface Departure {
  readonly service: string;
  readonly id: string;
  /** Of the change that ended it. */
  readonly revision: Revision;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly time: number;
  readonly reason: DepartureReason;
  readonly address: string;
  readonly port: number;
  readonly sequence: number;
  readonly createRevision: Revision;
  readonly incarnation: Revision;
  /** NO_SESSION: it was static. */
  readonly session: SessionId;
  /** Of that session; 0 when static. */
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** The member through which that session was attached; empty when static. */
  readonly member: MemberId | '';
  /** An operator's name, or the new holder's address; empty when nobody in particular. */
  readonly actor: string;
  /** The operator's reason, or `TOKEN_EXPIRED`. */
  readonly actorReason: string;
}

/** In the order of their numbers in a configuration: append only. */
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
 * What happened to a member: added, let vote or not, removed, at another address; to the number of voters; to a lost
 * majority, to a cluster that was made again from a backup, or to the cluster version.
 */
export type MembershipAuditAction = (typeof MEMBERSHIP_AUDIT_ACTIONS)[number];

/** What an operator did. */
export type AuditAction =
  | MembershipAuditAction
  | 'drain'
  | 'deregister'
  | 'undrain'
  | 'overrideExpired'
  | 'revoke'
  | 'settings'
  | 'quota'
  | 'access'
  | 'namespace'
  | 'forget';

/** What the audit shows besides, for whoever asks: a value gave way to another, or went with its node. */
export type ValueAction = 'change' | 'delete';

/** The position of an action is its number in the log's rows: append only. */
export const AUDIT_ACTIONS: readonly AuditAction[] = [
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
];

/** Who may do what, and who decides that: no other act pushes these out of the audit. */
export const GRAVE_ACTIONS: ReadonlySet<AuditAction> = new Set([
  ...MEMBERSHIP_AUDIT_ACTIONS,
  'access',
  'namespace',
]);

/** As the audit shows it. */
export type ShownAct = Omit<AuditEntry, 'action'> & { readonly action: AuditAction | ValueAction };

/** An operator's act. */
export interface AuditEntry extends Author {
  readonly revision: Revision;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly time: number;
  readonly action: AuditAction;
  /** "service/id", a service, a path, a session's id, a member's name, a rule of access, or a namespace. */
  readonly subject: string;
}
