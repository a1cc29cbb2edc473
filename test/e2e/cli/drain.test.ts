/** Tests `rollcall drain TARGET -- COMMAND`. */
import { describe, expect, test } from 'vitest';
import { UsageError } from '../../../src/cli/errors.js';
import { ACTIVE_REPORT_TTL_MS } from '../../../src/common/model/limits.js';
import { setUp, WAIT } from '../../support/cli/drain.js';

/** A younger member says that it may lack reports of active requests, which prolongs the wait. */
const SETTLED = { uptimeMs: ACTIVE_REPORT_TTL_MS };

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
      instance: {
        state: 'DRAINING',
        override: { reason: expect.stringMatching(/^running \S+, attempt \w+$/) },
      },
      printed: expect.stringContaining('until all callers are notified'),
    });
    expect(hasReturned).toBe(false);
    server.held[0]!.end();
    await done;
    expect(await readState()).toBe('UP');
  });

  test('runs COMMAND only after the request that a caller has on the instance', async () => {
    const { client, server, register, cli, run, command } = await setUp(SETTLED);
    await register();
    const web = await client.discover('web').ready({ min: 2 });
    using _other = web.acquire({ exclude: ['a'] });
    const request = web.acquire({ exclude: ['b'] });
    const steps: string[] = [];
    server.onCommand = async () => void steps.push('command');
    const done = run(`drain ${target} --`, ...command);
    await expect.poll(() => cli.printed, WAIT).toContain('waiting for 1 active request');
    steps.push('response');
    request.report('ok');
    await done;
    expect(steps).toEqual(['response', 'command']);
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

  test('keeps a drain that another operator sets meanwhile', async () => {
    const { server, read, register, run, command } = await setUp();
    await register();
    server.onCommand = () => run(`drain ${target} --reason disk`);
    await expect(run(`drain ${target} --`, ...command)).rejects.toThrow(/drained by.*disk/);
    expect(await read()).toMatchObject({ state: 'DRAINING', override: { reason: 'disk' } });
  });

  test('takes over from an attempt that has not started COMMAND, which then runs nothing', async () => {
    const { client, server, readState, register, cli, run, command } = await setUp(SETTLED);
    await register();
    const request = (await client.discover('web').ready({ min: 2 })).acquire({ exclude: ['b'] });
    let runCount = 0;
    server.onCommand = async () => void runCount++;
    const countWaits = () => cli.printed.match(/waiting for 1 active request/g)?.length;
    const first = run(`drain ${target} --`, ...command).catch(String);
    await expect.poll(countWaits, WAIT).toBe(1);
    const second = run(`drain ${target} --`, ...command);
    await expect.poll(countWaits, WAIT).toBe(2);
    request.report('ok');
    await second;
    expect([await first, runCount, await readState()]).toEqual([
      expect.stringContaining('meanwhile been drained'),
      1,
      'UP',
    ]);
  });

  test('runs only one of two overlapping commands', async () => {
    const { server, readState, register, run, command } = await setUp();
    await register();
    const restart = () => run(`drain ${target} --`, ...command);
    let runCount = 0;
    let late: unknown;
    server.onCommand = async () => {
      if (++runCount === 1) late = await restart().catch(String);
    };
    const results = await Promise.allSettled([restart(), restart()]);
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    expect([runCount, late, await readState()]).toEqual([
      1,
      expect.stringContaining('already drained'),
      'UP',
    ]);
  });

  test('undrains only when the instance has registered again, so that its checks are repeated', async () => {
    const { client, server, port, readState, cli, run, command } = await setUp();
    const checks = [{ id: 'ready', probe: '/' }];
    const options = { id: 'a', host: 'host1', checks };
    const register = () => client.register('web', { address: '127.0.0.1', port }, options);
    const old = await register();
    server.onCommand = () => old.close();
    const done = run(`drain ${target} --`, ...command);
    await expect.poll(() => cli.printed, WAIT).toContain('waiting: web');
    expect(cli.printed).not.toContain('undrained');
    await register();
    await done;
    expect(await readState()).toBe('UP');
  });

  test('fails every time while the instance is missing', async () => {
    const { client, server, startAgent, register, run, command } = await setUp();
    let agent!: Awaited<ReturnType<typeof startAgent>>;
    await register(async () => (agent = await startAgent([])));
    const restart = () => run(`drain ${target} --wait 500ms --`, ...command);
    server.onCommand = async () => {
      await agent.reload([]);
      await expect
        .poll(async () => (await client.instances('web')).instances, WAIT)
        .toHaveLength(1);
    };
    await expect(restart()).rejects.toMatchObject({ code: 124 });
    await expect(restart()).rejects.toThrow(/not registered|missing/);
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

describe('`drain SERVICE/ID -- COMMAND` for a server that returns under another ID', () => {
  const at = (port: number, address = '10.0.0.7') => ({ address, port });

  test('accepts only a new, healthy instance of the same host, and leaves no drain', async () => {
    const { client, server, cli, run, command } = await setUp();
    const old = await client.register('web', at(1));
    await client.register('web', at(2));
    server.onCommand = async () => {
      await old.close();
      await client.register('web', at(3, '10.0.0.8'));
    };
    const done = run(`drain web/${old.id} --`, ...command);
    await expect.poll(() => cli.printed, WAIT).toContain(`web/${old.id} is not registered`);
    const next = await client.register('web', at(4), { state: 'STARTING' });
    await expect.poll(() => cli.printed, WAIT).toContain(`web/${next.id} is STARTING`);
    await next.setState('UP');
    await done;
    expect(cli.printed).toContain(`web/${next.id} serves in place of web/${old.id}`);
    expect(await client.admin.overrides()).toEqual([]);
  });

  test('needs a successor for each instance, and finds them when it is repeated', async () => {
    const { client, server, run, command } = await setUp();
    const start = (port: number) => client.register('web', at(port), { host: 'node7' });
    const old = [await start(1), await start(2)];
    const line = `drain web/${old[0]!.id} web/${old[1]!.id} --wait 500ms --`;
    server.onCommand = async () => {
      for (const registration of old) await registration.close();
      await start(3);
    };
    await expect(run(line, ...command)).rejects.toMatchObject({ code: 124 });
    server.onCommand = async () => void (await Promise.all([start(4), start(5)]));
    await run(line, ...command);
    expect(await client.admin.overrides()).toEqual([]);
  });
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
    'web/b --reason x --delay 1s',
  ])
    await expect(run(`drain --force ${line}`), line).rejects.toBeInstanceOf(UsageError);
  expect(await client.admin.overrides()).toEqual([]);
});
