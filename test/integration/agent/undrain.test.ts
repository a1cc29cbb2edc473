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
