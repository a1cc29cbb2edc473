/**
 * Encodes the catalog as Eureka responses (all applications, one application or one instance) in
 * JSON and XML. Eureka clients verify a delta with a hash that only counts instances, so a delta
 * request also gets the full list, which is correct after any gap.
 */

import type { RollSet, RollWhole } from '../../catalog/catalog-reader.js';
import { effectiveInstances } from '../../catalog/routing.js';
import { splitOf } from '../../catalog/split.js';
import { groupBy, madeOnce } from '../../lib/collections/group-by.js';
import type { Time } from '../../lib/environment.js';
import type { Instance } from '../../model/instance.js';
import { BodyCache, encodeInSlices, separated } from '../http-common/bodies.js';
import { type Described, describe, statusOf } from './instance.js';

export type Format = 'json' | 'xml';

/** The text that precedes and the text that follows an element. */
type Around = readonly [string, string];

interface Form {
  readonly between: string;
  readonly all: (changed: number, hash: string) => Around;
  readonly one: Around;
  readonly application: (name: string) => Around;
  /**
   * Serializes an instance. The result is memoized while the instance is unchanged, because every
   * change resends the full list.
   */
  readonly instance: (instance: Instance) => string;
}

const FORMS: Readonly<Record<Format, Form>> = {
  json: {
    between: ',',
    all: (changed, hash) => {
      const marks = `"versions__delta":"${changed}","apps__hashcode":"${hash}"`;
      return [`{"applications":{${marks},"application":[`, ']}}'];
    },
    one: ['{"application":', '}'],
    application: (name) => [`{"name":${JSON.stringify(name)},"instance":[`, ']}'],
    instance: madeOnce((instance) => JSON.stringify(instanceJson(describe(instance)))),
  },
  xml: {
    between: '',
    all: (changed, hash) => {
      const marks = `${element('versions__delta', changed)}${element('apps__hashcode', hash)}`;
      return [`<applications>${marks}`, '</applications>'];
    },
    one: ['', ''],
    application: (name) => [`<application>${element('name', name)}`, '</application>'],
    instance: madeOnce((instance) => instanceXml(describe(instance))),
  },
};

/**
 * The Java class of `dataCenterInfo`. It is the same in JSON and XML, since clients read the same
 * list in both formats.
 */
const CLASS = 'com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo';

/** Eureka's clients do not balance by weight. */
const WEIGHTS = { maxWeight: 'none' } as const;

type Service = Pick<RollSet, 'instances' | 'settings'>;

const bodies = new BodyCache();

/** All applications, encoded once for each revision and format. */
export function writeAll(
  { services, splits, changed }: Pick<RollWhole, 'services' | 'splits' | 'changed'>,
  format: Format,
  time: Time,
): Promise<Buffer> {
  return bodies.get(services, format, () => {
    const instances = [...services].flatMap(([name, all]) =>
      effectiveInstances(all, splits.get(name), WEIGHTS),
    );
    const around = FORMS[format].all(changed, hashOf(instances));
    return encodeInSlices(listTexts(instances, around, format), time);
  });
}

/** One application, encoded once for each revision and format. */
export function writeOne(
  { instances, settings }: Service,
  format: Format,
  time: Time,
): Promise<Buffer> {
  return bodies.get(instances, format, () => {
    const routed = effectiveInstances(instances, splitOf(settings), WEIGHTS);
    return encodeInSlices(listTexts(routed, FORMS[format].one, format), time);
  });
}

/**
 * Encodes one instance, even if its version receives no traffic and is omitted from the lists.
 * Returns undefined if it does not exist.
 */
export function instanceText(
  { instances, settings }: Service,
  id: string,
  format: Format,
): string | undefined {
  const routed = effectiveInstances(instances, splitOf(settings), {
    ...WEIGHTS,
    includeIdle: true,
  });
  const instance = routed.find((one) => one.id === id);
  if (instance === undefined) return undefined;
  const text = FORMS[format].instance(instance);
  return format === 'json' ? `{"instance":${text}}` : text;
}

function* listTexts(instances: readonly Instance[], [head, end]: Around, format: Format) {
  const { application, instance: textOf, between } = FORMS[format];
  let separator = '';
  yield head;
  // Clients use upper-case names, so services that differ only in case are one application.
  for (const [name, own] of groupBy(instances, ({ service }) => service.toUpperCase())) {
    const [before, behind] = application(name);
    yield separator + before;
    yield* separated(own, textOf, between);
    yield behind;
    separator = between;
  }
  yield end;
}

/**
 * Computes Eureka's `apps__hashcode`, the number of instances in each status, such as
 * "DOWN_1_UP_9_".
 */
function hashOf(instances: readonly Instance[]): string {
  const counts = new Map<string, number>();
  for (const instance of instances) {
    const status = statusOf(instance);
    counts.set(status, (counts.get(status) ?? 0) + 1);
  }
  const statuses = [...counts.keys()].sort();
  return statuses.map((status) => `${status}_${counts.get(status)}_`).join('');
}

/** Returns the fields that are the same in JSON and XML, in the order that Eureka writes them. */
function plainFields(described: Described) {
  const { id, app, service, hostName, ipAddr, status, urls, updatedAt, dirtyAt } = described;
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
function portsOf({ port, isSecure }: Described) {
  return {
    port: { number: port, isOn: !isSecure },
    securePort: { number: isSecure ? port : 443, isOn: isSecure },
  };
}

function instanceJson(described: Described) {
  const { port, securePort } = portsOf(described);
  const { metadata, renewal } = described;
  return {
    ...plainFields(described),
    overriddenStatus: 'UNKNOWN',
    port: { $: port.number, '@enabled': `${port.isOn}` },
    securePort: { $: securePort.number, '@enabled': `${securePort.isOn}` },
    dataCenterInfo: { '@class': CLASS, name: 'MyOwn' },
    leaseInfo: renewal,
    metadata,
  };
}

function instanceXml(described: Described): string {
  const fields = Object.entries(plainFields(described)).map(([name, value]) =>
    element(name, value),
  );
  const ports = Object.entries(portsOf(described)).map(
    ([name, { number, isOn }]) => `<${name} enabled="${isOn}">${number}</${name}>`,
  );
  const center = `<dataCenterInfo class="${CLASS}"><name>MyOwn</name></dataCenterInfo>`;
  const parts = [
    ...fields,
    ...ports,
    element('overriddenstatus', 'UNKNOWN'),
    center,
    group('leaseInfo', described.renewal),
    group('metadata', described.metadata),
  ];
  return `<instance>${parts.join('')}</instance>`;
}

/**
 * Matches valid XML element names. Other keys are omitted, because one would make the whole list
 * unparsable.
 */
const XML_NAME = /^[a-z_][\w.-]*$/i;

function group(name: string, fields: Readonly<Record<string, string | number>>): string {
  const named = Object.entries(fields).filter(([key]) => XML_NAME.test(key));
  return `<${name}>${named.map(([key, value]) => element(key, value)).join('')}</${name}>`;
}

const ESCAPED: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;' };
/** Characters that XML does not allow, even as character references. */
const FORBIDDEN = /[^\t\n\r\u{20}-\u{D7FF}\u{E000}-\u{FFFD}\u{10000}-\u{10FFFF}]/gu;

function element(name: string, value: string | number): string {
  const text = `${value}`.replace(FORBIDDEN, '').replace(/[&<>]/g, (character) => {
    return ESCAPED[character]!;
  });
  return `<${name}>${text}</${name}>`;
}
