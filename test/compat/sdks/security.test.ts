/** The conformance of every SDK with TLS, client certificates and tokens. */
import {
  copyFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, type TestContext, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { buildSdks } from '../../support/sdks/languages.js';
import { eventually, forEach, startPrograms } from '../../support/sdks/program.js';
import {
  expectNothingLost,
  inTurn,
  putValue,
  startWorkload,
  untilCurrent,
} from '../../support/sdks/workload.js';
import { createAuthority } from '../../support/security/certificates.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';
import { Process } from '../../support/system/processes.js';

beforeAll(buildSdks, COMPILE_TIMEOUT_MS);

/** Starts a member that requires TLS and enforces access control. `cli` runs as its owner. */
async function setUp(context: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'rollcall-certs-'));
  context.onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = (name: string) => join(directory, name);
  const env: NodeJS.ProcessEnv = { ROLLCALL_ENDPOINTS: '127.0.0.1:1' };
  const cli = async (...args: string[]) => {
    const result = await new Process(args, env).ended;
    expect(result.code, result.err).toBe(0);
    return result.out.trim();
  };
  await cli('cert', 'init', '--dir', directory);
  await cli('cert', 'member', 'r1', '--dir', directory);
  const flags = ['--tls-dir', directory, '--tls', 'require'];
  const cluster = await ProcessCluster.start({ members: 1, flags, onEnd: context.onTestFinished });
  const tls = { ROLLCALL_CA: file('ca.crt') };
  Object.assign(env, tls, { ROLLCALL_ENDPOINTS: cluster.endpoints.join() });
  env.ROLLCALL_TOKEN = await cli('access', 'token', 'create', 'root', '--role', 'admin');
  await cli('access', 'mode', 'enforce');
  const start = (variables: NodeJS.ProcessEnv) =>
    startPrograms(context, { endpoints: cluster.endpoints, env: { ...tls, ...variables } });
  return { cluster, directory, file, cli, start };
}

/** Replaces a file atomically, as Kubernetes does. */
function replaceFile(path: string, text: string): void {
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}

test.concurrent('a rotated token file is read again, and nothing is lost', async (context) => {
  const { cluster, file, cli, start } = await inTurn(() => setUp(context));
  const create = ['access', 'token', 'create', 'app'];
  replaceFile(file('token'), `${await cli(...create, '--role', 'admin', '--ttl', '25s')}\n`);
  const expiresAt = Date.now() + 25_000;
  const programs = await start({ ROLLCALL_TOKEN_FILE: file('token') });
  const workloads = await forEach(programs, (program) => startWorkload(program));
  replaceFile(file('token'), await cli(...create, '--replace', '--ttl', '1h'));
  // The streams that the first token has opened end when it expires.
  await eventually(() => expect(Date.now()).toBeGreaterThan(expiresAt + 12_000), 60_000);
  await forEach(workloads, async (workload) => {
    await workload.program.call('put', { path: workload.path, data: 'second' });
    await untilCurrent(workload, 'second');
    expectNothingLost(workload);
  });
  writeFileSync(file('token'), '');
  await cluster.restart('r1');
  await forEach(workloads, async (workload) => {
    await putValue(workload, 'third');
    await untilCurrent(workload, 'third');
    await workload.program.end();
  });
});

test.concurrent('a revoked token is logged, and its successor is picked up', async (context) => {
  const { file, cli, start } = await inTurn(() => setUp(context));
  const token = await cli('access', 'token', 'create', 'app', '--role', 'admin');
  replaceFile(file('token'), token);
  const programs = await start({ ROLLCALL_TOKEN_FILE: file('token') });
  const workloads = await forEach(programs, (program) => startWorkload(program));
  await cli('access', 'token', 'remove', 'app', '--force');
  await forEach(workloads, async ({ program, path, lock, view }) => {
    await eventually(() => expect(program.stderr).toMatch(/token|UNAUTHENTICATED/i));
    expect(await program.fail('put', { path, data: '' })).toMatchObject({
      code: 'UNAUTHENTICATED',
      outcome: 'not-applied',
    });
    await lock.until('lost');
    await eventually(async () => expect((await view.call('instances')).stale).toBe(true));
    expect(program.stderr).not.toContain(token.split('.').at(-1));
  });
  replaceFile(file('token'), await cli('access', 'token', 'create', 'next', '--role', 'admin'));
  await forEach(workloads, async (workload) => {
    await putValue(workload, 'second');
    await eventually(async () =>
      expect(await workload.value.call('readValue')).toEqual({ data: 'second', stale: false }),
    );
    await workload.program.end();
  });
});

