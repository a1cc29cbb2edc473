/** Tests `rollcall regions` as a process, which exits as soon as nothing keeps it alive. */
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { Processes } from '../../../support/system/processes.js';

test('regions add waits for the first import, and prints its result', async () => {
  const start = (name: string) => ProcessCluster.start({ members: 1, flags: ['--region', name] });
  const [east, west] = await Promise.all([start('east'), start('west')]);
  const cli = new Processes();
  onTestFinished(() => cli.stopAll());
  cli.endpoints = east.endpoints;
  const add = (name: string) =>
    cli.run('regions', 'add', name, '--from', west.endpoints.join(), '--services', 'web');

  expect(await add('west')).toMatchObject({
    code: 0,
    out: expect.stringContaining('web: 0 copies'),
  });
  expect(await add('south')).toMatchObject({
    code: 1,
    err: expect.stringContaining('is region west'),
  });
});
