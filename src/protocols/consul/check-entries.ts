/**
 * Converts the health of instances to Consul's checks. Checks are the only signal that tells a
 * Consul client whether an instance may be called, so they also carry the result of routing.
 */

import { explainEffective, receivesTraffic } from '../../common/catalog/routing.js';
import { describeTraffic } from '../../common/format/traffic-reasons.js';
import {
  type CheckStatus,
  type HealthCheck,
  type Maintenance,
  worstStatus,
} from '../../common/model/health-check.js';
import { type HostCheck, isHostEntry, listHostChecks } from '../../common/model/host-checks.js';
import { type Instance, isHealthy } from '../../common/model/instance.js';
import { getConsulCheckData, getConsulServiceData } from '../consul-common/metadata.js';
import { type ListedInstance, toNodeName } from '../consul-common/nodes.js';
import { toConsulServiceId, toConsulTags } from './json-entries.js';

export interface ConsulCheck {
  readonly Node: string;
  readonly CheckID: string;
  readonly Name: string;
  readonly Status: CheckStatus;
  readonly Notes: string;
  readonly Output: string;
  /** Empty for a check of the node. */
  readonly ServiceID: string;
  readonly ServiceName: string;
  readonly ServiceTags: readonly string[];
  readonly Type: string;
  /** Always empty, because a probe's definition may hold secrets. */
  readonly Definition: object;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
}

const NO_SERVICE = { ServiceID: '', ServiceName: '', ServiceTags: [] };

/**
 * Returns the checks for the agent endpoints: maintenance mode and the named checks, each with its
 * own status, regardless of routing.
 */
export function toAgentChecks(instance: Instance): ConsulCheck[] {
  return [...toMaintenanceChecks(instance), ...toNamedChecks(instance)];
}

/**
 * Returns the checks of an instance from `effectiveInstances`. One of them is critical exactly if
 * the instance receives no traffic.
 *
 * Some clients, such as Midway, call an instance that has any passing check. An instance of another
 * protocol therefore has a single synthetic check, and whatever Consul has no check for, such as a
 * drain, makes every check critical.
 */
export function toConsulChecks(instance: ListedInstance): ConsulCheck[] {
  if (instance.isPoolMember) return [];
  if (isHostEntry(instance)) return toAgentChecks(instance);
  const maintenanceChecks = toMaintenanceChecks(instance);
  const serfCheck = findCopiedSerfCheck(instance);
  const namedChecks =
    getConsulServiceData(instance) === undefined
      ? []
      : toNamedChecks(instance).filter(({ CheckID }) => CheckID !== serfCheck?.id);
  if (namedChecks.length === 0) return [...maintenanceChecks, toSyntheticCheck(instance)];
  const checks = [...maintenanceChecks, ...namedChecks];
  const hasCriticalCheck = checks.some(({ Status }) => Status === 'critical');
  if (instance.state === 'DOWN' && hasCriticalCheck) return checks;
  const Output = explainRouting(instance);
  if (!receivesTraffic(instance))
    return checks.map((check) =>
      check.Status === 'critical' ? check : { ...check, Status: 'critical', Output },
    );
  if (instance.suspect !== true) return checks;
  return checks.map((check) => {
    const Status = check.Status === 'warning' ? 'warning' : 'passing';
    return { ...check, Status, Notes: 'suspect', Output };
  });
}

/** Returns false if the instance's node comes from /v1/catalog/register. */
function hasAgent(instance: Instance): boolean {
  const node = getConsulServiceData(instance)?.node;
  return node === undefined || node.hasAgent === true;
}

/** Returns the `serfHealth` that a mirror stores with a copy. It is listed as a check of the node. */
function findCopiedSerfCheck(instance: Instance): HealthCheck | undefined {
  if (!hasAgent(instance)) return undefined;
  return instance.checks?.find(({ id }) => id === 'serfHealth');
}

/** Returns `serfHealth` if the node has an agent. */
export function toSerfChecks(instance: ListedInstance): ConsulCheck[] {
  if (!hasAgent(instance)) return [];
  const isFailed = instance.isPoolMember
    ? !isHealthy(instance)
    : findCopiedSerfCheck(instance)?.status === 'critical' && !receivesTraffic(instance);
  return [
    {
      ...createCheck(instance),
      ...NO_SERVICE,
      CheckID: 'serfHealth',
      Name: 'Serf Health Status',
      Status: isFailed ? 'critical' : 'passing',
      Output: isFailed ? 'Agent not live or unreachable' : 'Agent alive and reachable',
      Type: '',
    },
  ];
}

