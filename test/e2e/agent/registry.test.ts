/** Tests the cases of the agent's registry that need processes: commands and a restore. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import {
  apiService,
  fileService,
  HOUR_MS,
  TestRegistry,
  ttlCheck,
} from '../../support/agent/registry.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { Processes } from '../../support/system/processes.js';

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 20 });

test('a command check keeps its result across a restart, while the command still runs', async () => {
  const agent = new TestRegistry(['127.0.0.1:1']);
  const flag = join(agent.dataDir, 'flag');
  const command = {
    args: ['/bin/sh', '-c', `test -e ${flag} && touch ${flag}2 && sleep 1000; touch ${flag}`],
    intervalMs: HOUR_MS,
    timeoutMs: HOUR_MS,
    successesBeforePassing: 1,
    failuresBeforeCritical: 1,
  };
  const services = [fileService('web', [{ ...ttlCheck('command'), kind: 'custom', command }])];
  await agent.start(services);
  await poll(() => agent.list()).toEqual(['web:UP']);
  await agent.registry.close();
  await agent.start(services);
  await poll(() => existsSync(`${flag}2`)).toBe(true);
  expect(await agent.list()).toEqual(['web:UP']);
});

test('after a restore, a running agent registers its instances again with their checks', async () => {
  const cluster = await ProcessCluster.start({ members: 1 });
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = cluster.endpoints;
  const agent = await new TestRegistry(cluster.endpoints).start([fileService('api')]);
  await poll(() => agent.countSynced()).toBe(1);
  const file = join(cluster.dir, 'cluster.backup');
  expect(await processes.run('backup', 'save', file)).toMatchObject({ code: 0 });
  await agent.instances.register(apiService('web', [ttlCheck('beat')]), agent.caller());

  await cluster.killAll();
  const target = { service: 'web', id: 'a', checkId: 'beat' };
  await agent.instances.report(target, { status: 'passing', output: '' }, agent.caller());
  const { dataDir } = cluster.member('r1');
  rmSync(dataDir, { recursive: true });
  const restored = await processes.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  expect(restored).toMatchObject({ code: 0 });
  cluster.start('r1');
  await cluster.untilReady('r1');

  const client = connect(cluster.endpoints, { timeoutMs: WAIT_TIMEOUT_MS });
  onTestFinished(() => client.close());
  const readStates = async (service: string) =>
    (await client.instances(service)).instances.map(({ state, suspect }) => suspect ?? state);
  await poll(() => readStates('web')).toEqual(['UP']);
  await poll(() => readStates('api')).toEqual(['UP']);
  expect(agent.logs).toEqual([]);
});
