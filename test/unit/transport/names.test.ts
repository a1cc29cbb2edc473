/** Tests resolving the host names of members while DNS servers do not respond. */
import { beforeEach, expect, test } from 'vitest';
import { type NameResolvers, resolveHostName } from '../../../src/transport/address.js';
import { advanceUntilSettled, useVirtualTimers } from '../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

const never = () => new Promise<never>(() => {});

test('a host name resolves as soon as a DNS server responds, even if the system resolver still hangs', async () => {
  let asked = 0;
  const queryDns = async () => (++asked < 3 ? undefined : ['10.0.0.2']);
  expect(
    await advanceUntilSettled(resolveHostName('r2', { queryDns, systemLookup: never })),
  ).toEqual(['10.0.0.2']);
});

test('a result from the system resolver, even an error, stops the direct DNS queries', async () => {
  let asked = 0;
  const sources: NameResolvers = {
    queryDns: async () => void asked++,
    systemLookup: () => Promise.reject(new Error('ENOTFOUND')),
  };
  await expect(resolveHostName('nobody', sources)).rejects.toThrow('ENOTFOUND');
  expect(
    await resolveHostName('r2', { ...sources, systemLookup: async () => ['10.0.0.2'] }),
  ).toEqual(['10.0.0.2']);
  expect(asked).toBe(2);
});
