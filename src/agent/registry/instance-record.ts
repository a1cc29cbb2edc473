/** The agent's record of one instance, and the pure functions that change it. */

import { planRegister } from '../../client/discovery/catalog-operations.js';
import { mayLackPort, validateSpec } from '../../common/catalog/registration-spec.js';
import { buildInstance } from '../../common/codec/instance.js';
import { validateExtensionSpec } from '../../common/codec/instance-extension.js';
import { isDefaultTarget } from '../../common/health/default-probe.js';
import { validateProbeTarget } from '../../common/health/probe-target.js';
import {
  applyExtensionSpec,
  findCheck,
  isNewResult,
  toExtensionSpec,
  withMaintenance,
  withoutCheck,
  withResult,
} from '../../common/model/extension-changes.js';
import {
  type CheckResult,
  type CheckSpec,
  type HealthCheck,
  hasNoResponse,
  pickResult,
} from '../../common/model/health-check.js';
import { asRevision, NO_INDEX } from '../../common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import type { InstanceExtension, ManagedFilter } from '../../common/model/instance-extension.js';
import { validateName } from '../../common/model/path.js';
import type { Delegator } from '../../common/model/session.js';
import type { InstanceRef } from '../../protocols/api/managed-instances.js';
import { toIdentity } from './identities.js';
import { type DefinedCheck, findSameCheck, toProvisionalResult } from './inherited-results.js';
import type { CommandProbe, ServiceDefinition } from './service-definition.js';

export interface InstanceRecord {
  /** An empty address stands for the address of this host. */
  readonly spec: InstanceSpec;
  /** The service file or the engine's socket. Undefined for an instance of the local API. */
  readonly file: string | undefined;
  /** The run of the container whose labels define the instance. */
  readonly container?: { readonly id: string; readonly startedAt: string };
  /** Undefined stands for the agent's own credentials. */
  readonly token: string | undefined;
  /** For the token of a local client: how the cluster identified it when it accepted the instance. */
  readonly delegator?: Delegator | undefined;
  /** Set once that token has expired. The agent then keeps the instance with its own credentials. */
  readonly isDelegated?: boolean | undefined;
  /** Orders the registrations of this agent. It is unrelated to the cluster's revisions. */
  readonly incarnation: number;
  /** Set while another registration has taken over the ID. */
  readonly isReplaced?: boolean;
  readonly extension: InstanceExtension;
  /** The command checks, by check ID. */
  readonly commands: ReadonlyMap<string, CommandProbe>;
}

/** Stands in for the address of this host, which may not have been detected yet. */
const PLACEHOLDER_ADDRESS = '127.0.0.1';
const UNCONFIRMED_PORT: CheckResult = {
  status: 'critical',
  output: 'the port was closed, and the engine has not confirmed that the container still has it',
};

export function toKey({ service, id }: InstanceRef): string {
  return `${service}/${id}`;
}

export function isFromServiceFile({ file, container }: InstanceRecord): boolean {
  return file !== undefined && container === undefined;
}

/** Local changes have a time, but no revision. */
export function toStamp(time: number) {
  return { revision: NO_INDEX, time };
}

interface DefinitionOptions {
  readonly incarnation: number;
  readonly time: number;
  /** The checks whose status a new check takes. Without them, it has its initial status. */
  readonly earlierChecks?: readonly HealthCheck[] | undefined;
}

export function fromDefinition(
  {
    file,
    spec,
    checks,
    protocolData,
    token,
  }: Omit<ServiceDefinition, 'checks'> & { readonly checks: readonly DefinedCheck[] },
  previous: InstanceRecord | undefined,
  { incarnation, time, earlierChecks }: DefinitionOptions,
): InstanceRecord {
  const isSameServer = previous?.spec.address === spec.address && previous.spec.port === spec.port;
  let extension = previous?.extension;
  const specs: CheckSpec[] = [];
  for (const check of checks) {
    const same = previous && findSameCheck(check, previous);
    // `applyExtensionSpec` would keep the result of the other check that had this ID.
    if (extension && same?.id !== check.id)
      extension = withoutCheck(extension, check.id, toStamp(time));
    const awaitsNewServer = !isSameServer && isDefaultTarget(check.definition?.probe?.target);
    // A better initial status is one that the file states.
    const isProvisional =
      earlierChecks !== undefined && check.status === 'critical' && !awaitsNewServer;
    const result = same ?? (isProvisional ? toProvisionalResult(earlierChecks) : check);
    specs.push({ ...check, ...pickResult(result) });
  }
  const extensionSpec = { checks: specs, ...(protocolData && { protocolData }) };
  const record: InstanceRecord = {
    spec: { ...spec, registeredAt: previous?.spec.registeredAt ?? time },
    file,
    token,
    incarnation,
    ...(previous?.isReplaced && { isReplaced: true }),
    extension: applyExtensionSpec(extension, extensionSpec, toStamp(time)),
    commands: new Map(checks.flatMap(({ id, command }) => (command ? [[id, command]] : []))),
  };
  return isSameServer && previous.spec.state !== 'STARTING' ? record : withStartupState(record);
}

function isDefaultCheck({ extension }: InstanceRecord, checkId: string): boolean {
  return isDefaultTarget(extension.definitions.get(checkId)?.probe?.target);
}

/** Makes an instance with a default probe STARTING if that probe is critical, and otherwise UP. */
function withStartupState(record: InstanceRecord): InstanceRecord {
  const check = record.extension.health.checks.find(({ id }) => isDefaultCheck(record, id));
  if (check === undefined) return record;
  const state = check.status === 'critical' ? 'STARTING' : 'UP';
  return { ...record, spec: { ...record.spec, state } };
}

