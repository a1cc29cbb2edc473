/**
 * Checks that a watcher is notified of a change before it receives any response that reflects the
 * change. At the end of the run, once the cluster is healthy, it must have been notified of every
 * change: no watch is lost, on one member or when moving to another.
 */
import { DELETED, type List, type Notice, nameOf } from './notices.js';
import type { Known, Rule } from './rules.js';
import { isReturn } from './told-once.js';
import { stepsOf, type WatchTable } from './watch-table.js';

export const toldFirst: Rule = (log, known) => {
  const found: string[] = [];
  let told = new Set<string>();
  let last: WatchTable | undefined;
  for (const { line, table } of stepsOf(log)) {
    last = table;
    if (line.type === 'connected') told = new Set();
    else if (line.type === 'told') told.add(nameOf(line));
    else if (line.type === 'answered') {
      const of = { told, upTo: line.zxid, isReturning: isReturn(table, line.xid) };
      const missed = missedBy(table, known, of);
      if (missed !== undefined)
        found.push(`received response ${line.xid} at zxid ${line.zxid} before the notification: ${missed}`);
    }
  }
  if (!log.isListening || last === undefined) return found;
  const missed = missedBy(last, known, { told, upTo: known.settled, isReturning: false });
  return missed === undefined ? found : [...found, `was never notified of: ${missed}`];
};

interface Heard {
  readonly told: ReadonlySet<string>;
  readonly upTo: number;
  /**
   * True for the setWatches response after a reconnect. The client is then notified based on the
   * current state, and persistent watches receive only the events that are still retained.
   */
  readonly isReturning: boolean;
}

function missedBy(table: WatchTable, { notices }: Known, heard: Heard): string | undefined {
  for (const [list, path, since] of table.watches()) {
    const meant = [...notices.meantFor(list, path, [since, heard.upTo])];
    const missed = isLasting(list) ? firstUntold(meant, heard) : owedTo(list, meant, heard);
    if (missed !== undefined) return `${nameOf(missed)}, which matches the ${list} watch on ${path}`;
  }
  return undefined;
}

function isLasting(list: List): boolean {
  return list === 'persistent' || list === 'recursive';
}

function firstUntold(meant: readonly Notice[], { told, isReturning }: Heard): Notice | undefined {
  return isReturning ? undefined : meant.find((notice) => !told.has(nameOf(notice)));
}

/**
 * Returns the notification that a one-shot watch is owed. The watch is still set, so it has not
 * fired. After a reconnect, an exists watch is owed nothing for a node that was created and deleted
 * again.
 */
function owedTo(list: List, meant: readonly Notice[], { isReturning }: Heard): Notice | undefined {
  const last = meant.at(-1);
  return isReturning && list === 'exist' && last?.kind === DELETED ? undefined : last;
}
