/**
 * Tests the token commands of the CLI: a token that is in use is never replaced by accident, and a
 * mistyped name gets a suggestion.
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { grantRoles } from '../../../../src/cli/commands/access/binding.js';
import { listRules } from '../../../../src/cli/commands/access/list.js';
import { createToken, hasToken, revokeToken } from '../../../../src/cli/commands/access/token.js';
import { CAUSES } from '../../../../src/cli/errors.js';
import { takeFirst } from '../../../../src/cli/paginated-listing.js';
import { createProgram } from '../../../../src/cli/program.js';
import type { Client } from '../../../../src/client/index.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { redact } from '../../../support/assertions/redact.js';
import { connect } from '../../../support/client/connect.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
let client: Client;

beforeAll(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 7);
  client = connect(harness.address);
});

afterAll(async () => {
  await client.close();
  await harness.stop();
});

const WEB = { name: 'web', service: 'web' } as const;

/** Captures stdout and stderr. Returns a function that returns everything written so far. */
function captureOutput(): () => string {
  const stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  return () => [...stdout.mock.calls, ...stderr.mock.calls].map(([text]) => text).join('');
}

test('an existing token is replaced only with --replace or --leaked, and the audit log records it', async () => {
  const output = captureOutput();
  await createToken(client, WEB);
  await expect(createToken(client, WEB)).rejects.toMatchObject({
    message: mentioning('web'),
    hint: expect.stringContaining('--replace'),
  });
  await createToken(client, { ...WEB, replace: true });
  await createToken(client, { ...WEB, leaked: true, reason: 'it leaked' });
  const audit = await takeFirst(client.admin.audit(), 3);
  expect(audit.map(({ subject, reason }) => [subject, reason])).toMatchInlineSnapshot(`
    [
      [
        "token web",
        "it leaked (replaces the previous token)",
      ],
      [
        "token web",
        "replaces the previous token",
      ],
      [
        "token web",
        "",
      ],
    ]
  `);
  expect(
    redact(output(), { token: /rct_\S+/g, revision: /(?<=revision )\d+/g }),
  ).toMatchInlineSnapshot(`
    "<token>
    <token>
    <token>
    token:web has role service:web; it does not expire. It will not be shown again
    token:web has role service:web; it does not expire. It will not be shown again
    the previous token is valid for another hour: give the new one to the applications that use it
    token:web has role service:web; it does not expire. It will not be shown again
    the previous token is rejected from now on: give the new one to the applications that use it
    "
  `);
});

async function findTokenRule(token: string) {
  const rules = await client.admin.access.rules();
  return rules.find(({ kind, name }) => kind === 'token' && name === token);
}

test('a token without --ttl does not expire, before or after a rotation', async () => {
  captureOutput();
  await createToken(client, { name: 'plain', role: ['caller'] });
  expect(await findTokenRule('plain')).toMatchObject({ expiresAt: 0 });
  await createToken(client, { name: 'plain', replace: true });
  expect(await findTokenRule('plain')).toMatchObject({ expiresAt: 0, roles: ['caller'] });
});

test('rotating a token keeps its roles and TTL, unless the command specifies new ones', async () => {
  captureOutput();
  const ttlMs = 30 * 86_400_000;
  await createToken(client, { name: 'job', service: 'job', role: ['caller'], ttl: ttlMs });
  const rotatedAt = Date.now();
  await createToken(client, { name: 'job', leaked: true });
  expect(await findTokenRule('job')).toMatchObject({ roles: ['service:job', 'caller'], ttlMs });
  expect((await findTokenRule('job'))!.expiresAt).toBeGreaterThanOrEqual(rotatedAt + ttlMs);
  await createToken(client, { name: 'job', replace: true, role: ['caller'], ttl: 'forever' });
  expect(await findTokenRule('job')).toMatchObject({ roles: ['caller'], ttlMs: 0, expiresAt: 0 });
});

test('a rotation adds no role that the old secret would get too', async () => {
  captureOutput();
  await createToken(client, { name: 'reader', role: ['caller'] });
  const widened = { name: 'reader', role: ['caller', 'operator'] };
  await expect(createToken(client, { ...widened, replace: true })).rejects.toMatchObject({
    message: mentioning('operator'),
    hint: mentioning('--leaked', 'access grant'),
  });
  expect(await findTokenRule('reader')).toMatchObject({ roles: ['caller'] });
  await createToken(client, { ...widened, leaked: true });
  expect(await findTokenRule('reader')).toMatchObject({ roles: widened.role });
});

