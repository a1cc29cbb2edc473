/** Tests a member's history of each service, and the graph points and markers derived from it. */

import { expect, test } from 'vitest';
import { applySpecDefaults } from '../../../../../src/common/catalog/registration-spec.js';
import { withRollout } from '../../../../../src/common/catalog/rollout.js';
import { encodeInstance } from '../../../../../src/common/codec/instance.js';
import type { TrafficRow } from '../../../../../src/common/gen/index.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import type { Rollout } from '../../../../../src/common/model/rollout.js';
import {
  buildPoints,
  listHistoryMarkers,
} from '../../../../../src/protocols/http/ui/service-graphs.js';
import { InstanceCounts } from '../../../../../src/server/member/indexes/instance-counts.js';
import { ServiceHistories } from '../../../../../src/server/member/indexes/service-history.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import { SERVICE_HISTORY_ROWS_MAX } from '../../../../../src/server/member/limits.js';
import { setRelease } from '../../../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../../../support/builders/rollouts.js';
import { create, Driver, register, remove } from '../../../../support/state/driver.js';

const MINUTE = 60_000;
const START = 30_000_000 * MINUTE;

class Fixture {
  readonly driver = new Driver();
  readonly histories = new ServiceHistories(this.driver);
  readonly counts = new InstanceCounts(this.driver, (...change) =>
    this.histories.recordUpChange(...change),
  );
  minute = 0;

  apply(body: CommandBody): void {
    const [result, time] = [this.driver.apply(body), START + this.minute * MINUTE + 1_000];
    const entry = new AppliedEntry(result, time);
    this.counts.onApplied(entry);
    this.histories.onApplied(entry);
  }

  read() {
    return { ...this.histories.read('web', () => true), ...this.counts.getUpCount('web') };
  }

  join(id: string, version = '1'): void {
    const spec = { service: 'web', id, address: '10.0.0.1', port: 80, tags: { version } };
    const data = encodeInstance(applySpecDefaults({ ...spec, state: 'UP' }));
    this.apply(register('web', id, { isStatic: true, data }));
  }

  leave(id: string): void {
    this.apply(remove(`/services/web/${id}`));
  }

  setRollout(weight: number, state: Rollout['state'] = 'running', reason = ''): void {
    const split = { tag: 'version', value: '2', weight, seed: 'x', oldValues: ['7'] };
    const rollout = { ...INITIAL_ROLLOUT, split, state, steps: [5, 100], since: START, reason };
    this.apply(setRelease(this.driver.tree, withRollout({}, rollout)));
  }

  points(calls: readonly Partial<TrafficRow>[] = [], callsCompleteSince = 0) {
    return buildPoints(START, calls as TrafficRow[], callsCompleteSince, this.read());
  }

  markers(): string[] {
    const markers = listHistoryMarkers(this.read(), []);
    return markers.map(({ time, kind }) => `${Math.floor((time - START) / MINUTE)} ${kind}`);
  }
}

test('the instance count of each minute follows from the changes, and shows a dip within it', () => {
  const fixture = new Fixture();
  fixture.minute = 1;
  for (const id of ['a', 'b', 'c']) fixture.join(id);
  fixture.counts.getCounts('web');
  fixture.minute = 3;
  for (const id of ['a', 'b']) fixture.leave(id);
  fixture.join('d');
  const counts = fixture
    .points()
    .map((point) => `${point.instances}/${point.up}/${point.fewestUp}`);
  expect(counts.slice(0, 5)).toEqual(['0/undefined/undefined', '3/3/3', '3/3/3', '2/2/1', '2/2/2']);
});

test('the instance count is unknown before the checkpoint that the member loaded', () => {
  const fixture = new Fixture();
  fixture.join('a');
  fixture.histories.reset(START + 2.5 * MINUTE);
  const counts = fixture.points().map(({ instances }) => instances);
  expect(counts.slice(0, 4)).toEqual([undefined, undefined, 1, 1]);
});

test('a new version is marked as a deploy, and a restart of the same version is not', () => {
  const fixture = new Fixture();
  fixture.join('a');
  fixture.histories.reset(START);
  fixture.minute = 1;
  fixture.leave('a');
  fixture.join('a');
  fixture.minute = 2;
  fixture.join('b', '2');
  fixture.minute = 3;
  fixture.join('c', '2');
  expect(fixture.markers()).toEqual(['1 left', '1 joined', '2 deploy', '3 joined']);
});

