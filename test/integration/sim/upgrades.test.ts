/**
 * Tests that the version of a running cluster rises only when the operator requests it and every
 * member supports the next version. Until then, each member can be rolled back to its previous
 * build. Runs clusters in virtual time whose members support either this build's version or the
 * next.
 */
import { expect, test } from 'vitest';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';
import { AUDIT_INFO, requestUpgrade } from '../../sim/upgrading.js';
import { redact } from '../../support/assertions/redact.js';

const [CURRENT, NEXT] = [MAX_SUPPORTED_VERSION, MAX_SUPPORTED_VERSION + 1];
const SHORT_LOG = { checkpointEntries: 20, checkpointIntervalMs: 500, logRetainedBytes: 0 };

const versions = ({ members }: DamagedCluster) =>
  members.map(({ member }) => member?.core.tree.version);

async function restartWithVersion(
  cluster: DamagedCluster,
  sim: SimMember,
  maxVersion: number,
): Promise<void> {
  sim.stop('kill');
  sim.maxSupportedVersion = maxVersion;
  sim.failure = undefined;
  sim.start();
  await cluster.until(
    'the member is up again and there is a leader',
    () => cluster.leader !== undefined && sim.isUp,
  );
  await cluster.write(20);
  await cluster.untilEqual();
  // Wait long enough for the leader to raise the version, if it were going to.
  await cluster.advance(1_200);
}

test('the cluster version does not change through member upgrades and rollbacks until the operator raises it', async () => {
  const cluster = await DamagedCluster.bootstrap(11, {
    ...SHORT_LOG,
    maxSupportedVersion: CURRENT,
  });
  for (const maxVersion of [NEXT, CURRENT, NEXT]) {
    for (const sim of cluster.members) {
      await restartWithVersion(cluster, sim, maxVersion);
      expect(versions(cluster)).toEqual([CURRENT, CURRENT, CURRENT]);
    }
  }
  expect(await requestUpgrade(cluster, { isDryRun: true })).toMatchObject({
    code: undefined,
    revision: 0,
  });
  await cluster.advance(1_000);
  expect(versions(cluster)).toEqual([CURRENT, CURRENT, CURRENT]);

  const { code, revision } = await requestUpgrade(cluster);
  expect([code, revision > 0]).toEqual([undefined, true]);
  await cluster.write(20);
  await cluster.untilEqual();
  expect(versions(cluster)).toEqual([NEXT, NEXT, NEXT]);
  const { entries } = cluster.leader!.member!.core.tree.audit({ before: 0 as never, limit: 1 });
  expect(entries).toMatchObject([
    { action: 'upgrade', subject: `${NEXT}`, ...AUDIT_INFO, revision },
  ]);
  expect(cluster.problems).toEqual([]);
});

test('a cluster upgrade is rejected, naming the member, while one runs an older build or is unreachable', async () => {
  const cluster = await DamagedCluster.bootstrap(12, { maxSupportedVersion: CURRENT });
  const [one, two, three] = cluster.members as [SimMember, SimMember, SimMember];
  expect(await requestUpgrade(cluster)).toMatchObject({ code: undefined, revision: 0 });
  for (const sim of [one, two]) await restartWithVersion(cluster, sim, NEXT);
  const rejection = await requestUpgrade(cluster);
  expect(rejection).toMatchObject({ code: 'NEWER_VERSION', revision: 0 });
  expect(redact(rejection.text, { version: /\b\d+/g })).toMatchInlineSnapshot(
    `"not all members support cluster version <version>: r3 runs an older build; upgrade, start or remove them first"`,
  );
  three.stop('kill');
  await cluster.advance(4_000);
  const { text } = await requestUpgrade(cluster);
  expect(redact(text, { version: /\b\d+/g })).toMatchInlineSnapshot(
    `"not all members support cluster version <version>: r3 is unreachable; upgrade, start or remove them first"`,
  );
  expect(versions(cluster).slice(0, 2)).toEqual([CURRENT, CURRENT]);
});

test('with automatic upgrades, the cluster version rises when the last member is upgraded', async () => {
  const cluster = await DamagedCluster.bootstrap(13, {
    maxSupportedVersion: CURRENT,
    ...SHORT_LOG,
  });
  const [one, two, three] = cluster.members as [SimMember, SimMember, SimMember];
  await restartWithVersion(cluster, one, NEXT);
  const { code, text } = await requestUpgrade(cluster, { isAuto: true });
  expect(code).toBeUndefined();
  expect(redact(text, { version: /\b\d+/g })).toMatchInlineSnapshot(
    `"the cluster version will be raised to <version> automatically once all members support it: r2 runs an older build, r3 runs an older build"`,
  );
  await restartWithVersion(cluster, two, NEXT);
  expect(versions(cluster)).toEqual([CURRENT, CURRENT, CURRENT]);
  await restartWithVersion(cluster, three, NEXT);
  expect(versions(cluster)).toEqual([NEXT, NEXT, NEXT]);
  // The most recent request wins, so this manual upgrade turns automatic upgrades off again.
  expect((await requestUpgrade(cluster)).text).toContain('`rollcall upgrade`');
  for (const sim of cluster.members) await restartWithVersion(cluster, sim, NEXT + 1);
  expect(versions(cluster)).toEqual([NEXT, NEXT, NEXT]);
  expect(cluster.problems).toEqual([]);
});
