/** Detects disk I/O that this process is waiting for. */
import { createRequire } from 'node:module';

const requireFromLevel = createRequire(createRequire(import.meta.url).resolve('level'));
const binding: Record<string, (...args: unknown[]) => unknown> = requireFromLevel(
  'classic-level/binding.js',
);

let pendingLevelCalls = 0;
const onSettled = (): void => void pendingLevelCalls--;

// Node.js does not list the work of native addons among its active resources.
for (const [name, call] of Object.entries(binding))
  binding[name] = (...args) => {
    const result = call(...args);
    if (result instanceof Promise) {
      pendingLevelCalls++;
      result.then(onSettled, onSettled);
    }
    return result;
  };

/** Returns whether a file operation or a call to LevelDB is in progress. */
export function hasPendingDiskIo(): boolean {
  return (
    pendingLevelCalls > 0 ||
    process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq') || name === 'CloseReq')
  );
}
