/** Public types for the client, its sessions and cluster member status. */

import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import type { MemberStatusView, MemberSummary } from '../../common/rpc/response-views.js';
import type { Admin } from './admin.js';
import type {
  DiscoverOptions,
  Discovery,
  InstanceEvent,
  InstanceList,
  InstancesOptions,
  RegisterOptions,
  Registration,
  RegistrationTarget,
  ServiceSummary,
  WatchInstancesOptions,
} from './catalog.js';
import type { Group } from './groups.js';
import type { Election, Lock, Semaphore, SemaphoreOptions } from './locks.js';
import type { ClientDescription, ClientState, SessionState } from './state-descriptions.js';
import type { Traffic, TrafficOptions } from './traffic.js';
import type {
  AuditInfo,
  Bytes,
  CallOptions,
  CreateOptions,
  CreateResult,
  DeleteResult,
  MemberCallOptions,
  SessionTransaction,
  TransactionResult,
  TransactOptions,
  Tree,
} from './tree.js';
import type { Value, ValueOptions } from './value.js';

export type { MemberStatusView, MemberSummary } from '../../common/rpc/response-views.js';

/** Options for `connect`. The defaults suit most applications. */
export interface ClientOptions {
  /**
   * Timeout in milliseconds for calls that do not set their own. If neither is set, each request has
   * 5000 ms, which start again while a large message is crossing a slow link.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * How long closing the client waits for the functions that run under its locks, in milliseconds.
   * Default: the longest `shutdownTimeoutMs` that was passed to `register`, else 7000.
   */
  readonly shutdownTimeoutMs?: number | undefined;
  /**
   * If true, the client discovers the other members from the cluster, so one endpoint is enough.
   * Default: true.
   */
  readonly learnMembers?: boolean | undefined;
  /**
   * If true, calls fail as soon as no endpoint is reachable instead of waiting until their
   * deadline. A member that is only slow counts as reachable. A sole endpoint may be a load balancer,
   * and gets five attempts. Default: false.
   */
  readonly failFast?: boolean | undefined;
  /**
   * If true, this client calls none of the instances that `instances` returns, like a dashboard.
   * Otherwise draining servers wait for its next read. Default: false.
   */
  readonly inspectOnly?: boolean | undefined;
  /** Name of this client in `rollcall sessions`. Default `<program> pid <pid> on <host>`. */
  readonly label?: string | undefined;
  /**
   * Prefix for all node paths, like ZooKeeper's chroot. It does not apply to services; use
   * `namespace` to isolate those.
   */
  readonly root?: string | undefined;
  /**
   * The namespace of this client. Nodes, services and sessions of other namespaces are invisible to
   * it. Default: ROLLCALL_NAMESPACE, else the token's namespace, else `default`.
   */
  readonly namespace?: string | undefined;
  /**
   * Location of this process. The zone is set on the instances that it registers, and its load
   * balancers prefer that zone.
   */
  readonly locality?: { readonly zone: string } | undefined;
  /** Backoff between attempts to connect to a member. */
  readonly backoff?: BackoffOptions | undefined;
  /** TLS options for connections to members, or `false` to disable TLS. */
  readonly tls?: TlsOptions | false | undefined;
  /**
   * Authentication token, as printed by `rollcall access token create`. It is trimmed and sent with
   * each call. A function is invoked synchronously for each call; if it fails, the previous token
   * is used, and without a previous token the call fails with UNAUTHENTICATED.
   *
   * Default: ROLLCALL_TOKEN, or the contents of the file named by ROLLCALL_TOKEN_FILE, which is
   * reloaded when it changes.
   */
  readonly token?: string | (() => string | undefined) | undefined;
  /**
   * Allows sending the token without TLS to members on other hosts. Use it only on a trusted
   * network. Without it, `connect` throws INVALID_ARGUMENT for such endpoints. Default: true if
   * ROLLCALL_INSECURE is `true`.
   */
  readonly insecure?: boolean | undefined;
  /**
   * Directory in which to cache the last known instances of each discovered service, so that this
   * process can start while the cluster is unreachable (see `docs/reference/balancing.md`). Use
   * a separate directory for each cluster. Default: no disk cache.
   */
  readonly cacheDir?: string | undefined;
  /**
   * Logger for background activity. Default: one process warning for each condition that needs
   * action.
   */
  readonly logger?: ClientLogger | undefined;
  /** Closes the client when aborted. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Stores the session of this client's registrations, so that a later process can resume it and
   * adopt its instances. All registrations must have the same `sessionTimeoutMs` and `graceMs`.
   * @internal
   */
  readonly sessionStore?: SessionStore | undefined;
}

