/** Tests the paths of the role `service:NAME`, which depend on the cluster version. */
import { expect, test } from 'vitest';
import { parentPath } from '../../../../src/common/model/path.js';
import { create } from '../../../support/state/driver.js';
import { reload } from '../../../support/state/managed.js';
import { createEnforcingDriver, roleBinding } from '../../../support/state/rbac-driver.js';

const WEB = 'cert:web';
const createDriver = () => createEnforcingDriver({ [WEB]: roleBinding('service:web') });

test.each(['/groups/web', '/kv/service/web', '/kv/locks/web'])(
  'a role that was assigned at cluster version 13 covers %s from version 14 on, also after a restart',
  (path) => {
    const driver = createDriver();
    driver.execute(create('/kv'));
    const createAll = () =>
      [parentPath(path)!, path, `${path}/a`].map((it) => driver.executeAs(WEB, create(it)));
    const canRead = () => driver.tree.rbac.isAllowed([WEB], 'read', path);
    expect(createAll()).toEqual(['DENIED', 'DENIED', 'DENIED']);
    expect(canRead()).toBe(false);

    driver.execute({ kind: 'raiseVersion', version: 14 });
    expect(createAll()).toEqual(['created', 'created', 'created']);
    expect(driver.executeAs(WEB, create(`${path}-2`))).toBe('DENIED');
    expect(canRead()).toBe(true);
    expect(reload(driver.tree).rbac.isAllowed([WEB], 'write', path)).toBe(true);
  },
);
