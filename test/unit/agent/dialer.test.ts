/** Tests which addresses the proxy refuses to clients of `--listen`. */
import { expect, test } from 'vitest';
import { isPrivateToHost } from '../../../src/agent/proxy/dialer.js';

test('a container reaches no loopback or cloud metadata address through an instance', () => {
  const refused = ['127.0.0.1', '127.0.0.53', '::ffff:127.0.1.1', '::', '169.254.169.254'];
  const addresses = [...refused, '172.17.0.1', '10.0.0.1', 'web.example'];
  expect(addresses.filter((ip) => isPrivateToHost(ip, '172.17.0.1'))).toEqual(refused);
});
