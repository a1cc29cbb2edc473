/**
 * Tests that `rollcall ui` serves the web UI to a single browser, adds the token to forwarded
 * requests, and fails over when a member dies or hangs.
 */
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { Relay, startUiServer, type UiServer } from '../../../../src/cli/commands/ui.js';
import { UI_RELAY_HEADER } from '../../../../src/common/model/ui-headers.js';
import { sendRaw } from '../../../support/protocols/http/raw-request.js';

interface ReceivedRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

/** Starts a fake member that echoes each request as JSON. */
async function startMember(
  name: string,
): Promise<{ readonly address: string; readonly server: Server }> {
  const server = createServer(async (incoming, response) => {
    const { method = '', url = '', headers } = incoming;
    const received: ReceivedRequest = { method, url, headers, body: await text(incoming) };
    response.writeHead(200, { 'content-type': 'application/json', 'set-cookie': 'a=b' });
    response.end(JSON.stringify({ name, ...received }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, server };
}

async function startUiProxy(places: readonly string[]): Promise<UiServer> {
  const relay = new Relay({
    addresses: async () => places,
    headersFor: () => ({ authorization: 'Bearer rct_ann', 'rollcall-namespace': 'staging' }),
    secureContext: undefined,
  });
  const uiServer = await startUiServer(relay);
  onTestFinished(() => uiServer.close());
  return uiServer;
}

interface HttpResult {
  readonly status: number;
  readonly cookie: string;
  readonly body: string;
}

function sendRequest(
  url: string,
  headers: Readonly<Record<string, string>> = {},
  method = 'GET',
  body = '',
): Promise<HttpResult> {
  return new Promise((resolve, reject) => {
    const call = request(url, { method, headers }, async (response) => {
      const [cookie = ''] = response.headers['set-cookie'] ?? [];
      resolve({ status: response.statusCode!, cookie, body: await text(response) });
    });
    call.once('error', reject).end(body);
  });
}

/** The headers that the UI sends once the browser has opened the printed address. */
function extractCredentials({ cookie, body }: HttpResult) {
  return { cookie: cookie.split(';')[0]!, [UI_RELAY_HEADER]: /'([\w-]{43})'/.exec(body)![1]! };
}

test('the URL printed by `rollcall ui` works only once, for one browser', async () => {
  const { address } = await startMember('r1');
  const uiServer = await startUiProxy([address]);
  const { origin } = new URL(uiServer.address);
  expect((await sendRequest(`${origin}/ui/`)).status).toBe(403);
  const first = await sendRequest(uiServer.address);
  expect(first).toMatchObject({
    status: 200,
    cookie: expect.stringMatching(/HttpOnly; SameSite=Strict$/),
  });
  expect((await sendRequest(uiServer.address)).status).toBe(403);
  const session = extractCredentials(first);
  expect((await sendRequest(uiServer.address, session)).status).toBe(200);
  const forwardedRequest = JSON.parse(
    (await sendRequest(`${origin}/ui/views/now?x=1`, session)).body,
  );
  expect(forwardedRequest).toMatchObject({
    name: 'r1',
    method: 'GET',
    url: '/ui/views/now?x=1',
    headers: { authorization: 'Bearer rct_ann', 'rollcall-namespace': 'staging', host: address },
  });
  expect(forwardedRequest.headers.cookie).toBeUndefined();
  expect(forwardedRequest.headers[UI_RELAY_HEADER]).toBeUndefined();
});

test('`rollcall ui` rejects cross-origin requests and foreign Host headers even with a valid cookie', async () => {
  const { address } = await startMember('r1');
  const uiServer = await startUiProxy([address]);
  const { origin, port } = new URL(uiServer.address);
  const session = extractCredentials(await sendRequest(uiServer.address));
  const write = (headers: Readonly<Record<string, string>>) =>
    sendRequest(`${origin}/api/v1/nodes/x`, { ...session, ...headers }, 'PUT', 'new');
  expect((await write({ origin: 'http://evil.example' })).status).toBe(403);
  expect((await write({ 'sec-fetch-site': 'same-site' })).status).toBe(403);
  expect(
    (await sendRequest(`${origin}/ui/`, { ...session, host: `evil.example:${port}` })).status,
  ).toBe(403);
  const sameOriginResponse = await write({ origin, 'sec-fetch-site': 'same-origin' });
  expect(JSON.parse(sameOriginResponse.body)).toMatchObject({ method: 'PUT', body: 'new' });
});

test('`rollcall ui` fails over from a dead or hanging member, and sends a write only once', async () => {
  const [dead, healthy] = [await startMember('r1'), await startMember('r2')];
  const hangingServer = createServer(() => {});
  let hangingRequestCount = 0;
  hangingServer.on('request', () => hangingRequestCount++);
  await new Promise<void>((resolve) => hangingServer.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void hangingServer.close());
  onTestFinished(() => hangingServer.closeAllConnections());
  dead.server.close();
  dead.server.closeAllConnections();
  const hangingAddress = `127.0.0.1:${(hangingServer.address() as AddressInfo).port}`;
  const uiServer = await startUiProxy([dead.address, hangingAddress, healthy.address]);
  const { origin } = new URL(uiServer.address);
  const session = extractCredentials(await sendRequest(uiServer.address));
  const first = JSON.parse((await sendRequest(`${origin}/ui/views/now`, session)).body);
  expect([first.name, hangingRequestCount]).toEqual(['r2', 1]);
  const write = await sendRequest(`${origin}/api/v1/nodes/x`, { ...session, origin }, 'PUT', 'new');
  expect([JSON.parse(write.body).name, hangingRequestCount]).toEqual(['r2', 1]);
});

test('`rollcall ui` responds with 503 and a displayable reason when no member is reachable', async () => {
  const { address, server } = await startMember('r1');
  server.close();
  server.closeAllConnections();
  const uiServer = await startUiProxy([address]);
  const session = extractCredentials(await sendRequest(uiServer.address));
  const { status, body } = await sendRequest(
    `${new URL(uiServer.address).origin}/ui/views/now`,
    session,
  );
  expect([status, JSON.parse(body)]).toMatchObject([
    503,
    { code: 'UNAVAILABLE', detail: expect.stringContaining(address) },
  ]);
});

test('`rollcall ui` serves only static files to a request that has the session cookie but not the secret header', async () => {
  const uiServer = await startUiProxy([(await startMember('r1')).address]);
  const { origin } = new URL(uiServer.address);
  const { cookie, [UI_RELAY_HEADER]: key } = extractCredentials(
    await sendRequest(uiServer.address),
  );
  const fetchStatus = async (path: string, method = 'GET') =>
    (await sendRequest(`${origin}${path}`, { cookie }, method)).status;
  for (const path of ['/ui/', '/ui/assets/page-AB12.js']) expect(await fetchStatus(path)).toBe(200);
  for (const path of ['/ui/views/now', '/api/v1/nodes/x', '/api/v1/nodes/x/ui/'])
    expect([path, await fetchStatus(path)]).toEqual([path, 403]);
  expect(await fetchStatus('/api/v1/nodes/x', 'PUT')).toBe(403);
  expect((await sendRequest(uiServer.address, { cookie })).body).not.toContain(key);
});

test.each(['http://other.example/ui/', '//other.example/ui/', '/\\other.example/ui/', '*'])(
  '`rollcall ui` rejects the request target %s with 400 and does not forward it',
  async (target) => {
    const { address, server } = await startMember('r1');
    let forwarded = 0;
    server.on('request', () => forwarded++);
    const uiServer = await startUiProxy([address]);
    const headers = extractCredentials(await sendRequest(uiServer.address));
    const { status } = await sendRaw(new URL(uiServer.address).host, target, { headers });
    expect([status, forwarded]).toEqual([400, 0]);
  },
);

test('`rollcall ui` forwards server-sent events to the browser as they arrive, before the stream ends', async () => {
  const { address, server } = await startMember('r1');
  const uiServer = await startUiProxy([address]);
  const headers = extractCredentials(await sendRequest(uiServer.address));
  server.removeAllListeners('request').on('request', (_, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: 1\n\n');
  });
  const call = request(`${new URL(uiServer.address).origin}/ui/views/now`, { headers }).end();
  const [response] = await once(call, 'response');
  expect(response.headers['transfer-encoding']).toBe('chunked');
  expect(String(await once(response, 'data'))).toBe('data: 1\n\n');
  response.destroy();
});
