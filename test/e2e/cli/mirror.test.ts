/**
 * Tests that when mirrors are killed or stopped, catalog watchers never see an instance leave,
 * because the next mirror takes over the instances in place.
 */
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../../src/testing/index.js';
import { until } from '../../support/drill.js';
import { mentioning } from '../../support/errors.js';
import { normalizeOutput } from '../../support/process-output.js';
import { Processes } from '../../support/processes.js';

test('a standby mirror takes over when the active one is killed, and no instance is deregistered', async () => {
  const [there, here] = await Promise.all([
    startTestCluster({ members: 1 }),
    startTestCluster({ members: 1 }),
  ]);
  onTestFinished(() => Promise.all([there.close(), here.close()]).then(() => undefined));
  const [source, target] = [there.connect(), here.connect()];
  const processes = new Processes();
  processes.endpoints = here.endpoints;
  onTestFinished(() => processes.stopAll());
  const place = `rollcall://${there.endpoints[0]}`;
  const one = { port: 8001, address: '10.0.0.1' };
  await source.register('web', one, { id: 'one' });

  const seen: string[] = [];
  const watching = (async () => {
    for await (const event of target.watchInstances('web'))
      if ('instance' in event) seen.push(`${event.type} ${event.instance.id}`);
  })();
  const first = processes.start('mirror', place, '--as', 'old');
  await first.until(({ lines }) => /^old\b\D*1\b/.test(lines[0] ?? '') || undefined);
  const other = await processes.run('mirror', 'rollcall://127.0.0.1:1', '--as', 'old');
  expect(other).toMatchObject({
    code: 1,
    err: mentioning('old', place),
  });
  const second = processes.start('mirror', place, '--as', 'old');
  await second.until(({ err }) => err.includes('waiting to take its place') || undefined);
  first.kill('SIGKILL');
  await source.register('web', { ...one, port: 8002 }, { id: 'two' });
  await until(() => seen.includes('join old-two'), 'the second mirror takes over', 30_000);
  second.kill('SIGTERM');
  const { code, err } = await second.ended;
  expect(code).toBe(0);
  expect(normalizeOutput(err).split('\n').at(-1)).toMatchInlineSnapshot(
    `"rollcall: 2 instances of rollcall://127.0.0.1:<port>: on the roll for another 2m, or until another mirror takes over"`,
  );
  const third = processes.start('mirror', place, '--as', 'old');
  await third.until(({ lines }) => /^old\b\D*2\b/.test(lines[0] ?? '') || undefined);
  // A takeover re-registers each instance in place, which shows only as a change event.
  expect(seen.filter((event) => !event.startsWith('change '))).toEqual([
    'join old-one',
    'join old-two',
  ]);
  await target.close();
  await watching;
});
