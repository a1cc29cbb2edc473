/** Tests what `holders`, `why` and `status` say about the nodes that the SDK's recipes create. */
import { once } from 'node:events';
import { hostname } from 'node:os';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { Client, OwnedKey } from '../../../src/client/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { errorWith } from '../../support/assertions/errors.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { connect } from '../../support/client/connect.js';
import { Harness, openDuplexStream } from '../../support/protocols/grpc/harness.js';
import { HttpHarness } from '../../support/protocols/http/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

let harness: Harness;
let admin: Client;
const clients: Client[] = [];
const tokens = { operator: '', web: '' };

const countChildren = async (path: string) => (await admin.get(path))?.stat.childCount;

/** Each host joins the queue after the previous one. */
async function enqueue(path: string, join: (client: Client, i: number) => Promise<unknown>) {
  for (const [i, client] of clients.entries()) {
    join(client, i).catch(() => {});
    await vi.waitUntil(async () => (await countChildren(path)) === i + 1, WAIT_TIMEOUT_MS);
  }
}

/** The first participant owns the only key, whose name is like that of a lock's waiter. */
async function createGroup(path: string): Promise<void> {
  const first = await clients[0]!.group(path).join({ value: 'shards-0' });
  await new Promise<void>((onOwned) => {
    const own = ({ signal }: OwnedKey) => {
      onOwned();
      return once(signal, 'abort');
    };
    first.share(['lock-seq-0000000001'], own).catch(() => {});
  });
  await clients[1]!.group(path).join({ value: 'shards-1' });
}

beforeAll(async () => {
  harness = await Harness.start();
  admin = connect(harness.address, { token: (await harness.readDataFile('owner.token')).trim() });
  tokens.operator = await admin.admin.access.createToken('operator', { roles: ['admin'] });
  tokens.web = await admin.admin.access.createToken('web', { service: 'web' });
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  for (const label of ['job pid 1 on host-a', 'job pid 2 on host-b', undefined])
    clients.push(connect(harness.address, { token: tokens.web, label }));
  await enqueue('/locks/web/report', (client) => client.lock('/locks/web/report').acquire());
  await enqueue('/locks/web/render', (client) =>
    client.semaphore('/locks/web/render', { limit: 2 }).acquire(),
  );
  await enqueue('/elections/web/main', (client, i) =>
    client.election('/elections/web/main').campaign(`candidate-${i}`),
  );
  await createGroup('/groups/web/workers');
});

afterAll(async () => {
  await Promise.all([admin, ...clients].map((client) => client.close()));
  await harness.stop();
});

function run(token: string, line: string): Promise<string> {
  vi.stubEnv('ROLLCALL_TOKEN', token);
  onTestFinished(() => void vi.unstubAllEnvs());
  return runInProcess(harness.address, line);
}

async function readRows(token: string, paths: string): Promise<Record<string, unknown>[]> {
  return JSON.parse(await run(token, `holders ${paths} -o json`));
}

test('`holders` lists holders, waiters and participants in order, with host and age', async () => {
  const rows = (await run(tokens.operator, 'holders'))
    .replace(/\S+ pid \d{3,} on \S+/g, 'DEFAULT')
    .replaceAll(` ${hostname()} `, ' here ')
    .replace(/ [\d.]+m?s /g, ' AGE ')
    .replace(/ {2,}/g, ' | ');
  expect(rows).toMatchInlineSnapshot(`
    "PATH | KIND | STATE | HOST | AGE | KEYS | VALUE | CLIENT
    /elections/web/main | election | leading | host-a | AGE | - | candidate-0 | job pid 1 on host-a
    /elections/web/main | election | waiting | host-b | AGE | - | candidate-1 | job pid 2 on host-b
    /elections/web/main | election | waiting | here | AGE | - | candidate-2 | DEFAULT
    /groups/web/workers | group | joined | host-a | AGE | 1 | shards-0 | job pid 1 on host-a
    /groups/web/workers | group | joined | host-b | AGE | 0 | shards-1 | job pid 2 on host-b
    /locks/web/render | semaphore of 2 | holding | host-a | AGE | - | - | job pid 1 on host-a
    /locks/web/render | semaphore of 2 | holding | host-b | AGE | - | - | job pid 2 on host-b
    /locks/web/render | semaphore of 2 | waiting | here | AGE | - | - | DEFAULT
    /locks/web/report | lock | holding | host-a | AGE | - | - | job pid 1 on host-a
    /locks/web/report | lock | waiting | host-b | AGE | - | - | job pid 2 on host-b
    /locks/web/report | lock | waiting | here | AGE | - | - | DEFAULT
    "
  `);
});

