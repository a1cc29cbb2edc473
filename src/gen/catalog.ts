/** Generated from proto/rollcall/v1/catalog.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';
import type { Override, Stale } from './tree.js';

export type Catalog = {
  readonly Services: Method<ServicesRequest, ServicesResponse>;
  /**
   * The effective instances of a service: send traffic to those in state UP, in proportion to their
   * weights, and none to those with weight 0. See `applies_splits`.
   */
  readonly Instances: Method<InstancesRequest, InstancesResponse>;
  /**
   * The instances of a service first, then every join, change and leave. A reader that does not keep up
   * is told of each instance's latest change only (`coalesced`).
   * The instances are the effective ones, as for Instances. Under a split a joining instance gets a
   * weight on the scale of those already sent. Other weights are sent again, as CHANGE, when the
   * split changes or a side's share is more than 2 % (relative) off. A marked snapshot may come at
   * any time, and replaces the list.
   */
  readonly Subscribe: Method<SubscribeRequest, SubscribeResponse>;
  /**
   * Registers, with `static`, until deregistered. A registration that lives with a session goes through
   * the session's own stream, or through RegisterStream: a unary call cannot speak for a session without taking
   * it away from its stream, and is answered INVALID_ARGUMENT.
   */
  readonly Register: Method<RegisterRequest, RegisterResponse>;
  /**
   * What would come of a registration now, `static` or for a session: it is refused as that would be, or answered. Nobody is
   * registered.
   */
  readonly PreviewRegister: Method<RegisterRequest, PreviewRegisterResponse>;
  readonly Deregister: Method<DeregisterRequest, DeregisterResponse>;
  /** A service's settings and how many stand behind it. */
  readonly GetService: Method<GetServiceRequest, GetServiceResponse>;
  /** Replaces the settings; makes the service when there is none. */
  readonly SetService: Method<SetServiceRequest, SetServiceResponse>;
  /**
   * An operator's word over an instance: it survives re-registration and stands until lifted, or until
   * its time. Replaces one that stands.
   */
  readonly SetOverride: Method<SetOverrideRequest, SetOverrideResponse>;
  readonly DeleteOverride: Method<DeleteOverrideRequest, DeleteOverrideResponse>;
  readonly Overrides: Method<OverridesRequest, OverridesResponse>;
  /**
   * The instances of a service that timed out and are still remembered, served or not. Instances
   * that came back with a backup are not among them: Instances lists those.
   */
  readonly Suspects: Method<SuspectsRequest, SuspectsResponse>;
  /** Ends all suspects of a service, served or not. */
  readonly DropSuspects: Method<DropSuspectsRequest, DropSuspectsResponse>;
  /** Why did it vanish: the last 50 registrations of a service that ended. */
  readonly Departures: Method<DeparturesRequest, DeparturesResponse>;
  /**
   * Registered for as long as the call lives: the whole of registration in one call, in any language.
   * The member keeps the session alive while the connection answers keepalive. Who cancels the call leaves
   * the roll at once; after a lost connection the instance stays for `grace_ms`.
   * Final answers: somebody has decided, and calling again would fail again or undo that decision. The status,
   * and `code` of the ErrorDetail:
   * ABORTED            DEREGISTERED: an operator or a client took the instance off the roll.
   * ABORTED            REPLACED: another registration took the id. A message with that RegistrationStatus comes before.
   * ALREADY_EXISTS     ID_IN_USE: a server elsewhere has the id that was asked for.
   * PERMISSION_DENIED  DENIED: an operator keeps the id off the roll, or the caller may not register there.
   * INVALID_ARGUMENT   what was asked for can never be registered.
   * After any other status call again, at another member.
   */
  readonly RegisterStream: Method<RegisterStreamRequest, RegisterStreamResponse>;
  /**
   * Changes the state of an instance that the same caller holds, such as to DRAINING before it leaves. Ask over the
   * channel of the RegisterStream: only the member that answers that call knows it, any other says NO_NODE.
   */
  readonly SetState: Method<SetStateRequest, SetStateResponse>;
  /**
   * Registered for as long as this is said again, for programs that hold no call open: cron jobs, scripts, whatever speaks HTTP.
   * Any member takes the next one. Nothing is written while nothing differs. Without one the instance leaves after `ttl_ms`.
   */
  readonly RegisterTtl: Method<RegisterTtlRequest, RegisterTtlResponse>;
  /**
   * Ends the caller's own registration by RegisterTtl at once. The holder of a registration is an identity
   * together with the registered address and port. Fails with NO_NODE if the identity has no such
   * registration, and with ID_IN_USE if another server with that identity holds it.
   */
  readonly DeregisterTtl: Method<DeregisterTtlRequest, DeregisterTtlResponse>;
};

