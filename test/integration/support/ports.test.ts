/** A port looks free until its owner listens, so it must not be handed out again in the meantime. */
import { expect, test, vi } from 'vitest';

/** Loads a fresh instance of the module, as another worker or test run would have. */
function loadPorts() {
  vi.resetModules();
  return import('../../support/ports.js');
}

test('concurrent calls and concurrent test runs never get the same port', async () => {
  const given: number[] = [];
  for (const { freePorts } of [await loadPorts(), await loadPorts()]) {
    const both = await Promise.all([freePorts(100), freePorts(100)]);
    given.push(...both.flat());
  }
  expect(new Set(given).size).toBe(400);
});
