/**
 * Makes a build store one of every kind of thing, and saves its files with what it reads back. Only
 * commands and methods that all builds since cluster version 12 have are used.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { AgentProcess } from '../../../support/agent/process.js';
import type { Build } from '../../../support/clusters/commit-build.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import {
  AUDIT,
  writeNodes,
  writeRules,
  writeServices,
} from '../../../support/clusters/sample-data.js';
import { until } from '../../../support/fault-injection/drill.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';
import { callConsul, readAgent, readCluster, readViews } from './contents.js';

const { publicKey } = generateKeyPairSync('ed25519');
const KEYS = JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] });

async function populate(
  build: Build,
  cluster: ProcessCluster,
  name: string,
  token: string,
): Promise<void> {
  const options = { timeoutMs: 60_000 };
  await using client = build.sdk.connect(cluster.endpoints, options);
  const { admin } = client;
  await admin.createNamespace(name, AUDIT);
  for (const namespace of [undefined, name]) {
    await using inner = build.sdk.connect(cluster.endpoints, { ...options, namespace });
    const scope = namespace === undefined ? '' : ` --namespace ${namespace}`;
    await writeNodes(inner, name);
    await writeServices(inner, name, async (line) => runCli(build, cluster, line + scope));
    await writeRules(inner, name);
  }
  const signInScopes = name === 'logged' ? 'openid offline_access' : 'openid';
  const issuer = { issuer: `https://${name}.example`, audience: 'rollcall', keys: KEYS };
  await admin.access.setIssuer(name, { ...issuer, groupsClaim: 'groups', signInScopes }, AUDIT);
  await admin.access.setRoles(`group:${name}:ops`, [name], AUDIT);
  await admin.addRegion(name, { endpoints: ['127.0.0.1:1'], services: ['remote'], ...AUDIT });
  await admin.setStorageQuota((200 + name.length) * 2 ** 20, AUDIT);
  const { consulPort } = cluster.member('r1');
  const Service = { Service: `${name}-consul`, Port: 80, Tags: ['a'], Meta: { role: 'primary' } };
  const Check = { Name: 'disk', Status: 'warning', Notes: 'full', ServiceID: Service.Service };
  const body = { Node: name, Address: '127.0.0.2', Service, Check };
  await callConsul(consulPort, 'catalog/register', { body, token });
  await callConsul(consulPort, `kv/${name}?flags=7`, { body: 1 });
}

function runCli({ main }: Build, { endpoints }: ProcessCluster, line: string): void {
  const args = [main, ...line.split(' '), '--endpoints', endpoints[0]!];
  execFileSync(process.execPath, args, { stdio: 'pipe' });
}

async function readCheckpointRevision(cluster: ProcessCluster): Promise<number> {
  const response = await fetch(`http://${cluster.member('r1').httpAddress}/metrics`);
  return Number(/^rollcall_checkpoint_index\S* (\d+)/m.exec(await response.text())![1]);
}

function archive(cwd: string, file: string): void {
  const excluded = ['lock', 'owner.token', 'LOG*'].map((name) => `--exclude=${name}`);
  execFileSync('tar', ['-czf', file, ...excluded, '.'], { cwd });
}

async function writeAgent(build: Build, cluster: ProcessCluster, directory: string) {
  const agent = new AgentProcess(cluster.endpoints, build.main);
  await agent.start('--allow-local-registration');
  const { consul } = agent.ports;
  const Check = { TTL: '1h', Notes: 'a note', Status: 'passing' };
  const body = { ID: 'local-1', Name: 'local', Port: 81, Tags: ['a'], Meta: { b: 'c' }, Check };
  await callConsul(consul, 'agent/service/register', { body });
  await callConsul(consul, 'agent/service/maintenance/local-1?enable=true&reason=disk', {
    body: 0,
  });
  const contents = await readAgent(consul);
  expect((await agent.stop('SIGTERM')).code).toBe(0);
  archive(agent.dataDir, join(directory, 'agent.tar.gz'));
  return contents;
}

export async function writeFixture(build: Build, directory: string): Promise<void> {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  process.env.ROLLCALL_HOST = 'fixture';
  const launch = { main: build.main };
  const cluster = await ProcessCluster.start({ members: 1, consul: true, launch });
  const { endpoints } = cluster;
  const { consulPort, dataDir } = cluster.member('r1');
  await using client = build.sdk.connect(endpoints, { label: 'fixture', timeoutMs: 60_000 });
  const token = await client.admin.access.createToken('admin', { roles: ['admin'] }, AUDIT);
  await populate(build, cluster, 'checkpointed', token);
  const { revision } = await client.put('/config/end', '');
  await until(async () => (await readCheckpointRevision(cluster)) >= revision, 'a checkpoint');
  // Later checkpoints are discarded, as if a crash had lost them, so the rest is only in the log.
  const stateDir = join(dataDir, readdirSync(dataDir).find((name) => name.startsWith('state-'))!);
  const checkpoint = temporaryDirectory();
  cpSync(stateDir, checkpoint, { recursive: true });
  await populate(build, cluster, 'logged', token);

  const agent = await writeAgent(build, cluster, directory);
  const cacheDir = temporaryDirectory();
  const views = await readViews(build, endpoints, cacheDir);
  archive(cacheDir, join(directory, 'cache.tar.gz'));

  await using admin = build.sdk.connect(endpoints, { token });
  await admin.admin.access.setMode('enforce', {
    ...AUDIT,
    allowDeregistrations: true,
    allowUnauthenticatedPeers: true,
  });
  // A session stores the outcomes of its requests.
  await (await admin.session()).create('/config/ephemeral', '');
  const contents = await readCluster(build, { endpoints, consulPort, token });
  const tokenFile = join(cacheDir, 'token');
  writeFileSync(tokenFile, token);
  runCli(build, cluster, `backup save ${join(directory, 'backup')} --token-file ${tokenFile}`);
  await cluster.kill('r1');
  rmSync(stateDir, { recursive: true });
  cpSync(checkpoint, stateDir, { recursive: true });
  archive(dataDir, join(directory, 'data.tar.gz'));
  const expected = JSON.stringify({ token, cluster: contents, agent, views });
  writeFileSync(join(directory, 'expected.json.gz'), gzipSync(expected));
}
