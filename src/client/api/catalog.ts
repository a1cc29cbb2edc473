/** Public types for service registration, instance lists and service discovery. */

import type { InstanceChange } from '../../common/catalog/instance-changes.js';
import type { CallResult } from '../../common/model/error-classification.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { CheckKind, CheckStatus } from '../../common/model/health-check.js';
import type {
  Instance,
  InstanceFilter,
  InstanceLeaveReason,
  InstanceSpec,
  InstanceState,
} from '../../common/model/instance.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';
import type { PeriodicCheck } from '../../common/model/periodic-check.js';
import type { ServiceSettingsView } from './admin.js';
import type { BalancingOptions, HealthEvent, PolicyName } from './balancing.js';
import type {
  DiscoveryDescription,
  DiscoveryState,
  RegistrationDescription,
  RegistrationState,
} from './state-descriptions.js';
import type { CallOptions, ClusterEpoch, RevisionNumber } from './tree.js';

export type { ServiceSummary } from '../../common/rpc/response-views.js';

export type { InstanceFilter, InstanceLeaveReason };

/**
 * The subset of `http.Server` that registration needs. Any server with these members can be
 * registered.
 */
export interface ServerLike {
  readonly listening: boolean;
  address(): { readonly address: string; readonly port: number } | string | null;
  once(event: string, listener: (error?: Error) => void): unknown;
  off(event: string, listener: (error?: Error) => void): unknown;
  close(callback?: (error?: Error) => void): unknown;
}

/** The mutable properties of a registered instance. */
export type InstanceFields = Omit<InstanceSpec, 'service' | 'id' | 'registeredAt'>;

/** Instance properties that a caller may set. Omitted properties get their defaults. */
export type OptionalInstanceFields = {
  readonly [K in Exclude<keyof InstanceFields, 'port'>]?: InstanceFields[K] | undefined;
};

/** A port, and optionally other fields of the instance. */
export type InstanceTarget = { readonly port: number } & OptionalInstanceFields;

/**
 * The server to register: a server object that is or will be listening, a port number, or a port
 * with other instance properties.
 */
export type RegistrationTarget = ServerLike | InstanceTarget | number;

/** The result of a health check that the program runs itself. */
export interface CheckUpdate {
  /** Identifies the check among the instance's checks, of which there may be 16. */
  readonly id: string;
  /** Default: the check's previous kind, or `custom`. */
  readonly kind?: CheckKind | undefined;
  /** `critical` makes the instance DOWN. An instance with a `warning` still receives traffic. */
  readonly status: CheckStatus;
  /** Describes the result, in at most 4096 bytes. Every reader of the service can see it. */
  readonly output?: string | undefined;
  /** True if it is critical because there was no response. The instance can become a suspect. */
  readonly timedOut?: boolean | undefined;
  /** True if it is critical because a connection was refused, or a host name is unknown. */
  readonly connectFailed?: boolean | undefined;
  /**
   * Announces that the check is repeated for each call of `onRecheck`. See `CheckResult`.
   * @internal
   */
  readonly recheckRevision?: number | undefined;
}

