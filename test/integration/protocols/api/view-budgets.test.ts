/** Tests that the cached views of a member stay within budgets for all services together. */
import { expect, onTestFinished, test } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import {
  MAX_MEMORY_BUDGETS,
  type MemoryBudgets,
} from '../../../../src/common/model/memory-budgets.js';
import { CatalogCache } from '../../../../src/protocols/api/cache/catalog-cache.js';
import { createFaultHandler } from '../../../../src/protocols/api/fault-isolation.js';
import { SharedTicker } from '../../../../src/protocols/api/shared-ticker.js';
import { connect } from '../../../support/client/connect.js';
import { Harness, NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';

const LIGHT = { identities: ['ip:10.0.0.1'] };
const HEAVY = { identities: ['ip:10.0.0.2'] };
const TAG_BYTES = 16_000;
const OVERLOADED = expect.objectContaining({ code: 'OVERLOADED' });

async function start(budgets: Partial<MemoryBudgets>) {
  const harness = await Harness.start();
  const cache = new CatalogCache(
    {
      service: harness.member.service,
      onFault: createFaultHandler(NOOP_LOGGER),
      deps: systemTime,
      ticker: new SharedTicker(systemTime),
    },
    { ...MAX_MEMORY_BUDGETS, ...budgets },
  );
  const client = connect(harness.address);
  onTestFinished(async () => {
    cache.close();
    await client.close();
    await harness.stop();
  });
  const register = (service: string, port: number, version = 0) => {
    const value = `${version}`.padEnd(TAG_BYTES / 16, '.');
    const tags = Object.fromEntries(Array.from({ length: 16 }, (_, i) => [`route${i}`, value]));
    return client.register(
      service,
      { address: '10.0.0.9', port, tags },
      { id: `i${port}`, static: true },
    );
  };
  const watch = async (service: string, reader: typeof LIGHT) => {
    const view = cache.watch(service, reader, () => {});
    await view.ready();
    return view;
  };
  return { cache, register, watch };
}

test('the retained changes of all services fit one budget, and the latest are kept', async () => {
  const viewChanges = 20 * TAG_BYTES;
  const { register, watch } = await start({ viewChanges });
  const services = Array.from({ length: 10 }, (_, i) => `s${i}`);
  const views = await Promise.all(services.map((service) => watch(service, LIGHT)));
  for (const [port, service] of services.entries())
    for (let version = 0; version < 4; version++) await register(service, port + 1, version);
  const counts = views.map((view) => view.getState().since(1)?.length ?? 0);
  expect(counts.at(-1)).toBe(4);
  expect(counts.reduce((sum, count) => sum + count) * TAG_BYTES).toBeLessThan(viewChanges);
  for (const view of views) expect(view.getState().instances[0]!.tags.route0).toMatch(/^3/);
});

test('unused views make room, so a client can read more than the budget in turn', async () => {
  const { cache, register } = await start({ views: 4 * TAG_BYTES });
  for (let port = 1; port <= 8; port++) await register(`s${port}`, port);
  for (let i = 0; i < 16; i++)
    expect((await cache.read(`s${1 + (i % 8)}`, HEAVY, 'inspection')).instances).toHaveLength(1);
});

test('a service that does not fit is rejected, and the others and the catalog are served', async () => {
  const { cache, register, watch } = await start({ views: 5 * TAG_BYTES });
  for (let port = 1; port <= 8; port++) await register(port === 1 ? 'small' : 'large', port);
  const view = await watch('small', LIGHT);
  await expect(cache.read('large', HEAVY, 'inspection')).rejects.toEqual(OVERLOADED);
  expect((await cache.readAll(HEAVY, 'inspection')).services.get('large')).toHaveLength(7);
  expect(view.getState().instances).toHaveLength(1);
});

test('a client that watches many names loses its own views, not the largest of another', async () => {
  const { register, watch } = await start({ views: 12 * TAG_BYTES });
  const view = await watch('web', LIGHT);
  const empty = await Promise.all(Array.from({ length: 100 }, (_, i) => watch(`s${i}`, HEAVY)));
  for (let port = 1; port <= 3; port++) await register('web', port);
  expect(view.getState().instances).toHaveLength(3);
  expect(() => empty.at(-1)!.getState()).toThrow(OVERLOADED);
});
