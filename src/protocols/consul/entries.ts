/**
 * Instances in the words of Consul's catalogue. Each address is a node of its own there, since nothing else is known of machines.
 * Everything that programs of its users read is said, also where Consul may leave it out.
 */
import { createHash } from 'node:crypto';
import { withoutReservedTags } from '../../catalog/reserved-tags.js';
import { receivesTraffic } from '../../catalog/routing.js';
import type { Instance } from '../../model/instance.js';
import { ownOf } from './metadata.js';

/** Programs show it as a label; there is one. */
export const DATACENTER = 'dc1';

/** A check is all that tells whether an instance may be called. */
export type Status = 'passing' | 'critical';

/** Some clients read weights as 32-bit integers, and fail on the whole list otherwise. */
const WEIGHT_MAX = 2 ** 31 - 1;

/** The status of an element of `effectiveInstances`. */
export function statusOf(instance: Instance): Status {
  return receivesTraffic(instance) ? 'passing' : 'critical';
}

/** Of the same address always the same. */
function nodeId(address: string): string {
  const hex = createHash('sha256').update(address).digest('hex');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*$/, '$1-$2-$3-$4-$5');
}

/** As they were registered, or "version=2" of { version: '2' } and "canary" of { canary: '' }. */
export function tagsOf(instance: Pick<Instance, 'tags' | 'zone'>): readonly string[] {
  const own = ownOf(instance);
  if (own !== undefined) return own.tags;
  return Object.entries(allTags(instance)).map(([name, value]) =>
    value === '' ? name : `${name}=${value}`,
  );
}

function metaOf(instance: Instance): Readonly<Record<string, string>> {
  const own = ownOf(instance);
  const all = allTags(instance);
  if (own === undefined) return all;
  const names = own.meta.filter((name) => Object.hasOwn(all, name));
  return Object.fromEntries(names.map((name) => [name, all[name]!]));
}

function allTags({
  tags,
  zone,
}: Pick<Instance, 'tags' | 'zone'>): Readonly<Record<string, string>> {
  return { ...withoutReservedTags(tags), ...(zone !== '' && { zone }) };
}

function idOf(instance: Instance): string {
  return ownOf(instance)?.id ?? instance.id;
}

export function nodeOf(address: string) {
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

/** The default `weight` is at least 1: Consul refuses 0, and its clients divide by it. */
export function serviceOf(instance: Instance, weight = Math.max(1, Math.round(instance.weight))) {
  return {
    ID: idOf(instance),
    Service: instance.service,
    Tags: tagsOf(instance),
    Meta: metaOf(instance),
    Address: instance.address,
    Port: instance.port,
    EnableTagOverride: false,
    Weights: { Passing: Math.min(weight, WEIGHT_MAX), Warning: 1 },
    CreateIndex: instance.createRevision,
    ModifyIndex: instance.revision,
  };
}

/** The check of an element of `effectiveInstances`: it passes if the instance receives traffic. */
export function checkOf(instance: Instance) {
  return checkWith(instance, statusOf(instance));
}

/** The check as the instance's own agent reports it, regardless of routing. */
export function ownCheckOf(instance: Instance) {
  return checkWith(instance, instance.state === 'UP' ? 'passing' : 'critical');
}

function checkWith(instance: Instance, status: Status) {
  const id = idOf(instance);
  return {
    Node: instance.address,
    CheckID: `service:${id}`,
    Name: `Service '${instance.service}' check`,
    Status: status,
    Notes: instance.suspect ? 'suspect' : '',
    Output: outputOf(instance, status),
    ServiceID: id,
    ServiceName: instance.service,
    ServiceTags: tagsOf(instance),
    Type: 'ttl',
    CreateIndex: instance.createRevision,
    ModifyIndex: instance.revision,
  };
}

function outputOf(instance: Instance, status: Status): string {
  const { state, override, suspect, restored } = instance;
  if (state !== 'UP') {
    const reason = override?.reason || ownOf(instance)?.maintenance;
    return reason ? `${state}: ${reason}` : state;
  }
  if (restored) return 'suspect: restored from a backup, and has not registered since';
  if (status === 'critical') return 'no traffic: weight 0 while other instances have a weight';
  return suspect ? 'suspect: timed out, and is served as a last resort' : '';
}

export function healthOf(instance: Instance) {
  return {
    Node: nodeOf(instance.address),
    Service: serviceOf(instance),
    Checks: [checkOf(instance)],
  };
}

/** One row of the old catalogue, which knows nothing of health. */
export function catalogOf(instance: Instance) {
  const { ID, Service, Tags, Meta, Address, Port, EnableTagOverride, Weights, ...indexes } =
    serviceOf(instance);
  return {
    ...nodeOf(instance.address),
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
