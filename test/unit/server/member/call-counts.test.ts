/**
 * Checks that every member knows the cluster-wide error rate of a service, using bounded memory.
 */
import { expect, test } from 'vitest';
import { asMemberId } from '../../../../src/common/model/id-types.js';
import type { CallCount, MemberStatus } from '../../../../src/common/model/peer-messages.js';
import { ClusterCallCounts } from '../../../../src/server/member/call-stats/cluster-call-counts.js';
import { CALL_COUNTS_SHARED_MAX } from '../../../../src/server/member/limits.js';

const PEER = asMemberId('00000000000000bb');

/** Creates the call counts of a member at which each of `services` has had 100 successful calls. */
function createCounts(services: string[], callCounts: CallCount[], isReachable = true) {
  return new ClusterCallCounts({
    calls: {
      recentServices: () => services,
      recent: () => ({ requests: 100, failures: 0, windowMs: 60_000 }),
    },
    peers: {
      statuses: new Map([[PEER, { status: { callCounts } as unknown as MemberStatus, atMs: 0 }]]),
      isReachable: () => isReachable,
    },
    clock: { nowMs: () => 0, wallMs: () => 0 },
  });
}

const FAILING = [{ service: 'web', requests: 50, failures: 20 }];

test('the call counts of another member are added only while it is reachable', () => {
  expect(createCounts(['web'], FAILING).getWindow('web')).toMatchObject({
    requests: 150,
    failures: 20,
  });
  expect(createCounts(['web'], FAILING, false).getWindow('web')).toMatchObject({
    requests: 100,
    failures: 0,
  });
});

test('a member over the limit of services whose call counts it shares still shares them for a service that is failing on another member', () => {
  const otherServices = Array.from({ length: CALL_COUNTS_SHARED_MAX }, (_, i) => `s${i}`);
  const counts = createCounts([...otherServices, 'web'], FAILING);
  counts.refresh();
  expect(counts.shared).toHaveLength(CALL_COUNTS_SHARED_MAX);
  expect(counts.shared).toContainEqual({ service: 'web', requests: 100, failures: 0 });
});
