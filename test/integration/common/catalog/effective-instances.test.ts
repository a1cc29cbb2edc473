/**
 * Tests the incremental updates that tell a subscriber which instances receive traffic, and with
 * which weights: applying them yields the correct list, and few are needed.
 */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
} from '../../../../src/common/catalog/effective-instances.js';
import type { InstanceChange } from '../../../../src/common/catalog/instance-changes.js';
import { matchesFilter } from '../../../../src/common/catalog/instance-filter.js';
import { effectiveInstances, receivesTraffic } from '../../../../src/common/catalog/routing.js';
import { UNSET_SETTINGS } from '../../../../src/common/catalog/service-view.js';
import { getVersionPolicy } from '../../../../src/common/catalog/version-policy.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance, InstanceFilter } from '../../../../src/common/model/instance.js';
import { instance } from '../../../support/builders/instance.js';
import { toServiceNode } from '../../../support/builders/release.js';

class Service {
  instances: readonly Instance[] = [];
  settings = UNSET_SETTINGS;
  lastChangeRevision = 1;
  readonly leaves: InstanceChange[] = [];

  put(id: string, version: string, fields: Partial<Instance> = {}): void {
    const revision = asRevision(++this.lastChangeRevision);
    const before = this.instances.find((entry) => entry.id === id);
    const createRevision = before?.createRevision ?? revision;
    const updated = instance({ id, tags: { version }, revision, createRevision, ...fields });
    this.instances = before
      ? this.instances.map((entry) => (entry === before ? updated : entry))
      : [...this.instances, updated];
  }

  remove(id: string): void {
    const revision = ++this.lastChangeRevision;
    for (const removed of this.instances.filter((entry) => entry.id === id))
      this.leaves.push({ type: 'leave', instance: removed, revision, reason: 'closed' });
    this.instances = this.instances.filter((entry) => entry.id !== id);
  }

  split(weight: number | undefined): void {
    const split = { tag: 'version', value: '8', oldValues: ['7'], weight: weight ?? 0, seed: 'x' };
    this.settings = toServiceNode(weight === undefined ? {} : { split });
    this.instances = [...this.instances];
    this.lastChangeRevision++;
  }
}

/**
 * Test subscriber that maintains a map of instances by applying each change, like the simplest real
 * subscriber.
 */
class Client {
  readonly instances: Map<string, Instance>;
  readonly #service: Service;
  readonly #filter: InstanceFilter | undefined;
  #view: EffectiveView;

