/** Tests that DNS does not deny a service on a member that may have missed its registration. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { startDnsServer } from '../../../../src/protocols/dns/server.js';
import { MemoryMember } from '../../../../src/testing/memory-member.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { createDnsClient } from '../../../support/protocols/dns/query.js';
import { createProtocolContext } from '../../../support/protocols/fake-member.js';

test('an outdated member that starts without a leader responds with SERVFAIL until it has one', async () => {
  // A test cluster has no DNS listeners, so the test opens one on a member.
  const create = vi.spyOn(MemoryMember, 'create');
  await using cluster = await startTestCluster();
  const members: MemoryMember[] = await Promise.all(create.mock.results.map(({ value }) => value));
  create.mockRestore();
  const [outdated, ...others] = members as [MemoryMember, ...MemoryMember[]];
  await cluster.kill(outdated.name);
  await cluster.connect().register('web', { address: '10.0.0.1', port: 80 }, { static: true });
  for (const { name } of others) await cluster.kill(name);
  await outdated.start();
  const server = await startDnsServer(createProtocolContext(outdated.member!));
  onTestFinished(() => server.close(0));
  const query = async () =>
    (await createDnsClient(server.address)('web.rollcall.internal', 'A')).rcode;

  expect(await query()).toBe('SERVFAIL');
  await Promise.all(others.map((member) => member.start()));
  await expect.poll(query).not.toBe('SERVFAIL');
  expect(await query()).toBe('NOERROR');
});
