/** A short run of the coherence test. test/robustness/coherence has all faults. */
import { inject, test } from 'vitest';
import { checkCoherence } from '../../support/coherence/run.js';

test('long-running readers hold what new ones get, after concurrent operations', async () => {
  await checkCoherence({
    seed: inject('seed'),
    faults: ['slowClients', 'disconnect', 'clientPartition'],
  });
});
