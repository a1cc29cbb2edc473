/** Programs of an example as child processes: none outlives the process that started it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const END_WITH_PARENT = new URL('./end-with-parent.mjs', import.meta.url).href;

/** Resolves with the child and the first line that it printed. */
export async function start(program, args = []) {
  const child = spawn(process.execPath, ['--import', END_WITH_PARENT, program, ...args], {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  });
  const ended = once(child, 'exit').then(([code, signal]) => signal ?? code);
  const lines = createInterface({ input: child.stdout });
  const said = once(lines, 'line').then(([line]) => line);
  const early = ended.then((how) => {
    throw new Error(`${program} ended before it said anything: ${how}`);
  });
  const line = await Promise.race([said, early]);
  early.catch(() => undefined);
  return { child, line, ended };
}

/** A cluster, and its endpoints. */
export async function startCluster() {
  const program = new URL('./cluster.mjs', import.meta.url).pathname;
  const { child, line, ended } = await start(program);
  const stop = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  return { endpoints: line, stop };
}
