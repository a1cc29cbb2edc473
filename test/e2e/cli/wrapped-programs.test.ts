/**
 * Tests that `rollcall register` is transparent to the program that it wraps: the program starts
 * with or without a cluster, receives its own signals, and determines the wrapper's exit status.
 * Uses real programs that print the signals they receive.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect as dial } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../src/client/index.js';
import { MAIN, TestCluster } from '../../support/cluster.js';
import { describeMissingLoopbackRange } from '../../support/loopback.js';
import { skipIfMissing } from '../../support/needs.js';
import { freePorts } from '../../support/ports.js';
import { type Process, Processes } from '../../support/processes.js';

/**
 * Interval between the requests of a polling client. It is much longer than the time that watchers
 * need to see a change.
 */
const POLLED_MS = 2_000;
const PATIENCE = { timeout: 15_000, interval: 25 };
/**
 * Signals that a server may handle itself: to reload, reopen its log, add a worker or dump its
 * threads.
 */
const OWN = ['SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGQUIT', 'SIGWINCH', 'SIGALRM', 'SIGTTIN'] as const;
const SERVER = `
  for (const name of ${JSON.stringify(OWN)}) process.on(name, () => console.log('got', name));
  require('node:http').createServer((request, response) => response.end('hi'))
    .listen(process.env.PORT, '127.0.0.1', () => console.log('listening', process.pid));`;

const processes = new Processes();
let closeCluster: () => Promise<void>;
let client: Client;
let httpAddress: string;

beforeAll(async () => {
  const cluster = await TestCluster.start({
    members: 1,
    onEnd: (close) => (closeCluster = close),
  });
  processes.endpoints = cluster.endpoints;
  httpAddress = cluster.members[0]!.httpAddress;
  client = connect(cluster.endpoints);
});

afterAll(async () => {
  await processes.stopAll();
  await client.close();
  await closeCluster();
});

const wrap = (service: string, ...command: string[]): Process =>
  processes.start('register', service, '--id', 'a', '--', ...command);

const said = (process: Process, text: string): Promise<string> =>
  process.until(({ lines }) => lines.find((line) => line.includes(text)));

const stateOf = async (service: string): Promise<string | undefined> =>
  (await client.instances(service)).instances[0]?.state;

/** Collects the instance's state changes, followed by its leave reason. */
async function tellingOf(service: string): Promise<readonly string[]> {
  const told: string[] = [];
  for await (const event of client.watchInstances(service)) {
    if (event.type === 'change') told.push(event.instance.state);
    if (event.type !== 'leave') continue;
    told.push(event.reason);
    break;
  }
  return told;
}

/** Returns the process state letter from /proc. T means stopped. */
const stateOfProcess = (pid: number): string | undefined =>
  /^State:\s+(\S)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];

const accepts = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = dial({ port, host: '127.0.0.1' });
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('connect', () => socket.destroy());
  });

describe('signals', () => {
  it('`register` forwards application signals to the wrapped program, which stays UP, without opening a debugger', async () => {
    const registrar = wrap('own', 'node', '-e', SERVER);
    await expect.poll(() => stateOf('own'), PATIENCE).toBe('UP');
    const { instances, revision } = await client.instances('own');
    for (const name of OWN) {
      registrar.kill(name);
      await said(registrar, `got ${name}`);
    }
    expect((await client.instances('own')).instances).toEqual(instances);
    expect(revision).toBeGreaterThan(0);
    expect(registrar.err).not.toContain('ebugger');
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(143);
  });

  it.each(['SIGINT', 'SIGQUIT', 'SIGHUP', 'SIGUSR2'] as const)(
    '`register` drains the instance when %s terminates the wrapped program',
    async (name) => {
      const service = name.toLowerCase();
      const script = "require('node:http').createServer().listen(process.env.PORT, '127.0.0.1')";
      const registrar = wrap(service, 'node', '-e', script);
      const told = tellingOf(service);
      await expect.poll(() => stateOf(service), PATIENCE).toBe('UP');
      registrar.kill(name);
      await registrar.ended;
      expect((await told).slice(-2)).toEqual(['DRAINING', 'closed']);
    },
    30_000,
  );

  it('on SIGTERM, `register` drains long enough for polling callers to notice', async () => {
    const script = "require('node:http').createServer().listen(process.env.PORT, '127.0.0.1')";
    const registrar = wrap('polled', 'node', '-e', script);
    await expect.poll(() => stateOf('polled'), PATIENCE).toBe('UP');
    const poll = () => fetch(`http://${httpAddress}/api/v1/services/polled`);
    await poll();
    await sleep(POLLED_MS);
    await poll();
    registrar.kill('SIGTERM');
    await expect.poll(() => stateOf('polled'), PATIENCE).toBe('DRAINING');
    const drainsAtMs = performance.now();
    await registrar.ended;
    expect(performance.now() - drainsAtMs).toBeGreaterThan(POLLED_MS / 2);
  });

  it('SIGTSTP stops both `register` and the wrapped program, and SIGCONT resumes both', async () => {
    const registrar = wrap('stops', 'sh', '-c', 'echo pid $$; while :; do sleep 0.1; done');
    const pid = Number((await said(registrar, 'pid ')).split(' ')[1]);
    const states = () => [stateOfProcess(registrar.pid), stateOfProcess(pid)];
    registrar.kill('SIGTSTP');
    await expect.poll(states, PATIENCE).toEqual(['T', 'T']);
    registrar.kill('SIGCONT');
    await expect.poll(() => states().includes('T'), PATIENCE).toBe(false);
    registrar.kill('SIGKILL');
    await registrar.ended;
  });
});

