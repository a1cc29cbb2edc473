/** Tests that the deployment files and the reference agree with the longest drain wait. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SHUTDOWN_TIMEOUT_MS_DEFAULT } from '../../../src/client/registration/limits.js';
import { CACHING_DRAIN_WAIT_MS_MAX, DRAIN_WAIT_MS_MAX } from '../../../src/common/model/limits.js';

/** Allows for a pod's preStop hook, the drain's confirmation, deregistration and shutdown hooks. */
const MARGIN_MS = 15_000;

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

test.each([
  ['cluster/register/web.service', /^TimeoutStopSec=(\d+)$/m, 1_000],
  ['cluster/register/ecosystem.config.cjs', /kill_timeout: ([\d_]+)/, 1],
  ['cluster/systemd/rollcall-agent-leave.service', /^TimeoutStopSec=(\d+)$/m, 1_000],
  ['cluster/helm/examples/deployment.yaml', /terminationGracePeriodSeconds: (\d+)/, 1_000],
  ['docs/reference/drain-wait.md', /a stop timeout of (\d+) s/, 1_000],
])('%s allows the longest drain wait and the active requests', (path, pattern, unitMs) => {
  const timeoutMs = Number(pattern.exec(read(path))?.[1]?.replaceAll('_', '')) * unitMs;
  expect(timeoutMs).toBeGreaterThanOrEqual(
    CACHING_DRAIN_WAIT_MS_MAX + SHUTDOWN_TIMEOUT_MS_DEFAULT + MARGIN_MS,
  );
});

test('the reference has the limits that the code uses', () => {
  const [, section] = read('docs/reference/drain-wait.md').split(/^## /m);
  const limitsMs = [...section!.matchAll(/\| (\d+) s \|$/gm)].map(([, s]) => Number(s) * 1_000);
  expect(limitsMs).toEqual([CACHING_DRAIN_WAIT_MS_MAX, DRAIN_WAIT_MS_MAX]);
});
