/**
 * Checks that a member that has not loaded the catalog yet responds with SERVFAIL. Resolvers would
 * trust NXDOMAIN, which would empty the backend list of every proxy.
 */
import { decode, encode } from 'dns-packet';
import { beforeEach, expect, test } from 'vitest';
import { initialEpoch } from '../../../../src/common/model/cluster-epoch.js';
import { asClusterId } from '../../../../src/common/model/id-types.js';
import { DnsHandler } from '../../../../src/protocols/dns/handler.js';
import { DNS_WAITING_MAX } from '../../../../src/protocols/dns/limits.js';
import { MemberDnsBackend } from '../../../../src/protocols/dns/member-backend.js';
import { createEnvironment } from '../../../../src/protocols/environment.js';
import type { Delivery, Sink } from '../../../../src/server/member/member-api.js';
import { buildQuery } from '../../../support/protocols/dns/query.js';
import {
  createFakeMemberContext,
  createProtocolContext,
} from '../../../support/protocols/fake-member.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../../support/time/virtual-timers.js';

beforeEach(useVirtualTimers);

/**
 * Sets up a DNS handler on a member that is still starting and has not heard from a leader. The
 * test delivers the catalog's watch events manually.
 */
function setUpStartingMember() {
  const context = createFakeMemberContext({
    confirmationAgeMs: Number.POSITIVE_INFINITY,
    clusterEpoch: initialEpoch(asClusterId('c1')),
  });
  const sinks: Sink[] = [];
  const attachment = { submit() {}, acknowledge() {}, identify() {}, read() {}, close() {} };
  const attach = (_: unknown, sink: Sink) => {
    sinks.push(sink);
    return attachment as never;
  };
  const service = { ...context.service, attach };
  const backend = new MemberDnsBackend(createProtocolContext(service, { time: virtualTime }));
  const handler = new DnsHandler({ ...context, backend, deps: createEnvironment(virtualTime) });
  const queryRcode = async (name: string) => {
    const client = handler.clientLimiter.admit('127.0.0.1', 0);
    if (typeof client === 'string') throw new Error(client);
    const response = await handler.handleQuery({ message: encode(buildQuery(name, 'A')), client });
    return (decode(response!) as { readonly rcode?: string }).rcode;
  };
  const deliver = (...batch: readonly object[]) => {
    for (const sink of sinks) sink.deliver(batch as readonly Delivery[]);
  };
  return { backend, queryRcode, deliver };
}

const EMPTY_SNAPSHOT = { type: 'snapshot', nodes: [], complete: true, restarted: false };

test('a DNS query waits for the catalog to load, and fails with SERVFAIL if that takes too long', async () => {
  const { backend, queryRcode, deliver } = setUpStartingMember();
  const waiting = queryRcode('web.rollcall.internal');
  deliver(EMPTY_SNAPSHOT);
  expect(await advanceUntilSettled(waiting)).toBe('SERVFAIL');
  const pendingQuery = queryRcode('web.rollcall.internal');
  deliver({ type: 'live', revision: 1 });
  expect(await pendingQuery).toBe('NXDOMAIN');
  backend.close();
});

test('a DNS query fails with SERVFAIL immediately when too many queries are already waiting for the catalog to load', async () => {
  const { backend, queryRcode, deliver } = setUpStartingMember();
  const waiting = Array.from({ length: DNS_WAITING_MAX }, () =>
    queryRcode('web.rollcall.internal'),
  );
  expect(await queryRcode('web.rollcall.internal')).toBe('SERVFAIL');
  deliver(EMPTY_SNAPSHOT, { type: 'live', revision: 1 });
  expect(new Set(await Promise.all(waiting))).toEqual(new Set(['NXDOMAIN']));
  backend.close();
});
