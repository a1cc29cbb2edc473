/**
 * Client-side watch table of one session, reconstructed from its requests and notifications. Each
 * watch stores the zxid of the latest response, up to which a correct member has delivered all
 * matching notifications.
 */
import type { ZkRequest } from '../../../support/zookeeper/asks.js';
import type { Line, ZooKeeperLog } from './log.js';
import { concerns, LISTS, type List, type Notice } from './notices.js';

const NO_NODE = -101;
/**
 * Maps ZooKeeper's watcher type, as sent in checkWatches and removeWatches, to the watch lists it
 * covers.
 */
const CALLED: Readonly<Record<number, readonly List[]>> = {
  1: ['child'],
  2: ['data', 'exist'],
  3: LISTS,
};
/** Watch lists whose watches fire once and are then removed. */
export const ONE_SHOT = ['data', 'exist', 'child'] as const;

export class WatchTable {
  readonly lists: Readonly<Record<List, Map<string, number>>> = {
    data: new Map(),
    exist: new Map(),
    child: new Map(),
    persistent: new Map(),
    recursive: new Map(),
  };
  readonly #asked = new Map<number, ZkRequest>();

  get isEmpty(): boolean {
    return LISTS.every((list) => this.lists[list].size === 0);
  }

  pathsOf(list: List): string[] {
    return [...this.lists[list].keys()];
  }

  /** Returns the request with this xid, if its response is still outstanding. */
  askedAs(xid: number): ZkRequest | undefined {
    return this.#asked.get(xid);
  }

  /** Yields each watch with the zxid up to which all its notifications have been delivered. */
  *watches(): Iterable<readonly [list: List, path: string, since: number]> {
    for (const list of LISTS)
      for (const [path, since] of this.lists[list]) yield [list, path, since];
  }

  /** Returns the lists of the given watcher type that have a watch on the path. */
  listsAt(path: string, called: number): readonly List[] {
    return CALLED[called]!.filter((list) => this.lists[list].has(path));
  }

  /** Returns true if any registered watch matches the notification. */
  isTold(notice: Notice): boolean {
    return [...this.watches()].some(([list, path]) => concerns(list, path, notice));
  }

  take(line: Line): void {
    if (line.type === 'connected') this.#asked.clear();
    else if (line.type === 'asked') this.#asked.set(line.xid, line.ask);
    else if (line.type === 'answered') this.#answered(line);
    else
      for (const list of ONE_SHOT)
        if (concerns(list, line.path, line)) this.lists[list].delete(line.path);
  }

  #answered({ xid, zxid, code }: Extract<Line, { type: 'answered' }>): void {
    const ask = this.#asked.get(xid);
    this.#asked.delete(xid);
    for (const list of LISTS)
      for (const path of this.lists[list].keys()) this.lists[list].set(path, zxid);
    if (ask?.op === 'removeWatches' && code === 0)
      for (const list of CALLED[ask.kind]!) this.lists[list].delete(ask.path!);
    const list = ask && listSetBy(ask, code);
    if (list !== undefined) this.lists[list].set((ask as { path: string }).path, zxid);
  }
}

function listSetBy(ask: ZkRequest, code: number): List | undefined {
  if (ask.op === 'addWatch' && code === 0) return ask.mode === 0 ? 'persistent' : 'recursive';
  if (!('watch' in ask) || !ask.watch) return undefined;
  if (ask.op === 'exists' && code === NO_NODE) return 'exist';
  if (code !== 0) return undefined;
  return ask.op === 'exists' || ask.op === 'getData' ? 'data' : 'child';
}

/** Yields each line of the log together with the watch table as it was before that line. */
export function* stepsOf({
  lines,
}: ZooKeeperLog): Iterable<{ readonly line: Line; readonly table: WatchTable }> {
  const table = new WatchTable();
  for (const line of lines) {
    yield { line, table };
    table.take(line);
  }
}
