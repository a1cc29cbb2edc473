/**
 * Converts clients' registration requests to commands: applies defaults and validates sizes, names
 * and addresses. The address defaults to the client's source address, and the ID to address and
 * port.
 */

import {
  applySpecDefaults,
  generateCandidateIds,
  mayLackPort,
  validateSpec,
} from '../../common/catalog/registration-spec.js';
import { parseChecks } from '../../common/catalog/reported-checks.js';
import { buildInstance, encodeInstance } from '../../common/codec/instance.js';
import { parseObject } from '../../common/codec/untrusted-json.js';
import type * as wire from '../../common/gen/index.js';
import { extractHost, isLoopback } from '../../common/lib/net/address.js';
import type { Deregister, Register, UpdateInstance } from '../../common/model/command.js';
import type { RegisteredOutcome } from '../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { applyUnmanagedSpec } from '../../common/model/extension-changes.js';
import type { CheckReport } from '../../common/model/health-check.js';
import type { PutCheck } from '../../common/model/health-commands.js';
import { asRevision, type Revision } from '../../common/model/id-types.js';
import type { Instance, InstanceSpec, RegistrationFields } from '../../common/model/instance.js';
import {
  type MaintenanceParams,
  MIRRORED_FROM,
  type ProtocolData,
  toCatalogId,
  toHealthSpec,
} from '../../common/model/instance-extension.js';
import { fromStateEnum } from '../../common/rpc/proto-conversions.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { CallerInfo } from './operation.js';

/**
 * Returns the address to register for a client that specifies none. In a cluster that spans
 * machines, a loopback source is replaced by this member's address, because remote callers would
 * otherwise connect to themselves.
 */
export function resolveClientAddress(
  address: string,
  service: Pick<MemberApi, 'members' | 'status'>,
): string {
  if (!isLoopback(address)) return address;
  const hosts = service.members().map(({ status }) => extractHost(status.clientAddress));
  const hasRemoteMembers = hosts.some((host) => host !== '' && !isLoopback(host));
  return hasRemoteMembers ? extractHost(service.status().self.clientAddress) : address;
}

/** The self-reported fields of an instance, which every kind of registration request contains. */
export type Registration = Pick<
  wire.RegisterRequest,
  'service' | 'id' | 'port' | keyof RegistrationFields
> &
  Partial<Pick<wire.RegisterRequest, 'registeredAt' | 'curatorFields'>>;

export function toInstanceSpec(
  message: Registration,
  caller: CallerInfo,
  isPortOptional = false,
): InstanceSpec | RollcallError {
  const state = message.state === 0 ? 'UP' : fromStateEnum(message.state);
  if (state === undefined) return invalidArgument(`unknown state ${message.state}`);
  // The defaults of omitted fields exist only on the message's prototype, so a spread loses them.
  const { service, port } = message;
  const address = message.address || caller.address;
  const id = message.id || generateCandidateIds({ address, port })[0]!;
  const protocol = message.protocol || undefined;
  const registeredAt = message.registeredAt || caller.registeredAt;
  const spec = applySpecDefaults({
    ...message,
    service,
    port,
    id,
    address,
    protocol,
    state,
    registeredAt,
  });
  const validationError = validateSpec(spec, isPortOptional);
  if (validationError !== undefined) return invalidArgument(validationError);
  const { curatorFields } = message;
  if (!curatorFields) return spec;
  if (parseObject(Buffer.from(curatorFields)) === undefined)
    return invalidArgument('curator_fields must be a JSON object');
  return { ...spec, curatorFields };
}

interface RegisterOptions extends MaintenanceParams {
  readonly isStatic: boolean;
  readonly takeover: boolean;
  readonly condition?: Register['condition'];
  readonly checks?: readonly CheckReport[];
  readonly protocolData?: ProtocolData | undefined;
}

export interface ParsedRegistration {
  readonly spec: InstanceSpec;
  readonly body: Register;
}

export function toRegisterCommand(
  spec: InstanceSpec,
  { isStatic, takeover, condition, checks = [], protocolData, ...mode }: RegisterOptions,
): Register {
  const { service, id, address, port } = spec;
  const data = encodeInstance(spec);
  const body: Register = {
    kind: 'register',
    service,
    id,
    address,
    port,
    data,
    isStatic,
    takeover,
    ...(condition && { condition }),
  };
  if (checks.length === 0 && protocolData === undefined && mode.maintenance === undefined)
    return body;
  const extension = { ...toHealthSpec(checks, mode), ...(protocolData && { protocolData }) };
  return { ...body, extension };
}

