/**
 * Tests web UI sign-in. A token is exchanged for a session that only the UI's own origin can use,
 * and only until the session ends.
 */
import { createHash } from 'node:crypto';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { formatToken } from '../../../../src/codec/token.js';
import type { AccessRule } from '../../../../src/gen/index.js';
import { UI_SESSION_HEADER } from '../../../../src/model/ui-headers.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { services } from '../../../../src/rpc/definitions.js';
import type { Outgoing } from '../../../../src/rpc/message-types.js';
import { connect } from '../../../support/client.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { EventStream, KEEP_ALIVE_MS } from '../../../support/protocols/http/asking.js';
import { redact } from '../../../support/redact.js';

const SECRET = 's'.repeat(43);
const ANN = formatToken('ann', SECRET);
const OLD = formatToken('old', SECRET);

let harness: Harness;
let address: string;
let admin: ReturnType<typeof connect>;
beforeAll(async () => {
  harness = await Harness.start({ extraListeners: [startHttpServer, startHttpServer] });
  address = harness.member.protocolServers[1]!.address;
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const set = (rule: Outgoing<AccessRule>) => harness.call(services.Access.SetRule, { rule });
  await set({ kind: 'token', name: 'root', roles: ['admin'], hash });
  await set({ kind: 'role', name: 'looker', grants: ['read *'] });
  await set({ kind: 'token', name: 'ann', roles: ['looker'], hash });
  await set({ kind: 'token', name: 'old', roles: ['looker'], hash, expiresAt: Date.now() - 1_000 });
  const rule = { kind: 'mode', mode: 'enforce' };
  const asked = { rule, allowUnauthenticatedPeers: true, allowDeregistrations: true };
  await harness.call(services.Access.SetRule, asked, {
    authorization: `Bearer ${formatToken('root', SECRET)}`,
  });
  admin = connect(harness.address, { token: formatToken('root', SECRET) });
});
afterAll(async () => {
  await admin.close();
  await harness.stop();
});

type Headers = Readonly<Record<string, string>>;

interface Answer {
  readonly status: number;
  readonly cookie: string;
  // biome-ignore lint/suspicious/noExplicitAny: what a browser sees that knows no types.
  readonly body: any;
}

/** Sends a request as a browser does, with control over the Origin and Host headers. */
function ask(method: string, path: string, headers: Headers = {}, body = ''): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const [host, port] = address.split(':');
    const asked = request({ host, port, method, path, headers: { host: address, ...headers } });
    asked.once('error', reject).once('response', (response) => {
      text(response).then((said) => {
        const [cookie = ''] = response.headers['set-cookie'] ?? [];
        const isJson = response.headers['content-type']?.includes('json') === true;
        resolve({ status: response.statusCode!, cookie, body: isJson ? JSON.parse(said) : said });
      }, reject);
    });
    asked.end(body);
  });
}

const own = (): Headers => ({
  origin: `http://${address}`,
  referer: `http://${address}/a/b/ui/`,
  'content-type': 'application/json',
});

const signIn = (token: string, headers = own()) =>
  ask('POST', '/a/b/ui/session', headers, JSON.stringify({ token }));

/** Returns the headers that the UI sends to use the session from a sign-in response. */
function credentialsOf({ cookie, body }: Answer) {
  return { cookie: cookie.split(';')[0]!, [UI_SESSION_HEADER]: body.key as string };
}

const statusWith = async (headers: Headers) =>
  (await ask('GET', '/ui/views/overview', headers)).status;

test('a UI session has the permissions of the token that it was created from', async () => {
  expect(await ask('GET', '/ui/views/overview')).toMatchObject({
    status: 401,
    body: { code: 'UNAUTHENTICATED' },
  });
  const signed = await signIn(ANN);
  expect(signed.status).toBe(200);
  expect(signed.cookie).toMatch(
    /^rollcall_\w{16}=[\w-]{43}; Path=\/a\/b\/; HttpOnly; SameSite=Strict; Max-Age=28800$/,
  );
  expect(JSON.stringify(signed)).not.toContain(SECRET);
  const session = credentialsOf(signed);
  const { status, body } = await ask('GET', '/ui/views/overview', session);
  expect([status, body.frame.who]).toEqual([200, 'token:ann']);
  expect(body.frame.may).toEqual({ operate: false, write: false, readValues: true });
  expect(body.unseen).toMatchInlineSnapshot(
    `"Instance and member events are shown only in the default namespace, to cluster operators."`,
  );
  const out = await ask('DELETE', '/a/b/ui/session', { ...own(), ...session });
  expect(out.cookie).toMatch(/=; Path=\/a\/b\/; .*Max-Age=0$/);
});

test('the session cookie has the Secure attribute when the origin is HTTPS', async () => {
  const headers = { ...own(), origin: `https://${address}` };
  expect((await signIn(ANN, headers)).cookie).toMatch(/; Secure;/);
});

