/** Long runs of the coherence test: running readers must hold what new ones get. */
import { expect, inject, test } from 'vitest';
import { checkCoherence, type Fault } from '../../support/coherence/run.js';

const FAULTS: readonly Fault[] = [
  'none',
  'disconnect',
  'disconnectAndRestart',
  'clientPartition',
  'slowClients',
  'memberPartition',
  'memberRestart',
  'agentRestart',
];
const seed = inject('seed');

test('readers are coherent after partitions and restarts', async () => {
  const faults = Array.from({ length: 4 }, () => FAULTS).flat();
  const failing = await checkCoherence({ seed, faults });
  // A few operations need a particular instance, which a seed may never provide.
  expect(failing.length, `operations that always failed: ${failing}`).toBeLessThan(3);
});

test('readers are coherent after a restore', async () => {
  await checkCoherence({ seed: seed + 1, faults: ['none', 'restore', ...FAULTS] });
});

test('readers are coherent when they return after a restore', async () => {
  await checkCoherence({ seed: seed + 3, faults: ['none', 'disconnectAndRestore'] });
});

test('readers are coherent when they leave a member that was cut off for long', async () => {
  const faults = ['none', 'longMemberPartition'] as const;
  await checkCoherence({ seed: seed + 4, faults, idleInstances: 1_001 });
});

test("readers are coherent in a catalog so large that Eureka's deltas are partial", async () => {
  await checkCoherence({ seed: seed + 2, faults: ['none', ...FAULTS], idleInstances: 1_001 });
});
