/**
 * Smoke test of what developers run on any operating system: `npm run test:platform`. It needs only
 * Node.js and npm, so it also runs on Windows, where the test tiers do not. It uses the ports from
 * ROLLCALL_TEST_BASE_PORT (default: 18655). Each test builds on the cluster of the earlier ones.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { get } from 'node:http';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { root } from '../../scripts/staleness.mjs';

const BASE_PORT = Number(process.env.ROLLCALL_TEST_BASE_PORT ?? 18_655);
const MEMBER_PORTS = [0, 10, 20].map((offset) => BASE_PORT + offset);
/** A member closes its client port first, and may hold its other ports a little longer. */
const ALL_PORTS = MEMBER_PORTS.flatMap((port) => [port, port + 1, port + 2]);
const ENDPOINTS = MEMBER_PORTS.map((port) => `127.0.0.1:${port}`).join();
const CLI = join(root, 'dist', 'command', 'main.js');
const NPM = process.env.npm_execpath;
const WAIT_MS_MAX = 90_000;
const SERVER = `const server = require('node:http').createServer((_, response) => response.end('hi'));
  server.listen(process.env.PORT ?? 0, '127.0.0.1', () => console.log('port ' + server.address().port));`;

const dir = fs.mkdtempSync(join(tmpdir(), 'rc ü'));
const programs = [];

/** Polls until `check` returns a truthy value, and resolves with it. */
async function waitFor(check, describeFailure) {
  for (const deadline = Date.now() + WAIT_MS_MAX; Date.now() < deadline; await sleep(100)) {
    const result = await check();
    if (result) return result;
  }
  assert.fail(describeFailure());
}

function startNode(args, cwd = dir, variables = {}) {
  const env = { ...process.env, ROLLCALL_ENDPOINTS: ENDPOINTS, ...variables };
  const child = spawn(process.execPath, args, { cwd, env });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (chunk) => {
      output += chunk;
    });
  const closed = once(child, 'close');
  const program = {
    stdin: child.stdin,
    waitForOutput(pattern) {
      const describeFailure = () => `no ${pattern} in:\n${output}`;
      const check = () => pattern.exec(output) ?? assert(!child.stdout.closed, describeFailure());
      return waitFor(check, describeFailure);
    },
    async waitForExit(expectedCodes = [0]) {
      await waitFor(
        () => child.stdout.closed,
        () => `still running:\n${output}`,
      );
      const [code] = await closed;
      assert(expectedCodes.includes(code), `exit code ${code}:\n${output}`);
      return output;
    },
    async kill() {
      if (child.kill('SIGKILL')) await once(child, 'exit');
    },
  };
  programs.push(program);
  return program;
}

const start = (...args) => startNode([CLI, ...args]);
const run = (...args) => start(...args).waitForExit();
const waitForService = (...args) => run('wait', '--timeout', '60s', ...args);

function writeFile(name, content) {
  fs.mkdirSync(join(dir, name, '..'), { recursive: true });
  fs.writeFileSync(join(dir, name), content);
  return join(dir, name);
}

async function httpGet(url, headers = {}) {
  return text((await once(get(url, { agent: false, headers }), 'response'))[0]);
}

async function waitUntilClosed(ports) {
  const isClosed = (port) => {
    const socket = connectTcp(port, '127.0.0.1');
    return once(socket, 'connect').then(
      () => void socket.destroy(),
      () => true,
    );
  };
  for (const port of ports)
    await waitFor(
      () => isClosed(port),
      () => `port ${port} is still open`,
    );
}

async function startDev() {
  const dev = start('dev', '--base-port', `${BASE_PORT}`, '--data-dir', 'data');
  await dev.waitForOutput(/^ready /m);
  return dev;
}

after(async () => {
  for (const program of programs) await program.kill();
  await waitUntilClosed(ALL_PORTS);
  await fs.promises.rm(dir, { recursive: true, maxRetries: 20 });
});

