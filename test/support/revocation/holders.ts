/**
 * The columns of the revocation matrix: everything that outlives the request that authenticated it.
 * An opener returns undefined if its protocol cannot use the credential.
 */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { expect, onTestFinished, vi } from 'vitest';
import type { Agent } from '../../../src/agent/agent.js';
import { UI_SESSION_HEADER } from '../../../src/common/model/ui-headers.js';
import type { Method, Outgoing } from '../../../src/common/rpc/message-types.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { LongPollLimiter } from '../../../src/protocols/http-common/request-limits.js';
import { connect } from '../client/connect.js';
import { send } from '../protocols/all-protocols.js';
import { callOn, eventually, MessageQueue, SessionStream } from '../protocols/grpc/harness.js';
import { AdsClient } from '../protocols/xds/ads-client.js';
import { addWatch, create, ZooKeeperWireClient } from '../protocols/zookeeper/wire-client.js';
import { TestRegion } from '../regions/region.js';
import { type RevocationCluster, TIMEOUT_MS } from './cluster.js';

/** The ID of an instance, and the value of a key, that are written after the change. */
export const MARKER = 'marker';
/** The service and the Consul key that the readers of a member wait for. */
export const WATCHED = 'web';
/** The service that the clients of an agent and of another region wait for. */
export const RELAYED = 'api';
export const REGISTERED = 'reg';

export interface Holder {
  readonly cluster: RevocationCluster;
  /** Undefined in a run without relays, which are the agent and the importing region. */
  readonly agent: Agent | undefined;
  readonly token: string | undefined;
}

export type ReaderState = 'waiting' | 'ended' | 'notified';
type OpenReader = (holder: Holder) => Promise<() => ReaderState> | undefined;
type Headers = Readonly<Record<string, string>>;

const toHeaders = ({ token }: Holder): Headers =>
  token === undefined ? {} : { authorization: `Bearer ${token}` };

function toState(received: string, isEnded: boolean): ReaderState {
  if (received.includes(MARKER) || received.includes(btoa(MARKER))) return 'notified';
  return isEnded ? 'ended' : 'waiting';
}

function observeText(response: Promise<Response>): () => ReaderState {
  let [text, isEnded] = ['', false];
  void (async () => {
    try {
      for await (const chunk of (await response).body!) text += Buffer.from(chunk);
    } catch {
      // The member closes the connection at the end of the test.
    }
    isEnded = true;
  })();
  return () => toState(text, isEnded);
}

function get(url: string, headers: Headers): Promise<Response> {
  const controller = new AbortController();
  onTestFinished(() => controller.abort());
  return fetch(`http://${url}`, { headers, signal: controller.signal });
}

export async function streamEvents(url: string, headers: Headers) {
  const response = get(url, headers);
  expect((await response).status).toBe(200);
  return observeText(response);
}

/** Sends a blocking query with the index of an earlier response, and waits until it blocks. */
export async function block(url: string, headers: Headers) {
  const response = await get(url, headers);
  expect(response.status).toBe(200);
  const index = response.headers.get('x-consul-index');
  const { changed } = (await response.json()) as { readonly changed?: number };
  const query = index === null ? `after=${changed}` : `index=${index}`;
  const acquire = vi.spyOn(LongPollLimiter.prototype, 'acquire');
  const getState = observeText(get(`${url}?${query}&wait=5m`, headers));
  await eventually(() => acquire.mock.calls.length > 0).finally(() => acquire.mockRestore());
  return getState;
}

/** Returns the headers of a new session of the web UI. */
export async function signIn(address: string, token: string): Promise<Headers> {
  const origin = `http://${address}`;
  const response = await fetch(`${origin}/ui/session`, {
    method: 'POST',
    headers: { origin, 'content-type': 'application/json' },
    body: JSON.stringify({ token }),
  });
  const { key } = (await response.json()) as { readonly key: string };
  const cookie = response.headers.get('set-cookie')!.split(';')[0]!;
  return { origin, cookie, [UI_SESSION_HEADER]: key };
}

function openChannel({ cluster }: Holder): Client {
  const channel = new Client(cluster.listeners.grpc, credentials.createInsecure());
  onTestFinished(() => channel.close());
  return channel;
}

async function openStream<Req, Res>(
  holder: Holder,
  method: Method<Req, Res>,
  message: Outgoing<Req>,
) {
  const call = openChannel(holder).makeServerStreamRequest(
    method.path,
    method.requestSerialize,
    method.responseDeserialize,
    message,
    Metadata.fromHttp2Headers(toHeaders(holder)),
  );
  onTestFinished(() => call.cancel());
  const queue = new MessageQueue<Res>(call as never);
  await queue.next();
  return () => toState(JSON.stringify(queue.received), queue.failure !== undefined);
}

