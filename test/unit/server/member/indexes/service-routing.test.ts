/** Tests the cost of updating the routing of a service when its instances change. */
import { expect, test } from 'vitest';
import { ServiceRouting } from '../../../../../src/server/member/indexes/service-routing.js';

function createInstance(i: number, tags: Record<string, string>, weight = 1) {
  return { id: `${i}`, port: 80, state: 'UP', weight, tags } as const;
}

test('all unapproved versions are enabled while the approved one has no instance', () => {
  const routing = new ServiceRouting();
  routing.setVersionPolicy({ approved: { tag: 'version', value: '7' } });
  for (const [i, version] of ['7', '8', '9'].entries())
    routing.set(`/${i}`, createInstance(i, { version }));
  expect(routing.update()).toEqual(['/1', '/2']);
  routing.set('/0', undefined);
  expect(routing.update()).toEqual(['/1', '/2']);
  expect(['/1', '/2'].map((path) => routing.isDisabled(path))).toEqual([false, false]);
});

test('with a traffic split active, adding an instance costs the same number of tag lookups in a large service as in a small one', () => {
  const routing = new ServiceRouting();
  routing.setVersionPolicy({
    split: { tag: 'version', value: '8', oldValues: ['7'], weight: 10, seed: 's' },
  });
  let reads = 0;
  const join = (i: number): number => {
    const tags = {
      get version() {
        reads++;
        return i % 2 === 0 ? '7' : '8';
      },
    };
    reads = 0;
    routing.set(`/${i}`, createInstance(i, tags, i % 3));
    routing.update();
    return reads;
  };
  const costs = Array.from({ length: 1_000 }, (_, i) => join(i));
  expect(costs.at(-1)).toBe(costs[9]);
  expect(['/0', '/1', '/2'].map((path) => routing.isDisabled(path))).toEqual([true, true, false]);
});
