/** What the CLI, the metrics and the web UI report about regions. */
import { expect, test } from 'vitest';
import { verifyBackup } from '../../../../src/server/backup/backup-file.js';
import { DELETE_TREE_NODES_MAX } from '../../../../src/server/state/limits.js';
import { poll, startPair, TestRegion } from '../../../support/regions/region.js';

const get = async ({ listeners }: TestRegion, path: string) =>
  (await fetch(`http://${listeners.http}${path}`)).text();

test('a link is added, used and removed with the CLI', async () => {
  const [east, west] = await Promise.all([TestRegion.start('east'), TestRegion.start('west')]);
  await west.add('web', 'w1');
  await east.add('web', 'e1');
  const from = `--from ${west.listeners.grpc} --services web`;
  expect(await east.run(`regions add east ${from}`)).toContain("east is this cluster's own region");
  expect(await east.run(`regions add south ${from}`)).toMatch(/error: .*is region west, not south/);
  expect(await east.run('regions remove south')).toContain('south removed with 0 copies');
  expect(await east.run(`regions add west ${from}`)).toContain('web: 1 copy');
  expect(await east.run('why web')).toContain('failover is off');
  expect(await east.run('services set web --region-minimum 2')).toContain('has no effect');
  expect(await east.run('services set web --regions west')).toContain("lack this cluster's own");
  expect(await east.run('services set web --regions east,west --region-minimum 2')).toContain(
    'Calls to web stay in region east: no region has 2 healthy endpoints',
  );
  expect(await east.run('regions remove west')).toMatch(
    /must stay imported.*services set web --regions ""/,
  );
  await east.run('services set web --regions=');
  expect(await east.run('regions remove west')).toContain('west removed with 1 copy');
  expect(await east.list('*')).toEqual(['e1']);
});

test('a failover and a stale link show everywhere, and copies are no local capacity', async () => {
  const { east, west, wan } = await startPair();
  await east.remove('web', 'e1');
  expect(await east.run('wait web --timeout 300ms')).toMatch(/error: web: 0 of 1 UP/);
  expect(await east.run('regions')).toMatch(/west +current +1 +web +web/);
  expect(await east.run('status')).toContain('west is current; it receives the calls to web');
  expect(await east.run('why web')).toMatch(
    /failed over to region west .*first region with at least 1 healthy endpoint \(east 0, west 1\)/,
  );
  expect(await east.run('why web/@west:w1')).toContain('is a copy from region west, and is UP');
  expect(await east.run('instances web -o name')).not.toContain('w1');
  expect(await get(east, '/metrics')).toMatch(
    /region_failover{remote_region="west".*service="web"} 1/,
  );
  expect(await get(east, `/ui/views/service?name=web`)).toContain('Calls go to region west');
  wan.cut();
  await east.advanceUntilStale(west);
  for (const command of ['regions', 'status', 'why web', 'doctor', 'instances web --region west'])
    expect(await east.run(command), command).toMatch(/stale, last confirmed \S+ ago/);
  expect(await east.run('events')).toMatch(
    /web failed over to region west.*the link to region west is stale/s,
  );
  await poll(() => get(east, '/metrics')).toMatch(/region_link_up{remote_region="west".*} 0/);
  for (const view of ['overview', 'cluster'])
    expect(await get(east, `/ui/views/${view}`)).toContain('import of web is stale');
});

test('a split and a rollout warn that the callers of an importing region do not take part', async () => {
  const { west } = await startPair();
  const warning = 'another region imports web';
  for (const service of ['web', 'api'])
    for (const version of ['7', '8']) await west.add(service, `v${version}`, { tags: { version } });
  await west.remove('web', 'w1');
  expect(await west.run('split web version=8 --weight 5')).toContain(warning);
  expect(await west.run('split web version=8 --weight 0')).not.toContain(warning);
  expect(await west.run('rollout start web version=8 --detach')).toContain(warning);
  expect(await west.run('split api version=8 --weight 5')).not.toContain('another region');
});

test('while an unapproved version causes a failover, no command says that it has traffic', async () => {
  const { east } = await startPair();
  await east.run('services set web --require-rollout version=7');
  await east.add('web', 'e7', { tags: { version: '7' } });
  await east.add('web', 'e8', { tags: { version: '8' } });
  await east.run('split web version=8 --weight 0');
  await east.remove('web', 'e7');
  await east.remove('web', 'e1');
  await poll(() => east.run('regions')).toMatch(/web +web/);
  for (const command of ['status', 'why web', 'why web/e8']) {
    const output = await east.run(command);
    expect(output, command).toMatch(/if the calls return to this region, version=8 receives 100/i);
    expect(output, command).not.toContain('--region-minimum');
  }
});

test('a copy is routed although a local instance has its address and port', async () => {
  const { east, west } = await startPair([], []);
  await east.add('db', 'e1', { port: 80 });
  await west.add('web', 'w1', { port: 80 });
  await poll(async () => (await east.client.instances('web')).instances).toMatchObject([
    { id: '@west:w1', state: 'UP' },
  ]);
  expect((await east.client.instances('db')).instances).toMatchObject([{ state: 'UP' }]);
});

test('the summary of a backup does not count copies as instances', async () => {
  const { east } = await startPair();
  await east.saveBackup();
  expect(await verifyBackup(`${east.directory}/backup`)).toMatchObject({ instances: 1 });
});

test('`tree remove` removes nothing from a subtree with copies, and its dry run says so', async () => {
  const { east } = await startPair();
  expect.soft(await east.run('tree remove -r /services --dry-run')).toMatch(/error: .*@west:w1/);
  await east.add('db', 'e1');
  // The subtree is too large for one write.
  await east.client.create('/services/x');
  for (let start = 0; start < DELETE_TREE_NODES_MAX; start += 500)
    await Promise.all(
      Array.from({ length: 500 }, (_, i) => east.client.create(`/services/x/${start + i}`)),
    );
  expect(await east.run('tree remove -r /services')).toMatch(/error: .*@west:w1/);
  expect(await east.list('local', 'db')).toEqual(['e1']);
});

test('`rollcall why` names the commands that move the traffic to a standby region and back', async () => {
  const { east } = await startPair();
  expect(JSON.parse(await get(east, '/api/v1/services/web/explain'))).toMatchObject({
    instances: [
      { id: '@west:w1', receivesTraffic: false, reasons: ['standby_region'] },
      {
        id: 'e1',
        receivesTraffic: true,
        reasons: [],
        explanation: 'receives traffic',
        hints: [],
      },
    ],
    nextAfter: '',
    revision: expect.any(Number),
  });
  for (const name of ['web/@west:w1', 'web/e1']) {
    const { reasons, hints } = JSON.parse(await east.run(`why ${name} -o json`));
    expect(reasons).toEqual(['standby_region']);
    await east.run(/`rollcall (.*)`/.exec(hints[0])![1]!);
    // Turning failover off could leave callers without an instance.
    expect(hints[0]).toMatch(/--regions (east,west|west,east) /);
    expect(await east.run(`why ${name}`)).toContain(`${name} receives traffic.`);
  }
});

test('`rollcall instances` gives the local instances no traffic during a failover', async () => {
  const { east } = await startPair();
  await east.run('services set web --regions west,east --require-rollout version=');
  expect(await east.run('instances web -o json')).toMatch(/"receivesTraffic": ?false/);
});
