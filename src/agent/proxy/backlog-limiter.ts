/**
 * Bounds the memory of the data that waits for slow readers, by closing the connections that move
 * the least data for the size of their backlog. Backpressure alone does not bound it: each such
 * connection fills the kernel's receive buffer of its source, which grows to megabytes while the
 * reader is fast and counts against a container's limit. A fixed size would limit the throughput
 * from distant instances, so it is measured.
 *
 * A backlog may always use what the connections have left of the proxy's budget. Beyond that, it may
 * use memory that is idle, so that no connection is closed while the agent has room.
 */
import type { Socket } from 'node:net';
import type { ClientMemory } from '../../common/admission/client-memory.js';
import type { Time } from '../../common/lib/environment.js';
import * as limits from './limits.js';
import { readBufferedBytes } from './socket-buffers.js';

export interface ProxiedConnection {
  /** Returns the client's socket, and the instance's if there is one. */
  getSockets(): readonly Socket[];
  /** Resets the sockets, which discards their buffers. */
  evict(): void;
}

export interface BacklogLimiterDeps {
  readonly time: Time;
  /** The proxy's budget, to which the connections themselves are charged. */
  readonly memory: Pick<ClientMemory, 'limit' | 'used'>;
  /** The memory that the whole process may use. */
  readonly processBytesMax: number;
}

interface Progress {
  /** The bytes that the client's socket has read and written. */
  bytes: number;
  /** The same, with exponential decay. */
  recentBytes: number;
}

/** The weight of earlier traffic at each check. It halves in seven checks. */
const TRAFFIC_DECAY = 0.9;

export class BacklogLimiter {
  readonly #deps: BacklogLimiterDeps;
  readonly #connections = new Map<ProxiedConnection, Progress>();
  #isScheduled = false;

  constructor(deps: BacklogLimiterDeps) {
    this.#deps = deps;
  }

  add(connection: ProxiedConnection): void {
    this.#connections.set(connection, { bytes: 0, recentBytes: 0 });
    this.#schedule();
  }

  delete(connection: ProxiedConnection): void {
    this.#connections.delete(connection);
  }

  #schedule(delayMs = limits.BACKLOG_CHECK_MS): void {
    if (this.#isScheduled || this.#connections.size === 0) return;
    this.#isScheduled = true;
    this.#deps.time.after(delayMs, () => {
      const hasEvicted = this.#evictExcess();
      this.#isScheduled = false;
      this.#schedule(hasEvicted ? limits.BACKLOG_RECHECK_MS : limits.BACKLOG_CHECK_MS);
    });
  }

  /** Returns by how much a backlog exceeds both the budget and the idle memory. */
  #computeExcess(bytes: number, kernelBytes: number): number {
    const { memory, processBytesMax } = this.#deps;
    const overBudget = memory.used + bytes - memory.limit;
    if (overBudget <= 0) return 0;
    const processBytes = process.memoryUsage.rss() + kernelBytes;
    return Math.min(overBudget, processBytes - processBytesMax * limits.BACKLOG_PROCESS_SHARE);
  }

  /** Returns whether there was an excess. */
  #evictExcess(): boolean {
    const backlogs = [...this.#connections].map(([connection, progress]) => {
      const sockets = connection.getSockets();
      const traffic = countTraffic(sockets);
      progress.recentBytes = progress.recentBytes * TRAFFIC_DECAY + traffic - progress.bytes;
      progress.bytes = traffic;
      const inKernel = sum(sockets.map(readBufferedBytes));
      const bytes = inKernel + (sockets.some(isBlocked) ? limits.BLOCKED_CONNECTION_BYTES : 0);
      return { connection, inKernel, bytes, turnover: progress.recentBytes / bytes };
    });
    const kernelBytes = sum(backlogs.map(({ inKernel }) => inKernel));
    let excessBytes = this.#computeExcess(sum(backlogs.map(({ bytes }) => bytes)), kernelBytes);
    if (excessBytes <= 0) return false;
    const candidates = backlogs.filter(({ bytes }) => bytes >= limits.CONNECTION_BYTES);
    for (const { connection, bytes } of candidates.sort((a, b) => a.turnover - b.turnover)) {
      connection.evict();
      excessBytes -= bytes + limits.CONNECTION_BYTES;
      if (excessBytes <= 0) break;
    }
    return true;
  }
}

function countTraffic([client]: readonly Socket[]): number {
  return client!.bytesRead + client!.bytesWritten;
}

/** Returns whether data waits in this process, because the socket's send buffer is full. */
function isBlocked(socket: Socket): boolean {
  return socket.writableLength > 0;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
