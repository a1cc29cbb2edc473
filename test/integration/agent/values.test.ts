/** Tests reads and watches of values through the agent's REST API, beside those of a member. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { connect } from '../../support/client/connect.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { Harness } from '../../support/protocols/grpc/harness.js';
import { EventStream } from '../../support/protocols/http/harness.js';

let harness: Harness;
let memberHttp: string;
let admin: Client;
let proxy: FaultProxy;
let agent: Awaited<ReturnType<typeof startAgentApis>>;
let webToken: string;

beforeAll(async () => {
  harness = await Harness.start({ extraListeners: [startHttpServer] });
  memberHttp = harness.member.protocolServers[1]!.address;
  admin = connect(harness.address, { token: (await harness.readDataFile('owner.token')).trim() });
  const { access } = admin.admin;
  const token = await access.createToken('agent', { roles: ['admin'] });
  webToken = await access.createToken('web', { service: 'web' });
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  await admin.put('/config/web/limit', '1');
  await admin.transact((t) => t.set('/config/web/limit', '2'), { actor: 'ann' });
  await admin.put('/config/web/binary', Uint8Array.of(0xff, 0));
  await admin.put('/config/other/secret', 'x');
  proxy = await FaultProxy.start({ target: harness.address });
  agent = await startAgentApis([proxy.address], { token });
});

afterAll(async () => {
  await agent.close();
  await proxy.close();
  await admin.close();
  await harness.stop();
});

interface RequestOptions {
  readonly at?: string;
  readonly token?: string | null;
  readonly headers?: Record<string, string>;
  readonly signal?: AbortSignal;
}

function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { at = agent.at.http, token = webToken, signal = null } = options;
  const headers = { ...options.headers, ...(token && { authorization: `Bearer ${token}` }) };
  return fetch(`http://${at}/api/v1/nodes${path}`, { headers, signal });
}

async function watch(path: string, options: RequestOptions = {}): Promise<EventStream> {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const { signal } = abort;
  const response = await request(`${path}?watch=true&recursive=true`, { ...options, signal });
  expect(response.status).toBe(200);
  return new EventStream(response, abort);
}

async function readRevision(stream: EventStream): Promise<number> {
  return (await stream.next('events'))!.data.revision as number;
}

test.each([
  '/config/web/limit',
  '/config/web/binary',
  '/config/web?list=true&withData=true',
  '/config/web?list=true&recursive=true&limit=2',
  '/config/web?list=true&after=binary',
])('GET %s has the response of a member', async (path) => {
  const read = async (at: string) => {
    const response = await request(path, { at });
    const headers = ['etag', 'content-type'].map((name) => response.headers.get(name));
    return [response.status, headers, Buffer.from(await response.arrayBuffer()).toString('latin1')];
  };
  const expected = await read(memberHttp);
  expect(expected[0]).toBe(200);
  expect(await read(agent.at.http)).toEqual(expected);
});

test('the history has the values of a member, which can be read by revision', async () => {
  const read = async (at: string) =>
    (await (await request('/config/web/limit?history=true', { at })).json()) as {
      values: { revision: number }[];
    };
  const { values } = await read(memberHttp);
  expect(await read(agent.at.http)).toEqual({ values });
  expect(await (await request(`/config/web/limit?at=${values.at(-1)!.revision}`)).text()).toBe('1');
});

test.each([
  ['a missing node', '/config/web/missing', undefined, 404],
  ['the list of a missing node', '/config/web/missing?list=true', undefined, 404],
  ['an invalid path', '/config/web//x', undefined, 400],
  ["another service's value", '/config/other/secret', undefined, 403],
  ["a watch of another service's value", '/config/other/secret?watch=true', undefined, 403],
  ['a value without a token', '/config/web/limit', null, 403],
  ['a watch without a token', '/config/web/limit?watch=true', null, 403],
  ['a value with an unknown token', '/config/web/limit', `rct_web.${'a'.repeat(43)}`, 401],
])('a request for %s fails, although the agent is an admin', async (_, path, token, status) => {
  expect((await request(path, token === undefined ? {} : { token })).status).toBe(status);
});

test('a watch has the events of a member, and each resumes from the ID of the other', async () => {
  await admin.put('/config/web/same/a', '1');
  const addresses = [agent.at.http, memberHttp];
  const streams = await Promise.all(addresses.map((at) => watch('/config/web/same', { at })));
  const expectSame = async (name: string) => {
    const [actual, expected] = await Promise.all(streams.map((stream) => stream.next(name)));
    expect(actual).toEqual(expected);
  };
  await expectSame('snapshot');
  await admin.transact((t) => t.delete('/config/web/same/a').create('/config/web/same/b', '2'));
  await expectSame('events');
  const { revision } = await admin.set('/config/web/same/b', '3');
  for (const [i, at] of addresses.entries()) {
    const headers = { 'last-event-id': streams[1 - i]!.lastId };
    const resumed = await watch('/config/web/same', { at, headers });
    expect(await resumed.next()).toMatchObject({ event: 'events', data: { revision } });
  }
});

test('a watch that resumes from another cluster epoch starts with a snapshot', async () => {
  const { id } = (await (await watch('/config/web/limit')).next('snapshot'))!;
  await admin.set('/config/web/limit', '3');
  const headers = { 'last-event-id': id.replace(/^./, (digit) => (digit === '1' ? '2' : '1')) };
  expect(await (await watch('/config/web/limit', { headers })).next()).toMatchObject({
    event: 'snapshot',
    data: { resync: true, epochChanged: true },
  });
});

test('a watch reports an outage, and then delivers the changes that it missed', async () => {
  const stream = await watch('/config/web/outage');
  await stream.next('snapshot');
  proxy.refuse();
  proxy.closeConnections();
  const { revision } = await admin.create('/config/web/outage');
  await stream.next('stale');
  proxy.heal();
  expect(await stream.next()).toMatchObject({ event: 'events', data: { revision } });
  expect(await stream.next()).toMatchObject({ event: 'live' });
});

test('revoking a token ends its watch', async () => {
  const token = await admin.admin.access.createToken('revoked', { service: 'web' });
  const stream = await watch('/config/web/limit', { token });
  await stream.next('snapshot');
  await admin.admin.access.remove('token', 'revoked');
  expect((await stream.next('problem'))?.data).toMatchObject({ code: 'UNAUTHENTICATED' });
});

test('a client that pauses its reading gets every change once, in order', async () => {
  await admin.create('/config/web/slow');
  const stream = await watch('/config/web/slow');
  await stream.next('snapshot');
  const revisions: number[] = [];
  for (let i = 0; i < 30; i++)
    revisions.push((await admin.set('/config/web/slow', 'x'.repeat(500_000))).revision);
  for (const revision of revisions) expect(await readRevision(stream)).toBe(revision);
});

test('a watch of a subtree above the limit fails with 413', async () => {
  for (let i = 0; i < 12; i++) await admin.put(`/config/web/large/${i}`, 'x'.repeat(500_000));
  expect((await request('/config/web/large?watch=true&recursive=true')).status).toBe(413);
  expect((await (await watch('/config/web/large/0')).next())?.event).toBe('snapshot');
});

test.each(['/nodes/config/web/limit', '/services/web'])(
  'a member and the agent send heartbeat events on the stream of %s, if asked',
  async (path) => {
    const abort = new AbortController();
    onTestFinished(() => abort.abort());
    const options = { headers: { authorization: `Bearer ${webToken}` }, signal: abort.signal };
    const check = async (at: string) => {
      const url = `http://${at}/api/v1${path}?watch=true&heartbeatIntervalMs=`;
      const rejection = await fetch(`${url}249`, options);
      expect(await rejection.json()).toMatchObject({ detail: expect.stringContaining('is 249') });
      const stream = new EventStream(await fetch(`${url}250`, options), abort);
      expect(await stream.next('heartbeat')).toMatchObject({ data: {} });
    };
    await Promise.all([memberHttp, agent.at.http].map(check));
  },
);
