/**
 * Checks that checkWatches and removeWatches find exactly the watches that the client has
 * registered.
 */
import type { Rule } from './rules.js';
import { stepsOf } from './watch-table.js';

const NO_WATCHER = -121;

export const watchesKnown: Rule = (log) => {
  const found: string[] = [];
  for (const { line, table } of stepsOf(log)) {
    const ask = line.type === 'answered' ? table.askedAs(line.xid) : undefined;
    if (line.type !== 'answered' || ask === undefined) continue;
    if (ask.op !== 'checkWatches' && ask.op !== 'removeWatches') continue;
    const lists = table.listsAt(ask.path!, ask.kind);
    const isWrong = lists.length === 0 ? line.code !== NO_WATCHER : line.code !== 0;
    if (isWrong)
      found.push(`has watches [${lists.join() || 'none'}] on ${ask.path}, but the member returned code ${line.code}`);
  }
  return found;
};
