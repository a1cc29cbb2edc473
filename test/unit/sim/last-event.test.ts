/**
 * Tests that the simulator observes what a member did in the very event in which it crashed. Runs a
 * cluster in virtual time and kills the leader while it responds, so that the member can no longer
 * be inspected after the event.
 */
import { expect, test } from 'vitest';
import { encodeBody } from '../../../src/common/codec/command.js';
import type { Delivery } from '../../../src/server/member/member-api.js';
import { WhiteBoxChecker } from '../../sim/checkers/inside/white-box-checker.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const LINK = { minDelayMs: 1, meanMs: 1, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 };
const NO_FAULTS = { members: 3, network: LINK, linksDiffer: false, diskDelayMsMax: 1 };

test('the simulator records when an entry was applied, even if the leader crashes while responding to it', async () => {
  const world = new World(1);
  const cluster = new SimulatedCluster(world, { ...drawSwarm(world), ...NO_FAULTS });
  const inspector = new WhiteBoxChecker(cluster);
  const advance = (ms: number) => world.run(ms, () => inspector.step());
  for (const sim of cluster.members) sim.start();
  await advance(3_000);
  const leader = cluster.members.find(({ member }) => member?.core.raft.isReady)!;

  let respondedAtMs = 0;
  const deliver = (batch: readonly Delivery[]) => {
    if (!batch.some(({ type }) => type === 'outcome')) return;
    respondedAtMs = world.nowMs();
    leader.stop('kill');
  };
  const create = { kind: 'create', path: '/a', nodeKind: 'persistent', sequential: false } as const;
  const body = encodeBody({ ...create, data: new Uint8Array(0), ttlMs: 0, acl: [] });
  const write = { type: 'write', id: 1, timeoutMs: 1_000, kind: 'create', body, seq: 0 } as const;
  leader.connect({ deliver, unsentBytes: () => 0 }).use((attachment) => attachment.submit([write]));
  await advance(3_000);

  expect(respondedAtMs).toBeGreaterThan(0);
  const created = inspector.getGroundTruth().entries!.find(({ body }) => body.kind === 'create');
  expect(created).toMatchObject({ body: { path: '/a' }, appliedMs: respondedAtMs });
  expect(cluster.problems).toEqual([]);
});
