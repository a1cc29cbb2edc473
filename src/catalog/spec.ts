/** What a server says of itself when it registers: what it leaves out is filled in, its name among it, what nobody could use is refused. */
import { placeProblem } from '../codec/instance-address.js';
import { isPort, PORT_MAX } from '../lib/net/address.js';
import {
  eachField,
  FIELD_DEFAULTS,
  type InstanceSpec,
  type StatedFields,
} from '../model/instance.js';
import { nameProblem } from '../model/path.js';

/** Readers of the roll in many languages copy these into plain objects. */
const UNUSABLE = '__proto__';

type Needed = 'service' | 'id' | 'address' | 'port';

/** Other properties are ignored. */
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
  if (!isPort(port)) return `port ${port} outside 1..${PORT_MAX}`;
  for (const name of [...Object.keys(ports), ...Object.keys(tags)])
    if (name === UNUSABLE) return `"${name}" cannot be the name of a port or a tag`;
  const misnumbered = Object.keys(ports).find((name) => !isPort(ports[name]!));
  if (misnumbered !== undefined) return `port ${misnumbered} outside 1..${PORT_MAX}`;
  const problem = nameProblem(service);
  return problem === undefined ? placeProblem(spec) : `service: ${problem}`;
}

/** The second is of the server's own place, so more are hardly ever tried. */
const IDS = 5;

/**
 * What a server is called that has not named itself. Machines share hostnames (clones, containers, `localhost`), so an id of our
 * choice that another server has is given up for the next. The order depends on the server alone: started again, it finds its place.
 * `host`: asked for first. `suffix`: tells it from others at the same address and port.
 */
export function chosenIds(
  { address, port }: Pick<InstanceSpec, 'address' | 'port'>,
  { host, suffix = '' }: { readonly host?: string; readonly suffix?: string } = {},
): readonly string[] {
  const place = `${address}-${port}${suffix}`;
  const ids = host === undefined ? [place] : [`${host}-${port}${suffix}`, place];
  // Who holds an id that names another's place has moved since, or was called so by its owner.
  for (let number = 2; ids.length < IDS; number++) ids.push(`${place}-${number}`);
  return ids;
}

/** After the last comes the first again. */
export function idAfter(id: string, ids: readonly string[]): string {
  return ids[(ids.indexOf(id) + 1) % ids.length]!;
}
