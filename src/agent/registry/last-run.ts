/**
 * Records the last time at which the agent was running, so that the next start knows how long the
 * checks have not run. It is the modification time of a directory, which needs no disk space.
 */
import { join } from 'node:path';
import type { RegistryContext } from './registry-deps.js';

function getPath({ settings }: RegistryContext): string {
  return join(settings.dataDir, 'registry');
}

/** Returns the time since the last `recordRun`, or 0 at the first start. */
export function readDowntimeMs(context: RegistryContext): Promise<number> {
  return context.files.readModifiedMs(getPath(context)).then(
    (modifiedMs) => context.time.wallMs() - modifiedMs,
    () => 0,
  );
}

/** Ignores errors: the next start then discards check results, which is the safe outcome. */
export function recordRun(context: RegistryContext): Promise<void> {
  return context.files.setModifiedMs(getPath(context), context.time.wallMs()).catch(() => {});
}
