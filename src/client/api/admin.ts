/** What operators ask and do: sessions, services, overrides, the record of what happened. Types only. */
import type * as wire from '../../gen/index.js';
import type { AuditAction, DepartureReason, ValueAction } from '../../model/audit-records.js';
import type { InstanceSpec, RememberedSuspect } from '../../model/instance.js';
import type { MemberAction } from '../../model/membership.js';
import type { Override } from '../../model/node.js';
import type { AccessAdmin } from './access.js';
import type { Diagnosis } from './diagnosis.js';
import type { AuditInfo, CallOptions, RevisionNumber, TreeDeleteResult } from './tree.js';

/** A session of the cluster, whoever holds it. */
export interface SessionSummary extends Omit<wire.SessionInfo, 'session'> {
  readonly id: number;
}

/** A session with the paths of its ephemeral nodes. */
export interface SessionDetails extends SessionSummary {
  /** Paths of its ephemeral nodes. */
  readonly paths: readonly string[];
}

/** New settings of a service. What is left out is removed. */
export interface ServiceSettingsInput {
  /** Balancing policy; empty or left out: chosen by each caller. */
  readonly policy?: string | undefined;
  /**
   * Protection threshold: while fewer than this percentage of the healthy and suspect instances are
   * healthy, the cluster serves the suspects too. Default 0: only as a last resort.
   */
  readonly minimumHealthy?: number | undefined;
  /** Balancing settings, and fields of your own that begin with `x-`. */
  readonly fields?: Readonly<Record<string, string>> | undefined;
}

/** The settings of a service as they are. */
export type ServiceSettingsView = wire.ServiceSettings;

/** A service with its settings and counts. */
export interface ServiceDetails extends wire.GetServiceResponse {
  readonly settings: ServiceSettingsView;
  /** Subscribers and watches of it, over all members that answered. */
  readonly subscribers: number;
}

/** An instance that an operator drained or took off the roll. */
export interface OverrideView extends Omit<Override, 'revision'> {
  readonly service: string;
  readonly id: string;
  readonly revision: RevisionNumber;
}

/** A registration as it would be taken now; a moment later another may be first. */
export interface RegistrationPreview extends Omit<wire.PreviewRegisterResponse, 'override'> {
  /** An operator's, that would be in force over the instance. */
  readonly override: Override | undefined;
}

/** A registration that ended, and why. */
export interface DepartureView extends wire.Departure {
  readonly reason: DepartureReason;
}

/** An act of an operator that was applied. */
export interface AuditView extends wire.AuditEntry {
  readonly action: AuditAction | ValueAction;
}

/** Limits of a subtree, and how much of them is used. */
export type QuotaView = wire.Quota;

/** A part of the cluster that knows nothing of the others. */
export type NamespaceView = wire.Namespace;

/** What operators ask and do. */
export interface Admin {
  /** Who may do what. */
  readonly access: AccessAdmin;
  /** What happened, and how single members stand. */
  readonly diagnosis: Diagnosis;

