/** Grafana dashboard for the host that a member runs on, based on the Prometheus node exporter. */
import { createRateQueryBuilder, graph, thresholds } from './panels.mjs';

const MACHINE_SELECTOR = 'instance=~"$machine"';
const rate = createRateQueryBuilder(MACHINE_SELECTOR);
const PHYSICAL_FILESYSTEMS = ', fstype!~"tmpfs|ramfs|overlay|squashfs"';
const PHYSICAL_INTERFACES = ', device!~"lo|veth.*|br.*"';

const hostGraph = (panel) =>
  graph({ ...panel, noValue: 'Needs a scrape job for the node exporter' });

export const MACHINE_DASHBOARD = {
  uid: 'rollcall-machine',
  title: 'Rollcall: host machine',
  from: 'now-3h',
  variables: [
    { name: 'machine', label: 'Machine', query: 'label_values(node_uname_info, instance)' },
  ],
  panels: [
    hostGraph({
      title: 'CPU usage',
      description:
        'Fraction of all cores, by mode. steal: used by other virtual machines on the same host. iowait: waiting for disk I/O.',
      queries: [
        [
          `sum by (instance, mode) (${rate('node_cpu_seconds_total', ', mode!="idle"')}) / on (instance) group_left count by (instance) (node_cpu_seconds_total{${MACHINE_SELECTOR}, mode="idle"})`,
          '{{instance}} {{mode}}',
        ],
      ],
      unit: 'percentunit',
      stacked: true,
    }),
    hostGraph({
      title: 'Load average',
      description:
        'Running or waiting threads. A value above the number of cores means that threads are queuing.',
      queries: [
        [`node_load1{${MACHINE_SELECTOR}}`, '{{instance}}'],
        [
          `count by (instance) (node_cpu_seconds_total{${MACHINE_SELECTOR}, mode="idle"})`,
          '{{instance}} cores',
        ],
      ],
    }),
    hostGraph({
      title: 'Available memory',
      description: 'Near 0, the kernel starts to kill processes (OOM killer).',
      queries: [
        [
          `node_memory_MemAvailable_bytes{${MACHINE_SELECTOR}} / node_memory_MemTotal_bytes`,
          '{{instance}}',
        ],
      ],
      unit: 'percentunit',
      max: 1,
      levels: thresholds(['red'], ['green', 0.1]),
    }),
    hostGraph({
      title: 'Free disk space',
      description: 'A member stops when its disk is full.',
      queries: [
        [
          `node_filesystem_avail_bytes{${MACHINE_SELECTOR}${PHYSICAL_FILESYSTEMS}} / node_filesystem_size_bytes`,
          '{{instance}} {{mountpoint}}',
        ],
      ],
      unit: 'percentunit',
      max: 1,
      levels: thresholds(['red'], ['green', 0.1]),
    }),
    hostGraph({
      title: 'Disk write latency',
      description: 'A member writes each change to disk before the change is committed.',
      queries: [
        [
          `${rate('node_disk_write_time_seconds_total')} / ${rate('node_disk_writes_completed_total')}`,
          '{{instance}} {{device}}',
        ],
      ],
      unit: 's',
    }),
    hostGraph({
      title: 'Disk utilization',
      description: 'Fraction of the time during which I/O was in progress.',
      queries: [[rate('node_disk_io_time_seconds_total'), '{{instance}} {{device}}']],
      unit: 'percentunit',
      max: 1,
    }),
    hostGraph({
      title: 'Network throughput',
      description: 'Bytes per second.',
      queries: [
        [
          rate('node_network_receive_bytes_total', PHYSICAL_INTERFACES),
          '{{instance}} {{device}} in',
        ],
        [
          rate('node_network_transmit_bytes_total', PHYSICAL_INTERFACES),
          '{{instance}} {{device}} out',
        ],
      ],
      unit: 'Bps',
    }),
    hostGraph({
      title: 'Packet drops and errors',
      description:
        'A sustained value above 0 indicates a faulty cable or network card, or a congested network.',
      queries: [
        [
          rate('node_network_receive_drop_total', PHYSICAL_INTERFACES),
          '{{instance}} {{device}} dropped',
        ],
        [
          rate('node_network_receive_errs_total', PHYSICAL_INTERFACES),
          '{{instance}} {{device}} errors',
        ],
        [rate('node_netstat_Tcp_RetransSegs'), '{{instance}} retransmitted'],
      ],
    }),
    hostGraph({
      title: 'Clock offset',
      description:
        'Offset from the time server. Consensus does not need accurate clocks, but logs, certificates and tokens do.',
      queries: [[`node_timex_offset_seconds{${MACHINE_SELECTOR}}`, '{{instance}}']],
      unit: 's',
      min: undefined,
    }),
    hostGraph({
      title: 'Open file descriptors, system-wide',
      description: 'As a fraction of the system limit.',
      queries: [
        [`node_filefd_allocated{${MACHINE_SELECTOR}} / node_filefd_maximum`, '{{instance}}'],
      ],
      unit: 'percentunit',
    }),
  ],
};
