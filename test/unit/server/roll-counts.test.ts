/** Goal: a list of services says how their instances are, and since when, without a question for each of them. */
import { expect, it } from 'vitest';
import { encodeInstance } from '../../../src/codec/instance.js';
import { encodeSettings } from '../../../src/codec/settings.js';
import { NO_SETTINGS } from '../../../src/model/settings.js';
import { RollCounts } from '../../../src/server/clients/instance-counts.js';
import { Tree } from '../../../src/state/state-machine.js';
import { spec } from '../../support/instance.js';
import { Driver, register, set } from '../../support/state/driver.js';

const NONE = { up: 0, starting: 0, draining: 0, down: 0, suspect: 0 };

function begin() {
  const driver = new Driver();
  const counts = new RollCounts(driver);
  const apply = (body: Parameters<Driver['apply']>[0]) => {
    const result = driver.apply(body);
    counts.applied(result.events, driver.time);
    return result;
  };
  return { driver, counts, apply };
}

it('each change of a service that was asked for is counted, and dates the counts when they differ', () => {
  const { driver, counts, apply } = begin();
  apply(register('web', 'a', { isStatic: true }));
  const first = counts.of('web');
  expect(first).toMatchObject({ ...NONE, up: 1, since: driver.time });
  apply(register('web', 'b', { isStatic: true }));
  expect(counts.of('web')).toMatchObject({ ...NONE, up: 2 });
  const draining = encodeInstance(spec({ id: 'b', state: 'DRAINING' }));
  apply({ ...register('web', 'b', { isStatic: true, takeover: true }), data: draining });
  const { since } = counts.of('web');
  expect(counts.of('web')).toMatchObject({ ...NONE, up: 1, draining: 1 });
  const heavier = encodeInstance(spec({ id: 'b', state: 'DRAINING', weight: 7 }));
  apply({ ...register('web', 'b', { isStatic: true, takeover: true }), data: heavier });
  expect(counts.of('web').since).toBe(since);
  apply({
    kind: 'deregister',
    service: 'web',
    id: 'b',
    incarnation: 0 as never,
    actor: 'ann',
    reason: '',
  });
  expect(counts.of('web')).toMatchObject({ ...NONE, up: 1, since: driver.time });
});

it('who drains by the word of an operator is counted as draining', () => {
  const { counts, apply } = begin();
  apply(register('web', 'a', { isStatic: true }));
  expect(counts.of('web').up).toBe(1);
  const word = {
    service: 'web',
    id: 'a',
    action: 'drain',
    actor: 'ann',
    reason: '',
    until: 0,
  } as const;
  apply({ kind: 'setOverride', ...word });
  expect(counts.of('web')).toMatchObject({ ...NONE, draining: 1 });
});

it('a service that nobody is in any more is as it is since the last one left', () => {
  const { driver, counts, apply } = begin();
  apply(register('web', 'a', { isStatic: true }));
  apply({
    kind: 'deregister',
    service: 'web',
    id: 'a',
    incarnation: 0 as never,
    actor: 'ann',
    reason: '',
  });
  const leftAt = driver.time;
  apply(register('other', 'a', { isStatic: true }));
  expect(counts.of('web')).toMatchObject({ ...NONE, since: leftAt });
  expect(counts.of('never')).toMatchObject({ ...NONE, since: 0 });
});

it('a service is short since somebody said that there are to be more, not since its last one came', () => {
  const { driver, counts, apply } = begin();
  apply(register('web', 'a', { isStatic: true }));
  const { since } = counts.of('web');
  const expecting = (fields: Record<string, string>) =>
    apply({ ...set('/services/web'), data: encodeSettings({ ...NO_SETTINGS, fields }) });
  expecting({ 'x-team': 'blue' });
  expect(counts.of('web').since).toBe(since);
  expecting({ expected: '3' });
  expect(counts.of('web').since).toBe(driver.time);
  expect(driver.time).toBeGreaterThan(since);
  // Also where it is asked for only now.
  expect(new RollCounts(driver).of('web').since).toBe(driver.time);
});

it('what was counted in another state is forgotten with it', () => {
  const { driver, counts, apply } = begin();
  apply(register('web', 'a', { isStatic: true }));
  counts.of('web');
  driver.tree = new Tree();
  counts.forget();
  expect(counts.of('web').up).toBe(0);
});
