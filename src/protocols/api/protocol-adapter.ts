/**
 * The interface between a member and its protocol adapters. The code that starts the member chooses
 * the adapters; the server does not depend on any of them.
 */

import type { ForwardConsulRequest, ForwardConsulResponse } from '../../common/gen/agent.js';
import type { Cancel, Logger, Time } from '../../common/lib/environment.js';
import { HIDDEN_COUNTS, qualifyPath, toNamespaceRoot } from '../../common/model/namespace.js';
import type { RemoteClient } from '../../common/security/auth/token-authenticator.js';
import type { CredentialSource, TlsMode } from '../../common/security/tls/acceptor.js';
import type {
  AccessChecker,
  LeaderTask,
  ManagedInstanceObserver,
  MemberApi,
  MemberDiagnosticsProvider,
} from '../../server/member/member-api.js';
import type { Metrics } from '../../server/member/metrics/metrics.js';
import type { ApiContext } from './api-context.js';

export type ProtocolMetrics = Pick<
  Metrics,
  | 'request'
  | 'slow'
  | 'inFlight'
  | 'registerListener'
  | 'plaintext'
  | 'loginFailed'
  | 'dnsQuery'
  | 'xdsUpdate'
>;

/** TLS settings with which the member and its clients authenticate each other. */
export interface ProtocolTlsConfig {
  readonly source: CredentialSource;
  /** In `require` mode, plaintext clients are rejected. */
  readonly mode: TlsMode;
  /** The cluster name that the operator configured. Client certificates must name this cluster. */
  readonly cluster: string;
}

export interface ProtocolContext {
  /** The member. Its requests go to `namespace`, if that is set. */
  readonly service: MemberApi;
  readonly api: ApiContext;
  /** Set for the client port. Adapters do not import each other, so it is injected. */
  readonly serveConsul?: ForwardedConsulHandler | undefined;
  /** The namespace of all clients of this listener, for a protocol that cannot name one. */
  readonly namespace?: string | undefined;
  readonly metrics: ProtocolMetrics;
  /** The member's metrics registry, for the adapter that serves the metrics endpoint. */
  readonly registry: {
    readonly contentType: string;
    /** A path appears in a label only if `mayRead` accepts it. */
    metrics(mayRead: (path: string) => boolean): Promise<string>;
  };
  readonly logger: Logger;
  /**
   * The member's clock. Protocol adapters must use it for all timing except socket timeouts, which
   * use Node's timers.
   */
  readonly time: Time;
  /** If true, any client may read the metrics, regardless of the access rules. */
  readonly isMetricsOpen?: boolean | undefined;
  /** Host names that HTTP clients may use without a token, besides those of the members. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Comma-separated IP ranges that the member may probe for health checks. Default: none. */
  readonly checkNetworks?: string | undefined;
  /** TLS settings for client connections. If omitted, clients connect in plaintext. */
  readonly tls?: ProtocolTlsConfig | undefined;
  /**
   * The member's self-diagnostics. Omitted if the member is embedded in another application's
   * process.
   */
  readonly diagnostics?: MemberDiagnosticsProvider | undefined;
  /**
   * The operator's settings for this protocol, keyed by the setting names in
   * `protocols/listener-definitions.ts`.
   */
  readonly settings?: ProtocolSettings | undefined;
  /** Names of all protocols that are enabled on this member. */
  readonly enabledProtocols?: readonly string[] | undefined;
  /** Listen address as HOST:PORT. Port 0 picks a free port. */
  readonly listen: string;
}

export interface ProtocolServer {
  /** The bound address, as HOST:PORT. */
  readonly address: string;
  /**
   * Stops accepting requests, tells streaming clients to reconnect elsewhere, and closes within the
   * timeout.
   */
  close(timeoutMs: number): Promise<void>;
}

/** A protocol's settings as validated strings. The adapter supplies defaults for omitted ones. */
export type ProtocolSettings = Readonly<Record<string, string | undefined>>;

export interface ProtocolServerConfig {
  /** Listen address as HOST:PORT. */
  readonly listen: string;
  readonly open: ProtocolServerFactory;
  readonly enabledProtocols?: ProtocolContext['enabledProtocols'];
  /**
   * The protocol's settings. A `namespace` setting applies to all its clients; without it, each
   * client chooses a namespace or gets the default one.
   */
  readonly settings?: ProtocolSettings | undefined;
}

/** Starts a protocol server. Called once per boot of the member, after its cluster is known. */
export type ProtocolServerFactory = (context: ProtocolContext) => Promise<ProtocolServer>;

export interface MemberTaskContext
  extends Pick<ProtocolContext, 'service' | 'logger' | 'time' | 'checkNetworks'> {
  observeManagedInstances(observer: ManagedInstanceObserver): Cancel;
  /** Runs a task in each term in which this member leads, until the result is called. */
  whileLeading(task: LeaderTask): Cancel;
}

