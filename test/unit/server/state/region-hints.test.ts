import { expect, test } from 'vitest';
import { AUTHOR, addRegion, RegionDriver, setFields } from '../../../support/state/regions.js';

test.each([
  [13, '`rollcall services set a b;c --regions ""`'],
  [14, `\`rollcall services set 'a b;c' --regions ""\``],
])('the stored rejection of a link removal in cluster version %i suggests %s', (version, hint) => {
  const driver = RegionDriver.create();
  if (version > 13) driver.execute({ kind: 'raiseVersion', version });
  driver.execute(addRegion('north', ['a b;c']));
  driver.execute({ ...setFields({ regions: 'east,north' }), service: 'a b;c' });
  expect(driver.apply({ kind: 'removeRegion', region: 'north', ...AUTHOR }).applied).toMatchObject({
    outcome: { detail: expect.stringContaining(hint) },
  });
});
