/**
 * Types for a registered instance of a service, as callers see it. An instance is stored as JSON
 * with the fields of Curator's x-discovery ServiceInstance plus Rollcall's own fields
 * (`codec/instance.ts`).
 */
import type { InstanceAnnotations } from './annotations.js';
import type { HealthCheck, Maintenance } from './health-check.js';
import type { Revision } from './id-types.js';
import type { InstanceExtension } from './instance-extension.js';
import type { InstanceState, InstanceStatus } from './instance-status.js';
import type { Override } from './node.js';

export type { InstanceState };

/** URL schemes that imply TLS. */
export const TLS_PROTOCOLS: ReadonlySet<string> = new Set(['https', 'grpcs', 'wss', 'tls']);

export const INSTANCE_STATES: readonly InstanceState[] = ['STARTING', 'UP', 'DRAINING', 'DOWN'];

/** The registration data that a server provides about itself. */
export interface InstanceSpec {
  readonly service: string;
  readonly id: string;
  /** Host name, IPv4 or IPv6 literal without brackets. */
  readonly address: string;
  /** 0 for an instance without a port, such as a worker that a Consul client has registered. */
  readonly port: number;
  /** Additional named ports, such as `{ metrics: 9100 }`. */
  readonly ports: Readonly<Record<string, number>>;
  /** The scheme of the instance's URL, such as "http", "https", "grpc" or "tcp". */
  readonly protocol: string;
  readonly basePath: string;
  /** Relative load balancing weight, ≥ 0. Defaults to 100. */
  readonly weight: number;
  readonly zone: string;
  /**
   * The name of the host on which the instance runs, or empty to find it by the address. Use
   * `getHostName` for the host of any instance.
   */
  readonly host: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly state: InstanceState;
  /**
   * Registration time in Unix milliseconds, by the registering client's clock. For display only.
   */
  readonly registeredAt: number;
  /**
   * For writing a copy: the fields of its original's node that only ZooKeeper clients read, such as
   * Curator's `payload`, as the text of a JSON object. Decoding does not set it.
   * @internal
   */
  readonly curatorFields?: string | undefined;
}

/**
 * The optional fields of a registration. The service, id, port and registration time are supplied
 * separately.
 */
export type RegistrationFields = Omit<
  InstanceSpec,
  'service' | 'id' | 'port' | 'registeredAt' | 'curatorFields'
>;

/**
 * The default value of each optional registration field. An empty address is detected
 * automatically. This is the single list of these fields: the SDK options, the flags and output of
 * `rollcall register`, and the integrations are derived from it.
 */
export const FIELD_DEFAULTS: RegistrationFields = {
  address: '',
  ports: {},
  protocol: 'http',
  basePath: '',
  weight: 100,
  zone: '',
  host: '',
  tags: {},
  state: 'UP',
};

const FIELD_NAMES = Object.keys(FIELD_DEFAULTS) as (keyof RegistrationFields)[];

/** The names of the optional registration fields, for use in option validation schemas. */
export const REGISTRATION_FIELD_SCHEMA = mapRegistrationFields(() => true) as Readonly<
  Record<keyof RegistrationFields, true>
>;

/**
 * Builds an object that has every optional registration field, calling the given function for each
 * value.
 */
export function mapRegistrationFields<Value>(
  getValue: (name: keyof RegistrationFields) => Value,
): Readonly<Record<keyof RegistrationFields, Value>> {
  // `Object.fromEntries` is several times slower, and this runs for every registration.
  const fields = {} as Record<keyof RegistrationFields, Value>;
  for (const name of FIELD_NAMES) fields[name] = getValue(name);
  return fields;
}

/** Copies only the optional registration fields from a larger object. */
export function pickRegistrationFields<
  Source extends Partial<Record<keyof RegistrationFields, unknown>>,
>(source: Source): Pick<Source, keyof RegistrationFields & keyof Source> {
  return mapRegistrationFields((name) => source[name]) as Pick<
    Source,
    keyof RegistrationFields & keyof Source
  >;
}

/**
 * An instance in the catalog. Instances are sorted in registration order, by (createRevision,
 * ordinal).
 */
