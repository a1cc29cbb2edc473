/**
 * Definitions of all metrics that are read from the member at scrape time: the name without the
 * prefix, the help text, and how to get the value from a scrape snapshot. Labels never contain
 * paths, sessions or addresses, so cardinality is bounded. `docs/reference/metrics.md` lists the
 * metrics, and a test keeps the two in sync.
 */

import { PENDING_BYTES_MAX, PENDING_REQUESTS_MAX } from '../../../common/model/limits.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import { getLinkState } from '../../../common/model/regions.js';
import { compareRollouts } from '../../../common/model/rollout.js';
import { compareHealth } from '../../../common/model/service-health.js';
import { isAboveWeight } from '../../../common/model/split.js';
import type { CustomMetric, Sample } from './custom-collector.js';
import type { InstanceCount, ScrapeSnapshot } from './scrape-snapshot.js';

/** Returns whether the client of a scrape may read a path, and so see it in a label. */
export type PathFilter = (path: string) => boolean;

interface MetricDefinition extends Pick<CustomMetric, 'type' | 'help'> {
  /** Without `mayRead`, the scraper may read every path. */
  readonly values: (snapshot: ScrapeSnapshot, mayRead?: PathFilter) => Sample[];
}

/** Metric definitions, keyed by metric name without the prefix. */
type MetricTable = Readonly<Record<string, MetricDefinition>>;

type ReadValue = (snapshot: ScrapeSnapshot) => number | undefined;
type UnlabelledMetrics = Readonly<Record<string, readonly [help: string, read: ReadValue]>>;

/** Maximum number of services with their own series. The rest are summed under "(other)". */
const SERVICES_MAX = 100;
const OTHER_SERVICES_LABEL = '(other)';
const ROLES = ['leader', 'follower', 'candidate', 'learner', 'quarantined'];

