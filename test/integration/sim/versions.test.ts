/**
 * Tests that members of two builds coexist in one cluster until all are upgraded, and that a member
 * too old for what the others write stops before it misreads anything, without losing data. Runs
 * clusters in virtual time whose members support different cluster versions.
 */
import { expect, test } from 'vitest';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';
import { requestUpgrade } from '../../sim/upgrading.js';
import { redact } from '../../support/assertions/redact.js';

/** The cluster version that this build supports, and the next one. */
const [CURRENT, NEXT] = [MAX_SUPPORTED_VERSION, MAX_SUPPORTED_VERSION + 1];
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };

/** Starts three members, the last of which runs the older build, and enables automatic upgrades. */
async function startMixedCluster(tuning: object = {}): Promise<[DamagedCluster, SimMember]> {
  const cluster = new DamagedCluster(7, { ...tuning, maxSupportedVersion: CURRENT });
  const [one, two, old] = cluster.members as [SimMember, SimMember, SimMember];
  for (const member of [one, two]) member.maxSupportedVersion = NEXT;
  for (const member of cluster.members) member.start();
  await cluster.advance(3_000);
  await requestUpgrade(cluster, { isAuto: true });
  return [cluster, old];
}

function restart(sim: SimMember, maxSupportedVersion: number): void {
  sim.stop('kill');
  sim.maxSupportedVersion = maxSupportedVersion;
  sim.failure = undefined;
  sim.start();
}

const versions = ({ members }: DamagedCluster) =>
  members.map(({ member }) => member?.core.tree.version);

/**
 * Upgrades the old member just long enough to report the new version, then stops it. The others
 * raise the cluster version and write entries that the old build cannot read.
 */
async function leaveOneMemberBehind(tuning: object = {}): Promise<[DamagedCluster, SimMember]> {
  const [cluster, old] = await startMixedCluster(tuning);
  restart(old, NEXT);
  const hasReportedVersion = () => {
    const core = cluster.leader?.member?.core;
    return (
      cluster.leader !== old &&
      core?.peers.statuses.get(old.id)?.status.maxSupportedVersion === NEXT
    );
  };
  await cluster.until('the member has reported its supported version', hasReportedVersion);
  old.stop('kill');
  await cluster.until('the version is raised while the member is down', () =>
    versions(cluster).includes(NEXT),
  );
  expect(old.isUp).toBe(false);
  await cluster.write(60);
  return [cluster, old];
}

const VERSIONS = {
  next: new RegExp(`\\b${NEXT}\\b`, 'g'),
  now: new RegExp(`\\b${CURRENT}\\b`, 'g'),
  index: /\d+/g,
};

async function waitForVersionFailure(cluster: DamagedCluster, old: SimMember): Promise<string> {
  await cluster.until('the old member has stopped', () => old.failure !== undefined);
  expect(old.failure).toMatchObject({ code: 'NEWER_VERSION' });
  const { message } = old.failure!;
  old.stop('kill');
  return message;
}

/**
 * Asserts that the remaining members commit writes while the outdated member is stopped, and that
 * it catches up completely once it runs the newer build.
 */
async function expectRecoversAfterUpgrade(cluster: DamagedCluster, old: SimMember): Promise<void> {
  await cluster.write(20);
  expect(await cluster.change(cluster.leader!)).toMatchObject({ type: 'outcome' });
  restart(old, NEXT);
  await cluster.untilEqual();
  expect(versions(cluster)).toEqual([NEXT, NEXT, NEXT]);
  expect([old.fencings, cluster.problems]).toEqual([0, []]);
}

test('the cluster version stays while one member runs an older build, and rises soon after its upgrade', async () => {
  const [cluster, old] = await startMixedCluster();
  await cluster.write(20);
  expect(versions(cluster)).toEqual([CURRENT, CURRENT, CURRENT]);
  restart(old, NEXT);
  await cluster.until(
    'all members are at the next version',
    () => versions(cluster).every((version) => version === NEXT),
    5_000,
  );
  await cluster.write(20);
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('a member that is too old stops before an entry it cannot read, and continues once upgraded', async () => {
  const [cluster, old] = await leaveOneMemberBehind();
  restart(old, CURRENT);
  const message = await waitForVersionFailure(cluster, old);
  expect(redact(message, VERSIONS)).toMatchInlineSnapshot(
    `"NEWER_VERSION: entry <index> requires cluster version <next>, but this build supports only up to version <now>"`,
  );
  await expectRecoversAfterUpgrade(cluster, old);
});

test('a member rejects a snapshot of a newer version before installing it, and does not treat it as damage', async () => {
  const [cluster, old] = await leaveOneMemberBehind(SHORT_LOG);
  restart(old, CURRENT);
  const message = await waitForVersionFailure(cluster, old);
  expect(redact(message, VERSIONS)).toMatchInlineSnapshot(
    `"NEWER_VERSION: the other members' state requires cluster version <next>, but this build supports only up to version <now>"`,
  );
  await expectRecoversAfterUpgrade(cluster, old);
});

test('a member downgraded below the cluster version refuses to start and leaves its disk unchanged', async () => {
  for (const tuning of [{}, SHORT_LOG]) {
    const cluster = await DamagedCluster.bootstrap(7, { ...tuning, maxSupportedVersion: NEXT });
    expect(versions(cluster)).toEqual([NEXT, NEXT, NEXT]);
    await cluster.write(60);
    const old = cluster.members.find((member) => member !== cluster.leader)!;
    restart(old, CURRENT);
    expect(await waitForVersionFailure(cluster, old)).toMatch(
      `on this disk requires cluster version ${NEXT}`,
    );
    expect(old.isUp).toBe(false);
    await expectRecoversAfterUpgrade(cluster, old);
  }
});
