/**
 * Registration specs: fills in defaults, generates candidate instance ids, and rejects values that
 * callers could not use.
 */
import { validateInstanceUrl } from '../codec/instance-address.js';
import { isPort, PORT_MAX } from '../lib/net/address.js';
import { validateHostName } from '../model/hosts.js';
import {
  FIELD_DEFAULTS,
  type InstanceSpec,
  mapRegistrationFields,
  type RegistrationFields,
} from '../model/instance.js';
import { validateName } from '../model/path.js';

/**
 * A name that ports and tags may not have. Clients copy ports and tags into plain objects, where
 * this key could cause prototype pollution.
 */
const FORBIDDEN_KEY = '__proto__';

type RequiredField = 'service' | 'id' | 'address' | 'port';

/**
 * A registration spec in which only the service, id, address and port are required. Unknown
 * properties are ignored.
 */
export type PartialSpec = Pick<InstanceSpec, RequiredField> & {
  readonly [K in Exclude<keyof InstanceSpec, RequiredField>]?: InstanceSpec[K] | undefined;
};

export function applySpecDefaults(partialSpec: PartialSpec): InstanceSpec {
  const { service, id, port, registeredAt = 0 } = partialSpec;
  const fields = mapRegistrationFields(
    (name) => partialSpec[name] ?? FIELD_DEFAULTS[name],
  ) as RegistrationFields;
  return { service, id, port, ...fields, registeredAt };
}

/** Only Consul's registrations may lack a port. In the other APIs, port 0 is a mistake. */
export function mayLackPort(protocolData: { readonly protocol: string } | undefined): boolean {
  return protocolData?.protocol === 'consul';
}

export function validateSpec(spec: InstanceSpec, isPortOptional = false): string | undefined {
  const { service, port, ports, tags, host } = spec;
  if (!isPort(port) && !(isPortOptional && port === 0))
    return `port ${port} is outside 1..${PORT_MAX}`;
  for (const name of [...Object.keys(ports), ...Object.keys(tags)])
    if (name === FORBIDDEN_KEY) return `"${name}" cannot be the name of a port or a tag`;
  const invalidPortName = Object.keys(ports).find((name) => !isPort(ports[name]!));
  if (invalidPortName !== undefined) return `port ${invalidPortName} is outside 1..${PORT_MAX}`;
  const hostError = host === '' ? undefined : validateHostName(host);
  if (hostError !== undefined) return hostError;
  const nameError = validateName(service);
  return nameError === undefined ? validateInstanceUrl(spec) : `service: ${nameError}`;
}

/**
 * Number of generated instance ids to try when the earlier ones are already in use. The second is
 * derived from the server's own address and port, so later ones are rarely needed.
 */
const CANDIDATE_ID_COUNT = 5;

/**
 * Generates candidate ids for a server that has not set one. Machines can share hostnames (clones,
 * containers, `localhost`), so if another server has a generated id, the next candidate is tried.
 * The order depends only on the server, so it finds its own registration again after a restart.
 * `host` yields the first candidate. `suffix` distinguishes servers with the same address and port.
 */
export function generateCandidateIds(
  { address, port }: Pick<InstanceSpec, 'address' | 'port'>,
  { host, suffix = '' }: { readonly host?: string; readonly suffix?: string } = {},
): readonly string[] {
  const addressId = `${address}-${port}${suffix}`;
  const ids = host === undefined ? [addressId] : [`${host}-${port}${suffix}`, addressId];
  // Add numbered fallback ids. The address-based id can be in use by an instance that used to have
  // this address, or that chose the id explicitly.
  for (let number = 2; ids.length < CANDIDATE_ID_COUNT; number++)
    ids.push(`${addressId}-${number}`);
  return ids;
}

/** Returns the candidate id after this one, wrapping around to the first. */
export function nextCandidateId(id: string, ids: readonly string[]): string {
  return ids[(ids.indexOf(id) + 1) % ids.length]!;
}
