/**
 * Encodes the catalog as Eureka responses (all applications, one application or one instance) in
 * JSON and XML. Eureka clients verify a delta with a hash that only counts instances, so a delta
 * contains the full list, which is correct after any gap. It also lists recently removed instances
 * as DELETED, for clients that do not verify the hash.
 */

import type { CatalogState, ServiceState } from '../../common/catalog/catalog-reader.js';
import { effectiveInstances } from '../../common/catalog/routing.js';
import { parseVersionPolicy } from '../../common/catalog/version-policy.js';
import { groupBy, memoizeWeak } from '../../common/lib/collections/group-by.js';
import type { Time } from '../../common/lib/environment.js';
import { HOSTS_SERVICE } from '../../common/model/host-checks.js';
import type { Instance } from '../../common/model/instance.js';
import { BodyCache, encodeInSlices, joinLazily } from '../http-common/response-body-cache.js';
import {
  type EurekaInstanceInfo,
  getVipAddress,
  toInstanceInfo,
  type VipField,
} from './instance-conversion.js';
import { toEurekaStatus } from './status.js';

export type Format = 'json' | 'xml';

/** The text that precedes and the text that follows an element. */
type Delimiters = readonly [string, string];

interface FormatWriter {
  readonly itemSeparator: string;
  readonly applicationsEnvelope: (lastChangeRevision: number, hash: string) => Delimiters;
  readonly applicationEnvelope: Delimiters;
  readonly application: (name: string) => Delimiters;
  /**
   * Serializes an instance. The result is memoized while the instance is unchanged, because every
   * change resends the full list.
   */
  readonly instance: (instance: Instance) => string;
  readonly deletedInstance: (instance: Instance) => string;
}

const FORMAT_WRITERS: Readonly<Record<Format, FormatWriter>> = {
  json: {
    itemSeparator: ',',
    applicationsEnvelope: (lastChangeRevision, hash) => {
      const versionFields = `"versions__delta":"${lastChangeRevision}","apps__hashcode":"${hash}"`;
      return [`{"applications":{${versionFields},"application":[`, ']}}'];
    },
    applicationEnvelope: ['{"application":', '}'],
    application: (name) => [`{"name":${JSON.stringify(name)},"instance":[`, ']}'],
    instance: memoizeWeak((instance) => instanceJson(toInstanceInfo(instance, 'ADDED'))),
    deletedInstance: memoizeWeak((instance) => instanceJson(toInstanceInfo(instance, 'DELETED'))),
  },
  xml: {
    itemSeparator: '',
    applicationsEnvelope: (lastChangeRevision, hash) => {
      const versionFields = `${xmlElement('versions__delta', lastChangeRevision)}${xmlElement('apps__hashcode', hash)}`;
      return [`<applications>${versionFields}`, '</applications>'];
    },
    applicationEnvelope: ['', ''],
    application: (name) => [`<application>${xmlElement('name', name)}`, '</application>'],
    instance: memoizeWeak((instance) => instanceXml(toInstanceInfo(instance, 'ADDED'))),
    deletedInstance: memoizeWeak((instance) => instanceXml(toInstanceInfo(instance, 'DELETED'))),
  },
};

/**
 * Routing options for Eureka responses. Instance weights are not used, because Eureka clients do
 * not balance by weight.
 */
const WEIGHTS = { maxWeight: 'none' } as const;

type Service = Pick<ServiceState, 'instances' | 'settings'>;

type Catalog = Pick<CatalogState, 'services' | 'versionPolicies' | 'lastChangeRevision'>;

/** The removed instances that a delta lists. */
export interface Deletions {
  readonly instances: readonly Instance[];
  /** Identifies the list among those for the same catalog. */
  readonly key: string;
}

const bodies = new BodyCache();
/** Clients choose the VIP addresses, so these bodies must not evict those of the full list. */
const vipBodies = new BodyCache();

/** Returns the instances of one service that appear in Eureka's lists. */
export function listInstances(
  { services, versionPolicies }: Catalog,
  name: string,
): readonly Instance[] {
  if (name === HOSTS_SERVICE) return [];
  return effectiveInstances(services.get(name) ?? [], versionPolicies.get(name), WEIGHTS);
}

function listAllInstances(catalog: Catalog): readonly Instance[] {
  return [...catalog.services.keys()].flatMap((name) => listInstances(catalog, name));
}

/** Returns the key by which Eureka clients tell instances apart. */
export function toInstanceKey({ service, id }: Instance): string {
  return `${service.toUpperCase()}/${id}`;
}

/**
 * Returns the Eureka response body that lists all applications. It is cached per revision and
 * format.
 */
export function encodeApplications(catalog: Catalog, format: Format, time: Time): Promise<Buffer> {
  return bodies.get(catalog.services, format, () =>
    encodeInSlices(serializeApplications(catalog, listAllInstances(catalog), format), time),
  );
}

/** All applications and the removed instances, encoded once for each revision and format. */
export function encodeDelta(
  catalog: Catalog,
  deletions: Deletions,
  format: Format,
  time: Time,
): Promise<Buffer> {
  if (deletions.instances.length === 0) return encodeApplications(catalog, format, time);
  return bodies.get(catalog.services, `${format} ${deletions.key}`, () => {
    const instances = listAllInstances(catalog);
    const listed = new Set(instances.map(toInstanceKey));
    const deleted = deletions.instances.filter((instance) => !listed.has(toInstanceKey(instance)));
    return encodeInSlices(serializeApplications(catalog, instances, format, deleted), time);
  });
}

