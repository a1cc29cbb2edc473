/** Registrations, the roll and discovery views, as callers see them. Types only. */

import type { ServiceSummary as Summary } from '../../gen/index.js';
import type { CallResult } from '../../model/error-classification.js';
import type { RollcallError } from '../../model/errors.js';
import type {
  Instance,
  InstanceFilter,
  InstanceLeaveReason,
  InstanceSpec,
  InstanceState,
} from '../../model/instance.js';
import type { ServiceHealth } from '../../model/service-health.js';
import type { ServiceSettingsView } from './admin.js';
import type { BalancerName, BalancingOptions, HealthEvent } from './balancing.js';
import type {
  DiscoveryDescription,
  DiscoveryState,
  RegistrationDescription,
  RegistrationState,
} from './describe.js';
import type { CallOptions, ClusterEpoch, RevisionNumber } from './tree.js';

export type { InstanceFilter, InstanceLeaveReason };

/** Anything that listens, as `http.Server` does. */
export interface ServerLike {
  readonly listening: boolean;
  address(): { readonly address: string; readonly port: number } | string | null;
  once(event: string, listener: (error?: Error) => void): unknown;
  off(event: string, listener: (error?: Error) => void): unknown;
  close(callback?: (error?: Error) => void): unknown;
}

/** What a registration says of its instance, and may change later. */
export type InstanceFields = Omit<InstanceSpec, 'service' | 'id' | 'registeredAt'>;

/** What is left out gets its default. */
type StatedFields = {
  readonly [K in Exclude<keyof InstanceFields, 'port'>]?: InstanceFields[K] | undefined;
};

/** A port, and optionally other fields of the instance. */
export type InstanceTarget = { readonly port: number } & StatedFields;

/** A server that listens or will listen, a port, or a port with other fields of the instance. */
export type RegistrationTarget = ServerLike | InstanceTarget | number;

/** Options of `register`. Address and port are usually taken from the server. */
export interface RegisterOptions extends CallOptions, StatedFields {
  /**
   * Default `<hostname>-<port>`, or `<address>-<port>` where another server has that. One that is given is refused while another
   * server has it.
   */
  readonly id?: string | undefined;
  /**
   * Where callers reach the server when that is not where it listens, as behind `docker run -p 32768:8080`: a port, or
   * `'HOST:PORT'`. Named `ports` are told as they are given.
   */
  readonly advertise?: number | string | undefined;
  /** Take the id from whoever has it, even from a server that works: that one goes off the roll. */
  readonly takeover?: boolean | undefined;
  /** Stays registered until somebody deregisters it, even after this process has ended. */
  readonly static?: boolean | undefined;
  /** The instance is removed when nothing is heard of this client for so long. Default 10000. */
  readonly sessionTimeoutMs?: number | undefined;
  /** The instance is removed this long after the process died. Default 2000. */
  readonly graceMs?: number | undefined;
  /** If a server was given: on SIGTERM and SIGINT becomes DRAINING, closes the server, then deregisters. Default true. */
  readonly drainOnSigterm?: boolean | undefined;
}

/** The fields to change; the others stay. */
export type InstancePatch = {
  readonly [K in keyof InstanceFields]?: InstanceFields[K] | undefined;
};

