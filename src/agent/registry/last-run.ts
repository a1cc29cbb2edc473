/**
 * Records the last time at which the agent was running, so that the next start knows how long the
 * checks have not run. It is the modification time of a directory, which needs no disk space.
 */
import { stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import type { AgentContext } from '../context.js';

function getPath({ settings }: AgentContext): string {
  return join(settings.dataDir, 'registry');
}

/** Returns the time since the last `recordRun`, or 0 at the first start. */
export function readDowntimeMs(context: AgentContext): Promise<number> {
  return stat(getPath(context)).then(
    ({ mtimeMs }) => context.time.wallMs() - mtimeMs,
    () => 0,
  );
}

/** Ignores errors: the next start then discards check results, which is the safe outcome. */
export function recordRun(context: AgentContext): Promise<void> {
  const now = new Date(context.time.wallMs());
  return utimes(getPath(context), now, now).catch(() => {});
}