test.each([
  ['all namespaces', '', ['default', 'a'], []],
  ['all namespaces, without a role in the default one', '', ['a', 'b'], []],
  ['the selected namespace', 'default', ['default', 'a'], ['a']],
])('revoking an identity covers %s', async (title, selected, granted, remaining) => {
  captureOutput();
  const identity = `cert:${title.length}`;
  const existing = (await client.admin.namespaces()).map(({ name }) => name);
  for (const namespace of granted) {
    if (namespace !== 'default' && !existing.includes(namespace))
      await client.admin.createNamespace(namespace);
    await using scoped = connect(harness.address, { namespace });
    await scoped.admin.access.setRoles(identity, ['caller']);
  }
  vi.stubEnv('ROLLCALL_NAMESPACE', selected);
  onTestFinished(() => void vi.unstubAllEnvs());
  const args = ['access', 'revoke', identity, '--endpoints', harness.address];
  const revoke = async () => (await createProgram(args)).parseAsync(args, { from: 'user' });
  await revoke();
  for (const namespace of granted) {
    await using scoped = connect(harness.address, { namespace });
    const hasRole = (await scoped.admin.access.rules()).some(({ name }) => name === identity);
    expect(hasRole, namespace).toBe(remaining.some((it) => it === namespace));
  }
  await expect(revoke()).rejects.toMatchObject({ hint: CAUSES.unknownRule.hint });
});

test('creating a token without --service or --role is a usage error', async () => {
  await expect(createToken(client, { name: 'bare' })).rejects.toMatchObject({
    message: mentioning('--service', '--role'),
  });
});

test('creating a token with the role "service" prints a hint about --service', async () => {
  const output = captureOutput();
  await createToken(client, { name: 'agent', role: ['service'] });
  expect(output()).toEqual(mentioning('--service'));
});

test('the access list shows the grants of a per-service role only while a token has that role', async () => {
  const output = captureOutput();
  const listOutput = async () => {
    vi.mocked(process.stdout.write).mockClear();
    await listRules(client, { output: 'table' });
    return output();
  };
  await createToken(client, { name: 'shop', service: 'shop' });
  expect(await listOutput()).toMatch(/role +service:shop +register shop, read \*/);
  await revokeToken(client, 'shop', {});
  expect(await listOutput()).not.toContain('register shop');
});

test('an expired token does not count as existing, so its name can be reused', () => {
  const rule = { kind: 'token', name: 'web', expiresAt: 1_000 } as const;
  expect(hasToken([rule], 'web', 999)).toBe(true);
  expect(hasToken([rule], 'web', 1_000)).toBe(false);
  expect(hasToken([{ ...rule, expiresAt: 0 }], 'web', 1_000)).toBe(true);
  expect(hasToken([{ ...rule, name: 'shop' }], 'web', 999)).toBe(false);
});

test('a token created in a namespace is printed with its full name, as used in rules', async () => {
  await client.admin.createNamespace('staging');
  await using stagingClient = connect(harness.address, { namespace: 'staging' });
  const output = captureOutput();
  await createToken(stagingClient, { name: 'ci', role: ['operator'], ttl: 'forever' });
  expect(output()).toEqual(mentioning('token:staging/ci', 'operator'));
  const duplicate = createToken(stagingClient, { name: 'ci', role: ['operator'], ttl: 'forever' });
  await expect(duplicate).rejects.toThrowErrorMatchingInlineSnapshot(
    `[Exit: token ci already exists; overwriting it would lock out the clients that use it]`,
  );
});

test('an unknown role name is rejected with a suggestion of the closest role', async () => {
  const grantOptions = { identity: 'cert:ann', roles: ['callr'], reason: undefined };
  await expect(grantRoles(client, grantOptions)).rejects.toMatchObject({
    message: mentioning('callr', 'caller'),
  });
  await expect(createToken(client, { ...WEB, name: 'x', role: ['servic'] })).rejects.toMatchObject({
    message: expect.stringMatching(/\bservic\b.*\bservice\b/),
  });
});

test('granting a role to an unknown token suggests creating the token', async () => {
  const grantResult = grantRoles(client, {
    identity: 'token:nobody',
    roles: ['caller'],
    reason: undefined,
  });
  await expect(grantResult).rejects.toMatchObject({ code: 2, hint: CAUSES.unknownToken.hint });
});

test('revoking an unknown token suggests listing the rules', async () => {
  await expect(revokeToken(client, 'nobody', {})).rejects.toMatchObject({
    code: 1,
    hint: CAUSES.unknownRule.hint,
  });
});
