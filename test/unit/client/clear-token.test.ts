/**
 * Checks that a token is never sent unencrypted to a remote host, whatever its source, unless the
 * user opts in.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { fetchBackup } from '../../../src/cli/backup/save.js';
import { readMetrics } from '../../../src/cli/direct-fetch.js';
import { describeFailure } from '../../../src/cli/errors.js';
import { createProgram } from '../../../src/cli/program.js';
import { connect } from '../../../src/client/index.js';
import type { ClientOptions } from '../../../src/client/types.js';
import { mentioning } from '../../support/errors.js';

const AWAY = '192.0.2.1:8655';
const TOKEN = `rct_web.${'x'.repeat(43)}`;
const JWT = `eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJodHRwczovL2EifQ.${'x'.repeat(86)}`;
const REFUSED = {
  code: 'INVALID_ARGUMENT',
  message: mentioning('192.0.2.1:', 'insecure', 'ROLLCALL_INSECURE'),
};
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-clear-'));
  writeFileSync(join(folder, 'token'), TOKEN);
  for (const name of ['CA', 'CERT', 'KEY', 'TOKEN', 'TOKEN_FILE', 'INSECURE', 'CONTEXT'])
    vi.stubEnv(`ROLLCALL_${name}`, '');
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

async function open(endpoints: string, options: ClientOptions = {}): Promise<void> {
  await connect(endpoints, options).close();
}

test.each<[string, ClientOptions, Readonly<Record<string, string>>]>([
  ['the token option', { token: TOKEN }, {}],
  ['a function', { token: () => TOKEN }, {}],
  ['a JWT', { token: JWT }, {}],
  ['ROLLCALL_TOKEN', {}, { ROLLCALL_TOKEN: TOKEN }],
  ['ROLLCALL_TOKEN_FILE', {}, { ROLLCALL_TOKEN_FILE: 'token' }],
  ['a client with tls: false', { token: TOKEN, tls: false }, { ROLLCALL_CA: 'default' }],
])('a token from %s is not sent in plaintext to a remote host without the insecure option', async (_, options, environment) => {
  for (const [name, value] of Object.entries(environment))
    vi.stubEnv(name, value === 'token' ? join(folder, value) : value);
  await expect(open(AWAY, options)).rejects.toMatchObject(REFUSED);
  await expect(open(`127.0.0.1:1,${AWAY}`, options)).rejects.toMatchObject(REFUSED);
  await open('127.0.0.1:1,localhost:1,[::1]:1', options);
  await open(AWAY, { ...options, tls: {} });
  await open(AWAY, { ...options, insecure: true });
  vi.stubEnv('ROLLCALL_INSECURE', 'true');
  await open(AWAY, options);
  await expect(open(AWAY, { ...options, insecure: false })).rejects.toMatchObject(REFUSED);
});

test('a client without a token may connect to a remote host in plaintext', () => open(AWAY));

test('the CLI refuses to send a token in plaintext to a remote host, and suggests --insecure', async () => {
  vi.stubEnv('ROLLCALL_TOKEN', TOKEN);
  const signal = new AbortController().signal;
  await expect(fetchBackup([AWAY], signal).next()).rejects.toMatchObject(REFUSED);
  await expect(readMetrics('192.0.2.1:8657', 1_000)).rejects.toMatchObject(REFUSED);
  const run = async (...line: string[]): Promise<unknown> =>
    (await createProgram(line)).parseAsync(line, { from: 'user' });
  const refused = await run('--endpoints', AWAY, 'tree', 'get', '/a').catch((error) => error);
  expect(refused).toMatchObject(REFUSED);
  expect(describeFailure(refused, AWAY).hint).toContain('--insecure');
  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  await run('--insecure', 'completion', 'bash');
  await open(AWAY);
});
