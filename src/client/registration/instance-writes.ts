/** The requests that bring an instance to its desired state when a registration starts. */
import { isDeepStrictEqual } from 'node:util';
import {
  buildInstance,
  decodeInstance,
  decodeSpec,
  encodeInstance,
  instancePath,
} from '../../codec/instance.js';
import { isRollcallError } from '../../model/errors.js';
import { getMaintenanceReason } from '../../model/extension-changes.js';
import type { CheckReport } from '../../model/health-check.js';
import { asRevision } from '../../model/id-types.js';
import { type Instance, type InstanceSpec, isHealthy } from '../../model/instance.js';
import { type ProtocolData, toClientExtension } from '../../model/instance-extension.js';
import type { TreeNode } from '../../model/node.js';
import type { Connection } from '../core/connection.js';
import type { OperationPlan } from '../core/operation.js';
import {
  planGetInstanceNode,
  planRegister,
  planRemoveCheck,
  planReportCheck,
  planSetMaintenance,
  planUpdate,
  type RegisterResult,
} from '../discovery/catalog-operations.js';
import { type WatchedRegisterResult, withNodeWatch } from './node-watch.js';
import type { GetCallOptions } from './resumable-session.js';

export interface DesiredInstance {
  readonly spec: InstanceSpec;
  readonly checks: readonly CheckReport[];
  /** The reason for maintenance mode, or undefined if the instance is not in it. */
  readonly maintenance: string | undefined;
  readonly options: {
    readonly takeover: boolean;
    readonly static: boolean;
    readonly protocolData?: ProtocolData | undefined;
  };
}

interface Writer {
  readonly connection: Connection;
  readonly getOptions: GetCallOptions;
}

/** Registers the instance, and records in `progress` whether a failure needs a rollback. */
export async function registerInstance(
  { connection, getOptions }: Writer,
  { spec, checks, maintenance, options }: DesiredInstance,
  progress: { mayBeRegistered: boolean },
): Promise<WatchedRegisterResult> {
  const { takeover, static: isStatic, protocolData } = options;
  // A register request cannot carry maintenance mode, so the instance is DOWN until that is set.
  const firstSpec = maintenance === undefined ? spec : { ...spec, state: 'DOWN' as const };
  let result: RegisterResult;
  const mayBeRegisteredAlready = progress.mayBeRegistered;
  progress.mayBeRegistered = true;
  try {
    const plan = planRegister(firstSpec, { takeover, static: isStatic, protocolData }, checks);
    if (maintenance === undefined)
      return await connection.call(withNodeWatch(plan, connection.watches), getOptions());
    result = await connection.call(plan, getOptions());
  } catch (error) {
    if (isRollcallError(error) && error.outcome === 'not-applied')
      progress.mayBeRegistered = mayBeRegisteredAlready;
    throw error;
  }
  const { instance } = result;
  await connection.call(planSetMaintenance(instance, maintenance), getOptions());
  const { revision } = await connection.call(planUpdate(spec, instance.incarnation), getOptions());
  const withMode = withMaintenanceReason(instance, maintenance);
  return { instance: rebuildInstance(withMode, spec, revision), revision };
}

/**
 * Takes charge of an instance that the session already owns, and writes only what differs. Returns
 * undefined if the instance must be registered instead: it is gone, or has other protocol data.
 */
export async function adoptInstance(
  writer: Writer,
  desired: DesiredInstance,
): Promise<RegisterResult | undefined> {
  const { connection, getOptions } = writer;
  const path = instancePath(desired.spec.service, desired.spec.id);
  const node = await readOwnedNode(writer, path);
  const { protocolData } = desired.options;
  if (node === undefined || !isDeepStrictEqual(node.extension?.protocolData, protocolData))
    return undefined;
  const plans = planChanges(node, desired);
  await Promise.all(plans.map((plan) => connection.call(plan, getOptions())));
  const currentNode = plans.length === 0 ? node : await readOwnedNode(writer, path);
  const instance = currentNode && decodeInstance(currentNode);
  return instance && { instance, revision: instance.revision };
}

async function readOwnedNode(
  { connection, getOptions }: Writer,
  path: string,
): Promise<TreeNode | undefined> {
  const node = await connection.call(planGetInstanceNode(path), getOptions());
  return node?.stat.owner === connection.sessionManager.id ? node : undefined;
}

/**
 * Returns the writes that turn the node into the desired instance. Those that can make it DOWN come
 * first, so that it is never UP in between unless it is UP before or after.
 */
function planChanges(node: TreeNode, desired: DesiredInstance): OperationPlan<unknown>[] {
  const instance = decodeInstance(node);
  if (instance === undefined) return [];
  const { service, id, incarnation, registeredAt, checks: current = [] } = instance;
  const { checks, maintenance } = desired;
  const spec = { ...desired.spec, registeredAt };
  const restricting: OperationPlan<unknown>[] = [];
  const others: OperationPlan<unknown>[] = [];
  const add = (isRestricting: boolean, plan: OperationPlan<unknown>) =>
    (isRestricting ? restricting : others).push(plan);
  if (maintenance !== getMaintenanceReason(node.extension, 'instance'))
    add(maintenance !== undefined, planSetMaintenance(instance, maintenance));
  const decode = (data: Uint8Array) => decodeSpec(service, id, data);
  if (!isDeepStrictEqual(decode(node.data), decode(encodeInstance(spec))))
    add(!isHealthy(spec), planUpdate(spec, incarnation));
  const obsolete = current.filter((old) => !checks.some((check) => check.id === old.id));
  // Obsolete checks count toward the limit, so all that do not keep the instance DOWN go first.
  for (const old of obsolete) add(old.status !== 'critical', planRemoveCheck(instance, old.id));
  for (const check of checks) {
    const old = current.find((candidate) => candidate.id === check.id);
    if (old?.status !== check.status || old.kind !== check.kind)
      add(check.status === 'critical', planReportCheck(instance, check));
  }
  return [...restricting, ...others];
}

export function withMaintenanceReason(instance: Instance, reason: string | undefined): Instance {
  const others = instance.maintenance?.filter(({ scope }) => scope !== 'instance') ?? [];
  const own = reason === undefined ? [] : [{ scope: 'instance' as const, reason }];
  return { ...instance, maintenance: [...others, ...own] };
}

/** Returns the instance as the catalog holds it after a write of its owner at this revision. */
export function rebuildInstance(
  instance: Instance,
  spec: InstanceSpec,
  writtenAt: number,
): Instance {
  const { override, checks = [], maintenance = [] } = instance;
  const revision = asRevision(writtenAt);
  const stat = { ...instance, modifyRevision: revision };
  const extension = toClientExtension({ checks, maintenance, revision });
  return buildInstance(spec, { stat, extension, ...(override && { override }) });
}
