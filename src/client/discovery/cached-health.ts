/** Parses an instance's health and status from a line of the disk cache. */
import { parseCheck } from '../../common/catalog/reported-checks.js';
import type { JsonObject } from '../../common/codec/untrusted-json.js';
import { toAnnotations } from '../../common/model/annotations.js';
import { RollcallError } from '../../common/model/errors.js';
import type { HealthCheck, Maintenance } from '../../common/model/health-check.js';
import type { Instance } from '../../common/model/instance.js';
import { parseReasons } from '../../common/model/instance-status.js';

/**
 * A malformed entry is skipped. That cannot send traffic to a failing instance, because the line
 * also holds the state that its health implied.
 */
export function parseCachedHealth(
  metadata: JsonObject,
): Pick<Instance, 'checks' | 'maintenance' | 'annotations' | 'reasons' | 'suspect'> {
  const checks = toObjects(metadata.checks).flatMap(parseCachedCheck);
  const maintenance = toObjects(metadata.maintenance).flatMap(parseMaintenance);
  const annotations = toAnnotations(metadata.annotations ?? {});
  return {
    ...(checks.length > 0 && { checks }),
    ...(maintenance.length > 0 && { maintenance }),
    ...(annotations && { annotations }),
    ...(Array.isArray(metadata.reasons) && { reasons: parseReasons(metadata.reasons) }),
    ...(metadata.suspect === true && { suspect: true }),
  };
}

function toObjects(value: unknown): JsonObject[] {
  return Array.isArray(value) ? value.map((item) => item ?? {}) : [];
}

function parseCachedCheck(json: JsonObject): HealthCheck[] {
  const { id, kind, status, output, since } = json;
  if (typeof id !== 'string' || typeof since !== 'number' || typeof output !== 'string') return [];
  const flags = {
    timedOut: json.timedOut === true,
    connectFailed: json.connectFailed === true,
    recheckRevision: typeof json.recheckRevision === 'number' ? json.recheckRevision : undefined,
  };
  const check = parseCheck({ id, kind: String(kind), status: String(status), output, ...flags });
  if (check instanceof RollcallError) return [];
  return [{ ...check, since, ...(json.pending === true && { pending: true }) }];
}

function parseMaintenance({ scope, reason }: JsonObject): Maintenance[] {
  const isValid = (scope === 'instance' || scope === 'host') && typeof reason === 'string';
  return isValid ? [{ scope, reason }] : [];
}
