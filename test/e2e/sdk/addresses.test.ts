/**
 * Tests which address a server advertises when it registers. Network namespaces simulate separate
 * hosts.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { MAIN } from '../../support/cluster.js';
import { until } from '../../support/drill.js';
import { mentioning } from '../../support/errors.js';
import { describeMissingNamespaceSupport, Hosts, type Program } from '../../support/hosts.js';
import { skipIfMissing } from '../../support/needs.js';

const REGISTERS = fileURLToPath(new URL('../../support/programs/registers.mjs', import.meta.url));
const HOLDS = fileURLToPath(new URL('../../support/programs/holds.mjs', import.meta.url));
const MEMBERS = { r1: '10.77.0.1', r2: '10.77.0.2', r3: '10.77.0.3' };
const NAMES = Object.entries(MEMBERS);
const REMOTE = `${MEMBERS.r1}:8655`;
/** Wait timeout, long enough for three members and a program to start. */
const PATIENCE_MS = 60_000;
const LIMIT = { timeout: 2 * PATIENCE_MS };

const missing = describeMissingNamespaceSupport();
let hosts: Hosts;
let folder: string;

beforeAll(() => {
  if (missing !== undefined) return;
  folder = mkdtempSync(join(tmpdir(), 'rollcall-hosts-'));
  hosts = new Hosts();
  const founders = NAMES.map(([name, address]) => `${name}=${address}:8656`).join(',');
  for (const [i, [name, address]] of NAMES.entries()) {
    hosts.add(name, `${address}/24`, `fd77::${i + 1}/64`);
    const place = ['--data-dir', join(folder, name), '--listen', '::', '--insecure'];
    hosts.run(name, MAIN, 'serve', '--name', name, '--initial-members', founders, ...place);
  }
  hosts.add('app', '10.77.0.4/24');
  hosts.add('new', 'fd77::5/64');
});

beforeEach((context) => skipIfMissing(context, missing));

afterAll(async () => {
  if (missing !== undefined) return;
  await hosts.close();
  rmSync(folder, { recursive: true });
});

function register(on: string, endpoints: string, terms: object = {}): Program {
  return hosts.run(on, REGISTERS, JSON.stringify({ endpoints, service: 'web', ...terms }));
}

const first = (program: Program, key: string) =>
  until(
    () => program.messages.find((said) => key in said),
    `${key}: ${program.errors}`,
    PATIENCE_MS,
  );

test(
  "a server on a member's host advertises the address that faces the other members, not loopback",
  LIMIT,
  async () => {
    const said = await first(register('r1', '127.0.0.1:8655'), 'address');
    expect(said).toMatchObject({ address: '10.77.0.1' });
    expect(said.why).toContain(`${MEMBERS.r1}:8655`);
  },
);

test("a stream-bound registration advertises a routable address, on a member's host and on a remote host", LIMIT, async () => {
  const beside = hosts.run('r2', HOLDS, '127.0.0.1:8655');
  expect(await first(beside, 'address')).toEqual({ address: MEMBERS.r2 });
  const away = hosts.run('app', HOLDS, REMOTE);
  expect(await first(away, 'address')).toEqual({ address: '10.77.0.4' });
});

test('the advertised address is detected from the member that responds, not from the first endpoint', LIMIT, async () => {
  const endpoints = `nowhere.invalid:8655,192.0.2.1:8655,${REMOTE}`;
  const said = await first(register('app', endpoints), 'address');
  expect(said).toMatchObject({ address: '10.77.0.4', why: expect.stringContaining(MEMBERS.r1) });
});

test('a server on an IPv6-only host advertises its IPv6 address', LIMIT, async () => {
  const said = await first(register('new', '[fd77::1]:8655'), 'address');
  expect(said).toMatchObject({ address: 'fd77::5' });
});

test(
  'registering a server that listens only on loopback fails unless an address is given explicitly',
  LIMIT,
  async () => {
    const { refused } = await first(register('app', REMOTE, { host: '127.0.0.1' }), 'refused');
    expect(refused).toEqual(mentioning('127.0.0.1', '0.0.0.0'));
    const options = { address: '127.0.0.1', id: 'mine' };
    const meant = register('app', REMOTE, { host: '127.0.0.1', options });
    expect(await first(meant, 'address')).toMatchObject({ address: '127.0.0.1' });
    expect((await first(meant, 'warning')).warning).toMatchInlineSnapshot(
      `"registered a loopback address, but a member runs on another machine; clients there cannot reach this instance"`,
    );
  },
);

test(
  "a detected address is updated when the host's address changes, but an explicit address is not",
  LIMIT,
  async () => {
    const chosen = register('app', REMOTE, { options: { id: 'chosen' } });
    const stated = register('app', REMOTE, { options: { id: 'stated', address: '10.77.0.4' } });
    await Promise.all([chosen, stated].map((program) => first(program, 'address')));
    hosts.removeAddress('app', '10.77.0.4/24');
    hosts.addAddress('app', '10.77.0.9/24');
    const moved = (program: Program) =>
      program.messages.some(
        ({ address, warning }) => address === '10.77.0.9' && warning === undefined,
      );
    await until(() => moved(chosen), `the new address: ${chosen.errors}`, PATIENCE_MS);
    expect(moved(stated)).toBe(false);
  },
);