const GAUGES: UnlabelledMetrics = {
  raft_term: ['Current Raft term.', (r) => r.term],
  raft_commit_index: ['Highest log index known to be committed.', (r) => r.commitIndex],
  raft_applied_index: ['Highest log index applied on this member.', (r) => r.appliedIndex],
  raft_last_index: ["Highest index in this member's log.", (r) => r.lastIndex],
  raft_is_leader: [
    '1 if this member is the leader, otherwise 0.',
    (r) => (r.role === 'leader' ? 1 : 0),
  ],
  raft_log_bytes: ['Size of the Raft log on disk, in bytes.', (r) => r.log.bytes],
  raft_log_segments: ['Number of Raft log segment files on disk.', (r) => r.log.segments],
  raft_log_first_index: ["Lowest index in this member's log.", (r) => r.log.firstIndex],
  raft_last_contact_seconds: [
    'Time since a leader was last confirmed by a quorum.',
    (r) => r.confirmationAgeMs / 1000,
  ],
  disk_stalled_seconds: [
    'Age of the oldest unfinished log write; 0 if there is none.',
    (r) => r.log.waitingMs / 1000,
  ],
  disk_free_bytes: ['Free bytes on the disk of the data directory.', (r) => r.disk?.freeBytes],
  disk_total_bytes: ['Size of the disk of the data directory.', (r) => r.disk?.totalBytes],
  storage_bytes: ['Usage of the storage quota.', (r) => r.storage.usedBytes],
  storage_bytes_limit: ['The storage quota.', (r) => r.storage.limitBytes || undefined],
  access_tokens_expiring: [
    'Tokens of all namespaces that expire soon, or have just expired.',
    (r) => r.expiringTokens,
  ],
  checkpoint_index: ['Revision of the latest checkpoint on disk.', (r) => r.checkpoint.index],
  checkpoint_age_seconds: [
    'Time since the latest checkpoint, or since startup if there is none.',
    (r) => r.checkpoint.ageMs / 1000,
  ],
  checkpoint_duration_seconds: [
    'Duration of the latest checkpoint.',
    (r) => r.checkpoint.tookMs / 1000,
  ],
  checkpoint_bytes: [
    'Size of the rows in the latest checkpoint, in bytes.',
    (r) => r.checkpoint.bytes,
  ],
  watch_compact_revision: [
    'Oldest revision from which a watch can resume without a snapshot.',
    (r) => r.history.compactRevision,
  ],
  history_events: ['Number of events retained for resuming watches.', (r) => r.history.events],
  history_bytes: [
    'Approximate size of the retained watch events, in bytes.',
    (r) => r.history.bytes,
  ],
  pending_requests: [
    'Writes accepted by this member and not yet applied.',
    (r) => r.stats.pendingRequests,
  ],
  pending_requests_limit: [
    'Maximum number of writes that are accepted and not yet applied.',
    () => PENDING_REQUESTS_MAX,
  ],
  pending_bytes: [
    'Size of the writes accepted by this member and not yet applied, in bytes.',
    (r) => r.stats.pendingBytes,
  ],
  pending_bytes_limit: [
    'Maximum size of the writes that are accepted and not yet applied, in bytes.',
    () => PENDING_BYTES_MAX,
  ],
  overloaded: [
    '1 while load delays heartbeats or keeps handshakes queued, otherwise 0.',
    (r) => (r.stats.isOverloaded ? 1 : 0),
  ],
  reads_unconfirmed: [
    'Reads waiting for a read index from the leader.',
    (r) => r.stats.unconfirmedReads,
  ],
  client_streams: [
    'Client streams and calls that this member is serving.',
    (r) => r.stats.attachments,
  ],
  services_unhealthy: [
    'Services that are degraded or down.',
    (r) => r.health.filter(({ health }) => health !== 'healthy').length,
  ],
  subscriber_behind_max_seconds: [
    'Longest time that a subscriber has been lagging; 0 if none is.',
    (r) => r.subscribers.behindMs / 1000,
  ],
  failure_tolerance: [
    'Number of voters that can fail before writes stop; -1 if writes have stopped.',
    (r) => r.failureTolerance,
  ],
  members_missing: [
    'Members that are unreachable, quarantined, or have a stalled disk.',
    (r) => r.membersMissing,
  ],
  watches: ['Watches served by this member.', (r) => r.stats.watches],
  watches_lagging: [
    'Watches that are catching up from the event history or receiving a snapshot.',
    (r) => r.stats.laggingWatches,
  ],
  sessions: ['Live sessions in the cluster.', (r) => r.sessions],
  nodes: ['Number of nodes in the tree.', (r) => r.nodes],
  connections: ['Open client connections.', (r) => r.connections.current],
  connections_limit: ['Maximum number of client connections.', (r) => r.connections.limit],
};

const COUNTERS: UnlabelledMetrics = {
  raft_read_index_rounds_total: [
    'ReadIndex rounds in which the leader was confirmed by a quorum for reads.',
    (r) => r.stats.rounds,
  ],
  forwarded_total: ['Writes forwarded from this member to the leader.', (r) => r.stats.forwarded],
  watch_resyncs_total: [
    'Watch resyncs from a snapshot, because the client was too slow or the history was compacted.',
    (r) => r.stats.resyncs,
  ],
  reaps_total: [
    'Removals of expired nodes and overrides that this member proposed as leader.',
    (r) => r.stats.reaps,
  ],
  expiry_postponed_seconds_total: [
    'Time for which this member postponed expiry as leader, because a member was overloaded.',
    (r) => r.stats.postponedMs / 1000,
  ],
  handshakes_shed_total: [
    'Requests to open or attach a session that were rejected because too many were queued.',
    (r) => r.stats.shedHandshakes,
  ],
  checkpoints_total: ['Checkpoints taken.', (r) => r.checkpoint.taken],
  digest_comparisons_total: [
    'State digest comparisons in which this member agreed with the majority.',
    (r) => r.stats.agreements,
  ],
  digest_mismatches_total: [
    "State digest comparisons in which some member's state differed, and forks that peers reported.",
    (r) => r.stats.mismatches,
  ],
  connections_opened_total: ['Client connections accepted.', (r) => r.connections.opened],
  connections_refused_total: [
    'Client connections rejected or evicted because of the connection limit.',
    (r) => r.connections.refused,
  ],
  client_received_bytes_total: ['Bytes received from clients.', (r) => r.connections.received],
  client_sent_bytes_total: ['Bytes sent to clients.', (r) => r.connections.sent],
};

