/**
 * Tests the per-instance counters of in-flight requests: they are retained while in use, and
 * dropped afterwards.
 */
import { describe, expect, test } from 'vitest';
import { LoadTracker } from '../../../../src/client/balancers/load-tracker.js';

const withIds = (...ids: readonly string[]) => ids.map((id) => ({ id }));

describe('in-flight request counters', () => {
  test('an instance ID keeps the same load counter across list updates', () => {
    const loads = new LoadTracker();
    const load = loads.getOrCreate('a');
    load.active = 2;
    loads.pruneDeparted({ removed: withIds('a'), added: withIds('a', 'b') });
    expect(loads.getOrCreate('a')).toBe(load);
    expect(loads.get('a')?.active).toBe(2);
    expect(loads.get('never seen')).toBeUndefined();
  });

  test('a load counter survives when its instance leaves with requests in flight and then returns', () => {
    const loads = new LoadTracker();
    loads.getOrCreate('a').active = 1;
    loads.pruneDeparted({ removed: withIds('a'), added: [] });
    expect(loads.get('a')?.active).toBe(1);
    loads.pruneDeparted({ removed: [], added: withIds('a') });
    loads.getOrCreate('a').active = 0;
    loads.pruneDeparted({ removed: [], added: withIds('b') });
    expect(loads.get('a')?.active).toBe(0);
  });

  test('the load counter of a removed instance is dropped once it has no requests in flight', () => {
    const loads = new LoadTracker();
    for (const id of ['idle', 'busy', 'stays'])
      loads.getOrCreate(id).active = id === 'busy' ? 1 : 0;
    loads.pruneDeparted({ removed: withIds('idle', 'busy'), added: [] });
    expect([loads.get('idle'), loads.get('busy')?.active]).toEqual([undefined, 1]);
    loads.get('busy')!.active = 0;
    loads.pruneDeparted({ removed: [], added: [] });
    expect([loads.get('busy'), loads.get('stays')?.active]).toEqual([undefined, 0]);
  });

  test('each instance has its own load counter, including one added after another was dropped', () => {
    const loads = new LoadTracker();
    const ids = Array.from({ length: 100 }, (_, i) => `i${i}`);
    for (const [i, id] of ids.entries()) loads.getOrCreate(id).active = i;
    expect(ids.map((id) => loads.getOrCreate(id).active)).toEqual([...ids.keys()]);
    loads.pruneDeparted({ removed: withIds('i0'), added: [] });
    expect(loads.getOrCreate('new').active).toBe(0);
    loads.getOrCreate('new').active = 7;
    expect(ids.slice(1).map((id) => loads.getOrCreate(id).active)).toEqual(
      [...ids.keys()].slice(1),
    );
  });
});
