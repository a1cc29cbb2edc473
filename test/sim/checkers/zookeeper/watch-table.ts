/**
 * The watches of one session as its client has them, from what it asked and was told. Each stands with the zxid
 * up to which everything that concerns it was told, if the member keeps its promises: that of the newest answer.
 */
import type { ZkRequest } from '../../../support/zookeeper/asks.js';
import type { Line, ZooKeeperLog } from './log.js';
import { concerns, LISTS, type List, type Notice } from './notices.js';

const NO_NODE = -101;
/** What clients call them when they look for them, or take them away. */
const CALLED: Readonly<Record<number, readonly List[]>> = {
  1: ['child'],
  2: ['data', 'exist'],
  3: LISTS,
};
/** Told once, then gone. */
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

  /** What an answer that has not come yet is to. */
  askedAs(xid: number): ZkRequest | undefined {
    return this.#asked.get(xid);
  }

  /** Each with the zxid up to which it was told everything. */
  *watches(): Iterable<readonly [list: List, path: string, since: number]> {
    for (const list of LISTS)
      for (const [path, since] of this.lists[list]) yield [list, path, since];
  }

  /** Of those that a request looks for, the ones that are set there. */
  listsAt(path: string, called: number): readonly List[] {
    return CALLED[called]!.filter((list) => this.lists[list].has(path));
  }

  /** Whether anything that is set is told of it. */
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

/** Each line, with the watches as they stand before it. */
export function* stepsOf({
  lines,
}: ZooKeeperLog): Iterable<{ readonly line: Line; readonly table: WatchTable }> {
  const table = new WatchTable();
  for (const line of lines) {
    yield { line, table };
    table.take(line);
  }
}