const LABELLED: MetricTable = {
  cluster_info: {
    type: 'gauge',
    help: 'Always 1. The labels give the cluster ID and generation, which change when the cluster is replaced or recovered.',
    values: ({ clusterEpoch: { clusterId, generation } }) => [
      { value: 1, labels: { cluster_id: clusterId, generation: String(generation) } },
    ],
  },
  resource_used: resourceMetric('Current use of each resource that clients share.', 'used'),
  resource_limit: resourceMetric('Limit of each resource that clients share.', 'limit'),
  raft_role: {
    type: 'gauge',
    help: "1 for the member's current Raft role, 0 for the others.",
    values: ({ role }) =>
      ROLES.map((name) => ({ value: name === role ? 1 : 0, labels: { role: name } })),
  },
  raft_follower_lag_entries: {
    type: 'gauge',
    help: 'Number of log entries that each follower lags behind. Reported by the leader only.',
    values: ({ followers }) =>
      followers.map(({ name, lag }) => ({ value: lag, labels: { member: name } })),
  },
  instances: {
    type: 'gauge',
    help: 'Registered instances, by service and state. SUSPECT: it timed out, fails open or has not registered again since a restore, and is served as a last resort.',
    values: ({ instances }) => toSamples(instances),
  },
  health_checks: {
    type: 'gauge',
    help: 'Health checks of registered instances, by service and status: passing, warning or critical.',
    values: ({ checks }) => toSamples(checks),
  },
  check_expiries_total: {
    type: 'counter',
    help: 'Check expiries that this member proposed as leader, by action: timeout (a TTL ran out) or deregister (a check stayed critical).',
    values: ({ stats }) =>
      Object.entries(stats.checkExpiries).map(([action, value]) => ({ value, labels: { action } })),
  },
  service_health: {
    type: 'gauge',
    help: 'Always 1. The labels give the health of a service (healthy, degraded or down) and its reason.',
    values: ({ health }) => healthSamples(health),
  },
  host_problems: {
    type: 'gauge',
    help: 'Hosts of all namespaces whose agent has the problem. An agent that has left, or is down on a drained host, is not counted.',
    values: ({ agentProblems }) =>
      Object.entries(agentProblems).map(([reason, value]) => ({ value, labels: { reason } })),
  },
  group_unserved_keys: {
    type: 'gauge',
    help: 'Keys that have been stuck, failing or without an owner for a minute, for each group that has any.',
    values: ({ unservedKeys }, mayRead) => unservedKeySamples(unservedKeys, mayRead),
  },
  rollout: {
    type: 'gauge',
    help: 'Always 1. One series for each rollout in progress, with its phase: running, waiting, paused or held.',
    values: ({ rollouts }) => rolloutSamples(rollouts),
  },
  split_weight_percent: {
    type: 'gauge',
    help: 'Percentage of users that a traffic split assigns to its new version.',
    values: ({ splits }) => splitSamples(splits, 'weight'),
  },
  split_share_percent: {
    type: 'gauge',
    help: 'Percentage of the local traffic that routing gives the new version of a split.',
    values: ({ splits }) => splitSamples(splits, 'share'),
  },
  region_link_up: linkGauge(
    '1 if every import from another region is current, otherwise 0.',
    (link) => Number(getLinkState(link) === 'current'),
  ),
  region_link_age_seconds: linkGauge(
    'Age of the oldest copies from another region, or 0 while they are confirmed.',
    ({ ageMs }) => ageMs / 1_000,
  ),
  region_copies: linkGauge('Instances that are imported from another region.', ({ imports }) =>
    imports.reduce((sum, { copies }) => sum + copies, 0),
  ),
  region_failover: {
    type: 'gauge',
    help: 'Always 1. One series for each service that has failed over to another region.',
    values: ({ links }) =>
      links.flatMap((link) =>
        link.imports
          .filter(({ selectedSince }) => selectedSince > 0)
          .map(({ service }) => ({ value: 1, labels: { ...toLinkLabels(link), service } })),
      ),
  },
  service_expected_instances: {
    type: 'gauge',
    help: 'Expected number of instances, for services whose settings specify one.',
    values: ({ expectations }) =>
      toSamples(expectations.map(({ service, expected: count }) => ({ service, count }))),
  },
  service_up_instances: {
    type: 'gauge',
    help: 'Instances that are UP, for services whose settings specify an expected number.',
    values: ({ expectations }) =>
      toSamples(expectations.map(({ service, up: count }) => ({ service, count }))),
  },
  departures_total: {
    type: 'counter',
    help: 'Registrations that ended, by service and reason.',
    values: ({ departures }) =>
      departures.map(({ service, reason, count }) => {
        return { value: count, labels: { service, reason } };
      }),
  },
  subscribers: {
    type: 'gauge',
    help: 'Client connections that watch services, by state: current, behind or stale.',
    values: ({ subscribers }) =>
      (['current', 'behind', 'stale'] as const).map((state) => {
        return { value: subscribers[state], labels: { state } };
      }),
  },
  service_calls_total: {
    type: 'counter',
    help: 'Completed calls to a service, as reported by callers to this member. The result is ok, error, or not_ok (from xDS load reports, which include client errors). Limited to the 100 most called services.',
    values: ({ calls }) =>
      calls.services.flatMap(({ service, times }) => [
        { value: times.allCalls - times.allFailures, labels: { service, result: 'ok' } },
        { value: times.failures, labels: { service, result: 'error' } },
        ...(times.untimedCalls === 0
          ? []
          : [{ value: times.untimedFailures, labels: { service, result: 'not_ok' } }]),
      ]),
  },
  service_call_seconds: {
    type: 'histogram',
    help: 'Duration of calls to a service, as reported by callers to this member.',
    values: ({ calls }) =>
      calls.services.filter(({ times }) => times.count > 0).flatMap(durationSamples),
  },
  call_reports_total: {
    type: 'counter',
    help: 'Call reports from callers, by result: accepted or refused (wholly or partly rejected).',
    values: ({ calls: { received, refused } }) => [
      { value: received - refused, labels: { result: 'accepted' } },
      { value: refused, labels: { result: 'refused' } },
    ],
  },
  peer_connected: peerMetric('gauge', '1 while the link to that member is up.', (peer) =>
    peer.isConnected ? 1 : 0,
  ),
  peer_received_bytes_total: peerMetric(
    'counter',
    'Bytes received from that member.',
    (p) => p.received,
  ),
  peer_sent_bytes_total: peerMetric('counter', 'Bytes sent to that member.', (p) => p.sent),
};

