/**
 * Checks that checkWatches and removeWatches find exactly the watches that the client has
 * registered.
 */
import type { Rule } from './rules.js';
import { replayWatchTable } from './watch-table.js';

const NO_WATCHER = -121;

export const watchTablesAgree: Rule = (log) => {
  const violations: string[] = [];
  for (const { line, table } of replayWatchTable(log)) {
    const request = line.type === 'response' ? table.getPendingRequest(line.xid) : undefined;
    if (line.type !== 'response' || request === undefined) continue;
    if (request.op !== 'checkWatches' && request.op !== 'removeWatches') continue;
    const lists = table.listsAt(request.path!, request.kind);
    const isWrong = lists.length === 0 ? line.code !== NO_WATCHER : line.code !== 0;
    if (isWrong)
      violations.push(
        `has watches [${lists.join() || 'none'}] on ${request.path}, but the member returned code ${line.code}`,
      );
  }
  return violations;
};
