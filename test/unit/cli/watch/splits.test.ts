import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { mergeByRevision } from '../../../../src/cli/watch/splits.js';

async function* stream(revisions: readonly number[], failure?: Error) {
  for (const revision of revisions) yield { event: { revision } };
  if (failure !== undefined) throw failure;
  await new Promise(() => {});
}

describe('mergeByRevision', () => {
  it('yields the elements of both streams in revision order to a slow reader', async () => {
    const seen: number[] = [];
    for await (const { event } of mergeByRevision(stream([1, 2, 5]), stream([3, 4, 6]))) {
      if (seen.push(event.revision) === 6) break;
      await setImmediate();
    }
    expect(seen).toEqual([1, 2, 3, 4, 5, 6]);
  });

  it('rejects when one stream fails while the other is idle', async () => {
    const failure = new Error('denied');
    await expect(mergeByRevision(stream([]), stream([], failure)).next()).rejects.toBe(failure);
  });
});
