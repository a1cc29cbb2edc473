/**
 * The ground truth of a region: which hosts, members and servers run, which routes are open, and
 * the results of commands and rollouts. It imports nothing from `src`, and never sees the catalog.
 */
import { HOME_REGION, MEMBERS, REGIONS, type Region, type Settings } from '../scenario.js';
import { Drains } from './drains.js';
import type { Link } from './links.js';
import { Primary } from './primaries.js';
import {
  type Condition,
  getEndpoint,
  getPeriod,
  type Host,
  type Response,
  respondToCall,
  respondToCheck,
  respondToRequest,
  type Server,
  type Service,
  TRAITS,
} from './servers.js';
import { RESTORE_SETTLE_MS, SETTLE_MS } from './timing.js';
import { Versions } from './versions.js';

const DEFAULT_SETTINGS: Settings = {
  minimumHealthy: 0,
  suspectTimeoutMs: 300_000,
  failOpen: false,
};
const LONG_AGO_MS = Number.NEGATIVE_INFINITY;

export interface Cut {
  readonly hosts: readonly string[];
  readonly members: readonly string[];
}

export class Truth {
  readonly nowMs: () => number;
  readonly region: Region;
  /** The first two octets of its servers' addresses. */
  readonly network: string;
  /** The other regions, with or without a link. */
  readonly peers: Truth[] = [];
  /** By the region from which they import. */
  readonly links = new Map<Region, Link>();
  readonly hosts = new Map<string, Host>();
  readonly services = new Map<string, Service>();
  readonly drains: Drains;
  readonly cuts = new Set<Cut>();
  readonly stoppedMembers = new Set<string>();
  /** The members that are cut off from the other members. */
  readonly isolatedMembers = new Set<string>();
  /** True from the loss of all members until those of the restored cluster start. */
  isAwaitingRestore = false;
  /** When the members, their routes and the tokens have been unchanged for the settling time. */
  clusterSettlesAtMs = LONG_AGO_MS;
  /** The number of changes to the cluster that are in progress. */
  clusterChanges = 0;
  /** When the cluster last gained or lost its quorum. */
  quorumChangedAtMs = LONG_AGO_MS;
  /** Whether the cluster had settled, without a partition, before it lost its quorum. */
  wasSettledAtQuorumLoss = false;
  #lastQuorum = MEMBERS.join();
  /** When the instances of a restored backup have expired. */
  #restoreSettlesAtMs = LONG_AGO_MS;
  #hadQuorum = true;
  #hadPartition = false;
  readonly #primaries = new Map<Service, Primary>();
  readonly #versions = new Map<Service, Versions>();
  readonly #serversByEndpoint = new Map<string, Server[]>();

  constructor(nowMs: () => number, region = HOME_REGION) {
    this.nowMs = nowMs;
    this.region = region;
    this.network = `10.${1 + REGIONS.indexOf(region)}`;
    this.drains = new Drains(nowMs);
  }

  get servers(): readonly Server[] {
    return [...this.services.values()].flatMap(({ servers }) => servers);
  }

  addHost(identity: Omit<Host, 'isUp' | 'isAgentRunning' | 'changedAtMs'>): Host {
    const state = { isUp: true, isAgentRunning: false, changedAtMs: LONG_AGO_MS };
    const host = { ...identity, ...state };
    this.hosts.set(host.name, host);
    return host;
  }

  /** Adds a server whose process has not started yet. */
  addServer(
    spec: Pick<
      Server,
      'service' | 'id' | 'host' | 'port' | 'kind' | 'version' | 'weight' | 'role' | 'defect'
    >,
  ): Server {
    const server: Server = {
      ...spec,
      versions: new Set([spec.version]),
      requestCount: 0,
      hasLeft: false,
      exitedAtMs: LONG_AGO_MS,
      roleChangedAtMs: this.nowMs(),
      isEnabled: true,
      isRunning: false,
      isLeaving: false,
      isHung: false,
      isFailing: false,
      acknowledged: undefined,
      reuse: undefined,
      sharedAtMs: LONG_AGO_MS,
      isRestored: false,
      history: [],
    };
    server.service.servers.push(server);
    const endpoint = getEndpoint(server);
    this.#serversByEndpoint.set(endpoint, [...this.getServersAt(endpoint), server]);
    return server;
  }

