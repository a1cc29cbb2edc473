/** Tests the validation of the Consul data that a client has stored with an instance. */
import { expect, test } from 'vitest';
import { NO_INDEX } from '../../../../src/common/model/id-types.js';
import { toClientExtension } from '../../../../src/common/model/instance-extension.js';
import { getConsulServiceData } from '../../../../src/protocols/consul-common/metadata.js';

function readWithPort(port: string) {
  const json = `{"id":"a","tags":[],"meta":[],"taggedAddresses":{"lan":{"Address":"","Port":${port}}}}`;
  const extension = toClientExtension({ checks: [], maintenance: [], revision: NO_INDEX });
  const protocolData = { protocol: 'consul', json } as const;
  return getConsulServiceData({ extension: { ...extension, protocolData } });
}

test.each(['0', '65535'])('data with the tagged port %s is used', (port) => {
  expect(readWithPort(port)?.taggedAddresses?.lan?.Port).toBe(Number(port));
});

test.each(['1.5', '-1', '65536', '1e30'])('data with the tagged port %s is ignored', (port) => {
  expect(readWithPort(port)).toBeUndefined();
});