test('npm start runs the demo, in which a stopped server and a killed leader fail no call', async () => {
  const demo = startNode([NPM, 'start', '--', '--base-port', `${BASE_PORT}`], root);
  try {
    const [, ui] = await demo.waitForOutput(/^ui +(\S+)\n/m);
    assert.match(await httpGet(ui), /<script/);
    await waitForService('web', '--min', '3');
    demo.stdin.write('s');
    await demo.waitForOutput(/web\/blue .*DRAINING.*leave +web\/blue/s);
    demo.stdin.write('k');
    await demo.waitForOutput(/writes paused/);
  } finally {
    demo.stdin.end('q');
  }
  assert.match(await demo.waitForExit(), /[1-9]\d* requests succeeded, 0 failed/);
  await waitUntilClosed(ALL_PORTS);
});

test('dev restarts on its data after it was killed, also if one member lost its own', async () => {
  const dev = await startDev();
  await run('tree', 'create', '/kept', 'before the restart');
  await dev.kill();
  await waitUntilClosed(ALL_PORTS);
  await fs.promises.rm(join(dir, 'data', 'r3'), { recursive: true, maxRetries: 20 });
  await startDev();
  for (const endpoint of ENDPOINTS.split(','))
    assert.match(
      await startNode([CLI, 'tree', 'get', '/kept'], dir, {
        ROLLCALL_ENDPOINTS: endpoint,
      }).waitForExit(),
      /before the restart/,
    );
});

test('a server registers with the SDK, and the SDK and the linked CLI call it', async () => {
  startNode(['-e', `${SERVER} require('rollcall').connect().register('hello', server)`], root);
  await waitForService('hello');
  const caller = `const client = require('rollcall').connect(undefined, { cacheDir: process.argv[1] });
    client.discover('hello').ready().then((view) => http.get(view.pick().url, { agent: false },
      (response) => response.on('end', () => client.close()).pipe(process.stdout)));`;
  assert.equal(await startNode(['-e', caller, join(dir, 'cache')], root).waitForExit(), 'hi');
  const cli = startNode([NPM, 'exec', '--call', 'rollcall call hello'], root);
  assert.match(await cli.waitForExit(), /^hi/);
});

test('rollcall/testing elects a new leader', async () => {
  const script = `import { startTestCluster } from 'rollcall/testing';
    const cluster = await startTestCluster();
    await cluster.kill(await cluster.leader());
    await cluster.leader();
    await cluster.connect().create('/a', 'b');
    await cluster.close();`;
  await startNode(['--input-type=module', '-e', script], root).waitForExit();
});

test('register -- COMMAND serves calls, and COMMAND does not outlive it', async () => {
  const wrapper = start('register', 'wrapped', '--', 'node', '-e', SERVER);
  const [, port] = await wrapper.waitForOutput(/^port (\d+)\n/m);
  await waitForService('wrapped');
  assert.match(await run('call', 'wrapped'), /^hi/);
  await wrapper.kill();
  await waitUntilClosed([Number(port)]);
  await waitForService('wrapped', '--until', 'gone');
});

test('register -- COMMAND passes on the exit code, and names a command that cannot run', async () => {
  await start('register', 'job', '--', 'node', '-e', 'process.exit(7)').waitForExit([7]);
  assert.match(
    await start('register', 'job', '--', 'absent').waitForExit([127]),
    /cannot run absent/,
  );
});

test('the agent checks and proxies a service, locks its data, and restarts on it', async () => {
  const [, port] = await startNode(['-e', SERVER]).waitForOutput(/^port (\d+)\n/m);
  writeFile('services/files.yaml', `service: files\r\nport: ${port}\r\nchecks: [/]\r\n`);
  const ports = ['proxy', 'consul', 'dns', 'xds', 'http'].map((name) => `--${name}-port=auto`);
  const args = ['agent', '--services', 'services', '--data-dir', 'agent', ...ports];
  for (let starts = 0; starts < 2; starts++) {
    const agent = start(...args);
    const [, proxy] = await agent.waitForOutput(/^ready .* proxy (\S+)/m);
    await waitForService('files');
    assert.equal(await httpGet(`http://${proxy}/`, { host: 'files.localhost' }), 'hi');
    assert.match(await start(...args).waitForExit([1]), /is in use by process/);
    await agent.kill();
  }
});

