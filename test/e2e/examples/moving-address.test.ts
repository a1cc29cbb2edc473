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
import { AddressOwners } from '../../support/address-owners.js';
import { MAIN } from '../../support/cluster.js';
import { formatSeconds, recordMeasurement, until } from '../../support/drill.js';
import { describeMissingNamespaceSupport, Hosts, type Program } from '../../support/hosts.js';
import { skipIfMissing } from '../../support/needs.js';

const HOLD_IP = fileURLToPath(new URL('../../../cluster/address/hold-ip.sh', import.meta.url));
const ASKS = fileURLToPath(new URL('../../support/programs/asks-addresses.mjs', import.meta.url));
const LISTENS = fileURLToPath(new URL('../../support/programs/listens.mjs', import.meta.url));
const MEMBER = '10.76.0.1';
const PATIENCE_MS = 60_000;
const LIMIT = { timeout: 4 * PATIENCE_MS };
const SESSION_MS = 10_000;
/**
 * Longest allowed outage: the session timeout, plus the successor's check that the address is free,
 * plus a margin for a busy machine.
 */
const SILENT_MS_MAX = 2 * SESSION_MS;
/**
 * Lifetime of an address that is not renewed. hold-ip.sh guarantees this bound for a host that was
 * frozen entirely.
 */
const LIFE_MS = 3_000;

/**
 * Number of hosts per case. Each case has its own address, lock and hosts, so that all cases can
 * run concurrently.
 */
const MACHINES = { given: 5, killed: 2, hung: 2, frozen: 2, cut: 2 } as const;
type Case = keyof typeof MACHINES;
const CASES = Object.keys(MACHINES) as Case[];
const addressOf = (name: Case): string => `10.76.0.${100 + CASES.indexOf(name)}`;
const machinesOf = (name: Case): string[] =>
  Array.from({ length: MACHINES[name] }, (_, i) => `${name}${i + 1}`);

const missing = describeMissingNamespaceSupport() ?? arpingMissing();
const owners = new AddressOwners();
let hosts: Hosts;
let folder: string;
let client: Program;

function arpingMissing(): string | undefined {
  const { stdout } = spawnSync('arping', ['-V'], { encoding: 'utf8' });
  return stdout?.includes('iputils') ? undefined : 'needs arping of iputils';
}

beforeAll(() => {
  if (missing !== undefined) return;
  folder = mkdtempSync(join(tmpdir(), 'rollcall-address-'));
  hosts = new Hosts();
  hosts.add('r1', `${MEMBER}/24`);
  const founding = ['serve', '--name', 'r1', '--initial-members', `r1=${MEMBER}:8656`];
  hosts.run('r1', MAIN, ...founding, '--data-dir', folder, '--listen', MEMBER, '--insecure');
  for (const [i, machine] of CASES.flatMap(machinesOf).entries()) {
    hosts.add(machine, `10.76.0.${10 + i}/24`);
    owners.watch(machine, hosts.getNamespaceName(machine));
  }
  hosts.add('client', '10.76.0.2/24');
  client = hosts.run('client', ASKS, ...CASES.map(addressOf));
}, PATIENCE_MS);

beforeEach((context) => skipIfMissing(context, missing));

afterAll(async () => {
  if (missing !== undefined) return;
  owners.close();
  await hosts.close();
  rmSync(folder, { recursive: true });
});

const illnessOf = (machine: string): string => join(folder, `${machine} is ill`);

/**
 * Starts `rollcall lock` with hold-ip.sh on a host. The host's health check passes unless its
 * marker file exists.
 */
function keep(machine: string, name: Case): Program {
  const command = [HOLD_IP, `${addressOf(name)}/24`, 'eth0', 'test', '!', '-e', illnessOf(machine)];
  const cluster = ['--insecure', '--endpoints', `${MEMBER}:8655`];
  return hosts.run(machine, MAIN, ...cluster, 'lock', name, '--', ...command);
}

interface Kept {
  readonly address: string;
  readonly keepers: ReadonlyMap<string, Program>;
}

/** Starts a case and waits until the first host has the address and the others are on standby. */
async function start(name: Case): Promise<Kept> {
  const address = addressOf(name);
  const [first, ...others] = machinesOf(name) as [string, ...string[]];
  const keeper = keep(first, name);
  await until(
    () => owners.getOwners(address).includes(first),
    `${first} has ${address}`,
    PATIENCE_MS,
  );
  const standbys = others.map((machine) => [machine, keep(machine, name)] as const);
  const areWaiting = () => standbys.every(([, { errors }]) => errors.includes('waiting for'));
  await until(areWaiting, `${others} stand by`, PATIENCE_MS);
  return { address, keepers: new Map([[first, keeper], ...standbys]) };
}

/** Returns the send times of the client's requests to `address` that got a response. */
const answersOf = (address: string): number[] =>
  client.messages.filter((said) => said.address === address).map(({ askedMs }) => Number(askedMs));

