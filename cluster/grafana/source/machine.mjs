/** Grafana dashboard for the host that a member runs on, based on the Prometheus node exporter. */
import { graph, ratesOf, thresholds } from './panels.mjs';

const ONE = 'instance=~"$machine"';
const rate = ratesOf(ONE);
const REAL_DISKS = ', fstype!~"tmpfs|ramfs|overlay|squashfs"';
const REAL_LINKS = ', device!~"lo|veth.*|br.*"';

export const MACHINE = {
  uid: 'rollcall-machine',
  title: 'Rollcall: the machine itself',
  from: 'now-3h',
  variables: [
    { name: 'machine', label: 'Machine', query: 'label_values(node_uname_info, instance)' },
  ],
  panels: [
    graph({
      title: 'Processors',
      says: 'Share of all cores, by what they do. steal: other machines on the same host take it. iowait: they wait for a disk.',
      queries: [
        [
          `sum by (instance, mode) (${rate('node_cpu_seconds_total', ', mode!="idle"')}) / on (instance) group_left count by (instance) (node_cpu_seconds_total{${ONE}, mode="idle"})`,
          '{{instance}} {{mode}}',
        ],
      ],
      unit: 'percentunit',
      stacked: true,
    }),
    graph({
      title: 'Load',
      says: 'Threads that run or wait. More than there are cores: they wait for each other.',
      queries: [
        [`node_load1{${ONE}}`, '{{instance}}'],
        [`count by (instance) (node_cpu_seconds_total{${ONE}, mode="idle"})`, '{{instance}} cores'],
      ],
    }),
    graph({
      title: 'Memory that is free or can be freed',
      says: 'Near 0 the system ends processes.',
      queries: [
        [`node_memory_MemAvailable_bytes{${ONE}} / node_memory_MemTotal_bytes`, '{{instance}}'],
      ],
      unit: 'percentunit',
      max: 1,
      levels: thresholds(['red'], ['green', 0.1]),
    }),
    graph({
      title: 'Free room on disks',
      says: 'A member whose disk is full stops.',
      queries: [
        [
          `node_filesystem_avail_bytes{${ONE}${REAL_DISKS}} / node_filesystem_size_bytes`,
          '{{instance}} {{mountpoint}}',
        ],
      ],
      unit: 'percentunit',
      max: 1,
      levels: thresholds(['red'], ['green', 0.1]),
    }),
    graph({
      title: 'How long a write takes at the disk',
      says: 'A member writes each change there before it counts.',
      queries: [
        [
          `${rate('node_disk_write_time_seconds_total')} / ${rate('node_disk_writes_completed_total')}`,
          '{{instance}} {{device}}',
        ],
      ],
      unit: 's',
    }),
    graph({
      title: 'How busy disks are',
      says: 'Share of the time in which something was under way.',
      queries: [[rate('node_disk_io_time_seconds_total'), '{{instance}} {{device}}']],
      unit: 'percentunit',
      max: 1,
    }),
    graph({
      title: 'Network',
      says: 'Bytes a second.',
      queries: [
        [rate('node_network_receive_bytes_total', REAL_LINKS), '{{instance}} {{device}} in'],
        [rate('node_network_transmit_bytes_total', REAL_LINKS), '{{instance}} {{device}} out'],
      ],
      unit: 'Bps',
    }),
    graph({
      title: 'Packets lost or damaged',
      says: 'More than 0 for long: a cable, a card, or a network that is too full.',
      queries: [
        [rate('node_network_receive_drop_total', REAL_LINKS), '{{instance}} {{device}} dropped'],
        [rate('node_network_receive_errs_total', REAL_LINKS), '{{instance}} {{device}} damaged'],
        [rate('node_netstat_Tcp_RetransSegs'), '{{instance}} sent again'],
      ],
    }),
    graph({
      title: 'Clock',
      says: 'How far it is from that of its time server. Members need no right clocks; logs, certificates and tokens do.',
      queries: [[`node_timex_offset_seconds{${ONE}}`, '{{instance}}']],
      unit: 's',
      min: undefined,
    }),
    graph({
      title: 'Open files of all processes',
      says: 'Against what the system allows.',
      queries: [[`node_filefd_allocated{${ONE}} / node_filefd_maximum`, '{{instance}}']],
      unit: 'percentunit',
    }),
  ],
};
