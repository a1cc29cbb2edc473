/**
 * Converts instances to the JSON entries of Consul's catalog API. Each address is presented as its
 * own Consul node, because Rollcall knows nothing else about machines. Every field that Consul
 * clients read is included, even where Consul may omit it.
 */
import { createHash } from 'node:crypto';
import { withoutReservedTags } from '../../catalog/reserved-tags.js';
import { receivesTraffic } from '../../catalog/routing.js';
import type { Instance } from '../../model/instance.js';
import { getConsulMetadata } from './metadata.js';

/** The name of the only datacenter. Clients display it as a label. */
export const DATACENTER = 'dc1';

/**
 * Consul check status. It is the only signal that tells a Consul client whether an instance may be
 * called.
 */
export type Status = 'passing' | 'critical';

/**
 * Maximum instance weight reported to Consul clients. Some of them parse weights as 32-bit
 * integers, and a larger value would make them reject the whole list.
 */
const WEIGHT_MAX = 2 ** 31 - 1;

/** Returns the check status of an instance returned by `effectiveInstances`. */
export function toCheckStatus(instance: Instance): Status {
  return receivesTraffic(instance) ? 'passing' : 'critical';
}

/** Derives a stable, UUID-formatted Consul node ID from an address. */
function nodeId(address: string): string {
  const hex = createHash('sha256').update(address).digest('hex');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*$/, '$1-$2-$3-$4-$5');
}

/**
 * Returns the Consul tags as they were registered. For other instances, converts { version: '2' }
 * to "version=2" and { canary: '' } to "canary".
 */
export function toConsulTags(instance: Pick<Instance, 'tags' | 'zone'>): readonly string[] {
  const metadata = getConsulMetadata(instance);
  if (metadata !== undefined) return metadata.tags;
  return Object.entries(allTags(instance)).map(([name, value]) =>
    value === '' ? name : `${name}=${value}`,
  );
}

function toConsulMeta(instance: Instance): Readonly<Record<string, string>> {
  const metadata = getConsulMetadata(instance);
  const tags = allTags(instance);
  if (metadata === undefined) return tags;
  const names = metadata.meta.filter((name) => Object.hasOwn(tags, name));
  return Object.fromEntries(names.map((name) => [name, tags[name]!]));
}

function allTags({
  tags,
  zone,
}: Pick<Instance, 'tags' | 'zone'>): Readonly<Record<string, string>> {
  return { ...withoutReservedTags(tags), ...(zone !== '' && { zone }) };
}

function toConsulServiceId(instance: Instance): string {
  return getConsulMetadata(instance)?.id ?? instance.id;
}

export function toConsulNode(address: string) {
  const addresses = { lan: address, wan: address };
  return {
    ID: nodeId(address),
    Node: address,
    Address: address,
    Datacenter: DATACENTER,
    TaggedAddresses: addresses,
    Meta: {},
  };
}

/**
 * Builds a Consul service entry. The default `weight` is at least 1, because Consul rejects 0 and
 * its clients divide by the weight.
 */
export function toConsulService(
  instance: Instance,
  weight = Math.max(1, Math.round(instance.weight)),
) {
  return {
    ID: toConsulServiceId(instance),
    Service: instance.service,
    Tags: toConsulTags(instance),
    Meta: toConsulMeta(instance),
    Address: instance.address,
    Port: instance.port,
    EnableTagOverride: false,
    Weights: { Passing: Math.min(weight, WEIGHT_MAX), Warning: 1 },
    CreateIndex: instance.createRevision,
    ModifyIndex: instance.revision,
  };
}

/**
 * Builds the Consul check for an instance returned by `effectiveInstances`. The check passes if the
 * instance receives traffic.
 */
export function toConsulCheck(instance: Instance) {
  return buildCheck(instance, toCheckStatus(instance));
}

/**
 * Builds the Consul check for the agent endpoints. It reflects only the instance's own state, not
 * whether routing sends it traffic.
 */
export function toAgentCheck(instance: Instance) {
  return buildCheck(instance, instance.state === 'UP' ? 'passing' : 'critical');
}

function buildCheck(instance: Instance, status: Status) {
  const id = toConsulServiceId(instance);
  return {
    Node: instance.address,
    CheckID: `service:${id}`,
    Name: `Service '${instance.service}' check`,
    Status: status,
    Notes: instance.suspect ? 'suspect' : '',
    Output: formatCheckOutput(instance, status),
    ServiceID: id,
    ServiceName: instance.service,
    ServiceTags: toConsulTags(instance),
    Type: 'ttl',
    CreateIndex: instance.createRevision,
    ModifyIndex: instance.revision,
  };
}

function formatCheckOutput(instance: Instance, status: Status): string {
  const { state, override, suspect, restored } = instance;
  if (state !== 'UP') {
    const reason = override?.reason || getConsulMetadata(instance)?.maintenance;
    return reason ? `${state}: ${reason}` : state;
  }
  if (restored) return 'suspect: restored from a backup, and has not registered since';
  if (status === 'critical') return 'no traffic: weight 0 while other instances have a weight';
  return suspect ? 'suspect: timed out, and is served as a last resort' : '';
}

export function toHealthEntry(instance: Instance) {
  return {
    Node: toConsulNode(instance.address),
    Service: toConsulService(instance),
    Checks: [toConsulCheck(instance)],
  };
}

/**
 * Builds one entry of /v1/catalog/service/NAME, the older endpoint that has no health information.
 */
export function toCatalogEntry(instance: Instance) {
  const { ID, Service, Tags, Meta, Address, Port, EnableTagOverride, Weights, ...indexes } =
    toConsulService(instance);
  return {
    ...toConsulNode(instance.address),
    ServiceID: ID,
    ServiceName: Service,
    ServiceTags: Tags,
    ServiceMeta: Meta,
    ServiceAddress: Address,
    ServicePort: Port,
    ServiceWeights: Weights,
    ServiceEnableTagOverride: EnableTagOverride,
    ...indexes,
  };
}
