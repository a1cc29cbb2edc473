/**
 * Tests the token commands of the CLI: a token that is in use is never replaced by accident, and a
 * mistyped name gets a suggestion.
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import {
  createToken,
  grantRoles,
  hasToken,
  listRules,
  revokeToken,
} from '../../../../src/cli/commands/access.js';
import { CAUSES } from '../../../../src/cli/errors.js';
import { takeFirst } from '../../../../src/cli/walk.js';
import type { Client } from '../../../../src/client/index.js';
import { connect } from '../../../support/client.js';
import { mentioning } from '../../../support/errors.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';
import { redact } from '../../../support/redact.js';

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
function listen(): () => string {
  const out = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const notes = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  return () => [...out.mock.calls, ...notes.mock.calls].map(([text]) => text).join('');
}

test('an existing token is replaced only with --replace or --leaked, and the audit log records it', async () => {
  const said = listen();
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
    redact(said(), { token: /rct_\S+/g, revision: /(?<=revision )\d+/g }),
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

async function ruleOf(token: string) {
  const rules = await client.admin.access.rules();
  return rules.find(({ kind, name }) => kind === 'token' && name === token);
}

test('a token without --ttl does not expire, before or after a rotation', async () => {
  listen();
  await createToken(client, { name: 'plain', role: ['caller'] });
  expect(await ruleOf('plain')).toMatchObject({ expiresAt: 0 });
  await createToken(client, { name: 'plain', replace: true });
  expect(await ruleOf('plain')).toMatchObject({ expiresAt: 0, roles: ['caller'] });
});

test('rotating a token keeps its roles and TTL, unless the command specifies new ones', async () => {
  listen();
  const ttlMs = 30 * 86_400_000;
  await createToken(client, { name: 'job', service: 'job', role: ['caller'], ttl: ttlMs });
  const rotatedAt = Date.now();
  await createToken(client, { name: 'job', leaked: true });
  expect(await ruleOf('job')).toMatchObject({ roles: ['service:job', 'caller'], ttlMs });
  expect((await ruleOf('job'))!.expiresAt).toBeGreaterThanOrEqual(rotatedAt + ttlMs);
  await createToken(client, { name: 'job', replace: true, role: ['caller'], ttl: 'forever' });
  expect(await ruleOf('job')).toMatchObject({ roles: ['caller'], ttlMs: 0, expiresAt: 0 });
});

test('creating a token without --service or --role is a usage error', async () => {
  await expect(createToken(client, { name: 'bare' })).rejects.toMatchObject({
    message: mentioning('--service', '--role'),
  });
});

test('creating a token with the role "service" prints a hint about --service', async () => {
  const said = listen();
  await createToken(client, { name: 'agent', role: ['service'] });
  expect(said()).toEqual(mentioning('--service'));
});

test('the access list shows the grants of a per-service role only while a token has that role', async () => {
  const said = listen();
  const listed = async () => {
    vi.mocked(process.stdout.write).mockClear();
    await listRules(client, { output: 'table' });
    return said();
  };
  await createToken(client, { name: 'shop', service: 'shop' });
  expect(await listed()).toMatch(/role +service:shop +register shop, read \*/);
  await revokeToken(client, 'shop', {});
  expect(await listed()).not.toContain('register shop');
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
  await using there = connect(harness.address, { namespace: 'staging' });
  const said = listen();
  await createToken(there, { name: 'ci', role: ['operator'], ttl: 'forever' });
  expect(said()).toEqual(mentioning('token:staging/ci', 'operator'));
  const again = createToken(there, { name: 'ci', role: ['operator'], ttl: 'forever' });
  await expect(again).rejects.toThrowErrorMatchingInlineSnapshot(
    `[Exit: token ci already exists; overwriting it would lock out the clients that use it]`,
  );
});

test('an unknown role name is rejected with a suggestion of the closest role', async () => {
  const unknown = { identity: 'cert:ann', roles: ['callr'], reason: undefined };
  await expect(grantRoles(client, unknown)).rejects.toMatchObject({
    message: mentioning('callr', 'caller'),
  });
  await expect(createToken(client, { ...WEB, name: 'x', role: ['servic'] })).rejects.toMatchObject({
    message: expect.stringMatching(/\bservic\b.*\bservice\b/),
  });
});

test('granting a role to an unknown token suggests creating the token', async () => {
  const granted = grantRoles(client, {
    identity: 'token:nobody',
    roles: ['caller'],
    reason: undefined,
  });
  await expect(granted).rejects.toMatchObject({ code: 2, hint: CAUSES.unknownToken.hint });
});

test('revoking an unknown token suggests listing the rules', async () => {
  await expect(revokeToken(client, 'nobody', {})).rejects.toMatchObject({
    code: 1,
    hint: CAUSES.unknownRule.hint,
  });
});