/** Starts background work that belongs to no listener. Called once per boot of the member. */
export type MemberTask = (context: MemberTaskContext) => Cancel;

/**
 * Wraps the service so that all requests use one namespace. Used for protocols that cannot express
 * namespaces.
 */
export function scopeToNamespace(service: MemberApi, namespace: string): MemberApi {
  const root = toNamespaceRoot(namespace);
  return {
    connections: service.connections,
    memberForwarder: service.memberForwarder,
    access: scopeAccess(service.access, root),
    drainWaits: {
      record: (read) => service.drainWaits.record({ ...read, root }),
      get: (_, name) => service.drainWaits.get(root, name),
      findCutOffReader: (_, name) => service.drainWaits.findCutOffReader(root, name),
      getImportLag: (_, name, importer) => service.drainWaits.getImportLag(root, name, importer),
    },
    omissions: {
      get: (_, path) => service.omissions.get(root, path),
      observe: (_, observer) => service.omissions.observe(root, observer),
    },
    attach: (options, sink) => service.attach({ ...options, namespace }, sink),
    get regions() {
      return service.regions;
    },
    get clusterVersion() {
      return service.clusterVersion;
    },
    get revision() {
      return service.revision;
    },
    status: () => ({ ...service.status(), ...HIDDEN_COUNTS }),
    leaderContact: () => service.leaderContact(),
    members: () => service.members(),
    subscribers: (request) => service.subscribers(request),
    countSubscribers: (_, name) => service.countSubscribers(root, name),
    trackSubscriber: ({ identities }, getStatus) =>
      service.trackSubscriber({ identities, namespace }, getStatus),
    traffic: (request, { identities }) => service.traffic(request, { identities, namespace }),
    countActiveRequests: (request, { identities }) =>
      service.countActiveRequests(request, { identities, namespace }),
    serviceHistory: (name, { identities }) =>
      service.serviceHistory(name, { identities, namespace }),
    timeline: (...args) => service.timeline(...args),
    changeMembers: (request, timeoutMs, respond) =>
      service.changeMembers(request, timeoutMs, respond),
    backup: () => service.backup(),
  };
}

function scopeAccess(access: AccessChecker, root: string): AccessChecker {
  return {
    hasNoRole: (identities) => access.hasNoRole(identities),
    listGrants: (identities) => access.listGrants(identities, root),
    whenRulesCurrent: (recheck) => access.whenRulesCurrent(recheck),
    isOperator: (identities) => access.isOperator(identities),
    expiringTokens: (identities, _, now) => access.expiringTokens(identities, root, now),
    checkAccess: (identities, verb, path) =>
      access.checkAccess(identities, verb, qualifyPath(root, path)),
    allows: (identities, verb, path) => access.allows(identities, verb, qualifyPath(root, path)),
    isVisibleByAcl: (identities, path) =>
      access.isVisibleByAcl(identities, qualifyPath(root, path)),
    isAllowedByAcl: (identities, permission, path) =>
      access.isAllowedByAcl(identities, permission, qualifyPath(root, path)),
    getAclId: (path) => access.getAclId(qualifyPath(root, path)),
    isReadableByAclId: (identities, aclId, path) =>
      access.isReadableByAclId(identities, aclId, qualifyPath(root, path)),
    get mode() {
      return access.mode;
    },
    get hasAnyAcl() {
      return access.hasAnyAcl;
    },
    checkNamespaceAccess: (identities) => access.checkNamespaceAccess(identities, root),
    token: (name) => access.token(name),
    hasExpiredToken: (identities, now) => access.hasExpiredToken(identities, now),
    formatActor: (claimedActor, identities) => access.formatActor(claimedActor, identities),
    get rulesVersion() {
      return access.rulesVersion;
    },
    get aclVersion() {
      return access.aclVersion;
    },
    get dependsOnAddress() {
      return access.dependsOnAddress;
    },
    get issuers() {
      return access.issuers;
    },
  };
}

/** The agent that forwards a request. `signal` aborts when its call ends. */
export interface ForwardingAgent extends RemoteClient {
  /** Empty unless the client shares the agent's address, as one on loopback does. */
  readonly addressIdentities: readonly string[];
  readonly namespace: string;
  /** Aborts when the call has ended. */
  readonly signal: AbortSignal;
  /** Ends the call and discards its unsent data. */
  readonly reset: () => void;
}

export interface ForwardedConsulResponse extends Omit<ForwardConsulResponse, 'body'> {
  /** The body, which other responses may share. It is accounted for until the call has ended. */
  readonly chunks: readonly Buffer[];
}

export type ForwardedConsulHandler = (
  request: ForwardConsulRequest,
  agent: ForwardingAgent,
) => Promise<ForwardedConsulResponse>;