/** Returns the checks of an instance's node. The instance has only their IDs and statuses. */
export function toNodeChecks(instance: ListedInstance): ConsulCheck[] {
  const checks = listHostChecks(instance).map(({ id, status }) => {
    // A service that fails open is served in spite of a critical check.
    const Status = status === 'critical' && receivesTraffic(instance) ? 'passing' : status;
    return { ...createCheck(instance), ...NO_SERVICE, CheckID: id, Name: id, Status, Type: '' };
  });
  return [...toSerfChecks(instance), ...checks];
}

/** Returns whether all checks of an instance and its node are passing, without building them. */
export function isPassing(instance: Instance): boolean {
  return (
    receivesTraffic(instance) &&
    !hasWarning(instance) &&
    !hasWarning({ checks: listHostChecks(instance) })
  );
}

function hasWarning({ checks = [] }: { readonly checks?: readonly HostCheck[] }): boolean {
  return checks.some(({ status }) => status === 'warning');
}

/** Returns a passing check with the fields that all checks of the instance share. */
function createCheck(instance: Instance): ConsulCheck {
  const serviceId = toConsulServiceId(instance);
  return {
    Node: toNodeName(instance),
    CheckID: `service:${serviceId}`,
    Name: `Service '${instance.service}' check`,
    Status: 'passing',
    Notes: '',
    Output: '',
    ServiceID: serviceId,
    ServiceName: instance.service,
    ServiceTags: toConsulTags(instance),
    Type: 'ttl',
    Definition: {},
    CreateIndex: instance.createRevision,
    ModifyIndex: instance.revision,
  };
}

export function toNamedChecks(instance: Instance): ConsulCheck[] {
  return (instance.checks ?? []).map(({ id, kind, status, output }: HealthCheck) => {
    const data = getConsulCheckData(instance, id);
    return {
      ...createCheck(instance),
      ...(isHostEntry(instance) && { ...NO_SERVICE, Name: id }),
      ...(data !== undefined && { Name: data.name, Notes: data.notes }),
      CheckID: id,
      Status: status,
      Output: output,
      Type: kind,
    };
  });
}

function describeMaintenance(subject: 'node' | 'service', reason: string) {
  const Notes =
    reason ||
    `Maintenance mode is enabled for this ${subject}, but no reason was provided. This is a default message.`;
  return { Status: 'critical', Notes, Output: '', Type: 'maintenance', Definition: {} } as const;
}

/** Returns the check of a node in maintenance mode, which needs no instance. */
export function toNodeMaintenanceCheck(nodeName: string, reason: string): ConsulCheck {
  return {
    Node: nodeName,
    CheckID: '_node_maintenance',
    Name: 'Node Maintenance Mode',
    ...describeMaintenance('node', reason),
    ...NO_SERVICE,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

function toMaintenanceChecks(instance: Instance): ConsulCheck[] {
  return (instance.maintenance ?? []).map(({ scope, reason }: Maintenance): ConsulCheck => {
    const check = createCheck(instance);
    const { Node, ServiceID, CreateIndex, ModifyIndex } = check;
    if (scope === 'host')
      return { ...toNodeMaintenanceCheck(Node, reason), CreateIndex, ModifyIndex };
    return {
      ...check,
      ...describeMaintenance('service', reason),
      CheckID: `_service_maintenance:${ServiceID}`,
      Name: 'Service Maintenance Mode',
    };
  });
}

function toSyntheticCheck(instance: Instance): ConsulCheck {
  const { checks = [] } = instance;
  const routedStatus = hasWarning(instance) ? 'warning' : 'passing';
  const status = worstStatus(checks);
  const worstCheck = checks.find((check) => status !== 'passing' && check.status === status);
  const checkOutput = worstCheck && `check ${worstCheck.id} is ${status}: ${worstCheck.output}`;
  return {
    ...createCheck(instance),
    Status: receivesTraffic(instance) ? routedStatus : 'critical',
    Notes: instance.suspect ? 'suspect' : '',
    Output: [explainRouting(instance), checkOutput].filter(Boolean).join('; '),
  };
}

/** Returns why the instance receives no traffic or is a suspect, or else an empty string. */
function explainRouting(instance: Instance): string {
  if (receivesTraffic(instance) && !instance.suspect) return '';
  const { explanation } = describeTraffic(instance, explainEffective(instance));
  return instance.override?.reason ? `${explanation} ("${instance.override.reason}")` : explanation;
}
