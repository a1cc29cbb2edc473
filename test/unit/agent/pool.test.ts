import { expect, test, vi } from 'vitest';
import { Pool } from '../../../src/agent/catalog/pool.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';

test('a full pool evicts a resource without users, and rejects if there is none', () => {
  const pool = new Pool<{ close(): void }>({ time: systemTime, sizeMax: 2, name: 'things' });
  const acquire = (key: string) => pool.acquire(key, () => ({ close: vi.fn() }));
  const [first, second] = [acquire('a'), acquire('b')];
  expect(() => acquire('c')).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
  second.release();
  acquire('c');
  expect(second.resource.close).toHaveBeenCalledOnce();
  expect(acquire('a').resource).toBe(first.resource);
  expect(first.resource.close).not.toHaveBeenCalled();
});
