/** Tests that `/readyz`, the metrics, `hosts` and `why` report the agent's problems, and their end. */

import { writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { connect } from '../../support/client/connect.js';
import { describeMissingLoopbackRange } from '../../support/network/loopback.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const POLL = { timeout: 40_000, interval: 200 };

async function setUp() {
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
    expect.poll(readProblems, POLL).toEqual([problems, problems]);
  const expectRecord = (record: object) =>
    expect
      .poll(async () => (await client.admin.host('host1'))?.agents, POLL)
      .toMatchObject([record]);
  const ownerFile = `${agent.dataDir}.owner`;
  writeFileSync(ownerFile, token);
  const run = (...args: string[]) => agent.cli.run(...args, '--token-file', ownerFile);
  return {
    harness,
    client,
    access,
    agent,
    tokenFile,
    stopCluster,
    read,
    expectProblems,
    expectRecord,
    run,
  };
}

test('the agent stays ready, and reports a refused registration, a revoked token and an outage', async () => {
  const { client, access, agent, tokenFile, stopCluster, read, expectProblems, expectRecord, run } =
    await setUp();
  const holder = await client.register('web', { address: '10.0.0.2', port: 80 }, { id: 'a' });
  agent.writeFile('web.yaml', { service: 'web', id: 'a', port: 8000, 'default-probe': false });
  await agent.start('--token-file', tokenFile);

  await expectProblems(['registration_refused']);
  await holder.close();
  await expectProblems([]);
  await access.remove('token', 'first', { allowDeregistrations: true });
  await expectProblems(expect.arrayContaining(['token_refused']));
  await expectRecord({ isUp: false, problems: ['down', 'token_refused'] });
  for (const args of [['hosts'], ['why', 'web'], ['why', 'web/a']])
    expect((await run(...args)).out).toContain('token_refused');
  writeFileSync(tokenFile, await access.createToken('second', { roles: ['service'] }));
  await expectProblems([]);
  expect(await read('/api/v1/services/web', /"instances"/g)).toHaveLength(1);
  await stopCluster();
  await expectProblems(['stale']);
  await agent.stop('SIGTERM');
  await agent.start('--token-file', tokenFile);
  await expectProblems(['stale']);
  await expect.poll(() => agent.process.err, POLL).toMatch(/cannot reach the cluster.*refused/i);
}, 180_000);

test('a service whose only registration is refused is explained, but only to its readers', async () => {
  const { harness, access, agent, tokenFile, expectRecord, run } = await setUp();
  await access.setRole('narrow', ['register db']);
  writeFileSync(tokenFile, await access.createToken('narrow', { roles: ['narrow'] }));
  agent.writeFile('a.yaml', [
    { service: 'web', port: 8000, 'default-probe': false },
    { service: 'secret', port: 8001, 'default-probe': false },
  ]);
  await agent.start('--token-file', tokenFile);
  const [secret, web] = ['secret', 'web'].map((service) => ({ service, code: 'DENIED' }));
  await expectRecord({ problems: ['registration_refused'], refusals: [secret, web] });
  expect((await run('hosts')).out).toMatch(/host1 +DEGRADED .*registration_refused/);
  expect((await run('why', 'web')).out).toContain('cannot register web (DENIED)');
  expect((await run('why', 'web/host1-8000')).err).toContain('cannot register web (DENIED)');
  expect((await run('why', 'unreported')).err).toContain('`rollcall hosts`');

  await access.setRole('web-reader', ['read web']);
  const token = await access.createToken('reader', { roles: ['web-reader'] });
  await using reader = connect(harness.address, { token });
  expect(await reader.admin.hosts()).toMatchObject([{ agents: [{ refusals: [web] }] }]);
  expect(await reader.admin.hosts({ refusedService: 'secret' })).toEqual([]);
  await access.setRole('narrow', ['register *']);
  await expectRecord({ problems: [], refusals: [] });
}, 180_000);

test('an agent without registrations reports each refused token until it is replaced', async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const { access, agent, tokenFile, expectProblems, expectRecord } = await setUp();
  const listenFile = `${agent.dataDir}.listen`;
  for (const file of [tokenFile, listenFile]) writeFileSync(file, `rct_unknown.${'s'.repeat(43)}`);
  const listen = ['--listen', '127.0.1.1', '--allowed-networks', '127.0.1.0/24'];
  await agent.start('--token-file', tokenFile, ...listen, '--listen-token-file', listenFile);
  await expectProblems(['token_refused', 'listen_token_refused']);
  writeFileSync(tokenFile, await access.createToken('own', { roles: ['service'] }));
  await expectRecord({ isUp: true, problems: ['listen_token_refused'] });
  writeFileSync(listenFile, await access.createToken('listen', { roles: ['caller'] }));
  await expectProblems([]);
  await expectRecord({ problems: [] });
  await agent.control('leave');
  await expectRecord({ isUp: false, problems: [] });
  const metrics = await fetch(`http://127.0.0.1:${agent.ports.http}/metrics`);
  expect(await metrics.text()).toContain('problem{reason="stale"} 0');
}, 180_000);

test('leave names a refused token as the cause of its failure', async () => {
  const { agent, tokenFile } = await setUp();
  writeFileSync(tokenFile, `rct_unknown.${'s'.repeat(43)}`);
  await agent.start('--token-file', tokenFile);
  expect((await agent.control('leave')).err).toContain('UNAUTHENTICATED');
}, 180_000);
