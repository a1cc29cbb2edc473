/** Commands for the checks and the maintenance mode of instances of the service `web`. */
import type { Row } from '../../../src/common/codec/checkpoint-row.js';
import { decodeInstance } from '../../../src/common/codec/instance.js';
import type { Register } from '../../../src/common/model/command.js';
import type {
  CheckDefinition,
  CheckResult,
  CheckSpec,
  CheckStatus,
  Probe,
} from '../../../src/common/model/health-check.js';
import type { ExpireCheck, ReportCheck } from '../../../src/common/model/health-commands.js';
import { asTerm, NO_INDEX } from '../../../src/common/model/id-types.js';
import type { ExtensionSpec } from '../../../src/common/model/instance-extension.js';
import { Tree } from '../../../src/server/state/state-machine.js';
import { type Driver, register } from './driver.js';

export const WEB = '/services/web';
export const A = `${WEB}/a`;
export const HOST = '10.0.0.1';
/** The fields that select the current registration of web/a. */
export const TARGET = { service: 'web', id: 'a', incarnation: NO_INDEX } as const;

export const TCP_PROBE: Probe = {
  target: { kind: 'tcp', host: HOST, port: 80 },
  intervalMs: 1_000,
  timeoutMs: 500,
  successesBeforePassing: 1,
  failuresBeforeCritical: 1,
};

/** Returns a passing check that the cluster times. */
export function ttlCheck(id: string, settings: Partial<CheckDefinition> = {}): CheckSpec {
  const definition = { ttlMs: 10_000, deregisterAfterMs: 60_000, protocolData: '', ...settings };
  return {
    id,
    kind: settings.probe?.target.kind ?? 'ttl',
    status: 'passing',
    output: '',
    definition,
  };
}

export function customCheck(id: string, status: CheckStatus, output = ''): CheckSpec {
  return { id, kind: 'custom', status, output };
}

export function managed(
  id: string,
  spec: Partial<ExtensionSpec> = {},
  options: Partial<Register> = {},
): Register {
  const extension = { checks: [], host: HOST, ...spec };
  return register(options.service ?? 'web', id, { isStatic: true, extension, ...options });
}

export function report(
  checkId: string,
  status: CheckStatus,
  details: Partial<CheckResult> = {},
): ReportCheck {
  return { kind: 'reportCheck', ...TARGET, checkId, result: { status, output: '', ...details } };
}

const toMode = (reason: string | undefined) => ({
  isEnabled: reason !== undefined,
  reason: reason ?? '',
});

export const setMaintenance = (reason: string | undefined) =>
  ({ kind: 'setMaintenance', ...TARGET, ...toMode(reason) }) as const;

export const setHostMaintenance = (reason: string | undefined) =>
  ({ kind: 'setHostMaintenance', host: HOST, ...toMode(reason) }) as const;

/** Returns the expiry that the leader would propose now for a check of web/a. */
export function expireCheck(
  { tree, term }: Driver,
  checkId: string,
  action: ExpireCheck['action'] = 'timeout',
): ExpireCheck {
  const { revision } = tree.extensions.timedChecksAt(A).find((check) => check.checkId === checkId)!;
  return { kind: 'expireCheck', path: A, checkId, revision, term: asTerm(term), action };
}

export function readInstance({ tree }: { readonly tree: Tree }, id = 'a') {
  const node = tree.get(`${WEB}/${id}`);
  return node && decodeInstance(node);
}

/** Returns a copy of the tree, loaded from its first checkpoint. */
export function reload(tree: Tree): Tree {
  const dirty = tree.takeDirty();
  const rows: Row[] = [];
  for (let slice = dirty.next(100); slice !== undefined; slice = dirty.next(100))
    rows.push(...slice.puts);
  const loader = Tree.load(tree.revision);
  loader.add(rows.sort((a, b) => Buffer.compare(a.key, b.key)));
  return loader.finish()!;
}