/** Launch scripts that ignore SIGHUP. `$0` and the following arguments are the command line. */
const OUTLIVING = [
  ['nohup', 'nohup "$0" "$@"'],
  ['a script that ignores SIGHUP', 'trap "" HUP; "$0" "$@"; exit $?'],
  ['nohup at a terminal', 'unset _; exec env -u _ nohup "$0" "$@" 0>/dev/null'],
] as const;

it.each(OUTLIVING)(
  'when started by %s, `register` and the wrapped program survive SIGHUP',
  async (_, script) => {
    const server = `process.on('SIGWINCH', () => console.log('still here'));
    require('node:http').createServer().listen(process.env.PORT, '127.0.0.1', () =>
      console.log('below', process.ppid))`;
    const line = [MAIN, 'register', 'outlives', '--', 'node', '-e', server];
    const shell = spawn('/bin/bash', ['-c', script, process.execPath, ...line], {
      env: { ...process.env, ROLLCALL_ENDPOINTS: processes.endpoints.join() },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let said = '';
    for (const stream of [shell.stdout, shell.stderr])
      stream.on('data', (text: Buffer) => (said += text));
    await expect.poll(() => said, PATIENCE).toMatch(/below \d+/);
    const registrar = Number(/below (\d+)/.exec(said)![1]);
    const hasEnded = () => shell.exitCode !== null || shell.signalCode !== null;
    onTestFinished(() => void (hasEnded() || process.kill(registrar, 'SIGKILL')));
    process.kill(registrar, 'SIGHUP');
    process.kill(registrar, 'SIGWINCH');
    await expect.poll(() => said, PATIENCE).toContain('still here');
    expect(said).not.toMatch(/SIGHUP|draining/i);
    process.kill(registrar, 'SIGTERM');
    await once(shell, 'exit');
    expect(said).toMatch(/SIGTERM.*draining/i);
  },
  30_000,
);

describe('exit status of the wrapped program', () => {
  it('`register` exits with the wrapped program’s exit code or signal', async () => {
    for (const [script, code, signal] of [
      ['exit 9', 9, null],
      ['kill -TERM $$', null, 'SIGTERM'],
      ['kill -KILL $$', null, 'SIGKILL'],
    ] as const) {
      const registrar = wrap('ends', 'sh', '-c', script);
      await registrar.ended;
      expect([registrar.child.exitCode, registrar.child.signalCode]).toEqual([code, signal]);
    }
  });
});

describe('as PID 1 of a container', () => {
  const isolated = ['--pid', '--fork', '--mount-proc'];
  const canIsolate = spawnSync('unshare', [...isolated, 'true']).status === 0;
  /**
   * Creates two orphaned processes, prints how many zombies remain, and then waits for SIGHUP,
   * which it handles itself.
   */
  const script = `(sleep 0.1 &); (sleep 0.2 &); sleep 1
    trap 'exit 5' HUP
    echo zombies $(grep -l '^State:.Z' /proc/[0-9]*/status | wc -l)
    while :; do sleep 0.1; done`;

  it('as PID 1, `register` reaps orphaned processes or recommends `docker run --init`', async (context) => {
    skipIfMissing(
      context,
      canIsolate ? undefined : 'unshare is not permitted to create a PID namespace here',
    );
    const words = [
      MAIN,
      'register',
      'first',
      '--endpoints',
      '127.0.0.1:1',
      '--',
      'sh',
      '-c',
      script,
    ];
    const outer = spawn('unshare', [...isolated, '--kill-child', process.execPath, ...words]);
    onTestFinished(() => void outer.kill('SIGKILL'));
    const said = { out: '', err: '' };
    outer.stdout.on('data', (text) => (said.out += text));
    outer.stderr.on('data', (text) => (said.err += text));
    await expect.poll(() => said.out, PATIENCE).toMatch(/zombies \d+\n/);
    const canReplaceItself = 'execve' in process;
    expect(said.out).toBe(canReplaceItself ? 'zombies 0\n' : 'zombies 2\n');
    expect(said.err.includes('docker run --init')).toBe(!canReplaceItself);
    const children = readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, 'utf8');
    process.kill(Number(children), 'SIGHUP');
    const [code] = await once(outer, 'exit');
    expect(code).toBe(5);
  });
});

describe('without a cluster', () => {
  it('without a cluster, the wrapped program starts immediately and registers once a cluster is up', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'rollcall-wrap-'));
    const [base, port] = (await freePorts(2)) as [number, number];
    const endpoint = `127.0.0.1:${base}`;
    const words = ['--endpoints', endpoint, '--port', String(port), '--', 'node', '-e', SERVER];
    const registrar = processes.start('register', 'early', ...words);
    await said(registrar, 'listening');
    expect(await accepts(port)).toBe(true);
    const others = (await freePorts(2)).map(String) as [string, string];
    const [peer, http] = others;
    const member = processes.start(
      'serve',
      '--name',
      'r1',
      '--data-dir',
      folder,
      '--initial-members',
      `r1=127.0.0.1:${peer}`,
      '--client-port',
      String(base),
      '--http-port',
      http,
    );
    await said(member, 'ready');
    const own = connect([endpoint]);
    const state = async () => (await own.instances('early')).instances[0]?.state;
    await expect.poll(state, PATIENCE).toBe('UP');
    await own.close();
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(143);
    member.kill('SIGTERM');
    await member.ended;
    rmSync(folder, { recursive: true });
  });

  it('without a cluster, `register` exits as soon as the wrapped program does', async () => {
    const [port] = await freePorts(1);
    const words = ['--endpoints', `127.0.0.1:${port}`, '--', 'sh', '-c', 'exit 4'];
    const registrar = processes.start('register', 'alone', ...words);
    expect((await registrar.ended).code).toBe(4);
  });
});