test('render replaces a file that a reader has open, and runs a shell command', async () => {
  const template = writeFile('in.mustache', '{{#service hello}}{{address}}{{/service hello}}');
  const out = writeFile('out.conf', 'old');
  const reader = fs.openSync(out, 'r');
  const render = start('render', '--once', `${template}:${out}`, '--exec', 'echo a&& echo b');
  const isWritten = () =>
    fs.readdirSync(dir).some((name) => name.includes('.unfinished-')) ||
    fs.readFileSync(out, 'utf8') !== 'old';
  await waitFor(isWritten, () => 'nothing was rendered');
  await sleep(200);
  fs.closeSync(reader);
  assert.match(await render.waitForExit(), /^a\s+b/m);
  assert.equal(fs.readFileSync(out, 'utf8'), '127.0.0.1');
});

test('a hook that hangs is terminated', async () => {
  const hook = ['node', '-e', 'setInterval(() => {}, 1000)'];
  const watch = start('watch', 'hello', '--exec-timeout', '1s', '--exec', '--', ...hook);
  await watch.waitForOutput(/timed out/);
  await watch.kill();
});

test('backups and exports are written and read again', async () => {
  await run('backup', 'save', 'backup');
  await run('backup', 'restore', 'backup', '--to', 'restored');
  const importer = start('tree', 'import', '-', '--to', '/copy');
  importer.stdin.end(/^\{.*\}\n/ms.exec(await run('tree', 'export', '/kept'))[0]);
  await importer.waitForExit();
  assert.match(await run('tree', 'get', '/copy'), /before the restart/);
});

test('three members form a cluster over TLS', async () => {
  for (const program of programs) await program.kill();
  await waitUntilClosed(ALL_PORTS);
  await run('cert', 'init');
  for (const port of MEMBER_PORTS) await run('cert', 'member', `m${port}`, '--host', '127.0.0.1');
  const peers = MEMBER_PORTS.map((port) => `m${port}=127.0.0.1:${port + 1}`).join();
  const members = MEMBER_PORTS.map((port) => {
    const flags = `--name m${port} --data-dir m${port} --client-port ${port} --http-port ${port + 2}`;
    return start('serve', '--tls-dir', 'certs', '--initial-members', peers, ...flags.split(' '));
  });
  for (const member of members) await member.waitForOutput(/^ready /m);
});

if (process.platform === 'win32') describe('on Windows', addWindowsTests);

function addWindowsTests() {
  test('register -- COMMAND runs a batch file', async () => {
    writeFile('job.cmd', '@exit 7\r\n');
    await start('register', 'job', '--', '.\\job').waitForExit([7]);
  });

  for (const command of [
    'lock a -- node',
    'tree create --ephemeral /a -- node',
    'agent reload',
    'agent leave',
    'watch hello --exec %ROLLCALL_URLS%',
    'rollout resume hello --verify %ROLLCALL_URLS%',
  ])
    test(`${command} is refused`, async () => {
      assert.match(
        await start(...command.split(' ')).waitForExit([2]),
        /not supported.* on Windows: /,
      );
    });

  test('a check that runs a command is refused', async () => {
    writeFile('commands/a.yaml', '{ service: a, port: 1, checks: [{ command: dir }] }');
    assert.match(await start('agent', 'check', 'commands').waitForExit([1]), /on Windows/);
  });

  test('an endpoint file in an ancestor directory is trusted only in the profile', async () => {
    const find = (home) => {
      const script = `process.env.USERPROFILE = process.argv[2];
        console.log(require(process.argv[1]).findConfiguredEndpoints(console.log));`;
      const module = join(root, 'dist', 'client', 'find-endpoints.js');
      return startNode(['-e', script, module, home], join(dir, 'data'), {
        ROLLCALL_ENDPOINTS: '',
      }).waitForExit();
    };
    writeFile('.rollcall/endpoint', ENDPOINTS);
    assert.match(await find(dir), new RegExp(ENDPOINTS));
    assert.match(await find(join(dir, 'data')), /cannot be verified on Windows.*\nundefined/);
  });

  test('a path that Git Bash has converted is refused', async () => {
    const gitBash = { MSYSTEM: 'MINGW64', EXEPATH: 'C:\\Git\\bin' };
    const call = startNode([CLI, 'call', 'hello', 'C:/Git/health'], dir, gitBash);
    assert.match(await call.waitForExit([2]), /MSYS_NO_PATHCONV/);
  });

  test('npm test refers to WSL', async () => {
    assert.match(await startNode([NPM, 'test'], root).waitForExit([1]), /WSL/);
  });
}
