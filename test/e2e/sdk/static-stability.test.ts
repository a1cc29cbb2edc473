/**
 * Tests static stability: callers keep working while the cluster is down, including callers that
 * start during the outage. All members are killed while calls are running, and then the caller is
 * killed. New callers start one after another from the first caller's disk cache, and finally the
 * members restart.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { recordMeasurement, scaled, until } from '../../support/drill.js';

const PROGRAM = fileURLToPath(new URL('../../support/programs/caller.mjs', import.meta.url));
const SERVERS = 5;
const LANES = scaled(1, 20);
/**
 * Number of callers that start during the outage. Each runs for `CALLER_LIFETIME_MS`, one minute in
 * total at full length.
 */
const RESTARTS = scaled(1, 6);
const STAY_MS = scaled(500, 10_000);
/** Session timeout, long enough for the members to restart on a busy machine. */
const SESSION_MS = 30_000;
/** The shortest session timeout that the cluster allows. */
const SHORT_SESSION_MS = 2_000;

interface Line {
  readonly state?: string;
  readonly ids?: readonly string[];
  readonly failed?: string;
  readonly calls?: number;
}

class Caller {
  readonly lines: Line[] = [];
  readonly #process: ChildProcess;
  #rest = '';

  constructor(args: readonly string[]) {
    const child = spawn(process.execPath, [PROGRAM, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#process = child;
    onTestFinished(() => void child.kill('SIGKILL'));
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      const lines = (this.#rest + text).split('\n');
      this.#rest = lines.pop()!;
      for (const line of lines) this.lines.push(JSON.parse(line) as Line);
    });
  }

  get sets(): string[] {
    return this.lines.flatMap(({ state, ids }) => (state ? [`${state} ${ids}`] : []));
  }

  get failures(): Line[] {
    return this.lines.filter(({ failed }) => failed !== undefined);
  }

  get calls(): number {
    return this.lines.findLast(({ calls }) => calls !== undefined)?.calls ?? 0;
  }

  async untilCalled(more: number): Promise<void> {
    const target = this.calls + more;
    await until(() => this.calls >= target, `${more} more calls`);
  }

  async kill(): Promise<void> {
    const ended = once(this.#process, 'exit');
    this.#process.kill('SIGKILL');
    await ended;
  }
}

async function serve(endpoints: readonly string[]): Promise<string[]> {
  const client = connect(endpoints);
  onTestFinished(() => client.close());
  const ids: string[] = [];
  for (let i = 0; i < SERVERS; i++) {
    const server = createServer((_, response) => response.end('hello'));
    onTestFinished(() => void server.close().closeAllConnections());
    const options = { id: `s${i}`, sessionTimeoutMs: SESSION_MS, drainOnSigterm: false };
    ids.push((await client.register('web', server.listen(0, '127.0.0.1'), options)).id);
  }
  // A caller's first list comes from its member's local state, so make every member catch up with a
  // linearizable read.
  for (const endpoint of endpoints) {
    const reader = connect(endpoint, { learnMembers: false });
    await reader.instances('web');
    await reader.close();
  }
  return ids;
}

test('callers keep working from the disk cache while the cluster is down, and their list does not flap when it returns', async () => {
  const cluster = await TestCluster.start();
  const all = String(await serve(cluster.endpoints));
  const folder = join(cluster.dir, 'saved');
  const args = [cluster.endpoints.join(), 'web', folder, String(LANES)];
  const first = new Caller(args);
  await first.untilCalled(20);
  await until(() => existsSync(folder) && readdirSync(folder).length === 1, 'the list is in the disk cache');

  await Promise.all(cluster.members.map(({ name }) => cluster.kill(name)));
  await until(() => first.sets.at(-1) === `STALE ${all}`, 'the list is marked stale');
  await first.untilCalled(20);
  await first.kill();

  const later: Caller[] = [];
  while (later.length < RESTARTS) {
    await later.at(-1)?.kill();
    const caller = new Caller(args);
    later.push(caller);
    await caller.untilCalled(20);
    await sleep(STAY_MS);
    expect(new Set(caller.sets)).toEqual(new Set([`STALE ${all}`]));
  }
  const last = later.at(-1)!;
  await cluster.startAll();
  await until(() => last.sets.at(-1) === `LIVE ${all}`, 'the list is live again');
  await last.untilCalled(100);

  const callers = [first, ...later];
  expect(callers.flatMap(({ failures }) => failures)).toEqual([]);
  expect(new Set(first.sets)).toEqual(new Set([`LIVE ${all}`, `STALE ${all}`]));
  expect(last.sets.filter((set, i) => set !== last.sets[i - 1])).toEqual([
    `STALE ${all}`,
    `LIVE ${all}`,
  ]);
  recordMeasurement('callers that started without a cluster', later.length);
  recordMeasurement('calls, of which none failed', sum(callers.map(({ calls }) => calls)));
}, 120_000);

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

test('servers that all died together with the cluster are served as suspects until an operator drops them', async () => {
  const cluster = await TestCluster.start();
  const servers = connect(cluster.endpoints);
  const options = { sessionTimeoutMs: SHORT_SESSION_MS };
  for (let port = 1; port <= SERVERS; port++) await servers.register('web', { port }, options);
  const caller = connect(cluster.endpoints);
  onTestFinished(() => caller.close());
  const discovery = await caller.discover('web').ready({ min: SERVERS });
  const counts = new Set<number>();
  discovery.subscribe(({ instances }) => void counts.add(instances.length));

  await Promise.all(cluster.members.map(({ name }) => cluster.kill(name)));
  await servers.close();
  await until(() => discovery.state === 'STALE', 'the list is marked stale');
  await cluster.startAll();
  const suspects = () => discovery.instances.filter(({ suspect }) => suspect).length;
  await until(() => suspects() === SERVERS, 'all of them are suspects', 30_000);
  expect(discovery.pick().service).toBe('web');
  expect(counts).toEqual(new Set([SERVERS]));
  expect((await caller.admin.dropSuspects('web')).instances).toBe(SERVERS);
  await until(() => discovery.state === 'CONFIRMED_EMPTY', 'the service is confirmed empty');
}, 120_000);
