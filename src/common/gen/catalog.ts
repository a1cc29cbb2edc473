/** Generated from proto/rollcall/v1/catalog.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';
import type {
  ChangeRolloutRequest,
  ChangeRolloutResponse,
  Release,
  SetSplitRequest,
  SetSplitResponse,
} from './release.js';
import type { HealthCheck, Heartbeat, Maintenance, Override, ProtocolData, Stale } from './tree.js';

/** Registers, lists and watches service instances. */
export type Catalog = {
  /** Lists services with their instance counts and health, with pagination. */
  readonly Services: Method<ServicesRequest, ServicesResponse>;
  /**
   * Lists the effective instances of a service. Clients should send traffic to instances in state
   * UP in proportion to their weights, and none to those with weight 0. See `applies_splits`.
   */
  readonly Instances: Method<InstancesRequest, InstancesResponse>;
  /**
   * Streams a snapshot of a service's instances, followed by every join, change and leave. A slow
   * client receives only the latest change of each instance (`coalesced`). While a member sends
   * frequent changes to many subscribers, it batches its writes, which delays a change by at most
   * 100 ms.
   *
   * Like Instances, this returns the effective instances. During a traffic split, a joining
   * instance gets a weight on the same scale as the weights already sent. Other weights are resent
   * as CHANGE when the split changes, or when one version's share of traffic is off by more than 2%
   * (relative). A resync snapshot may arrive at any time and replaces the client's list.
   */
  readonly Subscribe: Method<SubscribeRequest, SubscribeResponse>;
  /**
   * Registers a static instance (set `static`), which stays until it is deregistered. For a
   * session-bound registration, use the session's stream or RegisterStream. A unary call cannot
   * attach to a session without detaching the session's stream, so it fails with INVALID_ARGUMENT.
   */
  readonly Register: Method<RegisterRequest, RegisterResponse>;
  /** Removes an instance from the catalog. */
  readonly Deregister: Method<DeregisterRequest, DeregisterResponse>;
  /** Returns a service's settings, its release state and its instance count. */
  readonly GetService: Method<GetServiceRequest, GetServiceResponse>;
  /**
   * Replaces a service's settings. Creates the service if it does not exist. It never changes the
   * release state.
   */
  readonly SetService: Method<SetServiceRequest, SetServiceResponse>;
  /**
   * Gives a version of a service a share of its users, or ends the split. A weight for the version
   * of a rollout ends that rollout. It needs `read` and `operate`. It fails with NO_NODE if the
   * service does not exist, and with FAILED_PRECONDITION if the new version has no healthy instance,
   * or another split or rollout is unfinished. Without `force`, it fails with CONFIRMATION_REQUIRED
   * if traffic would go to idle instances, or to a version that has only suspects.
   */
  readonly SetSplit: Method<SetSplitRequest, SetSplitResponse>;
  /**
   * Starts, pauses, resumes, undoes or verifies a rollout, or requires rollouts. The leader runs the
   * rollout. It needs `read` and `operate`. It fails with FAILED_PRECONDITION if the state of the
   * service does not allow the action, and with CONFIRMATION_REQUIRED if the action needs `force`.
   */
  readonly ChangeRollout: Method<ChangeRolloutRequest, ChangeRolloutResponse>;
  /**
   * Sets an operator override (drain or block) on an instance, replacing any existing one. The
   * override survives re-registration and applies until it is removed or expires. Without `force`,
   * a drain fails with CONFIRMATION_REQUIRED if it takes the last capacity of the service, or ends
   * before the override that it replaces.
   */
  readonly SetOverride: Method<SetOverrideRequest, SetOverrideResponse>;
  /** Removes the operator override of an instance. */
  readonly RemoveOverride: Method<RemoveOverrideRequest, RemoveOverrideResponse>;
  /** Lists operator overrides, with pagination. */
  readonly Overrides: Method<OverridesRequest, OverridesResponse>;
  /** Lists hosts with their instances, sorted by name, with pagination. */
  readonly Hosts: Method<HostsRequest, HostsResponse>;
  /**
   * Drains the present and later instances of a host, replacing its earlier drain. Without an
   * agent, it covers only the services that are there, if there are any. It needs the
   * `operate` permission on the service of each present instance, and on the services of the
   * earlier drain. Without `force`, it fails with NO_NODE if the host is unknown, and with
   * CONFIRMATION_REQUIRED if the host has the last capacity of a service or is drained for longer.
   */
  readonly DrainHost: Method<DrainHostRequest, DrainHostResponse>;
  /**
   * Lifts the drain of a host, if it has one. The overrides of its instances stay. It needs the
   * same permissions as DrainHost.
   */
  readonly UndrainHost: Method<UndrainHostRequest, UndrainHostResponse>;
  /**
   * Removes the record of a host, with its drain. It needs the same permissions as DrainHost, and
   * fails with INVALID_ARGUMENT while the host's agent runs.
   */
  readonly RemoveHost: Method<RemoveHostRequest, RemoveHostResponse>;
  /** Returns the impact that draining a host or some instances would have. It changes nothing. */
  readonly PreviewDrain: Method<PreviewDrainRequest, PreviewDrainResponse>;
  /** Returns the name of the cluster's region, and the namespace's links to other regions. */
  readonly Regions: Method<RegionsRequest, RegionsResponse>;
  /** Adds or replaces the link to a region. It needs `admin` on the cluster. */
  readonly AddRegion: Method<AddRegionRequest, AddRegionResponse>;
  /**
   * Removes a link with its copies. It needs `admin` on the cluster, and fails with
   * INVALID_ARGUMENT while the settings of a service name the region.
   */
  readonly RemoveRegion: Method<RemoveRegionRequest, RemoveRegionResponse>;
  /**
   * Lists a service's suspects: instances that timed out and are still tracked, whether or not they
   * are served to clients. Instances restored from a backup are not included; Instances lists
   * those.
   */
  readonly Suspects: Method<SuspectsRequest, SuspectsResponse>;
  /**
   * Says whether each instance of a service receives traffic from callers without a filter, and why
   * not. It includes the copies from all regions, and the suspects that are not served.
   */
  readonly Explain: Method<ExplainTrafficRequest, ExplainTrafficResponse>;
  /**
   * Removes all suspects (timed-out instances that may still be alive) of a service, whether or not
   * they are served to clients.
   */
  readonly DropSuspects: Method<DropSuspectsRequest, DropSuspectsResponse>;
  /**
   * Records an instance's ID as the primary of its service, until another one gains the tag. It fails
   * with NO_NODE if the instance is not registered, and with INVALID_ARGUMENT if it does not have
   * the tag role=primary.
   */
  readonly Promote: Method<PromoteRequest, PromoteResponse>;
  /**
   * Removes the primary record of a service and the precedence of gained tags, so that the health of
   * the claimants decides. It fails with NO_NODE if there is neither.
   */
  readonly ResetPrimary: Method<ResetPrimaryRequest, ResetPrimaryResponse>;
  /**
   * Returns the last 50 ended registrations of a service, each with the reason why the instance was
   * deregistered.
   */
  readonly Departures: Method<DeparturesRequest, DeparturesResponse>;
  /**
   * Registers an instance for as long as the stream stays open, so that a client in any language
   * can register with a single call. The member keeps the session alive while the connection
   * responds to keepalive pings. Cancelling the call deregisters the instance immediately. After a
   * lost connection, the instance stays registered for `grace_ms`. Set `heartbeat_interval_ms`, so
   * that you can leave a hung member within seconds.
   *
   * Do not retry the following errors, because a retry would fail again or undo a deliberate
   * decision. Each is listed as gRPC status and ErrorDetail `code`:
   * - ABORTED, DEREGISTERED: an operator or client deregistered the instance.
   * - ALREADY_EXISTS, ID_IN_USE: another server holds the requested ID.
   * - PERMISSION_DENIED, DENIED: an operator has blocked the ID, or the caller may not register
   * this service.
   * - INVALID_ARGUMENT: the request is invalid.
   *
   * After any other status, retry on another member.
   */
  readonly RegisterStream: Method<RegisterStreamRequest, RegisterStreamResponse>;
  /**
   * Changes the state of an instance that the caller registered with RegisterStream, for example to
   * DRAINING before shutdown. Call it on the same channel as RegisterStream: only the member that
   * serves that stream knows the registration, and any other returns NO_NODE.
   */
  readonly SetState: Method<SetStateRequest, SetStateResponse>;
  /**
   * Reports the result of one health check of an instance that the caller registered with
   * RegisterStream. Like SetState, it must use the same channel. An unknown check ID adds a check.
   * A result that does not change the check's status causes no write.
   */
  readonly ReportCheck: Method<ReportCheckRequest, ReportCheckResponse>;
  /**
   * Deregisters an instance that the caller registered with RegisterStream, and ends that stream with
   * DEREGISTERED. Unlike a cancellation, it has a response, so a process can wait for it before it
   * exits. Like SetState, it must use the same channel.
   */
  readonly CloseRegistration: Method<CloseRegistrationRequest, CloseRegistrationResponse>;
  /** Responds to a `ping` of RegisterStream. Like SetState, it must use the same channel. */
  readonly AnswerPing: Method<AnswerPingRequest, AnswerPingResponse>;
  /**
   * Creates or renews a TTL registration, for programs that cannot keep a stream open, such as cron
   * jobs, scripts and HTTP clients. Any member accepts a renewal, and an unchanged renewal causes
   * no write. The instance is deregistered if it is not renewed within `ttl_ms`.
   */
  readonly RegisterTtl: Method<RegisterTtlRequest, RegisterTtlResponse>;
  /**
   * Immediately removes the caller's TTL registration. A registration is owned by an identity
   * together with the registered address and port. Fails with NO_NODE if the identity has no such
   * registration, and with ID_IN_USE if another server with the same identity owns it.
   */
  readonly DeregisterTtl: Method<DeregisterTtlRequest, DeregisterTtlResponse>;
};

