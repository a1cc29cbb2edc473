/**
 * Tests plain gRPC clients in Python and Java, built as docs/guides/without-sdk.md describes.
 * They keep their registration and instance list when a member is killed, hangs or is restored, and
 * are deregistered when they are killed themselves.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { type DocsMembers, isSecured, startDocsMembers } from '../../support/docs/cluster.js';
import { freePorts } from '../../support/network/ports.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import {
  buildGoClient,
  buildJava,
  buildPython,
  COMPILE_TIMEOUT_MS,
  createWorkDir,
  describeMissingGoTools,
  describeMissingJavaTlsTools,
  describeMissingPythonTools,
  Program,
  removeDir,
} from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';

function createTestDir(): string {
  const dir = createWorkDir();
  onTestFinished(() => removeDir(dir));
  return dir;
}

async function startCluster(): Promise<{ cluster: DocsMembers; env: NodeJS.ProcessEnv }> {
  const cluster = await startDocsMembers({ members: 3 });
  onTestFinished(() => cluster.close());
  return { cluster, env: await cluster.createEnv('service:web') };
}

function run(command: readonly string[], cwd: string, env: NodeJS.ProcessEnv): Program {
  const program = new Program(command, cwd, env);
  onTestFinished(() => program.kill());
  return program;
}

/**
 * Kills the leader, then checks that instance `id` stayed registered without registering again, and
 * that `subscriber` is still notified of new instances.
 */
async function expectSurvivesLeaderKill(
  cluster: DocsMembers,
  id: string,
  subscriber: Program,
): Promise<void> {
  const client = cluster.admin;
  const instance = async () =>
    (await client.instances('web')).instances.find((candidate) => candidate.id === id);
  const before = await instance();
  await cluster.processes.kill((await client.status()).leader!);
  const from = subscriber.lines.length;
  const other = await client.register('web', { port: 9999, address: '127.0.0.1' }, { id: 'other' });
  await subscriber.until(/:9999/, from);
  expect(await instance()).toMatchObject({ sequence: before!.sequence, state: 'UP' });
  await other.close();
}

test(
  'the Python programs register, keep a current instance list through a leader failure, and read, write and watch nodes',
  async (context) => {
    const missingTools = describeMissingPythonTools();
    if (missingTools !== undefined) return skipMissing(context, missingTools);
    const { command, cwd } = buildPython(createTestDir());
    const python = command[0]!;
    const { cluster, env } = await startCluster();
    const [first, second, third] = cluster.endpoints as [string, string, string];

    const [port] = await freePorts(1);
    const subscriber = run([python, '-u', 'subscribe.py', 'web', second, third, first], cwd, env);
    await subscriber.until(/\[\]/);
    const registrant = run([...command, 'web', `${port}`, first, second, third], cwd, env);
    await registrant.until(/^INSTANCE_STATE_UP /);
    await subscriber.until(new RegExp(`:${port}`));
    await expectSurvivesLeaderKill(cluster, `py-${port}`, subscriber);
    await registrant.kill();
    await subscriber.until(
      /\[\]$/,
      subscriber.lines.findLastIndex((line) => line.includes(`:${port}`)),
    );

    const [liveEndpoint] = await liveEndpoints(cluster);
    const treeEnv = await cluster.createEnv(await cluster.createPathRole('/jobs'));
    const tree = run([python, '-u', 'tree.py', liveEndpoint!], cwd, treeEnv);
    expect({ code: await tree.ended, stderr: tree.stderr }).toEqual({ code: 0, stderr: '' });
    expect(tree.lines.map((line) => line.replace(/^\d+/, 'N'))).toEqual([
      'created /jobs/job-0000000000 resize',
      'rejected BAD_VERSION FAILED_PRECONDITION',
      'N EVENT_TYPE_CREATED /jobs',
      'N EVENT_TYPE_CREATED /jobs/job-0000000000',
      'N EVENT_TYPE_CHANGED /jobs/job-0000000000',
      'N EVENT_TYPE_DELETED /jobs/job-0000000000',
      'N EVENT_TYPE_CREATED /jobs/last',
    ]);
  },
  COMPILE_TIMEOUT_MS,
);

test(
  'the generated Go client compiles',
  (context) => {
    const missingTools = describeMissingGoTools();
    if (missingTools !== undefined) return skipMissing(context, `Go with gRPC: ${missingTools}`);
    expect(() => buildGoClient(createTestDir())).not.toThrow();
  },
  COMPILE_TIMEOUT_MS,
);

