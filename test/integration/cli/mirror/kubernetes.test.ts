/**
 * Tests how the mirror converts Kubernetes EndpointSlices, as observed in version 1.34, into
 * instances.
 */
import type { ServerResponse } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import {
  type EndpointSlice,
  EndpointSliceCache,
} from '../../../../src/cli/commands/mirror/kubernetes-slices.js';
import { KubernetesSource } from '../../../../src/cli/commands/mirror/kubernetes-source.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { startHttpServer } from '../../../support/cli/check/servers.js';

const SERVICE = 'kubernetes.io/service-name';
const UP = { ready: true, serving: true, terminating: false };
const pod = (
  name: string,
  address: string,
  conditions: object | null = UP,
  uid = '5f0c3a1b-77',
) => ({
  addresses: [address],
  conditions,
  zone: 'a',
  targetRef: { kind: 'Pod', name, uid },
});

function slice(
  name: string,
  endpoints: EndpointSlice['endpoints'],
  overrides: Partial<EndpointSlice> = {},
): EndpointSlice {
  const metadata = {
    name,
    namespace: 'shop',
    resourceVersion: '1',
    labels: { [SERVICE]: 'web', team: 'blue', 'helm.sh/chart': 'web-1' },
  };
  const ports = [{ name: 'http', port: 8080, protocol: 'TCP' }];
  return { metadata, addressType: 'IPv4', endpoints: endpoints ?? null, ports, ...overrides };
}

function read(...slices: readonly EndpointSlice[]) {
  const sliceStore = new EndpointSliceCache(false);
  sliceStore.replace(slices);
  return sliceStore.list();
}

const describeInstances = (...slices: readonly EndpointSlice[]): string =>
  read(...slices)
    .instances.map(({ address, port, state }) => `${address}:${port} ${state}`)
    .join();

test('each pod gets a unique instance ID, including a restarted StatefulSet pod', () => {
  const { instances, unusable } = read(slice('web-x', [pod('web-0', '10.0.0.1')]));
  expect(instances).toMatchObject([
    {
      service: 'web',
      id: 'web-0-5f0c3a1b',
      address: '10.0.0.1',
      port: 8080,
      zone: 'a',
      protocol: 'http',
      ports: { http: 8080 },
      tags: { team: 'blue' },
      state: 'UP',
    },
  ]);
  expect(unusable).toEqual([]);
  const next = read(slice('web-x', [pod('web-0', '10.0.0.2', UP, '99aa00ff-12')]));
  expect(next.instances[0]!.id).toBe('web-0-99aa00ff');
});

test('a pod that is no longer ready is DOWN, and its replacement is STARTING', () => {
  const NOT_READY = { ready: false, serving: false, terminating: false };
  const cache = new EndpointSliceCache(false);
  const apply = (conditions: object, uid?: string) => {
    const object = slice('web-x', [pod('web-0', '10.0.0.1', conditions, uid)]);
    cache.applyEvent({ type: 'MODIFIED', object });
    return cache.list().instances[0]!.state;
  };
  const states = [NOT_READY, UP, NOT_READY, NOT_READY, UP].map((conditions) => apply(conditions));
  expect(states).toEqual(['STARTING', 'UP', 'DOWN', 'DOWN', 'UP']);
  expect(apply(NOT_READY, '99aa00ff-12')).toBe('STARTING');
});

test.each<[string, object | null, string]>([
  ['is ready', UP, 'UP'],
  ['is starting', { ready: false, serving: false, terminating: false }, 'STARTING'],
  [
    'is terminating but still serving',
    { ready: false, serving: true, terminating: true },
    'DRAINING',
  ],
  ['is terminating', { ready: false, serving: false, terminating: true }, 'DRAINING'],
  [
    'is starting with publishNotReadyAddresses',
    { ready: true, serving: false, terminating: false },
    'STARTING',
  ],
  [
    'is terminating with publishNotReadyAddresses',
    { ready: true, serving: true, terminating: true },
    'DRAINING',
  ],
  ['has only the ready condition', { ready: true }, 'UP'],
  ['has empty conditions', {}, 'UP'],
  ['has no conditions', null, 'UP'],
])('derives the instance state of a pod that %s', (_, conditions, state) => {
  const pods = [pod('web-0', '10.0.0.1', conditions), pod('web-1', '10.0.0.2')];
  expect(describeInstances(slice('web-x', pods))).toBe(`10.0.0.1:8080 ${state},10.0.0.2:8080 UP`);
});