/**
 * Lifecycle state of an instance. Only instances in state UP receive traffic, so treat an
 * unspecified or unknown state in a response as DOWN.
 */
export const InstanceState = {
  UNSPECIFIED: 0,
  STARTING: 1,
  UP: 2,
  DRAINING: 3,
  DOWN: 4,
} as const;

/** A registered server of a service. */
export interface Instance {
  readonly service: string;
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  /** Full URL of the instance: protocol://address:port/base_path. */
  readonly url: string;
  /**
   * Load-balancing weight, relative to the other instances in state UP; 0 means no traffic.
   * Instances and Subscribe return the effective weight, unless the request sets `applies_splits`.
   */
  readonly weight: number;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly state: number;
  /**
   * Position in the service's order of registration, by which instance lists are sorted. It starts
   * again at 0 when the service was removed, as after a minute without instances and settings.
   * `create_revision` never starts again.
   */
  readonly sequence: number;
  /** Revision of the instance's latest change. */
  readonly revision: number;
  readonly createRevision: number;
  /**
   * Revision at which the instance ID was last claimed by a registration. Usable as a fencing
   * token.
   */
  readonly incarnation: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  /** True if an operator override has drained the instance. */
  readonly overridden: boolean;
  readonly ordinal: number;
  /** Registration time in Unix milliseconds, by the registering client's clock. Informational only. */
  readonly registeredAt: number;
  /** The operator override that applies to this instance, if any. */
  readonly override: Override | undefined;
  /**
   * True if the instance may be dead: it timed out or was restored from a backup, and has not
   * registered since. A timed-out instance is listed only while it is served as a last resort.
   * Route to a suspect by its state and effective weight, but do not count it as healthy.
   */
  readonly suspect: boolean;
  /** The instance's health checks. `state` already reflects them: a critical check makes it DOWN. */
  readonly checks: readonly HealthCheck[];
  /** Not empty while the instance is in maintenance mode, which makes it DOWN. */
  readonly maintenance: readonly Maintenance[];
  /**
   * What the cluster has decided about the instance. No client can set these:
   * - failOpen: "true" while the instance is served in spite of its critical checks.
   * - neverPassed: "true" while a check of the instance has been critical since it first registered,
   * or since its drain ended.
   * - recheckRevision: the revision at which its drain ended, while a check has yet to run again.
   * - host: the name of the host whose agent advertises the instance's `host` or address.
   * - hostAddress: the address of that host's agent, if the instance has another or has Consul data.
   * - hostChecks: the checks of its host, as a JSON list of `id` and `status`. `state` reflects them.
   * - checkScope: on a check of a host, the services that it can fail, as a JSON list.
   * - drainedHost: the name of the host whose drain covers the instance.
   * - primary: on an instance with the tag role=primary, "current" if it is the primary, and
   * otherwise "standby", or "superseded" if the record of Promote does not name it.
   * - primarySince: the revision since which this registration has that tag.
   * - primaryGained: "true" if it gained that tag while it was running or by a restart, until a reset.
   * - failover: the region to which the service has failed over. Only its copies receive traffic.
   * - staleSince: when a stale copy was last confirmed, in Unix milliseconds.
   */
  readonly annotations: Readonly<Record<string, string>>;
  /**
   * The host as the instance named it, or empty. The instance's host is the first that is set of the
   * annotation `host`, this field and `address`.
   */
  readonly host: string;
  /** The region from which this copy was imported. Empty for a local instance. */
  readonly region: string;
  /**
   * Why the instance is not healthy, the most significant reason first. Empty if it is healthy.
   * - Excluded: drained, host_drained, invalid_address, reported_starting, reported_draining,
   * reported_down, maintenance, no_port, no_response, no_result.
   * - Timed out: session_timeout, check_timeout, remote_suspect.
   * - Failing: check_failed, host_check_failed.
   * - Unconfirmed: restored, stale_copy.
   * Later versions can add reasons. Route by `state` and `weight`, which reflect them.
   */
  readonly reasons: readonly string[];
}

