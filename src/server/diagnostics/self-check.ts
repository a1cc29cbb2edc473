/**
 * Self-diagnostics for `rollcall doctor`: checks the process, its machine and the connectivity to
 * other members. Only one run is active at a time.
 */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { availableParallelism, loadavg, release, totalmem, type } from 'node:os';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setImmediate as pause } from 'node:timers/promises';
import { getHeapStatistics } from 'node:v8';
import { parseHostPort } from '../../lib/net/address.js';
import type { MemberDiagnostics, PeerProbe } from '../../model/diagnostics.js';
import type { RecentLog } from '../../model/log-buffer.js';
import type { Tree } from '../../state/state-machine.js';
import { createFileDisk } from '../../storage/file-disk.js';
import type { DiskSpace } from '../disk/disk-space.js';
import { findLargest } from '../metrics/largest-nodes.js';
import type { Metrics } from '../metrics/metrics.js';
import type { Examining } from '../protocol.js';
import type { MemberView } from '../service.js';
import { readOwn, systemLimit } from './system-limit.js';

const LOOP_RESOLUTION_MS = 10;
const NS_PER_MS = 1e6;

interface ExaminerPorts {
  readonly config: {
    readonly name: string;
    readonly dataDir: string;
    readonly tls?: { readonly source: { readonly problem: string | undefined } } | undefined;
    readonly recentLog?: Pick<RecentLog, 'since'>;
  };
  readonly connectionsMax: number;
  readonly diskSpace: Pick<DiskSpace, 'room'>;
  readonly member: { members(): readonly MemberView[]; readonly core: { readonly tree: Tree } };
  readonly metrics: Pick<Metrics, 'totals' | 'slowest'>;
}

export function createExaminer({ config, metrics, ...machine }: ExaminerPorts): Examining {
  let underWay: Promise<MemberDiagnostics> | undefined;
  let walking: Promise<unknown> = Promise.resolve();
  return {
    get work() {
      const { count: requests, longestMs } = metrics.totals();
      const { user, system } = process.cpuUsage();
      return { requests, longestMs, cpuMs: (user + system) / 1_000 };
    },
    /** Concurrent callers share the result of the run in progress. */
    examine: () => {
      underWay ??= examine({ config, ...machine }).finally(() => {
        underWay = undefined;
      });
      return underWay;
    },
    warnings: (from) => config.recentLog?.since(from) ?? [],
    slowRequests: (from) => metrics.slowest.since(from),
    /**
     * Scans run one at a time, because scanning a million nodes takes a second of the member's CPU
     * time.
     */
    largestNodes: (count) => {
      const walk = walking.then(() => findLargest(() => machine.member.core.tree, count, pause));
      walking = walk.catch(() => {});
      return walk;
    },
  };
}

async function examine(ports: Omit<ExaminerPorts, 'metrics'>): Promise<MemberDiagnostics> {
  const { config, connectionsMax, diskSpace, member } = ports;
  const delays = monitorEventLoopDelay({ resolution: LOOP_RESOLUTION_MS });
  delays.enable();
  const [writes, ways] = await Promise.all([
    timeWrites(config.dataDir),
    tryWays(member.members(), config.name),
  ]);
  delays.disable();
  const eventLoopLagMs = Math.max(0, delays.max / NS_PER_MS - LOOP_RESOLUTION_MS);
  const { freeBytes, totalBytes } = diskSpace.room ?? {};
  return {
    runtime: `Node.js ${process.versions.node}`,
    system: `${type()} ${release()} ${process.arch}`,
    files: { open: openFiles(), max: systemLimit('Max open files'), connectionsMax },
    memory: readMemory(),
    load: { average: loadavg()[0]!, processors: availableParallelism(), eventLoopLagMs },
    disk: { freeBytes, totalBytes, ...writes },
    peerProbes: ways,
    certificateError: config.tls?.source.problem ?? '',
  };
}

/** Returns the number of open file descriptors, or undefined if the system does not expose them. */
function openFiles(): number | undefined {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return undefined;
  }
}