test('`holders` takes the name of a lock, and lists a node of overlapping paths once', async () => {
  const rows = await readRows(tokens.operator, 'web/report /locks/web/report /missing');
  expect(rows.map(({ state }) => state)).toEqual(['holding', 'waiting', 'waiting']);
  const session = await admin.admin.session(rows[0]!.session as number);
  expect(session).toMatchObject({ label: rows[0]!.client });
  expect(session!.paths).toContain(rows[0]!.node);
});

test("with a service's token, `holders` shows its own paths, and no others", async () => {
  await using _held = await admin.lock('/locks/payroll').acquire();
  const text = await run(tokens.web, 'holders');
  expect(text).toMatch(/\/locks\/web\/report.*only the paths that you may read are listed/s);
  expect(text).not.toContain('payroll');
  for (const line of ['holders payroll', 'why /locks/payroll'])
    await expect(run(tokens.web, line)).rejects.toEqual(errorWith('DENIED'));
  await expect(run(tokens.web, 'why payroll')).rejects.toThrow(/service/);
  expect(await readRows(tokens.web, 'web/report /groups/web')).toMatchObject([
    { kind: 'group', host: null, value: 'shards-0', keys: 1 },
    { kind: 'group', host: null, value: 'shards-1', keys: 0 },
    { kind: 'lock', host: 'host-a' },
    { kind: 'lock', host: 'host-b' },
    { kind: 'lock', host: hostname() },
  ]);
});

/** Hides the times, and this process. */
const redact = (text: string) =>
  text
    .replace(/\S+ pid \d{3,} on [^\s,]+/g, 'DEFAULT')
    .replace(/\b\d[\dms]*s\b( ago \([^)]+\))?/g, 'AGE')
    .replace(/0x\w+|(?<=token is )\d+/g, 'N');

test('`holders --group-key` and `why` name the owner of a key', async () => {
  const key = 'lock-seq-0000000001';
  expect(await readRows(tokens.operator, `--group-key ${key}`)).toMatchObject([
    { path: '/groups/web/workers', key, state: 'owned', host: 'host-a', value: 'shards-0' },
  ]);
  for (const target of [`/groups/web --group-key ${key}`, `/groups/web/workers/keys/${key}`])
    expect(redact(await run(tokens.operator, `why ${target}`))).toBe(
      `In /groups/web/workers, the key ${key} is owned by job pid 1 on host-a, which got it AGE.\nIts fencing token is N.\n`,
    );
  for (const command of ['holders', 'why'])
    await expect(run(tokens.operator, `${command} /groups --group-key absent`)).rejects.toThrow(
      'no group in /groups has the key absent',
    );
});

test('`why` explains a lock by its path or its name', async () => {
  const text = redact(await run(tokens.operator, 'why /locks/web/report'));
  expect(text).toMatchInlineSnapshot(`
    "The lock /locks/web/report has 1 holder:
      job pid 1 on host-a, which joined the queue AGE
    2 clients wait, in this order:
      job pid 2 on host-b, which joined the queue AGE
      DEFAULT, which joined the queue AGE
    If the holder hangs, stop its process. \`rollcall sessions remove N --reason REASON\` also takes all that it holds, but it may then run beside the next one.
    "
  `);
  expect(redact(await run(tokens.operator, 'why web/report'))).toBe(text);
  await expect(run(tokens.operator, 'why /locks/web/free')).rejects.toThrow('no client holds');
  await expect(run(tokens.operator, 'why /locks/web')).rejects.toMatchObject({
    hint: expect.stringContaining('`rollcall why /locks/web/render`'),
  });
});

