/** Tests that a value which only a newer member knows is printed as it is. */
import { expect, test } from 'vitest';
import { explainEffective } from '../../../src/common/catalog/routing.js';
import { describeEvent } from '../../../src/common/format/cluster-events.js';
import { describeReason } from '../../../src/common/format/deregistration-reasons.js';
import { describePrimaryStatus } from '../../../src/common/format/primary-status.js';
import { describeServiceHealth } from '../../../src/common/format/service-health.js';
import { describeTraffic } from '../../../src/common/format/traffic-reasons.js';
import { describeProblem } from '../../../src/common/model/agent-problems.js';
import { getCondition } from '../../../src/common/model/instance-status.js';
import { decodeClusterEvent } from '../../../src/common/rpc/cluster-events.js';
import { fromInstanceMessage } from '../../../src/common/rpc/proto-conversions.js';
import { codec } from '../../../src/common/rpc/service-definitions.js';
import { makeServiceSummary } from '../../support/builders/summary.js';
import { departure } from './why/departures.js';

const NEW = 'brand_new' as never;

const readInstance = (...reasons: string[]) =>
  fromInstanceMessage(codec('Instance').decode(codec('Instance').encode({ id: 'a', reasons })));

function describeBulkChange(kind: string): string {
  const message = { bulkChange: { kind, count: 1, names: [`web/${kind}`] } };
  const [event] = decodeClusterEvent(
    codec('ClusterEvent').decode(codec('ClusterEvent').encode(message)),
  );
  return describeEvent(event as Parameters<typeof describeEvent>[0]);
}

test.each<[string, () => string]>([
  ['health reason', () => describeServiceHealth('web', makeServiceSummary({ reason: NEW }))],
  ['status reason', () => readInstance(NEW).reasons!.join()],
  [
    'traffic reason',
    () => describeTraffic(readInstance(NEW), explainEffective(readInstance(NEW))).explanation,
  ],
  ['departure reason', () => describeReason(departure({ reason: NEW }))],
  ['agent problem', () => describeProblem(NEW)],
  ['primary status', () => describePrimaryStatus(NEW)],
  ['kind of bulk change', () => describeBulkChange(NEW)],
])('an unknown %s is printed as it is', (_, describe) => {
  expect(describe()).toContain(NEW);
});

test('an unknown status reason does not affect the condition of an instance', () => {
  expect(getCondition(readInstance(NEW))).toBe('healthy');
  expect(getCondition(readInstance(NEW, 'check_failed'))).toBe('failing');
});