/** The result of a health check that an instance's owner runs itself. */
export interface CheckReport {
  /** Unique among the checks of one instance, at most 512 bytes. */
  readonly id: string;
  /** One of ttl, http, tcp, grpc or custom. Default: custom. */
  readonly kind: string;
  /** One of passing, warning or critical. */
  readonly status: string;
  /** Describes the result, in at most 4096 bytes. Every reader of the service can see it. */
  readonly output: string;
  /**
   * True if the check is critical because there was no response at all. The instance can then become
   * a suspect.
   */
  readonly timedOut: boolean;
  /** True if the check is critical because its connection was refused, or its host name is unknown. */
  readonly connectFailed: boolean;
  readonly recheckRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly recheckRevisionSet?: 'recheckRevision';
}

/** Per-service settings that are distributed to all clients of the service. */
export interface ServiceSettings {
  /** Name of the load-balancing policy. If empty, each client uses its own policy. */
  readonly policy: string;
  /**
   * Protection threshold, in percent. While healthy instances make up less than this percentage of
   * healthy plus suspect (timed-out) instances, the suspects are served too. Drained and failed
   * instances are never served. 0 means unset.
   */
  readonly minimumHealthy: number;
  /** Free-form key-value settings. */
  readonly fields: Readonly<Record<string, string>>;
  /** Version of the settings, for compare-and-set. Assigned by the cluster. */
  readonly version: number;
  /** Revision of the latest change to the settings, or 0 if they were never set. */
  readonly revision: number;
}

export interface GetServiceRequest {
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
}

export interface GetServiceResponse {
  readonly service: string;
  readonly exists: boolean;
  readonly settings: ServiceSettings | undefined;
  readonly instances: number;
  /** Number of clients that watch this service on the responding member. */
  readonly subscribers: number;
  readonly revision: number;
  /** Milliseconds until all callers, including those that poll, know that an instance is draining. */
  readonly drainWaitMs: number;
  readonly release: Release | undefined;
  /**
   * The slowest reader or the setting that determines `drain_wait_ms`. Empty if the wait is the
   * minimum, or if the caller may not operate the service.
   */
  readonly drainWaitCause: string;
}

export interface SetServiceRequest {
  readonly service: string;
  readonly settings: ServiceSettings | undefined;
  readonly version: number | undefined;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
  /** Name of the oneof field that is set. */
  readonly versionSet?: 'version';
}

export interface SetServiceResponse {
  readonly settings: ServiceSettings | undefined;
  readonly revision: number;
}

export interface SetOverrideRequest {
  readonly service: string;
  readonly id: string;
  /**
   * The override action. "drain" reports the instance as DRAINING regardless of its own state.
   * "block" removes the instance and blocks its ID from registering.
   */
  readonly action: string;
  readonly actor: string;
  readonly reason: string;
  /** Expiry time of the override in Unix milliseconds. If 0, it applies until it is removed. */
  readonly until: number;
  /** If true, drains the instance even if it is the last capacity of its service. */
  readonly force: boolean;
  /**
   * If set, the request fails with BAD_VERSION unless this is the `revision` of the instance's own
   * override, or 0 if it has none. Cluster versions before 14 ignore it.
   */
  readonly overrideRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly overrideRevisionSet?: 'overrideRevision';
}

export interface SetOverrideResponse {
  readonly revision: number;
}

export interface RemoveOverrideRequest {
  readonly service: string;
  readonly id: string;
  readonly actor: string;
  readonly reason: string;
  /**
   * If set, the request fails with BAD_VERSION unless this is the `revision` of the instance's own
   * override. It succeeds if there is none. Cluster versions before 14 ignore it.
   */
  readonly overrideRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly overrideRevisionSet?: 'overrideRevision';
}

export interface RemoveOverrideResponse {
  readonly revision: number;
}

export interface OverridesRequest {
  /** Service whose overrides to list. If empty, lists the overrides of all services. */
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  readonly limit: number;
  /** Pagination cursor ("service/id"): the `next_after` of the previous response. */
  readonly after: string;
}

export interface OverrideOf {
  readonly service: string;
  readonly id: string;
  readonly override: Override | undefined;
}

export interface OverridesResponse {
  readonly overrides: readonly OverrideOf[];
  readonly revision: number;
  readonly nextAfter: string;
}

/** Declares the stream's session to be that of a host's agent. The agent is down when it ends. */
export interface AnnounceHostRequest {
  readonly host: string;
  /** The address at which other hosts reach this one. */
  readonly address: string;
  /** These replace the agent's earlier ones. Each list has at most 16 entries. */
  readonly problems: readonly string[];
  readonly refusals: readonly RefusedRegistration[];
  /**
   * A random ID that lasts as long as the agent's data directory: 1 to 40 letters, digits or
   * underscores. A host's drain ends when only agents with other IDs run under its name.
   */
  readonly agentId: string;
}

/** A service of which an agent cannot register an instance. */
export interface RefusedRegistration {
  readonly service: string;
  /** The error code of the refusal, such as DENIED. */
  readonly code: string;
}

/** A machine on which instances run. Names ignore case. */
export interface Host {
  /** The name that its agent or its instances gave it, or else its address. */
  readonly name: string;
  /** Empty if the host has no agent. It has several if machines share a name. */
  readonly agents: readonly HostAgent[];
  readonly drain: HostDrain | undefined;
  /** The instances that the caller may read, sorted by service and ID. */
  readonly instances: readonly Instance[];
}

