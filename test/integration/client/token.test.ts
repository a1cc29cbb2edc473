/**
 * Tests clients of a cluster that enforces RBAC: with a valid token, without a token, and with a
 * token that is no longer valid.
 */
import { mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { createAccessApi } from '../../../src/client/admin/admin.js';
import type { Client } from '../../../src/client/types.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

let harness: Harness;
let admin: Client;
let callerToken: string;

beforeAll(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 7);
  admin = connect(harness.address, { token: (await harness.readDataFile('owner.token')).trim() });
  await admin.create('/config', 'x');
  callerToken = await admin.admin.access.createToken('shop', { roles: ['caller'] });
  await admin.admin.access.setRoles('cert:ann', ['admin']);
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
});

afterAll(async () => {
  await admin.close();
  await harness.stop();
});

async function withToken<T>(
  token: Parameters<typeof connect>[1],
  use: (client: Client) => Promise<T>,
) {
  const client = connect(harness.address, { timeoutMs: 3_000, ...token });
  try {
    return await use(client);
  } finally {
    await client.close();
  }
}

test('a client with a token can do what its roles allow, and a denial names the missing permission', async () => {
  await withToken({ token: callerToken }, async (client) => {
    expect(await client.services()).toEqual([]);
    await using discovery = client.discover('web');
    await discovery.ready({ min: 0 });
    await expect(client.get('/config')).rejects.toMatchObject({
      code: 'DENIED',
      message: mentioning('token:shop', 'read /config'),
    });
  });
});

test.each([
  ['without a token', {}, 'DENIED'],
  ['with an unknown token', { token: `rct_no.${'x'.repeat(43)}` }, 'UNAUTHENTICATED'],
])('a client %s fails immediately with an access error', async (_, options, code) => {
  await withToken(options, async (client) => {
    await expect(client.get('/config')).rejects.toMatchObject({ code });
    await expect(client.status()).rejects.toMatchObject({ code });
    await expect(client.session()).rejects.toMatchObject({ code });
    await expect(client.discover('web').ready()).rejects.toMatchObject({ code });
    await expect(client.value('/config').ready()).rejects.toMatchObject({ code });
  });
});

test('the audit log appends the authenticated identity to the self-declared actor of a membership change', async () => {
  await admin.admin.setVoters(3, { actor: 'ann as cert:ann' });
  const auditEntries = admin.admin.audit();
  const { value } = await auditEntries[Symbol.asyncIterator]().next();
  expect(value).toMatchObject({ action: 'memberVoters', actor: 'ann as cert:ann as member:a' });
});

test('createToken neither creates nor replaces a token when the lookup of the token’s full name fails', async () => {
  const act = vi.fn(async () => ({ revision: 1 }));
  const adminRpc = { read: () => Promise.reject(new Error('no answer')), act };
  const access = createAccessApi(adminRpc as never, '');
  await expect(access.createToken('ci', { roles: ['operator'] })).rejects.toThrow('no answer');
  expect(act).not.toHaveBeenCalled();
});

test('createToken rejects a name with characters that are invalid in a header', async () => {
  const creation = admin.admin.access.createToken('büro', { roles: ['caller'] });
  await expect(creation).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: mentioning('name', '2', 'U+00FC'),
  });
});

test('a running client picks up a new token from the token file', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'rollcall-token-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const file = join(dir, 'token');
  await writeFile(file, callerToken);
  process.env.ROLLCALL_TOKEN_FILE = file;
  try {
    await withToken({}, async (client) => {
      await client.services();
      const nextToken = await admin.admin.access.createToken('next', { roles: ['admin'] });
      // While the file is only partly written, the client keeps presenting the previous token.
      await writeFile(file, '');
      await client.services();
      await writeFile(`${file}.new`, `${nextToken}\n`);
      await rename(`${file}.new`, file);
      await client.admin.access.rules();
    });
  } finally {
    delete process.env.ROLLCALL_TOKEN_FILE;
  }
});

test('a server whose token was revoked registers again once it has a new token', async () => {
  const { access } = admin.admin;
  let token = await access.createToken('server1', { roles: ['service'] });
  const client = connect(harness.address, { token: () => token });
  const options = { id: 'a', sessionTimeoutMs: 2_000 };
  const registration = await client.register('web', { address: '10.0.0.1', port: 80 }, options);
  const countInstances = async () => (await admin.instances('web')).instances.length;
  await access.remove('token', 'server1', { allowDeregistrations: true });
  await expect.poll(countInstances, { timeout: WAIT_TIMEOUT_MS }).toBe(0);
  // The instance is deregistered immediately, but the client notices only when its session times
  // out.
  await expect.poll(() => registration.state, { timeout: WAIT_TIMEOUT_MS }).toBe('REGISTERING');
  token = await access.createToken('server2', { roles: ['service'] });
  await expect.poll(countInstances, { timeout: WAIT_TIMEOUT_MS }).toBe(1);
  expect(registration.state).toBe('REGISTERED');
  await client.close();
});

