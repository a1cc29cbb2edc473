/** Tests when a blocking query on the whole catalog returns. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { DrainWaits } from '../../../../src/common/catalog/drain-wait.js';
import { createCatalogThrottle } from '../../../../src/protocols/consul/catalog-queries.js';
import { waitForNewResponse } from '../../../../src/protocols/http-common/blocking-query.js';
import { ResponseBody } from '../../../../src/protocols/http-common/response-body.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { createLease } from '../../../support/protocols/response-lease.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

test('the list of services ignores a further instance, and returns for a new service', async () => {
  const time = new FastForwardClock();
  const member = await ConsulHarness.start({ time });
  onTestFinished(() => member.stop());
  const register = (Name: string, ID: string) =>
    member.put('agent/service/register', { Name, ID, Port: 80 });
  await register('web', 'a');
  const index = (await member.request('/v1/catalog/services')).headers.get('x-consul-index');
  using record = vi.spyOn(DrainWaits.prototype, 'merge');
  const response = member.request(`/v1/catalog/services?index=${index}`);
  await expect.poll(() => record.mock.calls[0]?.[0].lagMs).toBe(1_000);
  await register('web', 'b');
  await time.advance(3_000);
  await register('db', 'c');
  expect((await response).body).toHaveProperty('db');
});

test.each([
  [100, 1_000],
  [2_000_000, 5_000],
])(
  'a response of %i bytes that always changes is returned every %i ms',
  async (bytes, intervalMs) => {
    vi.useFakeTimers({ now: 0 });
    onTestFinished(() => void vi.useRealTimers());
    const after = (ms: number, run: () => void) =>
      clearTimeout.bind(undefined, setTimeout(run, ms));
    let revision = 1;
    const [time, onDelay] = [{ nowMs: () => Date.now(), after }, vi.fn()];
    const wait = { after: 1, waitMs: 60_000, signal: new AbortController().signal };
    const query = {
      time,
      lease: createLease(),
      throttle: createCatalogThrottle(time, onDelay, wait.signal),
      read: async () => ({ lastChangeRevision: ++revision, clusterEpoch: '' }),
      encode: async () => ResponseBody.from(Buffer.alloc(bytes)),
    };
    for (const count of [1, 2, 3]) {
      await Promise.all([waitForNewResponse(query, wait), vi.runAllTimersAsync()]);
      expect(Date.now()).toBe(count * intervalMs);
    }
    expect(onDelay).toHaveBeenLastCalledWith(intervalMs);
  },
);