export const METRIC_TABLE: MetricTable = {
  ...toDefinitions('gauge', GAUGES),
  ...toDefinitions('counter', COUNTERS),
  ...LABELLED,
};

function toDefinitions(type: MetricDefinition['type'], metrics: UnlabelledMetrics): MetricTable {
  const rows = Object.entries(metrics).map(([name, [help, read]]): [string, MetricDefinition] => {
    const values = (snapshot: ScrapeSnapshot) => {
      const value = read(snapshot);
      return value === undefined ? [] : [{ value, labels: {} }];
    };
    return [name, { type, help, values }];
  });
  return Object.fromEntries(rows);
}

function resourceMetric(help: string, field: 'used' | 'limit'): MetricDefinition {
  const values = ({ resources }: ScrapeSnapshot) =>
    Object.entries(resources).map(([resource, usage]) => ({
      value: usage[field],
      labels: { resource },
    }));
  return { type: 'gauge', help, values };
}

function peerMetric(
  type: MetricDefinition['type'],
  help: string,
  read: (peer: ScrapeSnapshot['peers'][number]) => number,
): MetricDefinition {
  const values = ({ peers }: ScrapeSnapshot) =>
    peers.map((peer) => ({ value: read(peer), labels: { member: peer.name } }));
  return { type, help, values };
}

function durationSamples({
  service,
  times,
}: ScrapeSnapshot['calls']['services'][number]): Sample[] {
  const name = 'rollcall_service_call_seconds';
  const buckets = times.buckets.map(({ le, count }) => {
    return { metricName: `${name}_bucket`, value: count, labels: { service, le } };
  });
  return [
    ...buckets,
    { metricName: `${name}_sum`, value: times.sumUs / 1_000_000, labels: { service } },
    { metricName: `${name}_count`, value: times.count, labels: { service } },
  ];
}

