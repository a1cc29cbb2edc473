/** Tests shared penalties with a real member, real servers and the SDK. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttp2Server, connect as dial } from 'node:http2';
import type { AddressInfo, Server as NetServer } from 'node:net';
import { promisify } from 'node:util';
import { Client, credentials, Server, ServerCredentials, status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Discovery, RegistrationTarget } from '../../../src/client/index.js';
import { createGrpcTarget } from '../../../src/client/integrations/grpc/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { connect } from '../../support/client/connect.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const OPTIONS = { id: 'bad', address: '127.0.0.1', signals: false, sessionTimeoutMs: 600_000 };

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

/** Returns a client, once the service has four healthy instances. */
async function setUp(service: string) {
  const client = connect(harness.address);
  onTestFinished(() => client.close());
  for (const port of [1, 2, 3, 4])
    await client.register(service, { address: '127.0.0.1', port }, { static: true });
  return client;
}

const isAvoided = (discovery: Discovery) =>
  Array.from({ length: 500 }, () => discovery.pick()).filter(({ id }) => id === 'bad').length < 30;

type Listener = { readonly target: RegistrationTarget; call(): Promise<unknown> };

async function listen(server: NetServer): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const SERVERS: Record<string, (isFailing: () => boolean) => Promise<Listener>> = {
  async http(isFailing) {
    const server = createServer((_, response) => response.writeHead(isFailing() ? 500 : 200).end());
    const url = await listen(server);
    return { target: server, call: async () => (await fetch(url)).text() };
  },
  async http2(isFailing) {
    const server = createHttp2Server().on('stream', (stream) =>
      stream.respond({ ':status': isFailing() ? 503 : 200 }, { endStream: true }),
    );
    const session = dial(await listen(server));
    onTestFinished(() => session.destroy());
    return { target: server, call: () => once(session.request().resume(), 'close') };
  },
  async grpc(isFailing) {
    const same = (bytes: Buffer) => bytes;
    const server = new Server();
    const handle = (_: unknown, done: (error: object | null, value?: Buffer) => void) =>
      done(isFailing() ? { code: status.INTERNAL } : null, Buffer.alloc(0));
    server.register('/test.Echo/Call', handle as never, same, same, 'unary');
    const bind = promisify(server.bindAsync.bind(server));
    const port = await bind('127.0.0.1:0', ServerCredentials.createInsecure());
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    onTestFinished(() => {
      client.close();
      server.forceShutdown();
    });
    const call = () =>
      new Promise((done) =>
        client.makeUnaryRequest('/test.Echo/Call', same, same, Buffer.alloc(0), done),
      );
    return { target: createGrpcTarget(server, port), call };
  },
};

test.each(Object.keys(SERVERS))('callers avoid a server of %s while it fails', async (service) => {
  let isFailing = false;
  const { target, call } = await SERVERS[service]!(() => isFailing);
  const client = await setUp(service);
  await client.register(service, target, OPTIONS);
  const discovery = await client.discover(service).ready({ min: 5 });
  const { instances } = discovery;
  for (let i = 0; i < 6; i++) await call();
  isFailing = true;
  // The calls go on, because the penalty is lifted from time to time until the next one arrives.
  const observe = async () => {
    await call();
    return [isAvoided(discovery), ...(await client.admin.explain(service, { id: 'bad' }))];
  };
  await expect
    .poll(observe)
    .toMatchObject([
      true,
      { penalty: 'failing', explanation: expect.stringMatching(/avoid it.*stopped succeeding/) },
    ]);
  isFailing = false;
  await call();
  await expect
    .poll(() => client.admin.explain(service, { id: 'bad' }))
    .not.toHaveProperty('0.penalty');
  await expect.poll(() => isAvoided(discovery)).toBe(false);
  expect(discovery.instances).toBe(instances);
});

test('a stream registration is pinged for an overdue call, and avoided until it responds', async () => {
  const service = 'streamed';
  const client = await setUp(service);
  const request = { ...OPTIONS, service, port: 5, answersPings: true };
  const registration = harness.openServerStream(Catalog.RegisterStream, request);
  await registration.next();
  const subscription = harness.openServerStream(Catalog.Subscribe, {
    service,
    withPenalties: true,
  });
  const nextPenalties = async (): Promise<readonly string[]> =>
    (await subscription.next()).penalties?.ids ?? nextPenalties();
  const discovery = await client.discover(service).ready({ min: 5 });
  for (let i = 0; i < 5; i++) discovery.acquire().report('ok', 1);
  using _call = discovery.acquire({ prefer: 'bad' });
  expect(await registration.next()).toMatchObject({ ping: true });
  expect(await nextPenalties()).toEqual(['bad']);
  await harness.call(Catalog.AnswerPing, { service, id: 'bad' });
  expect(await nextPenalties()).toEqual([]);
  registration.cancel();
  subscription.cancel();
});
