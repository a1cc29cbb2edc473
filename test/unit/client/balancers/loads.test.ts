/** Counters of instances: kept while somebody counts on them, and forgotten afterwards. */
import { describe, expect, test } from 'vitest';
import { Loads } from '../../../../src/client/balancers/loads.js';

const some = (...ids: readonly string[]) => ids.map((id) => ({ id }));

describe('counters of requests under way', () => {
  test('are the same object for the same id, whatever changes of its instance', () => {
    const loads = new Loads();
    const load = loads.loadOf('a');
    load.active = 2;
    loads.retain({ before: some('a'), after: some('a', 'b') });
    expect(loads.loadOf('a')).toBe(load);
    expect(loads.get('a')?.active).toBe(2);
    expect(loads.get('never seen')).toBeUndefined();
  });

  test('outlive an instance that left with requests under way and comes back', () => {
    const loads = new Loads();
    loads.loadOf('a').active = 1;
    loads.retain({ before: some('a'), after: [] });
    expect(loads.get('a')?.active).toBe(1);
    loads.retain({ before: [], after: some('a') });
    loads.loadOf('a').active = 0;
    loads.retain({ before: [], after: some('b') });
    expect(loads.get('a')?.active).toBe(0);
  });

  test('are forgotten with an instance that left, as soon as it is idle', () => {
    const loads = new Loads();
    for (const id of ['idle', 'busy', 'stays']) loads.loadOf(id).active = id === 'busy' ? 1 : 0;
    loads.retain({ before: some('idle', 'busy'), after: [] });
    expect([loads.get('idle'), loads.get('busy')?.active]).toEqual([undefined, 1]);
    loads.get('busy')!.active = 0;
    loads.retain({ before: [], after: [] });
    expect([loads.get('busy'), loads.get('stays')?.active]).toEqual([undefined, 0]);
  });

  test('are each instance’s own, also of one that comes when another is forgotten', () => {
    const loads = new Loads();
    const ids = Array.from({ length: 100 }, (_, i) => `i${i}`);
    for (const [i, id] of ids.entries()) loads.loadOf(id).active = i;
    expect(ids.map((id) => loads.loadOf(id).active)).toEqual([...ids.keys()]);
    loads.retain({ before: some('i0'), after: [] });
    expect(loads.loadOf('new').active).toBe(0);
    loads.loadOf('new').active = 7;
    expect(ids.slice(1).map((id) => loads.loadOf(id).active)).toEqual([...ids.keys()].slice(1));
  });
});