/** Options for `Client.register`. The address and port are usually taken from the server. */
export interface RegisterOptions extends CallOptions, OptionalInstanceFields {
  /**
   * Instance ID. Default: `<hostname>-<port>`, or `<address>-<port>` if another server has that ID.
   * An explicit ID is rejected while another server holds it.
   */
  readonly id?: string | undefined;
  /**
   * Port or `'HOST:PORT'` to advertise if clients cannot reach the server at its listen address,
   * for example behind `docker run -p 32768:8080`. Named `ports` are advertised unchanged.
   */
  readonly advertise?: number | string | undefined;
  /**
   * If true, takes over the ID from its current holder, even a healthy server, which is then
   * deregistered. It does not apply when the instance registers again after a lost session.
   */
  readonly takeover?: boolean | undefined;
  /**
   * If true, the first registration fails with ID_IN_USE even if the ID's holder has the same address
   * and port. Use it to continue a registration that was replaced.
   */
  readonly ifFree?: boolean | undefined;
  /**
   * If true, the registration does not replace a live one that has the same ID, address and port.
   * It is REPLACED until the ID is free. Use it with `retry`.
   * @internal
   */
  readonly unlessLive?: boolean | undefined;
  /**
   * If true, the instance stays registered until it is explicitly deregistered, even after this
   * process exits.
   */
  readonly static?: boolean | undefined;
  /**
   * Session timeout in milliseconds. The instance is deregistered if the cluster gets no heartbeat
   * from this client for this long. Default: 10000.
   */
  readonly sessionTimeoutMs?: number | undefined;
  /**
   * How long the instance stays registered after this process dies, in milliseconds. With 0, only
   * the session timeout applies. Default: 2000.
   */
  readonly graceMs?: number | undefined;
  /**
   * If true, SIGTERM and SIGINT run `Registration.shutdown`. The process then exits, unless the
   * application handles the signal too. Default: true, except for a static instance.
   */
  readonly signals?: boolean | undefined;
  /**
   * Closes the server behind a port during the shutdown, once callers have been notified. It should
   * resolve when the active requests have finished. A server object needs none.
   */
  readonly close?: (() => unknown) | undefined;
  /**
   * How long the shutdown waits for active requests, in milliseconds. Default: 7000. For a port
   * without `close`, it always waits this long, and the default is 2000.
   */
  readonly shutdownTimeoutMs?: number | undefined;
  /**
   * The Consul or Eureka fields of an instance that a mirror or an agent registers.
   * @internal
   */
  readonly protocolData?: ProtocolData | undefined;
  /**
   * When the server registered with the agent, in Unix milliseconds.
   * @internal
   */
  readonly registeredAt?: number | undefined;
  /**
   * If set, the instance starts in maintenance mode, with this reason.
   * @internal
   */
  readonly maintenance?: string | undefined;
  /**
   * Whether `maintenance` is that of the agent's host.
   * @internal
   */
  readonly isHostMaintenance?: boolean | undefined;
  /**
   * The instance's health checks. An entry with a `probe` is run periodically, and the instance is
   * STARTING until each of those has passed. An entry with a `status` is a first result, which is
   * registered atomically with the instance; report later ones with `Registration.reportCheck`.
   */
  readonly checks?: readonly (CheckUpdate | PeriodicCheck)[] | undefined;
  /**
   * If set, `register` does not wait for the cluster. It resolves in state REGISTERING, and the
   * client retries the first attempt with backoff; see `Registration.ready`. `timeoutMs` then
   * applies to each attempt. Default: `register` waits for one attempt, and rejects if it fails.
   *
   * - `transient`: retries while the cluster is unreachable or the credentials are not accepted.
   *   Any other error, such as ID_IN_USE or DENIED, ends the registration as FAILED.
   * - `always`: retries after every error, so the registration never becomes FAILED.
   */
  readonly retry?: 'transient' | 'always' | undefined;
}

/** The argument of `Registration.update`. Omitted fields get the same defaults as in `register`. */
export interface DesiredInstance extends InstanceTarget {
  /**
   * The results of all health checks, at most 16. Default: the checks stay as they are. Omit it if
   * the instance has periodic checks, which report only changes of their status.
   */
  readonly checks?: readonly CheckUpdate[] | undefined;
  /** The reason for maintenance mode, in at most 1024 bytes. Default: not in maintenance mode. */
  readonly maintenance?: string | undefined;
  /**
   * Whether `maintenance` is that of the agent's host.
   * @internal
   */
  readonly isHostMaintenance?: boolean | undefined;
  /**
   * As in `RegisterOptions`. A change registers the instance again in place.
   * @internal
   */
  readonly protocolData?: ProtocolData | undefined;
  /**
   * When the server registered with the agent, in Unix milliseconds.
   * @internal
   */
  readonly registeredAt?: number | undefined;
}

/** An item of `Registration.states`. */
export interface RegistrationStatus {
  readonly state: RegistrationState;
  /** `Registration.error`, or `Registration.reason` if the state is final. */
  readonly error: RollcallError | undefined;
}

/** A partial update of an instance. Omitted fields are unchanged. */
export type InstancePatch = {
  readonly [K in keyof InstanceFields]?: InstanceFields[K] | undefined;
};