test.each([
  ['that does not exist', formatToken('bo', SECRET), 'UNAUTHENTICATED'],
  ['that has expired', OLD, 'UNAUTHENTICATED'],
  ['that would inject cookie attributes', 'x; Path=/', 'INVALID_ARGUMENT'],
])('sign-in with a token %s fails with the reason and sets no cookie', async (_, token, code) => {
  const { status, cookie, body } = await signIn(token);
  expect(status).toBeGreaterThanOrEqual(400);
  expect([cookie, body.code]).toEqual(['', code]);
  expect(redact(body.detail)).toMatchSnapshot();
});

test("a cross-site request is not authenticated by the user's UI session", async () => {
  const session = credentialsOf(await signIn(ANN));
  const strangers: readonly [string, Headers][] = [
    ['GET', { origin: 'http://evil.example' }],
    ['GET', { 'sec-fetch-site': 'same-site' }],
    ['PUT', {}],
    ['PUT', { origin: 'http://evil.example' }],
  ];
  for (const [method, headers] of strangers) {
    const path = method === 'GET' ? '/ui/views/overview' : '/api/v1/nodes/x';
    const { status, body } = await ask(method, path, { ...headers, ...session });
    expect([method, headers, status, body.code]).toEqual([method, headers, 401, 'UNAUTHENTICATED']);
  }
  const foreign = { ...own(), origin: 'http://evil.example' };
  expect((await signIn(ANN, foreign)).status).toBe(403);
  const form = { ...own(), 'content-type': 'application/x-www-form-urlencoded' };
  expect((await signIn(ANN, form)).status).toBe(400);
});

test('neither the session cookie nor the session key authenticates alone, or as a bearer token', async () => {
  const session = credentialsOf(await signIn(ANN));
  const other = credentialsOf(await signIn(ANN));
  const { cookie, [UI_SESSION_HEADER]: key } = session;
  const attempts: readonly Headers[] = [
    { cookie },
    { [UI_SESSION_HEADER]: key },
    { ...other, cookie },
    { authorization: `Bearer ${cookie.split('=')[1]}` },
    { authorization: `Bearer ${key}` },
  ];
  for (const headers of attempts)
    expect([headers, await statusWith(headers)]).toEqual([headers, 401]);
  expect(await statusWith(session)).toBe(200);
});

test('signing in on another port of the same host sets a separate cookie that is valid only on that port', async () => {
  const here = credentialsOf(await signIn(ANN));
  const origin = `http://${harness.member.protocolServers[2]!.address}`;
  const response = await fetch(`${origin}/ui/session`, {
    method: 'POST',
    headers: { origin, 'content-type': 'application/json' },
    body: JSON.stringify({ token: ANN }),
  });
  const cookie = response.headers.get('set-cookie')!;
  const there = credentialsOf({ status: response.status, cookie, body: await response.json() });
  expect(there.cookie.split('=')[0]).not.toBe(here.cookie.split('=')[0]);
  const both = `${there.cookie}; ${here.cookie}`;
  expect(await statusWith({ ...here, cookie: both })).toBe(200);
  expect(await statusWith({ ...there, cookie: both })).toBe(401);
});

const hashOf = (secret: string) => createHash('sha256').update(secret).digest('hex');

function setToken(name: string, fields: Outgoing<AccessRule>) {
  const rule = { kind: 'token', name, roles: ['looker'], hash: hashOf(SECRET), ...fields };
  const authorization = `Bearer ${formatToken('root', SECRET)}`;
  return harness.call(services.Access.SetRule, { rule }, { authorization });
}

const LIFETIME_MS = 20_000;
const ENDINGS: Readonly<Record<string, (name: string, session: Headers) => Promise<unknown>>> = {
  'sign-out': (_, session) => ask('DELETE', '/ui/session', { ...own(), ...session }),
  revocation: (name) => admin.admin.access.remove('token', name),
  rotation: (name) => setToken(name, { hash: hashOf('another secret') }),
  expiry: () => harness.time.advance(LIFETIME_MS),
};

test.each(Object.keys(ENDINGS))('%s ends a UI session and closes its open streams', async (name) => {
  const expiresAt = name === 'expiry' ? Math.round(harness.time.wallMs()) + LIFETIME_MS : 0;
  await setToken(name, { expiresAt });
  const session = credentialsOf(await signIn(formatToken(name, SECRET)));
  const headers = { ...session, accept: 'text/event-stream' };
  const response = await fetch(`http://${address}/ui/views/overview`, { headers });
  const events = new EventStream(response, new AbortController());
  expect(await events.next('view')).toBeDefined();
  await ENDINGS[name]!(name, session);
  await harness.time.advance(KEEP_ALIVE_MS);
  expect(await events.next('problem')).toBeDefined();
  expect(await events.next()).toBeUndefined();
  const refused = statusWith(session);
  await harness.time.advanceUntil(refused);
  expect(await refused).toBe(401);
});
