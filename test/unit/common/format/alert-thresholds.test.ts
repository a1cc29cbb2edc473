/**
 * Checks that the web UI and the Prometheus alerts use the same thresholds for an unhealthy
 * service.
 */

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  isSlow,
  SLOW_BASELINE_FACTOR,
  SLOW_MIN_REQUEST_RATE,
  SLOW_MS,
} from '../../../../src/common/format/alert-thresholds.js';
import { HEALTH_REASONS } from '../../../../src/common/model/service-health.js';

const RULES = readFileSync('cluster/prometheus/rollcall.rules.yaml', 'utf8');

test('the Prometheus alert rules use the same latency thresholds as the web UI', () => {
  expect(RULES).toContain(`rollcall:service_p99_seconds > ${SLOW_MS / 1_000}\n`);
  expect(RULES).toContain(
    `rollcall:service_p99_seconds > ${SLOW_BASELINE_FACTOR} * quantile_over_time(0.5`,
  );
  expect(RULES).toContain(`le="+Inf"}[2m])) >= ${SLOW_MIN_REQUEST_RATE}\n`);
});

test('the alert rules select only health reasons that the members report', () => {
  const selectorMatches = [...RULES.matchAll(/service_health\{reason=~?"([^"]+)"/g)];
  const reasons = new Set(selectorMatches.flatMap((match) => match[1]!.split('|')));
  expect(Object.keys(HEALTH_REASONS).filter((reason) => !reasons.delete(reason))).toEqual([
    'empty',
    // Its alert uses `rollcall_region_failover`, which a more severe reason does not hide.
    'failed_over',
    'instances_lost',
    'instances_down',
    'idle',
    'ok',
  ]);
  expect([...reasons]).toEqual([]);
});

test('a service is not flagged as slow at low traffic, or when its latency is usually that high', () => {
  const callStats = { perSecond: 10, p99Ms: 1_500 };
  expect([
    isSlow(callStats, 400),
    isSlow(callStats, 800),
    isSlow({ ...callStats, perSecond: 1 }, 400),
  ]).toEqual([true, false, false]);
});