/**
 * Maximum number of unhealthy services that get their own health series. It is much higher than the
 * limit for healthy services, because alerts depend on these series.
 */
const UNHEALTHY_SERVICES_MAX = 1_000;

function healthSamples(services: ScrapeSnapshot['health']): Sample[] {
  const unhealthyServices = services
    .filter(({ health }) => health !== 'healthy')
    .sort(compareHealth);
  const healthyServices = services.filter(({ health }) => health === 'healthy');
  return [
    ...unhealthyServices.slice(0, UNHEALTHY_SERVICES_MAX),
    ...healthyServices.slice(0, SERVICES_MAX),
  ].map(({ service, health, reason }) => ({
    value: 1,
    labels: { service, status: health, reason },
  }));
}

/** Maximum number of rollouts that get a series. An alert depends on those that are held. */
const ROLLOUTS_MAX = 1_000;

function rolloutSamples(rollouts: ScrapeSnapshot['rollouts']): Sample[] {
  return rollouts
    .toSorted(compareRollouts)
    .slice(0, ROLLOUTS_MAX)
    .map(({ service, version, phase }) => ({ value: 1, labels: { service, version, phase } }));
}

/** Maximum number of splits that get a series. An alert depends on those above their weight. */
const SPLITS_MAX = 1_000;

function splitSamples(splits: ScrapeSnapshot['splits'], field: 'weight' | 'share'): Sample[] {
  return splits
    .toSorted((a, b) => Number(isAboveWeight(b)) - Number(isAboveWeight(a)))
    .slice(0, SPLITS_MAX)
    .map((it) => ({ value: it[field], labels: { service: it.service, version: it.version } }));
}

/** Only the first groups of the default namespace that the scraper may read are named. */
function unservedKeySamples(
  counts: ScrapeSnapshot['unservedKeys'],
  mayRead: PathFilter = () => true,
): Sample[] {
  const sums = new Map<string, number>();
  for (const [path, count] of counts) {
    const isNamed =
      extractNamespaceRoot(path) === ROOT && sums.size < SERVICES_MAX && mayRead(path);
    const group = isNamed ? path : OTHER_SERVICES_LABEL;
    sums.set(group, (sums.get(group) ?? 0) + count);
  }
  return [...sums].map(([group, value]) => ({ value, labels: { group } }));
}

type ServiceCount = Pick<InstanceCount, 'service' | 'count'>;

/** Converts counts to samples. Every field other than `count` becomes a label. */
function toSamples(counts: readonly ServiceCount[]): Sample[] {
  const sums = new Map<string, { value: number; labels: Record<string, string> }>();
  for (const { count, ...labels } of limitServiceLabels(counts)) {
    const key = Object.values(labels).join(' ');
    const existingSample = sums.get(key);
    if (existingSample !== undefined) existingSample.value += count;
    else sums.set(key, { value: count, labels });
  }
  return [...sums.values()];
}

/**
 * Limits label cardinality by renaming excess services to "(other)". The first services by name are
 * kept, so that series are stable.
 */
export function limitServiceLabels<Count extends ServiceCount>(counts: readonly Count[]): Count[] {
  const names = [...new Set(counts.map(({ service }) => service))].sort();
  const retainedNames = new Set(names.slice(0, SERVICES_MAX));
  return counts.map((count) =>
    retainedNames.has(count.service) ? count : { ...count, service: OTHER_SERVICES_LABEL },
  );
}

type Link = ScrapeSnapshot['links'][number];

/** Scrape configurations often add `region` and `namespace` to every series, so those names are avoided. */
function toLinkLabels({ region, namespace }: Link) {
  return { remote_region: region, remote_namespace: namespace };
}

function linkGauge(help: string, read: (link: Link) => number): MetricDefinition {
  return {
    type: 'gauge',
    help,
    values: ({ links }) => links.map((link) => ({ value: read(link), labels: toLinkLabels(link) })),
  };
}
