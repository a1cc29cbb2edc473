/** Tests the ADS stream over a backend whose states the test sets. */

import { status } from '@grpc/grpc-js';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CLIENT_BYTES } from '../../../../src/common/admission/client-memory.js';
import type { ServiceState } from '../../../../src/common/catalog/catalog-reader.js';
import { UNSET_SETTINGS } from '../../../../src/common/catalog/service-view.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { RESTORED_SESSION_MS } from '../../../../src/common/model/limits.js';
import { MAX_MEMORY_BUDGETS } from '../../../../src/common/model/memory-budgets.js';
import type { SubscriberStatus } from '../../../../src/common/model/subscribers.js';
import type { XdsBackend } from '../../../../src/protocols/xds/backend.js';
import {
  CATCH_UP_MS,
  RESOURCE_NAMES_MAX,
  WILDCARD_INTERVAL_MS,
} from '../../../../src/protocols/xds/limits.js';
import { TYPE_URLS } from '../../../../src/protocols/xds/schema.js';
import { listenForXds } from '../../../../src/protocols/xds/xds-server.js';
import { ConnectionLimiter } from '../../../../src/server/member/connection-limiter.js';
import { instance } from '../../../support/builders/instance.js';
import { eventually, NOOP_LOGGER } from '../../../support/protocols/grpc/harness.js';
import { AdsClient, type AdsClientOptions } from '../../../support/protocols/xds/ads-client.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

function toState(ids: readonly string[], revision: number): ServiceState {
  return {
    instances: ids.map((id, i) =>
      instance({ id, zone: 'a', address: `10.0.${i >> 8}.${i & 255}`, port: 80 }),
    ),
    settings: UNSET_SETTINGS,
    revision,
    lastChangeRevision: revision,
    clusterEpoch: 'c.1',
    since: () => undefined,
  };
}

class ScriptedBackend implements XdsBackend {
  readonly listeners = new Set<() => void>();
  readonly subscribers = new Set<() => SubscriberStatus>();
  readonly #states = new Map<string, ServiceState>();
  readonly denied = new Set<string>();
  catalogReads = 0;
  hasLeader = true;
  epochAgeMs = 0;
  readonly getEpochAgeMs = () => this.epochAgeMs;
  readonly isIsolated = () => !this.hasLeader;

  readonly authenticate: XdsBackend['authenticate'] = (_call, authorization, onAuthenticated) => {
    if (authorization !== 'Bearer pending') onAuthenticated({ identities: [] });
  };

  readonly watchService: XdsBackend['watchService'] = (service, _client, onChange) => {
    this.listeners.add(onChange);
    return {
      ready: async () => {},
      getState: () => {
        if (this.denied.has(service)) throw new RollcallError('DENIED', service);
        return this.#states.get(service) ?? toState([], 1);
      },
      stop: () => void this.listeners.delete(onChange),
    };
  };

