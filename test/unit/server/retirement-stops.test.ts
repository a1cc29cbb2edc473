/** Tests which timeouts end the retirement of an instance's ID. */
import { expect, test } from 'vitest';
import { hashId, withRetired } from '../../../src/catalog/version-policy.js';
import { NO_SETTINGS } from '../../../src/model/settings.js';
import { VersionedService } from '../../../src/server/rollouts/versioned-service.js';
import { HostDriver, override, registration } from '../../support/state/hosts.js';

test('a retired instance that times out has stopped only if it had begun to drain itself', () => {
  const ids = ['running', 'drained', 'stopping'];
  const driver = new HostDriver();
  for (const id of ids)
    driver.run(
      registration(`web/${id}`, {
        tags: { version: '1' },
        state: id === 'stopping' ? 'DRAINING' : 'UP',
      }),
    );
  expect(driver.run({ ...override('web/drained', 'drain'), force: true })).toBe('done');
  const service = new VersionedService('web');
  const retirement = {
    tag: 'version',
    value: '1',
    cause: 'replaced',
    idHashes: ids.map(hashId),
  } as const;
  service.setSettings(withRetired(NO_SETTINGS, [retirement]), driver.tree.revision);
  for (const id of ids) {
    service.setInstance(driver.tree.get(`/services/web/${id}`)!, 0);
    service.removeInstance(`/services/web/${id}`, 'expiry', 0);
  }
  expect(service.pruneRetired(0)[0]?.idHashes).toEqual(['running', 'drained'].map(hashId));
});
