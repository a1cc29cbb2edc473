/**
 * Tests that `rollcall register` is transparent to the program that it wraps: the program starts
 * with or without a cluster, receives its own signals, and determines the wrapper's exit status.
 * Uses real programs that print the signals they receive.
 */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect as dial } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { type Process, Processes } from '../../support/system/processes.js';

/**
 * Interval between the requests of a client that polls the REST API. It is much longer than a watch
 * takes to deliver a change, so a test can tell whether a drain waited for the polling client.
 */
const POLL_INTERVAL_MS = 2_000;
/** How long a member stalls, as on an overloaded machine. */
const PAUSE_MS = 1_250;
const POLL_OPTIONS = { timeout: 15_000, interval: 25 };
/**
 * Signals that a server may handle itself: to reload, reopen its log, add a worker or dump its
 * threads.
 */
const FORWARDED_SIGNALS = [
  'SIGHUP',
  'SIGUSR1',
  'SIGUSR2',
  'SIGQUIT',
  'SIGWINCH',
  'SIGALRM',
  'SIGTTIN',
] as const;
const SERVER_SCRIPT = `
  for (const name of ${JSON.stringify(FORWARDED_SIGNALS)}) process.on(name, () => console.log('got', name));
  require('node:http').createServer((request, response) => response.end('hi'))
    .listen(process.env.PORT, '127.0.0.1', () => console.log('listening', process.pid));`;

/** Spring Boot and GitHub Actions use such names, which dash and BusyBox's shell drop. */
const ODD_ENVIRONMENT = { 'spring.profile': 'prod', 'INPUT_DRY-RUN': 'yes' };
const PRINT_ODD_ENVIRONMENT = ['printenv', ...Object.keys(ODD_ENVIRONMENT)];

const processes = new Processes();
let closeCluster: () => Promise<void>;
let cluster: ProcessCluster;
let client: Client;
let httpAddress: string;

