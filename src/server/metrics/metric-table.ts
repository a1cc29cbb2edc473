/**
 * Definitions of all metrics that are read from the member at scrape time: the name without the
 * prefix, the help text, and how to get the value from a scrape snapshot. Labels never contain
 * paths, sessions or addresses, so cardinality is bounded. `docs/reference/metrics.md` lists the
 * metrics, and a test keeps the two in sync.
 */

import { PENDING_BYTES_MAX, PENDING_REQUESTS_MAX } from '../../model/limits.js';
import { compareHealth } from '../../model/service-health.js';
import type { Readable, Sample } from './custom-collector.js';
import type { InstanceCount, Reading } from './scrape-snapshot.js';

interface MetricRow extends Pick<Readable, 'type' | 'help'> {
  readonly values: (reading: Reading) => Sample[];
}

/** Metric definitions, keyed by metric name without the prefix. */
type Table = Readonly<Record<string, MetricRow>>;

type Read = (reading: Reading) => number | undefined;
type Plain = Readonly<Record<string, readonly [help: string, read: Read]>>;

/** Maximum number of services with their own series. The rest are summed under "(other)". */
const SERVICES_MAX = 100;
const OTHER = '(other)';
const ROLES = ['leader', 'follower', 'candidate', 'learner', 'quarantined'];

const GAUGES: Plain = {
  raft_term: ["Raft's term.", (r) => r.term],
  raft_commit_index: ['Highest entry known to be on a majority.', (r) => r.commitIndex],
  raft_applied_index: ['Highest entry applied here.', (r) => r.appliedIndex],
  raft_last_index: ['Highest entry in the log here.', (r) => r.lastIndex],
  raft_is_leader: ['1 on the leader.', (r) => (r.role === 'leader' ? 1 : 0)],
  raft_log_bytes: ['Bytes of the log on disk.', (r) => r.log.bytes],
  raft_log_segments: ['Files of the log on disk.', (r) => r.log.segments],
  raft_log_first_index: ['Lowest entry in the log here.', (r) => r.log.firstIndex],
  raft_last_contact_seconds: [
    'Time since a leader was last confirmed by a quorum.',
    (r) => r.confirmationAgeMs / 1000,
  ],
  disk_stalled_seconds: [
    'Age of the oldest write of the log that is not finished; 0 without one.',
    (r) => r.log.waitingMs / 1000,
  ],
  disk_free_bytes: ['Free bytes on the disk of the data directory.', (r) => r.disk?.freeBytes],
  disk_total_bytes: ['Size of the disk of the data directory.', (r) => r.disk?.totalBytes],
  access_tokens_expiring: [
    'Tokens of all namespaces that expire soon, or have just expired.',
    (r) => r.expiringTokens,
  ],
  checkpoint_index: ['Revision of the state on disk.', (r) => r.checkpoint.index],
  checkpoint_age_seconds: [
    'Time since the latest checkpoint, or since the start.',
    (r) => r.checkpoint.ageMs / 1000,
  ],
  checkpoint_duration_seconds: [
    'Time that the latest checkpoint took.',
    (r) => r.checkpoint.tookMs / 1000,
  ],
  checkpoint_bytes: ['Bytes of the rows of the latest checkpoint.', (r) => r.checkpoint.bytes],
  watch_compact_revision: [
    'Watches resume without a snapshot after this revision or a later one.',
    (r) => r.history.floor,
  ],
  history_events: ['Events kept for watches that resume.', (r) => r.history.events],
  history_bytes: ['Bytes of the events kept, about.', (r) => r.history.bytes],
  pending_requests: [
    'Changes accepted here and not yet applied.',
    (r) => r.figures.pendingRequests,
  ],
  pending_requests_limit: [
    'Limit of changes accepted and not yet applied.',
    () => PENDING_REQUESTS_MAX,
  ],
  pending_bytes: [
    'Bytes of changes accepted here and not yet applied.',
    (r) => r.figures.pendingBytes,
  ],
  pending_bytes_limit: ['Limit of the bytes of such changes.', () => PENDING_BYTES_MAX],
  reads_unconfirmed: [
    'Reads that wait for a leader to answer for them.',
    (r) => r.figures.unconfirmedReads,
  ],
  client_streams: [
    'Streams and calls of clients that the member serves.',
    (r) => r.figures.attachments,
  ],
  services_unhealthy: [
    'Services that are degraded or down.',
    (r) => r.health.filter(({ health }) => health !== 'healthy').length,
  ],
  caller_behind_max_seconds: [
    'Longest time that a caller has been behind; 0: none is.',
    (r) => r.callers.behindMs / 1000,
  ],
  failure_tolerance: [
    'Voters that may fail now before writes stop; -1: writes have stopped.',
    (r) => r.failuresSurvived,
  ],
  members_missing: [
    'Members that are silent, in quarantine, or have a disk that stalls.',
    (r) => r.membersMissing,
  ],
  watches: ['Watches served by this member.', (r) => r.figures.watches],
  watches_lagging: [
    'Watches that read on from the history, or are shown a snapshot.',
    (r) => r.figures.laggingWatches,
  ],
  sessions: ['Live sessions of the cluster.', (r) => r.sessions],
  nodes: ['Nodes of the tree.', (r) => r.nodes],
  connections: ['Connections of clients now.', (r) => r.connections.current],
  connections_limit: ['Limit of the connections of clients.', (r) => r.connections.limit],
};

