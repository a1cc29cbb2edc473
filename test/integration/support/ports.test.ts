/** A port is free until whoever was given it listens there: nobody else may be given it meanwhile. */
import { afterEach, expect, test, vi } from 'vitest';
import { freePorts } from '../../support/ports.js';

afterEach(() => vi.unstubAllEnvs());

test('ports are given once, beside whichever worker', async () => {
  const given: number[] = [];
  for (const worker of ['1', '2', '3', '1']) {
    vi.stubEnv('VITEST_POOL_ID', worker);
    const both = await Promise.all([freePorts(40), freePorts(40)]);
    given.push(...both.flat());
  }
  expect(new Set(given).size).toBe(given.length);
});