/** The instances that have `address` in their comma-separated list of VIP addresses. */
export function encodeVip(
  catalog: Catalog,
  { field, address }: { readonly field: VipField; readonly address: string },
  format: Format,
  time: Time,
): Promise<Buffer> {
  return vipBodies.get(catalog.services, `${format} ${field} ${address}`, () => {
    const instances = listAllInstances(catalog).filter((instance) =>
      getVipAddress(instance, field).split(',').includes(address),
    );
    return encodeInSlices(serializeApplications(catalog, instances, format), time);
  });
}

/** Returns the Eureka response body for one application. It is cached per revision and format. */
export function encodeApplication(
  { instances, settings }: Service,
  format: Format,
  time: Time,
): Promise<Buffer> {
  return bodies.get(instances, format, () => {
    const routedInstances = effectiveInstances(instances, parseVersionPolicy(settings), WEIGHTS);
    return encodeInSlices(
      serializeList(routedInstances, FORMAT_WRITERS[format].applicationEnvelope, format),
      time,
    );
  });
}

/**
 * Encodes one instance, even if a traffic split sends it no traffic and the lists therefore omit
 * it. Returns undefined if the instance does not exist.
 */
export function encodeInstance(
  { instances, settings }: Service,
  id: string,
  format: Format,
): string | undefined {
  const routedInstances = effectiveInstances(instances, parseVersionPolicy(settings), {
    ...WEIGHTS,
    includeIdle: true,
  });
  const instance = routedInstances.find((candidate) => candidate.id === id);
  if (instance === undefined) return undefined;
  const text = FORMAT_WRITERS[format].instance(instance);
  return format === 'json' ? `{"instance":${text}}` : text;
}

function serializeApplications(
  { lastChangeRevision }: Catalog,
  instances: readonly Instance[],
  format: Format,
  deleted: readonly Instance[] = [],
) {
  const hash = computeAppsHashCode(instances);
  const delimiters = FORMAT_WRITERS[format].applicationsEnvelope(lastChangeRevision, hash);
  return serializeList([...instances, ...deleted], delimiters, format, new Set(deleted));
}

function* serializeList(
  instances: readonly Instance[],
  [openingText, closingText]: Delimiters,
  format: Format,
  deleted?: ReadonlySet<Instance>,
) {
  const writer = FORMAT_WRITERS[format];
  const { application, itemSeparator } = writer;
  const serializeInstance = (instance: Instance) =>
    deleted?.has(instance) ? writer.deletedInstance(instance) : writer.instance(instance);
  let separator = '';
  yield openingText;
  // Clients use upper-case names, so services that differ only in case are one application.
  for (const [name, appInstances] of groupBy(instances, ({ service }) => service.toUpperCase())) {
    const [prefix, suffix] = application(name);
    yield separator + prefix;
    yield* joinLazily(appInstances, serializeInstance, itemSeparator);
    yield suffix;
    separator = itemSeparator;
  }
  yield closingText;
}

/**
 * Computes Eureka's `apps__hashcode`, the number of instances in each status, such as
 * "DOWN_1_UP_9_".
 */
function computeAppsHashCode(instances: readonly Instance[]): string {
  const counts = new Map<string, number>();
  for (const instance of instances) {
    const status = toEurekaStatus(instance);
    counts.set(status, (counts.get(status) ?? 0) + 1);
  }
  const statuses = [...counts.keys()].sort();
  return statuses.map((status) => `${status}_${counts.get(status)}_`).join('');
}

function instanceJson(info: EurekaInstanceInfo): string {
  const { fields, overriddenStatus, ports, dataCenter, leaseInfo, metadata } = info;
  const { port, securePort } = ports;
  return JSON.stringify({
    ...fields,
    overriddenStatus,
    port: { $: port.number, '@enabled': `${port.isEnabled}` },
    securePort: { $: securePort.number, '@enabled': `${securePort.isEnabled}` },
    dataCenterInfo: {
      '@class': dataCenter.className,
      name: dataCenter.name,
      metadata: dataCenter.metadata,
    },
    leaseInfo,
    metadata,
  });
}

function instanceXml(info: EurekaInstanceInfo): string {
  const fields = Object.entries(info.fields).flatMap(([name, value]) =>
    value === undefined ? [] : xmlElement(name, value),
  );
  const ports = Object.entries(info.ports).map(
    ([name, { number, isEnabled }]) => `<${name} enabled="${isEnabled}">${number}</${name}>`,
  );
  const { className, name, metadata } = info.dataCenter;
  const dataCenter = xmlElement('name', name) + (metadata ? xmlGroup('metadata', metadata) : '');
  const parts = [
    ...fields,
    ...ports,
    xmlElement('overriddenstatus', info.overriddenStatus),
    `<dataCenterInfo class="${className}">${dataCenter}</dataCenterInfo>`,
    xmlGroup('leaseInfo', info.leaseInfo),
    xmlGroup('metadata', info.metadata),
  ];
  return `<instance>${parts.join('')}</instance>`;
}

/**
 * Matches valid XML element names. Other keys are omitted, because one would make the whole list
 * unparsable.
 */
const XML_NAME = /^[a-z_][\w.-]*$/i;

function xmlGroup(name: string, fields: Readonly<Record<string, string | number>>): string {
  const validFields = Object.entries(fields).filter(([key]) => XML_NAME.test(key));
  return `<${name}>${validFields.map(([key, value]) => xmlElement(key, value)).join('')}</${name}>`;
}

const XML_ESCAPES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;' };
/** Characters that XML does not allow, even as character references. */
const INVALID_XML_CHARACTERS = /[^\t\n\r\u{20}-\u{D7FF}\u{E000}-\u{FFFD}\u{10000}-\u{10FFFF}]/gu;

function xmlElement(name: string, value: string | number): string {
  const text = `${value}`.replace(INVALID_XML_CHARACTERS, '').replace(/[&<>]/g, (character) => {
    return XML_ESCAPES[character]!;
  });
  return `<${name}>${text}</${name}>`;
}
