/** Checks that responses from incrementally updated indexes equal those of a first read. */

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type { Instance } from '../../../src/common/model/instance.js';
import type { VersionPolicy } from '../../../src/common/model/split.js';
import {
  type Catalog,
  createCatalogIndex,
  EMPTY_CATALOG,
} from '../../../src/protocols/api/cache/catalog-index.js';
import { CHECK_SELECTORS } from '../../../src/protocols/consul/filter/selectors.js';
import { checksBody, nodeBody, nodesBody } from '../../../src/protocols/consul/node-responses.js';
import { parseSelection } from '../../../src/protocols/consul/query-options.js';
import { encodeApplications } from '../../../src/protocols/eureka/response-encoders.js';
import { createBlockSplitter } from '../../../src/protocols/http-common/list-blocks.js';
import { instance } from '../../support/builders/instance.js';
import { createLease } from '../../support/protocols/response-lease.js';

const QUERY = { ...parseSelection(new URLSearchParams(), CHECK_SELECTORS), localRegion: 'dc1' };

const arbitraryStep = fc.record({
  action: fc.constantFrom('register', 'register', 'update', 'deregister', 'split'),
  service: fc.constantFrom('API', 'api', 'web'),
  id: fc.constantFrom('a', 'b'),
  host: fc.constantFrom('n1', 'N1', 'n2'),
  state: fc.constantFrom('UP', 'UP', 'DOWN'),
  v: fc.constantFrom('1', '2'),
  weight: fc.constantFrom(0, 50, 100),
  isReachable: fc.boolean(),
});
type Step = typeof arbitraryStep extends fc.Arbitrary<infer T> ? T : never;

function applyStep(catalog: Catalog, step: Step, revision: number): Catalog {
  const { action, service, id, host, state, v, weight } = step;
  const services = new Map(catalog.services);
  const versionPolicies = new Map<string, VersionPolicy>(catalog.versionPolicies);
  const fields = { service, id, host, state, tags: { v }, revision: asRevision(revision) };
  const list = services.get(service) ?? [];
  const others = list.filter((it) => it.id !== id);
  if (action === 'register')
    services.set(service, [...others, instance({ ...fields, createRevision: fields.revision })]);
  if (action === 'update')
    services.set(
      service,
      list.map((it): Instance => (it.id === id ? { ...it, ...fields } : it)),
    );
  if (action === 'deregister') services.set(service, others);
  if (action === 'split')
    versionPolicies.set(service, {
      split: { tag: 'v', value: '2', oldValues: ['1'], weight, seed: 's' },
    });
  const sorted = [...services].sort(([a], [b]) => (a < b ? -1 : 1));
  return { services: new Map(sorted.filter(([, { length }]) => length > 0)), versionPolicies };
}

async function encodeAll(catalog: Catalog, { isReachable }: Step) {
  const pool = [{ name: 'n1', address: '10.0.0.1', port: 0, isServer: false, isReachable }];
  const state = { ...catalog, pool, lastChangeRevision: 1 };
  const bodies = await Promise.all([
    checksBody(state, { ...QUERY, state: 'any' }, systemTime, createLease()),
    checksBody(state, { ...QUERY, state: 'any', node: 'n1' }, systemTime, createLease()),
    nodeBody(state, { ...QUERY, format: 'map', node: 'n1' }, systemTime, createLease()),
    ...['Status == passing', 'ServiceName != web'].map((filter) => {
      const selection = parseSelection(new URLSearchParams({ filter }), CHECK_SELECTORS);
      return checksBody(state, { ...selection, state: 'any' }, systemTime, createLease());
    }),
    nodesBody(state, QUERY, systemTime, createLease()),
    encodeApplications(state, 'json', systemTime, createLease()),
  ]);
  return bodies.map(String);
}

test('after any changes, read in either order, each response equals that of a first read', async () => {
  const steps = fc.array(arbitraryStep, { minLength: 15, maxLength: 25 });
  const property = fc.property(steps, fc.boolean(), async (list, isReversed) => {
    let latest = EMPTY_CATALOG;
    const states = list.map((step, i) => {
      latest = applyStep(latest, step, i + 1);
      return { step, catalog: latest };
    });
    for (const { step, catalog } of isReversed ? states.reverse() : states)
      expect(await encodeAll(catalog, step)).toEqual(
        await encodeAll(structuredClone(catalog), step),
      );
  });
  await fc.assert(property, { numRuns: 10 });
});

test('after a change, a filter is applied only to the changed service and its nodes', async () => {
  const matches = vi.fn((_: object) => true);
  const query = { ...QUERY, state: 'any', filter: { ...QUERY.filter, key: 'test', matches } };
  const unchanged = [instance({ service: 'a' })];
  for (const id of ['first', 'second']) {
    matches.mockClear();
    const services = new Map(Object.entries({ a: unchanged, b: [instance({ service: 'b', id })] }));
    await checksBody({ ...EMPTY_CATALOG, services, pool: [] }, query, systemTime, createLease());
  }
  expect(matches.mock.calls.flat()).toMatchObject([{ ServiceName: '' }, { ServiceName: 'b' }]);
});

test('an update gets only the changed services, and all of them after a failure', async () => {
  const getIndex = createCatalogIndex<string>('', function* (_, { names }) {
    yield;
    if (names.has('bad')) throw new Error('failed');
    return [...names].join();
  });
  const read = (services: Record<string, Instance[]>) =>
    getIndex({ ...EMPTY_CATALOG, services: new Map(Object.entries(services)) }, systemTime).catch(
      String,
    );
  const [a, b] = [[instance()], [instance()]];
  expect(
    await Promise.all(
      [
        { a, b },
        { a, b: [] },
        { a, c: [] },
        { a, bad: [] },
        { a, b },
      ].map(read),
    ),
  ).toEqual(['a,b', 'b', 'c,b', 'Error: failed', 'a,b']);
});

test('the index of a partial catalog does not replace that of the full one', async () => {
  const getIndex = createCatalogIndex<number>(0, function* (_, { names }) {
    yield;
    return names.size;
  });
  const all = [...'abc'].map((name) => [name, [instance()]] as const);
  const read = (count: number, fields = {}) =>
    getIndex({ ...EMPTY_CATALOG, services: new Map(all.slice(0, count)), ...fields }, systemTime);
  expect([await read(3), await read(1, { readerKey: 'a' }), await read(3)]).toEqual([3, 1, 0]);
});

test('a change anywhere in a long list replaces at most two of its blocks', () => {
  const split = createBlockSplitter((it: Instance) => it);
  let list = Array.from({ length: 600 }, (_, i) => instance({ createRevision: asRevision(i) }));
  expect(split(list).length).toBeGreaterThan(5);
  for (let i = 0; i < list.length; i++) {
    const before = split(list);
    list = i % 2 === 0 ? list.toSpliced(i, 1) : list.with(i, { ...list[i]! });
    const items = split(list).flat();
    expect(items.length === list.length && items.every((it, j) => it === list[j])).toBe(true);
    expect(split(list).filter((block) => !before.includes(block)).length).toBeLessThan(3);
  }
});
