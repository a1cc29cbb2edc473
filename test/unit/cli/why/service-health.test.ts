/** Tests the failing checks that `rollcall why SERVICE` lists. */
import { expect, test } from 'vitest';
import { explainServiceHealth } from '../../../../src/cli/explain-health.js';
import type { Instance } from '../../../../src/common/model/instance.js';

test("the long ID of a container's check does not displace its output", () => {
  const id = 'ip-10-0-12-34.eu-west-1.compute.internal-d90945654081';
  const output = 'the container web is paused';
  const checks = [{ id: `container:${id}`, status: 'critical', output, since: 0 }];
  const instance = { service: 'web', id, state: 'DOWN', checks } as unknown as Instance;
  expect(explainServiceHealth([instance], 60_000)).toEqual([
    expect.stringContaining(`${output} (output up to 1m old)`),
  ]);
});
