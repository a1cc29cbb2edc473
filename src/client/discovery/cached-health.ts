/** Parses an instance's health checks and maintenance mode from a line of the disk cache. */
import { parseCheck } from '../../catalog/reported-checks.js';
import type { JsonObject } from '../../codec/untrusted-json.js';
import { RollcallError } from '../../model/errors.js';
import type { HealthCheck, Maintenance } from '../../model/health-check.js';
import type { Instance } from '../../model/instance.js';

/**
 * A malformed entry is skipped. That cannot send traffic to a failing instance, because the line
 * also holds the state that its health implied.
 */
export function parseCachedHealth(metadata: JsonObject): Pick<Instance, 'checks' | 'maintenance'> {
  const checks = toObjects(metadata.checks).flatMap(parseCachedCheck);
  const maintenance = toObjects(metadata.maintenance).flatMap(parseMaintenance);
  return { ...(checks.length > 0 && { checks }), ...(maintenance.length > 0 && { maintenance }) };
}

function toObjects(value: unknown): JsonObject[] {
  return Array.isArray(value) ? value.map((item) => item ?? {}) : [];
}

function parseCachedCheck(json: JsonObject): HealthCheck[] {
  const { id, kind, status, output, since, timedOut } = json;
  if (typeof id !== 'string' || typeof since !== 'number' || typeof output !== 'string') return [];
  const check = parseCheck({ id, kind: String(kind), status: String(status), output });
  if (check instanceof RollcallError) return [];
  return [{ ...check, since, ...(timedOut === true && { timedOut }) }];
}

function parseMaintenance({ scope, reason }: JsonObject): Maintenance[] {
  const isValid = (scope === 'instance' || scope === 'host') && typeof reason === 'string';
  return isValid ? [{ scope, reason }] : [];
}
