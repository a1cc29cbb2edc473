/** Follows the main README for Python and Go: installs the SDK, and runs the server and the caller. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { findBlock } from '../../support/docs/blocks.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { useCpuLock } from '../../support/sdks/cpu-lock.js';
import { describeMissingTools } from '../../support/sdks/languages.js';
import { COMPILE_TIMEOUT_MS, Program } from '../../support/system/languages.js';

useCpuLock('shared');

test.for([
  {
    language: 'python',
    install: 'pip install',
    files: { 'server.py': '.register(', 'caller.py': '.discover(' },
    commands: ['.venv/bin/python server.py', '.venv/bin/python caller.py'],
  },
  {
    language: 'go',
    install: 'go mod init',
    files: { 'server/main.go': '.Register(', 'caller/main.go': '.Discover(' },
    // `go run` would not pass the signal on.
    commands: ['go build -o serve ./server; exec ./serve', 'go run ./caller'],
  },
] as const)(
  'the caller in $language prints the response of the server, which then stops cleanly',
  { timeout: COMPILE_TIMEOUT_MS },
  async ({ language, install, files, commands: [serve, call] }, context) => {
    skipIfMissing(context, describeMissingTools(language));
    await using cluster = await startTestCluster({ members: 1 });
    const cwd = temporaryDirectory();
    const env = { ...process.env, ROLLCALL_ENDPOINTS: cluster.endpoints.join() };
    const run = (script: string) =>
      promisify(execFile)('bash', ['--norc', '-ec', script], { cwd, env });
    await run(findBlock('README.md', install, 'sh').replaceAll('/PATH', root));
    for (const [file, marker] of Object.entries(files))
      writeFileSync(join(cwd, file), findBlock('README.md', marker, language));
    const server = new Program(['bash', '--norc', '-ec', serve], cwd, env);
    context.onTestFinished(() => server.kill());
    await server.until(/^registered$/, 0, COMPILE_TIMEOUT_MS);
    const { stdout, stderr } = await run(call);
    expect([stdout.trim(), stderr]).toEqual(['hi', '']);
    server.child.kill('SIGINT');
    expect(await server.ended).toBe(0);
    expect(server.stderr).not.toMatch(/error/i);
    expect((await cluster.connect().instances('hello')).instances).toEqual([]);
  },
);
