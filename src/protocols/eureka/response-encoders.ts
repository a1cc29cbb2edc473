/**
 * Encodes the catalog as Eureka responses (all applications, one application or one instance) in
 * JSON and XML. Eureka clients verify a delta with a hash that only counts instances, so the delta of
 * a small catalog contains the full list, which is correct after any gap. That of a large one has
 * the recent changes. Both list removed instances as DELETED, for clients that ignore the hash.
 */

import type { CatalogState, ServiceState } from '../../common/catalog/catalog-reader.js';
import { diffLists } from '../../common/catalog/list-diff.js';
import { effectiveInstances, memoizeByService } from '../../common/catalog/routing.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Time } from '../../common/lib/environment.js';
import type { Steps } from '../../common/lib/time/time-slicing.js';
import { HOSTS_SERVICE } from '../../common/model/host-checks.js';
import type { Instance } from '../../common/model/instance.js';
import { type CatalogChange, createCatalogIndex } from '../api/cache/catalog-index.js';
import { cacheTextOnReuse } from '../api/cache/response-cache.js';
import { createBlockSplitter } from '../http-common/list-blocks.js';
import {
  cachePart,
  encodeInSlices,
  joinLazily,
  type Piece,
  type ResponseBody,
} from '../http-common/response-body.js';
import { getSharedBody } from '../http-common/response-body-cache.js';
import type { ResponseLease } from '../http-common/response-lease.js';
import {
  type EurekaInstanceInfo,
  getVipAddress,
  toInstanceInfo,
  type VipField,
} from './instance-conversion.js';
import { isListedForCallers, toEurekaStatus } from './status.js';

export type Format = 'json' | 'xml';

/** The text that precedes and the text that follows an element. */
type Delimiters = readonly [string, string];

interface FormatWriter {
  readonly itemSeparator: string;
  readonly applicationsEnvelope: (lastChangeRevision: number, hash: string) => Delimiters;
  readonly applicationEnvelope: Delimiters;
  readonly application: (name: string) => Delimiters;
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
    instance: (instance) => instanceJson(toInstanceInfo(instance, 'ADDED')),
    deletedInstance: cacheTextOnReuse('eureka deleted json', (instance) =>
      instanceJson(toInstanceInfo(instance, 'DELETED')),
    ),
  },
  xml: {
    itemSeparator: '',
    applicationsEnvelope: (lastChangeRevision, hash) => {
      const versionFields = `${xmlElement('versions__delta', lastChangeRevision)}${xmlElement('apps__hashcode', hash)}`;
      return [`<applications>${versionFields}`, '</applications>'];
    },
    applicationEnvelope: ['', ''],
    application: (name) => [`<application>${xmlElement('name', name)}`, '</application>'],
    instance: (instance) => instanceXml(toInstanceInfo(instance, 'ADDED')),
    deletedInstance: cacheTextOnReuse('eureka deleted xml', (instance) =>
      instanceXml(toInstanceInfo(instance, 'DELETED')),
    ),
  },
};

/**
 * Routing options for Eureka responses. Instance weights are not used, because Eureka clients do
 * not balance by weight.
 */
const WEIGHTS = { maxWeight: 'none' } as const;

type Service = Pick<ServiceState, 'instances' | 'settings'>;

type Catalog = Pick<CatalogState, 'services' | 'versionPolicies' | 'lastChangeRevision'>;

type ByService = ReadonlyMap<string, readonly Instance[]>;

/** The changes of the last three minutes. An instance can be both updated and removed. */
export interface Delta {
  /** Only the IDs are used, to select from what the client may read. */
  readonly updated: ByService;
  readonly removed: ByService;
  /** False if the member lacks some, because it has just started or there were too many. */
  readonly isComplete: boolean;
  /** Identifies the delta among those for the same catalog. */
  readonly key: string;
}

/** The largest catalog whose delta is the full list. */
const FULL_DELTA_INSTANCES_MAX = 1_000;
const NO_INSTANCES: readonly Instance[] = [];

const routeService = memoizeByService((instances, versions) =>
  effectiveInstances(instances, versions, WEIGHTS),
);

const selectForCallers = memoizeWeak((list: readonly Instance[]) =>
  list.every(isListedForCallers) ? list : list.filter(isListedForCallers),
);

/**
 * Returns the instances of one service that appear in the list of all applications. It includes those
 * without traffic, because its callers read statuses, and Prometheus must keep its targets.
 */
export function listInstances(
  { services, versionPolicies }: Omit<Catalog, 'lastChangeRevision'>,
  name: string,
): readonly Instance[] {
  const instances = name === HOSTS_SERVICE ? undefined : services.get(name);
  return instances ? routeService(instances, versionPolicies.get(name)) : NO_INSTANCES;
}

