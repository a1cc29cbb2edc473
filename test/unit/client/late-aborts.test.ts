/** Tests when the load balancer counts a caller's abort as a timeout. */
import { expect, onTestFinished, test } from 'vitest';
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import type { CallTimes } from '../../../src/common/lib/latency-histogram.js';
import { instance } from '../../support/builders/instance.js';
import { TestTime } from '../../support/client/test-time.js';
import { seededRandom } from './balancers/support.js';

const ABORT = new DOMException('aborted', 'AbortError');
const repeat = (ms: number, count = 20) => new Array<number>(count).fill(ms);

/** Creates a balancer whose instance `a` has responded with these latencies, and `b` never. */
function createBalancer(latencies: readonly number[]) {
  const time = new TestTime();
  const stats = new Map<string, CallTimes>();
  const balancer = new LoadBalancer(
    {
      service: 's',
      time,
      random: seededRandom(),
      getSubsetSeed: () => 7,
      onHealthEvent: () => {},
      trackCalls: ({ id, times }) => void stats.set(id, times),
      onNewVersionFailure: () => {},
    },
    resolveBalancingConfig({}, UNSET_SETTINGS, ''),
  );
  onTestFinished(() => balancer.close());
  balancer.setInstances(['a', 'b'].map((id) => instance({ id })));
  const respond = (values: readonly number[]) => {
    for (const ms of values) balancer.acquire({ exclude: ['b'] })!.report('ok', ms);
  };
  respond(latencies);
  const acquire = () => balancer.acquire({ exclude: ['a'] })!;
  return { balancer, time, respond, acquire, countFailures: () => stats.get('b')?.failures ?? 0 };
}

test.each([
  ['a quick service', 995, 1, repeat(5)],
  ['a quick service', 500, 0, repeat(5)],
  ['a slow service', 3_000, 0, repeat(2_000)],
  ['a slow service', 10_000, 1, repeat(2_000)],
  ['a service with one slow response', 3_000, 1, [...repeat(5), 2_900]],
  ['a service with rare long polls', 25_000, 0, [30_000, ...repeat(5, 500)]],
  ['a service of unknown latency', 30_000, 0, [5]],
  ['a service of unknown latency', 61_000, 1, []],
])('for %s, an abort after %i ms counts as %i failures', async (_, ms, failures, latencies) => {
  const { time, acquire, countFailures } = createBalancer(latencies);
  const handle = acquire();
  await time.advance(ms);
  handle.reportError(ABORT);
  expect(countFailures()).toBe(failures);
});

test.each(['the signal of run', 'another signal'])(
  'late aborts through %s eject the instance, and are not retried',
  async (kind) => {
    const { balancer, time, acquire, countFailures } = createBalancer(repeat(5));
    let attempts = 0;
    for (let i = 0; i < 5; i++) {
      const controller = new AbortController();
      const hang = () =>
        new Promise((_, reject) => {
          attempts++;
          if (controller.signal.aborted) reject(ABORT);
          controller.signal.addEventListener('abort', () => reject(ABORT));
        });
      const signal = kind === 'another signal' ? undefined : controller.signal;
      const call = runWithRetries({ time, acquire, maxAttempts: 3 }, hang, {
        signal,
        idempotent: true,
      });
      await time.advance(3_000);
      controller.abort();
      await expect(call).rejects.toThrow();
    }
    expect([attempts, countFailures()]).toEqual([5, 5]);
    expect(balancer.describe('b').ejectedForMs).toBeGreaterThan(0);
  },
);

test('a slow response is forgotten after two windows, and the usual latency outlasts an idle hour', async () => {
  const { time, respond, acquire } = createBalancer([...repeat(5), 10_000]);
  for (let i = 0; i < 2; i++) {
    expect(acquire().classifyAbort(3_000)).toBe('cancelled');
    await time.advance(60_000);
    respond(repeat(5));
  }
  await time.advance(3_600_000);
  expect(acquire().classifyAbort(3_000)).toBe('error');
});

test('connects do not make the latency known', () => {
  const { balancer, acquire } = createBalancer([]);
  for (const ms of repeat(1)) balancer.acquire({ connectOnly: true })!.report('ok', ms);
  expect(acquire().classifyAbort(3_000)).toBe('cancelled');
});

test('neither a disposed handle nor an abort after the view has closed is a failure', async () => {
  const { balancer, time, acquire, countFailures } = createBalancer(repeat(5));
  const [disposed, aborted] = [acquire(), acquire()];
  await time.advance(3_000);
  disposed[Symbol.dispose]();
  balancer.close();
  aborted.reportError(ABORT);
  expect(countFailures()).toBe(0);
});
