/** The cost of previewing a rule change in one namespace. */
import { expect, it } from 'vitest';
import { rootOf } from '../../../src/model/namespace.js';
import { ROOT } from '../../../src/model/path.js';
import { openBody } from '../../support/state/driver.js';
import { BY, enforced, holder, setRule } from '../../support/state/guarded.js';

it('a change of the rules of one namespace costs those nothing who have sessions in others', () => {
  const driver = enforced({ 'cert:web-*': holder('service') });
  driver.isChecking = false;
  driver.ask({ kind: 'createNamespace', name: 'shop', ...BY });
  for (let i = 0; i < 3_000; i++) driver.as(`cert:web-${i}`, openBody({ secret: i + 1 }));
  const fastestMs = (root: string): number => {
    const times = Array.from({ length: 7 }, () => {
      const from = performance.now();
      driver.tree.previewRule(root, setRule('cert:ann', holder('caller')));
      return performance.now() - from;
    });
    return Math.min(...times);
  };
  expect(fastestMs(rootOf('shop'))).toBeLessThan(fastestMs(ROOT) / 4);
});
