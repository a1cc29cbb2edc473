/**
 * Mustache templates that render the catalog's instances into configuration files. Mustache is
 * logic-less, so templates cannot run code. Unknown names are rejected, because they would silently
 * render as empty text.
 */

import type { TemplateSpans } from 'mustache';
import Mustache from 'mustache';
import { effectiveEndpoints } from '../../../catalog/routing.js';
import { describeNear, nearNames } from '../../../lib/did-you-mean.js';
import { formatHostPort, parseIp } from '../../../lib/net/address.js';
import type { Instance } from '../../../model/instance.js';
import { nameProblem } from '../../../model/path.js';
import type { Split } from '../../../model/split.js';

type Servers = ReadonlyMap<string, readonly Server[]>;

export interface Template {
  /** The distinct services that the template references. */
  readonly services: readonly string[];
  render(servers: Servers): string;
}

type Token = TemplateSpans[number];

const SERVICE = /^service\s+(\S.*)$/;
const OF_SERVER = /^(tags|ports)\.[^.]+$/;
/**
 * Characters that are escaped in rendered values. Servers control their IDs and tags, so these must
 * not be able to inject a line or directive into the file.
 */
const UNSAFE = /[^\p{L}\p{N}_.:@%+,=~?/[\]-]/gu;

/** Parses and validates a template. Throws an error with the line number if it is invalid. */
export function readTemplate(text: string): Template {
  const services = new Set<string>();
  // Typed as unknown because the package's typings wrongly declare the tokens of `renderTokens` as
  // strings.
  const tokens: unknown = Mustache.parse(text).map((token) => checked(token, { text, services }));
  if (services.size === 0)
    throw new Error('the template references no service: add {{#service NAME}} and {{/service NAME}}');
  const writer = new Mustache.Writer();
  const options = { escape: (value: unknown) => String(value).replace(UNSAFE, '_') };
  return {
    services: [...services],
    render: (servers) => {
      const view = Object.fromEntries([...servers].map(([name, list]) => [keyOf(name), list]));
      return writer.renderTokens(
        tokens as string[][],
        new Mustache.Context(view),
        undefined,
        text,
        options,
      );
    },
  };
}

/**
 * Returns the key of a service in the Mustache view. Dots are replaced because Mustache treats them
 * as property access.
 */
const keyOf = (service: string): string => `service ${service.replaceAll('.', '/')}`;

interface Place {
  readonly text: string;
  readonly services: Set<string>;
  /** Whether the token is inside a service section, where server fields are valid. */
  readonly isInside?: boolean;
}

function checked(token: Token, place: Place): Token {
  const [type, name, start] = token;
  if (type === 'text' || type === '!' || type === '=') return token;
  const service = SERVICE.exec(name)?.[1];
  const isSection = type === '#' || type === '^';
  const problem =
    service !== undefined && isSection ? nameProblem(service) : fieldProblem(type, name, place);
  if (problem !== undefined) {
    const line = place.text.slice(0, start).split('\n').length;
    throw new Error(`line ${line}: ${problem}`);
  }
  if (service !== undefined) place.services.add(service);
  if (!isSection) return token;
  const isInside = place.isInside === true || (service !== undefined && type === '#');
  const inner = (token[4] as TemplateSpans).map((each) => checked(each, { ...place, isInside }));
  const key = service === undefined ? name : keyOf(service);
  return [type, key, start, token[2], inner, token[5]] as Token;
}

function fieldProblem(type: string, name: string, { isInside }: Place): string | undefined {
  if (type === '>') return `{{>${name}}}: partials are not supported`;
  if (!isInside)
    return `{{${name}}} is outside a service section: put it between {{#service NAME}} and {{/service NAME}}`;
  if (FIELDS.includes(name) || OF_SERVER.test(name)) return undefined;
  return `servers have no field "${name}"${describeNear(nearNames(name, FIELDS))}`;
}

interface Server {
  readonly id: string;
  /**
   * A number that is unique within the service, usable as a server name in any configuration
   * format.
   */
  readonly sequence: number;
  readonly address: string;
  /**
   * The address if it is an IP address, otherwise empty. For programs that do not accept host
   * names.
   */
  readonly ip: string;
  readonly port: number;
  /** HOST:PORT, with brackets around an IPv6 address. */
  readonly hostPort: string;
  readonly url: string;
  readonly protocol: string;
  readonly basePath: string;
  /** Load balancing weight, scaled to the range 1 to `WEIGHT_MAX`. */
  readonly weight: number;
  readonly zone: string;
  readonly state: string;
  /** Whether the instance has timed out and is served only as a last resort. */
  readonly suspect: boolean;
  readonly tags: Readonly<Record<string, string>>;
  readonly ports: Readonly<Record<string, number>>;
}

/** The server fields available in templates, in addition to `tags.NAME` and `ports.NAME`. */
const FIELDS: readonly string[] = [
  'id',
  'sequence',
  'address',
  'ip',
  'port',
  'hostPort',
  'url',
  'protocol',
  'basePath',
  'weight',
  'zone',
  'state',
  'suspect',
] satisfies (keyof Server)[];

/** The highest weight that HAProxy accepts. */
const WEIGHT_MAX = 256;

const HOST_NAME = /^[\w-]+(\.[\w-]+)*\.?$/;

/**
 * Returns whether the address is a host name or an IP address. A proxy rejects its whole
 * configuration file if one address is invalid.
 */
export function isWritable({ address }: Pick<Instance, 'address'>): boolean {
  return HOST_NAME.test(address) || parseIp(address) !== undefined;
}

/** Returns the endpoints of a service in join order. Empty if no instance may receive traffic. */
export function serversOf(instances: readonly Instance[], split?: Split): Server[] {
  const places = joined(effectiveEndpoints(instances.filter(isWritable), split));
  const most = places.reduce((largest, { weight }) => Math.max(largest, weight), 0);
  const scale = most > WEIGHT_MAX ? WEIGHT_MAX / most : 1;
  return places.map((place) => serverOf(place, Math.max(1, Math.round(place.weight * scale))));
}

/**
 * Merges instances with the same address and port, such as workers that share a port, into one
 * server with their total weight.
 */
function joined(instances: readonly Instance[]): Instance[] {
  const places = new Map<string, Instance>();
  for (const instance of instances) {
    const place = formatHostPort(instance.address, instance.port);
    const first = places.get(place);
    const shown = first === undefined || (first.suspect && !instance.suspect) ? instance : first;
    places.set(place, { ...shown, weight: (first?.weight ?? 0) + instance.weight });
  }
  return [...places.values()];
}

function serverOf(instance: Instance, weight: number): Server {
  const { id, sequence, address, port, url, protocol, basePath, zone, state } = instance;
  const ip = parseIp(address) === undefined ? '' : address;
  const suspect = instance.suspect === true;
  const place = { address, ip, port, hostPort: formatHostPort(address, port), url };
  const tags = fieldsOf(instance.tags);
  const ports = fieldsOf(instance.ports);
  return { id, sequence, ...place, protocol, basePath, weight, zone, state, suspect, tags, ports };
}

/**
 * Copies a record into an object without a prototype, so that templates cannot read inherited
 * properties.
 */
function fieldsOf<Value>(said: Readonly<Record<string, Value>>): Readonly<Record<string, Value>> {
  return Object.assign(Object.create(null), said);
}
