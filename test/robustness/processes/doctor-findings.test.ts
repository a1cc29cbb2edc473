/**
 * Tests that `rollcall doctor` reports what makes a member or its host unhealthy, names the member
 * and gives a hint. Each real member gets one fault, some from startup.
 */
import { afterAll, expect, test } from 'vitest';
import { olderBuildPatches } from '../../support/clusters/patched-build.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { SmallDisk, tmpfsMissing } from '../../support/fault-injection/small-disk.js';
import { DISK_CALLS, injectFault, straceSkipReason } from '../../support/fault-injection/strace.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Processes } from '../../support/system/processes.js';

interface DoctorReport {
  readonly findings: readonly {
    readonly check: string;
    readonly level: string;
    readonly subject: string;
    readonly message: string;
    readonly hint: string;
  }[];
}

/**
 * `rollcall doctor` checks whose findings the tests ignore. The `load` check may fire only because
 * other tests are using the same machine and disk.
 */
const IGNORED_CHECKS = new Set(['load']);
const TIMEOUT_MS = 90_000;
const MIB = 1024 * 1024;

const processes = new Processes();

afterAll(() => processes.stopAll());

/** Runs `rollcall doctor` and returns each finding as "check subject: message". */
async function runDoctor(cluster: ProcessCluster): Promise<string[]> {
  processes.endpoints = cluster.endpoints;
  const { out, code } = await processes.run('doctor', '-o', 'json');
  const { findings } = JSON.parse(out) as DoctorReport;
  // Exit code 3 means no quorum, which happens briefly if the faulty member was the leader.
  expect(findings.length === 0 ? [0] : [1, 3]).toContain(code);
  for (const { hint } of findings) expect(hint).not.toBe('');
  return findings
    .filter(({ check }) => !IGNORED_CHECKS.has(check))
    .map(({ check, subject, message }) => `${check} ${subject}: ${message}`);
}

/** Waits until every pattern matches one of the findings. */
async function waitForFindings(
  cluster: ProcessCluster,
  ...patterns: readonly RegExp[]
): Promise<void> {
  const findings = patterns.map((pattern) => expect.stringMatching(pattern));
  await expect.poll(() => runDoctor(cluster)).toEqual(expect.arrayContaining(findings));
}

test(
  'doctor reports a low file descriptor limit, a clock that is a minute behind, and an old build',
  async () => {
    const cluster = await ProcessCluster.create();
    const clockSkewScript = 'const now = Date.now; Date.now = () => now() - 60_000;';
    cluster.start('r1', { prefix: ['prlimit', '--nofile=1024'] });
    cluster.start('r2', {
      env: { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(clockSkewScript)}` },
    });
    cluster.start('r3', { changes: olderBuildPatches() });
    for (const name of ['r1', 'r2', 'r3']) await cluster.untilReady(name);
    await waitForFindings(
      cluster,
      /^files r1: .*\b1024\b/,
      /^clocks r2: .*\b(1m|59s|1m1s)\b.*behind/,
      /^versions : .*r1, r2: .*; r3: /,
      /^members r3: its machine could not be diagnosed/,
    );
  },
  TIMEOUT_MS,
);

test(
  'doctor reports a slow disk, a nearly full disk, and an unreachable member',
  async (context) => {
    skipIfMissing(context, straceSkipReason);
    skipIfMissing(context, tmpfsMissing);
    const disk = SmallDisk.mount('tmpfs', 400 * MIB);
    const cluster = await ProcessCluster.start({
      dataDir: (name) => (name === 'r2' ? disk.path : undefined),
    });
    disk.fill(100 * MIB);
    await injectFault(cluster.member('r1').pid!, { calls: DISK_CALLS, inject: 'delay_exit=30000' });
    await cluster.kill('r3');
    await waitForFindings(
      cluster,
      /^disk r1: .*\b\d+ ms\b/,
      /^disk r2: .*\b1\d\d MiB.*\b400 MiB/,
      /^members r3: is not responding/,
    );
  },
  TIMEOUT_MS,
);

test(
  'doctor reports a blocked peer port from each member that cannot reach it',
  async () => {
    const proxies = new Map<string, FaultProxy>();
    const cluster = await ProcessCluster.start({
      peerAddress: async (name, port) => {
        const proxy = await FaultProxy.start({ target: `127.0.0.1:${port}` });
        proxies.set(name, proxy);
        return proxy.address;
      },
    });
    await proxies.get('r2')!.close();
    await waitForFindings(
      cluster,
      /^ports r1: .*\br2\b.*127\.0\.0\.1:\d+.*ECONNREFUSED/,
      /^ports r3: .*\br2\b/,
    );
  },
  TIMEOUT_MS,
);

test(
  'doctor reports a service below its expected size and a cluster that tolerates no failure',
  async () => {
    const cluster = await ProcessCluster.start({ members: 1 });
    processes.endpoints = cluster.endpoints;
    await processes.run('services', 'set', 'web', '--expect', '10');
    await waitForFindings(cluster, /^services web: \D*0\D+10\b/, /^quorum : /);
    const found = await runDoctor(cluster);
    expect(found.filter((line) => /^(services|quorum) /.test(line))).toMatchInlineSnapshot(`
      [
        "services web: down, no instance is UP (0 of 10 UP)",
        "quorum : one more failure stops writes",
      ]
    `);
  },
  TIMEOUT_MS,
);