test.concurrent("a service's token covers its own service and nothing else", async (context) => {
  const { file, cli, start } = await inTurn(() => setUp(context));
  const ROLLCALL_TOKEN = await cli('access', 'token', 'create', '--service', 'web');
  const ROLLCALL_CA = readFileSync(file('ca.crt'), 'utf8');
  await forEach(await start({ ROLLCALL_TOKEN, ROLLCALL_CA }), async (program) => {
    await (await program.open('register', { service: 'web' })).call('close');
    await program.call('hold', { kind: 'lock', path: `/locks/web/${program.language}` });
    for (const [op, args] of [
      ['register', { service: 'other' }],
      ['put', { path: '/other', data: '' }],
      ['ephemeral', { path: '/other', data: '' }],
      ['ephemeral', { path: '/locks/web', data: '', sequential: true }],
      ['hold', { kind: 'lock', path: '/other' }],
    ] as const)
      expect(await program.fail(op, args), op).toMatchObject({ code: 'DENIED' });
    await program.end();
  });
});

test.concurrent('a renewed client certificate is used for the next connection', async (context) => {
  const { cluster, directory, file, cli, start } = await inTurn(() => setUp(context));
  for (const name of ['app', 'next']) {
    await cli('cert', 'client', name, '--dir', directory);
    await cli('access', 'role', 'set', name, `read /${name}`, `write /${name}`);
    await cli('access', 'grant', `cert:${name}`, name);
  }
  const programs = await start({ ROLLCALL_CERT: file('app.crt'), ROLLCALL_KEY: file('app.key') });
  await forEach(programs, async (program) => {
    await program.call('put', { path: '/app', data: '' });
    expect(await program.fail('put', { path: '/next', data: '' })).toMatchObject({
      code: 'DENIED',
    });
  });
  for (const kind of ['crt', 'key']) copyFileSync(file(`next.${kind}`), file(`app.${kind}`));
  await cluster.restart('r1');
  await forEach(programs, async (program) => {
    await eventually(() => program.call('put', { path: '/next', data: '' }));
    await program.end();
  });
});

test.concurrent('a member of an unknown CA is refused until the file names it', async (context) => {
  const { file, cli, start } = await inTurn(() => setUp(context));
  const ROLLCALL_TOKEN = await cli('access', 'token', 'create', 'app', '--role', 'admin');
  replaceFile(file('trusted.crt'), createAuthority('other').certificate);
  const programs = await start({ ROLLCALL_TOKEN, ROLLCALL_CA: file('trusted.crt') });
  const write = { path: '/a', data: '', timeoutMs: 2_000 };
  await forEach(programs, async (program) => {
    const failure = await program.fail('put', write);
    expect(failure).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
    expect(failure.message).toMatch(/certificate|TLS|SSL/i);
  });
  replaceFile(file('trusted.crt'), readFileSync(file('ca.crt'), 'utf8'));
  await forEach(programs, async (program) => {
    await eventually(() => program.call('put', write));
    await program.end();
  });
});

test.concurrent('ROLLCALL_NAMESPACE selects the namespace', async (context) => {
  const { cli, start } = await inTurn(() => setUp(context));
  await cli('namespaces', 'create', 'staging');
  const ROLLCALL_TOKEN = await cli('access', 'token', 'create', 'app', '--role', 'admin');
  const programs = await start({ ROLLCALL_TOKEN, ROLLCALL_NAMESPACE: 'staging' });
  await forEach(programs, async (program) => {
    const { path, service } = await startWorkload(program);
    expect(await cli('--namespace', 'staging', 'tree', 'get', path)).toBe('first');
    expect(await cli('--namespace', 'staging', 'instances', service)).toContain('UP');
    expect(await cli('tree', 'list', '/')).not.toContain(service);
    await program.end();
  });
});
