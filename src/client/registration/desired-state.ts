/**
 * The desired state of a registered instance, and the functions that validate and change it. A
 * state is immutable, and every change returns a new one.
 *
 * Invariant: a desired state can be sent. One that cannot would make the next re-registration fail.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  applySpecDefaults,
  mayLackPort,
  validateSpec,
} from '../../common/catalog/registration-spec.js';
import { type CheckInput, parseCheck, parseChecks } from '../../common/catalog/reported-checks.js';
import { validateInstanceUrl } from '../../common/codec/instance-address.js';
import { isWildcard } from '../../common/lib/net/address.js';
import { check } from '../../common/model/check-options.js';
import { RollcallError } from '../../common/model/errors.js';
import { type CheckReport, isSameResult } from '../../common/model/health-check.js';
import { type InstanceSpec, pickRegistrationFields } from '../../common/model/instance.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';
import { TEXT_BYTES_MAX } from '../../common/model/limits.js';
import {
  checkObject,
  checkOptions,
  checkRequest,
  checkState,
  checkText,
} from '../core/validate-arguments.js';
import { planRegister } from '../discovery/catalog-operations.js';
import type * as api from '../types.js';

export interface DesiredState {
  /** An empty address stands for the detected address of this host. */
  readonly fields: api.InstanceFields;
  readonly checks: readonly CheckReport[];
  /** The reason for maintenance mode, or undefined if the instance is not in it. */
  readonly maintenance: string | undefined;
  readonly isHostMaintenance: boolean | undefined;
  readonly protocolData: ProtocolData | undefined;
  /** Default: the time of the `register` call. */
  readonly registeredAt?: number | undefined;
}

/** The defaults that depend on the client and on the registered server. */
export type FieldDefaults = Pick<api.InstanceFields, 'protocol' | 'zone' | 'host'>;

/** Placeholder address, used until the real one is detected. */
export const PLACEHOLDER_ADDRESS = '127.0.0.1';

/** Validates the fields of an instance, and applies the defaults to the omitted ones. */
export function parseFields(
  target: api.InstanceTarget & Pick<api.DesiredInstance, 'protocolData'>,
  defaults: FieldDefaults,
): api.InstanceFields {
  const { port, address, protocol = defaults.protocol, zone = defaults.zone } = target;
  // Clients cannot connect to a wildcard address such as 0.0.0.0.
  const isConcrete = address !== undefined && address !== '' && !isWildcard(address);
  const { host = defaults.host } = target;
  const endpoint = { address: isConcrete ? address : '', port, protocol, zone, host };
  const spec = applySpecDefaults({ ...target, ...endpoint, service: '', id: '' });
  const { curatorFields } = target;
  const fields = { ...pickRegistrationFields(spec), port, ...(curatorFields && { curatorFields }) };
  checkFields(fields, fields.address || PLACEHOLDER_ADDRESS, target.protocolData);
  return copyFields(fields);
}

/** Validates the argument of `Registration.update`. It keeps the results of `periodicCheckIds`. */
export function parseDesiredInstance(
  input: api.DesiredInstance,
  defaults: FieldDefaults,
  periodicCheckIds: ReadonlySet<string>,
): (state: DesiredState) => DesiredState {
  checkObject('desired', input);
  checkOptions('desired instance', input);
  const { maintenance, isHostMaintenance, protocolData, registeredAt } = input;
  checkMaintenanceReason(maintenance);
  const fields = parseFields(input, defaults);
  const checks = input.checks === undefined ? undefined : parseCheckResults(input.checks);
  return (state) => {
    const others = { fields, maintenance, isHostMaintenance, protocolData, registeredAt };
    if (checks === undefined) return { ...others, checks: state.checks };
    const periodic = state.checks.filter(({ id }) => periodicCheckIds.has(id));
    const reported = checks.filter(({ id }) => !periodicCheckIds.has(id));
    return {
      ...others,
      checks: periodic.length === 0 ? checks : parseCheckResults([...periodic, ...reported]),
    };
  };
}

const IMMUTABLE_FIELDS = ['service', 'id', 'registeredAt'] as const;

/** Returns the state with a validated patch applied. The identifying fields cannot be changed. */
export function withPatch(state: DesiredState, patch: api.InstancePatch): DesiredState {
  check(
    'patch',
    typeof patch === 'object' && patch !== null,
    'an object with the fields to change',
  );
  for (const field of IMMUTABLE_FIELDS)
    check(`patch.${field}`, !(field in patch), 'omitted, because it cannot be changed');
  checkState(patch.state);
  const definedEntries = Object.entries(patch).filter(([, value]) => value !== undefined);
  const fields = { ...state.fields, ...Object.fromEntries(definedEntries) };
  checkFields(fields, patch.address ?? (fields.address || PLACEHOLDER_ADDRESS), state.protocolData);
  return { ...state, fields: copyFields(fields) };
}

