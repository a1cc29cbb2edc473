/**
 * Builders for service summaries in tests, with defaults for every field that a test does not set.
 */

import type { ServiceSummary } from '../../../src/client/index.js';
import { evaluateHealth, type HealthInput } from '../../../src/common/catalog/service-health.js';
import type { ServiceHealth } from '../../../src/common/model/service-health.js';

const ZERO_COUNTS = { up: 0, starting: 0, draining: 0, down: 0, suspect: 0, expected: 0, lost: 0 };

export function makeServiceHealth(input: Partial<HealthInput> = {}): ServiceHealth {
  const calls = { requests: 0, failures: 0, windowMs: 60_000 };
  return evaluateHealth({
    hasVersionShortage: false,
    lacksPrimary: false,
    conflictingClaims: 0,
    ...ZERO_COUNTS,
    lastDeparture: undefined,
    calls,
    ...input,
  });
}

export function makeServiceSummary(fields: Partial<ServiceSummary> = {}): ServiceSummary {
  const withDefaults = {
    service: 'web',
    instances: fields.up ?? 0,
    since: 0,
    rollout: null,
    versions: null,
    ...ZERO_COUNTS,
    ...fields,
  };
  return {
    missing: Math.max(0, withDefaults.expected - withDefaults.up),
    ...makeServiceHealth(withDefaults),
    ...withDefaults,
  };
}