const COUNTERS: Plain = {
  raft_read_index_rounds_total: [
    'Rounds in which the leader and a quorum were asked before reads.',
    (r) => r.figures.rounds,
  ],
  forwarded_total: ['Changes sent from here to a leader elsewhere.', (r) => r.figures.forwarded],
  watch_resyncs_total: [
    'Marked snapshots: reader too slow, or history gone.',
    (r) => r.figures.resyncs,
  ],
  reaps_total: [
    'Removals of nodes and overrides whose time was up, proposed by this leader.',
    (r) => r.figures.reaps,
  ],
  checkpoints_total: ['Checkpoints taken.', (r) => r.checkpoint.taken],
  digest_comparisons_total: [
    'Comparisons in which this member held what a majority does.',
    (r) => r.figures.agreements,
  ],
  digest_mismatches_total: [
    'Comparisons in which some member held another state.',
    (r) => r.figures.mismatches,
  ],
  connections_opened_total: ['Connections of clients let in.', (r) => r.connections.opened],
  connections_refused_total: [
    'Connections of clients past the limit.',
    (r) => r.connections.refused,
  ],
  client_received_bytes_total: ['Bytes from clients.', (r) => r.connections.received],
  client_sent_bytes_total: ['Bytes to clients.', (r) => r.connections.sent],
};

const LABELLED: Table = {
  cluster_info: {
    type: 'gauge',
    help: '1 for the history that the member serves: it changes when the cluster is replaced or recovered.',
    values: ({ serves: { lineage, generation } }) => [
      { value: 1, labels: { cluster_id: lineage, generation: String(generation) } },
    ],
  },
  resource_used: sharedRow('What clients have of that which all share.', 'used'),
  resource_limit: sharedRow('How much there is of it.', 'limit'),
  raft_role: {
    type: 'gauge',
    help: '1 for the role that the member has.',
    values: ({ role }) =>
      ROLES.map((name) => ({ value: name === role ? 1 : 0, labels: { role: name } })),
  },
  raft_follower_lag_entries: {
    type: 'gauge',
    help: 'At the leader: entries that a member is behind.',
    values: ({ followers }) =>
      followers.map(({ name, lag }) => ({ value: lag, labels: { member: name } })),
  },
  instances: {
    type: 'gauge',
    help: 'Instances on the roll, by service and state. SUSPECT: it timed out, or has not registered again since a restore, and is served as a last resort.',
    values: ({ instances }) => samplesOf(instances),
  },
  service_health: {
    type: 'gauge',
    help: 'Always 1. The labels give the health of a service (healthy, degraded or down) and its reason.',
    values: ({ health }) => healthSamples(health),
  },
  service_expected_instances: {
    type: 'gauge',
    help: 'Instances that a service should have, if its settings say how many.',
    values: ({ expectations }) =>
      samplesOf(expectations.map(({ service, expected: count }) => ({ service, count }))),
  },
  service_up_instances: {
    type: 'gauge',
    help: 'Instances that are UP, for services whose settings say how many there should be.',
    values: ({ expectations }) =>
      samplesOf(expectations.map(({ service, up: count }) => ({ service, count }))),
  },
  departures_total: {
    type: 'counter',
    help: 'Registrations that ended, by service and reason.',
    values: ({ departures }) =>
      departures.map(({ service, reason, count }) => {
        return { value: count, labels: { service, reason } };
      }),
  },
  callers: {
    type: 'gauge',
    help: 'Connections of clients that watch services: current, behind, or stale.',
    values: ({ callers }) =>
      (['current', 'behind', 'stale'] as const).map((state) => {
        return { value: callers[state], labels: { state } };
      }),
  },
  service_calls_total: {
    type: 'counter',
    help: 'Finished calls to a service, as callers reported them to this member. Only the hundred services with most calls.',
    values: ({ calls }) =>
      calls.services.flatMap(({ service, times: { count, failures } }) => [
        { value: count - failures, labels: { service, result: 'ok' } },
        { value: failures, labels: { service, result: 'error' } },
      ]),
  },
  service_call_seconds: {
    type: 'histogram',
    help: 'Duration of these calls.',
    values: ({ calls }) => calls.services.flatMap(durationSamples),
  },
  call_reports_total: {
    type: 'counter',
    help: 'Reports of callers about their calls: taken, or refused, some in part, for what cannot be.',
    values: ({ calls: { taken, refused } }) => [
      { value: taken - refused, labels: { result: 'taken' } },
      { value: refused, labels: { result: 'refused' } },
    ],
  },
  peer_connected: peerRow('gauge', '1 while there is a link to that member.', (peer) =>
    peer.isConnected ? 1 : 0,
  ),
  peer_received_bytes_total: peerRow('counter', 'Bytes from that member.', (p) => p.received),
  peer_sent_bytes_total: peerRow('counter', 'Bytes to that member.', (p) => p.sent),
};

