/** Tests that a drain or undrain with `overrideRevision` changes only what its sender has seen. */
import { expect, test } from 'vitest';
import { encodeBody } from '../../../../src/common/codec/command.js';
import { downgradeBody } from '../../../../src/common/codec/command-downgrade.js';
import {
  drainHost,
  HostDriver,
  override,
  registration,
  undrainHost,
} from '../../../support/state/hosts.js';

const DRAIN = { ...override('web/a', 'drain'), force: true } as const;
const CASES = [
  ['an instance', DRAIN, override('web/a', 'lift')],
  ['a host', drainHost('node5'), undrainHost('node5')],
] as const;

function createDriver(): HostDriver {
  const driver = new HostDriver();
  driver.run(registration('web/a', { host: 'node5' }));
  return driver;
}

test.each(CASES)('an undrain of %s lifts only the drain that it names', (_, drain, undrain) => {
  const driver = createDriver();
  driver.run(drain);
  const first = { ...undrain, overrideRevision: driver.tree.revision };
  driver.run({ ...drain, reason: 'bad disk' });
  const second = { ...undrain, overrideRevision: driver.tree.revision };
  expect([driver.run(first), driver.instance('web/a').state]).toEqual(['BAD_VERSION', 'DRAINING']);
  expect([driver.run(second), driver.instance('web/a').state]).toEqual(['done', 'UP']);
  expect(driver.run(second)).toBe('done');
});

test('a drain that expects no override does not replace one', () => {
  const driver = createDriver();
  const drain = { ...DRAIN, overrideRevision: 0 };
  expect([driver.run(drain), driver.run(drain)]).toEqual(['done', 'BAD_VERSION']);
});

test.each(CASES)('an undrain of %s has no condition at cluster version 13', (_, __, undrain) => {
  const conditional = encodeBody({ ...undrain, overrideRevision: 7 }).slice();
  expect([...downgradeBody(undrain.kind, conditional, 13)]).toEqual([...encodeBody(undrain)]);
  expect(downgradeBody(undrain.kind, conditional, 14)).toBe(conditional);
});
