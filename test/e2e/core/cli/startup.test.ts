/** Tests that the CLI does not load slow modules, such as gRPC, at startup. */
import { execFile, execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { basename } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { MAIN } from '../../../support/clusters/processes.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';

it('building the CLI’s commands does not load gRPC, which would slow down --help and --version', () => {
  const program = new URL('../../../../dist/cli/program.js', import.meta.url);
  const script = `
    import { registerHooks } from 'node:module';
    const loaded = [];
    registerHooks({ load: (url, context, next) => (loaded.push(url), next(url, context)) });
    const { createProgram } = await import('${program}');
    console.log((await createProgram()).commands.length);
    console.log(loaded.join('\\n'));
  `;
  const [commands, ...loaded] = execFileSync(
    process.execPath,
    ['--input-type=module', '--eval', script],
    { encoding: 'utf8' },
  ).split('\n');
  expect(Number(commands)).toBeGreaterThan(20);
  expect(loaded.join('\n')).toContain('/commander/');
  expect(loaded.filter((path) => /\/(@grpc|protobufjs)\//.test(path))).toEqual([]);
});

/** Runs the packaged CLI with an empty code cache, and returns the chunks that it has cached. */
async function listLoadedChunks(...args: readonly string[]): Promise<readonly string[]> {
  const home = temporaryDirectory();
  await promisify(execFile)(process.execPath, [MAIN, ...args], { env: { HOME: home } });
  const paths = readdirSync(home, { recursive: true, encoding: 'utf8' });
  return paths.map((path) => basename(path, '.js.cache'));
}

it('the packaged CLI prints its help without loading the SDK or the server', async () => {
  const chunks = await listLoadedChunks('--help');
  expect(chunks).toContain('startup');
  expect(chunks.filter((name) => ['sdk', 'core'].includes(name))).toEqual([]);
});

it('a client command of the packaged CLI caches the SDK and does not load the server', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const chunks = await listLoadedChunks(
    'instances',
    'web',
    '--endpoints',
    cluster.endpoints.join(),
  );
  expect(chunks).toContain('sdk');
  expect(chunks).not.toContain('core');
});