describe('address of the wrapped program', () => {
  const on = (host: string): string =>
    `require('node:http').createServer().listen(process.env.PORT, '${host}')`;

  it('`register` advertises the loopback address that the program listens on, including IPv6', async (context) => {
    const all = Object.values(networkInterfaces()).flat();
    const hasIpv6 = all.some((each) => each?.address === '::1');
    skipIfMissing(context, hasIpv6 ? undefined : 'needs IPv6');
    wrap('six', 'node', '-e', on('::1'));
    await expect.poll(() => stateOf('six'), PATIENCE).toBe('UP');
    expect((await client.instances('six')).instances[0]?.url).toMatch(/^http:\/\/\[::1\]:\d+/);
  });

  it('`register` suggests --address and lists the addresses it tried when the program is not reachable', async (context) => {
    skipIfMissing(context, describeMissingLoopbackRange());
    const waiting = wrap('elsewhere', 'node', '-e', on('127.0.0.2'));
    const line = await waiting.until(({ err }) => /^.*STARTING.*--address.*$/m.exec(err)?.[0]);
    expect(line).toMatch(/127\.0\.0\.1\b[^,)]*refused/i);
    expect(line).toContain('--address');
  });

  it('`register` uses the address given with --address', async (context) => {
    skipIfMissing(context, describeMissingLoopbackRange());
    const command = ['--address', '127.0.0.2', '--', 'node', '-e', on('127.0.0.2')];
    processes.start('register', 'said', ...command);
    await expect.poll(() => stateOf('said'), PATIENCE).toBe('UP');
  });
});
