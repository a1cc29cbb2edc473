/** Tests that a check treats redirects alike in both formats of a service file. */
import { expect, test } from 'vitest';
import { parseServiceEntry } from '../../../src/agent/config/yaml-format.js';

function parseTarget(check: unknown) {
  const entry = { service: 'web', port: '80', checks: [check] };
  const { service } = parseServiceEntry(entry, { host: 'host1', address: undefined });
  return service.checks[0]!.definition.probe!.target;
}

test.each(['/health', 'http://web.example/health'])(
  'a YAML check of %s follows redirects as in Consul, unless that is turned off',
  (url) => {
    expect(parseTarget(url)).toMatchObject({ followRedirects: true });
    expect(parseTarget({ url, 'follow-redirects': 'false' })).toMatchObject({
      followRedirects: false,
    });
  },
);