/** Handle for an instance that this client keeps registered across reconnects and lost sessions. */
export interface Registration extends AsyncDisposable {
  readonly service: string;
  /**
   * The instance ID. If the SDK generated the ID and another server takes it over, the SDK
   * registers under a different generated ID.
   */
  readonly id: string;
  /** The instance's URL. Until its address is detected, the URL has the address 127.0.0.1. */
  readonly url: string;
  readonly state: RegistrationState;
  /** The instance as last written to the catalog. Throws NO_INSTANCE until it is registered. */
  readonly instance: Instance;
  /** The revision of the instance's last known change, or 0 until it is registered. */
  readonly revision: RevisionNumber;
  /** The error that ended the registration, if its state is DEREGISTERED or FAILED. */
  readonly reason: RollcallError | undefined;
  /**
   * The error that currently keeps the client from registering, renewing or updating the instance,
   * if any. The client keeps retrying. An error that a waiting call receives does not appear here.
   */
  readonly error: RollcallError | undefined;
  /**
   * True if the state is REGISTERED and the catalog has every change.
   * @internal
   */
  readonly isSynced: boolean;
  /** Aborts when the registration ends for any reason. */
  readonly signal: AbortSignal;
  /**
   * Yields the current state and error, followed by every change of either, and ends after a final
   * state. A slow consumer gets only the latest item.
   */
  states(options?: {
    readonly signal?: AbortSignal | undefined;
  }): AsyncIterable<RegistrationStatus>;
  /**
   * Resolves once the instance has been registered, which only the `retry` option can leave open.
   * Rejects with `reason`, or with CLOSED, if the registration ends first. There is no default
   * timeout; TIMEOUT and ABORTED end only the wait.
   */
  ready(options?: CallOptions): Promise<Registration>;
  /**
   * Replaces the instance's fields, checks and maintenance mode in one revision, and resolves with
   * the updated instance. It writes nothing if they are unchanged. `timeoutMs` defaults to 5000.
   *
   * Invalid input is rejected with INVALID_ARGUMENT or TOO_LARGE, and changes nothing. After any
   * other error, even a rejection such as QUOTA_EXCEEDED, the client keeps the desired state and
   * retries with backoff. While the fields are rejected, it still writes the check results.
   */
  update(desired: DesiredInstance, options?: CallOptions): Promise<Instance>;
  /** Updates the given fields of the instance and resolves with the updated instance. */
  set(patch: InstancePatch, options?: CallOptions): Promise<Instance>;
  /**
   * Changes the instance's state, such as from STARTING to UP, and resolves with the updated
   * instance.
   */
  setState(state: InstanceState, options?: CallOptions): Promise<Instance>;
  /**
   * Reports the result of a health check, and resolves with the updated instance. An unknown ID
   * adds a check. Only a first result or a change of status is written, so call it after every run
   * of the check. Like `setState`, a result that cannot be written in time is kept, and the latest
   * result is written when the cluster is reachable again.
   */
  reportCheck(check: CheckUpdate, options?: CallOptions): Promise<Instance>;
  /**
   * Removes a check that was reported earlier, and resolves with the updated instance. An unknown
   * ID changes nothing. A periodic check adds itself again when its status next changes.
   */
  removeCheck(id: string, options?: CallOptions): Promise<Instance>;
  /**
   * Starts maintenance mode, in which the instance is DOWN, or ends it if `reason` is undefined.
   * Like `setState`, a change that cannot be written in time is kept, and written when the cluster
   * is reachable again.
   */
  setMaintenance(reason: string | undefined, options?: CallOptions): Promise<Instance>;
  /**
   * Milliseconds until all clients know that the instance is draining, as reported by the cluster
   * when the drain started. It is 250 if all clients use streams, and up to 20000 if some poll.
   */
  readonly drainWaitMs: number;
  /**
   * Shuts down gracefully: sets the instance to DRAINING, waits `drainWaitMs`, closes the server,
   * waits for active requests, and deregisters. Other registrations of a server that it closes
   * take part. It runs once, and does not exit the process. If `close` or a close hook of Fastify
   * fails, it rejects with that error after the last step.
   */
  shutdown(): Promise<void>;
  /** Deregisters the instance immediately, without draining. */
  close(): Promise<void>;
  /**
   * Like `close`, for a server in another process that has failed. The instance counts as lost, so
   * that alerts do not take the failure for a scale-in. `failure` is a phrase for `rollcall why`.
   * @internal
   */
  closeAsLost(failure: string): Promise<void>;
  /**
   * Sets the instance to DRAINING, and waits until its callers know. Resolves with the error if the
   * cluster has not confirmed the state.
   * @internal
   */
  announceDrain(): Promise<RollcallError | undefined>;
  /**
   * Calls the listener whenever the cluster waits for a new run of the checks, also if it does now.
   * @internal
   */
  onRecheck(listener: (revision: number) => void): void;
  /**
   * Delays the response to each ping of the member until `probe` resolves, for a server in another
   * process. It must not reject.
   * @internal
   */
  onPing(probe: () => Promise<unknown>): void;
  /** Returns a plain-data snapshot of the registration, for logs and tests. */
  describe(): RegistrationDescription;
}