  readonly waitForCatalog: XdsBackend['waitForCatalog'] = async () => {
    this.catalogReads++;
    const services = [...this.#states]
      .map(([name, { instances }]) => [name, instances] as const)
      .filter(([name, instances]) => instances.length > 0 && !this.denied.has(name));
    const newest = [...this.#states.values()].sort((a, b) => b.revision - a.revision)[0];
    return {
      ...(newest ?? toState([], 1)),
      services: new Map(services),
      versionPolicies: new Map(),
    };
  };

  readonly openCallReporter = () => ({ report: () => {}, close: () => {} });

  trackSubscriber(_client: unknown, getStatus: () => SubscriberStatus): () => void {
    this.subscribers.add(getStatus);
    return () => void this.subscribers.delete(getStatus);
  }

  get statuses(): SubscriberStatus[] {
    return [...this.subscribers].map((getStatus) => getStatus());
  }

  set(service: string, state: ServiceState): void {
    this.#states.set(service, state);
    for (const listener of this.listeners) listener();
  }
}

const WATCHES_MAX = 20_000;
const BUDGETS = { ...MAX_MEMORY_BUDGETS, clients: WATCHES_MAX * CLIENT_BYTES.xdsWatch };

async function setUp() {
  const backend = new ScriptedBackend();
  const time = new FastForwardClock();
  const updates = { sent: 0, rejected: 0 };
  const warn = vi.fn();
  const server = await listenForXds(
    {
      listen: '127.0.0.1:0',
      logger: { ...NOOP_LOGGER, warn },
      time,
      service: {
        connections: new ConnectionLimiter(undefined, BUDGETS),
        access: { isOperator: () => false },
      },
      metrics: { plaintext: () => {} },
    },
    { backend, metrics: { xdsUpdate: (result) => void updates[result]++ } },
  );
  onTestFinished(() => server.close(0));
  const open = (options?: AdsClientOptions) => new AdsClient(server.address, options);
  return { backend, time, updates, warn, open };
}

/** Proves that nothing was sent before the response to a new request. */
async function expectNoUpdate(client: AdsClient): Promise<void> {
  const { typeUrl } = await client.request('cluster', ['barrier']).responses.next();
  expect(typeUrl).toBe(TYPE_URLS.cluster);
}

test('a change of instances sends only the assignment, and an ACK sends nothing', async () => {
  const { backend, open } = await setUp();
  const client = open().request('listener', ['web']);
  expect((await client.responses.next()).resources).toHaveLength(1);
  const { ids, versionInfo, nonce } = await client.request('assignment', ['web']).nextAssignment();
  expect(ids).toEqual([]);
  client.request('assignment', ['web'], { versionInfo, responseNonce: nonce });
  backend.set('web', toState(['a'], 2));
  expect(await client.nextAssignment()).toMatchObject({ ids: ['a'], versionInfo: 'c.1:2' });
  backend.set('web', toState(['a'], 3));
  await expectNoUpdate(client);
});

test('a new name gets all listeners again, but only its own assignment', async () => {
  const { backend, open } = await setUp();
  backend.set('web', toState(['a'], 9));
  const client = open();
  await client.request('listener', ['web']).responses.next();
  const { resources } = await client.request('listener', ['web', 'db']).responses.next();
  expect(resources).toHaveLength(2);
  await client.request('assignment', ['web']).nextAssignment();
  // The version does not go back to the revision of `db`.
  expect(await client.request('assignment', ['web', 'db']).nextAssignment()).toMatchObject({
    name: 'db',
    versionInfo: 'c.1:9',
  });
  await expectNoUpdate(client);
});

test('unsubscribing stops the watch, and subscribing again resends the resource', async () => {
  const { backend, open } = await setUp();
  const client = open();
  await client.request('assignment', ['web']).nextAssignment();
  client.request('assignment', []);
  await eventually(() => backend.listeners.size === 0);
  expect((await client.request('assignment', ['web']).nextAssignment()).name).toBe('web');
  client.responses.cancel();
  await eventually(() => backend.listeners.size === 0);
});

test('a client with a newer version gets no list until the server has that revision', async () => {
  const { backend, open } = await setUp();
  backend.set('web', toState(['old'], 4));
  const client = open().request('assignment', ['web'], { versionInfo: 'c.1:5' });
  await expectNoUpdate(client);
  backend.set('web', toState(['new'], 5));
  expect((await client.nextAssignment()).ids).toEqual(['new']);
});

test('a lower revision is sent after the catch-up time, unless the state is stale', async () => {
  const { backend, time, open } = await setUp();
  backend.set('web', { ...toState(['stale'], 4), staleMs: 1 });
  backend.set('db', toState(['current'], 4));
  const client = open().request('assignment', ['web', 'db'], { versionInfo: 'c.1:5' });
  await eventually(() => backend.listeners.size === 2);
  await time.advance(2 * CATCH_UP_MS);
  expect((await client.nextAssignment()).ids).toEqual(['current']);
  await expectNoUpdate(client);
});

test('while one list is withheld, the client keeps its version and is listed as behind', async () => {
  const { backend, open } = await setUp();
  backend.set('web', toState(['old'], 4));
  const client = open().request('assignment', ['web'], { versionInfo: 'c.1:5' });
  // With a lower version, the client would accept the old list on its next stream.
  expect(await client.request('assignment', ['web', 'db']).nextAssignment()).toMatchObject({
    name: 'db',
    versionInfo: 'c.1:5',
  });
  expect(backend.statuses[0]!.behindSinceMs).toBeDefined();
});

function toRestoredState(ids: readonly string[], restoredIds: readonly string[]): ServiceState {
  const state = toState(ids, 2);
  const instances = state.instances.map(
    (each): Instance =>
      restoredIds.includes(each.id) ? { ...each, reasons: ['restored'], suspect: true } : each,
  );
  return { ...state, instances, clusterEpoch: 'c.2.n' };
}

test.for<[string, string[]]>([
  ['the instances of the backup', ['a', 'gone']],
  ['no instances', []],
])(
  'after a restore with %s, a client keeps its list until instances register again',
  async ([, ids]) => {
    const { backend, open } = await setUp();
    backend.set('web', toRestoredState(ids, ids));
    const client = open().request('assignment', ['web'], { versionInfo: 'c.1:5' });
    await expectNoUpdate(client);
    expect((await open().request('assignment', ['web']).nextAssignment()).ids).toEqual(ids);
    backend.set('web', toRestoredState(['a', 'gone'], ['gone']));
    await expectNoUpdate(open().request('assignment', ['web'], { versionInfo: 'c.1:5' }));
    backend.set('web', toRestoredState(['a'], []));
    expect((await client.nextAssignment()).ids).toEqual(['a']);
  },
);

test.for([
  ['an empty list after a restore', 'c.1:5', []],
  ['the list of an earlier generation that has a leader', 'c.3.m:1', ['a']],
] as const)('%s is sent after one minute', async ([, versionInfo, ids]) => {
  const { backend, time, open } = await setUp();
  backend.set('web', toRestoredState(ids, []));
  const client = open().request('assignment', ['web'], { versionInfo });
  await expectNoUpdate(client);
  await time.advance(RESTORED_SESSION_MS + CATCH_UP_MS);
  expect((await client.nextAssignment()).ids).toEqual(ids);
});

test.for(['stale_copy', 'remote_suspect'] as const)(
  'after a restore, a client keeps its list instead of an unconfirmed copy (%s)',
  async (reason) => {
    const { backend, open } = await setUp();
    const state = toRestoredState(['gone'], []);
    const instances = state.instances.map(
      (each): Instance => ({ ...each, reasons: [reason], suspect: true }),
    );
    backend.set('web', { ...state, instances });
    await expectNoUpdate(open().request('assignment', ['web'], { versionInfo: 'c.1:5' }));
  },
);

test('a client that returns a minute after a restore does not wait for another', async () => {
  const { backend, open } = await setUp();
  backend.epochAgeMs = RESTORED_SESSION_MS;
  backend.set('web', toRestoredState([], []));
  backend.set('db', toRestoredState(['a'], []));
  const previous = { versionInfo: 'c.1:5' };
  expect((await open().request('assignment', ['web'], previous).nextAssignment()).ids).toEqual([]);
  expect(await open(ENVOY).request('cluster', [], previous).nextClusters()).toEqual(['db']);
  // The age of an earlier generation says nothing about the client's list.
  await expectNoUpdate(open().request('assignment', ['db'], { versionInfo: 'c.3.m:1' }));
});

test('a member without a leader sends a new client no empty list', async () => {
  const { backend, time, open } = await setUp();
  backend.hasLeader = false;
  const client = open().request('assignment', ['web']);
  await expectNoUpdate(client);
  backend.hasLeader = true;
  await time.advance(CATCH_UP_MS);
  expect((await client.nextAssignment()).ids).toEqual([]);
});

test("the ports of one service count toward a client's share of the subscriptions", async () => {
  const { open } = await setUp();
  const ports = Array.from({ length: RESOURCE_NAMES_MAX }, (_, i) => `web~p${i}`);
  const subscribeAll = async () => {
    for (let count = 0; count <= WATCHES_MAX; count += ports.length)
      // The version keeps the server from encoding the assignments.
      await open()
        .request('assignment', ports, { versionInfo: 'c.1:5' })
        .request('cluster', ['web'])
        .responses.next();
  };
  await expect(subscribeAll()).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
});

test('rejected updates are recorded and not resent, and logged only once', async () => {
  const { backend, updates, warn, open } = await setUp();
  const client = open({
    node: { id: 'app', metadata: { fields: { token: { stringValue: 'secret' } } } },
  });
  await client.request('assignment', ['db']).nextAssignment();
  const { nonce } = await client.request('assignment', ['db', 'web']).nextAssignment();
  const errorDetail = { message: `bad\u001b${'x'.repeat(5_000)}` };
  for (let i = 0; i < 50; i++)
    client.request('assignment', ['db', 'web'], { responseNonce: nonce, errorDetail });
  await expectNoUpdate(client);
  const rejectedUpdate = {
    resourceType: 'ClusterLoadAssignment',
    reason: 'bad '.padEnd(1_024, 'x'),
  };
  expect(backend.statuses).toMatchObject([{ label: 'app', rejectedUpdate }]);
  expect(updates).toEqual({ sent: 3, rejected: 50 });
  expect(warn).toHaveBeenCalledOnce();
  expect(JSON.stringify(warn.mock.calls)).not.toContain('secret');
  backend.set('web', toState(['a'], 2));
  expect((await client.nextAssignment()).ids).toEqual(['a']);
});

test('a stream that is not read skips to the newest state, and delays no other', async () => {
  const { backend, open } = await setUp();
  const [slow, fast] = [open(), open()];
  for (const client of [slow, fast]) await client.request('assignment', ['web']).nextAssignment();
  slow.responses.pause();
  const ids = Array.from({ length: 200 }, (_, i) => `${i}`.padEnd(200, 'x'));
  const changes = 150;
  for (let i = 1; i <= changes; i++) {
    backend.set('web', toState([`change-${i}`, ...ids], 1 + i));
    expect((await fast.nextAssignment()).ids[0]).toBe(`change-${i}`);
  }
  const countBehind = () =>
    backend.statuses.filter(({ behindSinceMs }) => behindSinceMs !== undefined).length;
  expect(countBehind()).toBe(1);
  slow.responses.resume();
  let received = 1;
  while ((await slow.nextAssignment()).ids[0] !== `change-${changes}`) received++;
  expect(received).toBeLessThan(changes / 2);
  await eventually(() => countBehind() === 0);
});

const names = (count: number) => Array.from({ length: count }, (_, i) => `service-${i}`);

test.for<[string, (client: AdsClient) => unknown, status]>([
  ['an invalid name', (c) => c.request('listener', ['a/b']), status.INVALID_ARGUMENT],
  ['an unknown type', (c) => c.send({ typeUrl: 'x', resourceNames: ['a'] }), status.UNIMPLEMENTED],
  ['malformed bytes', (c) => c.send(Buffer.from([0x0a, 0x7f])), status.INVALID_ARGUMENT],
  [
    'one name too many',
    (c) => c.request('cluster', names(RESOURCE_NAMES_MAX + 1)),
    status.RESOURCE_EXHAUSTED,
  ],
  ['100,000 names', (c) => c.request('cluster', names(100_000)), status.RESOURCE_EXHAUSTED],
])('a request with %s fails only its own stream', async ([, send, code]) => {
  const { backend, open } = await setUp();
  const [bad, good] = [open(), open()];
  await good.request('assignment', ['web']).nextAssignment();
  send(bad);
  expect((await bad.responses.end())?.code).toBe(code);
  expect(backend.listeners.size).toBe(1);
  backend.set('web', toState(['a'], 2));
  expect((await good.nextAssignment()).ids).toEqual(['a']);
});

test('a stream that sends many requests before it is authenticated fails', async () => {
  const client = (await setUp()).open({ authorization: 'Bearer pending' });
  for (const name of names(17)) client.request('listener', [name]);
  expect((await client.responses.end())?.code).toBe(status.RESOURCE_EXHAUSTED);
});

test('an assignment that clients cannot receive fails the stream', async () => {
  const { backend, open } = await setUp();
  backend.set('web', toState(['x'.repeat(4_000_000)], 2));
  const { responses } = open().request('assignment', ['web']);
  expect((await responses.end())?.code).toBe(status.RESOURCE_EXHAUSTED);
});

const ENVOY = { node: { userAgentName: 'envoy' } };

test('a wildcard gets new services, and loses one a minute after its last instance', async () => {
  const { backend, time, open } = await setUp();
  const client = open(ENVOY).request('cluster', []);
  expect(await client.nextClusters()).toEqual([]);
  client.request('cluster', []);
  backend.set('web', toState(['a'], 2));
  expect(await client.nextClusters()).toEqual(['web']);
  backend.set('web', toState([], 3));
  backend.set('a~b', toState(['a'], 4));
  expect(await client.nextClusters()).toEqual(['web', 'a~b~']);
  await time.advance(RESTORED_SESSION_MS);
  expect(await client.nextClusters()).toEqual(['a~b~']);
});

test('a wildcard for listeners gets those of all services, but none for Envoy', async () => {
  const { backend, open } = await setUp();
  backend.set('web', toState(['a'], 2));
  expect((await open().request('listener', []).responses.next()).resources).toHaveLength(1);
  expect((await open(ENVOY).request('listener', []).responses.next()).resources).toEqual([]);
});

test('"*" combines with names, and an empty list after names ends the wildcard', async () => {
  const { backend, time, open } = await setUp();
  backend.set('web', toState(['a'], 2));
  const client = open().request('cluster', ['*', 'db']);
  expect(await client.nextClusters()).toEqual(['web', 'db']);
  client.request('cluster', []);
  await eventually(() => backend.listeners.size === 0);
  const { catalogReads } = backend;
  await time.advance(3 * WILDCARD_INTERVAL_MS);
  await expectNoUpdate(open({ node: { userAgentName: 'gRPC Go' } }).request('listener', []));
  expect(backend.catalogReads).toBe(catalogReads);
});

test.for([
  ['that is behind', toState(['a'], 4), CATCH_UP_MS],
  ['after a restore', toRestoredState(['a'], []), RESTORED_SESSION_MS],
] as const)("a server %s waits before it replaces a wildcard's clusters", async ([, state, ms]) => {
  const { backend, time, open } = await setUp();
  backend.set('web', state);
  const client = open(ENVOY).request('cluster', [], { versionInfo: 'c.1:5' });
  await eventually(() => backend.listeners.size === 1);
  await client.request('assignment', ['barrier']).nextAssignment();
  await time.advance(ms);
  expect(await client.nextClusters()).toEqual(['web']);
});

test('Envoy gets an unchanged assignment again after its cluster has changed', async () => {
  const { backend, open } = await setUp();
  backend.set('web', toState(['a'], 2));
  const client = open(ENVOY);
  await client.request('cluster', []).nextClusters();
  await client.request('assignment', ['web']).nextAssignment();
  backend.set('web', {
    ...toState(['a'], 3),
    settings: { ...UNSET_SETTINGS, policy: 'ring-hash' },
  });
  await client.nextClusters();
  expect((await client.nextAssignment()).ids).toEqual(['a']);
});

test('a wildcard stream survives the request for an assignment that it may no longer read', async () => {
  const { backend, open } = await setUp();
  for (const service of ['web', 'db']) backend.set(service, toState(['a'], 2));
  backend.denied.add('db');
  const client = open(ENVOY).request('cluster', []).request('assignment', ['db']);
  expect(await client.nextClusters()).toEqual(['web']);
  expect((await client.request('assignment', ['db', 'web']).nextAssignment()).name).toBe('web');
  backend.denied.clear();
  expect(await client.nextClusters()).toEqual(['web', 'db']);
  expect((await client.nextAssignment()).name).toBe('db');
});

test('a wildcard that matches too many services fails the stream', async () => {
  const { backend, open } = await setUp();
  for (const name of names(RESOURCE_NAMES_MAX + 1)) backend.set(name, toState(['a'], 2));
  const { responses } = open(ENVOY).request('cluster', []);
  expect((await responses.end())?.code).toBe(status.RESOURCE_EXHAUSTED);
});
