/**
 * Mustache templates that render the catalog's instances into configuration files. Mustache is
 * logic-less, so templates cannot run code. Unknown names are rejected, because they would silently
 * render as empty text.
 */

import type { TemplateSpans } from 'mustache';
import Mustache from 'mustache';
import { effectiveEndpoints } from '../../../common/catalog/routing.js';
import { validateInstanceUrl } from '../../../common/codec/instance-address.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { formatHostPort, parseIp } from '../../../common/lib/net/address.js';
import type { Instance } from '../../../common/model/instance.js';
import { validateName } from '../../../common/model/path.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import type { Resolutions } from './host-resolver.js';

type ServersByService = ReadonlyMap<string, readonly TemplateServer[]>;

export interface Template {
  /** The distinct services that the template references. */
  readonly services: readonly string[];
  /** Whether the template uses `ip` or `ipPort`, and so needs host names to be resolved. */
  readonly needsIp: boolean;
  render(servers: ServersByService): string;
}

type Token = TemplateSpans[number];

const SERVICE_SECTION = /^service\s+(\S.*)$/;
const MAP_FIELD = /^(tags|ports)\.[^.]+$/;
/**
 * Characters that are escaped in rendered values. Servers control their IDs and tags, so these must
 * not be able to inject a line or directive into the file.
 */
const UNSAFE_CHARACTERS = /[^\p{L}\p{N}_.:@%+,=~?/[\]-]/gu;

