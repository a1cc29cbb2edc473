/**
 * Tests that a backup taken under writes contains every write acknowledged before it, and that
 * connected clients keep working after any number of restores: callers still find all instances,
 * and no revision is reused. Uses real processes, which are all killed before each restore.
 */
import { renameSync, rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { logEvents } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { WriteLoad } from '../../support/load/write-load.js';
import { Processes } from '../../support/system/processes.js';

test('a new member joins the restored cluster once the last member of the old cluster has stopped', async () => {
  const cluster = await ProcessCluster.start();
  const { endpoints, dir } = cluster;
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = endpoints;
  const file = `${dir}/cluster.backup`;
  expect(await processes.run('backup', 'save', file)).toMatchObject({ code: 0 });
  await Promise.all([cluster.kill('r1'), cluster.kill('r2')]);
  const { dataDir } = cluster.member('r1');
  rmSync(dataDir, { recursive: true });
  // At first r2 finds only r3, a member of the old cluster, and would wait to join that cluster.
  cluster.rejoinWithEmptyDisk('r2');
  await until(() => cluster.member('r2').pid !== undefined, 'it runs');
  const restored = await processes.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  expect(restored).toMatchObject({ code: 0 });
  cluster.start('r1');
  await cluster.untilReady('r1');
  await cluster.kill('r3');
  await cluster.untilReady('r2', 40_000);
  cluster.rejoinWithEmptyDisk('r3');
  await cluster.untilReady('r3', 40_000);
}, 180_000);

test('H14: connected clients keep working through two restores, and members of the old cluster are rejected', async () => {
  const cluster = await ProcessCluster.start();
  const { endpoints, dir } = cluster;
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = endpoints;
  const client = connect(endpoints);
  onTestFinished(() => client.close());
  const departingClient = connect(endpoints);
  await departingClient.register('web', { address: '127.0.0.1', port: 2 }, { id: 'gone' });
  const server = await client.register('web', { address: '127.0.0.1', port: 1 }, { id: 'one' });
  const view = await client.discover('web').ready({ min: 2 });
  const sizes = new Set<number>();
  view.subscribe(({ instances }) => sizes.add(instances.length));
  const resyncFlags: boolean[] = [];
  client.watch('/load').subscribe((event) => {
    if (event.type === 'snapshot') resyncFlags.push(event.resync);
  });
  const load = await WriteLoad.start(client);
  await until(() => load.count > 50 && resyncFlags.length === 1, 'it is written to');

  const acknowledged = load.count;
  const file = `${dir}/cluster.backup`;
  const saved = await processes.run('backup', 'save', file);
  expect(saved).toMatchObject({
    code: 0,
    out: mentioning('rollcall', file),
  });
  await load.stop();
  const backupInfo = JSON.parse((await processes.run('backup', 'show', file, '-o', 'json')).out);
  expect(backupInfo).toMatchObject({ cluster: 'rollcall', generation: 1, instances: 2 });
  expect(backupInfo.nodes).toBeGreaterThan(acknowledged);

  await cluster.killAll();
  await departingClient.close();
  const { dataDir } = cluster.member('r1');
  renameSync(dataDir, `${dir}/old`);
  let lastRevision: number = backupInfo.revision;
  for (const [i, extraFlags] of [['--replace', 'rollcall'], []].entries()) {
    const isSameCluster = extraFlags.length > 0;
    const restored = await processes.run(
      'backup',
      'restore',
      file,
      '--to',
      dataDir,
      '--name',
      'r1',
      ...extraFlags,
    );
    expect(restored).toMatchObject({ code: 0, out: mentioning('r1') });
    cluster.start('r1');
    await cluster.untilReady('r1');
    // Clients switch to a different cluster only once it has half of their endpoints.
    if (!isSameCluster) cluster.rejoinWithEmptyDisk('r2');
    await until(() => resyncFlags.length === 2 + i, 'the watch resyncs', 40_000);
    await until(() => view.state === 'LIVE' && server.state === 'REGISTERED', 'clients recover');
    const { revision } = await client.create(`/after-${i}`, '');
    expect(revision).toBeGreaterThan(lastRevision);
    lastRevision = revision;
    expect(view.instances.map(({ id }) => id)).toEqual(['gone', 'one']);
    // The restored cluster lists both instances from the backup. `one` has registered again; `gone`
    // has not, so it stays flagged as suspect (not confirmed alive).
    const { instances } = await client.instances('web');
    expect(instances.map(({ id, suspect }) => [id, suspect])).toEqual([
      ['gone', true],
      ['one', undefined],
    ]);
    const table = (await processes.run('instances', 'web')).out;
    expect(table).toMatch(/^gone .* SUSPECT *\none .* UP *$/m);
    // A member that still has its data from before the restore must be rejected. The first restore
    // (with `--replace`) starts a new epoch of the same cluster, and the second a different cluster.
    if (isSameCluster) {
      cluster.start('r2');
      expect((await cluster.exited('r2')).code).toBe(4);
      cluster.rejoinWithEmptyDisk('r2');
      await cluster.untilReady('r2', 30_000);
    } else {
      cluster.start('r3');
      const isRejected = () => logEvents(cluster.member('r3').log).includes('peer.refused');
      await until(isRejected, 'it is refused');
    }
    await cluster.killAll();
    rmSync(dataDir, { recursive: true });
  }
  expect(resyncFlags).toEqual([false, true, true]);
  expect([...sizes]).toEqual([2]);
}, 180_000);
