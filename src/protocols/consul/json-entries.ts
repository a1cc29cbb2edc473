/**
 * Converts instances to the nodes and services of Consul's catalog API. A node is a host. Every
 * field that Consul clients read is included, even where Consul may omit it.
 */

import { createHash } from 'node:crypto';
import { getUrlParts } from '../../common/catalog/url-parts.js';
import { parseIp } from '../../common/lib/net/address.js';
import { toHostKey } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import { toOriginalId } from '../../common/model/regions.js';
import { getConsulServiceData, toConsulPorts } from '../consul-common/metadata.js';
import { findNodeAddress, type ListedInstance, toNodeName } from '../consul-common/nodes.js';

/**
 * Maximum instance weight reported to Consul clients. Some of them parse weights as 32-bit
 * integers, and a larger value would make them reject the whole list.
 */
const WEIGHT_MAX = 2 ** 31 - 1;
/** The address of a node of which only a host name is known. Clients call `Service.Address`. */
const UNKNOWN_ADDRESS = '0.0.0.0';

/** Derives a stable, UUID-formatted Consul node ID from a node name. */
export function toNodeId(name: string): string {
  const hex = createHash('sha256').update(toHostKey(name)).digest('hex');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*$/, '$1-$2-$3-$4-$5');
}

/**
 * Returns the Consul tags as they were registered. For other instances, converts { version: '2' }
 * to "version=2" and { canary: '' } to "canary".
 */
export function toConsulTags(instance: Instance): readonly string[] {
  const data = getConsulServiceData(instance);
  if (data !== undefined) return data.tags;
  return Object.entries(allTags(instance)).map(([name, value]) =>
    value === '' ? name : `${name}=${value}`,
  );
}

function toConsulMeta(instance: Instance): Readonly<Record<string, string>> {
  const data = getConsulServiceData(instance);
  const tags = allTags(instance);
  if (data === undefined)
    return getUrlParts(instance).isSecure ? { ...tags, secure: 'true' } : tags;
  const names = data.meta.filter((name) => Object.hasOwn(tags, name));
  return Object.fromEntries(names.map((name) => [name, tags[name]!]));
}

function allTags({ tags, zone }: Instance): Readonly<Record<string, string>> {
  return { ...tags, ...(zone !== '' && { zone }) };
}

export function toConsulServiceId(instance: Instance): string {
  return getConsulServiceData(instance)?.id ?? toOriginalId(instance.id);
}

export function toNodeMeta(instance: Instance): Readonly<Record<string, string>> {
  return getConsulServiceData(instance)?.node?.meta ?? {};
}

/** `Address` is never a host name, because Micronaut resolves it while it parses the response. */
export function toConsulNode(instance: Instance, localRegion: string) {
  const node = getConsulServiceData(instance)?.node;
  const name = toNodeName(instance);
  const address = findNodeAddress(instance) ?? UNKNOWN_ADDRESS;
  return {
    ID: node?.id ?? toNodeId(name),
    Node: name,
    Address: address,
    Datacenter: instance.region ?? localRegion,
    TaggedAddresses: node?.taggedAddresses ?? { lan: address, wan: address },
    Meta: toNodeMeta(instance),
  };
}

/** Returns a weight of at least 1, because Consul rejects 0 and its clients divide by it. */
function toValidWeight(weight: number): number {
  return Math.min(Math.max(1, Math.round(weight)), WEIGHT_MAX);
}

function toConsulWeights(instance: ListedInstance) {
  const data = getConsulServiceData(instance);
  // The routing rule gives an instance with a warning its full weight.
  const { Passing, Warning } =
    data === undefined || instance.showsEffectiveWeight
      ? { Passing: instance.weight, Warning: instance.weight }
      : (data.weights ?? { Passing: 1, Warning: 1 });
  const isWrittenZero = Warning === 0 && data !== undefined && !instance.showsEffectiveWeight;
  return { Passing: toValidWeight(Passing), Warning: isWrittenZero ? 0 : toValidWeight(Warning) };
}

/** Adds the tagged addresses that Consul's agent derives from a registered IP address. */
function toTaggedAddresses(instance: ListedInstance) {
  const data = getConsulServiceData(instance);
  if (data === undefined || instance.isPoolMember) return undefined;
  const ip = data.node || data.usesNodeAddress ? undefined : parseIp(instance.address);
  if (ip === undefined) return data.taggedAddresses;
  const own = { Address: instance.address, Port: instance.port };
  const derived =
    ip.length === 4 ? { lan_ipv4: own, wan_ipv4: own } : { lan_ipv6: own, wan_ipv6: own };
  return { ...derived, ...data.taggedAddresses };
}

/**
 * `nodeAddress` is the address that a client uses in place of an empty `Address`. That stays empty
 * only if it was registered so: RabbitMQ 3 then uses the node's name, but Kitex skips the instance.
 */
export function toConsulService(instance: ListedInstance, nodeAddress: string) {
  const data = getConsulServiceData(instance);
  const { address } = instance;
  const taggedAddresses = toTaggedAddresses(instance);
  return {
    ID: toConsulServiceId(instance),
    Service: instance.service,
    Tags: toConsulTags(instance),
    Meta: toConsulMeta(instance),
    Address: data?.usesNodeAddress && address === nodeAddress ? '' : address,
    ...(taggedAddresses !== undefined && { TaggedAddresses: taggedAddresses }),
    Port: instance.port,
    Ports: toConsulPorts(instance),
    EnableTagOverride: data?.enableTagOverride ?? false,
    Weights: toConsulWeights(instance),
    CreateIndex: instance.createRevision,
    ModifyIndex: instance.revision,
  };
}

/**
 * Builds one entry of /v1/catalog/service/NAME, the older endpoint that has no health information.
 */
export function toCatalogEntry(instance: ListedInstance, localRegion: string) {
  const { Meta: NodeMeta, ...node } = toConsulNode(instance, localRegion);
  const service = toConsulService(instance, node.Address);
  return {
    ...node,
    NodeMeta,
    ServiceKind: '',
    ServiceID: service.ID,
    ServiceName: service.Service,
    ServiceTags: service.Tags,
    ServiceMeta: service.Meta,
    ServiceAddress: service.Address,
    ServiceTaggedAddresses: service.TaggedAddresses,
    ServicePort: service.Port,
    ServicePorts: service.Ports,
    ServiceWeights: service.Weights,
    ServiceEnableTagOverride: service.EnableTagOverride,
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  };
}
