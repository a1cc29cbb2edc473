/** Commands for managed instances of the service `web`, and a summary of their state. */
import { decodeInstance, instancePath } from '../../../src/common/codec/instance.js';
import type { Register } from '../../../src/common/model/command.js';
import type { CheckDefinition, CheckResult } from '../../../src/common/model/health-check.js';
import type { ReportCheck } from '../../../src/common/model/health-commands.js';
import { NO_INDEX } from '../../../src/common/model/id-types.js';
import type { Tree } from '../../../src/server/state/state-machine.js';
import { register } from './driver.js';

export const TTL_MS = 2_000;
export const CHECK_ID = 'ttl';
export const OWNER = ['ip:10.0.0.1'];

/** Registers an instance whose checks are passing. Instances with different ids differ in port. */
export function registerManaged(
  id: string,
  settings: Partial<CheckDefinition> = {},
  checkIds = [CHECK_ID],
): Register {
  const definition = { ttlMs: TTL_MS, deregisterAfterMs: 0, protocolData: '', ...settings };
  const kind = definition.probe?.target.kind ?? 'ttl';
  const checks = checkIds.map(
    (checkId) => ({ id: checkId, kind, status: 'passing', output: '', definition }) as const,
  );
  const port = 1 + (Number.parseInt(id, 36) % 65_000);
  return register('web', id, { port, isStatic: true, extension: { checks, host: '10.0.0.1' } });
}

export function reportCheck(id: string, result: Omit<CheckResult, 'output'>): ReportCheck {
  const target = { service: 'web', id, incarnation: NO_INDEX, checkId: CHECK_ID };
  return { kind: 'reportCheck', ...target, result: { ...result, output: '' } };
}

/** Returns the results of an instance's checks, such as "passing, timed out", or "gone". */
export function describeChecks(tree: Tree, id: string): string {
  const checks = tree.extensions.get(instancePath('web', id))?.health.checks;
  return (
    checks?.map(({ status, timedOut }) => (timedOut ? 'timed out' : status)).join(', ') ?? 'gone'
  );
}

/** Returns the ids of the instances that receive traffic. */
export function listServed(tree: Tree, ids: readonly string[]): readonly string[] {
  return ids.filter((id) => {
    const node = tree.get(instancePath('web', id));
    return node !== undefined && decodeInstance(node)?.state === 'UP';
  });
}
