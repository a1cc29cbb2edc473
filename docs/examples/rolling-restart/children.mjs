/** Runs the programs of an example as child processes that exit when their parent does. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const END_WITH_PARENT = new URL('./end-with-parent.mjs', import.meta.url).href;

/** Starts a program and resolves with the child process and its first line of output. */
export async function start(program, args = []) {
  const child = spawn(process.execPath, ['--import', END_WITH_PARENT, program, ...args], {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  });
  const ended = once(child, 'exit').then(([code, signal]) => signal ?? code);
  const lines = createInterface({ input: child.stdout });
  const firstLine = once(lines, 'line').then(([line]) => line);
  const earlyExit = ended.then((exitStatus) => {
    throw new Error(`${program} exited before printing any output: ${exitStatus}`);
  });
  const line = await Promise.race([firstLine, earlyExit]);
  earlyExit.catch(() => undefined);
  return { child, line, ended };
}

/** Starts a test cluster in a child process. Returns its endpoints and a function that stops it. */
export async function startCluster() {
  const program = fileURLToPath(new URL('./cluster.mjs', import.meta.url));
  const { child, line, ended } = await start(program);
  const stop = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  return { endpoints: line, stop };
}
