/**
 * Tests a client whose endpoints start to belong to a different cluster: which cluster it switches
 * to, which endpoints it avoids, and which state it discards. Uses in-memory members that report
 * their cluster epoch.
 */
import { describe, expect, test } from 'vitest';
import type { WatchEvent } from '../../../src/client/index.js';
import { type ClusterEpoch, initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { asClusterId } from '../../../src/common/model/id-types.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { A, B, captureError, setUp } from '../../support/client/connection-setup.js';
import { TestLog } from '../../support/client/service-cache-setup.js';

const OWN_EPOCH = initialEpoch(asClusterId('ours'));
const OTHER_EPOCH = initialEpoch(asClusterId('other'));
const RECOVERED_EPOCH: ClusterEpoch = { ...OWN_EPOCH, generation: 2, nonce: 'm' };

function start(
  endpoints: readonly string[],
  epochsByEndpoint: Readonly<Record<string, ClusterEpoch>> = {},
) {
  const log = new TestLog();
  const fixture = setUp({ endpoints, log });
  fixture.cluster.history = OWN_EPOCH;
  for (const [endpoint, history] of Object.entries(epochsByEndpoint))
    fixture.cluster.member(endpoint).history = history;
  // Only warnings about the identity of the cluster have the field `currentClusterEpoch`.
  const warnings = () =>
    log.warnings
      .filter(({ fields }) => 'currentClusterEpoch' in fields)
      .map(({ message }) => message);
  return { ...fixture, warnings };
}

type Fixture = ReturnType<typeof start>;

/** Watches the children of /s and records each event as text. */
function recordWatchEvents({ tree }: Fixture): string[] {
  const events: string[] = [];
  tree.watch('/s', { scope: 'children' }).subscribe((event) => events.push(formatEvent(event)));
  return events;
}

function formatEvent(event: WatchEvent): string {
  if (event.type === 'snapshot') {
    const nodes = event.nodes.map(({ path }) => path).join();
    return `snapshot ${event.revision} ${event.clusterEpoch} [${nodes}]${event.resync ? ' marked' : ''}`;
  }
  return event.type === 'change' ? `change ${event.revision}` : event.type;
}

/** Crashes the given members and restarts them as an empty cluster with a different epoch. */
function replaceCluster(
  { cluster }: Fixture,
  history: ClusterEpoch,
  endpoints: readonly string[],
): void {
  for (const endpoint of endpoints) cluster.member(endpoint).crash();
  cluster.nodes.clear();
  cluster.expireSessions();
  cluster.revision = 2;
  for (const endpoint of endpoints) {
    cluster.member(endpoint).isDown = false;
    cluster.member(endpoint).history = history;
  }
}

describe('a client with one endpoint', () => {
  test('a client switches to a new cluster at its only endpoint, reloads its watches, opens a new session and warns once', async () => {
    const fixture = start([A]);
    const { time, tree, connection, links, warnings } = fixture;
    const events = recordWatchEvents(fixture);
    await tree.set('/s/old', 'x');
    await time.advance(10);
    replaceCluster(fixture, OTHER_EPOCH, [A]);
    const set = tree.set('/s/new', 'y');
    await time.advance(2_000);
    expect((await set).revision).toBeLessThan(10);
    await time.advance(10);
    expect(events.filter((eventText) => eventText.startsWith('snapshot'))).toEqual([
      'snapshot 10 ours.1 []',
      'snapshot 2 other.1 [] marked',
    ]);
    expect(links.cluster.revision).toBeLessThan(10);
    expect(connection.seen.clusterEpoch).toBe('other.1');
    expect(warnings()).toMatchInlineSnapshot(`
      [
        "the cluster was replaced by a different one; reloading all data and re-registering",
      ]
    `);
  });

  test('a write guarded by a revision of the old cluster fails with WRONG_CLUSTER instead of being sent to the new one', async () => {
    const fixture = start([A]);
    const { cluster, time, tree } = fixture;
    await tree.set('/s/old', 'x');
    cluster.member(A).crash();
    const staleTransaction = captureError(
      tree.transact((t) => t.check('/s', { modifyRevision: 3 }).delete('/s')),
    );
    replaceCluster(fixture, OTHER_EPOCH, [A]);
    await time.advance(2_000);
    expect(await staleTransaction).toMatchObject({ code: 'WRONG_CLUSTER', outcome: 'not-applied' });
  });

  test('a client follows its cluster to the new epoch after disaster recovery, and refuses members of the older epoch', async () => {
    const fixture = start([A]);
    const { cluster, time, tree, links } = fixture;
    await tree.set('/s/old', 'x');
    replaceCluster(fixture, RECOVERED_EPOCH, [A]);
    await time.advance(2_000);
    await tree.set('/s/new', 'y');
    expect(links.cluster.clusterEpoch).toBe('ours.2.m');
    cluster.member(A).history = OWN_EPOCH;
    for (const channel of [...cluster.member(A).channels]) channel.fail();
    const readFailure = captureError(tree.get('/s', { timeoutMs: 3_000 }));
    await time.advance(4_000);
    expect((await readFailure).code).toBe('UNAVAILABLE');
  });
});

describe('a client whose endpoints belong to two clusters', () => {
  test('calls fail with WRONG_CLUSTER, naming the cluster of each endpoint, when the endpoints disagree at startup', async () => {
    const fixture = start([A, B], { [B]: OTHER_EPOCH });
    const { tree, cluster } = fixture;
    const watch = tree.watch('/s');
    const watchError = new Promise((resolve) => watch.subscribe(() => undefined, resolve));
    const error = await captureError(tree.set('/x', '1'));
    expect(error).toMatchObject({ code: 'WRONG_CLUSTER', outcome: 'not-applied' });
    expect(error.message).toMatch(/a:1\b.*\bours\b.*b:1\b.*\bother\b/);
    expect(await watchError).toMatchObject({ code: 'WRONG_CLUSTER' });
    expect(cluster.applied).toEqual([]);
  });

  test('calls fail with WRONG_CLUSTER when the endpoints belong to two restores of one backup', async () => {
    const { tree } = start([A, B], {
      [A]: RECOVERED_EPOCH,
      [B]: { ...RECOVERED_EPOCH, nonce: 'n' },
    });
    expect(await captureError(tree.set('/x', '1'))).toMatchObject({
      code: 'WRONG_CLUSTER',
      message: expect.stringMatching(/restore m.*restore n/),
    });
  });

  test('a client verifies which cluster a second endpoint belongs to only if the first member reports that endpoint as unreachable', async () => {
    const { Members } = services.Cluster;
    const queriesSecondMember = async (role: string) => {
      const { tree, cluster } = start([A, B]);
      const members = [
        { address: A, role: 'leader' },
        { address: B, role },
      ];
      cluster.member(A).unaryHandlers.set(Members.path, () => ({ members }));
      await tree.set('/x', '1');
      return cluster.member(B).unaryCalls.includes(Members.path);
    };
    expect(await queriesSecondMember('follower')).toBe(false);
    expect(await queriesSecondMember('unreachable')).toBe(true);
  });

  test('calls succeed as soon as all endpoints belong to the same cluster', async () => {
    const fixture = start([A, B], { [B]: OTHER_EPOCH });
    const { tree, cluster, time } = fixture;
    await captureError(tree.get('/x'));
    cluster.member(B).history = OWN_EPOCH;
    const set = tree.set('/x', '1');
    await time.advance(3_000);
    expect((await set).revision).toBeGreaterThan(0);
  });

  test.each([A, B])(
    'a client does not settle on one of two conflicting clusters just because %s is slow',
    async (slowEndpoint) => {
      const { tree, cluster, time } = start([A, B], { [B]: OTHER_EPOCH });
      await captureError(tree.get('/x'));
      cluster.member(slowEndpoint).isHung = true;
      const set = captureError(tree.set('/x', '1'));
      await time.advance(3_000);
      expect(await set).toMatchObject({ code: 'WRONG_CLUSTER', outcome: 'not-applied' });
      expect((await set).message).toMatch(/a:1\b.*\bours\b.*b:1\b.*\bother\b/);
      expect(cluster.applied).toEqual([]);
    },
  );

  test.each([
    [A, 'hangs'],
    [B, 'hangs'],
    [A, 'is dead'],
    [B, 'is dead'],
  ])(
    'a client settles on the remaining cluster when the conflicting endpoint %s %s for a long time',
    async (lostEndpoint, failureMode) => {
      const { tree, cluster, time } = start([A, B], { [B]: OTHER_EPOCH });
      await captureError(tree.get('/x'));
      if (failureMode === 'hangs') cluster.member(lostEndpoint).isHung = true;
      else cluster.member(lostEndpoint).crash();
      // Calls that fail in the meantime must not postpone the decision.
      for (let i = 0; i < 5; i++) {
        tree.get('/x').catch(() => undefined);
        await time.advance(2_000);
      }
      const set = tree.set('/x', '1');
      await time.advance(6_000);
      expect((await set).revision).toBeGreaterThan(0);
    },
  );

  test('a client learns no new member endpoints until it has verified the cluster of its initial ones', async () => {
    const { tree, links } = setUp({ endpoints: [A, B], learnMembers: true });
    const knownEndpoints = () => links.describe().map(({ endpoint }) => endpoint);
    links.updateMembers([A, B, 'c:1']);
    expect(knownEndpoints()).not.toContain('c:1');
    await tree.set('/x', '1');
    expect(knownEndpoints()).toContain('c:1');
  });

  test('a client stays with its cluster when one endpoint joins another, even while its own members are down', async () => {
    const fixture = start([A, B]);
    const { tree, cluster, time, links, warnings } = fixture;
    await tree.set('/s/a', 'x');
    cluster.member(B).history = OTHER_EPOCH;
    // The client meets the other cluster when it reconnects.
    for (const channel of [...cluster.member(A).channels]) channel.fail();
    await Promise.all([tree.get('/s/a'), time.advance(15_000)]);
    cluster.member(A).crash();
    await time.advance(20_000);
    expect(links.cluster.clusterEpoch).toBe('ours.1');
    cluster.member(A).isDown = false;
    const get = tree.get('/s/a');
    await time.advance(5_000);
    expect((await get)?.path).toBe('/s/a');
    expect(cluster.activeMember?.endpoint).toBe(A);
    expect(warnings()).toMatchInlineSnapshot(`
      [
        "ignoring an endpoint that belongs to a different cluster or an older cluster epoch",
      ]
    `);
  });

  test('a client does not switch to a newly seen cluster when its own is down for only a few seconds', async () => {
    const { tree, cluster, time, links } = start([A, B]);
    await tree.set('/s/a', 'x');
    cluster.member(B).history = OTHER_EPOCH;
    cluster.member(A).crash();
    const get = tree.get('/s/a');
    await time.advance(4_000);
    cluster.member(A).isDown = false;
    await time.advance(900);
    expect([(await get)?.path, links.cluster.clusterEpoch]).toEqual(['/s/a', 'ours.1']);
  });

  test('an outage makes a client switch only once the other cluster has half of its endpoints', async () => {
    const { tree, cluster, time, links } = start([A, B, 'c:1']);
    tree.watch('/s');
    await tree.set('/s/a', 'x');
    cluster.member('c:1').history = OTHER_EPOCH;
    for (const endpoint of [B, A]) cluster.member(endpoint).crash();
    await time.advance(60_000);
    expect(links.cluster.clusterEpoch).toBe('ours.1');
    cluster.member(B).history = OTHER_EPOCH;
    cluster.member(B).isDown = false;
    await time.advance(5_000);
    expect(links.cluster.clusterEpoch).toBe('other.1');
  });

  test('a client switches to the remaining cluster when its own does not come back', async () => {
    const { tree, cluster, time, links } = start([A, B]);
    await tree.set('/s/a', 'x');
    cluster.member(A).crash();
    cluster.member(B).crash();
    cluster.member(B).isDown = false;
    cluster.member(B).history = OTHER_EPOCH;
    const get = tree.get('/s/a', { timeoutMs: 20_000 });
    await time.advance(15_000);
    expect([(await get)?.path, links.cluster.clusterEpoch]).toEqual(['/s/a', 'other.1']);
  });

  test('a client switches cluster once all its endpoints have moved to the new one, one after another', async () => {
    const fixture = start([A, B]);
    const { tree, cluster, time, links, warnings } = fixture;
    const events = recordWatchEvents(fixture);
    await tree.set('/s/a', 'x');
    for (const endpoint of [B, A]) {
      cluster.member(endpoint).crash();
      await time.advance(3_000);
      cluster.member(endpoint).isDown = false;
      cluster.member(endpoint).history = OTHER_EPOCH;
      await time.advance(60_000);
    }
    expect(links.cluster.clusterEpoch).toBe('other.1');
    expect(events.at(-1)).toMatch(/^snapshot \d+ other.1 .* marked$/);
    expect(warnings()).toMatchInlineSnapshot(`
      [
        "the cluster was replaced by a different one; reloading all data and re-registering",
      ]
    `);
  });
});

test('an explicit session is LOST with SESSION_EXPIRED when a different cluster replaces its own', async () => {
  const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
  const fixture = setUp({ endpoints: [A], session });
  fixture.cluster.history = OWN_EPOCH;
  await fixture.time.advance(10);
  expect(fixture.connection.sessionManager.state.value).toBe('CONNECTED');
  replaceCluster({ ...fixture, warnings: () => [] }, OTHER_EPOCH, [A]);
  await fixture.time.advance(2_000);
  expect(fixture.connection.sessionManager.state.value).toBe('LOST');
  expect(fixture.connection.endError?.code).toBe('SESSION_EXPIRED');
});
