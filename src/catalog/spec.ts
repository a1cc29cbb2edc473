/**
 * Registration specs: fills in defaults, generates candidate instance ids, and rejects values that
 * callers could not use.
 */
import { placeProblem } from '../codec/instance-address.js';
import { isPort, PORT_MAX } from '../lib/net/address.js';
import {
  eachField,
  FIELD_DEFAULTS,
  type InstanceSpec,
  type StatedFields,
} from '../model/instance.js';
import { nameProblem } from '../model/path.js';

/**
 * A forbidden port or tag name. Catalog readers in many languages copy these maps into plain
 * objects.
 */
const UNUSABLE = '__proto__';

type Needed = 'service' | 'id' | 'address' | 'port';

/**
 * A registration spec in which only the service, id, address and port are required. Unknown
 * properties are ignored.
 */
export type StatedSpec = Pick<InstanceSpec, Needed> & {
  readonly [K in Exclude<keyof InstanceSpec, Needed>]?: InstanceSpec[K] | undefined;
};

export function wholeSpec(stated: StatedSpec): InstanceSpec {
  const { service, id, port, registeredAt = 0 } = stated;
  const fields = eachField((name) => stated[name] ?? FIELD_DEFAULTS[name]) as StatedFields;
  return { service, id, port, ...fields, registeredAt };
}

export function specProblem(spec: InstanceSpec): string | undefined {
  const { service, port, ports, tags } = spec;
  if (!isPort(port)) return `port ${port} is outside 1..${PORT_MAX}`;
  for (const name of [...Object.keys(ports), ...Object.keys(tags)])
    if (name === UNUSABLE) return `"${name}" cannot be the name of a port or a tag`;
  const misnumbered = Object.keys(ports).find((name) => !isPort(ports[name]!));
  if (misnumbered !== undefined) return `port ${misnumbered} is outside 1..${PORT_MAX}`;
  const problem = nameProblem(service);
  return problem === undefined ? placeProblem(spec) : `service: ${problem}`;
}

/**
 * The number of candidate ids. The second is derived from the server's own address and port, so
 * later ones are rarely needed.
 */
const IDS = 5;

/**
 * Generates candidate ids for a server that has not set one. Machines can share hostnames (clones,
 * containers, `localhost`), so if another server has a generated id, the next candidate is tried.
 * The order depends only on the server, so it finds its own registration again after a restart.
 * `host` yields the first candidate. `suffix` distinguishes servers with the same address and port.
 */
export function chosenIds(
  { address, port }: Pick<InstanceSpec, 'address' | 'port'>,
  { host, suffix = '' }: { readonly host?: string; readonly suffix?: string } = {},
): readonly string[] {
  const place = `${address}-${port}${suffix}`;
  const ids = host === undefined ? [place] : [`${host}-${port}${suffix}`, place];
  // Numbered fallbacks, in case another instance holds the address-based id because it has since
  // moved or was given that id explicitly.
  for (let number = 2; ids.length < IDS; number++) ids.push(`${place}-${number}`);
  return ids;
}

/** Returns the candidate id after this one, wrapping around to the first. */
export function idAfter(id: string, ids: readonly string[]): string {
  return ids[(ids.indexOf(id) + 1) % ids.length]!;
}
