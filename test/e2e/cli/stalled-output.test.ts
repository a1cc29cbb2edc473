/** Tests that the long-running commands keep working while nothing reads their output. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, existsSync, openSync, writeFileSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { MAIN, UNBUNDLED_MAIN } from '../../support/clusters/processes.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const POLL_OPTIONS = { timeout: WAIT_TIMEOUT_MS };
const STREAMS_PATH = join(UNBUNDLED_MAIN, '../standard-streams.js');
const FAILS_ONCE = 'if [ -e failed ]; then touch succeeded; else touch failed; exit 1; fi';

async function startCluster() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  return { endpoint: cluster.endpoints[0]!, client: cluster.connect() };
}

/** Starts Node.js with both outputs on a full pipe. `read` empties the pipe until the process exits. */
function startStalled(args: string[], cwd = temporaryDirectory()) {
  const path = join(cwd, 'log');
  execFileSync('mkfifo', [path]);
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const filler = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  expect(() => {
    while (true) writeSync(filler, '\n');
  }).toThrow(expect.objectContaining({ code: 'EAGAIN' }));
  const output = openSync(path, 'w');
  const child = spawn(process.execPath, args, { cwd, stdio: ['ignore', output, output] });
  for (const fd of [filler, output]) closeSync(fd);
  const pipe = new Socket({ fd: reader, writable: false, pauseOnCreate: true });
  onTestFinished(() => {
    child.kill('SIGKILL');
    pipe.destroy();
  });
  return { child, read: async () => (await text(pipe)).trim().split('\n') };
}

test('`register` reports the result of its check', async () => {
  const { endpoint, client } = await startCluster();
  const flags = ['--port', '80', '--check', `tcp://${endpoint}`];
  startStalled([MAIN, '--endpoints', endpoint, 'register', 'web', ...flags]);
  await expect
    .poll(() => client.instances('web'), POLL_OPTIONS)
    .toMatchObject({ instances: [{ state: 'UP' }] });
});

test('`register` drains its program, and prints all lines before it exits with the signal', async () => {
  const { endpoint, client } = await startCluster();
  const flags = ['--check', `tcp://${endpoint}`, '--', 'sleep', '600'];
  const { child, read } = startStalled([
    MAIN,
    '--endpoints',
    endpoint,
    'register',
    'web',
    ...flags,
  ]);
  const instances = expect.poll(
    async () => (await client.instances('web')).instances,
    POLL_OPTIONS,
  );
  await instances.toMatchObject([{ state: 'UP' }]);
  const exit = once(child, 'exit');
  child.kill('SIGTERM');
  await instances.toEqual([]);
  const lines = await read();
  expect(lines[0]).toContain('STARTING');
  expect(lines.at(-1)).toContain('deregistered');
  expect(await exit).toEqual([null, 'SIGTERM']);
});

test('`mirror` copies later changes', async () => {
  const [source, target] = await Promise.all([startCluster(), startCluster()]);
  const flags = [`rollcall://${source.endpoint}`, '--as', 'old'];
  startStalled([MAIN, '--endpoints', target.endpoint, 'mirror', ...flags]);
  for (const count of [1, 2, 3]) {
    await source.client.register('web', { address: '10.0.0.1', port: count });
    await expect
      .poll(async () => (await target.client.instances('web')).instances, POLL_OPTIONS)
      .toHaveLength(count);
  }
});

test.each([
  ['render', 'template:out'],
  ['watch', 'web'],
])('`%s` repeats a command that has failed', async (...args) => {
  const { endpoint } = await startCluster();
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, 'template'), '{{#service web}}{{port}}{{/service web}}.');
  startStalled([MAIN, '--endpoints', endpoint, ...args, '--exec', FAILS_ONCE], cwd);
  await expect.poll(() => existsSync(join(cwd, 'succeeded')), POLL_OPTIONS).toBe(true);
});

test('lines beyond the queue are dropped, and their number is reported', async () => {
  const program = `
    import { replaceStandardStreams, withBackgroundOutput } from ${JSON.stringify(STREAMS_PATH)};
    replaceStandardStreams();
    await withBackgroundOutput(async () => {
      for (let i = 0; i < 6_000; i++)
        process[i % 2 ? 'stdout' : 'stderr'].write(String(i).padEnd(1_000) + '\\n');
    });`;
  const lines = await startStalled(['--input-type=module', '--eval', program]).read();
  const report = lines.pop();
  expect(report).toContain(` ${6_000 - lines.length} lines `);
  expect(lines.map(Number)).toEqual([...lines.keys()]);
});
