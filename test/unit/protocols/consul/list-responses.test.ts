/** Tests how Consul's lists present checks, nodes and weights, and how they are selected. */

import { expect, test } from 'vitest';
import { UNSET_SETTINGS } from '../../../../src/common/catalog/service-view.js';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import type { CheckStatus, HealthCheck } from '../../../../src/common/model/health-check.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import type { ConsulCheck } from '../../../../src/protocols/consul/check-entries.js';
import {
  CHECK_SELECTORS,
  HEALTH_ENTRY_SELECTORS,
} from '../../../../src/protocols/consul/filter/selectors.js';
import { serviceBody, serviceChecksBody } from '../../../../src/protocols/consul/list-responses.js';
import { checksBody } from '../../../../src/protocols/consul/node-responses.js';
import {
  parseInstanceSelection,
  parseSelection,
} from '../../../../src/protocols/consul/query-options.js';
import { instance } from '../../../support/builders/instance.js';
import { toServiceNode } from '../../../support/builders/release.js';
import { consulInstance } from '../../../support/protocols/consul/instance.js';
import { createLease } from '../../../support/protocols/response-lease.js';

interface HealthEntry {
  readonly Node: { Node: string; Address: string };
  readonly Service: { ID: string; Address: string; Weights: { Passing: number; Warning: number } };
  readonly Checks: readonly ConsulCheck[];
}

const ALL_CHECKS = parseSelection(new URLSearchParams(), CHECK_SELECTORS);

const toChecks = (...statuses: CheckStatus[]): HealthCheck[] =>
  statuses.map((status, i) => ({ id: `c${i}`, kind: 'ttl', status, output: `o${i}`, since: 0 }));

/** `percent` of the traffic goes to the instances with the tag v=2. */
function toService(instances: readonly Instance[], percent?: number) {
  if (percent === undefined) return { instances, settings: UNSET_SETTINGS };
  const split = {
    tag: 'v',
    value: '2',
    oldValues: ['1'],
    weight: percent,
    seed: 's',
  };
  return { instances, settings: toServiceNode({ split }) };
}

type Service = ReturnType<typeof toService>;

function encodeHealth(service: Service, query = '') {
  const selection = parseInstanceSelection(new URLSearchParams(query), HEALTH_ENTRY_SELECTORS);
  return serviceBody(
    service,
    { ...selection, endpoint: 'health', localRegion: 'dc1' },
    systemTime,
    createLease(),
  );
}

const listHealth = async (service: Service, query = ''): Promise<HealthEntry[]> =>
  JSON.parse(String(await encodeHealth(service, query)));
const listIds = async (service: Service, query = '') =>
  (await listHealth(service, query)).map(({ Service }) => Service.ID);
const listChecks = async (service: Service): Promise<ConsulCheck[]> =>
  JSON.parse(String(await serviceChecksBody(service, ALL_CHECKS, systemTime, createLease())));
const summarize = (checks: readonly ConsulCheck[]) =>
  checks.map(({ CheckID, Status }) => `${CheckID} ${Status}`);

const PASSING = toChecks('passing', 'passing');
const FAILING = toChecks('passing', 'critical');
const WARNING = toChecks('passing', 'warning');

test.each<[string, Partial<Instance>, string[], string]>([
  ['passing checks', { checks: PASSING }, ['passing', 'passing'], 'passing'],
  ['a warning', { checks: WARNING }, ['passing', 'warning'], 'warning'],
  ['a critical check', { checks: FAILING, state: 'DOWN' }, ['passing', 'critical'], 'critical'],
  ['a drain', { checks: PASSING, state: 'DRAINING' }, ['critical', 'critical'], 'critical'],
  [
    'a drain and a critical check',
    { checks: FAILING, state: 'DRAINING' },
    ['critical', 'critical'],
    'critical',
  ],
  ['weight 0', { checks: PASSING, weight: 0 }, ['critical', 'critical'], 'critical'],
  ['a timeout, if served', { checks: FAILING, suspect: true }, ['passing', 'passing'], 'passing'],
  ['no checks', {}, ['passing'], 'passing'],
])(
  'an instance with %s has the expected statuses in health/checks, and ?passing agrees',
  async (_, fields, consulStatuses, syntheticStatus) => {
    const service = toService([
      consulInstance({ id: 'consul' }, fields),
      instance({ id: 'native', ...fields }),
      instance({ id: 'other' }),
    ]);
    const statuses = (await listChecks(service)).map(({ Status }) => Status);
    expect(statuses).toEqual([...consulStatuses, syntheticStatus, 'passing']);
    expect(await listIds(service, 'passing')).toEqual(
      syntheticStatus === 'passing' ? ['consul', 'native', 'other'] : ['other'],
    );
  },
);