/** Options for `Client.instances`. */
export interface InstancesOptions extends CallOptions {
  readonly filter?: InstanceFilter | undefined;
}

/** The instances of a service at one revision. */
export interface InstanceList {
  /** The instances in all states, in registration order. */
  readonly instances: readonly Instance[];
  readonly revision: RevisionNumber;
  /** The cluster epoch of `revision`. It changes when the cluster is replaced or recovered. */
  readonly clusterEpoch?: ClusterEpoch | undefined;
}

/** Options for `Client.watchInstances`: an instance filter and an abort signal. */
export interface WatchInstancesOptions {
  readonly filter?: InstanceFilter | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The fields that every `InstanceEvent` has. */
export interface InstanceEventBase {
  /** Time of the event in Unix milliseconds, by the local clock. */
  readonly time: number;
  readonly revision: RevisionNumber;
  /**
   * True if more events of the same batch follow. A batch holds the changes of one revision, or a
   * resync after missed events. The instance list is inconsistent until the batch ends.
   */
  readonly more?: boolean | undefined;
}

/**
 * An event from `Client.watchInstances`. Each join, change or leave concerns one instance, so a
 * revision may produce several events; all but the last have `more` set.
 *
 * After missed events, the differences are emitted first and then the full list, all with `resync`
 * set. Otherwise the events correspond exactly to the committed changes.
 */
export type InstanceEvent =
  | (InstanceEventBase & {
      readonly type: 'snapshot';
      readonly instances: readonly Instance[];
      readonly resync: boolean;
      readonly clusterEpoch?: ClusterEpoch | undefined;
    })
  | (InstanceEventBase & {
      readonly type: 'join' | 'change';
      readonly instance: Instance;
      readonly resync: boolean;
    })
  | (InstanceEventBase & {
      readonly type: 'leave';
      readonly instance: Instance;
      readonly reason: InstanceLeaveReason;
      readonly resync: boolean;
    })
  | (InstanceEventBase & { readonly type: 'stale'; readonly ageMs: number })
  | (InstanceEventBase & { readonly type: 'live' });

/**
 * An immutable snapshot of a service's instances, with the freshness (`state`) of the client's
 * cached list.
 */
export interface InstanceSet extends InstanceList {
  readonly state: DiscoveryState;
  /**
   * The error that currently prevents this client from reading the service, if any. The client
   * keeps its last known instance list and retries.
   */
  readonly error?: RollcallError | undefined;
  /**
   * The changes of one revision that turn the previous list into this one. Absent if the list was
   * replaced, as after missed events or a restore. Only `subscribe` delivers every set.
   * @internal
   */
  readonly changes?: readonly InstanceChange[];
  /**
   * Set if the list's only source is a member that no leader has confirmed since it started, and
   * that may therefore have applied only a part of its log.
   * @internal
   */
  readonly mayBePartial?: true;
}

/** Options for `Client.discover`. */
export interface DiscoverOptions {
  readonly filter?: InstanceFilter | undefined;
  /** The load-balancing policy. Default: the policy in the service settings, or else `p2c`. */
  readonly policy?: PolicyName | undefined;
  /** Options for zone-aware routing, outlier detection, circuit breakers, limits and retries. */
  readonly balancing?: BalancingOptions | undefined;
  readonly signal?: AbortSignal | undefined;
  /**
   * If true, instances have their `extension` with Consul's or Eureka's fields, also when they come
   * from the disk cache.
   * @internal
   */
  readonly withProtocolData?: boolean | undefined;
  /**
   * If true, an `InstanceSet` has its `changes`.
   * @internal
   */
  readonly withChanges?: boolean | undefined;
}

/** Options for `Discovery.pick`. */
export interface PickOptions {
  /** IDs of instances to exclude from the pick. */
  readonly exclude?: readonly string[] | undefined;
  /**
   * Affinity key, such as a user ID. During a traffic split (`rollcall split`), equal keys get the
   * same version. The `ring-hash` policy sends equal keys to the same instance.
   */
  readonly key?: string | undefined;
  /**
   * Restricts the pick to instances whose `role` tag has this value. For `primary`, only the instance
   * that the cluster has chosen as the primary qualifies, whereas `tags` selects every claimant.
   */
  readonly role?: string | undefined;
  /** Restricts the pick to instances that have all of these tags. */
  readonly tags?: Readonly<Record<string, string>> | undefined;
}

/** Options for `Discovery.acquire`. */
export interface AcquireOptions extends PickOptions {
  /** Attempt number, starting at 1. It is passed on to `watchCalls` listeners. Default: 1. */
  readonly attempt?: number | undefined;
  /**
   * Set this when retrying a call that may have reached its instance. Such a retry counts against
   * the retry budget.
   */
  readonly repeated?: boolean | undefined;
  /**
   * Set this if the result only says whether a connection was opened. It counts for ejection and for
   * the service's health, but not as a request, so a rollout does not advance on it.
   */
  readonly connectOnly?: boolean | undefined;
  /**
   * The ID of an instance to use for session affinity. It is ignored unless the policy could pick
   * that instance too, given its state, health, role, zone and version.
   */
  readonly prefer?: string | undefined;
}

export type { CallResult };

/**
 * Handle for a picked instance. It counts as an in-flight request until it is reported or disposed.
 */
export interface PickHandle extends Disposable {
  readonly instance: Instance;
  /**
   * Reports the result of the request and ends it. `latencyMs` defaults to the time since
   * `acquire`.
   */
  report(result: CallResult, latencyMs?: number): void;
  /**
   * Reports the error that the request threw, classified in the same way as by `run`. A response
   * with a status below 500, an early abort, or a local resource limit does not count against the
   * instance.
   */
  reportError(error: unknown, latencyMs?: number): void;
  /**
   * Returns the result to report if the caller aborts after waiting `waitedMs` for the instance:
   * `error` if that is long after the service's usual latency, and otherwise `cancelled`.
   * `waitedMs` defaults to the time since `acquire`.
   */
  classifyAbort(waitedMs?: number): CallResult;
  /**
   * Notes that the response headers have arrived. The request stays in flight for the policy, but no
   * longer counts toward the limits.
   * @internal
   */
  markResponded(): void;
}

/** Describes a call attempt that completed or found no usable instance. */
export interface CallEvent {
  readonly service: string;
  /** ID of the called instance, or undefined if no instance was usable. */
  readonly id: string | undefined;
  readonly result: CallResult | 'rejected';
  /** The error code if no instance was usable. */
  readonly code: 'NO_INSTANCE' | 'OVERLOADED' | undefined;
  /** The reported latency, or else the time since `acquire`. 0 if no instance was usable. */
  readonly latencyMs: number;
  /** Attempt number: 1 for the first attempt, incremented for each retry on another instance. */
  readonly attempt: number;
}

/** Context that `Discovery.run` passes to its callback. */
export interface RunContext {
  /** Aborts at the deadline of this attempt or of the call, or when the caller's signal aborts. */
  readonly signal: AbortSignal;
  /** Attempt number: 1 for the first attempt, incremented for each retry on another instance. */
  readonly attempt: number;
}

/** Options for `Discovery.run`. */
export interface RunOptions<T = unknown> extends PickOptions {
  readonly signal?: AbortSignal | undefined;
  /** Total timeout across all attempts, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  /** Timeout of each attempt, in milliseconds. */
  readonly attemptTimeoutMs?: number | undefined;
  /**
   * If true, the request is safe to repeat, so any failure is retried on another instance.
   * Otherwise a call is retried only if it could not connect to its instance or its HTTP/2 stream
   * was refused, and nothing else was sent to the instance.
   */
  readonly idempotent?: boolean | undefined;
  /**
   * Returns whether an error counts as a failure of the instance. Other errors end the call without
   * counting against the instance. By default every error counts, except responses with a status
   * from 300 to 499 or the gRPC equivalent. It does not apply to aborts and local resource limits.
   */
  readonly isFailure?: ((error: unknown) => boolean) | undefined;
  /**
   * Returns whether a returned value counts as a failure of the instance. By default it does if it
   * has a numeric `status` or `statusCode` of 500 or above, or if the instance has responded so to
   * an HTTP request of the function. The value is returned either way and the call is not retried;
   * throw to retry.
   */
  readonly isFailureResponse?: ((response: T) => boolean) | undefined;
}

/**
 * An in-memory view of a service's instances with client-side load balancing. A watch keeps the
 * view current, and `state` reports when it may be stale. Picking an instance needs no network
 * round trip.
 *
 * @example
 * ```ts
 * const web = await client.discover('web').ready();
 * const response = await web.run((instance, { signal }) => fetch(instance.url, { signal }));
 * ```
 */
export interface Discovery extends AsyncIterable<InstanceSet>, AsyncDisposable {
  readonly service: string;
  /** The last known instances. Losing the connection to the cluster never empties this list. */
  readonly instances: readonly Instance[];
  /**
   * The instances in this client's current subset if `balancing.subset` is set. Otherwise
   * undefined, and all usable instances are called.
   */
  readonly subset: readonly Instance[] | undefined;
  readonly revision: RevisionNumber;
  readonly state: DiscoveryState;
  /**
   * Milliseconds since the cached instance list was last known to be current; 0 while `state` is
   * LIVE.
   */
  readonly ageMs: number;
  /**
   * While the cluster refuses to update the list, a sentence for the errors of failed calls.
   * @internal
   */
  readonly denialHint?: string | undefined;
  /**
   * Resolves once the instance list is loaded and at least `min` instances (default: 1) are UP.
   * Suspect (timed-out) instances do not count, although they may be picked. Use `min: 0` to wait
   * only for the list.
   */
  ready(options?: CallOptions & { readonly min?: number | undefined }): Promise<Discovery>;
  /**
   * Picks an instance without tracking the request as in flight. Throws NO_INSTANCE if no instance
   * is UP.
   */
  pick(options?: PickOptions): Instance;
  /**
   * Picks an instance for a request that the caller sends itself and then reports on the returned
   * handle. Throws NO_INSTANCE if no instance is UP. Throws OVERLOADED if all instances are at
   * their limits or blocked by circuit breakers, or if the retry budget is exhausted.
   */
  acquire(options?: AcquireOptions): PickHandle;
  /**
   * Acquires an instance that the call has not `tried`. If the call would otherwise fail on an
   * overdue list, it returns `waitForList()` instead, after which the caller picks again.
   * @internal
   */
  acquireOrWait(options: AcquireOptions, tried: readonly Instance[]): PickHandle | Promise<void>;
  /**
   * Returns a brief wait for a current list, or undefined if the list is current or the wait is over.
   * @internal
   */
  waitForList(): Promise<void> | undefined;
  /**
   * Reports a call that has failed without an attempt, because it found no instance.
   * @internal
   */
  reportNoInstance(connectOnly?: boolean): void;
  /**
   * Excludes an instance from picks until the returned handle is disposed. Use it if you manage
   * your own connections and cannot connect to the instance. The instance may still be picked if
   * too few others remain.
   */
  avoid(id: string): Disposable;
  /**
   * Picks an instance and calls `fn` with it. On failure, retries on another instance if that is
   * safe and both the deadline and the retry budget allow it.
   */
  run<T>(
    fn: (instance: Instance, context: RunContext) => Promise<T>,
    options?: RunOptions<T>,
  ): Promise<T>;
  /** The service's settings and release state, or undefined until they are loaded. */
  readonly settings: ServiceSettingsView | undefined;
  /** Returns a plain-data snapshot of the cached instances and their health, for logs and tests. */
  describe(): DiscoveryDescription;
  /**
   * Calls the listener on every change of the instance list or its state, and immediately if the
   * list is already loaded.
   */
  subscribe(listener: (set: InstanceSet) => void): Disposable;
  /** Calls the listener on health events, such as when an instance is ejected or readmitted. */
  watchHealth(listener: (event: HealthEvent) => void): Disposable;
  /**
   * Calls the listener when an attempt of `run` or `acquire` completes or finds no usable instance.
   */
  watchCalls(listener: (call: CallEvent) => void): Disposable;
  /** Stops watching the service and releases the cached instance list. */
  close(): Promise<void>;
}
