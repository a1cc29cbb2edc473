/** Tests the wait time of Consul's blocking queries. */
import { expect, test } from 'vitest';
import { parseWaitOptions } from '../../../../src/protocols/consul/query-options.js';

test('jitter shortens a wait by up to a sixteenth, and never extends it', () => {
  const query = new URLSearchParams('index=1&wait=16s');
  const waitsMs = [0, 0.5, 1].map((random) => parseWaitOptions(query, random)?.waitMs);
  expect(waitsMs).toEqual([16_000, 15_500, 15_000]);
});
