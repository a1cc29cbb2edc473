/**
 * Tests the application's health check: its result determines the instance's state in the catalog,
 * even if the check throws or hangs.
 */
import { createServer } from 'node:http';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  HealthCheck,
  type HealthCheckOptions,
} from '../../../../src/integrations/servers/served.js';
import { until } from '../../../support/drill.js';
import { mentioning } from '../../../support/errors.js';
import { useServeFixture } from '../../../support/integrations/servers/setup.js';

const INTERVAL_MS = 100;

describe('the health check loop', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  function setUp(check: HealthCheckOptions['check']) {
    const verdicts: boolean[] = [];
    const troubles: string[] = [];
    const health = new HealthCheck({
      check,
      intervalMs: INTERVAL_MS,
      failures: 2,
      onStatusChange: (isUp) => void verdicts.push(isUp),
      onFailure: (error) => void troubles.push((error as Error).message),
    });
    return { health, verdicts, troubles };
  }

  test('two consecutive failed health checks mark a server down, and one success marks it up again', async () => {
    const answers = [true, false, true, false, false, false, true, true];
    const { health, verdicts } = setUp(() => answers.shift() ?? true);
    await health.start();
    expect(verdicts).toEqual([true]);
    await vi.advanceTimersByTimeAsync(INTERVAL_MS * 4);
    expect(verdicts).toEqual([true, false]);
    await vi.advanceTimersByTimeAsync(INTERVAL_MS * 3);
    expect(verdicts).toEqual([true, false, true]);
    health.stop();
  });

  test('a health check that throws, rejects or returns anything but true counts as failed', async () => {
    const checks = [
      () => {
        throw new Error('thrown');
      },
      () => Promise.reject(new Error('rejected')),
      () => 'yes' as unknown as boolean,
    ];
    const { health, verdicts, troubles } = setUp(() => checks.shift()?.() ?? true);
    await health.start();
    await vi.advanceTimersByTimeAsync(INTERVAL_MS * 2);
    expect(troubles).toEqual(['thrown', 'rejected', expect.any(String)]);
    expect(troubles[2]).toMatchInlineSnapshot(`"the health check did not return true"`);
    expect(verdicts).toEqual([false]);
    health.stop();
  });

  test('a hanging health check is aborted after one interval, and a later check can succeed', async () => {
    const under: AbortSignal[] = [];
    const openMost: number[] = [];
    const { health, verdicts, troubles } = setUp(({ signal }) => {
      under.push(signal);
      openMost.push(under.filter(({ aborted }) => !aborted).length);
      return under.length > 3 || new Promise<boolean>(() => undefined);
    });
    const first = health.start();
    await vi.advanceTimersByTimeAsync(INTERVAL_MS);
    await first;
    expect(verdicts).toEqual([]);
    await vi.advanceTimersByTimeAsync(INTERVAL_MS);
    expect(verdicts).toEqual([false]);
    await vi.advanceTimersByTimeAsync(INTERVAL_MS * 2);
    expect(verdicts).toEqual([false, true]);
    expect(troubles).toEqual(Array(3).fill(mentioning(String(INTERVAL_MS))));
    expect(openMost.slice(0, 4)).toEqual([1, 1, 1, 1]);
    health.stop();
  });

  test('a late result from a health check that already timed out is ignored', async () => {
    const answers: ((isFit: boolean) => void)[] = [];
    const { health, verdicts } = setUp(() => new Promise((resolve) => void answers.push(resolve)));
    void health.start();
    await vi.advanceTimersByTimeAsync(INTERVAL_MS * 2);
    answers[0]!(true);
    await vi.advanceTimersByTimeAsync(0);
    expect(verdicts).toEqual([false]);
    answers[2]!(true);
    await vi.advanceTimersByTimeAsync(0);
    expect(verdicts).toEqual([false, true]);
    health.stop();
  });

  test('a stopped health check loop runs no more checks and reports no more results', async () => {
    let begun = 0;
    let answer: (isFit: boolean) => void = () => undefined;
    const { health, verdicts } = setUp(() => {
      begun++;
      return new Promise((resolve) => {
        answer = resolve;
      });
    });
    const first = health.start();
    health.stop();
    await first;
    answer(true);
    await vi.advanceTimersByTimeAsync(INTERVAL_MS * 5);
    expect([begun, verdicts, vi.getTimerCount()]).toEqual([1, [], 0]);
  });
});

describe('health check results in the catalog', () => {
  const stage = useServeFixture();
  const server = () => createServer((_, response) => response.end());
  const state = async (service: string) => (await stage.find(service))?.state;
  const untilState = (service: string, wanted: string) =>
    until(async () => (await state(service)) === wanted, wanted);

  test('an instance goes UP, DOWN and UP again as its health check result changes', async () => {
    let isFit = true;
    const options = { health: () => isFit, healthIntervalMs: 20 };
    await stage.serve('checked', server(), options);
    expect(await state('checked')).toBe('UP');
    isFit = false;
    await untilState('checked', 'DOWN');
    isFit = true;
    await untilState('checked', 'UP');
  });

  test('a server whose health check has never passed registers as STARTING', async () => {
    let isFit = false;
    const options = { health: async () => isFit, healthIntervalMs: 60, healthFailures: 1_000 };
    await stage.serve('starting', server(), options);
    expect(await state('starting')).toBe('STARTING');
    isFit = true;
    await untilState('starting', 'UP');
  });

  test('a throwing health check and a throwing logger mark the instance DOWN without breaking the server', async () => {
    const fail = (): never => {
      throw new Error('thrown');
    };
    const logger = { debug: fail, info: fail, warn: fail, error: async () => fail() };
    const options = { health: fail, healthIntervalMs: 20, logger };
    const served = await stage.serve('throwing', server(), options);
    await untilState('throwing', 'DOWN');
    await served.stop();
    expect(served.registration?.state).toBe('CLOSED');
  });

  test('without a health check, an instance has the state that the application sets', async () => {
    const served = await stage.serve('said', server(), { state: 'STARTING' });
    expect(await state('said')).toBe('STARTING');
    await served.registration!.setState('UP');
    expect(await state('said')).toBe('UP');
  });
});
