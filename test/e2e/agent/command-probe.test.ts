import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runCheck } from '../../../src/common/health/check-loop.js';
import { PROBE_OUTPUT_BYTES_MAX } from '../../../src/common/health/limits.js';
import { createCommandProbe } from '../../../src/common/health/probes/command-probe.js';

const NEVER = new AbortController().signal;
const runScript = (script: string, signal = NEVER) =>
  createCommandProbe(['/bin/sh', '-c', script])(signal);

/** Returns a command that connects to this process, and stays connected until it is killed. */
async function prepareChild() {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const code = `net.connect(${port}, "127.0.0.1").on("data", () => process.kill($$, "SIGUSR1"))`;
  return {
    command: `'${process.execPath}' -e "${code.replaceAll('"', "'")}"`,
    connected: once(server, 'connection').then(([socket]: Socket[]) => socket!.resume()),
  };
}

test.each([
  ['echo fine', 'passing', 'fine'],
  ['echo slow >&2; exit 1', 'warning', 'slow'],
  ['exit 2', 'critical', 'exit code 2'],
  ['kill -9 $$', 'critical', 'killed by SIGKILL'],
])('the command `%s` is %s', async (script, status, output) => {
  expect(await runScript(script)).toEqual({ status, output });
});

test('a program that does not exist is critical', async () => {
  expect(await createCommandProbe(['/no/such/program'])(NEVER)).toEqual({
    status: 'critical',
    output: 'cannot run /no/such/program: ENOENT',
  });
});

test('a command that prints megabytes keeps its status, and its output is truncated', async () => {
  const { status, output } = await runScript('yes | head -c 8000000');
  expect(status).toBe('passing');
  expect(output).toHaveLength(PROBE_OUTPUT_BYTES_MAX);
});

test('a command inherits the environment without the credentials', async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('ROLLCALL_TOKEN', 'secret').stubEnv('PGHOST', 'db');
  expect((await runScript('echo "[$ROLLCALL_TOKEN] $PGHOST"')).output).toBe('[] db');
});

test('a command that hangs is critical after the timeout', async () => {
  const result = await runCheck(createCommandProbe(['sleep', '600']), 1, NEVER);
  expect(result).toMatchObject({ status: 'critical', timedOut: true });
});

test('an abort kills the children of the command', async () => {
  const { command, connected } = await prepareChild();
  const controller = new AbortController();
  const result = runScript(`${command} & wait`, controller.signal);
  const closed = once(await connected, 'close');
  controller.abort();
  await expect(result).rejects.toBe(controller.signal.reason);
  await closed;
});

test('a child that outlives the command does not delay the result, and is killed', async () => {
  const { command, connected } = await prepareChild();
  const result = runScript(`trap "exit 0" USR1; ${command} & wait`);
  const socket = await connected;
  const closed = once(socket, 'close');
  socket.write('exit');
  expect((await result).status).toBe('passing');
  await closed;
});