/**
 * Injects a fault and waits until another host has the address and responds. Resolves with the
 * longest gap between responses, in milliseconds.
 */
async function moved(
  { address, keepers }: Kept,
  strike: (keeper: Program, holder: string) => void,
): Promise<number> {
  await until(() => answersOf(address).length > 0, `${address} answers`, PATIENCE_MS);
  const before = answersOf(address).length - 1;
  const [holder] = owners.getOwners(address) as [string];
  strike(keepers.get(holder)!, holder);
  const hasMoved = () => owners.getOwners(address).some((owner) => owner !== holder);
  await until(hasMoved, `${address} leaves ${holder}`, PATIENCE_MS);
  const sinceMs = Date.now();
  const isAnswered = () => answersOf(address).at(-1)! > sinceMs;
  await until(isAnswered, `${address} answers again`, PATIENCE_MS);
  const times = answersOf(address).slice(before);
  return Math.max(...times.slice(1).map((time, i) => time - times[i]!));
}

function report(what: string, silentMs: number): void {
  recordMeasurement(`${what}: without a response`, formatSeconds(silentMs));
}

/** Returns the PID of the command that `rollcall lock` runs. */
function commandOf({ pid }: Program): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ')[0]);
}

describe.concurrent('a floating IP fails over and is never on two hosts', () => {
  test(
    'a floating IP fails over when it is released, its script is killed or hangs, or its server is unhealthy',
    LIMIT,
    async () => {
      for (const machine of machinesOf('given')) hosts.run(machine, LISTENS, '8080');
      const kept = await start('given');
      const isSaid = (word: string) => client.messages.some((said) => said[word] === kept.address);
      await until(() => isSaid('connected'), 'a connection is open', PATIENCE_MS);
      const givenMs = await moved(kept, (keeper) => keeper.kill('SIGTERM'));
      // Even an idle connection has been notified that it must reconnect.
      expect(isSaid('disconnected')).toBe(true);
      const killedMs = await moved(kept, (keeper) => process.kill(commandOf(keeper), 'SIGKILL'));
      const hungMs = await moved(kept, (keeper) => process.kill(commandOf(keeper), 'SIGSTOP'));
      const illMs = await moved(kept, (_, holder) => writeFileSync(illnessOf(holder), ''));
      report('released', givenMs);
      report('script killed', killedMs);
      report('script hangs', hungMs);
      report('server unhealthy', illMs);
      // None of these failovers had to wait for the session timeout.
      expect(Math.max(givenMs, killedMs, hungMs, illMs)).toBeLessThan(SESSION_MS);
      expect(owners.sharedMs(kept.address)).toBe(0);
    },
  );

  test('a floating IP fails over when the `rollcall lock` process is killed', LIMIT, async () => {
    const kept = await start('killed');
    const silentMs = await moved(kept, (keeper) => keeper.kill('SIGKILL'));
    report('rollcall killed', silentMs);
    expect(silentMs).toBeLessThan(SILENT_MS_MAX);
    expect(owners.sharedMs(kept.address)).toBe(0);
  });

  test('a floating IP fails over and is never on two hosts when `rollcall lock` hangs and later resumes', LIMIT, async () => {
    const kept = await start('hung');
    const hung = kept.keepers.get('hung1')!;
    const silentMs = await moved(kept, () => hung.kill('SIGSTOP'));
    hung.kill('SIGCONT');
    await hung.ended;
    report('rollcall hangs', silentMs);
    expect(silentMs).toBeLessThan(SILENT_MS_MAX);
    expect(owners.sharedMs(kept.address)).toBe(0);
  });

  test('a floating IP fails over when all processes of its host freeze and later resume', LIMIT, async () => {
    const kept = await start('frozen');
    const frozen = kept.keepers.get('frozen1')!;
    const signal = (name: NodeJS.Signals): void => {
      process.kill(-commandOf(frozen), name);
      frozen.kill(name);
    };
    const silentMs = await moved(kept, () => signal('SIGSTOP'));
    expect(owners.sharedMs(kept.address)).toBe(0);
    signal('SIGCONT');
    await frozen.ended;
    report('all programs hang', silentMs);
    expect(silentMs).toBeLessThan(SILENT_MS_MAX);
    // The script may have been about to renew the address when it was frozen.
    expect(owners.sharedMs(kept.address)).toBeLessThan(LIFE_MS);
  });

  test("a floating IP fails over and is never on two hosts when its host's link goes down and comes back", LIMIT, async () => {
    const kept = await start('cut');
    const plug = (state: 'up' | 'down') => hosts.ip('hub', 'link', 'set', 'cut1', state);
    const silentMs = await moved(kept, () => plug('down'));
    plug('up');
    await kept.keepers.get('cut1')!.ended;
    report('cable cut', silentMs);
    expect(silentMs).toBeLessThan(SILENT_MS_MAX);
    expect(owners.sharedMs(kept.address)).toBe(0);
  });
});
