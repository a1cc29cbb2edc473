/**
 * Client-side watch table of one session, reconstructed from its requests and notifications. Each
 * watch stores the zxid of the latest response, up to which a correct member has delivered all
 * matching notifications.
 */
import type { ZkRequest } from '../../../support/zookeeper/requests.js';
import {
  type ExpectedEvent,
  triggersWatch,
  WATCH_KINDS,
  type WatchKind,
} from './expected-events.js';
import type { LogLine, ZooKeeperLog } from './log.js';

const NO_NODE = -101;
/**
 * Maps ZooKeeper's watcher type, as sent in checkWatches and removeWatches, to the watch lists it
 * covers.
 */
const LISTS_BY_WATCHER_TYPE: Readonly<Record<number, readonly WatchKind[]>> = {
  1: ['child'],
  2: ['data', 'exist'],
  3: WATCH_KINDS,
};
/** Watch lists whose watches fire once and are then removed. */
export const ONE_SHOT = ['data', 'exist', 'child'] as const;

export class WatchTable {
  readonly lists: Readonly<Record<WatchKind, Map<string, number>>> = {
    data: new Map(),
    exist: new Map(),
    child: new Map(),
    persistent: new Map(),
    recursive: new Map(),
  };
  readonly #pendingRequests = new Map<number, ZkRequest>();

  get isEmpty(): boolean {
    return WATCH_KINDS.every((list) => this.lists[list].size === 0);
  }

  pathsOf(list: WatchKind): string[] {
    return [...this.lists[list].keys()];
  }

  /** Returns the request with this xid, if its response is still outstanding. */
  getPendingRequest(xid: number): ZkRequest | undefined {
    return this.#pendingRequests.get(xid);
  }

  /** Yields each watch with the zxid up to which all its notifications have been delivered. */
  *watches(): Iterable<readonly [list: WatchKind, path: string, since: number]> {
    for (const list of WATCH_KINDS)
      for (const [path, since] of this.lists[list]) yield [list, path, since];
  }

  /** Returns the lists of the given watcher type that have a watch on the path. */
  listsAt(path: string, watcherType: number): readonly WatchKind[] {
    return LISTS_BY_WATCHER_TYPE[watcherType]!.filter((list) => this.lists[list].has(path));
  }

  /** Returns true if any registered watch matches the notification. */
  matchesAnyWatch(notice: ExpectedEvent): boolean {
    return [...this.watches()].some(([list, path]) => triggersWatch(list, path, notice));
  }

  applyLine(line: LogLine): void {
    if (line.type === 'connected') this.#pendingRequests.clear();
    else if (line.type === 'request') this.#pendingRequests.set(line.xid, line.request);
    else if (line.type === 'response') this.#onResponse(line);
    else
      for (const list of ONE_SHOT)
        if (triggersWatch(list, line.path, line)) this.lists[list].delete(line.path);
  }

  #onResponse({ xid, zxid, code }: Extract<LogLine, { type: 'response' }>): void {
    const request = this.#pendingRequests.get(xid);
    this.#pendingRequests.delete(xid);
    for (const list of WATCH_KINDS)
      for (const path of this.lists[list].keys()) this.lists[list].set(path, zxid);
    if (request?.op === 'removeWatches' && code === 0)
      for (const list of LISTS_BY_WATCHER_TYPE[request.kind]!)
        this.lists[list].delete(request.path!);
    const list = request && listSetBy(request, code);
    if (list !== undefined) this.lists[list].set((request as { path: string }).path, zxid);
  }
}

function listSetBy(request: ZkRequest, code: number): WatchKind | undefined {
  if (request.op === 'addWatch' && code === 0)
    return request.mode === 0 ? 'persistent' : 'recursive';
  if (!('watch' in request) || !request.watch) return undefined;
  if (request.op === 'exists' && code === NO_NODE) return 'exist';
  if (code !== 0) return undefined;
  return request.op === 'exists' || request.op === 'getData' ? 'data' : 'child';
}

/** Yields each line of the log together with the watch table as it was before that line. */
export function* replayWatchTable({
  lines,
}: ZooKeeperLog): Iterable<{ readonly line: LogLine; readonly table: WatchTable }> {
  const table = new WatchTable();
  for (const line of lines) {
    yield { line, table };
    table.applyLine(line);
  }
}
