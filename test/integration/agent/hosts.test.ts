/** Tests `rollcall hosts`, and `--host` of `rollcall drain` and `rollcall undrain`. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Failure, UsageError } from '../../../src/cli/errors.js';
import { createProgram } from '../../../src/cli/program.js';
import { formatAgentLabel } from '../../../src/model/session.js';
import { startTestCluster } from '../../../src/testing/index.js';

const DRAIN_ONE = ['drain', '--host', 'one', '--reason', 'reboot'];

/** Host `one` has two sessions, `two` has one, and `idle` has no instances. */
async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const register = (label: string, service: string, id: string, state?: 'DOWN') =>
    cluster.connect({ label }).register(service, { address: '10.0.0.1', port: 80 }, { id, state });
  await register(formatAgentLabel('two'), 'web', 'b');
  await register(formatAgentLabel('one'), 'web', 'a');
  await register(formatAgentLabel('one'), 'db', 'a', 'DOWN');
  await register('agent pid 7 on one', 'other', 'a');
  await cluster.connect({ label: formatAgentLabel('idle') }).session();
  const output = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const notes = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  const run = async (...words: string[]): Promise<string> => {
    output.mockClear();
    const args = [...words, '--endpoints', cluster.endpoints[0]!];
    await (await createProgram(args)).parseAsync(args, { from: 'user' });
    return output.mock.calls.map(([text]) => text).join('');
  };
  const client = cluster.connect();
  const listDrained = async () =>
    (await client.admin.overrides()).map(({ service, id }) => `${service}/${id}`).sort();
  return { client, run, notes, listDrained };
}

test('`hosts` lists each agent once, with the instances of all its sessions', async () => {
  const { run } = await setUp();
  const [header, ...rows] = (await run('hosts')).trimEnd().split('\n');
  expect(header!.split(/ +/)).toEqual(['HOST', 'STATE', 'UP', 'AGE', 'INSTANCES']);
  expect(rows).toEqual([
    expect.stringMatching(/^idle +UP +0\/0 /),
    expect.stringMatching(/^one +DEGRADED +1\/2 .* db\/a \(DOWN\), web\/a$/),
    expect.stringMatching(/^two +UP +1\/1 .* web\/b$/),
  ]);
  expect(JSON.parse(await run('hosts', '-o', 'json'))[1]).toMatchObject({
    host: 'one',
    state: 'DEGRADED',
    sessions: [{ label: 'agent one' }, { label: 'agent one' }],
    instances: [
      { service: 'db', id: 'a', state: 'DOWN' },
      { service: 'web', id: 'a', state: 'UP' },
    ],
  });
});

test('`drain --host` drains its instances and waits for callers, and `undrain` undoes it', async () => {
  const { client, run, notes, listDrained } = await setUp();
  await run(...DRAIN_ONE, '--dry-run');
  expect(await listDrained()).toEqual([]);
  expect(await run(...DRAIN_ONE)).toMatch(/web: 1 of 2 remain UP.*\none is drained/);
  expect(notes.mock.calls.join('')).toMatch(/waiting 250 ?ms/);
  expect(await listDrained()).toEqual(['db/a', 'web/a']);
  expect(await run('hosts')).toMatch(/one +DRAINING/);
  await client.admin.drain('web', 'b');
  await run('undrain', '--host', 'one');
  expect(await listDrained()).toEqual(['web/b']);
  await expect(run('undrain', '--host', 'one')).rejects.toBeInstanceOf(Failure);
});

test('`drain --host` needs --force if a service would have no instance left', async () => {
  const { client, run, listDrained } = await setUp();
  await client.admin.drain('web', 'b');
  await expect(run(...DRAIN_ONE)).rejects.toBeInstanceOf(Failure);
  expect(await listDrained()).toEqual(['web/b']);
  await run(...DRAIN_ONE, '--force');
  expect(await listDrained()).toEqual(['db/a', 'web/a', 'web/b']);
});

test('`drain` rejects an unknown host, and needs either instances or a host', async () => {
  const { run } = await setUp();
  await expect(run('drain', '--host', 'onw', '--reason', 'x')).rejects.toThrow(/onw.*one/);
  await expect(run(...DRAIN_ONE, 'web/b')).rejects.toBeInstanceOf(UsageError);
  await expect(run('drain', '--reason', 'x')).rejects.toBeInstanceOf(UsageError);
  expect(await run('drain', '--host', 'idle', '--reason', 'x')).toContain('no instances');
});
