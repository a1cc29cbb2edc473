/**
 * Checks that one malformed instance cannot break the Consul, Eureka or DNS response for its whole
 * service. Such an instance can exist because writing its node directly bypasses validation, and
 * a mirror copies protocol data unchecked.
 */

import * as fc from 'fast-check';
import { SaxesParser } from 'saxes';
import { expect, test } from 'vitest';
import { decodeSpec } from '../../../src/common/codec/instance.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { EMPTY_EXTENSION } from '../../../src/common/model/extension-changes.js';
import type { Instance } from '../../../src/common/model/instance.js';
import { HEALTH_ENTRY_SELECTORS } from '../../../src/protocols/consul/filter/selectors.js';
import { serviceBody, servicesBody } from '../../../src/protocols/consul/list-responses.js';
import { checksBody } from '../../../src/protocols/consul/node-responses.js';
import { parseInstanceSelection } from '../../../src/protocols/consul/query-options.js';
import { selectEndpoints, toSrvTargets } from '../../../src/protocols/dns/instance-selection.js';
import { encodeApplications } from '../../../src/protocols/eureka/response-encoders.js';
import type { ResponseBody } from '../../../src/protocols/http-common/response-body.js';
import { instance } from '../../support/builders/instance.js';
import { toServiceNode } from '../../support/builders/release.js';
import { createLease } from '../../support/protocols/response-lease.js';

/** Its share is large enough for the two malformed instances to be listed. */
const SPLIT = { tag: 'version', value: '2', oldValues: [''], weight: 70, seed: 's' };
const VALID_INSTANCE = instance({ service: 'web', id: 'good', address: '10.0.0.1' });

const name = fc.constantFrom('__proto__', 'constructor', 'consul', 'eureka', '@class', 'a b');
const number = fc.constantFrom(Number.MAX_VALUE, Number.MIN_VALUE, 1e21, 2 ** 32 - 1, 0.5, 0, -1);
const anything = fc.oneof(
  fc.jsonValue({ maxDepth: 2 }),
  fc.string({ unit: 'binary' }),
  fc.array(name),
  number,
);

/**
 * Returns a fast-check generator of copies of `valid` in which up to two of `fields` have arbitrary
 * values.
 */
function corrupted(valid: object, fields: readonly string[]) {
  const changes = fc.dictionary(fc.constantFrom(...fields), anything, { maxKeys: 2 });
  return changes.map((changedFields) => ({ ...valid, ...changedFields }));
}

function jsonText(valid: object, fields: readonly string[]) {
  const json = fc.oneof({ arbitrary: corrupted(valid, fields), weight: 4 }, anything);
  return json.map((value) => JSON.stringify(value));
}

const arbitraryInstance = fc
  .record({
    consul: jsonText({ id: 'x', tags: [], meta: [] }, [
      'id',
      'tags',
      'meta',
      'weights',
      'taggedAddresses',
      'node',
    ]),
    eureka: jsonText({}, [
      'hostName',
      'ipAddr',
      'homePageUrl',
      'durationInSecs',
      'dirtyAt',
      'port',
      'securePort',
      'countryId',
      'dataCenter',
      'amazon',
      'weight',
      'vipAddress',
      'overriddenStatus',
    ]),
    protocol: fc.constantFrom('consul', 'eureka'),
    tags: fc.dictionary(name, anything),
    json: corrupted({ address: '10.0.0.2', port: 1 }, [
      'weight',
      'registrationTimeUTC',
      'zone',
      'state',
      'suspect',
      'protocol',
      'ports',
      'basePath',
    ]),
  })
  .map(({ protocol, tags, json, ...data }) => {
    const text = JSON.stringify({ ...json, tags: { ...tags, version: '2' } });
    const extension = { ...EMPTY_EXTENSION, protocolData: { protocol, json: data[protocol] } };
    return { ...instance(decodeSpec('web', 'bad', Buffer.from(text))!), extension };
  });

function checkWithMalformedInstance(
  assertion: (instances: readonly Instance[]) => Promise<void> | void,
) {
  const property = fc.property(arbitraryInstance, async (malformed) =>
    assertion([VALID_INSTANCE, malformed, malformed]),
  );
  return fc.assert(property, { numRuns: 300 });
}

