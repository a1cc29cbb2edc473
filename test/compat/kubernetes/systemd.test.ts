/**
 * Tests that the unit in cluster/systemd bootstraps a cluster, recovers a member whose disk is
 * lost, and does not restart a member that was replaced. Runs the unit's command line and
 * environment as local processes, and checks the rest with systemd-analyze.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { MEMBER_ENVIRONMENT } from '../../../src/cli/member/process-tuning.js';
import type { TlsOptions } from '../../../src/client/index.js';
import { exitMessage, normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { MAIN } from '../../support/clusters/processes.js';
import {
  getUnitSetting,
  SimulatedMachines,
  UNIT_FILE,
} from '../../support/clusters/systemd-unit.js';
import { until } from '../../support/fault-injection/drill.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Process } from '../../support/system/processes.js';

/**
 * Maximum security exposure score (out of 100) that `systemd-analyze security` may give the unit.
 * From 20 upward, it starts to rate a unit as exposed.
 */
const EXPOSURE_MAX = 20;
const TIMEOUT_MS = 60_000;

function createTempDir(): string {
  const path = mkdtempSync(join(tmpdir(), 'rollcall-unit-'));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

let tls: TlsOptions;

async function startMachines(): Promise<SimulatedMachines> {
  const machines = await SimulatedMachines.create();
  onTestFinished(() => machines.close());
  const certs = createTempDir();
  const cert = (...args: string[]) => new Process(['cert', ...args, '--dir', certs], process.env);
  expect((await cert('init').ended).code).toBe(0);
  const results = await Promise.all(['r1', 'r2', 'r3'].map((name) => cert('member', name).ended));
  expect(results.map(({ code }) => code)).toEqual([0, 0, 0]);
  for (const name of ['ca.crt', 'r1.crt', 'r1.key', 'r2.crt', 'r2.key', 'r3.crt', 'r3.key'])
    machines.install(join(certs, name), name);
  // The members get new addresses in each run, so verify their certificates against a fixed server
  // name.
  tls = { ca: join(certs, 'ca.crt'), serverName: 'localhost' };
  return machines;
}

const untilReady = (member: Process): Promise<string> =>
  member.until(({ lines }) => lines.find((line) => line.startsWith('ready')), TIMEOUT_MS);

/**
 * Waits until the cluster version reaches the highest version that the members' builds support. The
 * test needs this because the cluster does not record removed members at its initial version.
 */
async function untilVersionRaised(endpoint: string): Promise<void> {
  const client = connect(endpoint, { tls });
  onTestFinished(() => client.close());
  const isVersionRaised = async () => {
    const { clusterVersion, maxSupportedVersion } = await client.status();
    return clusterVersion === maxSupportedVersion;
  };
  await until(isVersionRaised, 'the cluster version is raised', TIMEOUT_MS);
}

test("the systemd unit bootstraps a cluster, replaces a member whose disk is lost, and is not restarted when run on that member's old data", async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const machines = await startMachines();
  const members = [1, 2, 3].map((number) => machines.start(number));
  await Promise.all(members.map(untilReady));
  await untilVersionRaised(machines.getEndpoint(1));

  members[1]!.kill('SIGTERM');
  expect((await members[1]!.ended).code).toBe(0);
  const oldDataCopy = join(createTempDir(), 'old');
  cpSync(machines.dataDir(2), oldDataCopy, { recursive: true });
  rmSync(machines.dataDir(2), { recursive: true });
  const replacement = machines.start(2);
  await untilReady(replacement);

  replacement.kill('SIGTERM');
  await replacement.ended;
  rmSync(machines.dataDir(2), { recursive: true });
  cpSync(oldDataCopy, machines.dataDir(2), { recursive: true });
  const replacedMember = machines.start(2);
  onTestFailed(() => void process.stderr.write(replacedMember.err));
  const { code, err } = await replacedMember.ended;
  expect(normalizeOutput(exitMessage(err))).toMatchInlineSnapshot(`
    "error: REMOVED: r2 was removed from the cluster, or replaced by another member
      hint: to rejoin the cluster: empty <tmp>/var/lib/rollcall-2 and start the member with --join; if an operator removed it, first add its name with \`rollcall members add\`"
  `);
  expect(String(code)).toBe(getUnitSetting('RestartPreventExitStatus'));
}, 120_000);

test('the systemd unit sets the environment variables that a member needs', () => {
  const expected = Object.entries(MEMBER_ENVIRONMENT).map(([name, value]) => `${name}=${value}`);
  expect(getUnitSetting('Environment').split(' ')).toEqual(expected);
});

test('systemd-analyze verifies the unit and rates its security exposure as low', (context) => {
  const hasSystemdAnalyze = spawnSync('systemd-analyze', ['--version']).status === 0;
  skipIfMissing(context, hasSystemdAnalyze ? undefined : 'needs systemd-analyze');
  const unit = join(createTempDir(), 'rollcall.service');
  // `systemd-analyze verify` requires the unit's executable to exist. `rollcall` is not installed
  // here, so point the unit at the built entry point.
  writeFileSync(unit, readFileSync(UNIT_FILE, 'utf8').replace('=rollcall serve', `=${MAIN} serve`));
  const verified = spawnSync('systemd-analyze', ['verify', unit], { encoding: 'utf8' });
  expect(verified).toMatchObject({ status: 0, stderr: '' });
  const securityArgs = ['security', '--offline=true', `--threshold=${EXPOSURE_MAX}`, unit];
  const { status, stdout } = spawnSync('systemd-analyze', securityArgs, { encoding: 'utf8' });
  expect(status, stdout).toBe(0);
});

test("systemd-analyze accepts the agent's units", (context) => {
  const hasSystemdAnalyze = spawnSync('systemd-analyze', ['--version']).status === 0;
  skipIfMissing(context, hasSystemdAnalyze ? undefined : 'needs systemd-analyze');
  const directory = createTempDir();
  const names = ['rollcall-agent.service', 'rollcall-agent.socket', 'rollcall-agent-leave.service'];
  const units = names.map((name) => {
    const text = readFileSync(join(UNIT_FILE, '..', name), 'utf8');
    writeFileSync(join(directory, name), text.replaceAll('=rollcall agent', `=${MAIN} agent`));
    return join(directory, name);
  });
  const verified = spawnSync('systemd-analyze', ['verify', ...units], { encoding: 'utf8' });
  expect(verified).toMatchObject({ status: 0, stderr: '' });
});