test('a terminating pod that still serves is UP only while its service has no other instance', () => {
  const cache = new EndpointSliceCache(false);
  cache.replace([
    slice('web-x', [
      pod('serving', '10.0.0.1', { ready: false, serving: true, terminating: true }),
      pod('stopped', '10.0.0.2', { ready: false, serving: false, terminating: true }),
    ]),
    slice('web-y', [pod('new', '10.0.0.3', { ready: false, serving: false })]),
  ]);
  const listStates = (...otherServices: string[]) =>
    cache.list(new Set(otherServices)).instances.map(({ state }) => state);
  expect(listStates('db')).toEqual(['UP', 'DRAINING', 'STARTING']);
  expect(listStates('web')).toEqual(['DRAINING', 'DRAINING', 'STARTING']);
});

test('a pod listed in two EndpointSlices counts once, and each slice uses its own ports', () => {
  const firstSlice = slice('web-x', [pod('web-0', '10.0.0.1'), pod('web-1', '10.0.0.2')]);
  const secondSlice = slice('web-y', [pod('web-1', '10.0.0.2')]);
  const ports = [{ name: 'http', port: 9090 }];
  const thirdSlice = slice('web-z', [pod('web-2', '10.0.0.3')], { ports });
  expect(describeInstances(firstSlice, secondSlice, thirdSlice)).toBe(
    '10.0.0.1:8080 UP,10.0.0.2:8080 UP,10.0.0.3:9090 UP',
  );
});

test.each([
  // A worker has the labels of the Service's selector, but only one of its named ports.
  ['metrics', UP, '10.0.0.1:8080 UP'],
  ['metrics', { ready: false }, '10.0.0.1:8080 STARTING'],
  ['grpc', UP, '10.0.0.1:8080 UP'],
  ['', UP, '10.0.0.1:8080 UP'],
  // The first pod of a version that renames the port is not ready yet.
  ['web', { ready: false }, '10.0.0.2:9000 UP'],
])(
  'all copies of a Service use one port name, beside pods with only "%s" (%j)',
  (name, conditions, expected) => {
    const slices = [
      slice('web-x', [pod('a', '10.0.0.1', conditions)]),
      slice('web-y', [pod('b', '10.0.0.2')], { ports: name ? [{ name, port: 9000 }] : null }),
      slice('web-z', null, { ports: [{ name: 'http', port: 1 }] }),
    ];
    for (const order of [slices, slices.toReversed()]) {
      expect(describeInstances(...order)).toBe(expected);
      expect(read(...order).unusable).toEqual([mentioning('web', 'some of its pods')]);
    }
  },
);

/** The ports of one pod, by name. Null stands for the empty slice of a Service without pods. */
type PodPorts = Readonly<Record<string, number>> | null;

function toSlices(pods: readonly PodPorts[]): EndpointSlice[] {
  return pods.map((numbers, i) => {
    const ports = Object.entries(numbers ?? {}).map(([name, port]) => ({ name, port }));
    const base = slice(`web-${i}`, numbers && [pod(`p${i}`, `10.0.0.${i + 1}`)], { ports });
    return { ...base, metadata: { ...base.metadata, resourceVersion: JSON.stringify(numbers) } };
  });
}

const WEB = { http: 80, metrics: 91 };
const WORKER = { metrics: 91 };

test.each<[string, PodPorts[][], string[]]>([
  ['only workers are left', [[WEB, WORKER], [WORKER], [WEB, WORKER]], ['80', '', '80']],
  ['workers return first', [[WEB], [null], [WORKER]], ['80', '', '']],
  ['workers were deployed first', [[WORKER], [WORKER, WEB]], ['91', '80']],
  ['it has only ever had a metrics port', [[WORKER], [WORKER]], ['91', '91']],
  ['it gains a preferred port', [[{ grpc: 50 }], [{ grpc: 50, http: 80 }]], ['50', '50']],
  ['a rollout adds one', [[{ grpc: 50 }], [{ grpc: 50 }, { grpc: 51, http: 80 }]], ['50', '50,51']],
  ['its only port gets a name', [[{ '': 50 }], [{ rpc: 50, http: 80 }]], ['50', '50']],
  ['its port is replaced', [[{ grpc: 50 }], [{ http: 80 }]], ['50', '80']],
  ['its port returns', [[WEB], [{ grpc: 50 }], [{ ...WEB, grpc: 50 }]], ['80', '50', '80']],
  ['it is created anew', [[{ grpc: 50 }], [], [{ grpc: 50, http: 80 }]], ['50', '', '80']],
])("the copies of a Service have the callers' port when %s", (_, steps, expected) => {
  const cache = new EndpointSliceCache(false);
  const ports = steps.map((pods) => {
    cache.replace(toSlices(pods));
    cache.setServices([]);
    return cache
      .list()
      .instances.map(({ port }) => port)
      .join();
  });
  expect(ports).toEqual(expected);
});

