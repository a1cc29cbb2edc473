/** Tests the end of a drain with each runner of checks. */
import { describe, expect, test } from 'vitest';
import { setUp, WAIT } from '../../support/cli/drain.js';

describe.each(['agent', 'SDK', 'member'] as const)('a check that the %s runs', (runner) => {
  test('runs at once after an undrain, and the instance is DOWN until it has passed', async () => {
    const { client, server, read, readState, runners, register } = await setUp();
    const id = await register(runners[runner]);
    // The SDK's check begins while its instance is STARTING, so its first interval is short.
    if (runner === 'SDK') await expect.poll(() => server.respondedProbes, WAIT).toBe(2);
    const cycle = async (probeCount: number) => {
      await client.admin.drain('web', id);
      await client.admin.undrain('web', id);
      expect(await read()).toMatchObject({ state: 'DOWN', reasons: ['no_result'] });
      await expect.poll(() => server.held.length, WAIT).toBe(probeCount);
    };
    server.status = undefined;
    await cycle(1);
    // The first probe has begun before the second drain, so its success does not count.
    await cycle(2);
    server.held[0]!.end();
    server.held[1]!.writeHead(503).end();
    await expect.poll(async () => (await read())?.reasons, WAIT).toEqual(['check_failed']);
    server.status = 200;
    await client.admin.drain('web', id);
    await client.admin.undrain('web', id);
    await expect.poll(readState, WAIT).toBe('UP');
    expect((await read())?.annotations?.recheckRevision).toBeUndefined();
  });
});

test('an undrain waits neither for a TTL check, nor for the checks of a static instance', async () => {
  const { client, port, startAgent } = await setUp();
  const agent = await startAgent([{ id: 'beat', ttl: '1h' }]);
  const target = { service: 'web', id: 'a', checkId: 'beat' };
  await agent.instances.report(target, { status: 'passing', output: '' }, agent.caller());
  const options = { id: 'static', static: true, checks: [{ id: 'up', probe: () => true }] };
  await (await client.register('web', { address: '10.0.0.3', port }, options)).ready();
  const readStates = async () => (await client.instances('web')).instances.map((it) => it.state);
  await expect.poll(readStates, WAIT).toEqual(['UP', 'UP', 'UP']);
  for (const id of ['a', 'static']) {
    await client.admin.drain('web', id);
    await client.admin.undrain('web', id);
    expect(await readStates()).toEqual(['UP', 'UP', 'UP']);
  }
});

test('the failure that led to a drain stays in `events` and `why` after the undrain', async () => {
  const { client, server, read, register, run, cli } = await setUp();
  await register();
  const cycle = async (status: number, reasons: string[]) => {
    await client.admin.drain('web', 'a');
    server.status = status;
    await client.admin.undrain('web', 'a');
    await expect.poll(() => read().then((it) => it?.reasons ?? []), WAIT).toEqual(reasons);
  };
  await cycle(503, ['check_failed']);
  await cycle(200, []);
  await cycle(200, []);
  for (const line of ['events -o wide', 'why web/a', 'why web']) {
    cli.printed = '';
    await run(line);
    expect(cli.printed).toMatch(/critical.*503/);
    expect(cli.printed).not.toContain('no result');
  }
});

test('`undrain` of several instances skips one whose drain has ended, but not an unknown one', async () => {
  const { client, register, run, cli } = await setUp();
  await register();
  await client.admin.drain('web', 'a');
  await expect(run('undrain web/a web/typo')).rejects.toThrow(/typo/);
  expect(await client.admin.overrides()).toHaveLength(1);
  await run('undrain web/b web/a');
  expect(cli.printed).toMatch(/web\/b has no drain of its own.*web\/a undrained/s);
  expect(await client.admin.overrides()).toEqual([]);
});
