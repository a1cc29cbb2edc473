/** Tests the encoding of xDS resources. The conformance matrix covers the routing rule. */
import { describe, expect, it } from 'vitest';
import type { Instance } from '../../../../src/common/model/instance.js';
import { NO_SETTINGS } from '../../../../src/common/model/settings.js';
import {
  encodeAssignment,
  encodeCluster,
  encodeListener,
  parseResourceName,
} from '../../../../src/protocols/xds/resources.js';
import { xdsCodec } from '../../../../src/protocols/xds/schema.js';
import { instance } from '../../../support/builders/instance.js';

type Fields = Record<string, string>;

const NEW = { version: 'new' };
const splitAt = (weight: number) => ({
  split: { tag: 'version', value: 'new', oldValues: [''], weight, seed: 's' },
});

/** Assigns instances with the IDs a, b, c and the addresses 10.0.0.1, 10.0.0.2, 10.0.0.3. */
function assign(
  rows: readonly Partial<Instance>[],
  { name = 'web', zone = '', fields = {}, release = {} } = {},
) {
  const instances = rows.map((row, i) =>
    instance({ id: 'abcdef'[i]!, address: `10.0.0.${i + 1}`, port: 80, ...row }),
  );
  const bytes = encodeAssignment(
    name,
    { instances, settings: { ...NO_SETTINGS, fields, release } },
    { zone, kind: 'grpc' },
  );
  const { clusterName, endpoints } = xdsCodec('ClusterLoadAssignment').decode(bytes);
  expect(clusterName).toBe(name);
  return endpoints.map(({ locality, loadBalancingWeight, priority, lbEndpoints }) => {
    expect(lbEndpoints).toMatchObject([{ healthStatus: 1, loadBalancingWeight: { value: 1 } }]);
    const { address, portValue: port } = lbEndpoints[0]!.endpoint!.address!.socketAddress!;
    return { id: locality!.subZone, address, port, weight: loadBalancingWeight!.value, priority };
  });
}

function decodeRoute(fields: Fields, policy = '') {
  const { apiListener } = xdsCodec('Listener').decode(encodeListener('web~a', { policy, fields }));
  const { routeConfig, httpFilters } = xdsCodec('HttpConnectionManager').decode(
    apiListener!.apiListener!.value,
  );
  expect(httpFilters).toMatchObject([{ name: 'envoy.filters.http.router' }]);
  return routeConfig!.virtualHosts[0]!.routes[0]!.route!;
}

const decodeCluster = (fields: Fields, policy = '') =>
  xdsCodec('Cluster').decode(
    encodeCluster('web~a', { instances: [], settings: { policy, fields } }, { kind: 'grpc' }),
  );

it.each([
  ['web', { service: 'web' }],
  ['web~grpc', { service: 'web', portName: 'grpc' }],
  ['a~b~grpc', { service: 'a~b', portName: 'grpc' }],
  ['a~b~', { service: 'a~b' }],
  ['', undefined],
  ['~grpc', undefined],
  ['a/b', undefined],
  [`web~${'p'.repeat(10_000)}`, undefined],
])('resource name %# is parsed into a service and a port name, or rejected', (name, expected) => {
  expect(parseResourceName(name)).toEqual(expected);
});

