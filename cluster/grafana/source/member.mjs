/**
 * Grafana dashboard for a single member: Raft role, requests, clients, disk and process metrics.
 */
import { createRateQueryBuilder, graph, heading, statPanel, thresholds } from './panels.mjs';

const MEMBER_SELECTOR = 'job="rollcall", cluster=~"$cluster", instance=~"$member"';
const rate = createRateQueryBuilder(MEMBER_SELECTOR);
const p99 = (name) => `histogram_quantile(0.99, sum by (le, instance) (${rate(`${name}_bucket`)}))`;

export const MEMBER_DASHBOARD = {
  uid: 'rollcall-member',
  title: 'Rollcall: member details',
  from: 'now-3h',
  variables: [
    { name: 'member', label: 'Member', query: 'label_values(rollcall_build_info, instance)' },
  ],
  panels: [
    statPanel({
      title: 'Role',
      description:
        'A quarantined member must fetch its state again before it counts toward the quorum.',
      queries: [[`rollcall_raft_role{${MEMBER_SELECTOR}} == 1`, '{{role}}']],
      options: { textMode: 'name' },
    }),
    statPanel({
      title: 'Apply lag (entries)',
      description: 'Log entries that are committed but not yet applied on this member.',
      queries: [
        [`rollcall_raft_commit_index{${MEMBER_SELECTOR}} - rollcall_raft_applied_index`, ''],
      ],
      levels: thresholds(['green'], ['orange', 10_000]),
    }),
    statPanel({
      title: 'Time since last quorum contact',
      description: 'After 1.5 s, this member reports STALE to its clients.',
      queries: [[`rollcall_raft_last_contact_seconds{${MEMBER_SELECTOR}}`, '']],
      unit: 's',
      levels: thresholds(['green'], ['red', 1.5]),
    }),
    statPanel({
      title: 'Version',
      description: 'The Rollcall version that the member runs.',
      queries: [[`rollcall_build_info{${MEMBER_SELECTOR}}`, '{{version}}']],
      options: { textMode: 'name' },
    }),
    heading('Requests'),
    graph({
      title: 'Request rate',
      description: 'Requests per second, by method.',
      queries: [[`sum by (method) (${rate('rollcall_requests_total')})`, '{{method}}']],
      unit: 'reqps',
      stacked: true,
    }),
    graph({
      title: 'Failed requests',
      noValue: 'No failed requests',
      description: 'By error code; see docs/reference/errors.md.',
      queries: [
        [`sum by (code) (${rate('rollcall_requests_total', ', code!="OK"')}) > 0`, '{{code}}'],
      ],
      unit: 'reqps',
    }),
    graph({
      title: 'Request latency',
      description: 'p99, and the maximum over the last two minutes.',
      queries: [
        [p99('rollcall_request_seconds'), 'p99'],
        [`max(rollcall_request_max_seconds{${MEMBER_SELECTOR}})`, 'max'],
      ],
      unit: 's',
    }),
    graph({
      title: 'Watch delivery latency',
      description:
        "Time from the commit of a change until it is handed to a subscriber's connection.",
      queries: [
        [p99('rollcall_push_lag_seconds'), 'p99'],
        [`max(rollcall_push_lag_max_seconds{${MEMBER_SELECTOR}})`, 'max'],
      ],
      unit: 's',
    }),
    heading('Clients'),
    graph({
      title: 'Connections',
      description: 'New connections are rejected at the limit.',
      queries: [
        [`rollcall_connections{${MEMBER_SELECTOR}}`, 'connections'],
        [`rollcall_connections_limit{${MEMBER_SELECTOR}}`, 'limit'],
      ],
    }),
    graph({
      title: 'Subscribers',
      description: 'Connections with at least one watch. current: has received all updates.',
      queries: [[`rollcall_subscribers{${MEMBER_SELECTOR}}`, '{{state}}']],
      stacked: true,
    }),
    heading('Disk'),
    graph({
      title: 'Log fsync latency',
      description: 'Every write waits for the fsync. At 1.5 s, a leader transfers its leadership.',
      queries: [
        [p99('rollcall_log_fsync_seconds'), 'p99'],
        [`rollcall_log_fsync_max_seconds{${MEMBER_SELECTOR}}`, 'max'],
      ],
      unit: 's',
    }),
    graph({
      title: 'Disk space',
      description: "Free space on the data directory's disk, and the size of the Raft log.",
      queries: [
        [`rollcall_disk_free_bytes{${MEMBER_SELECTOR}}`, 'free'],
        [`rollcall_raft_log_bytes{${MEMBER_SELECTOR}}`, 'log'],
      ],
      unit: 'bytes',
    }),
    heading('Overload'),
    graph({
      title: 'Overload and postponed expiry',
      description:
        'As a fraction of the time. While any member is overloaded, the leader can postpone an expiry by up to 30 s.',
      queries: [
        [`avg_over_time(rollcall_overloaded{${MEMBER_SELECTOR}}[2m])`, '{{instance}} overloaded'],
        [
          'sum by (cluster) (rate(rollcall_expiry_postponed_seconds_total{job="rollcall", cluster=~"$cluster"}[$__rate_interval]))',
          'expiry postponed in the cluster',
        ],
      ],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.5]),
    }),
    graph({
      title: 'Rejected session handshakes',
      description:
        'Requests to open or attach a session that found the queue full. Clients retry them.',
      queries: [[rate('rollcall_handshakes_shed_total'), 'rejected']],
      unit: 'reqps',
    }),
    heading('Process'),
    graph({
      title: 'CPU usage',
      description:
        'As a fraction of one core. One thread does most of the work, so all requests slow down at 100%.',
      queries: [[rate('rollcall_process_cpu_seconds_total'), 'CPU']],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.8]),
    }),
    graph({
      title: 'Event loop lag',
      description: 'The member serves no requests while its event loop is blocked.',
      queries: [
        [`rollcall_nodejs_eventloop_lag_p99_seconds{${MEMBER_SELECTOR}}`, 'p99'],
        [`rollcall_nodejs_eventloop_lag_max_seconds{${MEMBER_SELECTOR}}`, 'max'],
      ],
      unit: 's',
    }),
    graph({
      title: 'Memory',
      description: 'Resident memory, and the part of it that the V8 heap uses.',
      queries: [
        [`rollcall_process_resident_memory_bytes{${MEMBER_SELECTOR}}`, 'resident'],
        [`rollcall_nodejs_heap_size_used_bytes{${MEMBER_SELECTOR}}`, 'heap'],
      ],
      unit: 'bytes',
    }),
    graph({
      title: 'Open file descriptors',
      description: 'One per client connection, plus a few for data files and peer connections.',
      queries: [
        [`rollcall_process_open_fds{${MEMBER_SELECTOR}}`, 'open'],
        [`rollcall_process_max_fds{${MEMBER_SELECTOR}}`, 'limit'],
      ],
    }),
  ],
};