export const InstanceState = {
  INSTANCE_STATE_UNSPECIFIED: 0,
  STARTING: 1,
  UP: 2,
  DRAINING: 3,
  DOWN: 4,
} as const;

export interface Instance {
  readonly service: string;
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  /** protocol://address:port/base_path */
  readonly url: string;
  /**
   * Its share of the traffic, relative to the other instances in state UP; 0 means none. Instances
   * and Subscribe return the effective weight, unless the request sets `applies_splits`.
   */
  readonly weight: number;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly state: number;
  /** Its number among all that ever joined the service: the order of the roll. */
  readonly sequence: number;
  /** Of its latest change. */
  readonly revision: number;
  readonly createRevision: number;
  /** Revision of the latest claim: a fencing token. */
  readonly incarnation: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  /** An operator drained it. */
  readonly overridden: boolean;
  readonly ordinal: number;
  /** Milliseconds since 1970, the registering side's clock: for people. */
  readonly registeredAt: number;
  /** In force over it. */
  readonly override: Override | undefined;
  /**
   * It may be dead: it timed out, or was restored from a backup, and has not registered since. One
   * that timed out is listed only while it is served as a last resort. Route to a suspect by its
   * state and effective weight, but do not count it as healthy.
   */
  readonly suspect: boolean;
}

/** What a service says to all of its callers. */
export interface ServiceSettings {
  /** Name of the balancing policy; empty: the caller's own. */
  readonly policy: string;
  /**
   * The protection threshold: while fewer than this percentage of the healthy and suspect instances
   * are healthy, suspects are served too. Drained and failed instances never are. 0: unset.
   */
  readonly minimumHealthy: number;
  /** Free form. */
  readonly fields: Readonly<Record<string, string>>;
  /** For compare-and-set; set by the cluster. */
  readonly version: number;
  /** Of their latest change; 0: never set. */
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
  /** Subscribers and watches of it at the member that answers. */
  readonly subscribers: number;
  readonly revision: number;
}

export interface SetServiceRequest {
  readonly service: string;
  readonly settings: ServiceSettings | undefined;
  readonly version: number | undefined;
  /** For the audit. */
  readonly actor: string;
  readonly reason: string;
  /** Which of its members is set. */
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
   * drain: it shows DRAINING, whatever it says of itself. deregister: it goes, and its id cannot
   * register.
   */
  readonly action: string;
  readonly actor: string;
  readonly reason: string;
  /** Milliseconds since 1970; 0 until lifted. */
  readonly until: number;
}

export interface SetOverrideResponse {
  readonly revision: number;
}

export interface DeleteOverrideRequest {
  readonly service: string;
  readonly id: string;
  readonly actor: string;
  readonly reason: string;
}

export interface DeleteOverrideResponse {
  readonly revision: number;
}