  getService(name: string): Service {
    const service = this.services.get(name) ?? {
      name,
      servers: [],
      settings: DEFAULT_SETTINGS,
      dependency: undefined,
      changedAtMs: LONG_AGO_MS,
      failoverSetAtMs: LONG_AGO_MS,
      changingSettings: new Set(),
    };
    this.services.set(name, service);
    return service;
  }

  getPrimary(service: Service): Primary {
    const primary = this.#primaries.get(service) ?? new Primary();
    this.#primaries.set(service, primary);
    return primary;
  }

  getVersions(service: Service): Versions {
    const versions = this.#versions.get(service) ?? new Versions(this.nowMs);
    this.#versions.set(service, versions);
    return versions;
  }

  findServer(name: string): Server | undefined {
    const [service, id] = name.split('/');
    return this.services.get(service!)?.servers.find((server) => server.id === id);
  }

  /** Returns all servers that have ever had the endpoint, oldest first. */
  getServersAt(endpoint: string): readonly Server[] {
    return this.#serversByEndpoint.get(endpoint) ?? [];
  }

  /** Returns the servers of the service that have, or last had, the endpoints. */
  listTargets(service: Service, endpoints: readonly string[]): Server[] {
    return endpoints.flatMap(
      (endpoint) =>
        this.getServersAt(endpoint).findLast((server) => server.service === service) ?? [],
    );
  }

