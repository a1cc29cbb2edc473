/**
 * Tests what happens to a client that waits for changes when its token or the access rules change,
 * for every protocol that can wait.
 */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { LongPollLimiter } from '../../../src/protocols/http-common/request-limits.js';
import { connect } from '../../support/client/connect.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { AUDIENCE, TestIssuer } from '../../support/security/issuer.js';

const MARKER = 'written-after-the-wait';
const TTL_MS = 30_000;
const WAIT = 'wait=5m';

let harness: Harness;
let admin: ReturnType<typeof connect>;
let [rest, consul, adminToken] = ['', '', ''];
let caseCount = 0;

beforeAll(async () => {
  harness = await Harness.start({ extraListeners: [startHttpServer, startConsulServer] });
  const [, http, compat] = harness.member.protocolServers;
  [rest, consul] = [`http://${http!.address}/api/v1`, `http://${compat!.address}/v1`];
  await using bootstrapClient = connect(harness.address);
  adminToken = await bootstrapClient.admin.access.createToken('ann', { roles: ['admin'] });
  admin = connect(harness.address, { token: adminToken });
  await admin.admin.access.setRole('reader', ['read /']);
  await admin.admin.access.setMode('enforce', {
    allowDeregistrations: true,
    allowUnauthenticatedPeers: true,
  });
});

afterAll(async () => {
  await admin.close();
  await harness.stop();
});

const toHeaders = (token: string) => ({ authorization: `Bearer ${token}` });
const get = (url: string, token: string) => fetch(url, { headers: toHeaders(token) });

/** Starts to wait, and resolves once the member is waiting. */
type StartWait = (name: string, token: string) => Promise<Waiter>;

interface Waiter {
  /** Resolves with everything received, once that includes MARKER or the wait has ended. */
  readonly received: Promise<string>;
}

/** Sends a blocking query with the index of an earlier response. */
async function block(token: string, url: string, toQuery: (response: Response) => Promise<string>) {
  const query = await toQuery(await get(url, token));
  const acquireWait = vi.spyOn(LongPollLimiter.prototype, 'acquire');
  const received = get(`${url}${query}&${WAIT}`, token).then((response) => response.text());
  await eventually(() => acquireWait.mock.calls.length > 0);
  acquireWait.mockRestore();
  return { received };
}

const blockOnConsul = (token: string, path: string) =>
  block(token, `${consul}${path}`, async ({ headers }) => `index=${headers.get('x-consul-index')}`);

async function readUntilMarker(chunks: AsyncIterable<string>): Promise<string> {
  let text = '';
  try {
    for await (const chunk of chunks) {
      // A node event has its value in base64.
      text += chunk.replaceAll(btoa(MARKER), MARKER);
      if (text.includes(MARKER)) break;
    }
  } catch {
    // A gRPC stream ends with an error.
  }
  return text;
}

async function streamEvents(token: string, path: string): Promise<Waiter> {
  const { body } = await get(`${rest}${path}`, token);
  return { received: readUntilMarker(body!.pipeThrough(new TextDecoderStream())) };
}

const WAITS: Readonly<Record<string, StartWait>> = {
  'a Consul KV query': (name, token) => blockOnConsul(token, `/kv/${name}?raw&`),
  'a Consul health query': (name, token) => blockOnConsul(token, `/health/service/${name}?`),
  'a Consul catalog query': (name, token) =>
    blockOnConsul(token, `/catalog/services?filter=ServiceName=="${name}"&`),
  'a REST long poll': (name, token) =>
    block(token, `${rest}/services/${name}?`, async (response) => {
      return `after=${((await response.json()) as { changed: number }).changed}`;
    }),
  'a service event stream': (name, token) => streamEvents(token, `/services/${name}?watch=true`),
  'a node event stream': (name, token) => streamEvents(token, `/nodes/kv/${name}?watch=true`),
  'a gRPC subscription': async (service, token) => {
    const messages = harness.openServerStream(
      services.Catalog.Subscribe,
      { service },
      toHeaders(token),
    );
    await messages.next();
    async function* readAll() {
      for (;;) yield JSON.stringify(await messages.next());
    }
    return { received: readUntilMarker(readAll()) };
  },
};

async function write(name: string, value: string): Promise<void> {
  const put = async (url: string, body: string) => {
    const headers = { ...toHeaders(adminToken), 'content-type': 'application/json' };
    const response = await fetch(url, { method: 'PUT', headers, body });
    expect(response.status, await response.text()).toBe(200);
  };
  await put(`${consul}/kv/${name}`, value);
  const instance = { address: '10.0.0.1', port: 80, tags: { [value]: '' } };
  await put(`${rest}/services/${name}/instances/${value}?ttl=10m`, JSON.stringify(instance));
}

describe.each(Object.entries(WAITS))('%s', (_, startWait) => {
  async function setUp(ttlMs?: number) {
    const name = `case-${caseCount++}`;
    await write(name, 'first');
    const token = await admin.admin.access.createToken(name, { roles: ['reader'], ttlMs });
    return { name, ...(await startWait(name, token)) };
  }

  test('receives nothing once its token is replaced as leaked', async () => {
    const { name, received } = await setUp();
    await admin.admin.access.createToken(name, { roles: ['reader'], overlapMs: 0 });
    await write(name, MARKER);
    expect(await received).not.toContain(MARKER);
  });

  test('receives nothing once its token has expired', async () => {
    const { name, received } = await setUp(harness.time.wallMs() - Date.now() + TTL_MS);
    await harness.time.advance(TTL_MS + 5_000);
    await write(name, MARKER);
    expect(await received).not.toContain(MARKER);
  });

  test('is not disturbed by the creation of another token', async () => {
    const { name, received } = await setUp();
    const other = await admin.admin.access.createToken(`${name}-other`, { roles: ['reader'] });
    await get(`${rest}/services/${name}`, other);
    await harness.time.advance(6_000);
    await write(name, MARKER);
    expect(await received).toContain(MARKER);
  });
});

test('a JWT that one listener has verified works on the others while its issuer is down', async () => {
  const issuer = await TestIssuer.start();
  const { access } = admin.admin;
  await access.setIssuer('corp', { issuer: issuer.url, audience: AUDIENCE });
  await access.setRoles('jwt:corp:*', ['reader']);
  const jwt = await issuer.sign({ sub: 'app' });
  expect((await get(`${rest}/services/web`, jwt)).status).toBe(200);
  await issuer.stop();
  expect((await get(`${consul}/health/service/web`, jwt)).status).toBe(200);
  await harness.call(services.Catalog.Instances, { service: 'web' }, toHeaders(jwt));
});