test('a mirror that takes over keeps the port of the copies in the catalog', () => {
  const listAfter = (before: PodPorts, after: PodPorts) => {
    const cache = new EndpointSliceCache(false);
    cache.replace(toSlices([after]));
    return cache.list(new Set(), read(...toSlices([before])).instances);
  };
  expect(listAfter({ grpc: 50 }, { grpc: 50, http: 80 }).instances).toMatchObject([{ port: 50 }]);
  expect(listAfter({ '': 50 }, { rpc: 50, http: 80 }).instances).toMatchObject([{ port: 50 }]);
  expect(listAfter(WEB, WORKER)).toEqual({ instances: [], unusable: [mentioning('web', 'http')] });
});

test("a label of the Service names the callers' port, whatever was copied before", () => {
  const cache = new EndpointSliceCache(false);
  const slices = toSlices([{ ...WEB, grpc: 50 }, WORKER]);
  cache.replace(slices);
  expect(cache.list().instances).toMatchObject([{ port: 80 }]);
  const labels = { [SERVICE]: 'web', 'rollcall/port': 'grpc' };
  for (const it of slices)
    cache.applyEvent({ type: 'MODIFIED', object: { ...it, metadata: { ...it.metadata, labels } } });
  expect(cache.list().instances).toMatchObject([{ port: 50, protocol: 'grpc' }]);
});

test('when two EndpointSlices list the same address, the ready endpoint wins in either order', () => {
  const starting = { addresses: ['10.0.0.1'], conditions: { ready: false } };
  const [manualSlice, mirroredSlice] = [
    slice('web-x', [starting]),
    slice('web-y', [{ addresses: ['10.0.0.1'] }]),
  ];
  expect(describeInstances(manualSlice, mirroredSlice)).toBe('10.0.0.1:8080 UP');
  expect(describeInstances(mirroredSlice, manualSlice)).toBe('10.0.0.1:8080 UP');
});

test('a dual-stack pod is listed once with its IPv4 address, and an IPv6-only pod is also listed', () => {
  const ipv4 = slice('web-x', [pod('web-0', '10.0.0.1')]);
  const ipv6 = slice('web-y', [pod('web-0', 'fd00::1')], { addressType: 'IPv6' });
  expect(describeInstances(ipv6, ipv4)).toBe('10.0.0.1:8080 UP');
  expect(describeInstances(ipv6)).toBe('fd00::1:8080 UP');
});

test.each([
  ['is empty', [], 'fd00::1:8080 UP'],
  ['has other pods', [pod('web-1', '10.0.0.2')], 'fd00::1:8080 UP,10.0.0.2:8080 UP'],
])('an IPv6-only pod is listed beside an IPv4 slice that %s', (_, endpoints, expected) => {
  const ipv6 = slice('web-y', [pod('web-0', 'fd00::1')], { addressType: 'IPv6' });
  expect(describeInstances(ipv6, slice('web-x', endpoints))).toBe(expected);
});

test('endpoints that name no pod are listed in one address family', () => {
  const ipv6 = slice('web-y', [{ addresses: ['fd00::1'] }], { addressType: 'IPv6' });
  expect(describeInstances(ipv6, slice('web-x', []))).toBe('fd00::1:8080 UP');
  const ipv4 = slice('web-x', [{ addresses: ['10.0.0.1'] }]);
  expect(describeInstances(ipv6, ipv4)).toBe('10.0.0.1:8080 UP');
});

