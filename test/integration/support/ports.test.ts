/**
 * Tests that `freePorts` never returns the same port twice, although an allocated port looks free
 * until a test listens on it.
 */
import { expect, test, vi } from 'vitest';

/** Loads a fresh instance of the module, as another worker or test run would have. */
function loadPorts() {
  vi.resetModules();
  return import('../../support/network/ports.js');
}

test('concurrent calls and concurrent test runs never get the same port', async () => {
  const allocated: number[] = [];
  for (const { freePorts } of [await loadPorts(), await loadPorts()]) {
    const batches = await Promise.all([freePorts(100), freePorts(100)]);
    allocated.push(...batches.flat());
  }
  expect(new Set(allocated).size).toBe(400);
});
