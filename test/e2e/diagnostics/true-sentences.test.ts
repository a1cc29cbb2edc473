/**
 * Tests that the CLI never prints a false statement, however slow, partitioned or degraded the
 * cluster is. The members and the operator run on separate simulated hosts. r1 and the operator get
 * a tenth of a CPU, and the operator reaches only r1, through a forwarded port. Each output line is
 * checked against the state that the test has set up. ROLLCALL_ROUNDS=8 gives 200 runs.
 */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { MAIN } from '../../support/cluster.js';
import { describeMissingNamespaceSupport, Hosts, type Program } from '../../support/hosts.js';
import { skipIfMissing } from '../../support/needs.js';
import { missingCpuCgroups } from '../../support/processor-share.js';
import { type ClusterTruth, findFalseSentences } from '../../support/sentences.js';

const ROUNDS = Number(process.env.ROLLCALL_ROUNDS ?? 1);
const MEMBERS = { r1: '10.80.0.1', r2: '10.80.0.2', r3: '10.80.0.3' } as const;
type Name = keyof typeof MEMBERS;
const NAMES = Object.keys(MEMBERS) as Name[];
const GATE = '10.80.0.5';
const A_TENTH = 0.1;
/** Time for all members, including the slow one, to notice a fault. */
const SETTLE_MS = 15_000;
const FORWARD = `require('net').createServer(a => { const b = require('net').connect(8655, '${MEMBERS.r1}');
  a.pipe(b).pipe(a); a.on('error', () => b.destroy()); b.on('error', () => a.destroy()); }).listen(8655, '${GATE}')`;

const missing = describeMissingNamespaceSupport() ?? missingCpuCgroups();
const members = new Map<Name, Program>();
let hosts: Hosts;
let folder: string;

const others = (act: (name: Name) => void) => (): void => {
  for (const name of ['r2', 'r3'] as const) act(name);
};

interface MadeWorld extends ClusterTruth {
  readonly make: () => unknown;
  readonly undo: () => void;
}

const WORLDS: readonly MadeWorld[] = [
  {
    name: 'all members are healthy',
    hasQuorum: true,
    reachableMembers: NAMES,
    running: NAMES,
    make: () => {},
    undo: () => {},
  },
  {
    name: 'the slowest member is the leader',
    isLeaderStarved: true,
    hasQuorum: true,
    reachableMembers: NAMES,
    running: NAMES,
    make: () => beside('members', 'transfer-leader', 'r1'),
    undo: () => {},
  },
  {
    name: 'r3 hangs',
    hasQuorum: true,
    reachableMembers: ['r1', 'r2'],
    running: ['r1', 'r2'],
    make: () => members.get('r3')!.kill('SIGSTOP'),
    undo: () => members.get('r3')!.kill('SIGCONT'),
  },
  {
    name: 'the queried member hangs',
    hasQuorum: true,
    reachableMembers: [],
    running: ['r2', 'r3'],
    make: () => members.get('r1')!.kill('SIGSTOP'),
    undo: () => members.get('r1')!.kill('SIGCONT'),
  },
  {
    name: 'r1 is partitioned',
    hasQuorum: true,
    reachableMembers: ['r1'],
    running: NAMES,
    make: others((name) => hosts.partition('r1', MEMBERS[name])),
    undo: others((name) => hosts.reconnect('r1', MEMBERS[name])),
  },
  {
    name: 'there is no quorum',
    hasQuorum: false,
    reachableMembers: ['r1'],
    running: ['r1'],
    make: others((name) => members.get(name)!.kill('SIGSTOP')),
    undo: others((name) => members.get(name)!.kill('SIGCONT')),
  },
];

beforeAll(async () => {
  if (missing !== undefined) return;
  folder = mkdtempSync(join(tmpdir(), 'rollcall-sentences-'));
  hosts = new Hosts();
  const founders = NAMES.map((name) => `${name}=${MEMBERS[name]}:8656`).join(',');
  for (const name of NAMES) {
    hosts.add(name, `${MEMBERS[name]}/24`);
    const place = ['--data-dir', join(folder, name), '--listen', MEMBERS[name], '--insecure'];
    const founding = ['serve', '--name', name, '--initial-members', founders];
    members.set(name, hosts.run(name, MAIN, ...founding, ...place));
  }
  hosts.add('gate', `${GATE}/24`);
  hosts.run('gate', '-e', FORWARD);
  hosts.add('operator', '10.80.0.4/24');
  hosts.limitHostCpu('operator', A_TENTH);
  for (const name of NAMES) hosts.partition('operator', MEMBERS[name]);
  expect(await beside('status', '--wait', '--timeout', '120s')).toMatchObject({ code: 0 });
  hosts.limitProgramCpu(members.get('r1')!, A_TENTH);
  const place = ['--static', '--port', '80', '--address'];
  await beside('register', 'web', '--id', 'here', ...place, '10.0.0.7');
  await beside('register', 'web', '--id', 'gone', ...place, '10.0.0.8');
  await beside('deregister', 'web/gone', '--reason', 'test');
}, 180_000);

beforeEach((context) => skipIfMissing(context, missing));

afterAll(async () => {
  if (missing !== undefined) return;
  await hosts.close();
  rmSync(folder, { recursive: true });
});

/** Runs a CLI command on r2, a host that is not throttled and can reach all members. */
const beside = (...line: readonly string[]) =>
  hosts.runToCompletion('r2', MAIN, '--insecure', '--endpoints', `${MEMBERS.r2}:8655`, ...line);

const COMMANDS = [
  ['status'],
  ['doctor'],
  ['why', 'web/here'],
  ['why', 'web/gone'],
  ['sessions'],
  ['lock', '-n', 'free', '--', 'echo', 'ran'],
  ['lock', '-n', 'held', '--', 'echo', 'never'],
] as const;

async function falseSaid(line: readonly string[], world: ClusterTruth): Promise<string[]> {
  const from = ['--insecure', '--endpoints', `${GATE}:8655`];
  const { code, out, err } = await hosts.runToCompletion('operator', MAIN, ...from, ...line);
  const said = `${out}${err}`;
  const file = process.env.ROLLCALL_SAID;
  if (file) appendFileSync(file, `== ${world.name}: ${line.join(' ')}: ${code}\n${said}`);
  return findFalseSentences(said, world).map((problem) => `${line.join(' ')}: ${problem}`);
}

test.each(WORLDS)('the CLI prints no false statement when $name', { timeout: 600_000 }, async (world) => {
  const holder = hosts.run(
    'r2',
    MAIN,
    '--insecure',
    '--endpoints',
    `${MEMBERS.r2}:8655`,
    'lock',
    'held',
    '--',
    'sleep',
    '1000',
  );
  await new Promise((resolve) => setTimeout(resolve, 3_000));
  await world.make();
  const found: string[] = [];
  try {
    await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
    for (let round = 0; round < ROUNDS; round++)
      for (const some of [COMMANDS.slice(0, 3), COMMANDS.slice(3)])
        await Promise.all(some.map(async (line) => found.push(...(await falseSaid(line, world)))));
  } finally {
    world.undo();
    holder.kill('SIGTERM');
  }
  expect(found).toEqual([]);
  expect(await beside('status', '--wait', '--timeout', '120s')).toMatchObject({ code: 0 });
});
