/**
 * Grafana dashboard for a single member: Raft role, requests, clients, disk and process metrics.
 */
import { graph, heading, now, ratesOf, thresholds } from './panels.mjs';

const ONE = 'job="rollcall", cluster=~"$cluster", instance=~"$member"';
const rate = ratesOf(ONE);
const p99 = (name) => `histogram_quantile(0.99, sum by (le, instance) (${rate(`${name}_bucket`)}))`;

export const MEMBER = {
  uid: 'rollcall-member',
  title: 'Rollcall: one member',
  from: 'now-3h',
  variables: [
    { name: 'member', label: 'Member', query: 'label_values(rollcall_build_info, instance)' },
  ],
  panels: [
    now({
      title: 'Role',
      says: 'A member that is quarantined fetches its state anew before it counts again.',
      queries: [[`rollcall_raft_role{${ONE}} == 1`, '{{role}}']],
      options: { textMode: 'name' },
    }),
    now({
      title: 'Entries behind',
      says: 'Committed and not yet applied here.',
      queries: [[`rollcall_raft_commit_index{${ONE}} - rollcall_raft_applied_index`, '']],
      levels: thresholds(['green'], ['orange', 10_000]),
    }),
    now({
      title: 'Since a majority was heard',
      says: 'Past 1.5 s the clients of this member are told STALE.',
      queries: [[`rollcall_raft_last_contact_seconds{${ONE}}`, '']],
      unit: 's',
      levels: thresholds(['green'], ['red', 1.5]),
    }),
    now({
      title: 'Version',
      says: 'What runs there.',
      queries: [[`rollcall_build_info{${ONE}}`, '{{version}}']],
      options: { textMode: 'name' },
    }),
    heading('Requests'),
    graph({
      title: 'Requests a second',
      says: 'By method.',
      queries: [[`sum by (method) (${rate('rollcall_requests_total')})`, '{{method}}']],
      unit: 'reqps',
      stacked: true,
    }),
    graph({
      title: 'Requests that failed',
      says: 'By the code of their error: docs/reference/errors.md.',
      queries: [
        [`sum by (code) (${rate('rollcall_requests_total', ', code!="OK"')}) > 0`, '{{code}}'],
      ],
      unit: 'reqps',
    }),
    graph({
      title: 'How long requests take',
      says: '99 of 100 take less; and the longest of the last two minutes.',
      queries: [
        [p99('rollcall_request_seconds'), 'p99'],
        [`max(rollcall_request_max_seconds{${ONE}})`, 'longest'],
      ],
      unit: 's',
    }),
    graph({
      title: 'How long changes take to their subscribers',
      says: 'From the moment when a change counts until it is handed to a connection.',
      queries: [
        [p99('rollcall_push_lag_seconds'), 'p99'],
        [`max(rollcall_push_lag_max_seconds{${ONE}})`, 'longest'],
      ],
      unit: 's',
    }),
    heading('Clients'),
    graph({
      title: 'Connections',
      says: 'Past the limit new ones are refused.',
      queries: [
        [`rollcall_connections{${ONE}}`, 'connections'],
        [`rollcall_connections_limit{${ONE}}`, 'limit'],
      ],
    }),
    graph({
      title: 'Callers',
      says: 'Connections that watch something. current: told of everything.',
      queries: [[`rollcall_callers{${ONE}}`, '{{state}}']],
      stacked: true,
    }),
    heading('Disk'),
    graph({
      title: 'How long a write of the log takes',
      says: 'Every change waits for it. At 1.5 s a leader gives up the lead.',
      queries: [
        [p99('rollcall_log_fsync_seconds'), 'p99'],
        [`rollcall_log_fsync_max_seconds{${ONE}}`, 'longest'],
      ],
      unit: 's',
    }),
    graph({
      title: 'Room',
      says: 'Free on the disk of the data, and what the log takes of it.',
      queries: [
        [`rollcall_disk_free_bytes{${ONE}}`, 'free'],
        [`rollcall_raft_log_bytes{${ONE}}`, 'log'],
      ],
      unit: 'bytes',
    }),
    heading('Process'),
    graph({
      title: 'Processor',
      says: 'Of one core. Most of the work is done by one thread: at 100 % everything becomes slow.',
      queries: [[rate('rollcall_process_cpu_seconds_total'), 'processor']],
      unit: 'percentunit',
      levels: thresholds(['green'], ['orange', 0.8]),
    }),
    graph({
      title: 'How long the event loop was held up',
      says: 'Nothing is answered meanwhile.',
      queries: [
        [`rollcall_nodejs_eventloop_lag_p99_seconds{${ONE}}`, 'p99'],
        [`rollcall_nodejs_eventloop_lag_max_seconds{${ONE}}`, 'longest'],
      ],
      unit: 's',
    }),
    graph({
      title: 'Memory',
      says: 'Resident, and the engine’s heap in it.',
      queries: [
        [`rollcall_process_resident_memory_bytes{${ONE}}`, 'resident'],
        [`rollcall_nodejs_heap_size_used_bytes{${ONE}}`, 'heap'],
      ],
      unit: 'bytes',
    }),
    graph({
      title: 'Open files',
      says: 'One for each connection, and some for disk and members.',
      queries: [
        [`rollcall_process_open_fds{${ONE}}`, 'open'],
        [`rollcall_process_max_fds{${ONE}}`, 'limit'],
      ],
    }),
  ],
};
