/**
 * Tests that previewing an RBAC rule change in one namespace does not scan the sessions of other
 * namespaces.
 */
import { expect, it } from 'vitest';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { ROOT } from '../../../../src/common/model/path.js';
import { openBody } from '../../../support/state/driver.js';
import {
  AUDIT_INFO,
  createEnforcingDriver,
  roleBinding,
  setRule,
} from '../../../support/state/rbac-driver.js';

it('the cost of previewing an RBAC change in one namespace does not depend on sessions in other namespaces', () => {
  const driver = createEnforcingDriver({ 'cert:web-*': roleBinding('service') });
  driver.checksInvariants = false;
  driver.execute({ kind: 'createNamespace', name: 'shop', ...AUDIT_INFO });
  for (let i = 0; i < 3_000; i++) driver.executeAs(`cert:web-${i}`, openBody({ secret: i + 1 }));
  const measureFastestMs = (root: string): number => {
    const times = Array.from({ length: 7 }, () => {
      const startMs = performance.now();
      driver.tree.previewRule(root, setRule('cert:ann', roleBinding('caller'))).losses;
      return performance.now() - startMs;
    });
    return Math.min(...times);
  };
  expect(measureFastestMs(toNamespaceRoot('shop'))).toBeLessThan(measureFastestMs(ROOT) / 4);
});
