/**
 * Tests disaster recovery when two of three disks are lost for good. One command restarts the
 * cluster from the data on the third disk, and former members that come back are rejected. Uses
 * real processes and a client that stays connected.
 */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import {
  exitMessage,
  extractNumbers,
  normalizeOutput,
} from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { Processes } from '../../support/system/processes.js';

test('H16: a cluster recovers from one disk, regains three voters, and rejects a member from before the recovery', async () => {
  const cluster = await ProcessCluster.start();
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  await client.put('/kept', 'value');
  const server = await client.register('web', { address: '127.0.0.1', port: 1 }, { id: 'one' });
  const view = await client.discover('web').ready({ min: 1 });
  const resyncFlags: boolean[] = [];
  client.watch('/kept').subscribe((event) => {
    if (event.type === 'snapshot') resyncFlags.push(event.resync);
  });
  await until(() => resyncFlags.length === 1, 'it is watched');
  await cluster.killAll();

  const { dataDir } = cluster.member('r1');
  const [survivorDir, oldDataCopy] = [`${cluster.dir}/survivor`, `${cluster.dir}/old`];
  renameSync(dataDir, survivorDir);
  cpSync(cluster.member('r3').dataDir, oldDataCopy, { recursive: true });
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  const command = ['recover', survivorDir, '--to', dataDir];
  expect(JSON.parse((await processes.run(...command, '-o', 'json')).out)).toMatchObject({
    dryRun: true,
    selected: survivorDir,
    directories: [{ member: 'r1' }],
  });
  const dryRun = await processes.run(...command);
  expect(dryRun).toMatchObject({ code: 0, out: mentioning('--accept-data-loss') });
  expect(
    normalizeOutput(
      dryRun.out
        .split('\n')
        .filter((line) => /r2.*r3/.test(line))
        .join('\n'),
      { n: /(?<!r)\b\d[\d:-]*/g },
    ),
  ).toMatchInlineSnapshot(
    `"possibly lost: writes after <n> that r2 and r3 acknowledged without r1"`,
  );
  const recovered = await processes.run(...command, '--accept-data-loss');
  expect(recovered).toMatchObject({ code: 0, out: mentioning('r1') });

  cluster.start('r1');
  await cluster.untilReady('r1');
  for (const name of ['r2', 'r3']) cluster.rejoinWithEmptyDisk(name);
  await Promise.all(['r2', 'r3'].map((name) => cluster.untilReady(name, 30_000)));
  await until(
    async () => (await client.members()).filter(({ voter }) => voter).length === 3,
    'three voters',
  );
  expect(String(Buffer.from((await client.get('/kept'))!.data))).toBe('value');
  await until(() => view.state === 'LIVE' && server.state === 'REGISTERED', 'clients recover');
  expect(view.instances.map(({ id }) => id)).toEqual(['one']);
  await until(() => resyncFlags.length === 2, 'the watch resyncs');
  expect(resyncFlags).toEqual([false, true]);

  await cluster.kill('r3');
  rmSync(cluster.member('r3').dataDir, { recursive: true });
  cpSync(oldDataCopy, cluster.member('r3').dataDir, { recursive: true });
  for (const _ of ['notified by its peers', 'read from its own disk']) {
    cluster.start('r3');
    expect((await cluster.exited('r3')).code).toBe(4);
    const message = exitMessage(cluster.member('r3').log);
    expect(extractNumbers(message)).toContain(2);
    expect(message).toContain('--join');
  }
}, 120_000);
