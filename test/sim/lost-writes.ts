/**
 * The `lost-writes` scenario: a disk loses writes that it had synced. This violates an assumption of
 * Raft, so the usual checkers do not apply. The seed selects a fault, and the scenario checks what
 * is still guaranteed after it (P5, P8, P9).
 */
import { isDeepStrictEqual } from 'node:util';
import { isRollcallError } from '../../src/common/model/errors.js';
import { DEFAULT_TUNING } from '../../src/server/member/tuning-parameters.js';
import { copyDisk, DamagedCluster, restoreDisk, truncateLog } from './damage.js';
import type { SimMember } from './sim-member.js';

const YEAR_MS = 365 * 86_400_000;
/** Time for restarts, an election and a snapshot transfer. */
const SETTLE_MS = 6_000;

const FAULTS = [loseCheckpointedTail, loseUnrecordedTail, startWithWrongClock];

/** Runs one seed. Six consecutive seeds cover each fault with and without log compaction. */
export async function runLostWrites(seed: number): Promise<DamagedCluster> {
  const logRetainedBytes = seed % 2 === 0 ? DEFAULT_TUNING.logRetainedBytes : 0;
  const cluster = await DamagedCluster.bootstrap(seed, { checkpointEntries: 3, logRetainedBytes });
  await cluster.write(5 + cluster.world.random.below(20));
  await FAULTS[seed % FAULTS.length]!(cluster);
  return cluster;
}

function drawRoles({ members, world }: DamagedCluster) {
  const first = world.random.below(members.length);
  const at = (offset: number) => members[(first + offset) % members.length]!;
  return { intact: at(0), damaged: at(1), behind: at(2) };
}

/** Waits for an election, and then commits at least `count` writes. */
async function commitWrites(cluster: DamagedCluster, count: number): Promise<void> {
  await cluster.advance(2_000);
  await cluster.write(count + cluster.world.random.below(10));
  await cluster.advance(200);
}

const hasStopped = ({ failure }: SimMember) => isRollcallError(failure, 'CORRUPT');

/** A log loses entries that its checkpoint includes. Its member must not elect a stale leader. */
async function loseCheckpointedTail(cluster: DamagedCluster): Promise<void> {
  const { intact, damaged, behind } = drawRoles(cluster);
  behind.stop('kill');
  for (let isTruncated = false; !isTruncated;) {
    damaged.start();
    await commitWrites(cluster, 10);
    const { index } = damaged.member!.checkpointStats;
    damaged.stop('power');
    isTruncated = truncateLog(damaged, index, cluster.world.random.pick([0, 40]));
  }
  intact.stop('kill');
  for (const sim of [damaged, behind]) sim.start();
  await cluster.advance(SETTLE_MS);
  if (cluster.leader !== undefined || !hasStopped(damaged)) {
    cluster.problems.push(`P5: ${damaged.name} takes part although its log lost synced entries`);
    return;
  }
  damaged.stop('kill');
  damaged.isOut = true;
  intact.start();
  await cluster.advance(SETTLE_MS);
  await cluster.untilEqual();
}

/**
 * A disk loses its last writes without evidence, and its member elects a stale leader. The member
 * that has the lost entries must stop and keep them, whether the leader's log is shorter or longer.
 */
async function loseUnrecordedTail(cluster: DamagedCluster): Promise<void> {
  const { intact, damaged, behind } = drawRoles(cluster);
  behind.stop('kill');
  await commitWrites(cluster, 1);
  const copy = copyDisk(damaged);
  await commitWrites(cluster, 20);
  const { durableIndex, lastIndex } = intact.member!.core.raft;
  for (const sim of [intact, damaged]) sim.stop('kill');
  await restoreDisk(cluster, damaged, copy);
  cluster.expectFork();
  for (const sim of [damaged, behind]) sim.start();
  await cluster.advance(SETTLE_MS);
  await commitWrites(cluster, cluster.world.random.pick([0, 60]));
  intact.start();
  await cluster.advance(SETTLE_MS);
  const report = (text: string) => void cluster.problems.push(`P8: ${intact.name} ${text}`);
  if (!hasStopped(intact)) return report('is not fenced although the log has forked');
  const keptIndex = intact.member!.core.raft.lastIndex;
  if (keptIndex < durableIndex || keptIndex > lastIndex) report('has changed its log');
  if (behind.member!.core.peers.fencings !== 1) report('has not notified its peers');
  if ((await cluster.change(behind))?.type !== 'outcome') report('has stopped the majority');

  for (const sim of cluster.members) sim.stop('power');
  const readData = () => {
    const { files, states } = copyDisk(intact);
    return [files.filter(([name]) => name !== 'identity.json'), states];
  };
  const data = readData();
  intact.failure = undefined;
  intact.start();
  await cluster.advance(SETTLE_MS);
  if (!hasStopped(intact) || !isDeepStrictEqual(readData(), data)) report('restarts unfenced');
}

/**
 * A member starts once, and leads, with a clock that is decades ahead. Its disk is later replaced by
 * a copy from before or after that start.
 */
async function startWithWrongClock(cluster: DamagedCluster): Promise<void> {
  const { world } = cluster;
  const sim = drawRoles(cluster).damaged;
  const report = (text: string) => void cluster.problems.push(`P9: ${sim.name} ${text}`);
  const boots = new Set<number>();
  sim.onBoot(({ member }) => {
    const { boot } = member.core.status().time;
    if (boots.has(boot)) report(`reuses boot number ${boot}`);
    boots.add(boot);
  });
  const runOnce = async (offsetMs: number) => {
    sim.clock.setWall(offsetMs);
    sim.start();
    await cluster.advance(SETTLE_MS);
    cluster.leader?.member?.core.raft.transferLeadership(sim.id);
    await cluster.advance(1_000);
    if ((await cluster.change(sim))?.type !== 'outcome' || !sim.member!.core.hasQuorum)
      report('does not serve');
    if (sim.member!.core.parts.applier.time > world.wallMs() + YEAR_MS)
      report('has moved the timestamps into the future');
    sim.stop('kill');
    return copyDisk(sim);
  };
  sim.stop('kill');
  const before = await runOnce(world.random.pick([0, -50 * YEAR_MS]));
  const after = await runOnce(100 * YEAR_MS);
  await runOnce(0);
  for (const copy of [after, before]) {
    await restoreDisk(cluster, sim, copy);
    await runOnce(0);
  }
}
