/** Tests parsing the instance records that Curator, Spring Cloud and Dubbo write to ZooKeeper. */
import { expect, test } from 'vitest';
import {
  parseCuratorInstance,
  parseDubboInstance,
} from '../../../../src/cli/commands/mirror/zookeeper-source.js';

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
  parseCuratorInstance('web', 'one', Buffer.from(JSON.stringify({ ...CURATOR, ...overrides })));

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

test.each<[string, object]>([
  ['dubbo://10.0.0.1:20880/org.Greeter?timestamp=5&weight=200', { weight: 200, registeredAt: 5 }],
  ['dubbo://10.0.0.1:20880/org.Greeter?disabled=true', { state: 'DOWN' }],
  [
    'tri://[2001:db8::1]:50051/org.Greeter?group=a&version=1.0&pid=7',
    { id: '2001:db8::1-50051-a-1.0', address: '2001:db8::1', tags: { group: 'a', version: '1.0' } },
  ],
])('parses the Dubbo provider URL %s', (url, expected) => {
  const parsed = parseDubboInstance('org.Greeter', encodeURIComponent(url));
  expect(parsed).toMatchObject({ service: 'org.Greeter', basePath: '/org.Greeter', ...expected });
});

test.each(['', '%', 'nonsense', 'dubbo%3A%2F%2F10.0.0.1%2Forg.Greeter'])(
  'ignores the invalid Dubbo provider node name "%s"',
  (name) => expect(parseDubboInstance('org.Greeter', name)).toBeUndefined(),
);

test.each(['', '7', '{"address":"10.0.0.1"}', '{"payload":{"metadata":{"zone":"a"}}}'])(
  'ignores the invalid Curator instance data %s',
  (data) => expect(parseCuratorInstance('web', 'one', Buffer.from(data))).toBeUndefined(),
);
