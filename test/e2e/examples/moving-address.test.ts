/**
 * Tests floating-IP failover with `rollcall lock` and cluster/address/hold-ip.sh. Whatever happens
 * to the host that has the address, the address soon moves to another host and is never on two at
 * once. Network namespaces simulate the hosts, a client polls the address, and the kernel reports
 * which host has it.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { formatSeconds, recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { AddressOwners } from '../../support/network/address-owners.js';
import {
  describeMissingNamespaceSupport,
  Hosts,
  type Program,
} from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const HOLD_IP = fileURLToPath(new URL('../../../cluster/address/hold-ip.sh', import.meta.url));
const POLLING_CLIENT = fileURLToPath(
  new URL('../../support/programs/probe-addresses.mjs', import.meta.url),
);
const LISTENING_SERVER = fileURLToPath(
  new URL('../../support/programs/listens.mjs', import.meta.url),
);
const MEMBER = '10.76.0.1';
const TIMEOUT_MS = 60_000;
const TEST_OPTIONS = { timeout: 4 * TIMEOUT_MS };
const SESSION_MS = 10_000;
/**
 * Longest allowed outage of the floating IP: the session timeout, plus the time the next host needs
 * to check that the address is free, plus a margin for a busy machine.
 */
const OUTAGE_MS_MAX = 2 * SESSION_MS;
/**
 * Time after which the kernel removes a floating IP that hold-ip.sh has not renewed. This limits
 * how long a completely frozen host can keep the address.
 */
const ADDRESS_LIFETIME_MS = 3_000;

/**
 * Number of simulated hosts in each failure scenario. Each scenario has its own floating IP, lock
 * and hosts, so that all scenarios can run concurrently.
 */
const MACHINES = { given: 5, killed: 2, hung: 2, frozen: 2, cut: 2 } as const;
type Case = keyof typeof MACHINES;
const CASES = Object.keys(MACHINES) as Case[];
const addressOf = (name: Case): string => `10.76.0.${100 + CASES.indexOf(name)}`;
const machinesOf = (name: Case): string[] =>
  Array.from({ length: MACHINES[name] }, (_, i) => `${name}${i + 1}`);

const skipReason = describeMissingNamespaceSupport() ?? arpingMissing();
const owners = new AddressOwners();
let hosts: Hosts;
let dir: string;
let client: Program;

function arpingMissing(): string | undefined {
  const { stdout } = spawnSync('arping', ['-V'], { encoding: 'utf8' });
  return stdout?.includes('iputils') ? undefined : 'needs arping of iputils';
}

beforeAll(() => {
  if (skipReason !== undefined) return;
  dir = mkdtempSync(join(tmpdir(), 'rollcall-address-'));
  hosts = new Hosts();
  hosts.add('r1', `${MEMBER}/24`);
  const serveArgs = ['serve', '--name', 'r1', '--initial-members', `r1=${MEMBER}:8656`];
  hosts.run('r1', MAIN, ...serveArgs, '--data-dir', dir, '--listen', MEMBER, '--insecure');
  for (const [i, machine] of CASES.flatMap(machinesOf).entries()) {
    hosts.add(machine, `10.76.0.${10 + i}/24`);
    owners.watch(machine, hosts.getNamespaceName(machine));
  }
  hosts.add('client', '10.76.0.2/24');
  client = hosts.run('client', POLLING_CLIENT, ...CASES.map(addressOf));
}, TIMEOUT_MS);

beforeEach((context) => skipIfMissing(context, skipReason));

afterAll(async () => {
  if (skipReason !== undefined) return;
  owners.close();
  await hosts.close();
  rmSync(dir, { recursive: true });
});

const unhealthyMarkerPath = (machine: string): string => join(dir, `${machine} is ill`);

/**
 * Starts `rollcall lock` with hold-ip.sh on a host. The host's health check passes unless its
 * marker file exists.
 */
function startLockProcess(machine: string, name: Case): Program {
  const command = [
    HOLD_IP,
    `${addressOf(name)}/24`,
    'eth0',
    'test',
    '!',
    '-e',
    unhealthyMarkerPath(machine),
  ];
  const cluster = ['--insecure', '--endpoints', `${MEMBER}:8655`];
  return hosts.run(machine, MAIN, ...cluster, 'lock', name, '--', ...command);
}

interface FloatingIp {
  readonly address: string;
  readonly lockProcesses: ReadonlyMap<string, Program>;
}

/**
 * Starts the hosts of one failure scenario, and waits until the first host has the floating IP and
 * the others are on standby.
 */
async function start(name: Case): Promise<FloatingIp> {
  const address = addressOf(name);
  const [first, ...others] = machinesOf(name) as [string, ...string[]];
  const lockProcess = startLockProcess(first, name);
  await until(
    () => owners.getOwners(address).includes(first),
    `${first} has ${address}`,
    TIMEOUT_MS,
  );
  const standbys = others.map((machine) => [machine, startLockProcess(machine, name)] as const);
  const areWaiting = () => standbys.every(([, { errors }]) => errors.includes('waiting for'));
  await until(areWaiting, `${others} stand by`, TIMEOUT_MS);
  return { address, lockProcesses: new Map([[first, lockProcess], ...standbys]) };
}

/** Returns the send times of the client's requests to `address` that got a response. */
const responseTimes = (address: string): number[] =>
  client.messages
    .filter((message) => message.address === address)
    .map(({ probedAtMs }) => Number(probedAtMs));

/**
 * Injects a fault and waits until another host has the address and responds. Resolves with the
 * longest gap between responses, in milliseconds.
 */