  /** For clients in the default one, like its changes. */
  namespaces(options?: CallOptions): Promise<readonly NamespaceView[]>;
  /** NODE_EXISTS when there is one. */
  createNamespace(name: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /**
   * With its rules and quotas. NOT_EMPTY while somebody has a session in it, or while it has nodes, unless they are to go
   * with it (`recursive`).
   */
  removeNamespace(
    name: string,
    options?: CallOptions & AuditInfo & { readonly recursive?: boolean | undefined },
  ): Promise<RevisionNumber>;

  /** All sessions, oldest first; fetched in pages while they are read. */
  sessions(options?: CallOptions): AsyncIterable<SessionSummary>;
  /** undefined: there is no such session. */
  session(id: number, options?: CallOptions): Promise<SessionDetails | undefined>;
  /** Ends a session and removes its nodes at one revision. SESSION_EXPIRED when there is none. */
  revokeSession(id: number, options?: CallOptions & AuditInfo): Promise<TreeDeleteResult>;

  service(service: string, options?: CallOptions): Promise<ServiceDetails>;
  /** Replaces the settings. With `version`: only if they have that version (0: never set), else BAD_VERSION. */
  setService(
    service: string,
    settings: ServiceSettingsInput,
    options?: CallOptions & AuditInfo & { readonly version?: number | undefined },
  ): Promise<ServiceSettingsView>;

  /** Marks an instance as DRAINING, whatever state it reports, until `undrain` or `until`. */
  drain(service: string, id: string, options?: OverrideOptions): Promise<RevisionNumber>;
  /** Deregisters an instance, and refuses its id until `undrain` or `until`. */
  block(service: string, id: string, options?: OverrideOptions): Promise<RevisionNumber>;
  /** Undoes `drain` and `block`. */
  undrain(service: string, id: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /** The instances of a service that timed out and are remembered, served or not, sorted by id. */
  suspects(service: string, options?: CallOptions): Promise<readonly RememberedSuspect[]>;
  /**
   * Removes the suspects of a service: instances that timed out or were restored from a backup, and
   * have not registered since. They may register again.
   */
  dropSuspects(
    service: string,
    options?: CallOptions & AuditInfo,
  ): Promise<{ readonly revision: RevisionNumber; readonly instances: number }>;
  /** What would come of a registration, for which nothing is changed. Rejects as `register` would: ID_IN_USE, DENIED and so on. */
  previewRegister(
    instance: InstanceSpec,
    options?: CallOptions & {
      readonly takeover?: boolean | undefined;
      readonly static?: boolean | undefined;
    },
  ): Promise<RegistrationPreview>;
  overrides(
    options?: CallOptions & { readonly service?: string | undefined },
  ): Promise<readonly OverrideView[]>;

  /** The last 50 registrations of the service that ended, oldest first. */
  departures(
    service: string,
    options?: CallOptions & { readonly id?: string | undefined },
  ): Promise<readonly DepartureView[]>;
  /** Acts of operators, newest first; fetched in pages while they are read. */
  audit(options?: AuditOptions): AsyncIterable<AuditView>;

  /**
   * Adds, promotes or removes the member of that name, or makes it the leader. Resolves with a text that says what this
   * does to the quorum. QUORUM_AT_RISK when too few voters would answer afterwards, BEHIND when a learner has not caught up.
   */
  changeMember(action: MemberAction, name: string, options?: ChangeMemberOptions): Promise<string>;
  /** Sets how many members vote: 3, 5 or 7. The others are learners. Resolves with a text that says what follows. */
  setVoters(count: number, options?: ChangeMemberOptions): Promise<string>;
  /**
   * Raises the cluster version to the newest that all members know. Afterwards no member can go back to an older build.
   * Resolves with a text that says what follows. NEWER_VERSION when a member is not upgraded yet.
   */
  upgrade(options?: UpgradeOptions): Promise<string>;

  quotas(options?: CallOptions): Promise<readonly QuotaView[]>;
  /** Sets the limits of a subtree. Without limits, or with both 0, the quota is removed. */
  setQuota(
    path: string,
    limits: { readonly maxNodes?: number | undefined; readonly maxBytes?: number | undefined },
    options?: CallOptions & AuditInfo,
  ): Promise<RevisionNumber>;

  /**
   * Erases what stood at a path before, such as a secret; what stands there stays. NO_NODE when there is no such value. Logs of
   * members keep it for a while, and backups for as long as they are kept.
   */
  purgeHistory(path: string, options?: PurgeHistoryOptions): Promise<PurgeHistoryResult>;
}

/** Options of `audit`. */
export interface AuditOptions extends CallOptions {
  /** Also changes that ended a value which `history` has. */
  readonly values?: boolean | undefined;
}

/** Options of `purgeHistory`. */
export interface PurgeHistoryOptions extends CallOptions, AuditInfo {
  /** Revision of the value to erase. Default: all of them. */
  readonly value?: RevisionNumber | undefined;
}

/** What `purgeHistory` did. */
export type PurgeHistoryResult = wire.PurgeHistoryResponse;

/** While another change of the members is under way, this one is tried again until `timeoutMs`. */
export interface ChangeMemberOptions extends CallOptions, AuditInfo {
  /** Only tells what would happen. */
  readonly dryRun?: boolean | undefined;
}

/** Options of `upgrade`. */
export interface UpgradeOptions extends ChangeMemberOptions {
  /** Later versions are raised automatically. Default: each waits for a call of `upgrade`. */
  readonly auto?: boolean | undefined;
}

/** Options of `drain` and `block`. */
export interface OverrideOptions extends CallOptions, AuditInfo {
  /** When it expires, milliseconds since 1970. Default: when `undrain` is called. */
  readonly until?: number | undefined;
}
