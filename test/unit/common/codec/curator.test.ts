/** Tests reading and copying the instance records that Curator, Spring Cloud and Dubbo write. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  decodeSpec,
  encodeInstance,
  markAsSuspect,
  mayNeedRouting,
  readCuratorFields,
  unmarkRestored,
} from '../../../../src/common/codec/instance.js';
import { joinFields, splitFields } from '../../../../src/common/codec/json-fields.js';

const CURATOR = {
  name: 'web',
  id: 'one',
  address: '10.0.0.1',
  port: 8080,
  sslPort: null,
  registrationTimeUTC: 1_700_000_000_000,
  serviceType: 'DYNAMIC',
  enabled: true,
  uriSpec: { parts: [{ value: 'scheme', variable: true }] },
};
const parseCuratorNode = (overrides: object) =>
  decodeSpec('web', 'one', Buffer.from(JSON.stringify({ ...CURATOR, ...overrides })));

test('parses a plain Curator service instance', () => {
  expect(parseCuratorNode({ payload: { any: 'thing' } })).toMatchObject({
    service: 'web',
    id: 'one',
    address: '10.0.0.1',
    port: 8080,
    protocol: 'http',
    state: 'UP',
    weight: 100,
    tags: {},
    registeredAt: 1_700_000_000_000,
  });
  expect(parseCuratorNode({ enabled: false })?.state).toBe('DOWN');
  expect(parseCuratorNode({ port: null, sslPort: 8443 })).toMatchObject({
    port: 8443,
    protocol: 'https',
  });
});

test('parses a Spring Cloud instance, mapping its metadata to state, zone, weight and tags', () => {
  const metadata = { instance_status: 'UP', zone: 'a', weight: '20', version: '2' };
  const payload = { '@class': 'org.springframework.…', id: 'application-1', name: 'web', metadata };
  const expected = { state: 'UP', zone: 'a', weight: 20, tags: { version: '2' } };
  expect(parseCuratorNode({ payload })).toMatchObject(expected);
  const outOfServicePayload = { ...payload, metadata: { instance_status: 'OUT_OF_SERVICE' } };
  expect(parseCuratorNode({ payload: outOfServicePayload })).toMatchObject({
    state: 'DOWN',
    tags: {},
  });
});

test('parses a Dubbo 3 application instance and drops its internal metadata', () => {
  const metadata = {
    'dubbo.endpoints': '[{"port":20880,"protocol":"dubbo"}]',
    'dubbo.metadata.revision': 'f3a',
    region: 'north',
  };
  const parsed = parseCuratorNode({ port: 20880, payload: { metadata } });
  expect(parsed).toMatchObject({ protocol: 'dubbo', port: 20880, tags: { region: 'north' } });
  expect(Object.keys(parsed!.tags)).toEqual(['region']);
});

test.each(['', '7', '{"address":"10.0.0.1"}', '{"payload":{"metadata":{"zone":"a"}}}'])(
  'ignores the invalid Curator instance data %s',
  (data) => expect(decodeSpec('web', 'one', Buffer.from(data))).toBeUndefined(),
);

const toText = (data: Uint8Array) => Buffer.from(data).toString();
const withMetadata = (metadata: object) =>
  Buffer.from(JSON.stringify({ ...CURATOR, payload: { metadata } }));

test.each([
  ['UP', 'UP'],
  ['up', 'UP'],
  [' ', 'UP'],
  ['OUT_OF_SERVICE', 'DOWN'],
  ['STARTING', 'DOWN'],
])("Spring's status %j is %s, also in a suspect", (status, state) => {
  const data = withMetadata({ instance_status: status });
  for (const stored of [data, markAsSuspect(data)!, markAsSuspect(data, 'session')!])
    expect(decodeSpec('web', 'one', stored)?.state).toBe(state);
});

test('a weight of 0 in the metadata is found without decoding', () => {
  expect(mayNeedRouting({ data: withMetadata({ weight: '0' }) })).toBe(true);
  expect(mayNeedRouting({ data: withMetadata({ weight: '10' }) })).toBe(false);
});

test('a Dubbo protocol that is no URL scheme is ignored', () => {
  const metadata = { 'dubbo.endpoints': '[{"protocol":"my_rpc"}]' };
  expect(parseCuratorNode({ payload: { metadata } })?.protocol).toBe('http');
});

test.each([
  ['a 64-bit integer and a double', '{"id":9007199254740993,"load":1.0}'],
  ['deep nesting', '['.repeat(20_000) + ']'.repeat(20_000)],
])('a suspect keeps the text of a payload with %s', (_, payload) => {
  const data = Buffer.from(`{"address":"a","port":1,"payload":${payload}}`);
  expect(toText(markAsSuspect(data, 'session')!)).toContain(payload);
  expect(toText(unmarkRestored(markAsSuspect(data)!))).toBe(toText(data));
});

test('the fields of any JSON object are split and joined without a change', async () => {
  const anyName = fc.string({ unit: fc.constantFrom(...'a"\\{}[]:, ') });
  const anyObject = fc.dictionary(anyName, fc.oneof(anyName, fc.jsonValue()));
  await fc.assert(
    fc.property(anyObject, fc.nat(2), (object, indent) => {
      const text = JSON.stringify(object, undefined, indent);
      expect(JSON.parse(joinFields(splitFields(text)))).toEqual(JSON.parse(text));
    }),
  );
});

test('a copy of any record has its fields, and a copy of that copy is the same', async () => {
  const copy = (data: Uint8Array) => {
    const spec = decodeSpec('web', 'one', data)!;
    return encodeInstance({ ...spec, curatorFields: readCuratorFields(spec, data) });
  };
  const anyPorts = fc.constantFrom([80, null], [null, 443], [80, 443], [443, 443]);
  const anyFields = fc.record(
    {
      payload: fc.jsonValue(),
      uriSpec: fc.jsonValue(),
      serviceType: fc.constantFrom('STATIC', 'PERMANENT'),
      enabled: fc.boolean(),
      unknown: fc.jsonValue(),
    },
    { requiredKeys: [] },
  );
  await fc.assert(
    fc.property(anyPorts, anyFields, ([port, sslPort], fields) => {
      const text = JSON.stringify({ ...CURATOR, port, sslPort, ...fields });
      const data = copy(Buffer.from(text));
      expect(JSON.parse(toText(data))).toMatchObject(JSON.parse(text));
      expect(toText(copy(data))).toBe(toText(data));
    }),
  );
});

test.each([
  '{"address":"b","port":2,"state":"DOWN","weight":0,"suspect":true,"tags":{"a":"b"}}',
  '{"port":null,"sslPort":2}',
  '{"p\\u006frt":2}',
])('the Curator fields %s cannot change what a registration says', (curatorFields) => {
  const spec = parseCuratorNode({})!;
  expect(decodeSpec('web', 'one', encodeInstance({ ...spec, curatorFields }))).toEqual(spec);
});
