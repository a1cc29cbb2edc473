/**
 * Runs the recipes of the guide to primaries with real servers on h1 and h2, and a writer on h3. The
 * last primary must have every write that was acknowledged, through a failover and the return of the
 * former primary.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { installPatroni, startPatroni } from '../../support/consul/patroni.js';
import {
  addressOf,
  findMissingTool,
  HOSTS,
  MEMBER_ADDRESSES,
  run,
  Site,
  WAIT_MS,
} from '../../support/consul/site.js';
import { findBlock, findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import { describeMissingNamespaceSupport, type Program } from '../../support/network/hosts.js';
import { untilResults, WRITER } from '../../support/network/primary-writer.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';

const GUIDE = 'docs/guides/primary.md';
const POLL = { timeout: WAIT_MS, interval: 500 };
const TIMEOUT_MS = 900_000;

interface InstanceRow {
  readonly id: string;
  readonly address: string;
  readonly state: string;
  readonly annotations?: { readonly primary?: string };
}

class Database extends Site {
  /** Starts the cluster and the agents, with the service files of h1 and h2. */
  async startWith(...files: string[]): Promise<void> {
    const write = (host: string, text: string) =>
      writeFileSync(this.homePath(host, 'services', 'db.yaml'), text);
    for (const [i, text] of files.entries()) write(HOSTS[i]!, text);
    write('h3', findInlineCommand(GUIDE, '{ service: db'));
    await this.startAll();
  }

  /** Runs a script to its end in a host's directory, and returns its output. */
  async run(host: string, script: string): Promise<string> {
    const env = {
      ...process.env,
      PATH: `${this.path('env/bin')}:${process.env.PATH}`,
      ROLLCALL_ENDPOINTS: MEMBER_ADDRESSES,
      ROLLCALL_AGENT_DATA_DIR: this.path(host),
    };
    const text = `rollcall() { '${process.execPath}' '${MAIN}' "$@"; }\n${script}`;
    const args = ['netns', 'exec', this.hosts.getNamespaceName(host), 'sh', '-ec', text];
    return (await run('ip', args, { env, cwd: this.homePath(host) })).stdout.trim();
  }

  async listInstances(): Promise<InstanceRow[]> {
    return JSON.parse(await this.cli('instances', 'db', '-o', 'json'));
  }

  /** Waits for the state and the claim of each registered server, such as "h1 UP current". */
  async untilInstances(...expected: string[]): Promise<void> {
    const describe = ({ address, state, annotations }: InstanceRow) =>
      `${HOSTS.find((host) => addressOf(host) === address)} ${state} ${annotations?.primary ?? '-'}`;
    await expect
      .poll(async () => (await this.listInstances()).map(describe).sort(), POLL)
      .toEqual(expected);
  }

  async startWriter(options: { readonly psql?: string } = {}): Promise<Program> {
    const routes = {
      endpoints: MEMBER_ADDRESSES,
      agentDns: '127.0.0.1:8600',
      memberDns: `${addressOf('m1')}:8600`,
      fixedPort: 7000,
    };
    const writer = this.hosts.run('h3', WRITER, JSON.stringify({ ...routes, ...options }));
    await untilResults(writer, 'key', 5);
    return writer;
  }

  startRedis(host: string, ...flags: string[]): Program {
    const common = ['--dir', this.homePath(host), '--protected-mode', 'no', '--save', ''];
    return this.hosts.exec(host, 'redis-server', ...common, ...flags);
  }
}

async function kill(program: Program): Promise<void> {
  program.kill('SIGKILL');
  await program.ended;
}

/** Redis replicates asynchronously, so the writer pauses until the replica has all its writes. */
async function killPrimary(db: Database, host: string, server: Program, writer: Program) {
  writer.kill('SIGSTOP');
  await db.run(host, `printf 'set barrier 1\\nwait 1 0\\n' | redis-cli`);
  await kill(server);
  writer.kill('SIGCONT');
}

async function expectNoLoss(name: string, writer: Program, listKeys: () => Promise<string>) {
  await untilResults(writer, 'key', 20);
  const acknowledged = writer.messages.flatMap(({ key }) => key ?? []);
  const stored = new Set<unknown>((await listKeys()).split('\n'));
  const lost = acknowledged.filter((key) => !stored.has(key));
  recordMeasurement(`${name}: lost writes`, `${lost.length} of ${acknowledged.length}`);
  expect(lost).toEqual([]);
}

