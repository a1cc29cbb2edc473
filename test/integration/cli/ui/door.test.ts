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
import { UI_RELAY_HEADER } from '../../../../src/model/ui-headers.js';
import { sendRaw } from '../../../support/protocols/http/raw-request.js';

interface Heard {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: string;
}

/** Starts a fake member that echoes each request as JSON. */
async function startMember(
  name: string,
): Promise<{ readonly place: string; readonly server: Server }> {
  const server = createServer(async (asked, answer) => {
    const { method = '', url = '', headers } = asked;
    const heard: Heard = { method, url, headers, body: await text(asked) };
    answer.writeHead(200, { 'content-type': 'application/json', 'set-cookie': 'a=b' });
    answer.end(JSON.stringify({ name, ...heard }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return { place: `127.0.0.1:${(server.address() as AddressInfo).port}`, server };
}

async function open(places: readonly string[]): Promise<UiServer> {
  const relay = new Relay({
    addresses: async () => places,
    headersFor: () => ({ authorization: 'Bearer rct_ann', 'rollcall-namespace': 'staging' }),
    secureContext: undefined,
  });
  const door = await startUiServer(relay);
  onTestFinished(() => door.close());
  return door;
}

interface Answer {
  readonly status: number;
  readonly cookie: string;
  readonly said: string;
}

function ask(
  url: string,
  headers: Readonly<Record<string, string>> = {},
  method = 'GET',
  body = '',
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const call = request(url, { method, headers }, async (answer) => {
      const [cookie = ''] = answer.headers['set-cookie'] ?? [];
      resolve({ status: answer.statusCode!, cookie, said: await text(answer) });
    });
    call.once('error', reject).end(body);
  });
}

/** The headers that the UI sends once the browser has opened the printed address. */
function credentialsOf({ cookie, said }: Answer) {
  return { cookie: cookie.split(';')[0]!, [UI_RELAY_HEADER]: /'([\w-]{43})'/.exec(said)![1]! };
}

test('the URL printed by `rollcall ui` works only once, for one browser', async () => {
  const { place } = await startMember('r1');
  const door = await open([place]);
  const { origin } = new URL(door.address);
  expect((await ask(`${origin}/ui/`)).status).toBe(403);
  const first = await ask(door.address);
  expect(first).toMatchObject({
    status: 200,
    cookie: expect.stringMatching(/HttpOnly; SameSite=Strict$/),
  });
  expect((await ask(door.address)).status).toBe(403);
  const session = credentialsOf(first);
  expect((await ask(door.address, session)).status).toBe(200);
  const seen = JSON.parse((await ask(`${origin}/ui/views/now?x=1`, session)).said);
  expect(seen).toMatchObject({
    name: 'r1',
    method: 'GET',
    url: '/ui/views/now?x=1',
    headers: { authorization: 'Bearer rct_ann', 'rollcall-namespace': 'staging', host: place },
  });
  expect(seen.headers.cookie).toBeUndefined();
  expect(seen.headers[UI_RELAY_HEADER]).toBeUndefined();
});

test('`rollcall ui` rejects cross-origin requests and foreign Host headers even with a valid cookie', async () => {
  const { place } = await startMember('r1');
  const door = await open([place]);
  const { origin, port } = new URL(door.address);
  const session = credentialsOf(await ask(door.address));
  const write = (headers: Readonly<Record<string, string>>) =>
    ask(`${origin}/api/v1/nodes/x`, { ...session, ...headers }, 'PUT', 'new');
  expect((await write({ origin: 'http://evil.example' })).status).toBe(403);
  expect((await write({ 'sec-fetch-site': 'same-site' })).status).toBe(403);
  expect((await ask(`${origin}/ui/`, { ...session, host: `evil.example:${port}` })).status).toBe(
    403,
  );
  const own = await write({ origin, 'sec-fetch-site': 'same-origin' });
  expect(JSON.parse(own.said)).toMatchObject({ method: 'PUT', body: 'new' });
});

test('`rollcall ui` fails over from a dead or hanging member, and sends a write only once', async () => {
  const [dead, well] = [await startMember('r1'), await startMember('r2')];
  const deaf = createServer(() => {});
  let heard = 0;
  deaf.on('request', () => heard++);
  await new Promise<void>((resolve) => deaf.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void deaf.close());
  onTestFinished(() => deaf.closeAllConnections());
  dead.server.close();
  dead.server.closeAllConnections();
  const silent = `127.0.0.1:${(deaf.address() as AddressInfo).port}`;
  const door = await open([dead.place, silent, well.place]);
  const { origin } = new URL(door.address);
  const session = credentialsOf(await ask(door.address));
  const first = JSON.parse((await ask(`${origin}/ui/views/now`, session)).said);
  expect([first.name, heard]).toEqual(['r2', 1]);
  const write = await ask(`${origin}/api/v1/nodes/x`, { ...session, origin }, 'PUT', 'new');
  expect([JSON.parse(write.said).name, heard]).toEqual(['r2', 1]);
});

test('`rollcall ui` responds with 503 and a displayable reason when no member is reachable', async () => {
  const { place, server } = await startMember('r1');
  server.close();
  server.closeAllConnections();
  const door = await open([place]);
  const session = credentialsOf(await ask(door.address));
  const { status, said } = await ask(`${new URL(door.address).origin}/ui/views/now`, session);
  expect([status, JSON.parse(said)]).toMatchObject([
    503,
    { code: 'UNAVAILABLE', detail: expect.stringContaining(place) },
  ]);
});

test('the cookie alone, which browsers also send to other ports, grants access only to static UI files', async () => {
  const door = await open([(await startMember('r1')).place]);
  const { origin } = new URL(door.address);
  const { cookie, [UI_RELAY_HEADER]: key } = credentialsOf(await ask(door.address));
  const statusOf = async (path: string, method = 'GET') =>
    (await ask(`${origin}${path}`, { cookie }, method)).status;
  for (const path of ['/ui/', '/ui/assets/page-AB12.js']) expect(await statusOf(path)).toBe(200);
  for (const path of ['/ui/views/now', '/api/v1/nodes/x', '/api/v1/nodes/x/ui/'])
    expect([path, await statusOf(path)]).toEqual([path, 403]);
  expect(await statusOf('/api/v1/nodes/x', 'PUT')).toBe(403);
  expect((await ask(door.address, { cookie })).said).not.toContain(key);
});

test.each(['http://other.example/ui/', '//other.example/ui/', '/\\other.example/ui/', '*'])(
  '`rollcall ui` rejects the request target %s with 400 and does not forward it',
  async (target) => {
    const { place, server } = await startMember('r1');
    let forwarded = 0;
    server.on('request', () => forwarded++);
    const door = await open([place]);
    const headers = credentialsOf(await ask(door.address));
    const { status } = await sendRaw(new URL(door.address).host, target, { headers });
    expect([status, forwarded]).toEqual([400, 0]);
  },
);

test('an event stream is relayed with chunked encoding while it is open', async () => {
  const { place, server } = await startMember('r1');
  const door = await open([place]);
  const headers = credentialsOf(await ask(door.address));
  server.removeAllListeners('request').on('request', (_, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: 1\n\n');
  });
  const call = request(`${new URL(door.address).origin}/ui/views/now`, { headers }).end();
  const [response] = await once(call, 'response');
  expect(response.headers['transfer-encoding']).toBe('chunked');
  expect(String(await once(response, 'data'))).toBe('data: 1\n\n');
  response.destroy();
});
