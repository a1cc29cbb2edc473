/** Tests that the work which a quiet member leaves out would have had no effect. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { DEFAULT_TUNING } from '../../../../src/server/member/tuning-parameters.js';
import { ThreeMemberCluster } from './three-member-cluster.js';

const { heartbeatTicks, raftTickMs } = DEFAULT_TUNING;
const HEARTBEAT_MS = heartbeatTicks * raftTickMs;

const ACTIONS = {
  wait: () => {},
  open: (client, step) => client.open(step),
  touch: (client, step) => client.submit({ type: 'touch', number: step + 1 }),
  watch: (client, step) => client.watch('/', 'snapshot', step + 1),
  read: (client) => client.read('/', { linearizable: true }),
  partition: (_, __, cluster, follower) => cluster.partitioned.add(cluster.idOf(follower)),
  heal: (_, __, cluster) => cluster.partitioned.clear(),
};

/** Returns what a follower's client receives and when, and how many session ticks were run. */
function run(schedule, skipsTicks) {
  const cluster = new ThreeMemberCluster();
  const [follower] = cluster.followers;
  const client = cluster.connect(follower);
  const tickOthers = cluster.tick;
  const received = [];
  let tickCount = 0;
  cluster.tick = (core) => {
    if (core !== follower) return tickOthers(core);
    core.countTicks(1);
    if ((cluster.nowMs - startMs) % HEARTBEAT_MS !== 0 || (skipsTicks && !core.needsTick())) return;
    tickCount++;
    core.tick(0);
  };
  const startMs = cluster.nowMs;
  for (const [step, [action, heartbeats]] of schedule.entries()) {
    ACTIONS[action](client, step, cluster, follower);
    for (let i = 0; i < heartbeats; i++) {
      cluster.advance(HEARTBEAT_MS);
      received.push(client.takeDeliveries());
    }
  }
  return { received, tickCount };
}

it('a follower that skips session ticks sends its clients the same messages at the same times', async () => {
  const step = fc.tuple(fc.constantFrom(...Object.keys(ACTIONS)), fc.integer({ min: 1, max: 20 }));
  await fc.assert(
    fc.property(fc.array(step, { minLength: 4, maxLength: 8 }), (schedule) => {
      expect(run(schedule, true).received).toEqual(run(schedule, false).received);
    }),
    { numRuns: 8 },
  );
});

it('a follower whose client only watches skips a third of its session ticks, but no bookmark', () => {
  const schedule = [['watch', 60]];
  const [skipping, control] = [run(schedule, true), run(schedule, false)];
  expect(skipping.received).toEqual(control.received);
  expect(control.received.flat().filter((text) => text.startsWith('bookmark'))).not.toEqual([]);
  expect(skipping.tickCount).toBeLessThan((2 / 3) * control.tickCount);
});

it('a heartbeat needs only Raft, unless it comes from a new leader', () => {
  const cluster = new ThreeMemberCluster();
  const { leader } = cluster;
  const [follower, other] = cluster.followers;
  const [from, to] = [cluster.idOf(leader), cluster.idOf(follower)];
  leader.countTicks(heartbeatTicks);
  const [heartbeat] = leader.settleRaft().sends.get(to);
  expect(follower.receive(from, [heartbeat])).toBe(true);
  expect(follower.settleRaft().sends.get(from)).toMatchObject([
    { message: { type: 'heartbeatResponse' } },
  ]);
  const message = { ...heartbeat.message, from: cluster.idOf(other), term: leader.raft.term + 1 };
  expect(follower.receive(message.from, [{ type: 'raft', message }])).toBe(false);
});