const makeCatalog = (instances: readonly Instance[]) => ({
  services: new Map([['web', instances]]),
  versionPolicies: new Map([['web', { split: SPLIT }]]),
  pool: [],
  lastChangeRevision: 1,
});
const parse = async (body: Promise<ResponseBody>) => JSON.parse(String(await body));
const areStrings = (values: unknown[]) => values.every((value) => typeof value === 'string');
const isInt32 = (value: number) => (value | 0) === value;

test('Consul responses keep their field types when a service has a malformed instance', () =>
  checkWithMalformedInstance(async (instances) => {
    const set = {
      instances,
      settings: toServiceNode({ split: SPLIT }),
    };
    const selection = parseInstanceSelection(new URLSearchParams(), HEALTH_ENTRY_SELECTORS);
    const query = { ...selection, localRegion: 'dc1', endpoint: 'health', state: 'any' } as const;
    const entries = await parse(serviceBody(set, query, systemTime, createLease()));
    expect(entries[0].Checks[1].Status).toBe('passing');
    for (const { Service } of entries) {
      const { ID, Tags, Meta, Weights } = Service;
      expect([ID, ...Tags, ...Object.values(Meta)]).toSatisfy(areStrings);
      expect(Weights.Passing).toSatisfy(isInt32);
    }
    await serviceBody(set, { ...query, tags: ['x'] }, systemTime, createLease());
    const catalog = makeCatalog(instances);
    expect((await parse(servicesBody(catalog, query, systemTime, createLease()))).web).toSatisfy(
      areStrings,
    );
    const checks: { CheckID: string }[] = await parse(
      checksBody(catalog, query, systemTime, createLease()),
    );
    expect(checks.filter(({ CheckID }) => CheckID !== 'serfHealth')).toHaveLength(3);
  }));

test('the checks of an instance with an empty Consul service ID are not listed as node checks', async () => {
  const protocolData = { protocol: 'consul', json: '{"id":"","tags":[],"meta":[]}' } as const;
  const malformed = { ...VALID_INSTANCE, extension: { ...EMPTY_EXTENSION, protocolData } };
  const selection = parseInstanceSelection(new URLSearchParams(), HEALTH_ENTRY_SELECTORS);
  const body = checksBody(
    makeCatalog([malformed]),
    { ...selection, state: 'any' },
    systemTime,
    createLease(),
  );
  expect(await parse(body)).toMatchObject([
    { CheckID: 'serfHealth' },
    { ServiceID: VALID_INSTANCE.id },
  ]);
});

test('Eureka responses keep their field types when a service has a malformed instance', () =>
  checkWithMalformedInstance(async (instances) => {
    const catalog = { ...makeCatalog(instances), versionPolicies: new Map() };
    const { applications } = await parse(
      encodeApplications(catalog, 'json', systemTime, createLease()),
    );
    for (const entry of applications.application[0].instance) {
      const { hostName, ipAddr, homePageUrl = '', vipAddress, overriddenStatus } = entry;
      expect([hostName, ipAddr, homePageUrl, vipAddress, overriddenStatus]).toSatisfy(areStrings);
      for (const value of [entry.port.$, entry.securePort.$, entry.countryId])
        expect(value).toSatisfy(isInt32);
      expect(entry.leaseInfo.durationInSecs).toSatisfy(isInt32);
      expect(entry.leaseInfo.registrationTimestamp).toSatisfy(Number.isSafeInteger);
      expect(entry.lastDirtyTimestamp).toMatch(/^\d{1,16}$/);
      expect(Object.keys(entry.metadata)).not.toContain('@class');
    }
    new SaxesParser()
      .write(String(await encodeApplications(catalog, 'xml', systemTime, createLease())))
      .close();
  }));

test('SRV weights stay in range when a service has a malformed instance', () =>
  checkWithMalformedInstance((instances) => {
    const weights = toSrvTargets(
      selectEndpoints(instances, '', { versions: { split: SPLIT } }),
    ).map(({ weight }) => weight);
    expect(weights.length).toBeGreaterThan(0);
    for (const weight of weights) expect(weight >= 1 && weight <= 65_535).toBe(true);
  }));
