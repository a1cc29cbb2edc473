import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { mergeByRevision } from '../../../../src/cli/watch/traffic-splits.js';

async function* stream(revisions: readonly number[], failure?: Error) {
  for (const revision of revisions) yield { event: { revision } };
  if (failure !== undefined) throw failure;
  await new Promise(() => {});
}

describe('mergeByRevision', () => {
  it('merging two watch streams gives a slow reader their events in revision order', async () => {
    const seen: number[] = [];
    for await (const { event } of mergeByRevision(stream([1, 2, 5]), stream([3, 4, 6]))) {
      if (seen.push(event.revision) === 6) break;
      await setImmediate();
    }
    expect(seen).toEqual([1, 2, 3, 4, 5, 6]);
  });

  it('merging two watch streams rejects when one fails while the other is idle', async () => {
    const failure = new Error('denied');
    await expect(mergeByRevision(stream([]), stream([], failure)).next()).rejects.toBe(failure);
  });
});