beforeAll(async () => {
  cluster = await ProcessCluster.start({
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

const waitForLine = (process: Process, text: string): Promise<string> =>
  process.until(({ lines }) => lines.find((line) => line.includes(text)));

const getInstanceState = async (service: string): Promise<string | undefined> =>
  (await client.instances(service)).instances[0]?.state;

/** Collects the instance's state changes, followed by its leave reason. */
async function collectEvents(service: string): Promise<readonly string[]> {
  const events: string[] = [];
  for await (const event of client.watchInstances(service)) {
    if (event.type === 'change') events.push(event.instance.state);
    if (event.type !== 'leave') continue;
    events.push(event.reason);
    break;
  }
  return events;
}

/** Returns the process state letter from /proc. T means stopped. */
const getProcessState = (pid: number): string | undefined =>
  /^State:\s+(\S)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];

const acceptsConnections = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = dial({ port, host: '127.0.0.1' });
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('connect', () => socket.destroy());
  });

describe('signals', () => {
  it('`register` forwards application signals to the wrapped program, which stays UP, without opening a debugger', async () => {
    const registrar = wrap('own', 'node', '-e', SERVER_SCRIPT);
    await expect.poll(() => getInstanceState('own'), POLL_OPTIONS).toBe('UP');
    const { instances, revision } = await client.instances('own');
    for (const name of FORWARDED_SIGNALS) {
      registrar.kill(name);
      await waitForLine(registrar, `got ${name}`);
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
      const events = collectEvents(service);
      await expect.poll(() => getInstanceState(service), POLL_OPTIONS).toBe('UP');
      registrar.kill(name);
      await registrar.ended;
      expect((await events).slice(-2)).toEqual(['DRAINING', 'closed']);
    },
    30_000,
  );

  it('on SIGTERM, `rollcall register` keeps the instance DRAINING long enough for clients that poll the REST API to notice', async () => {
    const script = "require('node:http').createServer().listen(process.env.PORT, '127.0.0.1')";
    const registrar = wrap('polled', 'node', '-e', script);
    await expect.poll(() => getInstanceState('polled'), POLL_OPTIONS).toBe('UP');
    const poll = () => fetch(`http://${httpAddress}/api/v1/services/polled`);
    await poll();
    await sleep(POLL_INTERVAL_MS);
    await poll();
    registrar.kill('SIGTERM');
    await expect.poll(() => getInstanceState('polled'), POLL_OPTIONS).toBe('DRAINING');
    const drainsAtMs = performance.now();
    await registrar.ended;
    expect(performance.now() - drainsAtMs).toBeGreaterThan(POLL_INTERVAL_MS / 2);
  });

  it('on SIGTERM, `register` waits for callers even if the cluster takes over a second to confirm the drain', async () => {
    const registrar = wrap('slow', 'node', '-e', SERVER_SCRIPT);
    await expect.poll(() => getInstanceState('slow'), POLL_OPTIONS).toBe('UP');
    const [{ port }] = (await client.instances('slow')).instances;
    await processes.start('services', 'set', 'slow', '--min-drain-wait', '10m').ended;
    cluster.signal('r1', 'SIGSTOP');
    onTestFinished(() => cluster.signal('r1', 'SIGCONT'));
    registrar.kill('SIGTERM');
    await registrar.until(({ err }) => /draining/.exec(err)?.[0]);
    await sleep(PAUSE_MS);
    cluster.signal('r1', 'SIGCONT');
    await expect.poll(() => getInstanceState('slow'), POLL_OPTIONS).not.toBe('UP');
    expect(await acceptsConnections(port), registrar.err).toBe(true);
    registrar.kill('SIGTERM');
    await registrar.ended;
  });

  it('SIGTSTP stops `register`, the wrapped program and its children, until SIGCONT or its end', async () => {
    const registrar = wrap('stops', 'sh', '-c', 'sleep 600 & echo pid $$ $!; wait');
    const pids = (await waitForLine(registrar, 'pid ')).split(' ').slice(1).map(Number);
    const states = () => [registrar.pid, ...pids].map(getProcessState);
    registrar.kill('SIGTSTP');
    await expect.poll(states, POLL_OPTIONS).toEqual(['T', 'T', 'T']);
    registrar.kill('SIGCONT');
    await expect.poll(() => states().includes('T'), POLL_OPTIONS).toBe(false);
    registrar.kill('SIGTSTP');
    await expect.poll(states, POLL_OPTIONS).toEqual(['T', 'T', 'T']);
    registrar.kill('SIGKILL');
    const isRunning = (pid: number) => existsSync(`/proc/${pid}`) && getProcessState(pid) !== 'Z';
    await expect.poll(() => pids.some(isRunning), POLL_OPTIONS).toBe(false);
    await registrar.ended;
  });
});

/**
 * Shell scripts that start a command with SIGHUP ignored, as nohup does. The command and its
 * arguments are passed as `"$0" "$@"`.
 */
const NOHUP_LAUNCHERS = [
  ['nohup', 'nohup "$0" "$@"'],
  ['a script that ignores SIGHUP', 'trap "" HUP; "$0" "$@"; exit $?'],
  ['nohup at a terminal', 'unset _; exec env -u _ nohup "$0" "$@" 0>/dev/null'],
] as const;

it.each(NOHUP_LAUNCHERS)(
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
    let output = '';
    for (const stream of [shell.stdout, shell.stderr])
      stream.on('data', (text: Buffer) => (output += text));
    await expect.poll(() => output, POLL_OPTIONS).toMatch(/below \d+/);
    const registrar = Number(/below (\d+)/.exec(output)![1]);
    const hasEnded = () => shell.exitCode !== null || shell.signalCode !== null;
    onTestFinished(() => void (hasEnded() || process.kill(registrar, 'SIGKILL')));
    process.kill(registrar, 'SIGHUP');
    process.kill(registrar, 'SIGWINCH');
    await expect.poll(() => output, POLL_OPTIONS).toContain('still here');
    expect(output).not.toMatch(/SIGHUP|draining/i);
    process.kill(registrar, 'SIGTERM');
    await once(shell, 'exit');
    expect(output).toMatch(/SIGTERM.*draining/i);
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

/** Runs a bash script, in which `rollcall` is the CLI. Resolves with its output. */
async function runScript(script: string): Promise<string> {
  const prelude = `rollcall() { "${process.execPath}" "${MAIN}" "$@"; }`;
  const env = {
    ...process.env,
    ...ODD_ENVIRONMENT,
    ROLLCALL_ENDPOINTS: processes.endpoints.join(),
  };
  return (await promisify(execFile)('bash', ['-c', `${prelude}\n${script}`], { env })).stdout;
}

describe('in a shell script', () => {
  it.each([
    'lock environment',
    'register environment --port 80',
    'tree create /environment --ephemeral',
  ])('`%s` passes on variables whose names a shell does not accept', async (command) => {
    const output = await runScript(`rollcall ${command} -- ${PRINT_ODD_ENVIRONMENT.join(' ')}`);
    expect(output).toContain('prod\nyes\n');
  });

  it.each([
    ['no-such-program', 127],
    ['/etc/passwd', 126],
    ['/etc/passwd/program', 126],
  ])('`lock` reports that %s cannot run, and exits with %i', async (program, code) => {
    const output = await runScript(`rollcall lock missing -- ${program} 2>&1; echo "exit $?"`);
    expect(output).toMatch(new RegExp(`cannot run ${program}: .*\\nexit ${code}`));
  });

  it('a running command does not make a shared pipe non-blocking for other writers', async () => {
    // The reader waits for the watch's first line, starts the writer, and lets the pipe fill up.
    const output = await runScript(`dir=$(mktemp -d); trap 'rm -r "$dir"' EXIT; mkfifo "$dir/ready"
      { "${process.execPath}" "${MAIN}" tree watch /none -o json &
        read -r _ <"$dir/ready"; head -c 1000000 /dev/zero; kill $!
      } 2>&1 | { read -r _; echo >"$dir/ready"; sleep 0.5; tr -dc '\\0' | wc -c; }`);
    expect(Number(output)).toBe(1_000_000);
  });

  it('the event loop runs while the reader of a large output pauses', async () => {
    // Otherwise a member closes the connection of `backup save -` for its missed keepalives.
    await client.create('/paused', 'x'.repeat(500_000));
    const output = await runScript(`dir=$(mktemp -d); trap 'rm -r "$dir"' EXIT
      echo "setInterval(() => require('fs').writeFileSync('$dir/tick', ''), 10).unref()" >"$dir/a.cjs"
      NODE_OPTIONS="-r $dir/a.cjs" rollcall tree get /paused | {
        dd bs=1 count=1 of=/dev/null 2>/dev/null; rm -f "$dir/tick"
        for _ in $(seq 200); do [ -e "$dir/tick" ] || sleep 0.1; done
        ls "$dir"; wc -c; }`);
    expect(output).toMatch(/tick\s+499999/);
  });

  it('diagnostics resume after a write to standard error has failed', async () => {
    // The file is at its size limit until the wrapped program empties it.
    const program = `"${process.execPath}" "${MAIN}" wait full-log >/dev/null 2>&1
      sleep 0.5; : >"$0"; kill $PPID; exec sleep 30`;
    const output = await runScript(`file=$(mktemp); trap 'rm "$file"' EXIT
      head -c 1024 /dev/zero >"$file"; ulimit -f 1
      rollcall register full-log --address 127.0.0.1 --port ${httpAddress.split(':')[1]} \\
        -- sh -c '${program}' "$file" 2>>"$file"
      cat "$file"`);
    expect(output).toMatch(/SIGTERM.*draining/i);
  });

  it('a command fails if only part of its last write fits into the file', async () => {
    await client.create('/large', 'x'.repeat(20_000));
    const output = await runScript(`file=$(mktemp); trap 'rm "$file"' EXIT
      (trap '' XFSZ; ulimit -f 8; rollcall tree get /large 2>&1 >"$file"); echo "exit $?"`);
    expect(output).toMatch(/cannot write the output: EFBIG.*exit 1/s);
  });
});

describe('as PID 1 of a container', () => {
  const unshareFlags = ['--pid', '--fork', '--mount-proc'];
  const canIsolate = spawnSync('unshare', [...unshareFlags, 'true']).status === 0;
  /**
   * Creates two orphaned processes, prints how many zombies remain, and then waits for SIGHUP,
   * which it handles itself.
   */
  const script = `(sleep 0.1 &); (sleep 0.2 &); sleep 1
    trap 'exit 5' HUP
    echo zombies $(grep -l '^State:.Z' /proc/[0-9]*/status | wc -l)
    while :; do sleep 0.1; done`;

  it('as PID 1, `register` reaps orphaned processes', async (context) => {
    skipIfMissing(
      context,
      canIsolate ? undefined : 'unshare is not permitted to create a PID namespace here',
    );
    const args = [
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
    const unshareProcess = spawn('unshare', [
      ...unshareFlags,
      '--kill-child',
      process.execPath,
      ...args,
    ]);
    onTestFinished(() => void unshareProcess.kill('SIGKILL'));
    const output = { out: '', err: '' };
    unshareProcess.stdout.on('data', (text) => (output.out += text));
    unshareProcess.stderr.on('data', (text) => (output.err += text));
    await expect.poll(() => output.out, POLL_OPTIONS).toMatch(/zombies \d+\n/);
    expect(output.out, output.err).toBe('zombies 0\n');
    const children = readFileSync(
      `/proc/${unshareProcess.pid}/task/${unshareProcess.pid}/children`,
      'utf8',
    );
    process.kill(Number(children), 'SIGHUP');
    const [code] = await once(unshareProcess, 'exit');
    expect(code).toBe(5);
  });

  it('as PID 1, `lock` passes on variables whose names a shell does not accept', async (context) => {
    skipIfMissing(
      context,
      canIsolate ? undefined : 'unshare is not permitted to create a PID namespace here',
    );
    const lock = [process.execPath, MAIN, 'lock', 'first', '--', ...PRINT_ODD_ENVIRONMENT];
    expect(await runScript(['unshare', ...unshareFlags, ...lock].join(' '))).toBe('prod\nyes\n');
  });
});

describe('without a cluster', () => {
  it('without a cluster, the wrapped program starts immediately and registers once a cluster is up', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-wrap-'));
    const [base, port] = (await freePorts(2)) as [number, number];
    const endpoint = `127.0.0.1:${base}`;
    const args = [
      '--endpoints',
      endpoint,
      '--port',
      String(port),
      '--',
      'node',
      '-e',
      SERVER_SCRIPT,
    ];
    const registrar = processes.start('register', 'early', ...args);
    await waitForLine(registrar, 'listening');
    expect(await acceptsConnections(port)).toBe(true);
    const otherPorts = (await freePorts(2)).map(String) as [string, string];
    const [peer, http] = otherPorts;
    const member = processes.start(
      'serve',
      '--name',
      'r1',
      '--data-dir',
      dir,
      '--initial-members',
      `r1=127.0.0.1:${peer}`,
      '--client-port',
      String(base),
      '--http-port',
      http,
    );
    await waitForLine(member, 'ready');
    const dedicatedClient = connect([endpoint]);
    const state = async () => (await dedicatedClient.instances('early')).instances[0]?.state;
    await expect.poll(state, POLL_OPTIONS).toBe('UP');
    await dedicatedClient.close();
    registrar.kill('SIGTERM');
    expect((await registrar.ended).code).toBe(143);
    member.kill('SIGTERM');
    await member.ended;
    rmSync(dir, { recursive: true });
  });

  it('without a cluster, `register` exits as soon as the wrapped program does', async () => {
    const [port] = await freePorts(1);
    const args = ['--endpoints', `127.0.0.1:${port}`, '--', 'sh', '-c', 'exit 4'];
    const registrar = processes.start('register', 'alone', ...args);
    expect((await registrar.ended).code).toBe(4);
  });
});

describe('address of the wrapped program', () => {
  const serverScriptOn = (host: string): string =>
    `require('node:http').createServer().listen(process.env.PORT, '${host}')`;

  it('`register` advertises the loopback address that the program listens on, including IPv6', async (context) => {
    const addresses = Object.values(networkInterfaces()).flat();
    const hasIpv6 = addresses.some((networkAddress) => networkAddress?.address === '::1');
    skipIfMissing(context, hasIpv6 ? undefined : 'needs IPv6');
    wrap('six', 'node', '-e', serverScriptOn('::1'));
    await expect.poll(() => getInstanceState('six'), POLL_OPTIONS).toBe('UP');
    expect((await client.instances('six')).instances[0]?.url).toMatch(/^http:\/\/\[::1\]:\d+/);
  });

  it('`register` suggests --address and lists the addresses it tried when the program is not reachable', async (context) => {
    skipIfMissing(context, describeMissingLoopbackRange());
    // Another test could get the same ephemeral port on 127.0.0.1.
    const [port] = await freePorts(1);
    const command = ['--port', `${port}`, '--', 'node', '-e', serverScriptOn('127.0.0.2')];
    const registerProcess = processes.start('register', 'elsewhere', ...command);
    const line = await registerProcess.until(
      ({ err }) => /^.*STARTING.*--address.*$/m.exec(err)?.[0],
    );
    expect(line).toMatch(/127\.0\.0\.1\b[^,)]*refused/i);
    expect(line).toContain('--address');
  });

  it('`register` uses the address given with --address', async (context) => {
    skipIfMissing(context, describeMissingLoopbackRange());
    const command = ['--address', '127.0.0.2', '--', 'node', '-e', serverScriptOn('127.0.0.2')];
    processes.start('register', 'advertised', ...command);
    await expect.poll(() => getInstanceState('advertised'), POLL_OPTIONS).toBe('UP');
  });
});

describe('a program that listens only on UDP', () => {
  /** Binds its port on SIGUSR2, and prints every datagram. */
  const SCRIPT = `
    const socket = require('node:dgram').createSocket('udp4', () => console.log('datagram'));
    process.on('SIGUSR2', () => socket.bind(process.env.PORT));
    setInterval(() => {}, 60_000);
    console.log('started');`;

  it('is STARTING until it binds its port, gets no datagram, and keeps its ID from a second start', async () => {
    const [port] = await freePorts(1);
    const args = ['register', 'metrics', '--protocol', 'udp', '--port', `${port}`, '--'];
    const first = processes.start(...args, process.execPath, '-e', SCRIPT);
    await waitForLine(first, 'started');
    await expect.poll(() => getInstanceState('metrics'), POLL_OPTIONS).toBe('STARTING');
    first.kill('SIGUSR2');
    await expect.poll(() => getInstanceState('metrics'), POLL_OPTIONS).toBe('UP');
    const second = processes.start(...args, 'sleep', '600');
    expect(await second.until(({ err }) => /ID is free|, rev /.exec(err)?.[0])).toBe('ID is free');
    expect(first.lines).toEqual(['started']);
  });
});

describe('a second start on a port that is open', () => {
  /** Starts a server under a generated ID, and returns a function that starts a copy. */
  async function startFirst(service: string) {
    const [port] = await freePorts(1);
    const args = ['register', service, '--port', `${port}`];
    const start = (copy: string, flags: readonly string[], ...command: string[]) =>
      processes.start(...args, '--tag', `copy=${copy}`, ...flags, '--', ...command);
    const first = start('1', [], process.execPath, '-e', SERVER_SCRIPT);
    const list = async () =>
      (await client.instances(service)).instances.map(({ tags, state }) => `${tags.copy} ${state}`);
    await expect.poll(list, POLL_OPTIONS).toEqual(['1 UP']);
    const startSecond = (...flags: string[]) =>
      start('2', flags, 'sh', '-c', 'echo started; exec sleep 600');
    return { first, startSecond, list };
  }

  it('`register` runs the command, but registers it only once the ID is free', async () => {
    const { first, startSecond, list } = await startFirst('twice');
    const second = startSecond();
    await waitForLine(second, 'started');
    await second.until(({ err }) => /ID is free|, rev /.test(err) || undefined);
    expect(await list()).toEqual(['1 UP']);
    first.kill('SIGTERM');
    await expect.poll(list, POLL_OPTIONS).toEqual([expect.stringMatching(/^2 /)]);
  });

  it('`register --takeover` replaces the running server at once', async () => {
    const { startSecond, list } = await startFirst('handover');
    startSecond('--takeover');
    await expect.poll(list, POLL_OPTIONS).toEqual(['2 UP']);
  });
});
