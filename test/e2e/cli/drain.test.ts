/** Tests `rollcall drain TARGET -- COMMAND`. */
import { describe, expect, test } from 'vitest';
import { UsageError } from '../../../src/cli/errors.js';
import { setUp, WAIT } from '../../support/cli/drain.js';

describe.each(['web/a', '--host host1'])('`drain %s -- COMMAND`', (target) => {
  test('runs COMMAND once callers know of the drain, and returns when the check has passed', async () => {
    const { server, read, readState, register, cli, run, command } = await setUp();
    await register();
    let seen: unknown;
    server.onCommand = async () => {
      seen = { instance: await read(), printed: cli.printed };
      server.status = undefined;
    };
    let hasReturned = false;
    const done = run(`drain ${target} --`, ...command).then(() => {
      hasReturned = true;
    });
    await expect.poll(() => cli.printed, WAIT).toContain('waiting: web/a is DOWN');
    await expect.poll(() => server.held.length, WAIT).toBe(1);
    expect(seen).toMatchObject({
      instance: { state: 'DRAINING', override: { reason: expect.stringMatching(/^running \S+$/) } },
      printed: expect.stringContaining('until all callers are notified'),
    });
    expect(hasReturned).toBe(false);
    server.held[0]!.end();
    await done;
    expect(await readState()).toBe('UP');
  });

  test('keeps the drain if COMMAND fails, and lifts it when it is repeated', async () => {
    const { readState, register, run } = await setUp();
    await register();
    await expect(run(`drain ${target} -- sh -c`, 'exit 7')).rejects.toMatchObject({ code: 7 });
    expect(await readState()).toBe('DRAINING');
    await run(`drain ${target} -- sh -c true`);
    expect(await readState()).toBe('UP');
  });

  test('fails every time while the check fails, and the instance gets no traffic', async () => {
    const { server, readState, register, run } = await setUp();
    await register();
    server.status = 503;
    for (const _ of [1, 2])
      await expect(run(`drain ${target} --wait 1ms -- true`)).rejects.toMatchObject({
        code: 124,
        message: expect.stringContaining('web/a is DOWN'),
      });
    expect(await readState()).toBe('DOWN');
  });

  test('runs nothing in a dry run, for the last capacity, or over the drain of another operator', async () => {
    const { client, server, readState, register, run, command } = await setUp();
    await register();
    let runCount = 0;
    server.onCommand = async () => void runCount++;
    await run(`drain ${target} --dry-run --`, ...command);
    await client.admin.drain('web', 'b');
    await expect(run(`drain ${target} --`, ...command)).rejects.toThrow(/web/);
    expect(await readState()).toBe('UP');
    await client.admin.undrain('web', 'b');
    await run(`drain ${target} --reason disk`);
    await expect(run(`drain ${target} --`, ...command)).rejects.toThrow(/already drained.*disk/);
    expect([runCount, await readState()]).toEqual([0, 'DRAINING']);
  });
});

test('`drain --host -- COMMAND` waits for an instance that returns under another ID', async () => {
  const { client, server, cli, run, command } = await setUp();
  const at = (port: number) => ({ address: '10.0.0.7', port });
  const old = await client.register('web', at(1));
  server.onCommand = () => old.close();
  const done = run('drain --host 10.0.0.7 --', ...command);
  await expect.poll(() => cli.printed, WAIT).toContain('waiting: web has 0 of 1 instances');
  await client.register('web', at(2));
  await done;
  expect(cli.printed).not.toContain('warning');
});

test('`drain -- COMMAND` warns without a check, and does not trust a probe that is not repeated', async () => {
  const { client, port, readState, cli, run } = await setUp();
  const registration = await client.register('web', { address: '127.0.0.1', port }, { id: 'a' });
  await run('drain web/a -- true');
  expect(cli.printed).toContain('warning: no check confirms that web/a has started');
  await registration.reportCheck({ id: 'ready', kind: 'http', status: 'passing' });
  await expect(run('drain web/a -- true')).rejects.toThrow(/stays drained.*not repeated/);
  expect(await readState()).toBe('DRAINING');
});

test('`drain` rejects an incomplete or contradictory command line, and changes nothing', async () => {
  const { client, run } = await setUp();
  for (const line of [
    '-- true',
    'web/b --',
    'web/b --for 1m -- true',
    'web/b --host x -- true',
    'web/b --reason x --wait 1s',
  ])
    await expect(run(`drain --force ${line}`), line).rejects.toBeInstanceOf(UsageError);
  expect(await client.admin.overrides()).toEqual([]);
});