/**
 * A session in JSON-serializable form. It is a credential, so keep it private.
 * @internal
 */
export interface StoredSession {
  /** The session secret, in hexadecimal. */
  readonly secret: string;
  readonly clusterEpoch: string;
}

/**
 * Durable storage for one session.
 * @internal
 */
export interface SessionStore {
  /** Called once, by `connect`. */
  load(): StoredSession | undefined;
  /** Replaces or deletes the session. While this fails, `register` fails with UNAVAILABLE. */
  save(session: StoredSession | undefined): Promise<void>;
}

/** Exponential backoff between connection attempts. */
export interface BackoffOptions {
  /**
   * Upper bound of the first delay, in milliseconds. It doubles with each attempt, with full
   * jitter. Default: 50.
   */
  readonly initialMs?: number | undefined;
  /** Maximum delay between attempts, in milliseconds. Default: 2000. */
  readonly maxMs?: number | undefined;
}

/**
 * TLS options. `ca`, `certificate` and `key` each take PEM text, PEM bytes or the path of a PEM
 * file. Files are reread for each new connection.
 */
export interface TlsOptions {
  /** CAs to trust. Default: those that Node.js trusts. */
  readonly ca?: string | Uint8Array | undefined;
  /** Client certificate for mutual TLS. */
  readonly certificate?: string | Uint8Array | undefined;
  /** Private key of the client certificate. */
  readonly key?: string | Uint8Array | undefined;
  /** Name to expect in the member's certificate. Default: the host of the endpoint. */
  readonly serverName?: string | undefined;
}

/** Structured logger used by the SDK. */
export interface ClientLogger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/**
 * A client for a Rollcall cluster. It connects on its first call and reconnects automatically until
 * it is closed.
 *
 * @example
 * ```ts
 * await using client = connect();
 * await client.register('web', 8080);
 * const { instances } = await client.instances('web');
 * ```
 */
