/** Runs the Python and Go programs of the main README against a server with the Node.js SDK. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { findBlock } from '../../support/docs/blocks.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { buildSdks, describeMissingTools } from '../../support/sdks/languages.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';

beforeAll(buildSdks, COMPILE_TIMEOUT_MS);

test.for([
  { language: 'python', file: 'caller.py', command: ['.venv/bin/python'] },
  { language: 'go', file: 'caller.go', command: ['go', 'run'] },
] as const)(
  'the caller in $language prints the response of the server',
  { timeout: COMPILE_TIMEOUT_MS },
  async ({ language, file, command: [program, ...args] }, context) => {
    skipIfMissing(context, describeMissingTools(language));
    await using cluster = await startTestCluster({ members: 1 });
    const server = createServer((_, response) => response.end('hi\n')).listen(0, '127.0.0.1');
    context.onTestFinished(() => void server.close());
    await cluster.connect().register('hello', server);
    const path = join(temporaryDirectory(), file);
    writeFileSync(path, findBlock('README.md', 'hello', language));
    const { stdout, stderr } = await promisify(execFile)(program, [...args, path], {
      cwd: join(root, 'sdk', language),
      env: { ...process.env, ROLLCALL_ENDPOINTS: cluster.endpoints.join() },
    });
    expect([stdout.trim(), stderr]).toEqual(['hi', '']);
  },
);
