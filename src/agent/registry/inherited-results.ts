/**
 * Decides with which results the checks of a redefined instance start. A change of the checks
 * neither takes a healthy instance out nor gives traffic to a failing one.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type CheckResult,
  type CheckSpec,
  type HealthCheck,
  pickResult,
  worstStatus,
} from '../../common/model/health-check.js';
import type { InstanceExtension } from '../../common/model/instance-extension.js';
import type { CommandProbe, LocalCheck } from './service-definition.js';

export type DefinedCheck = CheckSpec & Pick<LocalCheck, 'command'>;

interface CheckedRecord {
  readonly extension: InstanceExtension;
  readonly commands: ReadonlyMap<string, CommandProbe>;
}

/**
 * Returns the earlier check with the same target or command. The ID alone does not identify a check,
 * because default IDs are positions in a list. It decides only if the target is unknown: a TTL check
 * has none, and commands are not stored.
 */
export function findSameCheck(
  check: DefinedCheck,
  { extension, commands }: CheckedRecord,
): HealthCheck | undefined {
  const target = check.command?.args ?? check.definition?.probe?.target;
  const matches = extension.health.checks.filter(({ id, kind }) => {
    const earlier = commands.get(id)?.args ?? extension.definitions.get(id)?.probe?.target;
    if (earlier === undefined) return id === check.id && kind === check.kind;
    return isDeepStrictEqual(earlier, target);
  });
  return matches.find(({ id }) => id === check.id) ?? matches[0];
}

/**
 * Returns the result of a check that joins others, which is the worst of theirs. It has no
 * `recheckRevision`, so the first run confirms or ends a good status, whatever the thresholds.
 */
export function toProvisionalResult(others: readonly HealthCheck[]): CheckResult {
  const status = worstStatus(others);
  const worst = others.find((check) => check.status === status) ?? { status, output: '' };
  const { recheckRevision: _, ...result } = pickResult(worst);
  return { ...result, output: 'no result since the check was added' };
}