  /** Returns the region that has the endpoint. */
  locate(endpoint: string): Truth {
    return this.peers.find((peer) => peer.#serversByEndpoint.has(endpoint)) ?? this;
  }

  /** Returns whether the region is this one, or one from which the service is imported. */
  canLookUp(service: string, region: Region): boolean {
    return region === this.region || this.links.get(region)?.services.includes(service) === true;
  }

  findListener(endpoint: string): Server | undefined {
    return this.getServersAt(endpoint).find(({ isRunning }) => isRunning);
  }

  /** Returns the response to a request that reaches the endpoint's network. */
  respond(endpoint: string, request: 'call' | 'check'): Response {
    const server = this.findListener(endpoint) ?? this.getServersAt(endpoint)[0];
    if (server === undefined) return 'refused';
    return request === 'call' ? respondToCall(server) : respondToCheck(server);
  }

  /** Responds to a request for the service, and records it if it fails or is slow. */
  serve(endpoint: string, service: Service): Response | 'slow' {
    const versions = this.getVersions(service);
    const owner = this.locate(endpoint);
    if (owner !== this) {
      if (this.links.get(owner.region)?.isCut) return 'timeout';
      const server = owner.findListener(endpoint);
      return server ? respondToRequest(server) : owner.respond(endpoint, 'call');
    }
    if (this.nowMs() < versions.outageEndsAtMs) return 'error';
    const listener = this.findListener(endpoint);
    const response = listener ? respondToRequest(listener) : this.respond(endpoint, 'call');
    if (response === 'ok') return response;
    const target = this.getServersAt(endpoint).find((server) => server.service === service);
    for (const version of target?.versions ?? []) versions.failedAtMs.set(version, this.nowMs());
    return response;
  }

  // ---- Members and routes ----

  /** The members that form the quorum, or none. */
  get quorum(): readonly string[] {
    const members = MEMBERS.filter(
      (member) => !this.stoppedMembers.has(member) && !this.isolatedMembers.has(member),
    );
    return 2 * members.length > MEMBERS.length && !this.isAwaitingRestore ? members : [];
  }

  hasRoute(host: Host, member: string): boolean {
    for (const { hosts, members } of this.cuts)
      if (hosts.includes(host.name) && members.includes(member)) return false;
    return true;
  }

  reachesQuorum(host: Host): boolean {
    return host.isUp && this.quorum.some((member) => this.hasRoute(host, member));
  }

  /** Returns the hosts at other addresses that are up and report the same name. */
  getNamesakes(host: Host): readonly Host[] {
    return [...this.hosts.values()].filter(
      (other) => other.address !== host.address && other.agentName === host.agentName && other.isUp,
    );
  }

  // ---- Changes and settling ----

  get isClusterSettled(): boolean {
    return this.clusterChanges === 0 && this.nowMs() >= this.clusterSettlesAtMs;
  }

  get acceptsCommands(): boolean {
    return this.isClusterSettled && this.quorum.length > 0;
  }

  get hasAllMembers(): boolean {
    return this.quorum.length === MEMBERS.length;
  }

  /** True if no member and no route has had a fault for the settling time. */
  get isClusterIntact(): boolean {
    return this.isClusterSettled && this.hasAllMembers && this.cuts.size === 0;
  }

  isSettled(service: Service): boolean {
    const isUnchanged = this.nowMs() >= service.changedAtMs + SETTLE_MS;
    return this.isClusterSettled && isUnchanged && service.changingSettings.size === 0;
  }

  /** Returns whether the cluster has had the settling time to learn the server's condition. */
  hasBeen(server: Server, ...conditions: readonly Condition[]): boolean {
    const { condition, sinceMs } = getPeriod(server);
    const isOld = this.nowMs() >= sinceMs + SETTLE_MS;
    return this.isClusterSettled && isOld && conditions.includes(condition);
  }

  /** Records a change of the members, their routes or the tokens. */
  changeCluster(): void {
    const hasQuorum = this.quorum.length > 0;
    if (this.#hadQuorum) this.wasSettledAtQuorumLoss = this.isClusterSettled && !this.#hadPartition;
    this.#hadPartition = this.isolatedMembers.size + this.cuts.size > 0;
    // A new leader restarts the timers of restored instances, and none runs without a quorum.
    const timersRanUntilMs = this.#hadQuorum ? this.nowMs() : this.quorumChangedAtMs;
    const restartsTimers =
      this.quorum.join() !== this.#lastQuorum && timersRanUntilMs < this.#restoreSettlesAtMs;
    if (this.isAwaitingRestore || restartsTimers)
      this.#restoreSettlesAtMs = this.nowMs() + RESTORE_SETTLE_MS;
    this.#lastQuorum = this.quorum.join();
    this.clusterSettlesAtMs = Math.max(this.#restoreSettlesAtMs, this.nowMs() + SETTLE_MS);
    if (hasQuorum !== this.#hadQuorum) this.quorumChangedAtMs = this.nowMs();
    this.#hadQuorum = hasQuorum;
    for (const service of this.services.values()) this.#updateConditions(service);
  }

  changeHost(host: Host): void {
    host.changedAtMs = this.nowMs();
    for (const service of this.services.values())
      if (service.servers.some((server) => server.host === host)) this.changeService(service);
  }

  changeService(service: Service): void {
    service.changedAtMs = this.nowMs();
    this.#updateConditions(service);
  }

  #updateConditions(service: Service): void {
    for (const server of service.servers) {
      const condition = this.#getCondition(server);
      if (server.history.at(-1)?.condition !== condition)
        server.history.push({ condition, sinceMs: this.nowMs() });
      const period = getPeriod(server);
      period.hasExited ||= respondToCall(server) === 'refused';
      if (!this.#isHeard(server)) period.contact ??= 'lost';
      else if (period.contact === 'lost') period.contact = 'regained';
    }
    const primary = this.getPrimary(service);
    const { server } = primary;
    if (server === undefined) return;
    const { condition } = getPeriod(server);
    const staysRegistered =
      condition === 'passing' || (condition === 'failing' && server.kind !== 'consul-probe');
    if (!this.isClusterSettled || !staysRegistered) primary.interrupt(server);
  }

  #getCondition(server: Server): Condition {
    const { reporter, hasCheck, seesExit } = TRAITS[server.kind];
    if (server.acknowledged === 'deregistration') return 'gone';
    if (reporter === 'none') return 'passing';
    if (!this.#isHeard(server)) return 'silent';
    const response = hasCheck ? respondToCheck(server) : respondToCall(server);
    if (response === 'timeout') return 'silent';
    if (response === 'refused') return seesExit ? 'gone' : 'silent';
    return response === 'error' && hasCheck ? 'failing' : 'passing';
  }

  /** Returns whether the server's reporter is certain to reach the cluster. */
  #isHeard({ kind, host }: Server): boolean {
    const { reporter } = TRAITS[kind];
    if (!this.reachesQuorum(host)) return false;
    if (reporter === 'agent') return host.isAgentRunning;
    // Two members without a route confirm each other's timeouts.
    const cutOff = this.quorum.filter((member) => !this.hasRoute(host, member));
    return reporter !== 'members' || cutOff.length < 2;
  }
}
