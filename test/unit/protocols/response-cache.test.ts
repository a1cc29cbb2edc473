import { expect, test, vi } from 'vitest';
import { cacheTextOnReuse } from '../../../src/protocols/api/cache/response-cache.js';

test('cacheTextOnReuse computes a result twice for each key, and then retains it', () => {
  const compute = vi.fn(({ text }: { text: string }) => text);
  const getText = cacheTextOnReuse('test', compute);
  const [empty, other] = [{ text: '' }, { text: 'a' }];
  expect([empty, empty, other, empty, empty].map(getText)).toEqual(['', '', 'a', '', '']);
  expect(compute.mock.calls.flat()).toEqual([empty, empty, other]);
});