test(
  'the Java example registers and keeps its registration when its member is killed',
  async (context) => {
    const missingTools = describeMissingJavaTlsTools();
    if (missingTools !== undefined) return skipMissing(context, `Java with gRPC: ${missingTools}`);
    const { command, cwd } = buildJava(createTestDir());
    const { cluster, env } = await startCluster();
    const registrant = run([...command, 'web', '8803', ...cluster.endpoints], cwd, env);
    await registrant.until(/^registered INSTANCE_STATE_UP http:\/\/127\.0\.0\.1:8803$/);
    const from = registrant.lines.length;
    await cluster.processes.kill('r1');
    await registrant.until(/^registered INSTANCE_STATE_UP /, from);
  },
  COMPILE_TIMEOUT_MS,
);

const LANGUAGES = [
  { name: 'Python', id: 'py', describeMissing: describeMissingPythonTools, build: buildPython },
  { name: 'Java', id: 'java', describeMissing: describeMissingJavaTlsTools, build: buildJava },
];
const REGISTERED = /INSTANCE_STATE_UP /;

test.for(LANGUAGES)(
  'the $name program leaves a hung member before its session ends, and stays registered when that resumes',
  { timeout: COMPILE_TIMEOUT_MS },
  async ({ name, id, describeMissing, build }, context) => {
    const missingTools = describeMissing();
    if (missingTools !== undefined) return skipMissing(context, missingTools);
    const { command, cwd } = build(createTestDir());
    const { cluster, env } = await startCluster();
    const { admin, processes } = cluster;
    const { leader } = await admin.status();
    const follower = processes.members.findLast((member) => member.name !== leader)!;
    const members = [...new Set([follower.clientAddress, ...cluster.endpoints])];
    const [port] = await freePorts(1);
    const registrant = run([...command, 'web', `${port}`, ...members], cwd, env);
    const subscriber =
      name === 'Python'
        ? run([command[0]!, '-u', 'subscribe.py', 'web', ...members], cwd, env)
        : undefined;
    await registrant.until(REGISTERED);
    await subscriber?.until(new RegExp(`\\[.*:${port}`));
    const listInstances = async () => (await admin.instances('web')).instances;
    const [before] = await listInstances();
    const listSessions = () => Array.fromAsync(admin.admin.sessions());
    // On a busy machine, a program that starts slowly may have moved on from the follower.
    const session = (await listSessions()).findLast(({ nodes }) => nodes === 1)!;
    expect(session.timeoutMs).toBe(10_000);

    const from = registrant.lines.length;
    processes.signal(session.member, 'SIGSTOP');
    await registrant.until(REGISTERED, from);
    await admin.register('web', { address: '127.0.0.1', port: 9999 }, { id: 'z', static: true });
    await subscriber?.until(/:9999/);
    processes.signal(session.member, 'SIGCONT');
    await expect
      .poll(listSessions, { timeout: WAIT_TIMEOUT_MS })
      .not.toContainEqual(expect.objectContaining({ id: session.id }));
    expect((await listInstances())[0]).toMatchObject({
      id: `${id}-${port}`,
      sequence: before!.sequence,
      state: 'UP',
    });
  },
);

test('after a restore, the Python subscriber prefers its own list to that of the backup', {
  timeout: COMPILE_TIMEOUT_MS,
}, async (context) => {
  if (isSecured()) return;
  const missingTools = describeMissingPythonTools();
  if (missingTools !== undefined) return skipMissing(context, missingTools);
  const { command, cwd } = buildPython(createTestDir());
  const cluster = await startDocsMembers();
  onTestFinished(() => cluster.close());
  const { processes, endpoints } = cluster;
  const cli = Object.assign(new Processes(), { endpoints });
  const register = async (port: number) => {
    const client = connect(endpoints, { timeoutMs: WAIT_TIMEOUT_MS });
    await client.register('web', { address: '127.0.0.1', port }, { static: port > 1111 });
    return client;
  };
  const file = join(cwd, 'cluster.backup');
  const stopped = await register(1111);
  expect(await cli.run('backup', 'save', file)).toMatchObject({ code: 0 });
  await stopped.close();
  await (await register(2222)).close();
  const program = [command[0]!, '-u', 'subscribe.py', 'web'];
  const subscriber = run([...program, ...endpoints], cwd, process.env);
  await subscriber.until(/:2222/);

  const from = subscriber.lines.length;
  const { dataDir } = processes.member('r1');
  await processes.killAll();
  rmSync(dataDir, { recursive: true });
  const restored = await cli.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  expect(restored).toMatchObject({ code: 0 });
  await processes.startAll();
  await using owner = await register(3333);
  expect(await subscriber.until(/:3333/, from)).toContain(':2222');
  expect(subscriber.lines.join()).not.toContain(':1111');
  expect((await owner.instances('web')).instances.map(({ port }) => port)).toContain(1111);
});

function skipMissing(context: TestContext, description: string): void {
  context.skip(`not installed: ${description}`);
}

async function liveEndpoints(cluster: DocsMembers): Promise<string[]> {
  return cluster.processes.members
    .filter(({ pid }) => pid !== undefined)
    .map((member) => member.clientAddress);
}