test('each step and pause of a rollout is marked once', () => {
  const fixture = new Fixture();
  fixture.setRollout(5);
  fixture.minute = 1;
  fixture.setRollout(5);
  fixture.minute = 2;
  fixture.setRollout(5, 'paused');
  fixture.minute = 3;
  fixture.setRollout(100);
  expect(fixture.markers()).toEqual(['0 rollout', '2 rollout', '3 rollout']);
});

test('a minute without calls has a rate of 0, unless its statistics were lost', () => {
  const calls = [2, 59].map((i) => ({ time: START + i * MINUTE, requests: 120, failures: 30 }));
  const points = new Fixture().points(calls, START + MINUTE);
  expect(points.slice(0, 3).map(({ perSecond }) => perSecond)).toEqual([undefined, 0, 2]);
  expect(points[1]).not.toHaveProperty('failedShare');
  expect(points[59]).toMatchObject({ failedShare: 0.25 });
  expect(points[59]).not.toHaveProperty('perSecond');
});

test('minutes are dropped after an hour, and earlier if there are too many rows', () => {
  const fixture = new Fixture();
  fixture.join('a');
  fixture.minute = 60;
  const result = fixture.driver.apply(register('web', 'b', { isStatic: true }));
  fixture.histories.onApplied(new AppliedEntry(result, START + 60 * MINUTE));
  expect(fixture.histories.read('web', () => true)).toMatchObject({
    since: START + MINUTE,
    minutes: [{}],
  });
  const events = Array.from({ length: SERVICE_HISTORY_ROWS_MAX }, (_, i) => {
    return { ...result.events[0]!, path: `/services/s${i}/a`, data: new Uint8Array() };
  });
  fixture.histories.onApplied(new AppliedEntry({ ...result, events }, START + 61 * MINUTE));
  expect(fixture.histories.read('web', () => true)).toMatchObject({
    since: START + 61 * MINUTE,
    minutes: [],
  });
});

test('sampled versions count against the limit', () => {
  const fixture = new Fixture();
  fixture.join('a');
  const tags = { version: 'v'.repeat(40) };
  const spec = { service: 'web', id: 'b', address: '10.0.0.1', port: 81, tags };
  const data = encodeInstance(applySpecDefaults({ ...spec, state: 'UP' }));
  const result = fixture.driver.apply(register('web', 'b', { isStatic: true, data }));
  const events = Array.from({ length: 0.9 * SERVICE_HISTORY_ROWS_MAX }, (_, i) => {
    return { ...result.events[0]!, data, path: `/services/s${i}/a` };
  });
  fixture.histories.onApplied(new AppliedEntry({ ...result, events }, START + MINUTE));
  expect(fixture.read().since).toBeGreaterThan(START);
});

test('a rollout step with a long reason counts as several rows', () => {
  const fixture = new Fixture();
  fixture.setRollout(5);
  for (fixture.minute = 1; fixture.minute <= 10; fixture.minute++)
    for (let i = 0; i < 8; i++) fixture.setRollout(i, 'rolled_back', 'x'.repeat(60_000));
  const { since, minutes } = fixture.histories.read('web', () => true);
  const steps = minutes.flatMap(({ rolloutSteps }) => rolloutSteps);
  expect(steps.length).toBeGreaterThan(0);
  expect(steps.length * 2 * 60_000).toBeLessThanOrEqual(SERVICE_HISTORY_ROWS_MAX * 600);
  expect(since).toBeGreaterThan(START);
});

test('the timeline has each node that a write named, but not its parents or descendants', () => {
  const fixture = new Fixture();
  fixture.join('a');
  const paths = ['/config', '/config/web', '/config/web/a', '/config/web/b'];
  fixture.apply({ kind: 'transact', guards: [], operations: paths.map((path) => create(path)) });
  fixture.apply({
    kind: 'transact',
    guards: [],
    operations: paths
      .toReversed()
      .slice(0, 3)
      .map((path) => remove(path)),
  });
  expect(fixture.read().minutes[0]!.configChanges).toMatchObject([
    { type: 'created', path: '/config/web/a' },
    { type: 'created', path: '/config/web/b' },
    { type: 'deleted', path: '/config/web' },
  ]);
});
