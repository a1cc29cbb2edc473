/** The requests that bring an instance to its desired state. Each needs at most one write. */
import { isDeepStrictEqual } from 'node:util';
import {
  buildInstance,
  decodeInstance,
  decodeSpec,
  encodeInstance,
  instancePath,
} from '../../common/codec/instance.js';
import { applyUnmanagedSpec, hasSameMaintenance } from '../../common/model/extension-changes.js';
import { type CheckReport, pickResult } from '../../common/model/health-check.js';
import { asRevision } from '../../common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import { toClientExtension, toHealthSpec } from '../../common/model/instance-extension.js';
import type { TreeNode } from '../../common/model/node.js';
import type { Connection } from '../core/connection.js';
import {
  planGetInstanceNode,
  planUpdate,
  type RegisterResult,
} from '../discovery/catalog-operations.js';
import type { DesiredState } from './desired-state.js';
import type { GetCallOptions } from './resumable-session.js';

/** A desired state with the instance's ID and its actual address. */
export interface InstanceWrite extends Omit<DesiredState, 'fields'> {
  readonly spec: InstanceSpec;
}

/**
 * Takes charge of an instance that the session already owns, and writes only if it differs. Returns
 * undefined if the instance must be registered instead: it is gone, or has other protocol data.
 */
export async function adoptInstance(
  connection: Connection,
  write: InstanceWrite,
  getOptions: GetCallOptions,
): Promise<RegisterResult | undefined> {
  const readOwnedNode = async (): Promise<TreeNode | undefined> => {
    const plan = planGetInstanceNode(instancePath(write.spec.service, write.spec.id));
    const node = await connection.call(plan, getOptions());
    return node?.stat.owner === connection.sessionManager.id ? node : undefined;
  };
  let node = await readOwnedNode();
  const inherited = node && decodeInstance(node);
  if (node === undefined || inherited === undefined) return undefined;
  if (!isDeepStrictEqual(node.extension?.protocolData, write.protocolData)) return undefined;
  const spec = { ...write.spec, registeredAt: write.registeredAt ?? inherited.registeredAt };
  if (!isCurrent(node, { ...write, spec })) {
    await connection.call(planUpdate(spec, write, inherited.incarnation), getOptions());
    node = await readOwnedNode();
  }
  const instance = node && decodeInstance(node);
  return instance && { instance, revision: instance.revision };
}

/** Returns whether the node holds the desired instance. The output of a check does not count. */
function isCurrent({ data, extension }: TreeNode, write: InstanceWrite) {
  const { spec, checks } = write;
  const decode = (bytes: Uint8Array) => decodeSpec(spec.service, spec.id, bytes);
  const summarize = (reports: readonly CheckReport[]) =>
    new Map(reports.map((check) => [check.id, [check.kind, { ...pickResult(check), output: '' }]]));
  return (
    hasSameMaintenance(extension, toHealthSpec(checks, write)) &&
    isDeepStrictEqual(decode(data), decode(encodeInstance(spec))) &&
    isDeepStrictEqual(summarize(extension?.health.checks ?? []), summarize(checks))
  );
}

/** Returns the instance as the catalog holds it after an update at this revision and time. */
export function rebuildInstance(
  instance: Instance,
  write: InstanceWrite,
  writtenAt: { readonly revision: number; readonly time: number },
): Instance {
  const { override, checks = [], maintenance = [], annotations } = instance;
  const revision = asRevision(writtenAt.revision);
  const previous = toClientExtension({
    checks,
    maintenance,
    revision,
    ...(annotations && { annotations }),
  });
  const spec = toHealthSpec(write.checks, write);
  const { health } = applyUnmanagedSpec(previous, spec, { ...writtenAt, revision });
  const stat = { ...instance, modifyRevision: revision };
  const extension = toClientExtension(health);
  return buildInstance(write.spec, { stat, extension, ...(override && { override }) });
}