async function measureFailover(
  { address, lockProcesses }: FloatingIp,
  injectFault: (lockProcess: Program, holder: string) => void,
): Promise<number> {
  await until(() => responseTimes(address).length > 0, `${address} responds`, TIMEOUT_MS);
  const before = responseTimes(address).length - 1;
  const [holder] = owners.getOwners(address) as [string];
  injectFault(lockProcesses.get(holder)!, holder);
  const hasMoved = () => owners.getOwners(address).some((owner) => owner !== holder);
  await until(hasMoved, `${address} leaves ${holder}`, TIMEOUT_MS);
  const sinceMs = Date.now();
  const hasResponded = () => responseTimes(address).at(-1)! > sinceMs;
  await until(hasResponded, `${address} responds again`, TIMEOUT_MS);
  const times = responseTimes(address).slice(before);
  return Math.max(...times.slice(1).map((time, i) => time - times[i]!));
}

function report(label: string, outageMs: number): void {
  recordMeasurement(`${label}: without a response`, formatSeconds(outageMs));
}

/** Returns the PID of the command that `rollcall lock` runs. Its other child is the watchdog. */
function childPid({ pid }: Program): number {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ');
  const isScript = (child: string) => readFileSync(`/proc/${child}/cmdline`).includes(HOLD_IP);
  return Number(children.find(isScript));
}

describe.concurrent('a floating IP fails over and is never on two hosts', () => {
  test(
    'a floating IP fails over when it is released, its script is killed or hangs, or its server is unhealthy',
    TEST_OPTIONS,
    async () => {
      for (const machine of machinesOf('given')) hosts.run(machine, LISTENING_SERVER, '8080');
      const floatingIp = await start('given');
      const hasReported = (eventName: string) =>
        client.messages.some((message) => message[eventName] === floatingIp.address);
      await until(() => hasReported('connected'), 'a connection is open', TIMEOUT_MS);
      const releasedMs = await measureFailover(floatingIp, (lockProcess) =>
        lockProcess.kill('SIGTERM'),
      );
      // The failover must also close the client's idle connection, so that the client knows to
      // reconnect.
      expect(hasReported('disconnected')).toBe(true);
      const killedMs = await measureFailover(floatingIp, (lockProcess) =>
        process.kill(childPid(lockProcess), 'SIGKILL'),
      );
      const hungMs = await measureFailover(floatingIp, (lockProcess) =>
        process.kill(childPid(lockProcess), 'SIGSTOP'),
      );
      const unhealthyMs = await measureFailover(floatingIp, (_, holder) =>
        writeFileSync(unhealthyMarkerPath(holder), ''),
      );
      report('released', releasedMs);
      report('script killed', killedMs);
      report('script hangs', hungMs);
      report('server unhealthy', unhealthyMs);
      // None of these failovers had to wait for the session timeout.
      expect(Math.max(releasedMs, killedMs, hungMs, unhealthyMs)).toBeLessThan(SESSION_MS);
      expect(owners.sharedMs(floatingIp.address)).toBe(0);
    },
  );

  test(
    'a floating IP fails over when the `rollcall lock` process is killed',
    TEST_OPTIONS,
    async () => {
      const floatingIp = await start('killed');
      const outageMs = await measureFailover(floatingIp, (lockProcess) =>
        lockProcess.kill('SIGKILL'),
      );
      report('rollcall killed', outageMs);
      expect(outageMs).toBeLessThan(OUTAGE_MS_MAX);
      expect(owners.sharedMs(floatingIp.address)).toBe(0);
    },
  );

  test(
    'a floating IP fails over and is never on two hosts when `rollcall lock` hangs and later resumes',
    TEST_OPTIONS,
    async () => {
      const floatingIp = await start('hung');
      const hung = floatingIp.lockProcesses.get('hung1')!;
      const outageMs = await measureFailover(floatingIp, () => hung.kill('SIGSTOP'));
      hung.kill('SIGCONT');
      await hung.ended;
      report('rollcall hangs', outageMs);
      expect(outageMs).toBeLessThan(OUTAGE_MS_MAX);
      expect(owners.sharedMs(floatingIp.address)).toBe(0);
    },
  );

  test(
    'a floating IP fails over when all processes of its host freeze and later resume',
    TEST_OPTIONS,
    async () => {
      const floatingIp = await start('frozen');
      const frozen = floatingIp.lockProcesses.get('frozen1')!;
      const signal = (name: NodeJS.Signals): void => {
        process.kill(-childPid(frozen), name);
        frozen.kill(name);
      };
      const outageMs = await measureFailover(floatingIp, () => signal('SIGSTOP'));
      expect(owners.sharedMs(floatingIp.address)).toBe(0);
      signal('SIGCONT');
      await frozen.ended;
      report('all programs hang', outageMs);
      expect(outageMs).toBeLessThan(OUTAGE_MS_MAX);
      // The script may have been about to renew the address when it was frozen.
      expect(owners.sharedMs(floatingIp.address)).toBeLessThan(ADDRESS_LIFETIME_MS);
    },
  );

  test(
    "a floating IP fails over and is never on two hosts when its host's link goes down and comes back",
    TEST_OPTIONS,
    async () => {
      const floatingIp = await start('cut');
      const setLinkState = (state: 'up' | 'down') => hosts.ip('hub', 'link', 'set', 'cut1', state);
      const outageMs = await measureFailover(floatingIp, () => setLinkState('down'));
      setLinkState('up');
      await floatingIp.lockProcesses.get('cut1')!.ended;
      report('cable cut', outageMs);
      expect(outageMs).toBeLessThan(OUTAGE_MS_MAX);
      expect(owners.sharedMs(floatingIp.address)).toBe(0);
    },
  );
});