test.each<[string, NonNullable<EndpointSlice['ports']>, object]>([
  ['one unnamed', [{ name: '', port: 80 }], { port: 80, protocol: 'http', ports: {} }],
  [
    'several ports in any order',
    [
      { name: 'metrics', port: 9100 },
      { name: 'grpc-api', port: 50051 },
      { name: 'dns', port: 53, protocol: 'UDP' },
    ],
    { port: 50051, protocol: 'grpc', ports: { metrics: 9100, 'grpc-api': 50051 } },
  ],
  ...[
    ['web', 'metrics'],
    ['http-web', 'http-metrics'],
    ['grpc', 'http-health'],
    ['redis', 'admin'],
  ].map(([name, other]): [string, NonNullable<EndpointSlice['ports']>, object] => [
    `${name} and ${other}`,
    [
      { name: other!, port: 9100 },
      { name: name!, port: 80 },
    ],
    { port: 80 },
  ]),
  [
    'an explicit appProtocol',
    [{ name: 'web', port: 443, appProtocol: 'https' }],
    { protocol: 'https' },
  ],
  ['HTTP/2', [{ name: 'web', port: 80, appProtocol: 'kubernetes.io/h2c' }], { protocol: 'http' }],
  ['websockets', [{ name: 'a', port: 80, appProtocol: 'kubernetes.io/wss' }], { protocol: 'wss' }],
  [
    'a prefixed protocol',
    [{ name: 'https', port: 80, appProtocol: 'example.com/mcp' }],
    { protocol: 'https' },
  ],
  ['a protocol that is no scheme', [{ port: 80, appProtocol: '9pfs' }], { protocol: 'http' }],
])('derives port and protocol from an EndpointSlice with %s', (_, ports, expected) => {
  const { instances } = read(slice('web-x', [pod('web-0', '10.0.0.1')], { ports }));
  expect(instances).toMatchObject([expected]);
});

test('a Kubernetes Service without ports is reported as unusable only once', () => {
  const [firstSlice, secondSlice] = ['web-x', 'web-y'].map((name) =>
    slice(name, [pod(name, '10.0.0.1')], { ports: null }),
  );
  const unusable = [mentioning('web', 'TCP')];
  expect(read(firstSlice!, secondSlice!)).toEqual({ instances: [], unusable });
  expect(read(slice('web-x', null, { ports: null })).unusable).toEqual([]);
});

test('mirroring all namespaces appends the namespace to service names and skips the API server', () => {
  const sliceStore = new EndpointSliceCache(true);
  const apiServerMetadata = { name: 'kubernetes', namespace: 'default', resourceVersion: '1' };
  const metadata = { ...apiServerMetadata, labels: { [SERVICE]: 'kubernetes' } };
  const unlabeledMetadata = { ...apiServerMetadata, name: 'lonely', labels: null };
  const ignoredSlices = [metadata, unlabeledMetadata].map((sliceMetadata) =>
    slice('', [pod('a', '10.0.0.9')], { metadata: sliceMetadata }),
  );
  sliceStore.replace([slice('web-x', [pod('web-0', '10.0.0.1')]), ...ignoredSlices]);
  expect(sliceStore.list().instances.map(({ service }) => service)).toEqual(['web.shop']);
});

test('after relisting Kubernetes, the mirror reuses the instance objects of an unchanged EndpointSlice and rebuilds those of a changed one', () => {
  const sliceStore = new EndpointSliceCache(false);
  const [firstSlice, secondSlice] = [
    slice('web-x', [pod('a', '10.0.0.1')]),
    slice('web-y', [pod('b', '10.0.0.2')]),
  ];
  sliceStore.replace([firstSlice, secondSlice]);
  const [first, second] = sliceStore.list().instances;
  const changed = { ...secondSlice, metadata: { ...secondSlice.metadata, resourceVersion: '2' } };
  sliceStore.replace([structuredClone(firstSlice), changed]);
  expect(sliceStore.list().instances[0]).toBe(first);
  expect(sliceStore.list().instances[1]).not.toBe(second);
  sliceStore.applyEvent({ type: 'DELETED', object: firstSlice });
  expect(sliceStore.list().instances).toHaveLength(1);
});

test('the Kubernetes source relists page by page when its watch fails with 410 Gone', async () => {
  const pages = [
    {
      metadata: { continue: 'a/b', resourceVersion: '7' },
      items: [slice('x', [pod('a', '10.0.0.1')])],
    },
    { metadata: { resourceVersion: '7' }, items: [slice('y', [pod('b', '10.0.0.2')])] },
  ];
  const addedEvent = { type: 'ADDED', object: slice('z', [pod('c', '10.0.0.3')]) };
  const expiredEvent = { type: 'ERROR', object: { kind: 'Status', code: 410, reason: 'Expired' } };
  const lines = [addedEvent, expiredEvent].map((event) => `${JSON.stringify(event)}\n`).join('');
  const requests: string[] = [];
  const port = await startHttpServer(({ url = '' }, response) => {
    const query = new URL(url, 'http://here').searchParams;
    requests.push(query.get('resourceVersion') ?? `page ${query.get('continue')}`);
    if (!query.has('watch'))
      return response.end(JSON.stringify(pages[query.get('continue') ? 1 : 0]));
    // Split the response in the middle of a line.
    response.write(lines.slice(0, 40));
    return setTimeout(() => response.write(lines.slice(40)), 20);
  });
  const source = new KubernetesSource(`127.0.0.1:${port}`, 'shop', undefined);
  const sizes: number[] = [];
  for await (const read of source.watch(AbortSignal.timeout(10_000)))
    if (sizes.push(read().instances.length) === 3) break;
  expect(sizes).toEqual([2, 3, 2]);
  expect(requests).toEqual(['page ', 'page a/b', '7', 'page ', 'page a/b']);
});

