/**
 * Tests expiring tokens: which ones are reported, to whom and where, and how `rollcall why`
 * explains that an instance was deregistered because its token expired.
 */
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { createToken } from '../../../../src/cli/commands/access/token.js';
import { runAllChecks } from '../../../../src/cli/commands/doctor/report.js';
import { runStatus } from '../../../../src/cli/commands/status/command.js';
import { describeWhy, fetchInstanceDetails } from '../../../../src/cli/commands/why.js';
import type { Client } from '../../../../src/client/index.js';
import { formatToken } from '../../../../src/common/codec/api-token.js';
import { TOKEN_EXPIRED } from '../../../../src/common/model/audit-records.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { startConsulServer } from '../../../../src/protocols/consul/server.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { connect } from '../../../support/client/connect.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

const SECRET = 's'.repeat(43);
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const ENDPOINT = { address: '10.0.0.1', port: 80 };

let http: HttpHarness;
let admin: Client;
const clients: Client[] = [];

const bearer = (name: string) => ({ authorization: `Bearer ${formatToken(name, SECRET)}` });

function connectAs(name: string): Client {
  clients.push(connect(http.harness.address, { token: formatToken(name, SECRET) }));
  return clients.at(-1)!;
}

interface TokenSpec {
  readonly role?: string;
  readonly ttlMs?: number;
  /** Time until the token expires. By default it never expires. */
  readonly expiresInMs?: number;
  readonly namespace?: string;
}

/** Adds a token by writing its rule directly, so that it can have any age. */
async function addToken(
  name: string,
  { role = 'service:web', ttlMs, expiresInMs, namespace }: TokenSpec,
) {
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const expiresAt =
    expiresInMs === undefined ? 0 : Math.floor(http.harness.time.wallMs()) + expiresInMs;
  const rule = { kind: 'token', name, roles: [role], hash, expiresAt, ttlMs };
  const headers = { ...bearer('admin'), 'rollcall-namespace': namespace ?? '' };
  await http.harness.call(services.Access.SetRule, { rule }, name === 'admin' ? {} : headers);
}

const expiringTokenNames = async (client: Client) =>
  (await client.status()).expiringTokens.map(({ name }) => name);

async function fetchText(path: string, token: string): Promise<string> {
  return (await fetch(http.base + path, { headers: bearer(token) })).text();
}

beforeEach(async () => {
  http = await HttpHarness.start({ extraListeners: [startHttpServer, startConsulServer] });
  await addToken('admin', { role: 'admin' });
  admin = connectAs('admin');
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
});

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await http.stop();
});

test('a token is reported as expiring from two weeks (or half its TTL) before expiry until a day after', async () => {
  await addToken('forever', {});
  await addToken('far', { ttlMs: 365 * DAY, expiresInMs: 14 * DAY + HOUR });
  await addToken('near', { ttlMs: 365 * DAY, expiresInMs: 14 * DAY - HOUR });
  await addToken('unknown-ttl', { expiresInMs: 13 * DAY });
  await addToken('fresh-week', { ttlMs: 7 * DAY, expiresInMs: 4 * DAY });
  await addToken('old-week', { ttlMs: 7 * DAY, expiresInMs: 3 * DAY });
  await addToken('just-expired', { ttlMs: 30 * DAY, expiresInMs: -23 * HOUR });
  await addToken('long-expired', { ttlMs: 30 * DAY, expiresInMs: -25 * HOUR });
  expect(await expiringTokenNames(admin)).toEqual([
    'just-expired',
    'old-week',
    'unknown-ttl',
    'near',
  ]);
});

test('a one-hour token is reported as expiring only in its second half, and only while a session uses it', async () => {
  await addToken('fresh', { ttlMs: HOUR, expiresInMs: 40 * MINUTE });
  await addToken('used', { ttlMs: HOUR, expiresInMs: 20 * MINUTE });
  await addToken('unused', { ttlMs: HOUR, expiresInMs: 20 * MINUTE });
  await addToken('expired', { ttlMs: HOUR, expiresInMs: -MINUTE });
  for (const id of ['fresh', 'used']) await connectAs(id).register('web', ENDPOINT, { id });
  expect(await expiringTokenNames(admin)).toEqual(['used']);
});

test('a one-hour token is reported as expiring only while it must renew a check of Consul', async () => {
  const consul = http.harness.member.protocolServers.at(-1)!.address;
  for (const [name, Check] of Object.entries({ job: undefined, renewing: { TTL: '1m' } })) {
    await addToken(name, { ttlMs: HOUR, expiresInMs: 20 * MINUTE });
    const body = JSON.stringify({ Name: 'web', ID: name, Port: 80, Check });
    const options = { method: 'PUT', headers: bearer(name), body };
    expect((await fetch(`http://${consul}/v1/agent/service/register`, options)).status).toBe(200);
  }
  expect(await expiringTokenNames(admin)).toEqual(['renewing']);
});

test.each([
  [{}, 1],
  [{ leaked: true }, 0],
] as const)(
  'reusing the name of an expired token with %j leaves %i of its Consul services',
  async (flags, count) => {
    await addToken('job', { expiresInMs: HOUR });
    const url = `http://${http.harness.member.protocolServers.at(-1)!.address}/v1/agent/service/register`;
    const body = JSON.stringify({ Name: 'web', Port: 80 });
    const register = async () =>
      (await fetch(url, { method: 'PUT', headers: bearer('job'), body })).status;
    expect(await register()).toBe(200);
    await addToken('job', { expiresInMs: -HOUR });
    vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    onTestFinished(() => void vi.restoreAllMocks());
    await createToken(admin, { name: 'job', service: 'web', ttl: HOUR, ...flags });
    await http.harness.time.advance(5_000);
    expect((await admin.instances('web')).instances).toHaveLength(count);
    expect(await register()).toBe(403);
  },
);