test('the synthetic check of an instance of another protocol names the failing check', async () => {
  const [check] = await listChecks(toService([instance({ checks: FAILING, state: 'DOWN' })]));
  expect(check!.Output).toBe(
    'receives no traffic, because it reports DOWN; check c1 is critical: o1',
  );
});

test('maintenance adds critical checks, and that of a node is listed once and not by service', async () => {
  const maintenance = [
    { scope: 'host', reason: 'reboot' },
    { scope: 'instance', reason: 'deploy' },
  ] as const;
  const fields = { state: 'DOWN', checks: toChecks('passing') } as const;
  const instances = [
    consulInstance({ id: 'a' }, { ...fields, maintenance }),
    consulInstance({ id: 'b' }, { ...fields, maintenance: maintenance.slice(0, 1) }),
  ];
  expect((await listHealth(toService(instances)))[0]!.Checks).toMatchObject([
    { CheckID: 'serfHealth' },
    { CheckID: '_node_maintenance', Notes: 'reboot', ServiceID: '', Type: 'maintenance' },
    { CheckID: '_service_maintenance:a', Notes: 'deploy', ServiceID: 'a' },
    { CheckID: 'c0', Status: 'passing', Output: 'o0' },
  ]);
  const serviceChecks = ['_service_maintenance:a critical', 'c0 passing', 'c0 passing'];
  expect(summarize(await listChecks(toService(instances)))).toEqual(serviceChecks);
  const catalog = { services: new Map([['web', instances]]), versionPolicies: new Map(), pool: [] };
  const body = await checksBody(
    catalog,
    { ...ALL_CHECKS, state: 'any' },
    systemTime,
    createLease(),
  );
  expect(summarize(JSON.parse(String(body)))).toEqual([
    'serfHealth passing',
    '_node_maintenance critical',
    ...serviceChecks,
  ]);
});

test('node maintenance is listed by service while another instance on the node is served', async () => {
  const maintenance = [{ scope: 'host', reason: 'reboot' }] as const;
  const instances = [
    consulInstance({ id: 'a' }, { state: 'DOWN', checks: toChecks('passing'), maintenance }),
    consulInstance({ id: 'b' }, {}),
  ];
  const catalog = { services: new Map([['web', instances]]), versionPolicies: new Map(), pool: [] };
  const body = await checksBody(
    catalog,
    { ...ALL_CHECKS, state: 'critical' },
    systemTime,
    createLease(),
  );
  expect(summarize(JSON.parse(String(body)))).toEqual(['_service_maintenance:a critical']);
});

test.each([
  ['an agent that is down', { service: '_hosts', isPoolMember: true }],
  ["another service's check", { checks: [{ ...toChecks('critical')[0]!, id: 'serfHealth' }] }],
])('%s does not fail the serfHealth of a catalog node that is served', async (_, fields) => {
  const instances = [
    { ...instance({ id: 'other', host: 'n1', state: 'DOWN' }), ...fields },
    consulInstance({ node: { name: 'n1', address: '10.1.1.1' } }, { host: 'n1' }),
  ];
  const catalog = { services: new Map([['web', instances]]), versionPolicies: new Map(), pool: [] };
  const body = await checksBody(
    catalog,
    { ...ALL_CHECKS, state: 'critical' },
    systemTime,
    createLease(),
  );
  expect(summarize(JSON.parse(String(body)))).not.toContain('serfHealth critical');
});

test('the address of a node is an IP address, also if the instance has a host name', async () => {
  const address = 'app.example';
  const entries = await listHealth(
    toService([
      consulInstance({}, { address, host: '10.9.9.9' }),
      consulInstance({ node: { name: 'n1', address: '10.1.1.1' } }, { address, host: 'n1' }),
      instance({ address }),
    ]),
  );
  expect(entries.map(({ Node, Service }) => [Node.Node, Node.Address, Service.Address])).toEqual([
    ['10.9.9.9', '10.9.9.9', address],
    ['n1', '10.1.1.1', address],
    [address, '0.0.0.0', address],
  ]);
});

const OLD = consulInstance({ id: 'old', tags: ['v=1'], weights: { Passing: 10, Warning: 3 } });
const NEW = consulInstance({ id: 'new', tags: ['v=2'] });