export interface Client extends Tree, AsyncDisposable {
  readonly state: ClientState;
  /** Yields the current client state, followed by every change. Ends when the client is closed. */
  states(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<ClientState>;
  /** Resolves once the client is connected to a member. */
  ready(options?: CallOptions): Promise<Client>;
  /**
   * Closes the client: deregisters its instances, closes its sessions and ends all iterators. It
   * first aborts the signals of the functions that run under its locks, and waits for them for up to
   * `shutdownTimeoutMs`. One that is still running then keeps its lock until it returns or the process
   * exits. A call from inside such a function resolves once the instances are deregistered, and the
   * rest follows its return.
   */
  close(): Promise<void>;

  /** Opens a new session, which can own ephemeral nodes. */
  session(options?: SessionOptions): Promise<Session>;
  /** Returns the distributed lock at `path`, without acquiring it. */
  lock(path: string): Lock;
  /** Returns the distributed semaphore at `path`, without acquiring a permit. */
  semaphore(path: string, options: SemaphoreOptions): Semaphore;
  /** Returns the leader election at `path`, without joining it. */
  election(path: string): Election;
  /** Opens a continuously updated view of the group at `path`, without joining it. */
  group(path: string): Group;

  /** Lists all services with their instance counts and health. */
  services(options?: CallOptions): Promise<readonly ServiceSummary[]>;
  /** Returns the instances of a service, in registration order. */
  instances(service: string, options?: InstancesOptions): Promise<InstanceList>;
  /**
   * Registers an instance. It stays registered until the registration is closed, replaced or
   * deregistered.
   */
  register(
    service: string,
    target: RegistrationTarget,
    options?: RegisterOptions,
  ): Promise<Registration>;
  /**
   * Deregisters an instance. If `incarnation` is given, only that incarnation is removed. If
   * `actor` is given, the call is recorded in the audit log as an operator action.
   */
  deregister(
    service: string,
    id: string,
    options?: CallOptions & AuditInfo & { readonly incarnation?: number | undefined },
  ): Promise<DeleteResult>;
  /**
   * Replaces the fields of a static instance and removes its checks, for `rollcall apply`. It fails
   * with BAD_VERSION or REPLACED if the instance has changed since `expected` was read.
   * @internal
   */
  updateStatic(
    spec: InstanceSpec,
    expected: Pick<Instance, 'incarnation' | 'revision'>,
  ): Promise<void>;
  /** Opens a continuously updated, load-balancing view of a service's instances. */
  discover(service: string, options?: DiscoverOptions): Discovery;
  /**
   * Returns recent call statistics, which every SDK client reports every ten seconds. Covers all
   * services, or one service with per-instance and per-minute detail.
   */
  traffic(service?: string, options?: TrafficOptions): Promise<Traffic>;
  /** Streams every join, change and leave of a service's instances, in revision order. */
  watchInstances(service: string, options?: WatchInstancesOptions): AsyncIterable<InstanceEvent>;

  /** Watches a node's data as text. Use it for configuration that changes at run time. */
  value(path: string): Value<string>;
  /** Watches a node's data and converts it with `options.parse`. */
  value<T>(path: string, options: ValueOptions<T>): Value<T>;

  /** Returns the status of the connected member, or of the member at `options.endpoint`. */
  status(options?: MemberCallOptions): Promise<MemberStatusView>;
  /** Lists the cluster members, as seen by the responding member. */
  members(options?: MemberCallOptions): Promise<readonly MemberSummary[]>;
  /** Administrative operations for operators. */
  readonly admin: Admin;
  /**
   * Returns a plain-data snapshot of the client's endpoints, sessions, registrations and watches,
   * for logs and tests.
   */
  describe(): ClientDescription;
}

/** Options for `Client.session`. */
export interface SessionOptions {
  /**
   * Session timeout in milliseconds, from 2000 to 600000. The session expires if the cluster gets
   * no heartbeat for this long. Default: 10000.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Disconnect grace period: the session ends this many milliseconds after this process closes its
   * connection or dies. Default: 0 (only the timeout applies).
   */
  readonly graceMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A session with the cluster. Its ephemeral nodes are deleted when it ends. */
export interface Session extends Tree, AsyncDisposable {
  readonly id: number;
  readonly timeoutMs: number;
  readonly state: SessionState;
  /** Aborts when the session is LOST or closed, with a RollcallError as its reason. */
  readonly signal: AbortSignal;
  /** Yields the current session state, followed by every change. */
  states(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<SessionState>;
  /** Like `Tree.create`, but the default kind is `ephemeral`, also for a node that `put` creates. */
  create(path: string, data?: Bytes | null, options?: CreateOptions): Promise<CreateResult>;
  /**
   * Like `Tree.transact`. The transaction's `create` makes a persistent node by default, unlike that
   * of the session. Use its `createEphemeral` for a node that ends with the session.
   */
  transact(
    build: (t: SessionTransaction) => void,
    options?: TransactOptions,
  ): Promise<TransactionResult>;
  /**
   * Ends the session and deletes its ephemeral nodes. The client does this for a LOST session by
   * itself, as soon as it reaches the cluster again.
   */
  close(): Promise<void>;
}