/** Copies the caller's objects, because a later change of them would escape the comparison. */
function copyFields(fields: api.InstanceFields): api.InstanceFields {
  return { ...fields, tags: { ...fields.tags }, ports: { ...fields.ports } };
}

/** Throws unless the fields can be sent with this address. */
function checkFields(
  fields: api.InstanceFields,
  address: string,
  protocolData: ProtocolData | undefined,
): void {
  const spec: InstanceSpec = { ...fields, address, service: '', id: '', registeredAt: 0 };
  // Values that are not strings are left to the general request validation.
  const { protocol, basePath } = spec;
  const areAllStrings = [address, protocol, basePath].every((field) => typeof field === 'string');
  if (areAllStrings) checkRequest(validateInstanceUrl(spec));
  planRegister(spec, {});
  checkRequest(validateSpec({ ...spec, service: 'any' }, mayLackPort(protocolData)));
}

/** Returns the state with a validated check result. A change of the output alone is ignored. */
export function withCheckResult(state: DesiredState, input: CheckInput): DesiredState {
  checkCheckFields(input);
  const previous = state.checks.find(({ id }) => id === input.id);
  const result = parseCheck(input, previous?.kind);
  if (result instanceof RollcallError) throw result;
  if (previous?.kind === result.kind && isSameResult(previous, result)) return state;
  const checks =
    previous === undefined
      ? parseCheckResults([...state.checks, result])
      : state.checks.map((other) => (other === previous ? result : other));
  return { ...state, checks };
}

/** Validates the complete list of an instance's check results. */
export function parseCheckResults(inputs: readonly CheckInput[]): readonly CheckReport[] {
  check('checks', Array.isArray(inputs), 'an array of health checks');
  for (const input of inputs) checkCheckFields(input);
  const checks = parseChecks(inputs);
  if (checks instanceof RollcallError) throw checks;
  return checks;
}

/** Throws unless a check result is an object without unknown fields. */
function checkCheckFields(input: CheckInput): void {
  check('check', typeof input === 'object' && input !== null, 'an object with an id and a status');
  checkOptions('health check', input);
}

/** Rejects a reason that cannot be sent, because it would make the next re-registration fail. */
export function checkMaintenanceReason(reason: string | undefined): void {
  if (reason === undefined) return;
  checkText('maintenance reason', reason);
  const fitsLimit = Buffer.byteLength(reason) <= TEXT_BYTES_MAX;
  check('maintenance reason', fitsLimit, `a string of at most ${TEXT_BYTES_MAX} bytes`);
}

/** Reverts a rejected change, except for the parts that later changes have changed again. */
export function revertChange(
  current: DesiredState,
  { before, after }: { readonly before: DesiredState; readonly after: DesiredState },
): DesiredState {
  const revert = <T>(read: (state: DesiredState) => T): T =>
    read(isDeepStrictEqual(read(current), read(after)) ? before : current);
  const names = Object.keys(current.fields) as (keyof api.InstanceFields)[];
  const fields = names.map((name) => [name, revert((state) => state.fields[name])]);
  const ids = new Set([...current.checks, ...before.checks].map(({ id }) => id));
  return {
    fields: Object.fromEntries(fields),
    checks: [...ids].flatMap((id) => revert(({ checks }) => checks.find((c) => c.id === id)) ?? []),
    maintenance: revert((state) => state.maintenance),
    isHostMaintenance: revert((state) => state.isHostMaintenance),
    protocolData: current.protocolData,
    registeredAt: current.registeredAt,
  };
}

/**
 * Returns the part of a rejected state that can still be written: the check results, a state other
 * than UP and the start of maintenance mode, on top of what the cluster has accepted. Without this,
 * fields that exceed a quota would keep a failing instance UP.
 */
export function toHealthFallback(
  desired: DesiredState,
  written: DesiredState,
  { code }: RollcallError,
): DesiredState {
  // TOO_LARGE can mean that the cluster has no capacity for another check.
  const checks = desired.checks.filter(
    ({ id }) => code !== 'TOO_LARGE' || written.checks.some((other) => other.id === id),
  );
  const { state } = desired.fields;
  const fields = state === 'UP' ? written.fields : { ...written.fields, state };
  const { maintenance, isHostMaintenance } = desired.maintenance === undefined ? written : desired;
  return { ...written, fields, checks, maintenance, isHostMaintenance };
}
