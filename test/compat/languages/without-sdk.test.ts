/**
 * Tests the programs of docs/examples/without-sdk, built as docs/guides/without-sdk.md describes.
 * They keep their registration and instance list when the leader is killed, and are deregistered
 * when they are killed themselves.
 */
import { beforeAll, expect, onTestFinished, type TestContext, test } from 'vitest';
import { type DocsMembers, startDocsMembers } from '../../support/docs/cluster.js';
import { freePorts } from '../../support/network/ports.js';
import {
  buildGo,
  buildJava,
  buildPython,
  COMPILE_TIMEOUT_MS,
  compileGoLibraries,
  createWorkDir,
  describeMissingGoTools,
  describeMissingJavaTlsTools,
  describeMissingPythonTools,
  Program,
  removeDir,
} from '../../support/system/languages.js';

const localUrl = (port: number) => `http://127.0.0.1:${port}`;

beforeAll(compileGoLibraries, COMPILE_TIMEOUT_MS);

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
  'the Python examples register, keep a current instance list through a leader failure, and read, write and watch nodes',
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
  'the Go example registers and watches the service through a leader failure',
  async (context) => {
    const missingTools = describeMissingGoTools();
    if (missingTools !== undefined) return skipMissing(context, `Go with gRPC: ${missingTools}`);
    const { command, cwd } = buildGo(createTestDir());

    // Start the cluster only after the build, so that the members do not compete with the compiler
    // for CPU.
    const { cluster, env } = await startCluster();
    const [first, second, third] = cluster.endpoints as [string, string, string];
    const app = run([...command, 'web', '8802', first, second, third], cwd, env);
    await app.until(/^registered INSTANCE_STATE_UP http:\/\/127\.0\.0\.1:8802$/);
    await app.until(new RegExp(`^instances \\d+ \\[${localUrl(8802)}\\]$`));
    await expectSurvivesLeaderKill(cluster, 'go-8802', app);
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

function skipMissing(context: TestContext, description: string): void {
  context.skip(`not installed: ${description}`);
}

async function liveEndpoints(cluster: DocsMembers): Promise<string[]> {
  return cluster.processes.members
    .filter(({ pid }) => pid !== undefined)
    .map((member) => member.clientAddress);
}
