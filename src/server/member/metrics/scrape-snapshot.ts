/** Snapshot of a member's state and cumulative counters, taken once per metrics scrape. */

import { getExpectedCount } from '../../../common/codec/balancing-fields.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { CallTimes } from '../../../common/lib/latency-histogram.js';
import { runInSlices, type SliceTime, type Steps } from '../../../common/lib/time/time-slicing.js';
import type { ClusterEpoch } from '../../../common/model/cluster-epoch.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import { PAGE_BYTES_MAX } from '../../../common/model/limits.js';
import { quorumSize } from '../../../common/model/membership.js';
import {
  DEFAULT_NAMESPACE,
  extractNamespaceRoot,
  toNamespaceName,
} from '../../../common/model/namespace.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment, ROOT } from '../../../common/model/path.js';
import { getUnconfirmedMs, type RegionLink } from '../../../common/model/regions.js';
import type { ServiceRollout } from '../../../common/model/rollout.js';
import type { ServiceHealth } from '../../../common/model/service-health.js';
import type { ServiceSplit } from '../../../common/model/split.js';
import type { StorageStatus } from '../../../common/model/storage-quota.js';
import type { SubscriberCounts } from '../../../common/model/subscribers.js';
import type { NodePage } from '../../state/node-listing.js';
import type { Tree } from '../../state/state-machine.js';
import type { PeerTraffic, Traffic } from '../../transport/transport.js';
import type { CallStatsStore } from '../call-stats/call-stats.js';
import type { ConnectionLimiter } from '../connection-limiter.js';
import type { DepartureCount } from '../events/recent-events.js';
import { COUNTER_BY_STATE, type InstanceCounts } from '../indexes/instance-counts.js';
import { INSTANCES_COUNTED_AT_ONCE_MAX } from '../limits.js';
import type { Member } from '../member.js';
import type { MemberView } from '../member-api.js';
import type { CoreComponents } from '../member-components.js';
import { countUnservedKeys } from '../queries/queue-queries.js';

export interface ScrapeSnapshot {
  /** The cluster epoch that the member serves. */
  readonly clusterEpoch: ClusterEpoch;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  readonly role: string;
  /** On the leader: the number of log entries that each other member lags behind. */
  readonly followers: readonly { readonly name: string; readonly lag: number }[];
  readonly confirmationAgeMs: number;
  readonly log: Member['logStats'] & { readonly firstIndex: number };
  readonly checkpoint: Member['checkpointStats'];
  readonly history: {
    readonly compactRevision: number;
    readonly events: number;
    readonly bytes: number;
  };
  readonly stats: Readonly<ReturnType<typeof readCoreStats>>;
  readonly sessions: number;
  readonly nodes: number;
  readonly instances: readonly InstanceCount[];
  readonly checks: readonly CheckCount[];
  /** Expected and UP instance counts, for services whose settings specify an expected number. */
  readonly expectations: readonly ServiceExpectation[];
  /** Health of every service in the default namespace, sorted by name. */
  readonly health: readonly NamedHealth[];
  /** The rollouts in progress in the default namespace. */
  readonly rollouts: readonly ServiceRollout[];
  /** The traffic splits in the default namespace. */
  readonly splits: readonly ServiceSplit[];
  /** The region links of all namespaces. `ageMs` is 0 while confirmations arrive. */
  readonly links: readonly (RegionLink & { readonly namespace: string; readonly ageMs: number })[];
  readonly departures: readonly DepartureCount[];
  readonly subscribers: SubscriberCounts;
  /** Call statistics that subscribers have reported to this member. */
  readonly calls: {
    /** The most called services of the default namespace. */
    readonly services: readonly { readonly service: string; readonly times: CallTimes }[];
    /** Number of call reports received, and number of those that were rejected. */
    readonly received: number;
    readonly refused: number;
  };
  /** Number of voters that can fail before writes stop, or -1 if writes have stopped. */
  readonly failureTolerance: number;
  /**
   * Number of members, including learners, that are unreachable, quarantined or have a stalled
   * disk.
   */
  readonly membersMissing: number;
  /** Number of access tokens, in all namespaces, that expire soon or have just expired. */
  readonly expiringTokens: number;
  readonly storage: StorageStatus;
  /** Number of hosts, in all namespaces, by the problem of their agent. */
  readonly agentProblems: Readonly<Record<string, number>>;
  /** Number of keys that have had no running owner for a minute, by the full path of their group. */
  readonly unservedKeys: ReadonlyMap<string, number>;
  readonly connections: Traffic &
    Pick<ConnectionLimiter, 'current' | 'limit' | 'opened' | 'refused'>;
  /** Usage and limit of each resource that clients share, by resource name. */
  readonly resources: Readonly<Record<string, { readonly used: number; readonly limit: number }>>;
  readonly peers: readonly (Omit<PeerTraffic, 'id'> & { readonly name: string })[];
  /** Free and total disk space, or undefined while unknown. */
  readonly disk: Member['diskUsage'];
}

