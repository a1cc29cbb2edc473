/** Tests that `/readyz` and the metrics report the agent's problems, and their end. */
import { writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { AgentProcess } from '../../support/agent/process.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';

test('the agent stays ready, and reports a refused registration, a revoked token and an outage', async () => {
  const harness = await Harness.start();
  let stopped: Promise<void> | undefined;
  const stopCluster = () => (stopped ??= harness.stop());
  onTestFinished(stopCluster);
  await eventually(() => harness.member.service.clusterVersion >= 7);
  const token = (await harness.readDataFile('owner.token')).trim();
  const client = connect(harness.address, { token });
  onTestFinished(() => client.close());
  const { access } = client.admin;
  await access.setRoles('cert:ann', ['admin']);
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const agent = new AgentProcess([harness.address]);
  const tokenFile = `${agent.dataDir}.token`;
  writeFileSync(tokenFile, await access.createToken('first', { roles: ['service'] }));
  const holder = await client.register('web', { address: '10.0.0.2', port: 80 }, { id: 'a' });
  agent.writeFile('web.yaml', { service: 'web', id: 'a', port: 8000 });
  await agent.start('--token-file', tokenFile);
  const read = async (path: string, pattern: RegExp) => {
    const response = await fetch(`http://127.0.0.1:${agent.ports.http}${path}`);
    expect(response.status).toBe(200);
    return (await response.text()).match(pattern) ?? [];
  };
  const readProblems = async () => [
    await read('/readyz', /(?<=warning: )\w+/g),
    await read('/metrics', /(?<=problem{reason=")\w+(?="} 1)/g),
  ];
  const expectProblems = (problems: unknown) =>
    expect.poll(readProblems, { timeout: 40_000, interval: 200 }).toEqual([problems, problems]);

  await expectProblems(['registration_refused']);
  await holder.close();
  await expectProblems([]);
  await access.remove('token', 'first', { allowDeregistrations: true });
  await expectProblems(expect.arrayContaining(['token_refused']));
  writeFileSync(tokenFile, await access.createToken('second', { roles: ['service'] }));
  await expectProblems([]);
  expect(await read('/api/v1/services/web', /"instances"/g)).toHaveLength(1);
  await stopCluster();
  await expectProblems(['stale']);
}, 180_000);
