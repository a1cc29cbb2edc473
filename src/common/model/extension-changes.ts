/**
 * Pure functions that compute an instance's extension after a change. The state machine applies
 * them, and members use them to recognize a request that would change nothing.
 */
import {
  type CheckDefinition,
  type CheckResult,
  type CheckSpec,
  type HealthCheck,
  isSameResult,
  type Maintenance,
  pickResult,
} from './health-check.js';
import type { ReportCheck } from './health-commands.js';
import { NO_INDEX, type Revision } from './id-types.js';
import type { ExtensionSpec, InstanceExtension } from './instance-extension.js';
import { evaluateProbe } from './probe-confirmation.js';

/** The revision and the time of the log entry that makes a change. */
interface Stamp {
  readonly revision: Revision;
  readonly time: number;
}

export const EMPTY_EXTENSION: InstanceExtension = {
  health: { checks: [], maintenance: [], revision: NO_INDEX },
  definitions: new Map(),
  writes: new Map(),
};

export function findCheck(
  extension: InstanceExtension | undefined,
  checkId: string,
): HealthCheck | undefined {
  return extension?.health.checks.find(({ id }) => id === checkId);
}

/**
 * Returns the extension of a registration, without an owner. `previous` is the extension of the
 * same owner's earlier registration, whose results and maintenance mode are kept.
 */
export function applyExtensionSpec(
  previous: InstanceExtension | undefined,
  { checks, protocolData, keepsOtherChecks }: ExtensionSpec,
  stamp: Stamp,
): InstanceExtension {
  const { owner: _, protocolData: __, ...kept } = previous ?? EMPTY_EXTENSION;
  let extension: InstanceExtension = {
    ...kept,
    health: { ...kept.health, revision: stamp.revision },
    ...(protocolData && { protocolData }),
  };
  for (const { id } of keepsOtherChecks ? [] : kept.health.checks)
    if (!checks.some((check) => check.id === id)) extension = withoutCheck(extension, id, stamp);
  for (const check of checks) extension = withCheck(extension, check, stamp);
  return extension;
}

/**
 * Like `applyExtensionSpec`, for an instance that is not managed. Its owner states its health
 * completely, so a spec without maintenance mode ends that mode.
 */
export function applyUnmanagedSpec(
  previous: InstanceExtension | undefined,
  spec: ExtensionSpec,
  stamp: Stamp,
): InstanceExtension {
  let extension = applyExtensionSpec(previous, spec, stamp);
  for (const mode of toMaintenanceModes(spec)) extension = withMaintenance(extension, mode, stamp);
  return extension;
}

/** Returns whether `applyUnmanagedSpec` would leave the maintenance mode as it is. */
export function hasSameMaintenance(
  extension: InstanceExtension | undefined,
  spec: ExtensionSpec,
): boolean {
  return toMaintenanceModes(spec).every(
    ({ scope, reason }) => getMaintenanceReason(extension, scope) === reason,
  );
}

function toMaintenanceModes({ maintenance, maintenanceScope }: ExtensionSpec) {
  const isOfHost = maintenanceScope === 'host';
  return [
    { scope: 'instance', reason: isOfHost ? undefined : maintenance },
    { scope: 'host', reason: isOfHost ? maintenance : undefined },
  ] as const;
}

/** Adds or replaces a check. One that the cluster times keeps its result, as in Consul. */
export function withCheck(
  extension: InstanceExtension,
  spec: CheckSpec,
  stamp: Stamp,
): InstanceExtension {
  const { id, kind, definition } = spec;
  const previous = findCheck(extension, id);
  const isTimed = definition !== undefined && kind !== 'custom';
  if (isTimed && previous !== undefined) {
    const { probers, ...result } = previous;
    const check = { ...result, kind, ...(probers && definition.probe && { probers }) };
    return storeCheck(extension, { check, definition }, stamp);
  }
  const check = toHealthCheck(spec, spec, getSince(previous, spec, stamp));
  return storeCheck(
    extension,
    { check: isTimed ? { ...check, pending: true } : check, definition },
    stamp,
  );
}

export function withoutCheck(
  extension: InstanceExtension,
  checkId: string,
  { revision }: Stamp,
): InstanceExtension {
  const checks = extension.health.checks.filter(({ id }) => id !== checkId);
  return {
    ...extension,
    health: { ...extension.health, checks, revision },
    definitions: withEntry(extension.definitions, checkId, undefined),
    writes: withEntry(extension.writes, checkId, undefined),
  };
}

