/**
 * Tests that the private part of an instance's extension (probes with their headers, protocol data
 * and the owner) reaches no native client, no other protocol, no log and no support bundle.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { Method, Outgoing } from '../../../src/common/rpc/message-types.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { createCacheDir } from '../../support/client/disk-cache-setup.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { EventStream } from '../../support/protocols/http/harness.js';
import { HealthFixture } from '../../support/protocols/native-health.js';
import { get, ZooKeeperWireClient } from '../../support/protocols/zookeeper/wire-client.js';

const { Catalog, Tree } = services;
const [PROBE_SECRET, CONSUL_ONLY] = ['probe-secret', 'consul-only'];
const PRIVATE = new RegExp(`${PROBE_SECRET}|${CONSUL_ONLY}|protocolData|owner: \\{|"owner":\\{`);
const ADDRESS = '10.7.7.7';
/** The instance ID that a Consul service gets if its address is not the source of the request. */
const ID = `a@${ADDRESS}@127.0.0.1`;
const NODE_PATH = `/services/web/${ID}`;

const logged: unknown[] = [];
for (const level of ['debug', 'info', 'warn', 'error'] as const)
  NOOP_LOGGER[level] = (...line: unknown[]) => void logged.push(line);

const fixture = new HealthFixture();
let revisionBefore: number;

beforeEach(async () => {
  revisionBefore = (await fixture.client.create('/before')).revision;
  const { status } = await fixture.request('consul', '/v1/agent/service/register', {
    Name: 'web',
    ID: 'a',
    Address: ADDRESS,
    Port: 80,
    TaggedAddresses: { [CONSUL_ONLY]: { Address: '10.1.1.1', Port: 1 } },
    Check: {
      HTTP: `http://127.0.0.1:1/health?key=${PROBE_SECRET}`,
      Header: { Authorization: [PROBE_SECRET] },
      Notes: CONSUL_ONLY,
      Interval: '1s',
      Status: 'passing',
    },
  });
  expect(status).toBe(200);
  const hasFailed = async () =>
    (await fixture.client.instances('web')).instances[0]?.state !== 'UP';
  await fixture.harness.advanceUntil(hasFailed);
});

const toText = (value: unknown) => inspect(value, { depth: null, maxStringLength: null });

/** Asserts that a response describes the instance, and has none of its private data. */
function expectPublic(text: string, evidence = ADDRESS): void {
  expect(text).toContain(evidence);
  expect(text).not.toMatch(PRIVATE);
}

/** Returns the method with a decoder that keeps all bytes, including those of unknown fields. */
function asRaw<Request>(method: Omit<Method<Request, never>, `response${'S' | 'Des'}erialize`>) {
  const responseDeserialize = (bytes: Buffer) => bytes.toString('latin1');
  return { ...method, responseDeserialize, responseSerialize: vi.fn() };
}

async function readStream<Request>(method: Method<Request, string>, request: Outgoing<Request>) {
  const stream = fixture.harness.openServerStream(method, request);
  onTestFinished(() => stream.cancel());
  let text = '';
  while (!text.includes('critical')) text += await stream.next();
  return text;
}

test('gRPC responses, snapshots and events have no private data', async () => {
  const { harness } = fixture;
  expectPublic(await harness.call(asRaw(Catalog.Instances), { service: 'web' }));
  expectPublic(await harness.call(asRaw(Tree.Get), { path: NODE_PATH }));
  for (const afterRevision of [0, revisionBefore])
    for (const appliesSplits of [false, true]) {
      const request = { service: 'web', afterRevision, appliesSplits };
      expectPublic(await readStream(asRaw(Catalog.Subscribe), request));
    }
  for (const start of [{ snapshot: true }, { afterRevision: revisionBefore }])
    expectPublic(await readStream(asRaw(Tree.Watch), { path: NODE_PATH, ...start }));
});

test('the instances that the SDK returns have no extension', async () => {
  await using discovery = await fixture.client.discover('web').ready({ min: 0 });
  const { instances } = await fixture.client.instances('web');
  for (const list of [discovery.instances, instances]) {
    expectPublic(toText(list));
    expect(list[0]).not.toHaveProperty('extension');
  }
});

test.each([
  ['http', '/api/v1/services/web'],
  ['http', '/api/v1/prometheus'],
  ['http', '/ui/views/service?name=web'],
  ['http', `/ui/views/tree?path=${NODE_PATH}`],
  ['eureka', '/eureka/apps'],
] as const)('the %s response to %s has no private data', async (listener, path) => {
  expectPublic((await fixture.request(listener, path)).text);
});

test.each(['overview', 'services', 'events', 'find?text=web'])(
  'the web UI view %s has no private data',
  async (view) => {
    expectPublic((await fixture.request('http', `/ui/views/${view}`)).text, 'web');
  },
);

test.each(['/services/web', `/nodes${NODE_PATH}`])(
  'the event stream of %s has the health and no private data',
  async (path) => {
    const abort = new AbortController();
    const url = `http://${fixture.address('http')}/api/v1${path}?watch=true`;
    const events = new EventStream(await fetch(url, { signal: abort.signal }), abort);
    onTestFinished(() => events.close());
    expectPublic(toText(await events.next('snapshot')), 'critical');
  },
);

test("a ZooKeeper client's read has no private data", async () => {
  const client = await ZooKeeperWireClient.begin(fixture.address('zookeeper'), {});
  onTestFinished(() => client.close());
  const { body } = await client.do(...get(NODE_PATH));
  expectPublic(Buffer.from(body.bytes()).toString());
});

test("Consul's responses have its own protocol data, but not the secrets of the probe", async () => {
  for (const path of ['/v1/health/service/web', '/v1/agent/checks']) {
    const { text } = await fixture.request('consul', path);
    expect(text).toContain(CONSUL_ONLY);
    expect(text).not.toContain(PROBE_SECRET);
  }
});

test.each([
  'instances web -o wide',
  'instances web -o yaml',
  `why web/${ID} -o json`,

  'events -o json',
])('`rollcall %s` prints no private data', async (line) => {
  expectPublic(await fixture.rollcall(line), 'critical');
});

test('the support bundle and the log have no private data', async () => {
  const file = join(createCacheDir(), 'bundle.json.gz');
  // The command exits with an error if it has findings, such as a cluster of one member.
  await fixture.rollcall(`doctor --bundle ${file}`).catch(() => undefined);
  expectPublic(gunzipSync(await readFile(file)).toString(), 'critical');
  expect(toText(logged)).not.toMatch(PRIVATE);
});
