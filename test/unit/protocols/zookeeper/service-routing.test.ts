/** Tests the cost of updating the routing of a service when its instances change. */
import { expect, test } from 'vitest';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { ServiceRouting } from '../../../../src/protocols/zookeeper/service-routing.js';

function createInstance(i: number, tags: Record<string, string>, weight = 1) {
  const revisions = { createRevision: asRevision(i), incarnation: asRevision(i) };
  return { id: `${i}`, port: 80, state: 'UP', weight, tags, ...revisions } as const;
}

test('the longest-running unapproved version changes when its oldest instance leaves', () => {
  const routing = new ServiceRouting();
  routing.setVersionPolicy({ approved: { tag: 'version', value: '7' } });
  for (const [i, version] of ['8', '9', '8'].entries())
    routing.set(`/${i}`, createInstance(i, { version }));
  expect(routing.update()).toEqual(['/1']);
  routing.set('/0', undefined);
  routing.update();
  expect(['/1', '/2'].map((path) => routing.isDisabled(path))).toEqual([false, true]);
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