/** An instance that this client keeps registered, across reconnects and lost sessions. */
export interface Registration extends AsyncDisposable {
  readonly service: string;
  /** One that was not given changes when a server elsewhere takes it: the next is taken then. */
  readonly id: string;
  readonly url: string;
  readonly state: RegistrationState;
  /** As last written to the roll. */
  readonly instance: Instance;
  readonly revision: RevisionNumber;
  /** Why it is REPLACED, DEREGISTERED or FAILED. */
  readonly reason: RollcallError | undefined;
  /** Why it is not let back on the roll now; it goes on asking. */
  readonly error: RollcallError | undefined;
  /** Aborts when the registration has ended, whatever the cause. */
  readonly signal: AbortSignal;
  states(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<RegistrationState>;
  set(patch: InstancePatch, options?: CallOptions): Promise<Instance>;
  setState(state: InstanceState, options?: CallOptions): Promise<Instance>;
  /**
   * Milliseconds that callers need to hear that it drains, as the cluster said when it was told so: 250 where all of them
   * have streams, up to 20000 where some ask now and then.
   */
  readonly drainWaitMs: number;
  /** Becomes DRAINING, and deregisters after `waitMs` (default `drainWaitMs`). */
  drain(options?: { readonly waitMs?: number | undefined }): Promise<void>;
  /** Deregisters at once. */
  close(): Promise<void>;
  describe(): RegistrationDescription;
}

/** A service and how many instances it has. */
export type ServiceSummary = Omit<Summary, keyof ServiceHealth> & ServiceHealth;

/** Options of `instances`. */
export interface InstancesOptions extends CallOptions {
  readonly filter?: InstanceFilter | undefined;
}

/** The instances of a service at one revision. */
export interface InstanceList {
  /** In the order of joining, whatever their state. */
  readonly instances: readonly Instance[];
  readonly revision: RevisionNumber;
  /** Changes when another cluster took the place of the former one, or when the cluster was recovered. */
  readonly clusterEpoch?: ClusterEpoch | undefined;
}

/** Options of `watchInstances`. */
export interface WatchInstancesOptions {
  readonly filter?: InstanceFilter | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface InstanceEventBase {
  /** Milliseconds since 1970, this process's clock. */
  readonly time: number;
  readonly revision: RevisionNumber;
  /** Set when others follow that belong to it: of its revision, or after a gap the list. Until then the list is between two states. */
  readonly more?: boolean | undefined;
}

/**
 * One instance each: what changed at one revision comes in several events, of which all but the last have `more`.
 * After a gap the differences come first, marked, then the whole list, marked. In every other case
 * events are exactly the changes of the log.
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

/** An immutable view of a service. */
export interface InstanceSet extends InstanceList {
  readonly state: DiscoveryState;
  /** Why this client may not read the service now. The view goes on asking, and keeps the list that it has. */
  readonly error?: RollcallError | undefined;
}

/** Options of `discover`. */
export interface DiscoverOptions {
  readonly filter?: InstanceFilter | undefined;
  /** Default: what the service's settings say, else `p2c`. */
  readonly balancer?: BalancerName | undefined;
  /** Which instances are left out or preferred, and what happens when a call fails. */
  readonly balancing?: BalancingOptions | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Options of `pick`. */
export interface PickOptions {
  /** Ids not to pick. */
  readonly exclude?: readonly string[] | undefined;
  /**
   * Of the user, for one: while two versions share the users (`rollcall split`), equal keys get the same version. Balancers
   * `ring-hash` and `rendezvous` send equal keys to the same instance.
   */
  readonly key?: string | undefined;
  /** Only instances whose tag `role` is this. */
  readonly role?: string | undefined;
  /** Only instances that have all of these tags. */
  readonly tags?: Readonly<Record<string, string>> | undefined;
}

/** Options of `acquire`. */
export interface AcquireOptions extends PickOptions {
  /** Number of the attempt, from 1 (default); shown to `watchCalls`. */
  readonly attempt?: number | undefined;
  /** A retry of a call that may have reached its instance: it counts against the retry budget. */
  readonly repeated?: boolean | undefined;
}

export type { CallResult };

/** A pick that counts as a request under way until it is reported or disposed. */
export interface PickHandle extends Disposable {
  readonly instance: Instance;
  /** Says how the request went, and ends it. `latencyMs`: default the time since `acquire`. */
  report(result: CallResult, latencyMs?: number): void;
  /**
   * Says what the request threw, judged as `run` judges it: an answer with a status below 500 is no fault of the instance,
   * and neither is an abort, or a limit that this process has reached.
   */
  reportError(error: unknown, latencyMs?: number): void;
}

/** An attempt that has ended, or that found no instance to use. */
export interface CallEvent {
  readonly service: string;
  /** Id of the instance; undefined when no instance could be used. */
  readonly id: string | undefined;
  readonly result: CallResult | 'refused';
  /** Why no instance could be used. */
  readonly code: 'NO_INSTANCE' | 'OVERLOADED' | undefined;
  /** As reported, or the time since `acquire`; 0 when no instance could be used. */
  readonly latencyMs: number;
  /** 1, then one more on each further instance. */
  readonly attempt: number;
}

/** What `run` gives to its function. */
export interface RunContext {
  /** Aborts at the deadline of this attempt or of the call, or when the caller's signal aborts. */
  readonly signal: AbortSignal;
  /** 1, then one more on each further instance. */
  readonly attempt: number;
}

/** Options of `run`. */
export interface RunOptions<T = unknown> extends PickOptions {
  readonly signal?: AbortSignal | undefined;
  /** Time limit of all attempts together. */
  readonly timeoutMs?: number | undefined;
  /** Time limit of each attempt. */
  readonly attemptTimeoutMs?: number | undefined;
  /** The request may be done twice: each failure is retried on another instance, not only refused connections. */
  readonly idempotent?: boolean | undefined;
  /**
   * Whether an error is the instance's fault. Others end the call, and do not count against the instance. Default: all but
   * answers, errors with a status from 300 to 499 or its like in gRPC. An abort and a limit of this process never are.
   */
  readonly isFailure?: ((error: unknown) => boolean) | undefined;
  /**
   * Whether a returned value counts against the instance. Default: it has a numeric `status` or
   * `statusCode` of 500 or above. The value is returned either way and not retried; throw to retry.
   */
  readonly isFailureResponse?: ((response: T) => boolean) | undefined;
}

/** The instances of a service in memory: always current, or `state` says that they are not. A pick costs no network hop. */
export interface Discovery extends AsyncIterable<InstanceSet>, AsyncDisposable {
  readonly service: string;
  /** The last known instances; a lost connection never empties the list. */
  readonly instances: readonly Instance[];
  /** With `balancing.subset` those of `instances` that this client calls now; undefined: it calls all that can serve. */
  readonly subset: readonly Instance[] | undefined;
  readonly revision: RevisionNumber;
  readonly state: DiscoveryState;
  /** Milliseconds since the view was last known to be current; 0 while LIVE. */
  readonly ageMs: number;
  /**
   * Resolves once the view is known and at least `min` (default 1) instances are UP. Suspects do
   * not count, although they may be picked: use `min: 0` to wait only for the list.
   */
  ready(options?: CallOptions & { readonly min?: number | undefined }): Promise<Discovery>;
  /** Picks an instance. Its load is not counted. Throws NO_INSTANCE when none is UP. */
  pick(options?: PickOptions): Instance;
  /**
   * Picks an instance for a request that the caller makes itself and reports. Throws NO_INSTANCE when none is UP,
   * OVERLOADED when all are at their limits or excluded by breakers, or when the retry budget is used up.
   */
  acquire(options?: AcquireOptions): PickHandle;
  /**
   * Leaves an instance out until the handle is disposed: for a caller that keeps connections of its own and cannot have one
   * to it. When too few others are left it is picked all the same.
   */
  avoid(id: string): Disposable;
  /** Calls `fn` with an instance, within the deadline; retries on another one where that is safe and the retry budget allows it. */
  run<T>(
    fn: (instance: Instance, context: RunContext) => Promise<T>,
    options?: RunOptions<T>,
  ): Promise<T>;
  /** Settings of the service; undefined until known. */
  readonly settings: ServiceSettingsView | undefined;
  describe(): DiscoveryDescription;
  /** Calls the listener at every change of the view, and now if it is known. */
  subscribe(listener: (set: InstanceSet) => void): Disposable;
  /** Calls the listener when an instance is ejected for its errors, or used again. */
  watchHealth(listener: (event: HealthEvent) => void): Disposable;
  /** Calls the listener at the end of each attempt of `run` and `acquire`, and when they find no instance. */
  watchCalls(listener: (call: CallEvent) => void): Disposable;
  close(): Promise<void>;
}