/** Returns the instance that a register command has created. */
export function toRegisteredInstance(
  spec: InstanceSpec,
  { extension }: Pick<Register, 'extension'>,
  outcome: RegisteredOutcome,
): Instance {
  if (extension === undefined) return buildInstance(spec, outcome);
  const stamp = { revision: outcome.stat.modifyRevision, time: outcome.stat.modifyTime };
  const applied = applyUnmanagedSpec(undefined, extension, stamp);
  return buildInstance(spec, { ...outcome, extension: applied });
}

export function parseRegisterRequest(
  message: wire.RegisterRequest,
  caller: CallerInfo,
): ParsedRegistration | RollcallError {
  const spec = toInstanceSpec(message, caller, mayLackPort(message.protocolData));
  if (spec instanceof RollcallError) return spec;
  const checks = parseChecks(message.checks);
  if (checks instanceof RollcallError) return checks;
  const protocolData = message.protocolData && parseProtocolData(message.protocolData, spec);
  if (protocolData instanceof RollcallError) return protocolData;
  const { static: isStatic, takeover, maintenance, isHostMaintenance } = message;
  const conditions = (['ifFree', 'unlessLive'] as const).filter((name) => message[name]);
  if (conditions.length > (takeover ? 0 : 1))
    return invalidArgument('takeover, if_free and unless_live exclude each other: set one');
  const options = {
    isStatic,
    takeover,
    condition: conditions[0],
    checks,
    protocolData,
    maintenance,
    isHostMaintenance,
  };
  return { spec, body: toRegisterCommand(spec, options) };
}

/**
 * Accepts any protocol data on a mirror's copy, for which `authorizeRegister` needs `operate`.
 * Other instances may have only the data that Consul's agent API would have given them.
 */
function parseProtocolData(
  { protocol, json }: wire.ProtocolData,
  { id, tags }: InstanceSpec,
): ProtocolData | RollcallError {
  if (tags[MIRRORED_FROM] === undefined && !(protocol === 'consul' && isOwnConsulData(json, id))) {
    const exception = "unless it is Consul's, with the instance's own ID and no node";
    return invalidArgument(`protocol_data needs the tag ${MIRRORED_FROM}, ${exception}`);
  }
  if (protocol === 'consul' || protocol === 'eureka') return { protocol, json };
  return invalidArgument(`protocol_data.protocol must be consul or eureka, not "${protocol}"`);
}

/** Returns whether Consul's data names no node, and no service ID but that of the instance. */
function isOwnConsulData(json: string, instanceId: string): boolean {
  try {
    const { id, node } = JSON.parse(json) as { readonly id?: unknown; readonly node?: unknown };
    if (typeof id !== 'string' || node !== undefined) return false;
    return instanceId === id || instanceId.startsWith(toCatalogId(id, ''));
  } catch {
    return false;
  }
}

export function parseUpdateRequest(
  message: wire.UpdateInstanceRequest,
  caller: CallerInfo,
): UpdateInstance | RollcallError {
  if (message.instance === undefined) return invalidArgument('instance must be set');
  if (message.instance.protocolData !== undefined)
    return invalidArgument('an update cannot change protocol_data: register again');
  // An update has no protocol data, so the state machine decides whether it needs a port.
  const spec = toInstanceSpec(message.instance, caller, true);
  if (spec instanceof RollcallError) return spec;
  const checks = parseChecks(message.instance.checks);
  if (checks instanceof RollcallError) return checks;
  const extension = toHealthSpec(checks, message.instance);
  const { incarnation, revision } = message;
  const command = { ...toUpdateCommand(spec, asRevision(incarnation)), extension };
  return revision > 0 ? { ...command, revision } : command;
}

export function toUpdateCommand(spec: InstanceSpec, incarnation: Revision): UpdateInstance {
  const { service, id } = spec;
  return { kind: 'updateInstance', service, id, data: encodeInstance(spec), incarnation };
}

export function toPutCheckCommand(
  { service, id }: Pick<InstanceSpec, 'service' | 'id'>,
  check: CheckReport,
  incarnation: Revision,
): PutCheck {
  return { kind: 'putCheck', service, id, incarnation, check };
}

export function toDeregisterCommand(message: wire.DeregisterRequest): Deregister {
  const { service, id, actor, reason } = message;
  const incarnation = asRevision(message.incarnation);
  return { kind: 'deregister', service, id, incarnation, actor, reason };
}
