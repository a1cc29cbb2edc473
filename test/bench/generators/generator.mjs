/**
 * Parent and child sides of a load generator. A generator is a separate Node.js process, so that
 * its cost is not attributed to the system under test. It handles one request at a time and exits
 * when its parent does.
 */
import { inOwnNetwork } from '../own-network.mjs';
import { end, start } from '../processes.mjs';

/** Starts a generator process and returns the parent's handle to it. */
export function startGenerator(file, { namespaces = false } = {}) {
  /** @type {[string, string[]]} */
  const command = [process.execPath, [file]];
  const child = start(...(namespaces ? inOwnNetwork(...command) : command), {
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    detached: true,
  });
  return {
    pid: child.pid,
    request: (message) => sendRequest(child, message),
    end: () => end(child),
  };
}

function sendRequest(child, request) {
  return new Promise((resolve, reject) => {
    const onMessage = (response) => {
      if ('failure' in response) reject(new Error(response.failure));
      else resolve(response);
    };
    child.once('message', onMessage);
    child.ended.then(() => reject(new Error(`a load generator exited: ${child.errorText}`)));
    child.send(request);
  });
}

/**
 * Serves the parent's requests in the generator process. `steps` maps step names to handlers; the
 * default step is `run`.
 */
export function serveSteps(steps) {
  process.once('disconnect', () => process.exit(0));
  process.on('message', async ({ step = 'run', ...request }) => {
    try {
      process.send((await steps[step](request)) ?? {});
    } catch (error) {
      process.send({ failure: String(error?.stack ?? error) });
    }
  });
}

/**
 * Starts measuring this process's CPU use. The returned function gives it as a fraction of one
 * core.
 */
export function ownCpu() {
  const before = process.cpuUsage();
  const startMs = performance.now();
  return () => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1000 / (performance.now() - startMs);
  };
}

/** Returns the quantile `q` of an ascending array. */
export function quantile(sorted, q) {
  if (sorted.length === 0) return undefined;
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * q))];
}