test('weights are listed as written, unless a split or another protocol requires scaling', async () => {
  const listWeights = async (service: Service) =>
    (await listHealth(service)).map(({ Service }) => Object.values(Service.Weights).join('/'));
  expect(await listWeights(toService([OLD, NEW]))).toEqual(['10/3', '1/1']);
  expect(await listWeights(toService([OLD, NEW], 0))).toEqual(['10/3']);
  expect(await listWeights(toService([OLD, NEW], 80))).toEqual(['64/64', '256/256']);
  expect(await listWeights(toService([OLD, instance()]))).toEqual(['1000/1000', '100/100']);
});

test('the idle side of a split has no checks, but a filter that selects it gets it, like a tag', async () => {
  const service = toService([OLD, NEW], 0);
  expect(summarize(await listChecks(service))).toEqual(['service:old passing']);
  expect(await listIds(service, 'filter=Checks.Status == passing')).toEqual(['old']);
  for (const query of ['tag=v=2', 'filter="v=2" in Service.Tags and Checks.Status == passing'])
    expect(await listIds(service, query)).toEqual(['new']);
});

/** The queries that these programs send for the instances of a service. */
const MONITOR_QUERIES = { Prometheus: 'stale=&wait=120000ms', vmagent: 'stale&index=0&wait=525s' };
const CALLER_QUERIES = ['', 'passing=false', 'index=7&wait=55s'];

test('a canary that would exceed its share is listed only for monitors, and for a query of its tag', async () => {
  const service = toService([OLD, NEW], 49);
  for (const query of [...CALLER_QUERIES, 'passing', `passing&${MONITOR_QUERIES.Prometheus}`]) {
    expect(await listIds(service, query), query).toEqual(['old']);
    expect(await listIds(toService([OLD, NEW], 50), query), query).toEqual(['old', 'new']);
  }
  for (const query of Object.values(MONITOR_QUERIES))
    expect(await listIds(service, query), query).toEqual(['old', 'new']);
  expect(await listIds(service, 'tag=v=2')).toEqual(['new']);
});

test("a canary's checks are listed exactly while callers list it, so that Traefik's watch sees it come and go", async () => {
  expect(await listChecks(toService([OLD, NEW], 49))).toHaveLength(1);
  expect(await listChecks(toService([OLD, NEW], 50))).toHaveLength(2);
});

test.each<[string, Partial<Instance>, string[]]>([
  ['is drained', { state: 'DRAINING' }, []],
  ['has a critical check', { state: 'DOWN', checks: FAILING }, ['consul']],
  [
    'is in maintenance',
    { state: 'DOWN', maintenance: [{ scope: 'instance', reason: '' }] },
    ['consul'],
  ],
  ['has a warning', { checks: WARNING }, ['consul', 'native']],
])(
  'callers list an instance that %s only as Consul would, and monitors always',
  async (_, fields, listed) => {
    const service = toService([
      consulInstance({ id: 'consul' }, fields),
      instance({ id: 'native', ...fields }),
      instance({ id: 'other' }),
    ]);
    for (const query of CALLER_QUERIES)
      expect(await listIds(service, query), query).toEqual([...listed, 'other']);
    for (const query of Object.values(MONITOR_QUERIES))
      expect(await listIds(service, query), query).toEqual(['consul', 'native', 'other']);
  },
);

test('a filter on checks sees the status that routing gives an instance', async () => {
  const spare = instance({ id: 'spare', weight: 0 });
  const critical = 'filter=Checks.Status == critical';
  expect(await listIds(toService([spare, instance()]), critical)).toEqual(['spare']);
  expect(await listIds(toService([spare]), 'filter=Checks.Status == passing')).toEqual(['spare']);
});

test('node-meta selects the instances whose node has all given pairs', async () => {
  const node = { name: 'n1', address: '10.1.1.1', meta: { rack: 'a:1', spot: '' } };
  const service = toService([consulInstance({ id: 'a', node }), instance()]);
  expect(await listIds(service, 'node-meta=rack:a:1&node-meta=spot')).toEqual(['a']);
  expect(await listIds(service, 'node-meta=rack:a:1&node-meta=spot:yes')).toEqual([]);
});

test('equal filters share a body, and distinct ones do not evict the unfiltered body', async () => {
  const service = toService([OLD, NEW]);
  const unfiltered = await encodeHealth(service);
  const filtered = await encodeHealth(service, 'filter=Service.ID==old');
  expect(filtered).not.toEqual(unfiltered);
  expect(await encodeHealth(service, 'filter=(Service.ID == "old")')).toBe(filtered);
  for (let port = 0; port <= 100; port++)
    await encodeHealth(service, `filter=Service.Port != ${port}`);
  expect(await encodeHealth(service)).toBe(unfiltered);
});
