/**
 * Tests that a wrapped command and its instance start and stop together, and that the related
 * commands (wait, url, call, status, members) report accurately with the right exit codes.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import { mentioning } from '../../support/assertions/errors.js';
import { MEMBER_NAME, normalizeOutput } from '../../support/assertions/process-output.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { type Process, Processes } from '../../support/system/processes.js';

const processes = new Processes();
const SERVER_SCRIPT = `
  const server = require('node:http').createServer((request, response) => {
    response.statusCode = request.url === '/missing' ? 404 : 200;
    response.end(process.pid + ' ' + request.url);
  });
  process.on('SIGTERM', () => setTimeout(() => process.exit(3), 100));
  setTimeout(() => server.listen(Number(process.env.PORT), '127.0.0.1'), 300);`;

let closeCluster: () => Promise<void>;
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

async function waitForLine(watch: Process, text: string): Promise<string> {
  return watch.until(({ lines }) => lines.find((line) => line.includes(text)));
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

describe('a wrapped command', () => {
  it('`rollcall register -- <command>` takes the instance through STARTING, UP, DRAINING and deregistration, and returns the command’s exit code', async () => {
    const watch = processes.start('watch', 'app');
    await waitForLine(watch, 'list');
    const registrar = processes.start(
      'register',
      'app',
      '--id',
      'x',
      '--',
      'node',
      '-e',
      SERVER_SCRIPT,
    );
    await waitForLine(watch, 'STARTING');
    expect((await processes.run('wait', 'app', '--timeout', '10s')).code).toBe(0);
    await waitForLine(watch, ' UP');
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(3);
    await waitForLine(watch, 'DRAINING');
    await waitForLine(watch, 'closed');
    const events = watch.lines.map((line) => [
      line.split(/ +/)[1],
      ...(line.match(/[A-Z]+/) ?? []),
    ]);
    // The first change adds the check of the default probe.
    expect(events.map((event) => event.join(' '))).toEqual([
      'list',
      'join STARTING',
      'change STARTING',
      'change UP',
      'change DRAINING',
      'leave',
    ]);
  });

  it('a child process started by `rollcall register` exits when `rollcall register` is killed', async () => {
    const script = 'echo pid $$; exec sleep 600';
    const registrar = processes.start('register', 'tmp', '--', 'sh', '-c', script);
    const line = await waitForLine(registrar, 'pid ');
    const pid = Number(line.split(' ')[1]);
    expect(isAlive(pid)).toBe(true);
    registrar.kill('SIGKILL');
    await expect.poll(() => isAlive(pid), { timeout: 4_000 }).toBe(false);
  });

  it('a child process exits when `rollcall register` is killed while it starts that child', async (context) => {
    if (process.platform !== 'linux') context.skip('the watchdog finds such a child through /proc');
    const script = 'echo $$; kill -KILL $PPID; exec sleep 600';
    const run = () => processes.run('register', 'early', '--', 'sh', '-c', script);
    const pids = (await Promise.all(Array.from({ length: 5 }, run))).map(({ out }) => Number(out));
    await expect.poll(() => pids.filter(isAlive), { timeout: 15_000 }).toEqual([]);
  });

  it('`rollcall register` deregisters the instance immediately when its child process exits', async () => {
    const { code, out } = await processes.run('register', 'short', '--', 'echo', 'hi');
    expect([code, out]).toEqual([0, 'hi\n']);
    expect((await processes.run('instances', 'short', '-o', 'json')).out).toBe('[]\n');
  });

  it('after its child process fails, the instance gets no traffic until it is lost, and its ID is free', async () => {
    const register = (script: string) =>
      processes.run('register', 'failing', '--id', 'a', '--', 'sh', '-c', script);
    const listStates = async () =>
      JSON.parse((await processes.run('instances', 'failing', '-o', 'json')).out).map(
        ({ state }: { state: string }) => state,
      );
    for (const run of ['first', 'second'])
      expect(await register(`echo ${run}; exit 9`)).toMatchObject({ code: 9, out: `${run}\n` });
    expect(await listStates()).not.toContain('UP');
    await expect.poll(listStates, { timeout: 30_000 }).toEqual([]);
  });
});

describe('output', () => {
  it('the CLI reports a failed write to stdout as a plain error, without a stack trace', () => {
    const line = `'${process.execPath}' '${MAIN}' completion bash >/dev/full`;
    const { status, stderr } = spawnSync('/bin/sh', ['-c', line], { encoding: 'utf8' });
    expect(status).toBe(1);
    expect(stderr).toContain('ENOSPC');
    expect(stderr).not.toContain('    at ');
  });

  it('the CLI names the endpoints from the local endpoint file when none of them responds', () => {
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    mkdirSync(join(dir, '.rollcall'));
    writeFileSync(join(dir, '.rollcall', 'endpoint'), '127.0.0.1:1,127.0.0.1:2\n');
    const env = { ...process.env, ROLLCALL_ENDPOINTS: '' };
    const options = { cwd: dir, env, encoding: 'utf8' } as const;
    const { status, stderr } = spawnSync(process.execPath, [MAIN, 'services'], options);
    expect(status).toBe(3);
    expect(stderr).toEqual(mentioning('127.0.0.1:1', '127.0.0.1:2'));
  });

  it('`rollcall register` keeps its child process running when its own stderr pipe is closed', async () => {
    const registrar = processes.start('register', 'unheard', '--', 'node', '-e', SERVER_SCRIPT);
    registrar.child.stderr!.destroy();
    const wait = await processes.run('wait', 'unheard', '--timeout', '10s');
    expect(wait.code).toBe(0);
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(3);
  });
});

describe('callers', () => {
  it('`rollcall call` stays under the base path of the instance', async () => {
    processes.start('register', 'based', '--base-path', '/v1', '--', 'node', '-e', SERVER_SCRIPT);
    await processes.run('wait', 'based', '--min', '1', '--timeout', '10s');
    expect((await processes.run('call', 'based', '/../a')).out).toContain(' /v1/a');
    expect((await processes.run('call', 'based', '//other/')).out).toContain(' /v1//other/');
  });

  it('`rollcall url` prints an instance’s URL, `call` prints its response, and `wait` returns once it is up or gone', async () => {
    const registrar = processes.start('register', 'api', '--', 'node', '-e', SERVER_SCRIPT);
    expect((await processes.run('wait', 'api', '--min', '1', '--timeout', '10s')).code).toBe(0);
    expect((await processes.run('url', 'api')).out).toMatch(/^http:\/\/127\.0\.0\.1:\d+\n$/);
    const successfulCall = await processes.run('call', 'api', '/path?q=1');
    expect(successfulCall).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^\d+ \/path\?q=1$/),
    });
    expect((await processes.run('call', 'api', '/missing')).code).toBe(1);
    const waitForGone = processes.start('wait', 'api', '--until', 'gone', '--timeout', '10s');
    await waitForGone.until(({ err }) => (err.includes('1 still registered') ? true : undefined));
    registrar.kill('SIGTERM');
    await registrar.ended;
    expect((await waitForGone.ended).code).toBe(0);
  });

  it('`url` fails with NO_INSTANCE and `wait` times out when a service has no instances', async () => {
    const url = await processes.run('url', 'nobody');
    expect(url.code).toBe(1);
    expect(url.err).toContain('NO_INSTANCE');
    const wait = await processes.run('wait', 'nobody', '--timeout', '2s');
    expect(wait.code).toBe(124);
    expect(wait.err).toMatch(/nobody\D+0\D+1\b/);
  });
});

describe('a call to an instance that does not listen', () => {
  it('`call` to an instance that is not listening names the instance, its URL and a follow-up command', async () => {
    const [port] = await freePorts(1);
    const registerArgs = ['register', 'closed', '--id', 'a', '--port', String(port), '--static'];
    expect((await processes.run(...registerArgs)).code).toBe(0);
    const { code, out, err } = await processes.run('call', 'closed', '/');
    expect([code, out]).toEqual([1, '']);
    expect(err).toEqual(mentioning('closed/a', `http://127.0.0.1:${port}`));
    expect(err).toContain('ECONNREFUSED');
    expect(err).toContain('rollcall why closed/a');
    expect(err).not.toMatch(/^\s+at /m);
  });
});

describe('waiting for and looking up instances', () => {
  it('`wait --id` waits for one instance to appear or leave, and a misspelled service gets a suggestion', async () => {
    const registerArgs = ['register', 'store', '--id', 'one', '--port', '80', '--static'];
    expect((await processes.run(...registerArgs)).code).toBe(0);
    const waitArgs = ['wait', 'store', '--id', 'one', '--timeout', '2s'];
    expect((await processes.run(...waitArgs)).code).toBe(0);
    const timedOutWait = await processes.run(...waitArgs, '--until', 'gone');
    expect(timedOutWait).toMatchObject({
      code: 124,
      err: expect.stringMatching(/\bone\b.*\bUP\b/),
    });
    const waitForMissingArgs = [
      'wait',
      'store',
      '--id',
      'two',
      '--until',
      'gone',
      '--timeout',
      '10s',
    ];
    expect((await processes.run(...waitForMissingArgs)).code).toBe(0);
    for (const command of ['instances', 'services subscribers', 'url', 'call']) {
      expect((await processes.run(...command.split(' '), 'stoer')).err).toMatch(
        /stoer.*\bstore\b/s,
      );
    }
    const set = await processes.run('services', 'set', 'stoer', '--expect', '3');
    expect(set.err).toMatch(/stoer.*\bstore\b/s);
    expect(set.err).toContain('rollcall services set stoer --expect 0');
  });
});

describe('the cluster', () => {
  it('`members` lists all members, with exactly one leader', async () => {
    const { code, out } = await processes.run('members', '-o', 'json');
    const rows = JSON.parse(out) as { role: string; pid: number }[];
    expect(code).toBe(0);
    expect(rows.map(({ pid }) => pid).sort()).toEqual(cluster.members.map(({ pid }) => pid).sort());
    expect(rows.filter(({ role }) => role === 'leader')).toHaveLength(1);
  });

  it('`status --wait` succeeds only when all members are back, and `upgrade` has nothing to do on a new cluster', async () => {
    await cluster.kill('r3');
    // Wait for a leader first: if the killed member r3 was the leader, `status` would report the
    // other members as unhealthy too until the election ends.
    await cluster.untilLeader();
    for (const name of ['r1', 'r2']) await cluster.untilReady(name);
    const { code, err } = await processes.run('status', '--wait', '--timeout', '1s');
    expect(code).toBe(124);
    expect(err).toMatch(/\br3\b/);
    cluster.start('r3');
    const healthyStatus = await processes.run('status', '--wait');
    expect(healthyStatus.code).toBe(0);
    expect(
      normalizeOutput(healthyStatus.out.split('\n')[0], { member: MEMBER_NAME }),
    ).toMatchInlineSnapshot(`"quorum      yes, 3 of 3 members follow <member>"`);
    const { out } = await processes.run('upgrade');
    expect(normalizeOutput(out, { version: MAX_SUPPORTED_VERSION })).toMatchInlineSnapshot(
      `"the cluster version is <version>, the newest that its members support; future versions require \`rollcall upgrade\`"`,
    );
  });

  it('`status` and `services` exit with code 3 and report the lost quorum when two of three members are down', async () => {
    expect((await processes.run('status')).code).toBe(0);
    await cluster.kill('r1');
    await cluster.kill('r2');
    await sleep(2_000);
    const { code, err } = await processes.run('status');
    expect(code).toBe(3);
    expect(err).toContain('quorum');
    const services = await processes.run('services');
    expect(services.code).toBe(3);
    expect(services.err).toContain('NO_QUORUM');
  });

  it('the CLI names an unreachable endpoint and suggests `rollcall dev`', async () => {
    const { code, err } = await processes.run('members', '--endpoints', '127.0.0.1:1');
    expect(code).toBe(3);
    expect(err).toContain('127.0.0.1:1');
    expect(err).toContain('rollcall dev');
  });
});