test('a client is warned only about its own token and the tokens of namespaces that it operates', async () => {
  await admin.admin.createNamespace('staging');
  const expiringSoon = { ttlMs: 365 * DAY, expiresInMs: DAY };
  await addToken('web', expiringSoon);
  await addToken('ci', { ...expiringSoon, expiresInMs: 2 * DAY, namespace: 'staging' });
  await addToken('caller', { role: 'caller' });
  await addToken('operator', { role: 'operator' });
  await addToken('admin2', { role: 'admin', namespace: 'staging' });
  expect(await expiringTokenNames(admin)).toEqual(['web', 'staging/ci']);
  expect(await expiringTokenNames(connectAs('operator'))).toEqual(['web']);
  expect(await expiringTokenNames(connectAs('web'))).toEqual(['web']);
  expect(await expiringTokenNames(connectAs('staging/admin2'))).toEqual(['staging/ci']);
  expect(await connectAs('caller').status()).toMatchObject({
    expiringTokens: [],
    expiringTokenCount: 0,
  });
});

test('status, doctor, the web UI and the metrics all report a token that expires in 40 s', async () => {
  await addToken('fleet', { ttlMs: 365 * DAY, expiresInMs: 40_000 });
  await addToken('caller', { role: 'caller' });
  const expectedWarning = mentioning('fleet expires in', 'access token create fleet --replace');

  vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  await runStatus(admin, { output: 'json' });
  expect(stderr.mock.calls.join('')).toEqual(expectedWarning);

  const diagnostics = { status: await admin.status(), members: [], unhealthy: [], now: Date.now() };
  expect(runAllChecks(diagnostics).filter(({ check }) => check === 'access')).toMatchObject([
    { level: 'warning', message: mentioning('fleet'), hint: mentioning('--replace') },
  ]);

  expect(JSON.parse(await fetchText('/ui/views/cluster', 'admin')).tokenWarning).toEqual(
    expectedWarning,
  );
  expect(JSON.parse(await fetchText('/ui/views/overview', 'admin')).issues).toContainEqual(
    expect.objectContaining({ label: 'TOKEN', text: mentioning('fleet') }),
  );
  for (const path of ['/ui/views/cluster', '/ui/views/overview', '/metrics'])
    expect(await fetchText(path, 'caller')).not.toContain('fleet');
  expect(await fetchText('/metrics', 'caller')).toContain('\nrollcall_access_tokens_expiring 1\n');

  await addToken('fleet', { ttlMs: 365 * DAY, expiresInMs: 365 * DAY });
  expect(await fetchText('/metrics', 'caller')).toContain('\nrollcall_access_tokens_expiring 0\n');
});

test('rollcall why names token expiry as the cause for SDK and TTL registrations, but not for a clean exit', async () => {
  await addToken('brief', { ttlMs: 5_000, expiresInMs: 5_000 });
  const server = connectAs('brief');
  await (await server.register('web', ENDPOINT, { id: 'stopped' })).close();
  await server.register('web', ENDPOINT, { id: 'sdk' });
  await http.put('/services/web/instances/rest?ttl=8s', ENDPOINT, bearer('brief'));
  const departures = () => admin.admin.departures('web');
  await http.harness.advanceUntil(async () => (await departures()).length === 3);
  const causes = Object.fromEntries(
    (await departures()).map(({ id, actorReason }) => [id, actorReason]),
  );
  expect(causes).toEqual({ stopped: '', sdk: TOKEN_EXPIRED, rest: TOKEN_EXPIRED });
  const diagnostics = await fetchInstanceDetails(admin, { service: 'web', id: 'sdk' });
  const text = describeWhy(diagnostics, Date.now()).join('\n');
  expect(text).toEqual(mentioning('its token expired', '--replace'));
  expect(text).not.toContain('killed');
});

test('`rollcall why` names the expired token by finding a login that was rejected just after the instance was deregistered', async () => {
  await addToken('brief', { ttlMs: 5_000, expiresInMs: 5_000 });
  await http.put('/services/web/instances/rest?ttl=8s', ENDPOINT, bearer('brief'));
  const departures = () => admin.admin.departures('web');
  await http.harness.advanceUntil(async () => (await departures()).length === 1);
  const { time } = (await departures())[0]!;
  const rejection = (token: string, afterMs: number) => ({
    type: 'log',
    event: 'access.login_failed',
    time: time + afterMs,
    text: `client authentication failed (peer ${ENDPOINT.address}, reason token ${token} ended)`,
  });
  const events = [rejection('brief', 3_000), rejection('unrelated', MINUTE)];
  vi.spyOn(admin.admin.diagnosis, 'events').mockResolvedValue({ events } as never);
  const diagnostics = await fetchInstanceDetails(admin, { service: 'web', id: 'rest' });
  const text = describeWhy(diagnostics, Date.now()).join('\n');
  expect(text).toEqual(mentioning('its token expired', 'token brief', '--replace'));
  expect(text).not.toContain('unrelated');
});