export interface HostAgent {
  /** The address that the agent advertises. */
  readonly address: string;
  /** False once the agent's session has ended. */
  readonly isUp: boolean;
  /** When `is_up` last changed, in Unix milliseconds by the leader's clock. */
  readonly since: number;
  /** The reasons why the agent needs an operator, such as `down` or `stale`. The set is open-ended. */
  readonly problems: readonly string[];
  /** Only those of services that the caller may read. */
  readonly refusals: readonly RefusedRegistration[];
}

export interface HostDrain {
  readonly actor: string;
  readonly reason: string;
  /** Expiry time in Unix milliseconds. If 0, the drain applies until it is lifted. */
  readonly until: number;
  readonly revision: number;
  /**
   * The services that it covers: those that were on a host without an agent, or else all that its
   * author could operate. Each is a name, or a prefix followed by `*`.
   */
  readonly services: readonly string[];
}

export interface HostsRequest {
  /**
   * If set, lists only the host with this name or address. Its instances then include those of
   * other hosts at its addresses.
   */
  readonly host: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size in hosts and instances, at most 1000 (0 means 1000). */
  readonly limit: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: string;
  /** If set, lists only the hosts whose agent reports a refused registration of this service. */
  readonly refusedService: string;
  /** If true, lists only the hosts that have an agent or a drain, without their instances. */
  readonly recordsOnly: boolean;
}

export interface HostsResponse {
  /**
   * The last host of a page may be the first of the next, with its remaining instances. A page
   * may be empty although others follow.
   */
  readonly hosts: readonly Host[];
  readonly revision: number;
  /** Cursor for the next page, or empty on the last page. */
  readonly nextAfter: string;
}

export interface DrainHostRequest {
  /** The name of the host, or an address that its agent advertises. */
  readonly host: string;
  readonly actor: string;
  readonly reason: string;
  /** Expiry time of the drain in Unix milliseconds. If 0, it applies until it is lifted. */
  readonly until: number;
  /** If true, drains the host even if it is unknown or has the last capacity of a service. */
  readonly force: boolean;
  /**
   * If set, the request fails with BAD_VERSION unless this is the `revision` of the host's drain,
   * or 0 if it has none. Cluster versions before 15 ignore it.
   */
  readonly overrideRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly overrideRevisionSet?: 'overrideRevision';
}

export interface DrainHostResponse {
  readonly revision: number;
}

export interface UndrainHostRequest {
  readonly host: string;
  readonly actor: string;
  readonly reason: string;
  /**
   * If set, the request fails with BAD_VERSION unless this is the `revision` of the host's drain.
   * It succeeds if there is none. Cluster versions before 14 ignore it.
   */
  readonly overrideRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly overrideRevisionSet?: 'overrideRevision';
}

export interface UndrainHostResponse {
  readonly revision: number;
}

export interface RemoveHostRequest {
  readonly host: string;
  readonly actor: string;
  readonly reason: string;
  /**
   * If set, the request fails with BAD_VERSION if the host has a drain with another `revision`.
   * Cluster versions before 15 ignore it.
   */
  readonly overrideRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly overrideRevisionSet?: 'overrideRevision';
}

export interface RemoveHostResponse {
  readonly revision: number;
}

/** Set either `host`, or `service` and `ids`. A host is authorized and looked up as in DrainHost. */
export interface PreviewDrainRequest {
  readonly host: string;
  readonly service: string;
  readonly ids: readonly string[];
  readonly consistency: number;
  readonly minRevision: number;
}

export interface DrainImpact {
  readonly service: string;
  /** Number of healthy instances before the drain. */
  readonly up: number;
  /** Number of healthy instances after the drain. */
  readonly remaining: number;
  /** Why the drain needs `force`, or empty if it does not. */
  readonly warning: string;
  /** How many of `remaining` receive no traffic, such as those of an idle version or with weight 0. */
  readonly withoutTraffic: number;
}

export interface PreviewDrainResponse {
  /** The host that would be drained, which for the address of an agent is that agent's host. */
  readonly host: string;
  /** One entry for each affected service, sorted by name. */
  readonly impacts: readonly DrainImpact[];
  readonly revision: number;
}

export interface DeparturesRequest {
  readonly service: string;
  /** Instance ID to filter by. If empty, returns the deregistration records of all instances. */
  readonly id: string;
  readonly consistency: number;
  readonly minRevision: number;
}

/** Record of an ended registration: which instance left the catalog, when and why. */
export interface Departure {
  readonly service: string;
  readonly id: string;
  /** Revision of the change that ended the registration. */
  readonly revision: number;
  /** Time at which the instance was deregistered, in Unix milliseconds by the leader's clock. */
  readonly time: number;
  /**
   * Why the registration ended: closed, disconnected, expired, deregistered, revoked, restored or
   * replaced.
   */
  readonly reason: string;
  readonly address: string;
  readonly port: number;
  readonly sequence: number;
  readonly createRevision: number;
  readonly incarnation: number;
  /** ID of the session that owned the registration, or 0 for a static registration. */
  readonly session: number;
  readonly sessionTimeoutMs: number;
  readonly graceMs: number;
  /** Name of the member that the session was attached to, or its ID if the name is unknown. */
  readonly member: string;
  /** The operator who removed the instance, or the address of the server that took over its ID. */
  readonly actor: string;
  /** The reason given by the operator, or a note that the instance's token expired. */
  readonly actorReason: string;
  /** Name of the instance's host. Empty if it had none, and in records before cluster version 14. */
  readonly host: string;
}

export interface DeparturesResponse {
  /** The records of deregistered instances, oldest first. */
  readonly departures: readonly Departure[];
  readonly revision: number;
}

export interface ServicesRequest {
  readonly consistency: number;
  readonly minRevision: number;
  readonly limit: number;
  readonly after: string;
}