async function subscribeXds(address: string, service: string, holder: Holder) {
  const client = new AdsClient(address, toHeaders(holder)).request('assignment', [service]);
  const { nonce, versionInfo } = await client.nextAssignment();
  client.request('assignment', [service], { responseNonce: nonce, versionInfo });
  let received = '';
  client.nextAssignment().then(
    ({ ids }) => (received = ids.join()),
    () => {},
  );
  return () => toState(received, client.responses.failure !== undefined);
}

function connectSdk({ cluster, token }: Holder) {
  const client = connect(cluster.listeners.grpc, { token, learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}

async function connectZooKeeper({ cluster }: Holder): Promise<ZooKeeperWireClient> {
  const client = await ZooKeeperWireClient.begin(cluster.listeners.zookeeper, {
    timeoutMs: TIMEOUT_MS,
  });
  onTestFinished(() => client.close());
  return client;
}

async function watchZooKeeper(holder: Holder): Promise<() => ReaderState> {
  const client = await connectZooKeeper(holder);
  expect((await client.do(...addWatch(`/services/${WATCHED}`, true))).code).toBe(0);
  let event = '';
  client.event().then(
    (text) => (event = text),
    () => {},
  );
  return () => toState(event, client.isClosed);
}

/** An SDK client keeps its last list, so its state is that of its connection. */
async function discover(holder: Holder): Promise<() => ReaderState> {
  const client = connectSdk(holder);
  const view = await client.discover(WATCHED).ready();
  let isEnded = false;
  void (async () => {
    for await (const state of client.states()) isEnded ||= state === 'DEGRADED';
  })();
  return () => toState(view.instances.map(({ id }) => id).join(), isEnded);
}

async function importRegion({ cluster, token }: Holder): Promise<() => ReaderState> {
  const east = await TestRegion.start('east');
  if (token !== undefined) await writeFile(join(east.directory, 'west.token'), token);
  await east.link(cluster.region, [RELAYED]);
  return () => {
    const { copies, unconfirmedSince } = east.getImport(cluster.region, RELAYED);
    return toState(copies > 1 ? MARKER : '', unconfirmedSince > 0);
  };
}

const consul = ({ cluster }: Holder, path: string) => `${cluster.listeners.consul}/v1/${path}`;
const rest = ({ cluster }: Holder, path: string) => `${cluster.listeners.http}/api/v1/${path}`;

/** A client without a token has the rights of the agent instead of its own. */
function viaAgent<Args extends unknown[], Result>(
  open: (holder: Holder, at: Agent['addresses'], ...args: Args) => Result,
) {
  return (holder: Holder, ...args: Args) =>
    holder.token === undefined
      ? undefined
      : holder.agent && open(holder, holder.agent.addresses, ...args);
}

async function streamInUiSession(holder: Holder, token: string) {
  const headers = await signIn(holder.cluster.listeners.http, token);
  return streamEvents(rest(holder, `services/${WATCHED}?watch=true`), headers);
}

export const READERS: Readonly<Record<string, OpenReader>> = {
  'SDK discovery': discover,
  'gRPC subscription': (h) => openStream(h, services.Catalog.Subscribe, { service: WATCHED }),
  'REST long poll': (h) => block(rest(h, `services/${WATCHED}`), toHeaders(h)),
  'REST service events': (h) =>
    streamEvents(rest(h, `services/${WATCHED}?watch=true`), toHeaders(h)),
  'REST node events': (h) => streamEvents(rest(h, `nodes/kv/${WATCHED}?watch=true`), toHeaders(h)),
  'web UI session': (h) => (h.token === undefined ? undefined : streamInUiSession(h, h.token)),
  'Consul health query': (h) => block(consul(h, `health/service/${WATCHED}`), toHeaders(h)),
  'Consul KV query': (h) => block(consul(h, `kv/${WATCHED}`), toHeaders(h)),
  xDS: (h) => subscribeXds(h.cluster.listeners.xds, WATCHED, h),
  'ZooKeeper watch': (h) => (h.token === undefined ? watchZooKeeper(h) : undefined),
  'agent Consul health query': viaAgent((h, at) =>
    block(`${at.consul}/v1/health/service/${RELAYED}`, toHeaders(h)),
  ),
  'agent Consul KV query': viaAgent((h, at) =>
    block(`${at.consul}/v1/kv/${WATCHED}`, toHeaders(h)),
  ),
  'agent service events': viaAgent((h, at) =>
    streamEvents(`${at.http}/api/v1/services/${RELAYED}?watch=true`, toHeaders(h)),
  ),
  'agent node events': viaAgent((h, at) =>
    streamEvents(`${at.http}/api/v1/nodes/kv/${WATCHED}?watch=true`, toHeaders(h)),
  ),
  'agent xDS': viaAgent((h, at) => subscribeXds(at.xds!, RELAYED, h)),
  'region import': (h) => h.agent && importRegion(h),
};

/** Prepares a write of the node `/kv/NAME`, and returns a function that completes it. */
type OpenWriter = (holder: Holder, name: string) => Promise<() => Promise<unknown>> | undefined;

/** Sends the head of a request, which the member authenticates, and holds back its body. */
async function delayBody(url: string, holder: Holder): Promise<() => Promise<unknown>> {
  const headers = { ...toHeaders(holder), expect: '100-continue' };
  const call = request(`http://${url}`, { method: 'PUT', headers, agent: false });
  // The connection fails if the test ends first.
  call.on('error', () => {});
  const response = new Promise<IncomingMessage>((resolve) => call.on('response', resolve));
  await once(call, 'continue');
  return async () => {
    call.end('{}');
    (await response).resume();
  };
}

export const WRITERS: Readonly<Record<string, OpenWriter>> = {
  'session-stream': async (holder, name) => {
    const { path, requestSerialize, responseDeserialize } = services.Sessions.Stream;
    const metadata = Metadata.fromHttp2Headers(toHeaders(holder));
    const channel = openChannel(holder);
    const stream = new SessionStream(
      channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata) as never,
    );
    onTestFinished(() => stream.cancel());
    await stream.items.next();
    return () => {
      stream.send({ operations: [{ id: 1, create: { path: `/kv/${name}` } }] });
      return stream.response(1).catch(() => {});
    };
  },
  'rest-body': (holder, name) => delayBody(rest(holder, `nodes/kv/${name}`), holder),
  'consul-body': (holder, name) => delayBody(consul(holder, `kv/${name}`), holder),
  zookeeper: (holder, name) =>
    holder.token === undefined
      ? connectZooKeeper(holder).then(
          (client) => () => client.do(...create(`/kv/${name}`)).catch(() => {}),
        )
      : undefined,
};

/** The kinds of registration that docs/reference/access-control.md distinguishes. */
export type RegistrationKind = 'stream' | 'agent' | 'ttl' | 'consul' | 'zookeeper' | 'session';

interface Target {
  readonly service: string;
  readonly id: string;
  readonly address: string;
  readonly port: number;
}

/** Creates the node `/services/REGISTERED/ID`, or for the kind `session`, `/ID`. */
type Register = (holder: Holder, target: Target) => Promise<unknown> | undefined;

const put = (url: string, holder: Holder, body: object) =>
  send(url, { method: 'PUT', headers: toHeaders(holder), body });
const toConsulService = ({ service, id, port }: Target) => ({ Name: service, ID: id, Port: port });

export const REGISTRATIONS: Readonly<Record<string, readonly [RegistrationKind, Register]>> = {
  sdk: [
    'stream',
    (h, { service, id, ...spec }) =>
      connectSdk(h).register(service, spec, { id, sessionTimeoutMs: TIMEOUT_MS }),
  ],
  'register-stream': [
    'stream',
    (h, target) =>
      openStream(h, services.Catalog.RegisterStream, { ...target, sessionTimeoutMs: TIMEOUT_MS }),
  ],
  agent: [
    'agent',
    viaAgent((h, at, target: Target) =>
      put(`${at.consul}/v1/agent/service/register`, h, toConsulService(target)),
    ),
  ],
  'register-ttl': [
    'ttl',
    (h, target) =>
      callOn(
        openChannel(h),
        services.Catalog.RegisterTtl,
        { ...target, ttlMs: TIMEOUT_MS },
        toHeaders(h),
      ),
  ],
  rest: [
    'ttl',
    (h, target) =>
      put(rest(h, `services/${target.service}/instances/${target.id}`), h, {
        ...target,
        ttlMs: TIMEOUT_MS,
      }),
  ],
  eureka: [
    'ttl',
    (h, { service, id, address, port }) => {
      const leaseInfo = { durationInSecs: TIMEOUT_MS / 1_000 };
      const body = { instance: { instanceId: id, ipAddr: address, port, leaseInfo } };
      const url = `${h.cluster.listeners.eureka}/eureka/apps/${service}`;
      return send(url, { method: 'POST', headers: toHeaders(h), body });
    },
  ],
  consul: [
    'consul',
    (h, target) => put(consul(h, 'agent/service/register'), h, toConsulService(target)),
  ],
  zookeeper: [
    'zookeeper',
    (h, target) =>
      h.token === undefined
        ? connectZooKeeper(h).then((client) =>
            client.do(
              ...create(`/services/${target.service}/${target.id}`, JSON.stringify(target), 1),
            ),
          )
        : undefined,
  ],
  'ephemeral-node': [
    'session',
    async (h, { id }) => {
      const session = await connectSdk(h).session({ timeoutMs: TIMEOUT_MS });
      await session.create(`/${id}`, '', { kind: 'ephemeral' });
    },
  ],
};