test('`holders` names the keys that do not stop, and those that fail', async () => {
  const keys = ['a', 'b', 'c', 'd', 'poison'];
  const first = {
    path: '/stuck',
    lease: { secret: Buffer.alloc(16), renewal: 1, timeoutMs: 60_000 },
    keys: { offer: { keys } },
  };
  const headers = { authorization: `Bearer ${tokens.operator}` };
  const stream = openDuplexStream(
    harness.client,
    services.Coordination.Participate,
    first,
    headers,
  );
  onTestFinished(() => stream.cancel());
  await stream.next((response) => response.keys?.start.length === keys.length);
  const failing = { keys: [{ key: 'poison', error: 'a bad record' }] };
  stream.send({ keys: { offer: { keys: ['poison'] }, failing } });
  await stream.next((response) => response.keys?.stop.length === 4);
  const readStuck = async () =>
    (await readRows(tokens.operator, '/stuck'))[0]!.stuckKeys as string[];
  await harness.time.advance(10_000);
  await harness.advanceUntil(async () => (await readStuck()).length > 0);
  expect(await readRows(tokens.operator, '/stuck')).toMatchObject([
    { keys: 5, failingKeys: failing.keys },
  ]);
  expect((await readStuck()).sort()).toEqual(['a', 'b', 'c', 'd']);
  expect(await run(tokens.operator, 'holders /stuck')).toMatch(
    /STUCK +FAILING.*\n.* \w, \w, \w and 1 more +poison: a bad record/,
  );
});

test('when the last worker has crashed, `status`, `why` and the metric report its keys', async () => {
  const http = await HttpHarness.start();
  const own = http.harness;
  onTestFinished(() => http.stop());
  const runOwn = (line: string) => runInProcess(own.address, line);
  const readMetric = async () =>
    (await own.member.metrics.registry.metrics()).match(/^rollcall_group_unserved_keys.*/gm);
  const lease = { secret: Buffer.alloc(16), renewal: 1, timeoutMs: 2_000 };
  const first = { path: '/groups/a', lease, keys: { offer: { keys: ['x', 'y'] } } };
  const stream = openDuplexStream(own.client, services.Coordination.Participate, first);
  await stream.next((response) => response.keys?.start.length === 2);
  stream.cancel();
  await own.advanceUntil(async () => (await runOwn('why /groups/a')).includes('0 participants'));
  expect(await runOwn('status')).not.toContain('groups');
  // The missing `keys` records the crash for members that restart.
  await own.time.advance(5_000);
  await expect.poll(() => runOwn('tree list /groups/a')).toBe('shares\n');
  await own.time.advance(65_000);
  expect(await runOwn('status')).toContain(
    'groups      /groups/a: 2 of 2 keys have had no running owner for over a minute',
  );
  expect(await readMetric()).toEqual(['rollcall_group_unserved_keys{group="/groups/a"} 2']);
  const { body } = await http.request('/queues?hasUnservedKeys=true');
  expect(body.queues).toMatchObject([{ keyCounts: { unserved: 2 } }]);
  expect(redact(await runOwn('why /groups/a'))).toMatchInlineSnapshot(`
    "The group /groups/a has 0 participants and 2 keys: 2 without an owner.
      x has no owner, and has not been running for AGE
      y has no owner, and has not been running for AGE
    No worker is left. Start one or, if the group is no longer needed, run \`rollcall tree remove /groups/a --recursive\`.
    "
  `);
  const token = (await own.readDataFile('owner.token')).trim();
  await using owner = connect(own.address, { token });
  const caller = await owner.admin.access.createToken('prometheus', { roles: ['caller'] });
  const operator = await owner.admin.access.createToken('ann', { roles: ['admin'] });
  await owner.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const scrape = async (bearer: string) => {
    const headers = { authorization: `Bearer ${bearer}` };
    const text = await (await fetch(`${http.base}/metrics`, { headers })).text();
    return text.match(/(?<=^rollcall_group_unserved_keys).*/gm);
  };
  expect(await Promise.all([caller, operator].map(scrape))).toEqual([
    ['{group="(other)"} 2'],
    ['{group="/groups/a"} 2'],
  ]);
  vi.stubEnv('ROLLCALL_TOKEN', operator);
  onTestFinished(() => void vi.unstubAllEnvs());
  await runOwn('tree remove /groups/a --recursive');
  expect(await readMetric()).toBeNull();
});