export interface ServiceSummary {
  readonly service: string;
  readonly instances: number;
  /**
   * Expected number of instances in state UP, from the "expected" field of the service settings. 0
   * if unset.
   */
  readonly expected: number;
  /**
   * Number of instances in state UP. In all per-state counts, a suspect (timed-out) instance is
   * counted only under `suspect`.
   */
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  readonly suspect: number;
  /** Number of instances by which the UP count falls short of `expected`. */
  readonly missing: number;
  /**
   * When the instances that determine the service's health changed, or else any count, in Unix
   * milliseconds.
   */
  readonly since: number;
  /**
   * Service health: "healthy", "degraded" or "down". The web UI, the CLI and the metrics display
   * this value.
   */
  readonly health: string;
  /**
   * Reason for the health value, such as "ok", "calls_failing" or "version_shortage".
   * docs/reference/metrics.md lists all reasons.
   */
  readonly reason: string;
  /**
   * Number of instances that timed out or disconnected in the last 15 minutes and were not
   * replaced, at most 50. Always 0 if `expected` is set.
   */
  readonly lost: number;
  /** Fraction of calls that failed in the last one to two minutes, from 0 to 1. */
  readonly failedShare: number;
  /** The rollout that is in progress. Unset if there is none. */
  readonly rollout: RolloutSummary | undefined;
  /** Unset unless there is a split, a healthy instance is idle, or an unapproved version serves. */
  readonly versions: VersionSummary | undefined;
  /** The slowest reader, if the service's drain wait ends before that reader has seen the drain. */
  readonly cutOffReader: CutOffReader | undefined;
}

/** A reader whose lag exceeds the drain wait. If it calls from its last list, it calls stopped servers. */
export interface CutOffReader {
  /** Describes the reader. Empty if the caller may not operate the service. */
  readonly reader: string;
  /** Milliseconds until the reader has seen a change. */
  readonly lagMs: number;
  /** Milliseconds that a draining instance of the service waits. */
  readonly drainWaitMs: number;
}

/**
 * What a service's split and approved version do to its local instances now. Its texts are
 * truncated to 256 bytes.
 */
export interface VersionSummary {
  /** Number of healthy instances that receive no traffic because of their version. */
  readonly idle: number;
  /**
   * Whether the service has an approved version. Without one, idle instances receive traffic once
   * the other version of the split is gone.
   */
  readonly requiresRollout: boolean;
  /** Up to ten of the versions that serve for lack of an approved one, as TAG=VALUE, sorted. */
  readonly unapproved: readonly string[];
  /** Unset if the service has no split. */
  readonly split: SplitSummary | undefined;
}

/** A split's weight beside the share of the traffic that its new version really has. */
export interface SplitSummary {
  /** The new version, as TAG=VALUE. */
  readonly version: string;
  /** Percentage of users that the split assigns to the new version. */
  readonly weight: number;
  /**
   * Percentage of the local traffic that routing gives the new version. It differs from `weight`
   * if the split does not apply, for example after a third version has replaced the old one.
   */
  readonly share: number;
  /** "running", "paused", "done" or "rolled_back" if a rollout has set the split. Otherwise empty. */
  readonly rolloutState: string;
}

/** A rollout in progress. Its texts are truncated to 256 bytes. */
export interface RolloutSummary {
  /** The new version, as TAG=VALUE. */
  readonly version: string;
  /** The weight of the current step. `SplitSummary.share` is the traffic that the version has. */
  readonly weight: number;
  /** "running", "waiting", "paused" or "held". A held rollout needs an operator's attention. */
  readonly phase: string;
  /** Why the rollout waits or is held. Empty otherwise. */
  readonly reason: string;
}

export interface ServicesResponse {
  readonly services: readonly ServiceSummary[];
  readonly revision: number;
  /** Empty on the last page. Any page may have fewer services than the limit. */
  readonly nextAfter: string;
}

/** Selects instances by tags, zone and state. An empty field matches every instance. */
export interface InstanceFilter {
  readonly tags: Readonly<Record<string, string>>;
  readonly zone: string;
  readonly states: readonly number[];
  /**
   * Lists only this region, and never fails over. "local" is the cluster's own region, and "*" lists
   * all. Fails with INVALID_ARGUMENT if the service is not imported from the region, and with
   * NO_INSTANCE if its copies are not loaded yet or have expired.
   */
  readonly region: string;
}

export interface InstancesRequest {
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  readonly filter: InstanceFilter | undefined;
  /**
   * Page size, at most 1000 (0 means 1000). The filter is applied after the limit, so a page may
   * hold fewer instances.
   */
  readonly limit: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: string;
  /**
   * If true, the client applies the traffic split itself and receives all instances with their
   * registered weights. Otherwise it receives the effective instances, computed after filtering and
   * across all pages:
   * - Weights are scaled to give each version of a split its share of traffic.
   * - At 0% or 100%, the idle version is omitted, unless the other version has no instance in state
   * UP.
   * - If all instances in state UP have weight 0, they get equal positive weights.
   */
  readonly appliesSplits: boolean;
  /**
   * If true, the client calls none of the instances. Otherwise a draining instance waits for the
   * client's next read.
   */
  readonly inspectOnly: boolean;
}

export interface InstancesResponse {
  /** The instances, in registration order. */
  readonly instances: readonly Instance[];
  readonly revision: number;
  /**
   * Cursor for the next page, or empty on the last page. Pages are read at different revisions, so
   * they can reflect concurrent changes.
   */
  readonly nextAfter: string;
}

export interface SubscribeRequest {
  readonly service: string;
  readonly filter: InstanceFilter | undefined;
  /**
   * If nonzero, resumes the subscription with the changes after this revision, provided that the
   * event history still covers it. The current settings follow them.
   *
   * The stream starts with a resync snapshot instead if it has a filter and the service has changed,
   * or if the effective instances differ from the registered ones, or may have differed at that
   * revision.
   */
  readonly afterRevision: number;
  /**
   * If true, the client applies the traffic split itself, as in InstancesRequest. It receives the
   * split in `release`.
   */
  readonly appliesSplits: boolean;
  /** If nonzero, the stream has heartbeats. See `Heartbeat`. */
  readonly heartbeatIntervalMs: number;
  /** If true, the stream has `split_routing` messages. It excludes `applies_splits`. */
  readonly withSplitRouting: boolean;
  /** If true, the stream has `penalties` messages. */
  readonly withPenalties: boolean;
}

/**
 * What a caller needs to keep a user on one side of a traffic split, and to label its call reports.
 * An instance's *version* is the value of its tag `tag`, or empty. Copies from a region have no side.
 */
export interface SplitRouting {
  /** Empty if the service has no split. No other field is then set. */
  readonly tag: string;
  /** The version of the new side. All others belong to the old side. */
  readonly newVersion: string;
  /** The versions that a rollout compares with the new one. */
  readonly oldVersions: readonly string[];
  /** The `ServiceCalls.split` of calls to `new_version` and `old_versions`. */
  readonly stage: string;
  /** True while both sides receive traffic. Otherwise, ignore the keys of calls. */
  readonly pinsKeys: boolean;
  /**
   * A key belongs to the new side if the MurmurHash3 (x86, 32 bits, unsigned) of its UTF-8 bytes
   * with this seed is less than `hash_threshold`.
   */
  readonly hashSeed: number;
  readonly hashThreshold: number;
}

