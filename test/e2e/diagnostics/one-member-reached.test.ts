/**
 * Tests that an operator who can reach one member gets the true status of all, and that members
 * unreachable only from the operator's host are not reported as cluster faults. The members run on
 * separate simulated hosts, and the operator's host has no route to two of them.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { MEMBER_NAME, normalizeOutput } from '../../support/assertions/process-output.js';
import { MAIN } from '../../support/clusters/processes.js';
import {
  describeMissingNamespaceSupport,
  Hosts,
  type Program,
} from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const MEMBERS = { r1: '10.79.0.1', r2: '10.79.0.2', r3: '10.79.0.3' } as const;
type Name = keyof typeof MEMBERS;
const NAMES = Object.keys(MEMBERS) as Name[];
/** Test timeout, long enough for several commands in sequence on a busy machine. */
const TEST_OPTIONS = { timeout: 120_000 };

const skipReason = describeMissingNamespaceSupport();
const members = new Map<string, Program>();
let hosts: Hosts;
let dir: string;

beforeAll(async () => {
  if (skipReason !== undefined) return;
  dir = mkdtempSync(join(tmpdir(), 'rollcall-reached-'));
  hosts = new Hosts();
  const initialMembers = NAMES.map((name) => `${name}=${MEMBERS[name]}:8656`).join(',');
  for (const name of NAMES) {
    hosts.add(name, `${MEMBERS[name]}/24`);
    const listenArgs = ['--data-dir', join(dir, name), '--listen', MEMBERS[name], '--insecure'];
    const serveArgs = ['serve', '--name', name, '--initial-members', initialMembers];
    members.set(name, hosts.run(name, MAIN, ...serveArgs, ...listenArgs));
  }
  hosts.add('operator', '10.79.0.4/24');
  for (const name of ['r2', 'r3'] as const) hosts.partition('operator', MEMBERS[name]);
  expect(await run('status', '--wait', '--timeout', '60s')).toMatchObject({ code: 0 });
}, 90_000);

beforeEach((context) => skipIfMissing(context, skipReason));

afterAll(async () => {
  if (skipReason !== undefined) return;
  await hosts.close();
  rmSync(dir, { recursive: true });
});

const runOn = (host: string, ...args: readonly string[]) =>
  hosts.runToCompletion(host, MAIN, '--insecure', '--endpoints', `${MEMBERS.r1}:8655`, ...args);
const run = (...args: readonly string[]) => runOn('operator', ...args);

interface MemberRow {
  readonly name: string;
  readonly role: string;
  readonly follows: boolean;
  readonly reachability: string;
}

async function statusRows(): Promise<{ readonly leader: string; readonly members: MemberRow[] }> {
  return JSON.parse((await run('status', '-o', 'json')).out);
}

/** Returns the first two lines of `status` output, which report quorum and failure tolerance. */
const statusHeader = (out: string): string => out.split('\n').slice(0, 2).join('\n');
/**
 * Returns the last line of `doctor` output without the number of findings, which depends on the
 * machine.
 */
const doctorSummary = (out: string): string => out.trimEnd().split('\n').at(-1)!.split(':')[0]!;

test(
  "status and doctor report all members as healthy although two are unreachable from the operator's host",
  TEST_OPTIONS,
  async () => {
    const { code, out, err } = await run('status');
    expect({ code, err }).toEqual({ code: 0, err: '' });
    expect(normalizeOutput(statusHeader(out), { member: MEMBER_NAME })).toMatchInlineSnapshot(`
    "quorum      yes, 3 of 3 members follow <member>
    failures    survives 1 member failure"
  `);
    const { members: rows } = await statusRows();
    expect(rows.map(({ reachability }) => reachability)).toEqual([
      'yes',
      'no response',
      'no response',
    ]);
    const doctor = await run('doctor');
    expect(doctorSummary(doctor.out)).toMatchInlineSnapshot(`"3 members diagnosed"`);
    expect(doctor.out).toMatch(/^ok +quorum, members, /m);
    expect(normalizeOutput((await run('services', 'subscribers')).err)).toMatchInlineSnapshot(
      `"0 subscribers: 0 current, 0 behind, 0 stale"`,
    );
  },
);