export const TABLE: Table = {
  ...plainRows('gauge', GAUGES),
  ...plainRows('counter', COUNTERS),
  ...LABELLED,
};

function plainRows(type: MetricRow['type'], plain: Plain): Table {
  const rows = Object.entries(plain).map(([name, [help, read]]): [string, MetricRow] => {
    const values = (reading: Reading) => {
      const value = read(reading);
      return value === undefined ? [] : [{ value, labels: {} }];
    };
    return [name, { type, help, values }];
  });
  return Object.fromEntries(rows);
}

function sharedRow(help: string, side: 'used' | 'limit'): MetricRow {
  const values = ({ shared }: Reading) =>
    Object.entries(shared).map(([what, one]) => ({ value: one[side], labels: { resource: what } }));
  return { type: 'gauge', help, values };
}

function peerRow(
  type: MetricRow['type'],
  help: string,
  read: (peer: Reading['peers'][number]) => number,
): MetricRow {
  const values = ({ peers }: Reading) =>
    peers.map((peer) => ({ value: read(peer), labels: { member: peer.name } }));
  return { type, help, values };
}

function durationSamples({ service, times }: Reading['calls']['services'][number]): Sample[] {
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

/** Alerts depend on the series of unhealthy services, so these have a much higher bound. */
const UNHEALTHY_SERVICES_MAX = 1_000;

function healthSamples(services: Reading['health']): Sample[] {
  const unhealthy = services.filter(({ health }) => health !== 'healthy').sort(compareHealth);
  const healthy = services.filter(({ health }) => health === 'healthy');
  return [...unhealthy.slice(0, UNHEALTHY_SERVICES_MAX), ...healthy.slice(0, SERVICES_MAX)].map(
    ({ service, health, reason }) => ({ value: 1, labels: { service, status: health, reason } }),
  );
}

type Counted = Pick<InstanceCount, 'service' | 'count'>;

/** Converts counts to samples. Every field other than `count` becomes a label. */
function samplesOf(counts: readonly Counted[]): Sample[] {
  const sums = new Map<string, { value: number; labels: Record<string, string> }>();
  for (const { count, ...labels } of boundServices(counts)) {
    const key = Object.values(labels).join(' ');
    const known = sums.get(key);
    if (known !== undefined) known.value += count;
    else sums.set(key, { value: count, labels });
  }
  return [...sums.values()];
}

/**
 * Limits label cardinality by renaming excess services to "(other)". The first services by name are
 * kept, so that series are stable.
 */
export function boundServices<Count extends Counted>(counts: readonly Count[]): Count[] {
  const names = [...new Set(counts.map(({ service }) => service))].sort();
  const shown = new Set(names.slice(0, SERVICES_MAX));
  return counts.map((count) => (shown.has(count.service) ? count : { ...count, service: OTHER }));
}