export interface SubscribeResponse {
  readonly snapshot: InstanceSnapshot | undefined;
  readonly changes: InstanceChanges | undefined;
  readonly bookmark: number | undefined;
  readonly stale: Stale | undefined;
  readonly live: number | undefined;
  /**
   * The service settings. Sent after the first snapshot, after each resync snapshot, and whenever
   * they or the release state change.
   */
  readonly settings: ServiceSettings | undefined;
  /** Sent on request before the stream's first instances, and whenever it changes. */
  readonly splitRouting: SplitRouting | undefined;
  /** Sent on request, whenever the list changes. Every stream starts with an empty list. */
  readonly penalties: Penalties | undefined;
  /** The release state. Set in every message that has `settings`. */
  readonly release: Release | undefined;
  /** If set, the message has nothing else. */
  readonly heartbeat: Heartbeat | undefined;
  /**
   * The cluster epoch that this stream's revisions belong to. Set only in the first message that is
   * not a heartbeat.
   */
  readonly clusterEpoch: string;
  /** Name of the oneof field that is set. */
  readonly kind?:
    | 'snapshot'
    | 'changes'
    | 'bookmark'
    | 'stale'
    | 'live'
    | 'settings'
    | 'splitRouting'
    | 'penalties';
}

export interface InstanceSnapshot {
  readonly instances: readonly Instance[];
  readonly revision: number;
  /** True if this is a resync snapshot, which replaces changes that the client missed. */
  readonly resync: boolean;
  /** True if the snapshot continues in the next message. Clients must not use a partial snapshot. */
  readonly more: boolean;
  /**
   * True if the resync happened because the requested revision belongs to another cluster epoch.
   * The client must discard all state from that epoch.
   */
  readonly epochChanged: boolean;
  /**
   * Milliseconds since the cluster resumed after its last restore or recovery; 0 if it had none.
   * During the first minute, a client's earlier list of instances may be better than the snapshot.
   */
  readonly epochAgeMs: number;
  /**
   * If nonzero, the cluster was restored or replaced, and servers are still registering again. For
   * this many milliseconds, prefer the list that you have, and hide instances with the reason
   * `restored`. It is set only if the call has `after_revision` and the header of another epoch.
   */
  readonly keepPreviousMs: number;
}

/** On an unspecified or unknown type, subscribe again without `after_revision`. */
export const ChangeType = {
  UNSPECIFIED: 0,
  JOIN: 1,
  CHANGE: 2,
  LEAVE: 3,
} as const;

export interface InstanceChange {
  readonly type: number;
  readonly instance: Instance | undefined;
  /**
   * LEAVE only. One of closed, disconnected, expired, deregistered, revoked or restored, or:
   * - filtered: the instance is still registered, but no longer matches the filter or belongs to
   * an idle version.
   * - unknown: the subscriber fell so far behind that the reason is no longer retained.
   */
  readonly reason: string;
}

/** All instance changes made at one revision. */
export interface InstanceChanges {
  readonly revision: number;
  readonly changes: readonly InstanceChange[];
  /** True if this revision's changes continue in the next message. */
  readonly more: boolean;
  /**
   * True if the changes of several revisions were coalesced, because the client was slow or the
   * effective instances differ from the registered ones. They then hold only the net
   * change of each instance between the last delivered state and `revision`. An instance that
   * joined and left in between is omitted. One that left and rejoined (with a new create_revision)
   * appears as a LEAVE followed by a JOIN. One that was taken over is a CHANGE with a new
   * incarnation. Tree watches are never coalesced.
   */
  readonly coalesced: boolean;
}

export interface RegisterRequest {
  readonly service: string;
  /** Instance ID. Default: <address>-<port>. */
  readonly id: string;
  /** Address that clients connect to. Default: the source address of this call. */
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  readonly weight: number | undefined;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  /** Initial state of the instance. Default: UP. */
  readonly state: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  /** If true, takes over the instance ID even if another live registration holds it. */
  readonly takeover: boolean;
  /** If true, the instance needs no session and stays registered until it is deregistered. */
  readonly static: boolean;
  /**
   * Reserved; leave unset. A unary call that specifies a session is rejected, and a request on a
   * session stream always uses that stream's session.
   */
  readonly session: number;
  readonly secret: Uint8Array;
  /**
   * Registration time in Unix milliseconds, by the client's clock. Must not change when the request
   * is retried.
   */
  readonly registeredAt: number;
  /** The instance's own health checks with their current results, at most 16. */
  readonly checks: readonly CheckReport[];
  readonly maintenance: string | undefined;
  /** Lists `maintenance` with the scope "host". It does not affect the host's other instances. */
  readonly isHostMaintenance: boolean;
  /** Name of the host on which the instance runs. Default: the host that has its address. */
  readonly host: string;
  /**
   * The Consul or Eureka fields of the instance, as `rollcall mirror` and `rollcall agent` send them.
   * It requires the tag `mirrored-from` and the `operate` permission on the service, except for
   * Consul's data that has the instance's own ID and no node.
   */
  readonly protocolData: ProtocolData | undefined;
  /**
   * If true, fails with ID_IN_USE while any registration that has not timed out holds the ID, even at
   * the same address and port. A replaced server waits for its ID with it. It excludes `takeover`.
   */
  readonly ifFree: boolean;
  /**
   * If true, never replaces another live registration. It fails with REPLACED if the holder has the
   * same address and port, and with ID_IN_USE otherwise. A holder with the same `registered_at` is the
   * same registration. Set it after a lost session. It excludes `takeover` and `if_free`.
   */
  readonly unlessLive: boolean;
  /**
   * A JSON object with the fields that only ZooKeeper clients read, such as Curator's `payload`, as
   * `rollcall mirror` sends them. They are stored in the instance's node.
   */
  readonly curatorFields: string;
  /** Name of the oneof field that is set. */
  readonly weightSet?: 'weight';
  /** Name of the oneof field that is set. */
  readonly maintenanceSet?: 'maintenance';
}

export interface RegisterResponse {
  readonly instance: Instance | undefined;
  readonly revision: number;
  /**
   * True if the registration took over an existing instance and kept its position in the instance
   * list.
   */
  readonly tookOver: boolean;
}