test('status and doctor report only the hung member as faulty when one member hangs', {
  timeout: 240_000,
}, async () => {
  const { leader } = await statusRows();
  const hung = leader === 'r2' ? 'r3' : 'r2';
  members.get(hung)!.kill('SIGSTOP');
  await expect.poll(async () => (await run('status')).err, { timeout: 60_000 }).toContain(hung);
  const { code, out, err } = await run('status');
  expect(code).toBe(1);
  expect(normalizeOutput(err, { hung, member: MEMBER_NAME })).toMatchInlineSnapshot(
    `"error: <hung> is not responding to <member>: it may be restarting; wait up to a minute for it to return"`,
  );
  expect(normalizeOutput(statusHeader(out), { member: MEMBER_NAME })).toMatchInlineSnapshot(`
    "quorum      yes, 2 of 3 members follow <member>
    failures    one more failure stops writes"
  `);
  const doctor = await run('doctor');
  expect(normalizeOutput(doctorSummary(doctor.out), { hung })).toMatchInlineSnapshot(
    `"2 of 3 members diagnosed, without <hung>"`,
  );
  expect(doctor.out).not.toMatch(/^ok +(?! |on ).*disk/m);
  await expect
    .poll(async () => (await run('status')).err, { timeout: 120_000, interval: 5_000 })
    .toContain('restart it, even if its process is still running');
  members.get(hung)!.kill('SIGCONT');
  expect((await run('status', '--wait', '--timeout', '60s')).code).toBe(0);
});

test(
  'status through a partitioned member reports loss of quorum for that member only, not for the cluster',
  TEST_OPTIONS,
  async () => {
    const others = ['r2', 'r3'] as const;
    for (const name of others) hosts.partition('r1', MEMBERS[name]);
    await expect.poll(async () => (await run('status')).code, { timeout: 60_000 }).toBe(3);
    const { out, err } = await run('status');
    expect(statusHeader(out)).toMatchInlineSnapshot(`
      "quorum      NO at r1, 1 of 3 members responds
      failures    no writes through r1: 1 of 3 voters responds"
    `);
    expect(err.split('\n')[0]).toMatchInlineSnapshot(
      `"error: r1 has no quorum, so writes and consistent reads are unavailable through it"`,
    );
    expect(out + err).not.toMatch(/^no quorum|restart|empty/m);
    for (const name of others) hosts.reconnect('r1', MEMBERS[name]);
    expect((await run('status', '--wait', '--timeout', '60s')).code).toBe(0);
  },
);

test(
  '`rollcall status` with the admin token from one member’s data directory shows all members, although the others reject that token',
  TEST_OPTIONS,
  async () => {
    const ownerTokenFlags = ['--token-file', join(dir, 'r1', 'owner.token')];
    const enforceArgs = ['access', 'mode', 'enforce', '--allow-unauthenticated-peers', '--force'];
    await runOn('r1', ...ownerTokenFlags, 'access', 'grant', 'cert:ann', 'admin');
    expect(await runOn('r1', ...ownerTokenFlags, ...enforceArgs)).toMatchObject({
      code: 0,
      err: '',
    });
    const { code, out, err } = await runOn('r1', ...ownerTokenFlags, 'status');
    expect(normalizeOutput(statusHeader(out), { member: MEMBER_NAME })).toMatchInlineSnapshot(`
      "quorum      yes, 3 of 3 members follow <member>
      failures    survives 1 member failure"
    `);
    expect(out.match(/rejected/g)).toHaveLength(2);
    expect(code).toBe(0);
    expect(normalizeOutput(err)).toMatchInlineSnapshot(
      `"access rules are enforced, but any peer that joins as a member gets full access, and unauthenticated peers can join through r1, r2, r3: give all members certificates or a join secret, one member at a time: see "Authenticate members" in docs/operations/clustering.md"`,
    );
    expect(
      doctorSummary((await runOn('r1', ...ownerTokenFlags, 'doctor')).out),
    ).toMatchInlineSnapshot(`"3 members diagnosed"`);
    await runOn('r1', ...ownerTokenFlags, 'access', 'mode', 'open', '--force');
  },
);
