/**
 * Encodes the catalog as Eureka responses (all applications, one application or one instance) in
 * JSON and XML. A delta request also gets the full list: Eureka clients verify a delta only by
 * counting instances, so they could not reliably detect missed changes.
 */

import type { CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import { effectiveInstances } from '../../catalog/routing.js';
import { parseSplit } from '../../catalog/traffic-split.js';
import { groupBy, memoizeWeak } from '../../lib/collections/group-by.js';
import type { Time } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import { BodyCache, encodeInSlices, joinLazily } from '../http-common/response-body-cache.js';
import { type EurekaInstanceInfo, toEurekaStatus, toInstanceInfo } from './instance-conversion.js';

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
    instance: memoizeWeak((instance) => JSON.stringify(instanceJson(toInstanceInfo(instance)))),
  },
  xml: {
    itemSeparator: '',
    applicationsEnvelope: (lastChangeRevision, hash) => {
      const versionFields = `${xmlElement('versions__delta', lastChangeRevision)}${xmlElement('apps__hashcode', hash)}`;
      return [`<applications>${versionFields}`, '</applications>'];
    },
    applicationEnvelope: ['', ''],
    application: (name) => [`<application>${xmlElement('name', name)}`, '</application>'],
    instance: memoizeWeak((instance) => instanceXml(toInstanceInfo(instance))),
  },
};

/**
 * The Java class of `dataCenterInfo`. It is the same in JSON and XML, since clients read the same
 * list in both formats.
 */
const DATA_CENTER_INFO_CLASS = 'com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo';

/**
 * Routing options for Eureka responses. Instance weights are not used, because Eureka clients do
 * not balance by weight.
 */
const WEIGHTS = { maxWeight: 'none' } as const;

type Service = Pick<ServiceState, 'instances' | 'settings'>;

const bodies = new BodyCache();

/**
 * Returns the Eureka response body that lists all applications. It is cached per revision and
 * format.
 */
export function encodeApplications(
  {
    services,
    splits,
    lastChangeRevision,
  }: Pick<CatalogState, 'services' | 'splits' | 'lastChangeRevision'>,
  format: Format,
  time: Time,
): Promise<Buffer> {
  return bodies.get(services, format, () => {
    const instances = [...services].flatMap(([name, registeredInstances]) =>
      effectiveInstances(registeredInstances, splits.get(name), WEIGHTS),
    );
    const delimiters = FORMAT_WRITERS[format].applicationsEnvelope(
      lastChangeRevision,
      computeAppsHashCode(instances),
    );
    return encodeInSlices(serializeList(instances, delimiters, format), time);
  });
}

/** Returns the Eureka response body for one application. It is cached per revision and format. */
export function encodeApplication(
  { instances, settings }: Service,
  format: Format,
  time: Time,
): Promise<Buffer> {
  return bodies.get(instances, format, () => {
    const routedInstances = effectiveInstances(instances, parseSplit(settings), WEIGHTS);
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
  const routedInstances = effectiveInstances(instances, parseSplit(settings), {
    ...WEIGHTS,
    includeIdle: true,
  });
  const instance = routedInstances.find((candidate) => candidate.id === id);
  if (instance === undefined) return undefined;
  const text = FORMAT_WRITERS[format].instance(instance);
  return format === 'json' ? `{"instance":${text}}` : text;
}

function* serializeList(
  instances: readonly Instance[],
  [openingText, closingText]: Delimiters,
  format: Format,
) {
  const { application, instance: serializeInstance, itemSeparator } = FORMAT_WRITERS[format];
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

/** Returns the fields that are the same in JSON and XML, in the order that Eureka writes them. */
function plainFields(info: EurekaInstanceInfo) {
  const { id, app, service, hostName, ipAddr, status, urls, updatedAt, dirtyAt } = info;
  return {
    instanceId: id,
    hostName,
    app,
    ipAddr,
    status,
    countryId: 1,
    ...urls,
    vipAddress: service,
    secureVipAddress: service,
    isCoordinatingDiscoveryServer: 'false',
    actionType: 'ADDED',
    lastUpdatedTimestamp: `${updatedAt}`,
    lastDirtyTimestamp: `${dirtyAt}`,
  };
}

/**
 * Returns Eureka's `port` and `securePort`. An instance has one port, so the other is disabled,
 * with a number that clients treat as unset.
 */
function toEurekaPorts({ port, isSecure }: EurekaInstanceInfo) {
  return {
    port: { number: port, isEnabled: !isSecure },
    securePort: { number: isSecure ? port : 443, isEnabled: isSecure },
  };
}

function instanceJson(info: EurekaInstanceInfo) {
  const { port, securePort } = toEurekaPorts(info);
  const { metadata, renewal } = info;
  return {
    ...plainFields(info),
    overriddenStatus: 'UNKNOWN',
    port: { $: port.number, '@enabled': `${port.isEnabled}` },
    securePort: { $: securePort.number, '@enabled': `${securePort.isEnabled}` },
    dataCenterInfo: { '@class': DATA_CENTER_INFO_CLASS, name: 'MyOwn' },
    leaseInfo: renewal,
    metadata,
  };
}

function instanceXml(info: EurekaInstanceInfo): string {
  const fields = Object.entries(plainFields(info)).map(([name, value]) => xmlElement(name, value));
  const ports = Object.entries(toEurekaPorts(info)).map(
    ([name, { number, isEnabled }]) => `<${name} enabled="${isEnabled}">${number}</${name}>`,
  );
  const dataCenter = `<dataCenterInfo class="${DATA_CENTER_INFO_CLASS}"><name>MyOwn</name></dataCenterInfo>`;
  const parts = [
    ...fields,
    ...ports,
    xmlElement('overriddenstatus', 'UNKNOWN'),
    dataCenter,
    xmlGroup('leaseInfo', info.renewal),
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
