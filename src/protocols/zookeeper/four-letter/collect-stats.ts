/**
 * Collects the statistics that ZooKeeper's four-letter words report, from the member's service and
 * the adapter's connections and counters.
 */

import { readdir, readFile } from 'node:fs/promises';
import { arch, hostname, release, type as system } from 'node:os';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import { NO_INDEX, NO_SESSION } from '../../../common/model/id-types.js';
import { ATTACHMENT_UNSENT_BYTES_MAX, PAGE_NODES_MAX } from '../../../common/model/limits.js';
import type { SessionInfo } from '../../../common/model/session.js';
import type { Request, ServiceStatus } from '../../../server/member/member-api.js';
import type { CallContext } from '../../api/fault-isolation.js';
import { type RequestWithoutId, withLocalClient } from '../../api/local-client.js';
import type { SuccessDelivery } from '../../api/operation.js';
import type { ProtocolEnvironment } from '../../environment.js';
import type { ZooKeeperContext } from '../adapter-context.js';
import type {
  EphemeralOwner,
  FileDescriptorStats,
  FourLetterStats,
  WatcherStats,
} from './stats.js';

/**
 * Collects the statistics for one four-letter word. `port` is the local port on which it was
 * received.
 */
export async function collectStats(
  context: ZooKeeperContext,
  { word, port }: { readonly word: string; readonly port: number },
): Promise<FourLetterStats> {
  const owners = word === 'dump' ? await listEphemeralOwners(context) : [];
  const { service, counts } = context;
  const status = service.status();
  const connections = [...context.connections].map(({ stats }) => stats);
  return {
    // The status supplies the counts of nodes, sessions and bytes.
    ...status,
    version: status.self.version,
    mode: getServerMode(status),
    zxid: status.self.appliedIndex,
    members: service.members().length,
    sessionTimeoutMsMax: context.sessionTimeoutMsMax,
    syncedFollowers: service.members().filter(({ reachable }) => reachable).length - 1,
    uptimeMs: Math.floor(status.uptimeMs),
    outstanding: connections.reduce((sum, { queued }) => sum + queued, 0),
    received: counts.received,
    sent: counts.sent,
    latency: counts.latency,
    connections,
    watches: [...context.connections].reduce((sum, { watchCount }) => sum + watchCount, 0),
    descriptors: word === 'mntr' ? await countDescriptors() : undefined,
    watchers: listWatchers(context),
    owners,
    host: { name: hostname(), port, os: system(), architecture: arch(), release: release() },
  };
}

function* listWatchers({ connections }: ZooKeeperContext): Iterable<WatcherStats> {
  for (const { watchCount, watcher } of connections) if (watchCount > 0) yield watcher;
}

/**
 * Returns the open and maximum file descriptors from Linux's /proc, or undefined if it is
 * unavailable.
 */
async function countDescriptors(): Promise<FileDescriptorStats | undefined> {
  try {
    const [openDescriptors, limits] = await Promise.all([
      readdir('/proc/self/fd'),
      readFile('/proc/self/limits', 'utf8'),
    ]);
    const maxDescriptors = /^Max open files +(\d+)/m.exec(limits)?.[1];
    return maxDescriptors === undefined
      ? undefined
      : { open: openDescriptors.length, max: Number(maxDescriptors) };
  } catch {
    return undefined;
  }
}

function getServerMode(status: ServiceStatus): FourLetterStats['mode'] {
  const { hasQuorum, self, isQuarantined, isCorrupt } = status;
  if (isQuarantined || isCorrupt) return undefined;
  if (!hasQuorum) return 'read-only';
  return self.role === 'leader' ? 'leader' : 'follower';
}

/**
 * Returns the cluster's first `PAGE_NODES_MAX` sessions, each with the first page of its ephemeral
 * nodes.
 */
async function listEphemeralOwners(context: ZooKeeperContext): Promise<readonly EphemeralOwner[]> {
  const read = { type: 'read', consistency: 'session', minRevision: NO_INDEX } as const;
  const sessions: SessionInfo[] = [];
  while (sessions.length < PAGE_NODES_MAX) {
    const page = {
      after: sessions.at(-1)?.id ?? NO_SESSION,
      limit: PAGE_NODES_MAX - sessions.length,
    };
    const [response] = await submitAsMember(context, [
      { ...read, query: { type: 'sessions', ...page } },
    ]);
    if (response?.type !== 'queryResult' || response.result.type !== 'sessions') return [];
    sessions.push(...response.result.sessions);
    if (!response.result.more) break;
  }
  const requests = sessions.map(({ id }) => {
    return { ...read, query: { type: 'session', session: id, after: '', limit: 0 } } as const;
  });
  const responses = await submitAsMember(context, requests);
  return sessions.map(({ id, timeoutMs }, i) => {
    const detail = responses[i];
    const isFound = detail?.type === 'queryResult' && detail.result.type === 'session';
    return { session: id, timeoutMs, paths: isFound ? detail.result.paths : [] };
  });
}

interface OutputSink {
  write(bytes: Uint8Array): void;
  unsentBytes(): number;
}

/** Number of lines written per event-loop iteration, which takes a fraction of a millisecond. */
const LINES_PER_CHUNK = 1_000;
/** A client that reads nothing for this long is considered disconnected. */
const STALL_TIMEOUT_MS = 10_000;

/**
 * Writes the response to a four-letter word, one chunk per event-loop iteration and with
 * backpressure. A list of a million watches therefore blocks no other client and is never in memory
 * as a whole.
 */
export class FourLetterWriter {
  readonly #sink: OutputSink;
  readonly #deps: ProtocolEnvironment;
  #isClosed = false;
  #resume: () => void = () => {};

  constructor(sink: OutputSink, deps: ProtocolEnvironment) {
    this.#sink = sink;
    this.#deps = deps;
  }

  /** Writes the lines, and resolves when nearly all of them have been sent. */
  async writeLines(lines: Iterable<string>): Promise<void> {
    let text = '';
    let count = 0;
    for (const line of lines) {
      text += line;
      if (++count % LINES_PER_CHUNK !== 0) continue;
      await this.#writeChunk(text);
      if (this.#isClosed) return;
      text = '';
    }
    await this.#writeChunk(text);
  }

  /** Called when the client has read the buffered output. */
  drained(): void {
    this.#resume();
  }

  /** Stops writing, because the connection has closed. */
  end(): void {
    this.#isClosed = true;
    this.#resume();
  }

  #writeChunk(text: string): Promise<void> {
    if (text !== '') this.#sink.write(Buffer.from(text));
    return new Promise((resolve) => {
      if (this.#sink.unsentBytes() <= ATTACHMENT_UNSENT_BYTES_MAX) return this.#deps.defer(resolve);
      const cancelTimeout = this.#deps.after(STALL_TIMEOUT_MS, () => this.end());
      this.#resume = () => {
        cancelTimeout();
        resolve();
      };
    });
  }
}

/**
 * Submits requests under the member's own identity and returns the responses in order. A request
 * that is rejected or times out yields undefined.
 */
export function submitAsMember(
  context: CallContext,
  requests: readonly RequestWithoutId<Request>[],
): Promise<readonly (SuccessDelivery | undefined)[]> {
  const requestContext = { principal: { identities: [LOCAL_MEMBER_IDENTITY] }, timeoutMs: 0 };
  return withLocalClient(context, requestContext, (localClient) =>
    Promise.all(requests.map((request) => localClient.send(request).catch(() => undefined))),
  );
}
