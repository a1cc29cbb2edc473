/**
 * The fields of Consul's services and checks that have no equivalent in the catalog. They are
 * stored as protocol data, so that any member can return them as they were sent. A mirror writes
 * such data too, so it is validated when read, and it says nothing about who owns an instance.
 */
import * as v from 'valibot';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { PORT_MAX } from '../../common/lib/net/address.js';
import { FIELD_DEFAULTS, type Instance } from '../../common/model/instance.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';

/** The service under which Consul lists its servers, and Rollcall its members. */
export const SERVER_SERVICE = 'consul';
/** Consul's server RPC port. Clients only display it and never connect to it. */
export const SERVER_PORT = 8300;

/** Like `v.record`, but keeps keys such as "constructor". */
const recordOf = <Value>(schema: v.GenericSchema<Value>) =>
  v.custom<Readonly<Record<string, Value>>>(
    (input) =>
      typeof input === 'object' &&
      input !== null &&
      !Array.isArray(input) &&
      Object.values(input).every((value) => v.is(schema, value)),
  );

/** Clients decode a port as an integer, and reject the whole response if one is not. */
const PORT = v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(PORT_MAX));

const SERVICE_DATA = v.object({
  /** The Consul service ID, which is unique only per machine. An empty one marks a node's check. */
  id: v.pipe(v.string(), v.nonEmpty()),
  tags: v.pipe(v.array(v.string()), v.readonly()),
  /** Names of the catalog tags that were sent as `Meta`. */
  meta: v.pipe(v.array(v.string()), v.readonly()),
  /** Absent if the registration had none, which means 1 and 1. */
  weights: v.optional(v.object({ Passing: v.number(), Warning: v.number() })),
  taggedAddresses: v.optional(recordOf(v.object({ Address: v.string(), Port: PORT }))),
  enableTagOverride: v.optional(v.boolean()),
  /** The name of the default port, if the registration had `Ports`. */
  defaultPort: v.optional(v.string()),
  /** Set if the registration had no `Address`, so the instance has the address of its node. */
  usesNodeAddress: v.optional(v.boolean()),
  /** The node as given to /v1/catalog/register, or as a mirror read it. Absent for the agent API. */
  node: v.optional(
    v.object({
      name: v.string(),
      address: v.string(),
      id: v.optional(v.string()),
      meta: v.optional(recordOf(v.string())),
      taggedAddresses: v.optional(recordOf(v.string())),
      /** Set by a mirror if the node has the check `serfHealth`. */
      hasAgent: v.optional(v.boolean()),
    }),
  ),
});

export type ConsulServiceData = v.InferOutput<typeof SERVICE_DATA>;

const CHECK_DATA = v.object({ name: v.string(), notes: v.string() });

/** The descriptive fields of a Consul check. Its `CheckID` is the id of the check itself. */
export type ConsulCheckData = v.InferOutput<typeof CHECK_DATA>;

function parseData<Data>(schema: v.GenericSchema<Data>, json: string): Data | undefined {
  try {
    return v.parse(schema, JSON.parse(json));
  } catch {
    return undefined;
  }
}

const parseServiceData = memoizeWeak(({ json }: ProtocolData) => ({
  data: parseData(SERVICE_DATA, json),
}));

/** Returns undefined if the instance has no Consul data, or if the data is malformed. */
export function getConsulServiceData({
  extension,
}: Pick<Instance, 'extension'>): ConsulServiceData | undefined {
  const protocolData = extension?.protocolData;
  return protocolData?.protocol === 'consul' ? parseServiceData(protocolData).data : undefined;
}

export function encodeConsulServiceData(data: ConsulServiceData): ProtocolData {
  return { protocol: 'consul', json: JSON.stringify(data) };
}

/** Returns undefined if the check was not defined through Consul's API. */
export function getConsulCheckData(
  { extension }: Pick<Instance, 'extension'>,
  checkId: string,
): ConsulCheckData | undefined {
  const definition = extension?.definitions.get(checkId);
  return definition && parseData(CHECK_DATA, definition.protocolData);
}

/** Encodes the value of `CheckDefinition.protocolData`. */
export function encodeConsulCheckData(data: ConsulCheckData): string {
  return JSON.stringify(data);
}

/**
 * Converts Consul's tags and `Meta` to catalog tags. For other clients, "version=2" becomes a tag
 * with a value. `Meta` wins over a tag of the same name.
 */
export function toInstanceTags(
  tags: readonly string[],
  meta: Readonly<Record<string, string>>,
): Record<string, string> {
  const pairs = tags.map((tag) => [tagName(tag), tag.slice(tagName(tag).length + 1)]);
  return { ...Object.fromEntries(pairs), ...meta };
}

/** An entry of a service's `Ports`. */
export interface ConsulPort {
  readonly Name: string;
  readonly Port: number;
  readonly Default: boolean;
}

/** Converts a service's `Port` and `Ports`. The default one of `Ports` is the instance's port. */
export function fromConsulPorts(port: number, namedPorts: readonly ConsulPort[]) {
  const main = namedPorts.find(({ Default }) => Default);
  const ports = Object.fromEntries(namedPorts.map(({ Name, Port }) => [Name, Port]));
  return { port: main?.Port ?? port, ports, defaultPort: main?.Name };
}

/** Returns the `Ports` of an instance that was registered with them. */
export function toConsulPorts(instance: Instance): readonly ConsulPort[] | undefined {
  const defaultPort = getConsulServiceData(instance)?.defaultPort;
  if (defaultPort === undefined) return undefined;
  return Object.entries(instance.ports).map(([Name, Port]) => ({
    Name,
    Port,
    Default: Name === defaultPort,
  }));
}

/** Spring Cloud marks an instance that serves HTTPS with `secure=true`, in `Meta` or as a tag. */
export function isSecure(tags: Readonly<Record<string, string>>): boolean {
  return tags.secure?.toLowerCase() === 'true';
}

/** Returns the name part of a Consul tag, such as "version" for "version=2". */
function tagName(tag: string): string {
  return tag.split('=', 1)[0]!;
}

/**
 * Converts a Consul weight to a Rollcall weight. The default is 1 in Consul and 100 here, and both
 * must receive the same share of traffic.
 */
export function fromConsulWeight(consulWeight: number): number {
  return consulWeight * FIELD_DEFAULTS.weight;
}