function findMissingRedis(): string | undefined {
  return hasCommand('redis-server') ? describeMissingNamespaceSupport() : 'redis-server';
}

/** Starts or restarts a Sentinel on each host. A Sentinel keeps its state in its file. */
function startSentinels(db: Database): Program[] {
  const settings = [
    `monitor db ${addressOf('h1')} 6379 2`,
    'down-after-milliseconds db 3000',
    'failover-timeout db 10000',
  ];
  return HOSTS.map((host) => {
    const file = db.homePath(host, 'sentinel.conf');
    if (!existsSync(file))
      writeFileSync(file, settings.map((line) => `sentinel ${line}\n`).join(''));
    return db.hosts.exec(host, 'redis-server', file, '--sentinel', '--protected-mode', 'no');
  });
}

async function untilSentinelsReport(db: Database, text: string): Promise<void> {
  for (const host of HOSTS)
    await expect.poll(() => db.run(host, 'redis-cli -p 26379 info sentinel'), POLL).toContain(text);
}

test(
  'with Sentinel, a restarted master gets no writes, and the hint of `status` repairs a record',
  async (context) => {
    skipIfMissing(context, findMissingRedis());
    const db = new Database();
    const file = findBlock(GUIDE, 'on every Redis host', 'yaml');
    const untilReplica = (host: string) =>
      expect.poll(() => db.run(host, 'redis-cli role'), POLL).toContain('connected');
    const first = db.startRedis('h1');
    const second = db.startRedis('h2', '--replicaof', addressOf('h1'), '6379');
    // The first master must have the older registration.
    await db.startWith(file);
    await db.untilInstances('h1 UP current');
    writeFileSync(db.homePath('h2', 'services', 'db.yaml'), file);
    await db.run('h2', 'rollcall agent reload');
    await untilReplica('h2');
    const sentinels = startSentinels(db);
    await untilSentinelsReport(db, 'slaves=1,sentinels=3');
    const writer = await db.startWriter();

    await killPrimary(db, 'h1', first, writer);
    await db.untilInstances('h1 DOWN standby', 'h2 UP current');
    await untilSentinelsReport(db, `address=${addressOf('h2')}`);
    // Sentinel would demote h1 after about 10 s, which a slow machine could miss.
    await Promise.all(sentinels.map(kill));
    db.startRedis('h1');
    await expect.poll(() => db.cli('instances', 'db'), POLL).not.toContain('DOWN');
    await untilResults(writer, 'key', 20);
    startSentinels(db);
    await untilReplica('h1');
    await db.untilInstances('h1 DOWN standby', 'h2 UP current');
    await expectNoLoss('Sentinel', writer, () => db.run('h2', "redis-cli keys '*'"));

    await db.cli('promote', 'db/h2-6379');
    await killPrimary(db, 'h2', second, writer);
    await db.untilInstances('h1 UP superseded', 'h2 DOWN current');
    const hint = /if a check decides the primary, run `(.*?)`/.exec(await db.cli('status'))![1]!;
    expect(readFileSync(GUIDE, 'utf8')).toContain(`suggests \`${hint}\``);
    await db.run('h3', hint);
    await db.untilInstances('h1 UP current', 'h2 DOWN standby');
    await expectNoLoss('Sentinel, after a reset', writer, () => db.run('h1', "redis-cli keys '*'"));
  },
  TIMEOUT_MS,
);

test(
  'after an operator has failed over, a former primary with its unchanged file gets no writes',
  async (context) => {
    skipIfMissing(context, findMissingRedis());
    const db = new Database();
    const file = findBlock(GUIDE, 'id: a', 'yaml');
    const first = db.startRedis('h1');
    db.startRedis('h2', '--replicaof', addressOf('h1'), '6379');
    await db.startWith(file, file.replace('id: a', 'id: b').replace('primary', 'replica'));
    await db.untilInstances('h1 UP current', 'h2 UP -');
    await db.run('h3', findInlineCommand(GUIDE, 'rollcall promote db/a'));
    const writer = await db.startWriter();

    await killPrimary(db, 'h1', first, writer);
    await db.kill('h1');
    await db.run('h2', findShellBlock(GUIDE, 'replicaof no one'));
    await untilResults(writer, 'key', 5);
    db.start('h1');
    db.startRedis('h1');
    await db.untilInstances('h1 UP superseded', 'h2 UP current');
    await expectNoLoss('operator', writer, () => db.run('h2', "redis-cli keys '*'"));
  },
  TIMEOUT_MS,
);

