/**
 * A registered server of a service, as callers see it. Stored as JSON in the field set of Curator's
 * x-discovery ServiceInstance, with our own fields beside them (`codec/instance.ts`).
 */
import type { Revision } from './ids.js';
import type { Override } from './node.js';

/** Of an instance. Only those that are UP get new requests. */
export type InstanceState = 'STARTING' | 'UP' | 'DRAINING' | 'DOWN';

/** Protocols of URLs that speak TLS. */
export const TLS_PROTOCOLS: ReadonlySet<string> = new Set(['https', 'grpcs', 'wss', 'tls']);

export const INSTANCE_STATES: readonly InstanceState[] = ['STARTING', 'UP', 'DRAINING', 'DOWN'];

/** What a server says of itself. */
export interface InstanceSpec {
  readonly service: string;
  readonly id: string;
  /** Host name, IPv4 or IPv6 literal without brackets. */
  readonly address: string;
  readonly port: number;
  /** Further named ports, as in { metrics: 9100 }. */
  readonly ports: Readonly<Record<string, number>>;
  /** "http", "https", "grpc", "tcp"…; makes the URL's scheme. */
  readonly protocol: string;
  readonly basePath: string;
  /** Relative share of the load, ≥ 0; 100 unless stated. */
  readonly weight: number;
  readonly zone: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly state: InstanceState;
  /** Milliseconds since 1970, the registering side's clock: for people only. */
  readonly registeredAt: number;
}

/** What a registration may state of its server besides its port; the rest follows from where it is made. */
export type StatedFields = Omit<InstanceSpec, 'service' | 'id' | 'port' | 'registeredAt'>;

/**
 * The one table of those fields, each with its value where nobody states one (an address is chosen then). The options
 * of the SDK and of `rollcall register`, its rows and what integrations pass on follow from it.
 */
export const FIELD_DEFAULTS: StatedFields = {
  address: '',
  ports: {},
  protocol: 'http',
  basePath: '',
  weight: 100,
  zone: '',
  tags: {},
  state: 'UP',
};

const FIELD_NAMES = Object.keys(FIELD_DEFAULTS) as (keyof StatedFields)[];

/** The same fields by name, for the tables of options. */
export const STATED_FIELDS = eachField(() => true) as Readonly<Record<keyof StatedFields, true>>;

/** An object that has those fields, each with the value that it is given. */
export function eachField<Value>(
  of: (name: keyof StatedFields) => Value,
): Readonly<Record<keyof StatedFields, Value>> {
  const fields = FIELD_NAMES.map((name) => [name, of(name)]);
  return Object.fromEntries(fields) as Record<keyof StatedFields, Value>;
}

/** Of an object that says more, those fields alone. */
export function statedOf<Stated extends Partial<Record<keyof StatedFields, unknown>>>(
  stated: Stated,
): Pick<Stated, keyof StatedFields & keyof Stated> {
  return eachField((name) => stated[name]) as Pick<Stated, keyof StatedFields & keyof Stated>;
}

/** An instance on the roll. Order: (createRevision, ordinal), the order of joining. */
export interface Instance extends InstanceSpec {
  /** In a view: the cluster whose revisions those are. One server has others in each. */
  readonly cluster?: string;
  /** Its number among all that ever joined the service. */
  readonly sequence: number;
  /** Revision of the latest change. */
  readonly revision: Revision;
  readonly createRevision: Revision;
  readonly ordinal: number;
  /** Fencing token: revision of the latest claim. */
  readonly incarnation: Revision;
  /** protocol://address:port/basePath. */
  readonly url: string;
  /** An operator's override is in force (state shows DRAINING). */
  readonly overridden: boolean;
  /** Set when it is. */
  readonly override?: Override;
  /**
   * It may be dead: it timed out, or came back with a backup, and has not registered since. A
   * suspect that timed out is listed only while it is served as a last resort.
   */
  readonly suspect?: true;
  /** It is a suspect that came back with a backup. Set only in views, not in unary responses. */
  readonly restored?: true;
}

/** Whether an instance counts as UP. A suspect never does, even while it receives traffic. */
export function isHealthy({ state, suspect }: Pick<Instance, 'state' | 'suspect'>): boolean {
  return state === 'UP' && suspect !== true;
}

/** An instance that timed out, and has not registered again. */
export interface RememberedSuspect {
  /** As it was before the timeout, with an operator's drain applied. */
  readonly instance: Instance;
  /** What timed out. A lease and a TTL check count as sessions. */
  readonly source: 'session' | 'probe';
  /** Whether callers are given it. */
  readonly served: boolean;
  /** Milliseconds since 1970, by the leader's clock. */
  readonly timedOutAt: number;
  /** The length of the timeout that ran out. */
  readonly timeoutMs: number;
  /** When it is forgotten, unless it registers again: milliseconds since 1970. */
  readonly expiresAt: number;
}

/** Why an instance left. */
export type LeaveReason =
  | 'closed'
  | 'disconnected'
  | 'expired'
  | 'deregistered'
  | 'revoked'
  | 'restored';

/**
 * Why a reader of the roll sees it no more: `filtered` when it no longer fits the reader's filter, `unknown`
 * when it went in a gap that a marked snapshot closed.
 */
export type InstanceLeaveReason = LeaveReason | 'filtered' | 'unknown';

/** What is not stated does not filter. */
export interface InstanceFilter {
  readonly tags?: Readonly<Record<string, string>> | undefined;
  readonly zone?: string | undefined;
  readonly states?: readonly InstanceState[] | undefined;
}

export type ShownState = InstanceState | 'SUSPECT';

/** The state that is displayed and counted. It is UP exactly if the instance `isHealthy`. */
export function shownState(instance: Pick<Instance, 'state' | 'suspect'>): ShownState {
  return instance.state === 'UP' && !isHealthy(instance) ? 'SUSPECT' : instance.state;
}
