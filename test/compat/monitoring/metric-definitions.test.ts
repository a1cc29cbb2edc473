/** promtool checks every metric, including those that a single member does not report. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { createMetrics } from '../../../src/server/member/metrics/metrics.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { SAMPLE_SCRAPE } from '../../support/server/metrics-reading.js';

test('promtool reports no lint errors for any metric definition', async (context) => {
  const metrics = createMetrics('0.1.0');
  metrics.setSource(() => SAMPLE_SCRAPE);
  metrics.request('Tree.Get', 'OK', 0.001);
  const text = await metrics.registry.metrics();
  const options = { input: text, encoding: 'utf8' } as const;
  const { error, status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], options);
  skipIfMissing(context, error === undefined ? undefined : 'promtool is not installed');
  expect(status, `${stdout}${stderr}`).toBe(0);
});
