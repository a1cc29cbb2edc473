/** Goal: whoever has a token signs in once, nobody else's page speaks for him, and what he may not see is not shown. */
import { createHash } from 'node:crypto';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { tokenText } from '../../../../src/codec/token.js';
import { openHttpDoor } from '../../../../src/doors/http/server.js';
import type { AccessRule } from '../../../../src/gen/index.js';
import { services } from '../../../../src/rpc/definitions.js';
import type { Outgoing } from '../../../../src/rpc/shapes.js';
import { Harness } from '../../../support/doors/grpc/harness.js';
import { redact } from '../../../support/redact.js';

const SECRET = 's'.repeat(43);
const ANN = tokenText('ann', SECRET);
const OLD = tokenText('old', SECRET);

let harness: Harness;
let address: string;
beforeAll(async () => {
  harness = await Harness.start({ further: [openHttpDoor] });
  address = harness.member.doors[1]!.address;
  const hash = createHash('sha256').update(SECRET).digest('hex');
  const set = (rule: Outgoing<AccessRule>) => harness.call(services.Access.SetRule, { rule });
  await set({ kind: 'token', name: 'root', roles: ['admin'], hash });
  await set({ kind: 'role', name: 'looker', grants: ['read *'] });
  await set({ kind: 'token', name: 'ann', roles: ['looker'], hash });
  await set({ kind: 'token', name: 'old', roles: ['looker'], hash, endsAt: Date.now() - 1_000 });
  const rule = { kind: 'mode', mode: 'enforce' };
  const asked = { rule, acceptStrangersAsMembers: true, acceptLosses: true };
  await harness.call(services.Access.SetRule, asked, {
    authorization: `Bearer ${tokenText('root', SECRET)}`,
  });
});
afterAll(() => harness.stop());

type Headers = Readonly<Record<string, string>>;

interface Answer {
  readonly status: number;
  readonly cookie: string;
  // biome-ignore lint/suspicious/noExplicitAny: what a browser sees that knows no types.
  readonly body: any;
}

/** As a browser: it says which page asks, and under which name. */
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

test('a token becomes a cookie of the page, which sees and may what the token may', async () => {
  expect(await ask('GET', '/ui/views/now')).toMatchObject({
    status: 401,
    body: { code: 'UNAUTHENTICATED' },
  });
  const signed = await signIn(ANN);
  expect(signed.status).toBe(204);
  expect(signed.cookie).toMatch(
    /^rollcall_\w{16}=rct_.*; Path=\/a\/b\/; HttpOnly; SameSite=Strict$/,
  );
  const [cookie = ''] = signed.cookie.split(';');
  const { status, body } = await ask('GET', '/ui/views/now', { cookie });
  expect([status, body.frame.who]).toEqual([200, 'token:ann']);
  expect(body.frame.may).toEqual({ operate: false, write: false, readValues: true });
  expect(body.unseen).toMatchInlineSnapshot(
    `"Events of instances and members are shown in the default namespace, to those who may operate the cluster."`,
  );
  const out = await ask('DELETE', '/a/b/ui/session', { ...own(), cookie });
  expect(out.cookie).toMatch(/=; Path=\/a\/b\/; .*Max-Age=0$/);
});

test('behind TLS the cookie goes over nothing else', async () => {
  const headers = { ...own(), origin: `https://${address}` };
  expect((await signIn(ANN, headers)).cookie).toMatch(/; Secure$/);
});

test.each([
  ['that was never made', tokenText('bo', SECRET), 'UNAUTHENTICATED'],
  ['that has ended', OLD, 'UNAUTHENTICATED'],
  ['that would end the cookie', 'x; Path=/', 'INVALID_ARGUMENT'],
])('a token %s signs nobody in, and he hears why', async (_, token, code) => {
  const { status, cookie, body } = await signIn(token);
  expect(status).toBeGreaterThanOrEqual(400);
  expect([cookie, body.code]).toEqual(['', code]);
  expect(redact(body.detail)).toMatchSnapshot();
});

test("another page's question is not asked in his name", async () => {
  const [cookie = ''] = (await signIn(ANN)).cookie.split(';');
  const strangers: readonly [string, Headers][] = [
    ['GET', { origin: 'http://evil.example' }],
    ['GET', { 'sec-fetch-site': 'same-site' }],
    ['PUT', {}],
    ['PUT', { origin: 'http://evil.example' }],
  ];
  for (const [method, headers] of strangers) {
    const path = method === 'GET' ? '/ui/views/now' : '/api/v1/values/x';
    const { status, body } = await ask(method, path, { ...headers, cookie });
    expect([method, headers, status, body.code]).toEqual([method, headers, 401, 'UNAUTHENTICATED']);
  }
  const foreign = { ...own(), origin: 'http://evil.example' };
  expect((await signIn(ANN, foreign)).status).toBe(403);
  const form = { ...own(), 'content-type': 'application/x-www-form-urlencoded' };
  expect((await signIn(ANN, form)).status).toBe(400);
});