describe('an assignment', () => {
  it('has one locality with the weight of each instance', () => {
    expect(assign([{}, { weight: 300, address: '2001:db8::1' }])).toEqual([
      { id: 'a', address: '10.0.0.1', port: 80, weight: 100, priority: 0 },
      { id: 'b', address: '2001:db8::1', port: 80, weight: 300, priority: 0 },
    ]);
  });

  it.each([
    [0.1, 0.3],
    [2 ** 31, 3 * 2 ** 31],
  ])('scales the weights %d and %d to small integers with the same ratio', (a, b) => {
    const weights = assign([{ weight: a }, { weight: b }]).map(({ weight }) => weight);
    expect(weights).toEqual([21_845, 65_535]);
  });

  it('for a named port has only the instances with that port', () => {
    const rows = [{ ports: { grpc: 9 } }, {}];
    expect(assign(rows, { name: 'web~grpc' })).toMatchObject([{ id: 'a', port: 9 }]);
    expect(assign(rows, { name: 'web~constructor' })).toEqual([]);
  });

  it.each<[string, Partial<Instance>, string]>([
    ['the newer one', {}, 'b'],
    ['one entry for two spellings', { address: '::ffff:10.0.0.1' }, 'b'],
    ['the older one if the newer is draining', { state: 'DRAINING' }, 'a'],
    ['the older one if the newer is a suspect', { suspect: true }, 'a'],
    ['the older one if the newer has weight 0', { weight: 0 }, 'a'],
  ])('with two instances at one address has %s', (_, newer, id) => {
    const endpoints = assign([{}, { address: '10.0.0.1', ...newer }]);
    expect(endpoints).toMatchObject([{ id, address: '10.0.0.1' }]);
  });

  it('keeps an active instance that shares its address with an idle version', () => {
    const rows = [{}, { address: '10.0.0.1', tags: NEW }, { tags: NEW }];
    expect(assign(rows, { release: splitAt(0) })).toMatchObject([{ id: 'a' }]);
  });

  it('keeps the shares of a split when it leaves out host names and duplicates', () => {
    const rows = [{}, { address: 'web.example' }, { address: '10.0.0.1' }, { tags: NEW }];
    const [old, canary, ...others] = assign(rows, { release: splitAt(10) });
    expect([old!.id, canary!.id, others]).toEqual(['c', 'd', []]);
    expect(canary!.weight / (old!.weight + canary!.weight)).toBeCloseTo(0.1, 4);
  });

  it.each([
    ["puts the client's zone first", 'x', {}, [0, 1, 1]],
    ['has one priority for a client without a zone', '', {}, [0, 0, 0]],
    ["has one priority if the client's zone has no endpoint", 'z', {}, [0, 0, 0]],
    ['has one priority while a split divides the traffic', 'x', splitAt(10), [0, 0, 0]],
    ["puts the client's zone first after a rollback", 'x', splitAt(0), [0, 1]],
  ])('%s', (_, zone, release, expected) => {
    const rows: Partial<Instance>[] = [
      { zone: 'x' },
      {},
      { zone: 'y', tags: NEW },
      { zone: 'z', state: 'DOWN' },
    ];
    expect(assign(rows, { zone, release }).map(({ priority }) => priority)).toEqual(expected);
  });
});

describe('service settings', () => {
  it('enable only load reports unless retries or ejection are explicitly on', () => {
    const fields = { 'retry.maxAttempts': '4', 'ejection.failurePercent': '20' };
    const route = { cluster: 'web~a', retryPolicy: undefined, hashPolicy: [] };
    expect(decodeRoute(fields)).toMatchObject(route);
    const cluster = { name: 'web~a', lbPolicy: 0, outlierDetection: undefined };
    expect(decodeCluster(fields)).toMatchObject(cluster);
    expect(decodeCluster(fields).lrsServer?.self).toBeDefined();
  });

  it.each([
    [{}, 2],
    [{ 'retry.maxAttempts': '5' }, 4],
    [{ 'retry.maxAttempts': '1' }, undefined],
  ])('retry=on with %j puts %s retries on the route', (fields, retries) => {
    expect(decodeRoute({ retry: 'on', ...fields }).retryPolicy?.numRetries?.value).toBe(retries);
  });

  it('ejection=on sets every field of outlier detection', () => {
    const fields = { ejection: 'on', 'ejection.sweepMs': '1500', 'ejection.minRequests': '5' };
    expect(decodeCluster(fields).outlierDetection).toMatchObject({
      interval: { seconds: 1, nanos: 500_000_000 },
      baseEjectionTime: { seconds: 30 },
      maxEjectionTime: { seconds: 300 },
      maxEjectionPercent: { value: 10 },
      enforcingSuccessRate: { value: 0 },
      enforcingFailurePercentage: { value: 100 },
      failurePercentageThreshold: { value: 50 },
      failurePercentageMinimumHosts: { value: 2 },
      failurePercentageRequestVolume: { value: 5 },
    });
  });

  it('ejection.failurePercent=100 gives a threshold that a failure rate can exceed', () => {
    const cluster = decodeCluster({ ejection: 'on', 'ejection.failurePercent': '100' });
    expect(cluster.outlierDetection?.failurePercentageThreshold?.value).toBe(99);
  });

  it('the ring-hash policy hashes the rollcall-key header', () => {
    expect(decodeCluster({}, 'ring-hash').lbPolicy).toBe(2);
    const hashPolicy = [{ header: { headerName: 'rollcall-key' } }];
    expect(decodeRoute({}, 'ring-hash')).toMatchObject({ hashPolicy });
  });
});