test.each([
  ['all roles', undefined],
  ['the permission that it needs', ['write /other']],
])(
  'a client that loses %s keeps its cached instance list, and resumes watching when access is restored',
  async (_, remainingGrants) => {
    const { access } = admin.admin;
    const grants = ['read web', 'read /config'];
    const serverAddress = { address: '10.0.0.1', port: 80 };
    const pollOptions = { timeout: WAIT_TIMEOUT_MS };
    await access.setRole('mine', grants);
    const token = await access.createToken('mine', { roles: ['mine'] });
    await using a = await admin.register('web', serverAddress, { id: 'a' });
    await withToken({ token }, async (client) => {
      const [web, value] = [client.discover('web'), client.value('/config')];
      await Promise.all([web.ready(), value.ready()]);
      const states = () => [web.state, value.state];
      if (remainingGrants === undefined)
        await access.remove('role', 'mine', { allowDeregistrations: true });
      else await access.setRole('mine', remainingGrants);
      await expect.poll(states, pollOptions).toEqual(['STALE', 'STALE']);
      expect([web.pick().id, value.value]).toEqual([a.id, 'x']);
      await access.setRole('mine', grants);
      await access.setRoles('token:mine', ['mine']);
      await using b = await admin.register('web', serverAddress, { id: 'b' });
      await expect.poll(() => web.instances.map(({ id }) => id), pollOptions).toEqual([a.id, b.id]);
      await expect.poll(states, pollOptions).toEqual(['LIVE', 'LIVE']);
    });
  },
);

test.each([
  ['the option', (token: string) => ({ token })],
  ['a function', (token: string) => ({ token: () => token })],
  [
    'ROLLCALL_TOKEN',
    (token: string) => {
      vi.stubEnv('ROLLCALL_TOKEN', token);
      return {};
    },
  ],
])('whitespace around a token from %s is trimmed', async (_, toOptions) => {
  try {
    await withToken(toOptions(` ${callerToken}\r\n`), async (client) => {
      await client.services();
      await client.status();
    });
  } finally {
    vi.unstubAllEnvs();
  }
});

test.each([
  ['with a line break inside', 'se\ncret', /\b3\b.*U\+000A/],
  ['with a character that is invalid in a header', 'secr\u{1f600}et', /\b5\b.*U\+1F600/],
])('connect rejects a token %s without revealing the token in the error', (_, token, reason) => {
  const attempt = () => connect(harness.address, { token });
  expect(attempt).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
  expect(attempt).toThrow(reason);
  expect(attempt).not.toThrow(/se\ncret|secr/);
});

const returning = (value: unknown) => (() => value) as () => string;
const throwing = (error: Error) => () => {
  throw error;
};

const asyncFailure = (async () => Promise.reject(new Error('later'))) as unknown as () => string;

describe('A token provider that returns no valid token', () => {
  const secretToken = 'rct_web.hidden';
  test.each([
    ['throws', throwing(new Error(`no vault for ${secretToken}`))],
    ['cannot parse its file', throwing(new SyntaxError(`"${secretToken}" is not JSON`))],
    ['is asynchronous and fails', asyncFailure],
    ['returns a number', returning(5)],
    ['returns an object', returning({ token: secretToken })],
    ['returns null', returning(null)],
    ['returns an invalid header value', () => `${secretToken}\nx`],
  ])(
    'when the token provider %s, calls fail with UNAUTHENTICATED and the reason, and succeed once it returns a valid token',
    async (_, badProvider) => {
      let token: () => string = badProvider;
      const logCalls: unknown[] = [];
      const recordLog = (...args: unknown[]) => void logCalls.push(args);
      const logger = { debug: recordLog, info: recordLog, warn: recordLog, error: recordLog };
      await withToken({ token: () => token(), logger }, async (client) => {
        const calls = [client.services(), client.status(), client.session(), client.get('/config')];
        const messages = new Set<string>();
        for (const result of await Promise.allSettled(calls)) {
          const { reason: error } = result as PromiseRejectedResult;
          expect(error).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'not-applied' });
          messages.add(error.message.replace('UNAUTHENTICATED: ', ''));
        }
        expect([...messages]).toMatchSnapshot();
        expect([...messages].join()).not.toContain('hidden');
        token = () => callerToken;
        await expect.poll(() => client.services().catch(() => undefined)).toBeDefined();
        // An established connection does not need a new token.
        token = badProvider;
        await client.status();
        expect(logCalls.flat()).toEqual(expect.arrayContaining([...messages]));
        expect(inspect(logCalls, { depth: 20 })).not.toContain('hidden');
      });
    },
  );
});