test.each<[string, number, string[], number[]]>([
  ['skips them if the Service has an application port', 200, ['metrics', 'http'], []],
  ['copies them if the Service has no other port', 200, ['metrics'], [91]],
  ['copies them if it may not list Services', 403, [], [91]],
])('for pods with only a metrics port, the source %s', async (_, status, names, expected) => {
  const [object] = toSlices([WORKER]);
  const spec = { ports: names.map((name) => ({ name, port: 1 })) };
  const toList = (...items: object[]) =>
    JSON.stringify({ metadata: { resourceVersion: '7' }, items });
  let items: object[] = [];
  const port = await startHttpServer(({ url = '' }, response) => {
    if (url.startsWith('/api/v1/namespaces/shop/services?'))
      return response
        .writeHead(status)
        .end(toList({ metadata: { name: 'web', namespace: 'shop' }, spec }));
    if (!url.includes('watch=1')) return response.end(toList(...items));
    items = [object];
    return response.end(`${JSON.stringify({ type: 'ADDED', object })}\n`);
  });
  const source = new KubernetesSource(`127.0.0.1:${port}`, 'shop', undefined);
  const lists: number[][] = [];
  for await (const read of source.watch(AbortSignal.timeout(10_000)))
    if (lists.push(read().instances.map((it) => it.port)) === 3) break;
  expect(lists).toEqual([[], expected, expected]);
});

test('pods with only a metrics port are not copied before their Service has been read', () => {
  const cache = new EndpointSliceCache(false);
  cache.replace(toSlices([WORKER]));
  expect(cache.list()).toEqual({ instances: [], unusable: [] });
});

/**
 * Watches a fake API server that responds with the given handler. Returns the size of each instance
 * list received and the error message, if any.
 */
async function watchUntilError(respond: (isWatch: boolean, response: ServerResponse) => void) {
  const port = await startHttpServer(({ url = '' }, response) =>
    respond(url.includes('watch=1'), response),
  );
  const source = new KubernetesSource(`127.0.0.1:${port}`, 'shop', undefined);
  const sizes: number[] = [];
  const controller = new AbortController();
  onTestFinished(() => controller.abort());
  try {
    for await (const read of source.watch(controller.signal)) sizes.push(read().instances.length);
  } catch (error) {
    return { sizes, why: (error as Error).message };
  }
  return { sizes, why: '' };
}

/** Writes data until the client closes the connection. */
function writeForever(response: ServerResponse): void {
  const chunk = Buffer.alloc(1024 * 1024, ' ');
  const writeNextChunk = (error?: Error | null): void => {
    if (!error) response.write(chunk, writeNextChunk);
  };
  writeNextChunk();
}

test('the Kubernetes mirror source treats `items: null` as an empty list, and fails when a watch event exceeds the size limit', async () => {
  const empty = { metadata: { resourceVersion: '7' }, items: null };
  const result = await watchUntilError((isWatch, response) => {
    if (isWatch) writeForever(response);
    else response.end(JSON.stringify(empty));
  });
  expect(result.sizes).toEqual([0]);
  expect(result.why).toMatchInlineSnapshot(`"its watch sent a line that exceeds the size limit"`);
});

test.each<[string, (response: ServerResponse) => void]>([
  ['an endless response body', writeForever],
  [
    'endless pages',
    (response) => response.end(JSON.stringify({ metadata: { continue: 'more' }, items: [] })),
  ],
])('the Kubernetes source aborts a list request with %s', async (_, write) => {
  const result = await watchUntilError((_isWatch, response) => write(response));
  expect(result.sizes).toEqual([]);
  expect(result.why).toMatchSnapshot();
});
