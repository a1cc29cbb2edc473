/** Tests parsing the provider URLs that Dubbo writes to ZooKeeper. */
import { expect, test } from 'vitest';
import { parseDubboInstance } from '../../../../src/cli/commands/mirror/zookeeper-source.js';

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