/** Returns the body that lists all applications. It is cached per revision and format. */
export function encodeApplications(
  catalog: Catalog,
  format: Format,
  time: Time,
  lease: ResponseLease,
): Promise<ResponseBody> {
  return getSharedBody(catalog.services, `eureka apps ${format}`, lease, async (shared) =>
    encodeInSlices(
      serializeCatalog(catalog, await getSummary(catalog, time), format),
      time,
      shared,
    ),
  );
}

export function encodeDelta(
  catalog: Catalog,
  delta: Delta,
  format: Format,
  time: Time,
  lease: ResponseLease,
): Promise<ResponseBody> {
  return getSharedBody(
    catalog.services,
    `eureka delta ${format} ${delta.key}`,
    lease,
    async (shared) =>
      encodeInSlices(
        serializeCatalog(catalog, await getSummary(catalog, time), format, delta),
        time,
        shared,
      ),
  );
}

/** The instances that have `address` in their comma-separated list of VIP addresses. */
export function encodeVip(
  catalog: Catalog,
  { field, address }: { readonly field: VipField; readonly address: string },
  format: Format,
  time: Time,
  lease: ResponseLease,
): Promise<ResponseBody> {
  function* serialize() {
    const lists = new Map<string, readonly Instance[]>();
    const counts: StatusCounts = {};
    for (const name of catalog.services.keys()) {
      const listed = selectForCallers(listInstances(catalog, name));
      if (getVips[field](listed).has(address)) {
        lists.set(
          name,
          listed.filter((instance) => listVips(instance, field).includes(address)),
        );
        addCounts(counts, lists.get(name)!, 1);
      }
      yield '';
    }
    const applications = [...groupByApplication(lists.keys()).values()].map((names) =>
      serializeApplication(
        names.map((name) => lists.get(name)!),
        [],
        format,
        false,
      ),
    );
    yield* serializeApplications(catalog, counts, applications, format);
  }
  return getSharedBody(catalog.services, `eureka ${field} ${format} ${address}`, lease, (shared) =>
    encodeInSlices(serialize(), time, shared),
  );
}

function listVips(instance: Instance, field: VipField): string[] {
  return getVipAddress(instance, field).split(',');
}

const memoizeVips = (field: VipField) =>
  memoizeWeak((list: readonly Instance[]) => new Set(list.flatMap((it) => listVips(it, field))));

const getVips = {
  vipAddress: memoizeVips('vipAddress'),
  secureVipAddress: memoizeVips('secureVipAddress'),
};

/**
 * Returns the body for one application, which must have an instance. It is cached per revision and
 * format. It can list none: after a 404, go-kit would keep calling its last list.
 */
export function encodeApplication(
  { instances, settings }: Service,
  format: Format,
  time: Time,
  lease: ResponseLease,
): Promise<ResponseBody> {
  function* serialize() {
    const { applicationEnvelope, application } = FORMAT_WRITERS[format];
    const [opening, closing] = applicationEnvelope;
    const listed = selectForCallers(routeService(instances, getVersionPolicy(settings.release)));
    yield opening;
    if (listed.length === 0) yield* application(instances[0]!.service.toUpperCase());
    else yield* serializeApplication([listed], [], format);
    yield closing;
  }
  return getSharedBody(instances, `eureka app ${format}`, lease, (shared) =>
    encodeInSlices(serialize(), time, shared),
  );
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
  const routedInstances = effectiveInstances(instances, getVersionPolicy(settings.release), {
    ...WEIGHTS,
    includeIdle: true,
  });
  const instance = routedInstances.find((candidate) => candidate.id === id);
  if (instance === undefined) return undefined;
  const text = FORMAT_WRITERS[format].instance(instance);
  return format === 'json' ? `{"instance":${text}}` : text;
}

type StatusCounts = Record<string, number>;

interface Summary {
  readonly counts: Readonly<StatusCounts>;
  /** The names of each application's services. */
  readonly applications: ReadonlyMap<string, readonly string[]>;
}

function addCounts(counts: StatusCounts, instances: readonly Instance[], sign: 1 | -1): void {
  for (const status of instances.map(toEurekaStatus)) counts[status] = (counts[status] ?? 0) + sign;
}

/** Clients use upper-case names, so services that differ only in case are one application. */
function groupByApplication(names: Iterable<string>) {
  return Map.groupBy(names, (name) => name.toUpperCase());
}

function* updateSummary(summary: Summary, { before, after, names }: CatalogChange): Steps<Summary> {
  const counts = { ...summary.counts };
  let hasSameNames = true;
  for (const name of names) {
    const { removed, added } = diffLists(listInstances(before, name), listInstances(after, name));
    addCounts(counts, removed, -1);
    addCounts(counts, added, 1);
    hasSameNames &&= before.services.has(name) === after.services.has(name);
    yield;
  }
  const applications = hasSameNames
    ? summary.applications
    : groupByApplication(after.services.keys());
  return { counts, applications };
}