export interface OverridesRequest {
  /** Empty: of all services. */
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  readonly limit: number;
  /** "service/id"; from `next_after`. */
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

export interface DeparturesRequest {
  readonly service: string;
  /** Empty: of all ids. */
  readonly id: string;
  readonly consistency: number;
  readonly minRevision: number;
}

/** A registration that ended. */
export interface Departure {
  readonly service: string;
  readonly id: string;
  /** Of the change that ended it. */
  readonly revision: number;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly time: number;
  /** closed, disconnected, expired, deregistered, revoked, restored, replaced. */
  readonly reason: string;
  readonly address: string;
  readonly port: number;
  readonly sequence: number;
  readonly createRevision: number;
  readonly incarnation: number;
  /** 0: it was static. */
  readonly session: number;
  readonly sessionTimeoutMs: number;
  readonly graceMs: number;
  /** Name, or id when the name is not known, of the member through which that session was attached. */
  readonly member: string;
  /** An operator's name, or the new holder's address. */
  readonly actor: string;
  /** The operator's reason, or "its token expired". */
  readonly actorReason: string;
}

export interface DeparturesResponse {
  /** Oldest first. */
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
  /** So many are to be UP: the field "expected" of its settings. 0: nobody has said. */
  readonly expected: number;
  /** Of the instances, so many are in each state; a suspect is counted as that alone. */
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  readonly suspect: number;
  /** Fewer are UP than expected, by so many. */
  readonly missing: number;
  /** The counts have been so since then: milliseconds since 1970. */
  readonly since: number;
  /** "healthy", "degraded" or "down". The UI, the CLI and the metrics display this value. */
  readonly health: string;
  /** Why it has this health, such as "ok" or "calls_failing". docs/reference/metrics.md lists the reasons. */
  readonly reason: string;
  /**
   * Instances that timed out or disconnected in the last 15 minutes and were not replaced, at most
   * 50. Always 0 if `expected` is set.
   */
  readonly lost: number;
  /** The share of calls that failed in the last one to two minutes, from 0 to 1. */
  readonly failedShare: number;
}

export interface ServicesResponse {
  readonly services: readonly ServiceSummary[];
  readonly revision: number;
  readonly nextAfter: string;
}

/** Empty fields do not filter. */
export interface InstanceFilter {
  readonly tags: Readonly<Record<string, string>>;
  readonly zone: string;
  readonly states: readonly number[];
}

export interface InstancesRequest {
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  readonly filter: InstanceFilter | undefined;
  /** 0 or anything above 1000 means 1000. A page holds what of that many passes the filter. */
  readonly limit: number;
  /** From `next_after`. */
  readonly after: string;
  /**
   * The client applies the routing rule itself, and gets all instances with their registered weights.
   * Otherwise it gets the effective instances, computed after the filter and over all pages:
   * - the weights give each side of a split its share;
   * - at 0 % or 100 % the idle side is left out, unless the other has no instance in state UP;
   * - if all instances in state UP have weight 0, they have equal positive weights;
   * - restored instances have weight 0 once half of the instances have registered again.
   */
  readonly appliesSplits: boolean;
}

export interface InstancesResponse {
  /** In the order of joining. */
  readonly instances: readonly Instance[];
  readonly revision: number;
  /** Not empty: more follow. Pages are not one revision: changes between them show. */
  readonly nextAfter: string;
}

export interface SubscribeRequest {
  readonly service: string;
  readonly filter: InstanceFilter | undefined;
  /**
   * Not 0: only what happened after this revision, while the history reaches that far. With a filter, a CHANGE
   * or a LEAVE may then be of an instance that did not pass before.
   * If the effective instances differ from the registered ones, or may have at that revision, the
   * stream begins with a marked snapshot instead.
   */
  readonly afterRevision: number;
  /** As in InstancesRequest. Such a client finds the split in `settings`. */
  readonly appliesSplits: boolean;
}

export interface SubscribeResponse {
  readonly snapshot: InstanceSnapshot | undefined;
  readonly changes: InstanceChanges | undefined;
  readonly bookmark: number | undefined;
  readonly stale: Stale | undefined;
  readonly live: number | undefined;
  /** After the first snapshot, after each marked one, and at every change. */
  readonly settings: ServiceSettings | undefined;
  /** In the first message: the history that this stream tells. */
  readonly clusterEpoch: string;
  /** Which of its members is set. */
  readonly kind?: 'snapshot' | 'changes' | 'bookmark' | 'stale' | 'live' | 'settings';
}

export interface InstanceSnapshot {
  readonly instances: readonly Instance[];
  readonly revision: number;
  /** It replaces what was missed. */
  readonly resync: boolean;
  /** The rest follows in the next message; only the whole may be shown. */
  readonly more: boolean;
  /** Marked because the revision asked for is of another history: nothing known from there counts here. */
  readonly epochChanged: boolean;
}

export const ChangeType = {
  JOIN: 0,
  CHANGE: 1,
  LEAVE: 2,
} as const;

export interface InstanceChange {
  readonly type: number;
  readonly instance: Instance | undefined;
  /**
   * Of a leave: closed, disconnected, expired, deregistered, revoked, restored; or filtered, when it
   * is still there and no longer passes the filter, or is on the idle side of a split; or unknown,
   * when the subscriber was so slow that the reason is no longer kept.
   */
  readonly reason: string;
}

/** All changes of one revision together. */
export interface InstanceChanges {
  readonly revision: number;
  readonly changes: readonly InstanceChange[];
  /** The rest of the revision follows in the next message. */
  readonly more: boolean;
  /**
   * The reader was slow: of each instance only where it stands now, up to `revision`, against what the
   * reader was told last. One that came and went meanwhile is not mentioned. One that left and came again
   * (another create_revision) is there twice, its LEAVE before its JOIN. One that was taken over is a
   * CHANGE with another incarnation. Watches of the tree are never coalesced.
   */
  readonly coalesced: boolean;
}

export interface RegisterRequest {
  readonly service: string;
  /** Default: <address>-<port>. */
  readonly id: string;
  /** Default: the address the call came from. */
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  readonly weight: number | undefined;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  /** Unspecified: UP. */
  readonly state: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  /** Displace a live holder of the id. */
  readonly takeover: boolean;
  /** Stays until deregistered; needs no session. */
  readonly static: boolean;
  /** Reserved for unary calls that name a session, which are refused; a stream uses its own. */
  readonly session: number;
  readonly secret: Uint8Array;
  /** Milliseconds since 1970, the registering side's clock; the same when the request is sent again. */
  readonly registeredAt: number;
  /** Which of its members is set. */
  readonly weightSet?: 'weight';
}

export interface RegisterResponse {
  readonly instance: Instance | undefined;
  readonly revision: number;
  /** An existing place on the roll was kept. */
  readonly tookOver: boolean;
}

export interface PreviewRegisterResponse {
  /** The place of whoever has the id now. */
  readonly takesOver: boolean;
  /** An operator's, which would be in force over the instance. */
  readonly override: Override | undefined;
  readonly revision: number;
}

/** Replaces what the instance says of itself. */
export interface UpdateInstanceRequest {
  readonly instance: RegisterRequest | undefined;
  /** The claim that is changed; another one answers REPLACED. */
  readonly incarnation: number;
}

export interface DeregisterRequest {
  readonly service: string;
  readonly id: string;
  /** 0: whatever claim stands. */
  readonly incarnation: number;
  /** Not empty: an operator does it, and the act is in the audit. */
  readonly actor: string;
  readonly reason: string;
}

export interface DeregisterResponse {
  readonly revision: number;
}

export interface SuspectsRequest {
  readonly service: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** 0 or anything above 1000 means 1000. A page of large instances holds fewer. */
  readonly limit: number;
  /** From `next_after`. */
  readonly after: string;
}

/** An instance that timed out, and has not registered again. */
export interface Suspect {
  /**
   * As it was before the timeout, with an operator's drain applied. `sequence`, `create_revision`
   * and `ordinal` are 0 while it is not in the catalog.
   */
  readonly instance: Instance | undefined;
  /** What timed out: session (also a lease or a TTL check), or probe. */
  readonly source: string;
  /** Whether callers are given it. */
  readonly served: boolean;
  /** Milliseconds since 1970, by the leader's clock. */
  readonly timedOutAt: number;
  /** The length of the timeout that ran out. */
  readonly timeoutMs: number;
  /** When it is forgotten, unless it registers again: milliseconds since 1970. */
  readonly expiresAt: number;
}

export interface SuspectsResponse {
  /** Sorted by id. Those that the caller may not read are left out. */
  readonly suspects: readonly Suspect[];
  readonly revision: number;
  /** Not empty: more follow. */
  readonly nextAfter: string;
}

export interface DropSuspectsRequest {
  readonly service: string;
  readonly actor: string;
  readonly reason: string;
}

export interface DropSuspectsResponse {
  readonly revision: number;
  /** So many left. */
  readonly instances: number;
}

export interface RegisterStreamRequest {
  readonly service: string;
  /** Default: <address>-<port>, with a number behind it where a server elsewhere has that. */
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
  /** 0 means 10000. */
  readonly sessionTimeoutMs: number;
  readonly graceMs: number | undefined;
  /** What the caller says of itself, for people: at most 256 bytes. */
  readonly label: string;
  /** Which of its members is set. */
  readonly weightSet?: 'weight';
  /** Which of its members is set. */
  readonly graceMsSet?: 'graceMs';
}

export const RegistrationStatus = {
  REGISTRATION_STATUS_UNSPECIFIED: 0,
  REGISTERED: 1,
  /** Another registration took the id, which `instance` shows; this call ends. */
  REPLACED: 2,
} as const;

/** The first when registered, further ones whenever the instance changes on the roll. */
export interface RegisterStreamResponse {
  readonly instance: Instance | undefined;
  readonly state: number;
  readonly revision: number;
  readonly status: number;
  /** In the first message: the history in which it is registered. */
  readonly clusterEpoch: string;
}

export interface SetStateRequest {
  readonly service: string;
  /** As the answer to the RegisterStream has it. */
  readonly id: string;
  readonly state: number;
}

export interface SetStateResponse {
  readonly revision: number;
  /** When it drains now: after so long all of its callers have heard of it. Then cancel the call of the RegisterStream. */
  readonly drainWaitMs: number;
}

export interface RegisterTtlRequest {
  readonly service: string;
  /** Default: <address>-<port>. */
  readonly id: string;
  /** Default: the address the call came from. */
  readonly address: string;
  readonly port: number;
  readonly protocol: string;
  readonly weight: number | undefined;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  /** Unspecified: UP. */
  readonly state: number;
  readonly ports: Readonly<Record<string, number>>;
  readonly basePath: string;
  /** Displace a live holder of the id. */
  readonly takeover: boolean;
  /** From 2000 to 600000; 0 means 10000. */
  readonly ttlMs: number;
  /** What the caller says of itself, for people: at most 256 bytes. */
  readonly label: string;
  /** Which of its members is set. */
  readonly weightSet?: 'weight';
}

export interface RegisterTtlResponse {
  readonly instance: Instance | undefined;
  readonly revision: number;
  /** Call again after so long: a third of the ttl, so that two calls may fail. */
  readonly renewAfterMs: number;
  /** When it drains: after so long all of its callers have heard of it. Then say DeregisterTtl. */
  readonly drainWaitMs: number;
}

export interface DeregisterTtlRequest {
  readonly service: string;
  readonly id: string;
  /**
   * The registered address and port, as in the response to RegisterTtl. Optional, but only with them can
   * a server be sure not to remove a successor that has the same id and identity.
   */
  readonly address: string;
  readonly port: number;
}

export interface DeregisterTtlResponse {
  readonly revision: number;
}
