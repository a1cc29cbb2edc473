/**
 * Parent and child sides of a load generator. A generator is a separate Node.js process, so that
 * its cost is not attributed to the system under test. It handles one request at a time and exits
 * when its parent does.
 */
import { writeFileSync } from 'node:fs';
import { setPriority } from 'node:os';
import { inOwnNetwork } from '../own-network.mjs';
import { end, start } from '../processes.mjs';

const NICENESS = 10;

/** Starts a generator process and returns the parent's handle to it. */
export function startGenerator(file, { profile = undefined, namespaces = false } = {}) {
  /** @type {[string, string[]]} */
  const command = [process.execPath, [...profileFlags(profile), file]];
  const child = start(...(namespaces ? inOwnNetwork(...command) : command), {
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    detached: true,
  });
  return {
    pid: child.pid,
    request: (message) => sendRequest(child, message),
    end: () => (profile === undefined ? end(child) : disconnectGracefully(child)),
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

function profileFlags(profile) {
  if (profile === undefined) return [];
  const { dir, prefix } = profile;
  const file = `${prefix}-server.cpuprofile`;
  return ['--cpu-prof', '--cpu-prof-dir', dir, '--cpu-prof-name', file];
}

/** Lets the generator exit normally, because a CPU profile is only written on exit. */
async function disconnectGracefully(child) {
  child.disconnect();
  await child.ended;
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
 * Lowers this process's priority, so that it only uses CPU that the members leave idle. Real
 * clients run on other machines and would not compete with the members.
 */
export function yieldToMembers() {
  setPriority(NICENESS);
  try {
    // With autogroup scheduling, Linux weighs process sessions rather than processes, so renice the
    // autogroup too.
    writeFileSync('/proc/self/autogroup', String(NICENESS));
  } catch {}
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