interface ServiceExpectation {
  readonly service: string;
  readonly expected: number;
  readonly up: number;
}

interface NamedHealth extends Pick<ServiceHealth, 'health' | 'reason'> {
  readonly service: string;
}

export interface InstanceCount {
  readonly service: string;
  readonly state: string;
  readonly count: number;
}

interface CheckCount {
  readonly service: string;
  readonly status: string;
  readonly count: number;
}

/** Reads the current gauges and cumulative counters of the member core. */
function readCoreStats({
  clients,
  writeAdmission,
  readIndexRounds,
  forwarding,
  leaderDuties,
  integrity,
  overload,
  peers,
}: CoreComponents) {
  const { connections, reads, watches } = clients;
  const { agreements, mismatches } = integrity.stats;
  return {
    attachments: connections.size,
    pendingRequests: writeAdmission.count,
    pendingBytes: writeAdmission.bytes,
    unconfirmedReads: reads.awaitingLeaderCount,
    watches: watches.count,
    laggingWatches: [...connections].reduce((sum, { laggingCount }) => sum + laggingCount, 0),
    resyncs: watches.resyncs,
    rounds: readIndexRounds.startedCount,
    forwarded: forwarding.forwarded,
    reaps: leaderDuties.reaps,
    checkExpiries: { ...leaderDuties.checkExpiries },
    isOverloaded: overload.isOverloaded,
    postponedMs: leaderDuties.postponedMs,
    shedHandshakes: clients.handshakes.shedCount,
    agreements,
    mismatches: mismatches + peers.fencings,
  };
}

/**
 * Returns a function that takes a scrape snapshot directly from the member's components, so there
 * is no cost between scrapes. `peers` supplies traffic statistics if there is a real network.
 * Concurrent scrapes share one walk of the services.
 */
export function createSnapshotReader(
  member: Member,
  clock: Clock & SliceTime,
  peers: () => readonly PeerTraffic[] = () => [],
): () => Promise<ScrapeSnapshot> {
  let walk: Promise<CatalogMetrics> | undefined;
  return async () => {
    walk ??= runInSlices(readCatalog(member, clock.wallMs()), clock).finally(() => {
      walk = undefined;
    });
    const counts = await walk;
    const { core, connections } = member;
    const { tree, raft } = core;
    const { role, term, commitIndex, appliedIndex } = core.status();
    const { current, limit, opened, refused } = connections;
    return {
      clusterEpoch: member.status().clusterEpoch,
      term,
      commitIndex,
      appliedIndex,
      role,
      lastIndex: raft.lastIndex,
      followers: raft.followers.map(({ id, matchIndex }) => {
        return { name: core.peers.nameOf(id), lag: raft.lastIndex - matchIndex };
      }),
      confirmationAgeMs: core.confirmationAgeMs,
      log: { ...member.logStats, firstIndex: raft.trimmedIndex + 1 },
      checkpoint: member.checkpointStats,
      history: {
        compactRevision: tree.compactRevision,
        events: tree.historyEvents,
        bytes: tree.historyBytes,
      },
      stats: readCoreStats(core.parts),
      sessions: tree.sessionCount,
      nodes: tree.nodeCount,
      ...counts,
      rollouts: core.parts.versions.listRollouts(ROOT),
      splits: core.parts.versions.listSplits(ROOT),
      departures: core.parts.recentEvents.departures.list(
        counts.instances.map(({ service }) => service),
      ),
      links: readLinks(tree, clock.wallMs()),
      calls: readCallStats(core.parts.clients.calls),
      subscribers: member.countSubscribersByState(),
      failureTolerance: computeFailureTolerance(member),
      membersMissing: member.members().filter((view) => !isHealthyMember(view)).length,
      storage: tree.stats.storage,
      expiringTokens: tree.expiringTokens(clock.wallMs()).length,
      connections: { current, limit, opened, refused, ...connections.traffic() },
      resources: readResourceUsage(member),
      peers: peers().map((peer) => ({ ...peer, name: core.peers.nameOf(peer.id) })),
      disk: member.diskUsage,
    };
  };
}

function readResourceUsage({ core, connections }: Member): ScrapeSnapshot['resources'] {
  const { memory, sendBufferBudget } = connections;
  return {
    ...core.parts.clients.requestAdmission.resourceUsage,
    connections: { used: connections.authorizedCount, limit: connections.limit },
    client_memory_bytes: { used: memory.used, limit: memory.limit },
    send_buffer_bytes: { used: sendBufferBudget.used, limit: sendBufferBudget.limit },
  };
}