/** Replaces the properties, the checks and the maintenance mode of an instance in one revision. */
export interface UpdateInstanceRequest {
  /** The complete new state. `protocol_data` must be unset, because an update cannot change it. */
  readonly instance: RegisterRequest | undefined;
  /**
   * Incarnation of the registration to update. If it does not match the current one, the request
   * fails with REPLACED.
   */
  readonly incarnation: number;
  /** If not 0, the request fails with BAD_VERSION unless this is the `revision` of the instance. */
  readonly revision: number;
}

export interface DeregisterRequest {
  readonly service: string;
  readonly id: string;
  /** Deregister only this incarnation of the instance. 0 matches any incarnation. */
  readonly incarnation: number;
  /**
   * If set, the request counts as an operator action and is recorded in the audit log under this
   * actor.
   */
  readonly actor: string;
  /**
   * The operator's reason. Without an actor, the session that owns the instance sets it to say how
   * the server has failed. The instance then counts as lost, like one that has disconnected.
   */
  readonly reason: string;
}

export interface DeregisterResponse {
  readonly revision: number;
}

export interface SuspectsRequest {
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size, at most 1000 (0 means 1000). A page holds fewer entries if the instances are large. */
  readonly limit: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: string;
}

/** An instance that timed out and has not re-registered. */
export interface Suspect {
  /**
   * The instance as it was before the timeout, with any drain override applied. `sequence`,
   * `create_revision` and `ordinal` are 0 while it is not listed in the catalog.
   */
  readonly instance: Instance | undefined;
  /** "session" if the instance's session or lease timed out, and "probe" if a check did. */
  readonly source: string;
  /** True if this timed-out instance is included in the instance lists returned to clients. */
  readonly served: boolean;
  /** Time of the timeout in Unix milliseconds, by the leader's clock. */
  readonly timedOutAt: number;
  /** Duration of the timeout that expired, in milliseconds. */
  readonly timeoutMs: number;
  /** Time at which the suspect is removed unless it re-registers, in Unix milliseconds. */
  readonly expiresAt: number;
}

export interface SuspectsResponse {
  /**
   * The suspects (timed-out instances), sorted by ID. Those that the caller may not read are
   * omitted.
   */
  readonly suspects: readonly Suspect[];
  readonly revision: number;
  /** Cursor for the next page, or empty on the last page. */
  readonly nextAfter: string;
}

export interface ExplainTrafficRequest {
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size, at most 1000 (0 means 1000). */
  readonly limit: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: string;
  /** Explains only this instance. The list is empty if it is neither registered nor a suspect. */
  readonly id: string;
}

export interface InstanceExplanation {
  readonly id: string;
  readonly receivesTraffic: boolean;
  /**
   * Without traffic: all causes, the decisive one first. With traffic: those in spite of which it is
   * served. Those of `Instance.reasons`, standby_region, idle_version or zero_weight.
   */
  readonly reasons: readonly string[];
  /** "receives traffic", "receives traffic, although ..." or "receives no traffic, because ...". */
  readonly explanation: string;
  /** The steps that together give it traffic, with commands in backticks. Empty if it has traffic. */
  readonly hints: readonly string[];
  /** The cause of the instance's shared penalty: failing or unresponsive. Empty if it has none. */
  readonly penalty: string;
}

export interface ExplainTrafficResponse {
  /** Sorted by ID. Those that the caller may not read are omitted. */
  readonly instances: readonly InstanceExplanation[];
  readonly revision: number;
  /** Cursor for the next page, or empty on the last page. */
  readonly nextAfter: string;
}

export interface DropSuspectsRequest {
  readonly service: string;
  readonly actor: string;
  readonly reason: string;
}

export interface DropSuspectsResponse {
  readonly revision: number;
  /** Number of suspects (timed-out instances) that were removed. */
  readonly instances: number;
}

export interface PromoteRequest {
  readonly service: string;
  readonly id: string;
  readonly actor: string;
  readonly reason: string;
  /**
   * If set, the request fails with BAD_VERSION if it would replace a primary with another ID. If
   * empty, it may replace none. Cluster versions before 15 ignore it.
   */
  readonly expectedPrimary: string | undefined;
  /** Name of the oneof field that is set. */
  readonly expectedPrimarySet?: 'expectedPrimary';
}

export interface PromoteResponse {
  readonly revision: number;
}

export interface ResetPrimaryRequest {
  readonly service: string;
  readonly actor: string;
  readonly reason: string;
}

export interface ResetPrimaryResponse {
  readonly revision: number;
}

export interface RegisterStreamRequest {
  readonly service: string;
  /**
   * Instance ID. Default: <address>-<port>, with a numeric suffix if another server already has
   * that ID.
   */
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  readonly weight: number | undefined;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly state: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  readonly takeover: boolean;
  /**
   * Session timeout in milliseconds. Default (0): 10000. If the member fails, the default is five
   * heartbeat intervals, at least 10000 and at most 90000, which also applies without heartbeats.
   */
  readonly sessionTimeoutMs: number;
  readonly graceMs: number | undefined;
  /** Human-readable description of the client, at most 256 bytes. */
  readonly label: string;
  /** The instance's own health checks with their current results, at most 16. */
  readonly checks: readonly CheckReport[];
  /** Name of the host on which the instance runs. Default: the host that has its address. */
  readonly host: string;
  /**
   * If true, waits until no other registration holds the ID, even at the same address and port. Set it
   * when you reopen a stream whose last status was REPLACED. It overrides `takeover`.
   */
  readonly ifFree: boolean;
  /** If nonzero, the stream has heartbeats. See `Heartbeat`. */
  readonly heartbeatIntervalMs: number;
  /**
   * Without `id`: the name of the client's machine, which makes the default ID <hostname>-<port>.
   * If another server has that ID, the instance gets <address>-<port>.
   */
  readonly hostname: string;
  /** Without `id`: distinguishes processes that share a port. It follows the port, after a hyphen. */
  readonly worker: string;
  /**
   * Without `address`: the IP address on which the server listens. It is registered unless it is a
   * wildcard. The call fails with INVALID_ARGUMENT if other machines could not reach it.
   */
  readonly listenAddress: string;
  /**
   * Without `address`: the local IP address of the client's route to this member. It replaces the
   * source address of the call as the default, which may be that of a proxy.
   */
  readonly routeAddress: string;
  /**
   * If true, cancelling the call leaves the instance registered for the session timeout. Set it when
   * you reopen a stream: a member that is too slow for you may already have taken the instance over.
   */
  readonly keepOnCancel: boolean;
  /** If true, the client calls AnswerPing for every `ping`. */
  readonly answersPings: boolean;
  /** Name of the oneof field that is set. */
  readonly weightSet?: 'weight';
  /** Name of the oneof field that is set. */
  readonly graceMsSet?: 'graceMs';
}

