/**
 * Tests failover of `rollcall mirror`, which copies instances from another registry. When a mirror
 * process is killed or stopped, the next one takes over its instances, so watchers never see them
 * deregistered.
 */
import { expect, onTestFinished, test } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { Process, Processes } from '../../support/system/processes.js';

test('a standby `rollcall mirror` process takes over when the active one is killed, and no mirrored instance is deregistered', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([
    startTestCluster({ members: 1 }),
    startTestCluster({ members: 1 }),
  ]);
  onTestFinished(() =>
    Promise.all([sourceCluster.close(), targetCluster.close()]).then(() => undefined),
  );
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  const processes = new Processes();
  processes.endpoints = targetCluster.endpoints;
  onTestFinished(() => processes.stopAll());
  const sourceUrl = `rollcall://${sourceCluster.endpoints[0]}`;
  const serverAddress = { port: 8001, address: '10.0.0.1' };
  await source.register('web', serverAddress, { id: 'one' });

  const events: string[] = [];
  const watchTask = (async () => {
    for await (const event of target.watchInstances('web'))
      if ('instance' in event) events.push(`${event.type} ${event.instance.id}`);
  })();
  const first = processes.start('mirror', sourceUrl, '--as', 'old');
  await first.until(({ lines }) => /^old\b\D*1\b/.test(lines[0] ?? '') || undefined);
  const conflictingRun = await processes.run('mirror', 'rollcall://127.0.0.1:1', '--as', 'old');
  expect(conflictingRun).toMatchObject({
    code: 1,
    err: mentioning('old', sourceUrl),
  });
  const second = processes.start('mirror', sourceUrl, '--as', 'old');
  await second.until(({ err }) => err.includes('standing by to take over') || undefined);
  first.kill('SIGKILL');
  await source.register('web', { ...serverAddress, port: 8002 }, { id: 'two' });
  await until(() => events.includes('join old-two'), 'the second mirror takes over', 30_000);
  second.kill('SIGTERM');
  const { code, err } = await second.ended;
  expect(code).toBe(0);
  expect(normalizeOutput(err).split('\n').at(-1)).toMatchInlineSnapshot(
    `"rollcall: keeping 2 instances of rollcall://127.0.0.1:<port> registered for another 2m, or until another mirror takes over"`,
  );
  const third = processes.start('mirror', sourceUrl, '--as', 'old');
  await third.until(({ lines }) => /^old\b\D*2\b/.test(lines[0] ?? '') || undefined);
  // A mirror process that takes over re-registers the existing instances, which watchers see only
  // as change events.
  expect(events.filter((event) => !event.startsWith('change '))).toEqual([
    'join old-one',
    'join old-two',
  ]);
  await target.close();
  await watchTask;
});

test('an active and a standby `rollcall mirror` report that the cluster refuses their token', async () => {
  const [source, target] = await Promise.all([startTestCluster({ members: 1 }), Harness.start()]);
  const owner = connect(target.address, {
    token: (await target.readDataFile('owner.token')).trim(),
  });
  const token = await owner.admin.access.createToken('mirror', { roles: ['admin'] });
  const env = { ...process.env, ROLLCALL_ENDPOINTS: target.address, ROLLCALL_TOKEN: token };
  const mirrors: Process[] = [];
  onTestFinished(async () => {
    for (const mirror of mirrors) mirror.kill('SIGKILL');
    await owner.close();
    await Promise.all([source.close(), target.stop(), ...mirrors.map(({ ended }) => ended)]);
  });
  for (let i = 0; i < 2; i++) {
    mirrors.push(new Process(['mirror', `rollcall://${source.endpoints[0]}`, '--as', 'old'], env));
    await mirrors[i]!.until(({ lines, err }) => lines.length + err.length > 0 || undefined);
  }
  await owner.admin.access.remove('token', 'mirror', { allowDeregistrations: true });
  for (const mirror of mirrors)
    await mirror.until(({ err }) => err.includes('refuses') || undefined);
});