/** Parses and validates a template. Throws an error with the line number if it is invalid. */
export function parseTemplate(text: string): Template {
  const services = new Set<string>();
  const fields = new Set<string>();
  // Typed as unknown because the package's typings wrongly declare the tokens of `renderTokens` as
  // strings.
  const tokens: unknown = Mustache.parse(text).map((token) =>
    validateToken(token, { text, services, fields }),
  );
  if (services.size === 0)
    throw new Error(
      'the template references no service: add {{#service NAME}} and {{/service NAME}}',
    );
  const writer = new Mustache.Writer();
  const options = { escape: (value: unknown) => String(value).replace(UNSAFE_CHARACTERS, '_') };
  return {
    services: [...services],
    needsIp: fields.has('ip') || fields.has('ipPort'),
    render: (servers) => {
      const view = Object.fromEntries([...servers].map(([name, list]) => [toViewKey(name), list]));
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
const toViewKey = (service: string): string => `service ${service.replaceAll('.', '/')}`;

interface ParseContext {
  readonly text: string;
  readonly services: Set<string>;
  readonly fields: Set<string>;
  /** Whether the token is inside a service section, where server fields are valid. */
  readonly isInServiceSection?: boolean;
}

function validateToken(token: Token, context: ParseContext): Token {
  const [type, name, start] = token;
  if (type === 'text' || type === '!' || type === '=') return token;
  const service = SERVICE_SECTION.exec(name)?.[1];
  const isSection = type === '#' || type === '^';
  const validationError =
    service !== undefined && isSection ? validateName(service) : validateField(type, name, context);
  if (validationError !== undefined) {
    const line = context.text.slice(0, start).split('\n').length;
    throw new Error(`line ${line}: ${validationError}`);
  }
  if (service === undefined) context.fields.add(name);
  else context.services.add(service);
  if (!isSection) return token;
  const isInServiceSection =
    context.isInServiceSection === true || (service !== undefined && type === '#');
  const children = (token[4] as TemplateSpans).map((child) =>
    validateToken(child, { ...context, isInServiceSection }),
  );
  const key = service === undefined ? name : toViewKey(service);
  return [type, key, start, token[2], children, token[5]] as Token;
}

function validateField(
  type: string,
  name: string,
  { isInServiceSection }: ParseContext,
): string | undefined {
  if (type === '>') return `{{>${name}}}: partials are not supported`;
  if (!isInServiceSection)
    return `{{${name}}} is outside a service section: put it between {{#service NAME}} and {{/service NAME}}`;
  if (FIELDS.includes(name) || MAP_FIELD.test(name)) return undefined;
  return `servers have no field "${name}"${formatDidYouMean(findSimilarNames(name, FIELDS))}`;
}

interface TemplateServer {
  readonly id: string;
  /**
   * A number that is unique within the service, usable as a server name in any configuration
   * format.
   */
  readonly sequence: number;
  readonly address: string;
  /** The address, with a host name resolved. */
  readonly ip: string;
  readonly port: number;
  /** HOST:PORT, with brackets around an IPv6 address. */
  readonly hostPort: string;
  /** Like `hostPort`, with a host name resolved. */
  readonly ipPort: string;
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
  'ipPort',
  'url',
  'protocol',
  'basePath',
  'weight',
  'zone',
  'state',
  'suspect',
] satisfies (keyof TemplateServer)[];

/** The highest weight that HAProxy accepts. */
const WEIGHT_MAX = 256;

const HOST_NAME = /^[\w-]+(\.[\w-]+)*\.?$/;

/** Returns whether the address is a valid host name, as opposed to an IP address. */
export function isHostName(address: string): boolean {
  return HOST_NAME.test(address) && parseIp(address) === undefined;
}

/**
 * Returns why an instance cannot be rendered, or undefined if it can. A proxy rejects its whole
 * configuration file if one server is invalid.
 */
export function validateServer(instance: Instance, resolutions?: Resolutions): string | undefined {
  const { address, port } = instance;
  if (!HOST_NAME.test(address) && parseIp(address) === undefined)
    return `"${address}" is not a valid host name`;
  if (port === 0) return 'it has no port';
  const resolution = resolutions?.get(address);
  if (resolution !== undefined && resolution.ip === undefined)
    return `cannot resolve "${address}" (${resolution.error})`;
  return validateInstanceUrl(instance);
}

/**
 * Returns the endpoints of a service in join order. Empty if no instance may receive traffic.
 * Invalid instances are omitted before routing, so that the others receive their traffic. A host
 * name that is not in `resolutions` stays as it is.
 */
export function toTemplateServers(
  instances: readonly Instance[],
  versions?: VersionPolicy,
  resolutions?: Resolutions,
): TemplateServer[] {
  const getIp = ({ address }: Instance) => resolutions?.get(address)?.ip ?? address;
  const valid = instances.filter((instance) => validateServer(instance, resolutions) === undefined);
  const endpoints = mergeByAddress(effectiveEndpoints(valid, versions), getIp);
  const maxWeight = endpoints.reduce((largest, { weight }) => Math.max(largest, weight), 0);
  const scale = maxWeight > WEIGHT_MAX ? WEIGHT_MAX / maxWeight : 1;
  return withUniqueSequences(endpoints).map((endpoint) =>
    toTemplateServer(endpoint, getIp(endpoint), Math.max(1, Math.round(endpoint.weight * scale))),
  );
}

/**
 * Merges instances with the same address and port, such as workers that share a port, into one
 * server with their total weight.
 */
function mergeByAddress(
  instances: readonly Instance[],
  getIp: (instance: Instance) => string,
): Instance[] {
  const byAddress = new Map<string, Instance>();
  for (const instance of instances) {
    const hostPort = formatHostPort(getIp(instance), instance.port);
    const existingServer = byAddress.get(hostPort);
    const representative =
      existingServer === undefined || (existingServer.suspect && !instance.suspect)
        ? instance
        : existingServer;
    byAddress.set(hostPort, {
      ...representative,
      weight: (existingServer?.weight ?? 0) + instance.weight,
    });
  }
  return [...byAddress.values()];
}

/**
 * Replaces repeated sequence numbers, because HAProxy rejects two servers of the same name. A
 * restored cluster assigns numbers that instances from before the restore still have.
 */
function withUniqueSequences(instances: readonly Instance[]): Instance[] {
  let highest = instances.reduce((largest, { sequence }) => Math.max(largest, sequence), 0);
  const used = new Set<number>();
  return instances.map((instance) => {
    if (used.has(instance.sequence)) return { ...instance, sequence: ++highest };
    used.add(instance.sequence);
    return instance;
  });
}

function toTemplateServer(instance: Instance, ip: string, weight: number): TemplateServer {
  const { id, sequence, address, port, url, protocol, basePath, zone, state } = instance;
  return {
    id,
    sequence,
    address,
    ip,
    port,
    hostPort: formatHostPort(address, port),
    ipPort: formatHostPort(ip, port),
    url,
    protocol,
    basePath,
    weight,
    zone,
    state,
    suspect: instance.suspect === true,
    tags: withoutPrototype(instance.tags),
    ports: withoutPrototype(instance.ports),
  };
}

/**
 * Copies a record into an object without a prototype, so that templates cannot read inherited
 * properties.
 */
function withoutPrototype<Value>(
  record: Readonly<Record<string, Value>>,
): Readonly<Record<string, Value>> {
  return Object.assign(Object.create(null), record);
}