/** Maximum number of services that get Prometheus series for their calls. */
const SERVICES_CALLED_MAX = 100;

function readCallStats({ totals, reportCounts }: CallStatsStore): ScrapeSnapshot['calls'] {
  const services = [...totals]
    .filter(([qualifiedName]) => extractNamespaceRoot(qualifiedName) === ROOT)
    .sort(([, a], [, b]) => b.allCalls - a.allCalls)
    .slice(0, SERVICES_CALLED_MAX)
    .map(([service, times]) => ({ service, times }));
  return { services, ...reportCounts };
}

function computeFailureTolerance(member: Member): number {
  // A cluster whose member states have diverged accepts no writes either.
  if (!member.core.hasQuorum || member.core.parts.integrity.divergence !== undefined) return -1;
  const voters = member.members().filter(({ isVoter }) => isVoter);
  // Never return less than 0: a quorum has just confirmed the leader, even if this member cannot
  // reach all of it.
  return Math.max(0, voters.filter(isHealthyMember).length - quorumSize(voters.length));
}

const isHealthyMember = ({ reachable, status }: MemberView): boolean =>
  reachable && status.role !== 'quarantined' && status.disk === 'ok';

const PAGE_OPTIONS = {
  limit: INSTANCES_COUNTED_AT_ONCE_MAX,
  bytesMax: PAGE_BYTES_MAX,
  withData: true,
};

type ServiceCounts = Pick<ScrapeSnapshot, 'instances' | 'checks' | 'expectations'>;

type CatalogMetrics = ServiceCounts &
  Pick<ScrapeSnapshot, 'health' | 'agentProblems' | 'unservedKeys'>;

/** Reads the metrics of services, hosts and groups. The result is not an atomic snapshot. */
function* readCatalog(member: Member, time: number): Steps<CatalogMetrics> {
  const tree = () => member.core.tree;
  const { clients, counts: instanceCounts, keyOutages } = member.core.parts;
  const counts = yield* countInstances(tree, instanceCounts);
  const health: NamedHealth[] = [];
  for (const { path } of listServices(tree)) {
    const service = lastPathSegment(path);
    yield* countInSteps(service, instanceCounts);
    const { health: status, reason } = clients.healthOf(service);
    health.push({ service, health: status, reason });
    yield;
  }
  const unservedKeys = yield* countUnservedKeys(tree, keyOutages, time);
  return { ...counts, health, unservedKeys, agentProblems: yield* tree().countAgentProblems() };
}

/**
 * Reads the instance counts of services. Only the first read of a service decodes its instances.
 * `tree` is a function because the state machine may be replaced between steps.
 */
export function* countInstances(
  tree: () => Tree,
  instanceCounts: InstanceCounts,
): Steps<ServiceCounts> {
  const instances: InstanceCount[] = [];
  const checks: CheckCount[] = [];
  const expectations: ServiceExpectation[] = [];
  for (const { path, data } of listServices(tree)) {
    const service = lastPathSegment(path);
    const expectedCount = getExpectedCount(decodeServiceNode(data).fields);
    yield* countInSteps(service, instanceCounts);
    const counts = instanceCounts.getCounts(service);
    for (const [state, counter] of Object.entries(COUNTER_BY_STATE))
      if (counts[counter] > 0) instances.push({ service, state, count: counts[counter] });
    for (const [status, count] of Object.entries(instanceCounts.getCheckCounts(service)))
      if (count > 0) checks.push({ service, status, count });
    if (expectedCount > 0) expectations.push({ service, expected: expectedCount, up: counts.up });
    yield;
  }
  return { instances, checks, expectations };
}

function* countInSteps(service: string, counts: InstanceCounts): Steps {
  const limit = INSTANCES_COUNTED_AT_ONCE_MAX;
  while (counts.advanceCount(service, limit) === limit) yield;
}

/** Yields the service nodes. It reads them in pages, so the tree may change meanwhile. */
function* listServices(tree: () => Tree): Iterable<TreeNode> {
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: NodePage | undefined = tree().children(SERVICES_ROOT, { ...PAGE_OPTIONS, after });
    for (const service of page?.nodes ?? [])
      if (lastPathSegment(service.path) !== HOSTS_SERVICE) yield service;
    after = page?.more === true ? lastPathSegment(page.nodes.at(-1)!.path) : undefined;
  }
}

function readLinks({ regions }: Tree, now: number): ScrapeSnapshot['links'] {
  return regions.listRoots().flatMap((root) =>
    regions.listLinks(root).map((link) => {
      const namespace = toNamespaceName(root) || DEFAULT_NAMESPACE;
      return { ...link, namespace, ageMs: getUnconfirmedMs(link.imports, now) ?? 0 };
    }),
  );
}