test(
  'after a failover by restart under `register`, a former primary with its old tag gets no writes',
  async (context) => {
    skipIfMissing(context, findMissingRedis());
    const db = new Database();
    await db.startWith();
    const line = findInlineCommand(GUIDE, 'rollcall register db');
    const register = (host: string, id: string, role: string) => {
      const args = line
        .replace('--id b', `--id ${id}`)
        .replace('primary', role)
        .split(' ')
        .slice(1);
      return db.hosts.exec(host, process.execPath, MAIN, ...args, '--endpoints', MEMBER_ADDRESSES);
    };
    const stop = async (program: Program) => {
      program.kill('SIGTERM');
      await program.ended;
    };
    const first = db.startRedis('h1');
    db.startRedis('h2', '--replicaof', addressOf('h1'), '6379');
    const a = register('h1', 'a', 'primary');
    let b = register('h2', 'b', 'replica');
    await db.untilInstances('h1 UP current', 'h2 UP -');
    const writer = await db.startWriter();

    await killPrimary(db, 'h1', first, writer);
    await Promise.all([kill(a), stop(b)]);
    await db.run('h2', 'redis-cli replicaof no one');
    b = register('h2', 'b', 'primary');
    await untilResults(writer, 'key', 5);
    db.startRedis('h1');
    register('h1', 'a', 'primary');
    await db.untilInstances('h1 UP superseded', 'h2 UP current');
    await stop(b);
    await db.untilInstances('h1 UP superseded');
    register('h2', 'b', 'primary');
    await db.untilInstances('h1 UP superseded', 'h2 UP current');
    await expectNoLoss('restart', writer, () => db.run('h2', "redis-cli keys '*'"));
  },
  TIMEOUT_MS,
);

test(
  'with Patroni, the record follows a failover and a switchover',
  async (context) => {
    skipIfMissing(context, findMissingTool());
    const db = new Database();
    await installPatroni(db);
    await db.startWith();
    // PostgreSQL itself could otherwise lose the last writes before a crash.
    const start = (host: string) => startPatroni(db, host, { synchronous_mode: true });
    const query = (host: string, sql: string) =>
      db.run(host, `psql -At -h ${addressOf(host)} -U postgres -c '${sql}'`);
    const patronictl = (command: string) =>
      db.run('h1', `patronictl -c ${db.path('pg-h1', 'patroni.yml')} ${command}`);
    const untilSynchronous = () =>
      expect.poll(() => patronictl('list'), POLL).toContain('Sync Standby');
    const first = start('h1');
    await db.untilInstances('h1 UP current');
    const { id } = (await db.listInstances())[0]!;
    await db.run('h3', findInlineCommand(GUIDE, 'rollcall promote db/ID').replace('ID', id));
    await query('h1', 'create table writes (key text)');
    start('h2');
    await db.untilInstances('h1 UP current', 'h2 UP -');
    await untilSynchronous();
    const writer = await db.startWriter({ psql: db.path('env/bin/psql') });

    await Promise.all([kill(first), db.kill('h1')]);
    await expect.poll(() => query('h2', 'select pg_is_in_recovery()'), POLL).toBe('f');
    await untilResults(writer, 'key', 5);
    db.start('h1');
    start('h1');
    await db.untilInstances('h1 UP -', 'h2 UP current');
    await expectNoLoss('Patroni, failover', writer, () => query('h2', 'table writes'));

    await untilSynchronous();
    await patronictl('switchover --leader h2 --candidate h1 --force');
    await db.untilInstances('h1 UP current', 'h2 UP -');
    await expectNoLoss('Patroni, switchover', writer, () => query('h1', 'table writes'));
  },
  TIMEOUT_MS,
);