/** Returns the same record if the check is gone, or the result does not change it. */
export function recordResult(
  record: InstanceRecord,
  { checkId, result }: { readonly checkId: string; readonly result: CheckResult },
  time: number,
): InstanceRecord {
  const check = findCheck(record.extension, checkId);
  if (check === undefined || !isNewResult(check, result)) return record;
  const extension = withResult(record.extension, { check, result }, toStamp(time));
  const changed = { ...record, extension };
  const next = record.spec.state === 'STARTING' ? withStartupState(changed) : changed;
  // A default probe also fails while the port stays open. A container has a port check besides.
  const hasReopened =
    hasNoResponse(check) && result.status === 'passing' && !isDefaultCheck(record, checkId);
  const engineCheck = findEngineCheck(record);
  if (!hasReopened || engineCheck === undefined) return next;
  // Another process may have the port now. A restarting engine assigns ports before it responds.
  return recordResult(next, { checkId: engineCheck.id, result: UNCONFIRMED_PORT }, time);
}

/** Returns whether a container's port has reopened since the engine last reported on it. */
export function hasUnconfirmedPort(record: InstanceRecord): boolean {
  return findEngineCheck(record)?.output === UNCONFIRMED_PORT.output;
}

function findEngineCheck({ container, extension }: InstanceRecord): HealthCheck | undefined {
  return container && extension.health.checks.find(({ kind }) => kind === 'custom');
}

/** Returns the record with all its checks critical and without a result. */
export function resetChecks(record: InstanceRecord, output: string, time: number): InstanceRecord {
  const extensionSpec = toExtensionSpec(record.extension);
  const checks = extensionSpec.checks.map(({ timedOut: _, connectFailed: __, ...check }) => {
    return { ...check, status: 'critical' as const, output };
  });
  const extension = applyExtensionSpec(undefined, { ...extensionSpec, checks }, toStamp(time));
  const { maintenance } = record.extension.health;
  const health = { ...extension.health, maintenance };
  return withStartupState({ ...record, extension: { ...extension, health } });
}

/**
 * Makes the checks critical whose TTL is shorter than the time for which the agent was stopped.
 * Returns the same record if there are none.
 */
export function expireChecks(
  record: InstanceRecord,
  downtimeMs: number,
  time: number,
): InstanceRecord {
  const result = { status: 'critical', output: 'no result while the agent was stopped' } as const;
  const { health, definitions } = record.extension;
  // An engine's result has no TTL. It expires too, because another container may have the port now.
  return health.checks
    .filter(({ id }) => (definitions.get(id)?.ttlMs ?? 0) < downtimeMs)
    .reduce((current, { id: checkId }) => recordResult(current, { checkId, result }, time), record);
}

/** Returns whether the instance has a command check, even if the record lacks its command. */
export function hasCommandCheck({ extension }: InstanceRecord): boolean {
  return extension.health.checks.some(({ kind }) => kind === 'custom');
}

/** Returns whether the check gets its results from heartbeats, and not from the agent. */
export function isTtlCheck(record: InstanceRecord, checkId: string): boolean {
  const { extension, commands, container } = record;
  if (container !== undefined) return false;
  return extension.definitions.get(checkId)?.probe === undefined && !commands.has(checkId);
}

/** Returns an error message if the cluster would reject the instance, or a check cannot run. */
export function validateRecord(record: InstanceRecord, host: string): string | undefined {
  const { spec, extension } = record;
  const idError = validateName(spec.id);
  if (idError !== undefined) return `id: ${idError}`;
  for (const { id } of extension.health.checks) {
    const { ttlMs = 0, probe } = extension.definitions.get(id) ?? {};
    if (isTtlCheck(record, id) && ttlMs === 0)
      return `check "${id}" has no TTL and nothing to probe: give it one of them`;
    const targetError = probe && validateProbeTarget(probe.target);
    if (targetError !== undefined) return `check "${id}": ${targetError}`;
  }
  return (
    validateSpec(
      { ...spec, address: spec.address || PLACEHOLDER_ADDRESS },
      mayLackPort(extension.protocolData),
    ) ??
    validateExtensionSpec({ ...toExtensionSpec(extension), host }) ??
    validateEncoding(spec)
  );
}

/** Returns an error message if the SDK could not send the instance, for example for its size. */
function validateEncoding(spec: InstanceSpec): string | undefined {
  try {
    planRegister(spec, {});
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

export function matchesFilter({ spec, extension }: InstanceRecord, filter: ManagedFilter): boolean {
  const { id = spec.id, idPrefix = '', checkId } = filter;
  const hasCheck = checkId === undefined || findCheck(extension, checkId) !== undefined;
  return spec.id === id && spec.id.startsWith(idPrefix) && hasCheck;
}

export interface HostView {
  readonly host: string;
  /** The address of this host, or an empty string if it is not known yet. */
  readonly address: string;
  /** The reason, if the host is in maintenance mode. */
  readonly maintenance: string | undefined;
}

/** Returns the instance as a member would hold it if it were a managed instance. */
export function toInstance(record: InstanceRecord, view: HostView): Instance {
  const { spec, token } = record;
  const incarnation = asRevision(record.incarnation);
  const revisions = { incarnation, createRevision: incarnation, modifyRevision: incarnation };
  const mode = { scope: 'host', reason: view.maintenance } as const;
  const owner = { host: view.host, identities: token === undefined ? [] : [toIdentity(token)] };
  return buildInstance(
    { ...spec, address: spec.address || view.address, host: view.host },
    {
      stat: { ...revisions, sequence: 0, ordinal: 0 },
      extension: { ...withMaintenance(record.extension, mode, toStamp(0)), owner },
    },
  );
}