export interface Instance extends InstanceSpec, InstanceStatus {
  /**
   * The cluster that this instance's revisions belong to. Set only on instances from a watched
   * list. The same server has different revisions in each cluster.
   */
  readonly cluster?: string;
  /** The region from which this copy was imported. Absent for a local instance. */
  readonly region?: string;
  /**
   * Position in the service's order of registration. It starts again at 0 when the service was
   * removed, as after a minute without instances and settings. `createRevision` never starts again.
   */
  readonly sequence: number;
  /** Revision of the latest change. */
  readonly revision: Revision;
  readonly createRevision: Revision;
  readonly ordinal: number;
  /** Fencing token: the revision at which the id was last registered or taken over. */
  readonly incarnation: Revision;
  /** The instance's URL, in the form protocol://address:port/basePath. */
  readonly url: string;
  /** True while an operator override is in force. The state is then reported as DRAINING. */
  readonly overridden: boolean;
  /** The operator override. Set only if `overridden` is true. */
  readonly override?: Override;
  /** The instance's health checks. Absent if it has none. A critical check makes it DOWN. */
  readonly checks?: readonly HealthCheck[];
  /** Set while the instance is in maintenance mode, which makes it DOWN. */
  readonly maintenance?: readonly Maintenance[];
  /** What the cluster has decided about the instance. Absent if there is nothing. */
  readonly annotations?: InstanceAnnotations;
  /**
   * Set only for the protocol adapters of a member or an agent. An agent has only the health and
   * the protocol data.
   * @internal
   */
  readonly extension?: InstanceExtension;
  /**
   * The revision of the last write of the registration itself, which a change of health does not
   * raise. Set together with `extension`.
   * @internal
   */
  readonly nodeRevision?: Revision;
}

/** Returns the instance without its extension, which is not part of any response. */
export function toPublicInstance(instance: Instance): Instance {
  if (instance.extension === undefined) return instance;
  const { extension: _, nodeRevision: __, ...publicFields } = instance;
  return publicFields;
}

/** Returns whether an instance counts as UP. A suspect never does, even with traffic. */
export function isHealthy({ state, suspect }: Pick<Instance, 'state' | 'suspect'>): boolean {
  return state === 'UP' && suspect !== true;
}

/** Returns false for an instance without a port. It is listed and has a state, but gets no calls. */
export function hasPort({ port }: Pick<Instance, 'port'>): boolean {
  return port > 0;
}

/** What made an instance a suspect. See `RememberedSuspect.source`. */
export type SuspectSource = 'session' | 'probe';

/** An instance that timed out, and has not registered again. */
export interface RememberedSuspect {
  /** The instance as it was before the timeout, with any operator drain applied. */
  readonly instance: Instance;
  /** `session` if the instance's session or lease timed out, and `probe` if a check did. */
  readonly source: SuspectSource;
  /** Whether the leader lists it in the catalog. */
  readonly served: boolean;
  /** When the instance timed out, in Unix milliseconds by the leader's clock. */
  readonly timedOutAt: number;
  /** The duration of the timeout that expired, in milliseconds. */
  readonly timeoutMs: number;
  /** When the suspect is removed unless it registers again, in Unix milliseconds. */
  readonly expiresAt: number;
}

/** Why an instance was removed from the catalog. */
export type LeaveReason =
  'closed' | 'disconnected' | 'expired' | 'deregistered' | 'revoked' | 'restored';

/**
 * Why an instance disappeared from a subscriber's instance list. `filtered`: it no longer matches
 * the subscriber's filter. `unknown`: it was removed during a gap in the event stream that a resync
 * snapshot closed.
 */
export type InstanceLeaveReason = LeaveReason | 'filtered' | 'unknown';

/** Selects instances by tags, zone and state. An omitted field matches all instances. */
export interface InstanceFilter {
  readonly tags?: Readonly<Record<string, string>> | undefined;
  readonly zone?: string | undefined;
  readonly states?: readonly InstanceState[] | undefined;
  /**
   * Lists only this region, and never fails over. `local` is the cluster's own region, and `*` lists
   * all. Default: the local instances, and the copies to which the service has failed over.
   */
  readonly region?: string | undefined;
}

export type DisplayState = InstanceState | 'SUSPECT';

/** The state that is displayed and counted. It is UP exactly if the instance `isHealthy`. */
export function getDisplayState(instance: Pick<Instance, 'state' | 'suspect'>): DisplayState {
  return instance.state === 'UP' && !isHealthy(instance) ? 'SUSPECT' : instance.state;
}
