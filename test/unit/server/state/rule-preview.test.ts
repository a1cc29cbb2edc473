/** Tests which locks of Consul's clients the preview of a rule change reports as lost. */
import { expect, test } from 'vitest';
import { NULL_DATA } from '../../../../src/common/model/node.js';
import { create } from '../../../support/state/driver.js';
import { acquire, openLockSession } from '../../../support/state/key-locks.js';
import { createEnforcingDriver, roleBinding, setRule } from '../../../support/state/rbac-driver.js';

const KV_ROLE = { kind: 'role', grants: ['read /kv', 'write /kv'] } as const;

// The driver's clients also have the identity ip:10.0.0.9.
test.for([
  { client: 'cert:jobs', grantee: 'cert:jobs' },
  { client: 'ip:10.0.0.9', grantee: 'ip:10.0.0.0/24' },
  { client: 'cert:jobs', grantee: 'ip:10.0.0.0/24' },
])('$client loses its lock with the role of $grantee', ({ client, grantee }) => {
  const driver = createEnforcingDriver({
    kv: KV_ROLE,
    [grantee]: roleBinding('kv'),
    'cert:other': roleBinding('caller'),
  });
  driver.execute(create('/kv', { data: NULL_DATA }));
  driver.executeAs(client, openLockSession('a', { endsWithAgent: false }));
  expect(driver.executeAs(client, acquire('/kv/leader', 'a'))).toBe('transacted');
  const listLost = (...change: Parameters<typeof setRule>) =>
    driver.tree.previewRule('/', setRule(...change)).locks.names;
  expect(listLost(grantee, roleBinding('caller'))).toEqual(['/kv/leader']);
  expect(listLost('kv', { kind: 'role', grants: ['read /kv'] })).toEqual(['/kv/leader']);
  expect(listLost(grantee, roleBinding('kv', 'caller'))).toEqual([]);
  expect(listLost('cert:other', roleBinding('service:web'))).toEqual([]);
  expect(listLost('', { kind: 'mode', mode: 'report' })).toEqual([]);
});
