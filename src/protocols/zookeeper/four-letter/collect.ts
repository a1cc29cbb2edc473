/**
 * Collects the statistics that ZooKeeper's four-letter words report, from the member's service and
 * the adapter's connections and counters.
 */
import { readdir, readFile } from 'node:fs/promises';
import { arch, hostname, release, type as system } from 'node:os';
import type { CallContext } from '../../../api/fault-isolation.js';
import { converse, type Unnumbered } from '../../../api/local-client.js';
import type { Answered } from '../../../api/operation.js';
import { MEMBER_ITSELF } from '../../../model/access.js';
import { NO_INDEX, NO_SESSION } from '../../../model/ids.js';
import { ATTACHMENT_UNSENT_BYTES_MAX, PAGE_NODES_MAX } from '../../../model/limits.js';
import type { Request, ServiceStatus } from '../../../server/service.js';
import type { Ports } from '../../environment.js';
import type { ZooKeeperContext } from '../context.js';
import type { DescriptorFacts, OwnerFacts, WatcherFacts, WordFacts } from './stats.js';

/**
 * Collects the statistics for one four-letter word. `port` is the local port on which it was
 * received.
 */
export async function gather(
  context: ZooKeeperContext,
  { word, port }: { readonly word: string; readonly port: number },
): Promise<WordFacts> {
  const owners = word === 'dump' ? await findOwners(context) : [];
  const { service, counts } = context;
  const status = service.status();
  const connections = [...context.connections].map(({ facts }) => facts);
  return {
    // The status supplies the counts of nodes, sessions and bytes.
    ...status,
    version: status.self.version,
    mode: modeOf(status),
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
    watchers: watchersOf(context),
    owners,
    host: { name: hostname(), port, os: system(), architecture: arch(), release: release() },
  };
}

function* watchersOf({ connections }: ZooKeeperContext): Iterable<WatcherFacts> {
  for (const { watchCount, watcher } of connections) if (watchCount > 0) yield watcher;
}

/**
 * Returns the open and maximum file descriptors from Linux's /proc, or undefined if it is
 * unavailable.
 */
async function countDescriptors(): Promise<DescriptorFacts | undefined> {
  try {
    const [open, limits] = await Promise.all([
      readdir('/proc/self/fd'),
      readFile('/proc/self/limits', 'utf8'),
    ]);
    const max = /^Max open files +(\d+)/m.exec(limits)?.[1];
    return max === undefined ? undefined : { open: open.length, max: Number(max) };
  } catch {
    return undefined;
  }
}

function modeOf(status: ServiceStatus): WordFacts['mode'] {
  const { hasQuorum, self, isQuarantined, isCorrupt } = status;
  if (isQuarantined || isCorrupt) return undefined;
  if (!hasQuorum) return 'read-only';
  return self.role === 'leader' ? 'leader' : 'follower';
}

/**
 * Returns the first page of the cluster's sessions, each with the first page of its ephemeral
 * nodes.
 */
async function findOwners(context: ZooKeeperContext): Promise<readonly OwnerFacts[]> {
  const read = { type: 'read', consistency: 'session', minRevision: NO_INDEX } as const;
  const page = { after: NO_SESSION, limit: PAGE_NODES_MAX };
  const [found] = await ask(context, [{ ...read, query: { type: 'sessions', ...page } }]);
  if (found?.type !== 'answer' || found.answer.type !== 'sessions') return [];
  const { sessions } = found.answer;
  const questions = sessions.map(({ id }) => {
    return { ...read, query: { type: 'session', session: id, after: '', limit: 0 } } as const;
  });
  const answers = await ask(context, questions);
  return sessions.map(({ id, timeoutMs }, i) => {
    const one = answers[i];
    const isFound = one?.type === 'answer' && one.answer.type === 'session';
    return { session: id, timeoutMs, paths: isFound ? one.answer.paths : [] };
  });
}

interface Reader {
  write(bytes: Uint8Array): void;
  unsentBytes(): number;
}

/** Number of lines written per event-loop iteration, which takes a fraction of a millisecond. */
const LINES_AT_ONCE = 1_000;
/** A client that reads nothing for this long is considered disconnected. */
const PATIENCE_MS = 10_000;

/**
 * Writes the response to a four-letter word, one chunk per event-loop iteration and with
 * backpressure. A list of a million watches therefore blocks no other client and is never in memory
 * as a whole.
 */
export class Telling {
  readonly #reader: Reader;
  readonly #ports: Ports;
  #isOver = false;
  #goOn: () => void = () => {};

  constructor(reader: Reader, ports: Ports) {
    this.#reader = reader;
    this.#ports = ports;
  }

  /** Writes the lines, and resolves when nearly all of them have been sent. */
  async tell(lines: Iterable<string>): Promise<void> {
    let text = '';
    let count = 0;
    for (const line of lines) {
      text += line;
      if (++count % LINES_AT_ONCE !== 0) continue;
      await this.#say(text);
      if (this.#isOver) return;
      text = '';
    }
    await this.#say(text);
  }

  /** Called when the client has read the buffered output. */
  drained(): void {
    this.#goOn();
  }

  /** Stops writing, because the connection has closed. */
  end(): void {
    this.#isOver = true;
    this.#goOn();
  }

  #say(text: string): Promise<void> {
    if (text !== '') this.#reader.write(Buffer.from(text));
    return new Promise((resolve) => {
      if (this.#reader.unsentBytes() <= ATTACHMENT_UNSENT_BYTES_MAX)
        return this.#ports.defer(resolve);
      const stop = this.#ports.after(PATIENCE_MS, () => this.end());
      this.#goOn = () => {
        stop();
        resolve();
      };
    });
  }
}

/**
 * Submits requests under the member's own identity and returns the responses in order. A request
 * that is rejected or times out yields undefined.
 */
export function ask(
  context: CallContext,
  requests: readonly Unnumbered<Request>[],
): Promise<readonly (Answered | undefined)[]> {
  const questioner = { party: { identities: [MEMBER_ITSELF] }, timeoutMs: 0 };
  return converse(context, questioner, (talk) =>
    Promise.all(requests.map((request) => talk.ask(request).catch(() => undefined))),
  );
}