export const RegistrationStatus = {
  UNSPECIFIED: 0,
  REGISTERED: 1,
  /**
   * Another registration, returned in `instance`, took over the ID. The stream stays open, and
   * REGISTERED follows once the ID is free again.
   */
  REPLACED: 2,
} as const;

/** Sent once when the instance is registered, and again whenever it changes in the catalog. */
export interface RegisterStreamResponse {
  readonly instance: Instance | undefined;
  readonly state: number;
  readonly revision: number;
  readonly status: number;
  /**
   * If true, the message has nothing else. A call to the instance is overdue, and the instance has a
   * shared penalty from 250 ms after this message until the client calls AnswerPing. The member
   * repeats it every second meanwhile.
   */
  readonly ping: boolean;
  /** If set, the message has nothing else. */
  readonly heartbeat: Heartbeat | undefined;
  /**
   * The cluster epoch in which the instance is registered. Set only in the first message that is
   * not a heartbeat.
   */
  readonly clusterEpoch: string;
}

export interface SetStateRequest {
  readonly service: string;
  /** Instance ID, as returned by RegisterStream. */
  readonly id: string;
  readonly state: number;
}

export interface SetStateResponse {
  readonly revision: number;
  /**
   * If the instance is now draining: how long to wait until all of its clients have been notified.
   * Cancel the RegisterStream call after this delay.
   */
  readonly drainWaitMs: number;
}

export interface ReportCheckRequest {
  readonly service: string;
  /** Instance ID, as returned by the registration. */
  readonly id: string;
  readonly check: CheckReport | undefined;
}

export interface ReportCheckResponse {
  readonly revision: number;
}

export interface CloseRegistrationRequest {
  readonly service: string;
  /** Instance ID, as returned by RegisterStream. */
  readonly id: string;
}

export interface CloseRegistrationResponse {
  readonly revision: number;
}

export interface AnswerPingRequest {
  readonly service: string;
  /** Instance ID, as returned by RegisterStream. */
  readonly id: string;
}

export type AnswerPingResponse = Readonly<Record<never, never>>;

/**
 * The instances of a service that have a shared penalty. A caller counts it like the penalty for a
 * failed call of its own, unless its list is stale. It is no change of an instance.
 */
export interface Penalties {
  readonly service: string;
  /** Instance IDs, which replace those of the previous message. */
  readonly ids: readonly string[];
}

export interface RegisterTtlRequest {
  readonly service: string;
  /** Instance ID. Default: <address>-<port>. */
  readonly id: string;
  /** Address that clients connect to. Default: the source address of this call. */
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  readonly weight: number | undefined;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  /** State of the instance. Default: UP. */
  readonly state: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  /** If true, takes over the instance ID even if another live registration holds it. */
  readonly takeover: boolean;
  /** Time to live in milliseconds, from 2000 to 600000. Default (0): 10000. */
  readonly ttlMs: number;
  /** Human-readable description of the client, at most 256 bytes. */
  readonly label: string;
  /**
   * The instance's own health checks with their current results, at most 16. Each renewal carries
   * all of them, and causes a write only if a status changed or a check was added or removed.
   */
  readonly checks: readonly CheckReport[];
  /** Name of the host on which the instance runs. Default: the host that has its address. */
  readonly host: string;
  /** Name of the oneof field that is set. */
  readonly weightSet?: 'weight';
}

export interface RegisterTtlResponse {
  readonly instance: Instance | undefined;
  readonly revision: number;
  /**
   * Delay before the next renewal. It is one third of the TTL, so that the registration survives
   * two failed renewals.
   */
  readonly renewAfterMs: number;
  /**
   * If the instance is draining: how long to wait until all of its clients have been notified. Call
   * DeregisterTtl after this delay.
   */
  readonly drainWaitMs: number;
}

export interface DeregisterTtlRequest {
  readonly service: string;
  readonly id: string;
  /**
   * The registered address and port, as returned by RegisterTtl. Optional, but without them a
   * server might remove a successor that has the same ID and identity.
   */
  readonly address: string;
  readonly port: number;
}

export interface DeregisterTtlResponse {
  readonly revision: number;
}

export interface RegionsRequest {
  readonly consistency: number;
  readonly minRevision: number;
}

export interface RegionsResponse {
  /** The name of the cluster's own region, which is also its Consul datacenter. */
  readonly local: string;
  readonly clusterId: string;
  readonly links: readonly RegionLink[];
  /** The member's time in Unix milliseconds, from which ages are computed. */
  readonly time: number;
  readonly revision: number;
}

/** A namespace's link to the namespace of the same name in another region. */
export interface RegionLink {
  readonly region: string;
  /** The client addresses of the remote members, as HOST:PORT. */
  readonly endpoints: readonly string[];
  /** The remote cluster, which is pinned at the first contact. Empty until then. */
  readonly clusterId: string;
  /** The revision at which the link was last added. */
  readonly revision: number;
  /** The imports of the services that the client may read. */
  readonly imports: readonly ServiceImport[];
}

/** The import of one service from one region. */
export interface ServiceImport {
  readonly service: string;
  /**
   * "pending" until the first snapshot, then "current". Without confirmation from a remote leader,
   * it is "stale" after 10 s, and "expired" after 1 h, when the copies are removed.
   */
  readonly state: string;
  /** When confirmations stopped, in Unix milliseconds. 0 while they arrive. */
  readonly unconfirmedSince: number;
  /** Why confirmations stopped, or why instances are skipped. */
  readonly error: string;
  /** The remote cluster epoch that the copies are from. */
  readonly clusterEpoch: string;
  readonly copies: number;
  /** When the service failed over to this region, in Unix milliseconds, or 0 if it has not. */
  readonly selectedSince: number;
  /** The revision of the last update. */
  readonly revision: number;
}

export interface AddRegionRequest {
  /** The name that the remote cluster has for its region. */
  readonly region: string;
  /** The client addresses of 1 to 16 remote members, as HOST:PORT. */
  readonly endpoints: readonly string[];
  /** The 1 to 500 services to import. The copies of all others are removed. */
  readonly services: readonly string[];
  readonly actor: string;
  readonly reason: string;
}

export interface AddRegionResponse {
  readonly revision: number;
}

export interface RemoveRegionRequest {
  readonly region: string;
  readonly actor: string;
  readonly reason: string;
}

export interface RemoveRegionResponse {
  readonly revision: number;
}