  constructor(service: Service, filter?: InstanceFilter) {
    this.#service = service;
    this.#filter = filter;
    this.#view = effectiveView(service, filter);
    this.instances = new Map(this.#view.instances.map((entry) => [entry.id, entry]));
  }

  read(): readonly InstanceChange[] {
    const from = this.#view;
    this.#view = effectiveView(this.#service, this.#filter, from);
    const missed = this.#service.leaves.filter(
      ({ revision }) => revision > from.lastChangeRevision,
    );
    const changes = changesBetween(from, this.#view, { service: this.#service, missed });
    for (const { type, instance: changed } of changes) {
      expect(this.instances.has(changed.id)).toBe(type !== 'join');
      if (type === 'leave') this.instances.delete(changed.id);
      else this.instances.set(changed.id, changed);
    }
    return changes;
  }

  expectEffective(): void {
    const matching = this.#service.instances.filter((entry) => matchesFilter(entry, this.#filter));
    const expectedInstances = effectiveInstances(
      matching,
      getVersionPolicy(this.#service.settings.release),
    );
    const cached = [...this.instances.values()];
    expect(summarize(cached)).toEqual(summarize(expectedInstances));
    for (const version of ['7', '8']) {
      const target = trafficShare(expectedInstances, version);
      expect(Math.abs(trafficShare(cached, version) - target)).toBeLessThanOrEqual(
        0.020_001 * target,
      );
    }
  }
}

function summarize(instances: readonly Instance[]): string[] {
  return instances
    .map((entry) => `${entry.id} ${entry.revision} ${entry.state} ${entry.weight > 0}`)
    .sort();
}

function trafficShare(instances: readonly Instance[], version: string): number {
  const endpoints = instances.filter(receivesTraffic);
  const sum = (subset: readonly Instance[]) =>
    subset.reduce((total, { weight }) => total + weight, 0);
  return sum(endpoints.filter(({ tags }) => tags.version === version)) / (sum(endpoints) || 1);
}

function createService(oldCount: number, newCount: number, percent: number): Service {
  const service = new Service();
  for (let i = 0; i < oldCount + newCount; i++) service.put(`i${i}`, i < oldCount ? '7' : '8');
  service.split(percent);
  return service;
}

const step = fc.record({
  action: fc.constantFrom('put', 'put', 'put', 'put', 'remove', 'remove', 'split'),
  id: fc.nat(11).map((n) => `i${n}`),
  version: fc.constantFrom('7', '8'),
  fields: fc.record({
    weight: fc.constantFrom(0, 1, 100, 100, 101, 50_000),
    state: fc.constantFrom('UP' as const, 'UP' as const, 'UP' as const, 'DRAINING' as const),
    zone: fc.constantFrom('a', 'a', 'b'),
  }),
  isRestored: fc.nat(5).map((n) => n === 0),
  percent: fc.constantFrom(undefined, 0, 0.01, 5, 5, 50, 50, 100),
  slowReads: fc.nat(3).map((n) => n === 0),
});

test('slow, fast and filtered subscribers all end up with the routed instance list, and traffic shares within 2% of the target', async () => {
  const filters = fc.constantFrom(undefined, { zone: 'a' });
  const steps = fc.array(step, { maxLength: 60, size: 'max' });
  await fc.assert(
    fc.property(filters, steps, (filter, stepList) => {
      const service = createService(3, 2, 5);
      const [slow, fast] = [new Client(service, filter), new Client(service, filter)];
      for (const { action, id, version, fields, isRestored, percent, slowReads } of stepList) {
        const restoreFlags = isRestored ? ({ suspect: true, reasons: ['restored'] } as const) : {};
        if (action === 'put') service.put(id, version, { ...fields, ...restoreFlags });
        else if (action === 'remove') service.remove(id);
        else service.split(percent);
        for (const client of slowReads ? [slow, fast] : [fast]) {
          client.read();
          client.expectEffective();
        }
      }
    }),
  );
});

test.each([
  { oldCount: 475, newCount: 25, percent: 5, joining: '7', max: 400 },
  { oldCount: 475, newCount: 25, percent: 5, joining: '8', max: 4_500 },
  { oldCount: 250, newCount: 250, percent: 50, joining: '8', max: 2_300 },
])(
  'registering 100 instances of version $joining during a traffic split ($oldCount old, $newCount new) sends a subscriber at most $max changes',
  (scenario) => {
    const service = createService(scenario.oldCount, scenario.newCount, scenario.percent);
    const client = new Client(service);
    let sent = 0;
    for (let i = 0; i < 100; i++) {
      service.put(`joined${i}`, scenario.joining);
      const changes = client.read();
      expect(client.instances.has(`joined${i}`)).toBe(true);
      sent += changes.length;
    }
    client.expectEffective();
    expect(sent).toBeLessThanOrEqual(scenario.max);
  },
);

test('a change of the traffic split from 50% to 50.1% is sent to subscribers, however small it is', () => {
  const service = createService(1, 1, 50);
  const client = new Client(service);
  service.split(50.1);
  client.read();
  expect(trafficShare([...client.instances.values()], '8')).toBeCloseTo(0.501, 4);
});

test('a subscriber sees the reason "closed" for a deregistered instance, and "filtered" for one whose version gets no more traffic', () => {
  const service = createService(1, 2, 50);
  const client = new Client(service);
  service.remove('i1');
  service.split(0);
  expect(client.read()).toMatchObject([
    { type: 'leave', instance: { id: 'i1' }, reason: 'closed' },
    { type: 'leave', instance: { id: 'i2' }, reason: 'filtered' },
    { type: 'change', instance: { id: 'i0', weight: 100 } },
  ]);
});

test('a subscriber sees the leave reason "unknown" if the member no longer has a record of why the instance left', () => {
  const service = createService(2, 0, 50);
  const client = new Client(service);
  service.remove('i1');
  service.leaves.length = 0;
  expect(client.read()).toMatchObject([{ type: 'leave', reason: 'unknown' }]);
});

test('subscribers with the same filter share one computed list of instance changes', () => {
  const service = createService(2, 2, 5);
  const [a, b] = [new Client(service, { states: ['UP'] }), new Client(service, { states: ['UP'] })];
  service.put('joined', '8');
  expect(a.read()).toBe(b.read());
});
