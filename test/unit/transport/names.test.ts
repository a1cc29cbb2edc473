/** Names of members, while name servers do not answer. */
import { beforeEach, expect, test } from 'vitest';
import { addressesOf, type NameSources } from '../../../src/transport/address.js';
import { advanceUntilSettled, useVirtualTimers } from '../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

const never = () => new Promise<never>(() => {});

test('a name is found as soon as a server answers, though the system still waits for one', async () => {
  let asked = 0;
  const servers = async () => (++asked < 3 ? undefined : ['10.0.0.2']);
  expect(await advanceUntilSettled(addressesOf('r2', { servers, system: never }))).toEqual([
    '10.0.0.2',
  ]);
});

test('the system’s answer ends the questions, be it a refusal', async () => {
  let asked = 0;
  const sources: NameSources = {
    servers: async () => void asked++,
    system: () => Promise.reject(new Error('ENOTFOUND')),
  };
  await expect(addressesOf('nobody', sources)).rejects.toThrow('ENOTFOUND');
  expect(await addressesOf('r2', { ...sources, system: async () => ['10.0.0.2'] })).toEqual([
    '10.0.0.2',
  ]);
  expect(asked).toBe(2);
});
