/** The client, its sessions and its view of the members. Types only. */
import type { MemberInfo, StatusResponse } from '../../gen/index.js';
import type { Admin } from './admin.js';
import type { Calls, CallsOptions } from './calls.js';
import type * as roll from './catalog.js';
import type { ClientDescription, ClientState, SessionState } from './describe.js';
import type { Election, Lock, Semaphore, SemaphoreOptions } from './locks.js';
import type { AuditInfo, CallOptions, DeleteResult, MemberCallOptions, Tree } from './tree.js';
import type { Value, ValueOptions } from './value.js';

/** Options of `connect`. Each has a default that fits most programs. */
export interface ClientOptions {
  /** Time limit of calls that give none. Default 5000. */
  readonly timeoutMs?: number | undefined;
  /** Learn the other members from the cluster, so that one endpoint is enough. Default true. */
  readonly learnMembers?: boolean | undefined;
  /** Calls fail as soon as no endpoint answers, instead of at their deadline. Default false. */
  readonly failFast?: boolean | undefined;
  /** Name of this client in `rollcall sessions`. Default `<program> pid <pid> on <host>`. */
  readonly label?: string | undefined;
  /** A path in front of all paths of the tree's calls, as ZooKeeper's chroot. Services are not below it: see `namespace`. */
  readonly root?: string | undefined;
  /**
   * The part of the cluster that this client is in: nodes, services and sessions of others do not exist for it. Default:
   * ROLLCALL_NAMESPACE, that of its token, or `default`.
   */
  readonly namespace?: string | undefined;
  /** Where this process runs: the zone of what it registers, and the zone that its balancers prefer. */
  readonly locality?: { readonly zone: string } | undefined;
  /** Pauses between attempts to reach a member. */
  readonly retry?: RetryPolicy | undefined;
  readonly tls?: TlsOptions | false | undefined;
  /**
   * Token of this client, as `rollcall access token create` prints it; it is sent with each call, without white space
   * around it. A function is called for each call, and answers at once; while it fails, the former token is sent, and without one calls fail
   * with UNAUTHENTICATED. Default: ROLLCALL_TOKEN, or the content of the file ROLLCALL_TOKEN_FILE, read again when it changes.
   */
  readonly token?: string | (() => string | undefined) | undefined;
  /**
   * The network keeps strangers away, so the token may be sent without TLS to members beyond this machine. Without it `connect` throws
   * INVALID_ARGUMENT for their endpoints. Default: whether ROLLCALL_INSECURE is `true`.
   */
  readonly insecure?: boolean | undefined;
  /**
   * Folder for the last known instances of each discovered service, so that this process can start while no member
   * answers: `docs/guides/balancing.md`. Use one folder for each cluster. Default: none.
   */
  readonly cacheDir?: string | undefined;
  /** Told of trouble in the background. Default: none. */
  readonly logger?: ClientLogger | undefined;
  /** Aborting it closes the client. */
  readonly signal?: AbortSignal | undefined;
}

/** Pauses between attempts. */
export interface RetryPolicy {
  /** Upper bound of the first pause; it doubles with each further one, with full jitter. Default 50. */
  readonly initialMs?: number | undefined;
  /** Longest pause. Default 2000. */
  readonly maxMs?: number | undefined;
}

/** PEM text or bytes, or the path of a PEM file, which is read again for each new connection. */
export interface TlsOptions {
  /** CAs to trust. Default: those that Node.js trusts. */
  readonly ca?: string | Uint8Array | undefined;
  readonly certificate?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  /** Name to expect in the member's certificate. Default: the host of the endpoint. */
  readonly serverName?: string | undefined;
}

/** Where the SDK writes; without one it writes nothing. */
export interface ClientLogger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/** A client of a cluster. It connects at its first call, and reconnects by itself until it is closed. */
export interface Client extends Tree, AsyncDisposable {
  readonly state: ClientState;
  /** The present state, then every change; ends when the client is closed. */
  states(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<ClientState>;
  /** Resolves once a member answers. */
  ready(options?: CallOptions): Promise<Client>;
  /** Deregisters, closes its sessions, ends every iterator. */
  close(): Promise<void>;

  /** A session of its own, for ephemeral nodes. */
  session(options?: SessionOptions): Promise<Session>;
  lock(path: string): Lock;
  semaphore(path: string, options: SemaphoreOptions): Semaphore;
  election(path: string): Election;

  services(options?: CallOptions): Promise<readonly roll.ServiceSummary[]>;
  /** The instances of a service, in the order of joining. */
  instances(service: string, options?: roll.InstancesOptions): Promise<roll.InstanceList>;
  /** Registers an instance and resolves. It stays registered until closed, replaced or deregistered. */
  register(
    service: string,
    target: roll.RegistrationTarget,
    options?: roll.RegisterOptions,
  ): Promise<roll.Registration>;
  /**
   * Removes the registration of an id, or only the one with `incarnation`. With `actor` it is recorded in the audit as
   * an operator's act.
   */
  deregister(
    service: string,
    id: string,
    options?: CallOptions & AuditInfo & { readonly incarnation?: number | undefined },
  ): Promise<DeleteResult>;
  discover(service: string, options?: roll.DiscoverOptions): roll.Discovery;
  /**
   * How calls went of late, by the word of all callers that use this SDK: of all services, or of one with its instances and minutes.
   * Each caller says so every ten seconds.
   */
  calls(service?: string, options?: CallsOptions): Promise<Calls>;
  /** Every join, change and leave, in the order of their revisions. */
  watchInstances(
    service: string,
    options?: roll.WatchInstancesOptions,
  ): AsyncIterable<roll.InstanceEvent>;

  /** The text of a node, kept current: configuration that changes while the program runs. */
  value(path: string): Value<string>;
  /** The same, as the value that `parse` makes of the text. */
  value<T>(path: string, options: ValueOptions<T>): Value<T>;

  /** What the member that answers, or the one at `endpoint`, says of itself and the cluster. */
  status(options?: MemberCallOptions): Promise<MemberStatusView>;
  members(options?: MemberCallOptions): Promise<readonly MemberSummary[]>;
  /** Questions and acts of operators. */
  readonly admin: Admin;
  /** What this client holds at this moment, for logs and tests. */
  describe(): ClientDescription;
}

/** Options of `session`. */
export interface SessionOptions {
  /** The session ends when nothing is heard of it for so long: 2000 to 600000. Default 10000. */
  readonly timeoutMs?: number | undefined;
  /** The session ends this long after this process closed its connection or died. Default 0: only by its timeout. */
  readonly graceMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A session: its ephemeral nodes are removed when it ends. */
export interface Session extends Tree, AsyncDisposable {
  readonly id: number;
  readonly timeoutMs: number;
  readonly state: SessionState;
  /** Aborts when the session is LOST or closed, with a RollcallError as its reason. */
  readonly signal: AbortSignal;
  states(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<SessionState>;
  close(): Promise<void>;
}

/** What a member says of itself and of the cluster. */
export interface MemberStatusView extends Omit<StatusResponse, 'leader'> {
  /** Name of the leader it follows. */
  readonly leader: string | undefined;
  /** The member that answered, HOST:PORT. */
  readonly endpoint: string;
}

/** A member as the one that was asked sees it. */
export type MemberSummary = MemberInfo;
