/**
 * Tests that the CLI never prints a false statement, however slow, partitioned or degraded the
 * cluster is. Each output line is checked against the state that the test has set up.
 *
 * The members and the CLI run on separate simulated hosts. Member r1 and the CLI get a tenth of a
 * CPU, and the CLI reaches only r1, through a forwarded port. Set ROLLCALL_ROUNDS to repeat each
 * command.
 */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { type ClusterTruth, findFalseSentences } from '../../support/cli/output-oracle.js';
import { MAIN } from '../../support/clusters/processes.js';
import { describeMissingCgroupSupport } from '../../support/fault-injection/cgroup.mjs';
import {
  describeMissingNamespaceSupport,
  Hosts,
  type Program,
} from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const ROUNDS = Number(process.env.ROLLCALL_ROUNDS ?? 1);
const MEMBERS = { r1: '10.80.0.1', r2: '10.80.0.2', r3: '10.80.0.3' } as const;
type Name = keyof typeof MEMBERS;
const NAMES = Object.keys(MEMBERS) as Name[];
const PROXY_ADDRESS = '10.80.0.5';
const CPU_FRACTION = 0.1;
/** Time for all members, including the slow one, to notice a fault. */
const SETTLE_MS = 15_000;
const PROXY_SCRIPT = `require('net').createServer(a => { const b = require('net').connect(8655, '${MEMBERS.r1}');
  a.pipe(b).pipe(a); a.on('error', () => b.destroy()); b.on('error', () => a.destroy()); }).listen(8655, '${PROXY_ADDRESS}')`;

const skipReason = describeMissingNamespaceSupport() ?? describeMissingCgroupSupport('cpu');
const members = new Map<Name, Program>();
let hosts: Hosts;
let dir: string;

const forOtherMembers = (action: (name: Name) => void) => (): void => {
  for (const name of ['r2', 'r3'] as const) action(name);
};

interface FaultScenario extends ClusterTruth {
  readonly inject: () => unknown;
  readonly undo: () => void;
}

const SCENARIOS: readonly FaultScenario[] = [
  {
    name: 'all members are healthy',
    hasQuorum: true,
    reachableMembers: NAMES,
    running: NAMES,
    inject: () => {},
    undo: () => {},
  },
  {
    name: 'the slowest member is the leader',
    isLeaderStarved: true,
    hasQuorum: true,
    reachableMembers: NAMES,
    running: NAMES,
    inject: () => runOnFastHost('members', 'transfer-leader', 'r1'),
    undo: () => {},
  },
  {
    name: 'r3 hangs',
    hasQuorum: true,
    reachableMembers: ['r1', 'r2'],
    running: ['r1', 'r2'],
    inject: () => members.get('r3')!.kill('SIGSTOP'),
    undo: () => members.get('r3')!.kill('SIGCONT'),
  },
  {
    name: 'the queried member hangs',
    hasQuorum: true,
    reachableMembers: [],
    running: ['r2', 'r3'],
    inject: () => members.get('r1')!.kill('SIGSTOP'),
    undo: () => members.get('r1')!.kill('SIGCONT'),
  },
  {
    name: 'r1 is partitioned',
    hasQuorum: true,
    reachableMembers: ['r1'],
    running: NAMES,
    inject: forOtherMembers((name) => hosts.partition('r1', MEMBERS[name])),
    undo: forOtherMembers((name) => hosts.reconnect('r1', MEMBERS[name])),
  },
  {
    name: 'there is no quorum',
    hasQuorum: false,
    reachableMembers: ['r1'],
    running: ['r1'],
    inject: forOtherMembers((name) => members.get(name)!.kill('SIGSTOP')),
    undo: forOtherMembers((name) => members.get(name)!.kill('SIGCONT')),
  },
];

beforeAll(async () => {
  if (skipReason !== undefined) return;
  dir = mkdtempSync(join(tmpdir(), 'rollcall-sentences-'));
  hosts = new Hosts();
  const initialMembers = NAMES.map((name) => `${name}=${MEMBERS[name]}:8656`).join(',');
  for (const name of NAMES) {
    hosts.add(name, `${MEMBERS[name]}/24`);
    const listenArgs = ['--data-dir', join(dir, name), '--listen', MEMBERS[name], '--insecure'];
    const serveArgs = ['serve', '--name', name, '--initial-members', initialMembers];
    members.set(name, hosts.run(name, MAIN, ...serveArgs, ...listenArgs));
  }
  hosts.add('gate', `${PROXY_ADDRESS}/24`);
  hosts.run('gate', '-e', PROXY_SCRIPT);
  hosts.add('operator', '10.80.0.4/24');
  hosts.limitHostCpu('operator', CPU_FRACTION);
  for (const name of NAMES) hosts.partition('operator', MEMBERS[name]);
  expect(await runOnFastHost('status', '--wait', '--timeout', '120s')).toMatchObject({ code: 0 });
  hosts.limitProgramCpu(members.get('r1')!, CPU_FRACTION);
  const instanceArgs = ['--static', '--port', '80', '--address'];
  await runOnFastHost('register', 'web', '--id', 'here', ...instanceArgs, '10.0.0.7');
  await runOnFastHost('register', 'web', '--id', 'gone', ...instanceArgs, '10.0.0.8');
  await runOnFastHost('deregister', 'web/gone', '--reason', 'test');
}, 180_000);

beforeEach((context) => skipIfMissing(context, skipReason));

afterAll(async () => {
  if (skipReason !== undefined) return;
  await hosts.close();
  rmSync(dir, { recursive: true });
});

/** Runs a CLI command on r2, a host that is not throttled and can reach all members. */
const runOnFastHost = (...args: readonly string[]) =>
  hosts.runToCompletion('r2', MAIN, '--insecure', '--endpoints', `${MEMBERS.r2}:8655`, ...args);

const COMMANDS = [
  ['status'],
  ['doctor'],
  ['why', 'web/here'],
  ['why', 'web/gone'],
  ['sessions'],
  ['lock', '-n', 'free', '--', 'echo', 'ran'],
  ['lock', '-n', 'held', '--', 'echo', 'never'],
] as const;

async function findFalseStatements(
  args: readonly string[],
  world: ClusterTruth,
): Promise<string[]> {
  const endpointFlags = ['--insecure', '--endpoints', `${PROXY_ADDRESS}:8655`];
  const { code, out, err } = await hosts.runToCompletion(
    'operator',
    MAIN,
    ...endpointFlags,
    ...args,
  );
  const output = `${out}${err}`;
  const file = process.env.ROLLCALL_SAID;
  if (file) appendFileSync(file, `== ${world.name}: ${args.join(' ')}: ${code}\n${output}`);
  return findFalseSentences(output, world).map((statement) => `${args.join(' ')}: ${statement}`);
}

test.each(SCENARIOS)(
  'the CLI prints no false statement when $name',
  { timeout: 600_000 },
  async (world) => {
    const lockHolder = hosts.run(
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
    await world.inject();
    const falseStatements: string[] = [];
    try {
      await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
      for (let round = 0; round < ROUNDS; round++)
        for (const commandBatch of [COMMANDS.slice(0, 3), COMMANDS.slice(3)])
          await Promise.all(
            commandBatch.map(async (args) =>
              falseStatements.push(...(await findFalseStatements(args, world))),
            ),
          );
    } finally {
      world.undo();
      lockHolder.kill('SIGTERM');
    }
    expect(falseStatements).toEqual([]);
    expect(await runOnFastHost('status', '--wait', '--timeout', '120s')).toMatchObject({ code: 0 });
  },
);