function readMemory(): MemberDiagnostics['memory'] {
  const { heap_size_limit: heapMaxBytes, used_heap_size: heapBytes } = getHeapStatistics();
  // 0, or more than the machine's memory, means that the process has no memory limit of its own.
  const own = process.constrainedMemory();
  const limitBytes = own > 0 ? Math.min(own, totalmem()) : totalmem();
  const residentBytes = process.memoryUsage.rss();
  const swappedKb = readOwn('status', 'VmSwap:');
  const swappedBytes = swappedKb && swappedKb * 1024;
  return { residentBytes, limitBytes, heapBytes, heapMaxBytes, swappedBytes };
}

const WAY_MS_MAX = 1_000;
/**
 * Number of members probed concurrently, with two ports each. Probes use file descriptors that
 * clients may need.
 */
const MEMBERS_AT_ONCE = 8;

type Port = Pick<PeerProbe, 'member' | 'port' | 'address'>;

/**
 * Probes the peer and client ports of the other members, because an inbound link does not prove
 * outbound connectivity. `self` is the name of this member.
 */
export async function tryWays(members: readonly MemberView[], self: string): Promise<PeerProbe[]> {
  const ports = members.flatMap(({ status, configuredAddress }): Port[] => {
    const { name: member, peerAddress, clientAddress } = status;
    if (member === self) return [];
    const peer = { member, port: 'peer', address: peerAddress || configuredAddress } as const;
    return clientAddress === ''
      ? [peer]
      : [peer, { member, port: 'client', address: clientAddress }];
  });
  const ways: PeerProbe[] = [];
  for (let i = 0; i < ports.length; i += 2 * MEMBERS_AT_ONCE)
    ways.push(...(await Promise.all(ports.slice(i, i + 2 * MEMBERS_AT_ONCE).map(tryWay))));
  return ways;
}

function tryWay(port: Port): Promise<PeerProbe> {
  const place = parseHostPort(port.address);
  if (place === undefined) return Promise.resolve({ ...port, ms: 0, error: 'invalid address: expected HOST:PORT' });
  const startedMs = performance.now();
  return new Promise((resolve) => {
    const end = (error: string): void => {
      socket.destroy();
      resolve({ ...port, ms: performance.now() - startedMs, error });
    };
    const socket = connect(place);
    socket.setTimeout(WAY_MS_MAX, () => end(`timed out after ${WAY_MS_MAX} ms`));
    socket.once('connect', () => end(''));
    socket.once('error', (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
  });
}

const FILE = 'doctor.tmp';
const WRITES = 8;
const WRITE_BYTES = 4096;
/** Timeout for all probe writes together. A healthy disk needs only a few milliseconds. */
const WRITES_MS_MAX = 2_000;

/**
 * Measures the latency of small durable writes, in the same directory and with the same method as
 * the Raft log.
 */
async function timeWrites(directory: string) {
  const writesMs: number[] = [];
  const timeUp = AbortSignal.timeout(WRITES_MS_MAX);
  const write = async (): Promise<string> => {
    const disk = createFileDisk(directory);
    const file = await disk.open(FILE, 'create');
    try {
      const data = new Uint8Array(WRITE_BYTES);
      for (let i = 0; i < WRITES && !timeUp.aborted; i++) {
        const startedMs = performance.now();
        await file.write(i * WRITE_BYTES, [data]);
        writesMs.push(performance.now() - startedMs);
      }
    } finally {
      await file.close();
      await disk.remove(FILE);
    }
    return '';
  };
  const late = once(timeUp, 'abort').then(
    () => `${WRITES - writesMs.length} of ${WRITES} writes did not complete within ${WRITES_MS_MAX} ms`,
  );
  const written = write().catch((error: Error) => error.message);
  /** The error if the writes failed or timed out; empty on success. */
  const error = await Promise.race([written, late]);
  /** Latencies are returned in ascending order. */
  return { writesMs: [...writesMs].sort((a, b) => a - b), error };
}
