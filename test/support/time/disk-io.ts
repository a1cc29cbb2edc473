/** Detects disk I/O that this process is waiting for. */
import fs from 'node:fs/promises';
import { createRequire, syncBuiltinESMExports } from 'node:module';

const requireFromLevel = createRequire(createRequire(import.meta.url).resolve('level'));
const levelBinding = requireFromLevel('classic-level/binding.js');

let pendingCalls = 0;
const onSettled = (): void => void pendingCalls--;

function countPendingCalls(owner: object, names: readonly string[]): void {
  for (const name of names) {
    const call = Reflect.get(owner, name);
    Reflect.set(owner, name, (...args: unknown[]) => {
      const result = call(...args);
      // A streamed source may wait for the clock, and Node.js lists each of its writes.
      const isStreamed = args.some((arg) => Symbol.asyncIterator in Object(arg));
      if (result instanceof Promise && !isStreamed) {
        pendingCalls++;
        result.then(onSettled, onSettled);
      }
      return result;
    });
  }
}

// Node.js lists neither the work of native addons nor whole-file operations as active resources.
countPendingCalls(levelBinding, Object.keys(levelBinding));
countPendingCalls(fs, ['readFile', 'writeFile']);
syncBuiltinESMExports();

/** Returns whether a file operation or a call to LevelDB is in progress. */
export function hasPendingDiskIo(): boolean {
  return (
    pendingCalls > 0 ||
    process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq') || name === 'CloseReq')
  );
}