const getSummary = createCatalogIndex<Summary>(
  { counts: {}, applications: new Map() },
  updateSummary,
);

function isLarge({ services }: Catalog): boolean {
  let count = 0;
  for (const [name, { length }] of services) {
    if (name !== HOSTS_SERVICE) count += length;
    if (count > FULL_DELTA_INSTANCES_MAX) return true;
  }
  return false;
}

function serializeCatalog(catalog: Catalog, summary: Summary, format: Format, delta?: Delta) {
  const isPartial = delta?.isComplete && isLarge(catalog);
  const changed = groupByApplication(
    new Set([...(isPartial ? delta.updated.keys() : []), ...(delta?.removed.keys() ?? [])]),
  );
  const serialize = (application: string) => {
    const names = summary.applications.get(application) ?? [];
    const listed = names.map((name) => listInstances(catalog, name));
    if (!changed.has(application)) return serializeApplication(listed, NO_INSTANCES, format);
    const select = (byService: ByService) =>
      changed.get(application)!.flatMap((name) => byService.get(name) ?? []);
    const removed = select(delta!.removed);
    const isChanged = hasId([...select(delta!.updated), ...removed], true);
    const present = listed.flatMap((instances) => instances.filter(isChanged));
    const deleted = removed.filter(hasId(present, false));
    return serializeApplication(isPartial ? [present] : listed, deleted, format, !isPartial);
  };
  function* serializeEach() {
    for (const name of isPartial ? [] : summary.applications.keys()) yield serialize(name);
    for (const name of changed.keys())
      if (isPartial || !summary.applications.has(name)) yield serialize(name);
  }
  return serializeApplications(catalog, summary.counts, serializeEach(), format);
}

function* serializeApplications(
  { lastChangeRevision }: Catalog,
  counts: Summary['counts'],
  applications: Iterable<Iterable<Piece>>,
  format: Format,
) {
  // Eureka's `apps__hashcode` is the number of instances in each status, such as "DOWN_1_UP_9_".
  const hash = Object.keys(counts)
    .sort()
    .map((status) => (counts[status] ? `${status}_${counts[status]}_` : ''))
    .join('');
  const { applicationsEnvelope, itemSeparator } = FORMAT_WRITERS[format];
  const [opening, closing] = applicationsEnvelope(lastChangeRevision, hash);
  yield opening;
  yield* joinLazily(applications, (pieces) => pieces, itemSeparator);
  yield closing;
}

/** Returns a test for whether an instance's ID is, or is not, that of one of `instances`. */
function hasId(instances: readonly Instance[], isAmong: boolean) {
  const ids = new Set(instances.map(({ id }) => id));
  return ({ id }: Instance) => ids.has(id) === isAmong;
}

const splitInstances = createBlockSplitter((instance: Instance) => instance);

/** Yields one application with the instances of its services, or nothing if there are none. */
function serializeApplication(
  lists: readonly (readonly Instance[])[],
  deleted: readonly Instance[],
  format: Format,
  isCached = true,
) {
  const { application, itemSeparator, instance, deletedInstance } = FORMAT_WRITERS[format];
  const blocks = isCached ? lists.flatMap(splitInstances) : lists;
  // Most applications are a single part, which then includes their delimiters.
  const isOnePart = isCached && blocks.length === 1 && deleted.length === 0;
  const serializeBlock = (block: readonly Instance[]) => {
    const pieces = joinLazily(block, instance, itemSeparator);
    return isCached && !isOnePart ? cachePart(block, `instances ${format}`, () => pieces) : pieces;
  };
  function* serialize() {
    const first = [...lists, deleted].find(({ length }) => length > 0)?.[0];
    if (first === undefined) return;
    const parts = blocks.map(serializeBlock);
    parts.push(joinLazily(deleted, deletedInstance, itemSeparator));
    const [opening, closing] = application(first.service.toUpperCase());
    yield opening;
    yield* joinLazily(parts, (part) => part, itemSeparator);
    yield closing;
  }
  return isOnePart ? cachePart(blocks[0]!, `application ${format}`, serialize) : serialize();
}

function instanceJson(info: EurekaInstanceInfo): string {
  const { fields, overriddenStatus, ports, dataCenter, leaseInfo, metadata } = info;
  const { port, securePort } = ports;
  const rest = JSON.stringify({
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
  // Concatenating the two JSON objects as strings is faster than spreading them into one.
  return `${JSON.stringify(fields).slice(0, -1)},${rest.slice(1)}`;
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
