/** Installs the Python SDK outside the checkout by each way of its README, and runs the README's code. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { connect } from '../../support/client/connect.js';
import { MAIN, ProcessCluster } from '../../support/clusters/processes.js';
import { findBlock } from '../../support/docs/blocks.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { useCpuLock } from '../../support/sdks/cpu-lock.js';
import { describeMissingTools } from '../../support/sdks/languages.js';
import { eventually } from '../../support/sdks/program.js';
import {
  COMPILE_TIMEOUT_MS,
  Program,
  readCodeBlocks,
  removeDir,
} from '../../support/system/languages.js';

const README = 'sdk/python/README.md';
const PROGRAMS = readCodeBlocks(README).filter(({ language }) => language === 'python');

useCpuLock('shared');

/** Creates a repository with the SDK, and beside it a project with the README's programs. */
async function createProject(endpoints: readonly string[]) {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-python-'));
  onTestFinished(() => removeDir(dir));
  const cwd = join(dir, 'app');
  const repository = join(dir, 'rollcall');
  mkdirSync(cwd);
  cpSync(join(root, 'sdk/python'), join(repository, 'sdk/python'), {
    recursive: true,
    filter: (path) => !/\/(\.venv|\.\w+_cache|__pycache__)$/.test(path),
  });
  const [port] = await freePorts(1);
  for (const { text } of PROGRAMS)
    writeFileSync(join(cwd, /^# (\S+):/.exec(text)![1]!), text.replaceAll('8000', `${port}`));
  const env = {
    ...process.env,
    PATH: `${join(dir, 'venv/bin')}:${process.env.PATH}`,
    TMPDIR: dir,
    ROLLCALL_BIN: MAIN,
    ROLLCALL_ENDPOINTS: endpoints.join(','),
    no_proxy: `127.0.0.1,${process.env.no_proxy ?? ''}`,
  };
  // With a socket as its input, bash can read ~/.bashrc, which may put another Python first.
  const run = (script: string) =>
    promisify(execFile)('bash', ['--norc', '-ec', script], { cwd, env });
  const start = (command: string) => {
    const program = new Program(command.split(' '), cwd, env);
    onTestFinished(() => program.kill());
    return program;
  };
  await run(`cd ../rollcall && git init -q && git add .
    git -c user.name=Test -c user.email=test@example.com commit -qm SDK
    cd sdk/python && uv venv --quiet --seed '${join(dir, 'venv')}'`);
  return { repository, port, run, start };
}

test.for([
  { way: 'a git URL', marker: 'git+URL' },
  { way: 'a built wheel', marker: 'pip wheel' },
])(
  'after an installation from $way, every program of the README runs',
  { timeout: COMPILE_TIMEOUT_MS },
  async ({ marker }, context) => {
    skipIfMissing(context, describeMissingTools('python'));
    const cluster = await ProcessCluster.start({ members: 1 });
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    const { repository, port, run, start } = await createProject(cluster.endpoints);
    const install = findBlock(README, marker, 'sh');
    await run(install.replace('URL', `file://${repository}`).replace('CLONE', repository));
    await run(`rm -rf '${repository}'`);
    const expectOutput = async (file: string, stdout: RegExp) =>
      expect(await run(`python ${file}`)).toEqual({
        stdout: expect.stringMatching(stdout),
        stderr: '',
      });
    /** Expects that a server registers, responds, and deregisters on SIGTERM. */
    const expectToServe = async (service: string, command: string, call: () => Promise<void>) => {
      const server = start(command);
      const ready = client.discover(service).ready({ timeoutMs: 60_000 });
      await Promise.race([ready, server.ended]).catch(() => {});
      expect((await client.instances(service)).instances, server.stderr).toMatchObject([
        { state: 'UP' },
      ]);
      await call();
      server.child.kill('SIGTERM');
      await server.ended;
      expect(server.stderr).not.toContain('Traceback');
      expect((await client.instances(service)).instances).toEqual([]);
    };
    const expectStatus200 = async () =>
      expect((await fetch(`http://127.0.0.1:${port}/`, { method: 'HEAD' })).status).toBe(200);

    await expectToServe('stock', `uvicorn server:app --port ${port}`, async () => {
      await expectOutput('caller.py', /^{'name': 'tea', 'count': 7}\n$/);
      await expectOutput('discover.py', /^\['http:.*'\] False\n.*"count":7}\nsnapshot\n$/);
    });
    await expectToServe('files', 'python plain.py', expectStatus200);
    await expectOutput('values.py', /^on\nsnapshot \['\/workers\/w-\d+'\]\n$/);
    await expectOutput('locks.py', /^(writing page \d with token \d+\n){3}the leader is 10\./);
    const workers = start('python workers.py');
    await eventually(async () =>
      expect((await client.list('/groups/orders/workers/keys')).nodes).toHaveLength(3),
    );
    await workers.until(/^consuming c$/);

    await run('pip install gunicorn pytest && pytest');
    const gunicorn = `gunicorn wsgiref.simple_server:demo_app -b 127.0.0.1:${port}`;
    await expectToServe('shop', `${gunicorn} --no-control-socket`, expectStatus200);
  },
);
