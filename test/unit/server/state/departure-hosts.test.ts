/** Tests that a departure records the host of its instance, from cluster version 14 on. */
import { expect, test } from 'vitest';
import { remove } from '../../../support/state/driver.js';
import { HostDriver, registration } from '../../../support/state/hosts.js';
import { reload } from '../../../support/state/managed.js';

test.each([
  [13, [undefined, undefined, undefined]],
  [14, ['node5', 'agent-host', undefined]],
])('at cluster version %i, the stored hosts are %j', (version, expected) => {
  const driver = new HostDriver();
  if (version > 13) driver.apply({ kind: 'raiseVersion', version });
  driver.startAgent('agent-host', '10.0.0.2');
  driver.run(registration('web/named', { host: 'node5' }));
  driver.run(registration('web/linked', { address: '10.0.0.2' }));
  driver.run(registration('web/plain', {}));
  for (const id of ['named', 'linked', 'plain']) driver.run(remove(`/services/web/${id}`));
  const departures = driver.tree.departures('web');
  expect(departures.map(({ host }) => host)).toEqual(expected);
  expect(reload(driver.tree).departures('web')).toEqual(departures);
});
