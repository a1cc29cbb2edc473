/**
 * Checks that a client is only notified of what it watches, and that a one-shot watch fires at most
 * once. Every notification must match a real event, and is delivered no more often than the event
 * occurred. A reconnecting client is notified based on the current state instead, at most once per
 * watch.
 */
import type { Told } from './log.js';
import { concerns, type Notice, nameOf } from './notices.js';
import type { Known, Rule } from './rules.js';
import { ONE_SHOT, stepsOf, type WatchTable } from './watch-table.js';

/** Returns the reason why a notification should not have been sent, or undefined if it is valid. */
type Judge = (line: Told, table: WatchTable) => string | undefined;

export const toldOnce: Rule = (log, known) => {
  const found: string[] = [];
  let judge: Judge = () => undefined;
  for (const { line, table } of stepsOf(log)) {
    if (line.type === 'connected') judge = table.isEmpty ? whileHere(known) : whileReturning(table);
    else if (line.type === 'answered' && isReturn(table, line.xid)) judge = whileHere(known);
    else if (line.type === 'told') {
      const problem = judge(line, table);
      if (problem !== undefined) found.push(`was notified of ${nameOf(line)}, ${problem}`);
    }
  }
  return found;
};

/**
 * Returns true for the response to setWatches, which completes the reconnect of a client with
 * watches.
 */
export function isReturn(table: WatchTable, xid: number): boolean {
  return table.askedAs(xid)?.op.startsWith('setWatches') === true;
}

function whileHere({ notices }: Known): Judge {
  const told = new Map<string, number>();
  return (line, table) => {
    if (!table.isTold(line)) return 'which it does not watch';
    const name = nameOf(line);
    const times = (told.get(name) ?? 0) + 1;
    told.set(name, times);
    const happened = [...notices.between(line.zxid - 1, line.zxid)].filter((one) =>
      isSame(one, line),
    );
    return times <= happened.length ? undefined : `${times} times, although it occurred ${happened.length} times`;
  };
}

function isSame(a: Notice, b: Notice): boolean {
  return a.kind === b.kind && a.path === b.path;
}

function whileReturning(table: WatchTable): Judge {
  const lasting = [...table.watches()].filter(
    ([list]) => list === 'persistent' || list === 'recursive',
  );
  const left = new Map<string, number>();
  for (const list of ONE_SHOT)
    for (const path of table.pathsOf(list)) left.set(path, (left.get(path) ?? 0) + 1);
  return (line) => {
    if (lasting.some(([list, top]) => concerns(list, top, line))) return undefined;
    const watches = left.get(line.path) ?? 0;
    left.set(line.path, watches - 1);
    return watches > 0 ? undefined : 'but has no watch left on that path';
  };
}