/** Returns whether a result must be stored: it is the check's first, or has another status. */
export function isNewResult(check: HealthCheck, result: CheckResult): boolean {
  return check.pending === true || !isSameResult(check, result);
}

/** Records a result. One that is not new only advances the check's revision. */
export function withResult(
  extension: InstanceExtension,
  { check: previous, result }: { readonly check: HealthCheck; readonly result: CheckResult },
  stamp: Stamp,
): InstanceExtension {
  const check = isNewResult(previous, result)
    ? toHealthCheck(previous, result, getSince(previous, result, stamp))
    : previous;
  const definition = extension.definitions.get(check.id);
  return storeCheck(extension, { check, definition }, stamp);
}

/** Records a report. Returns the same extension if the report does not even restart the TTL. */
export function withReport(
  extension: InstanceExtension,
  {
    check,
    result,
    source,
  }: Pick<ReportCheck, 'result' | 'source'> & { readonly check: HealthCheck },
  stamp: Stamp,
): InstanceExtension {
  if (source === undefined) return withResult(extension, { check, result }, stamp);
  const definition = extension.definitions.get(check.id);
  if (source.kind === 'provisional') return storeCheck(extension, { check, definition }, stamp);
  const { isAccepted, hasMemberChanged, probers } = evaluateProbe(check, result, source);
  const accepted = isAccepted ? withResult(extension, { check, result }, stamp) : extension;
  const current = findCheck(accepted, check.id)!;
  if (current === check && !hasMemberChanged) return accepted;
  const stored = { check: { ...current, probers }, definition };
  return storeCheck(accepted, stored, stamp);
}

/** Starts the maintenance mode of a scope, or ends it if `reason` is undefined. */
export function withMaintenance(
  extension: InstanceExtension,
  { scope, reason }: { readonly scope: Maintenance['scope']; readonly reason: string | undefined },
  { revision }: Stamp,
): InstanceExtension {
  if (getMaintenanceReason(extension, scope) === reason) return extension;
  const others = extension.health.maintenance.filter((entry) => entry.scope !== scope);
  const maintenance = reason === undefined ? others : [...others, { scope, reason }];
  return { ...extension, health: { ...extension.health, maintenance, revision } };
}

export function getMaintenanceReason(
  extension: InstanceExtension | undefined,
  scope: Maintenance['scope'],
): string | undefined {
  return extension?.health.maintenance.find((entry) => entry.scope === scope)?.reason;
}

/** Returns the spec that registers the same checks, results and protocol data again. */
export function toExtensionSpec({
  health,
  definitions,
  protocolData,
}: InstanceExtension): ExtensionSpec {
  const checks = health.checks.map(({ since: _, probers: __, pending: ___, ...report }) => {
    const definition = definitions.get(report.id);
    return { ...report, ...(definition && { definition }) };
  });
  return { checks, ...(protocolData && { protocolData }) };
}

interface StoredCheck {
  readonly check: HealthCheck;
  readonly definition: CheckDefinition | undefined;
}

function storeCheck(
  extension: InstanceExtension,
  { check, definition }: StoredCheck,
  { revision }: Stamp,
): InstanceExtension {
  const { health, definitions, writes } = extension;
  const checks =
    findCheck(extension, check.id) === undefined
      ? [...health.checks, check]
      : health.checks.map((other) => (other.id === check.id ? check : other));
  return {
    ...extension,
    health: { ...health, checks, revision },
    definitions: withEntry(definitions, check.id, definition),
    writes: withEntry(writes, check.id, { revision }),
  };
}

function toHealthCheck(
  { id, kind }: Pick<HealthCheck, 'id' | 'kind'>,
  result: CheckResult,
  since: number,
): HealthCheck {
  return { id, kind, ...pickResult(result), since };
}

function getSince(previous: HealthCheck | undefined, result: CheckResult, stamp: Stamp): number {
  return previous?.status === result.status ? previous.since : stamp.time;
}

/** Returns a copy of the map with an entry set, or removed if `value` is undefined. */
function withEntry<Value>(
  map: ReadonlyMap<string, Value> | undefined,
  key: string,
  value: Value | undefined,
): ReadonlyMap<string, Value> {
  const copy = new Map(map);
  if (value === undefined) copy.delete(key);
  else copy.set(key, value);
  return copy;
}
