/** The conformance matrix for the protocols of a member, the SDK and the CLI. */

import { expect, test, vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';
import { describeDrainWaitRow } from '../../support/conformance/drain-wait-row.js';
import { describeMatrix, idFromAddress, serviceNameFor } from '../../support/conformance/matrix.js';
import { type Listeners, READERS } from '../../support/conformance/readers.js';
import { SITUATIONS } from '../../support/conformance/situations.js';
import { sampleRows } from '../../support/runner/property-runs.js';

/** Runs `rollcall url` in this process. Returns the ID of the instance that it prints, if any. */
async function runUrlCommand(listeners: Listeners, service: string): Promise<string | undefined> {
  const args = ['--endpoints', listeners.grpc, 'url', service];
  using stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await (await createProgram(args)).parseAsync(args, { from: 'user' });
  } catch (error) {
    expect(error).toMatchObject({ code: 'NO_INSTANCE' });
    return undefined;
  }
  return idFromAddress(new URL(String(stdout.mock.lastCall![0])).hostname);
}

describeMatrix({
  situations: sampleRows(SITUATIONS, 10),
  readers: READERS,
  network: '10.0',
  getPort: () => 80,
  describeRow(situation, getListeners) {
    // `rollcall url` prints one instance per run, so check only that the instance is eligible for
    // traffic, not the traffic shares.
    test('rollcall url prints a healthy instance that is eligible for traffic, or fails with NO_INSTANCE', async () => {
      const { shares, suspects = [] } = situation;
      const healthyIds = Object.keys(shares).filter((id) => !suspects.includes(id));
      const allowedIds = healthyIds.length === 0 ? [undefined] : healthyIds;
      expect(allowedIds).toContain(await runUrlCommand(getListeners(), serviceNameFor(situation)));
    });
  },
});

describeDrainWaitRow(READERS);
