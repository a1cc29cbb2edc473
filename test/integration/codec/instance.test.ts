import { expect, it } from 'vitest';
import { decodeInstance, decodePlace } from '../../../src/codec/instance.js';
import type { TreeNode } from '../../../src/types/node.js';
import { instanceNode } from '../../support/instance.js';

it('reads an instance in little more time than its JSON takes', () => {
  const nodes = Array.from({ length: 2_000 }, (_, i) => instanceNode({ id: `i${i}` }));
  const best = (read: (node: TreeNode) => unknown): number => {
    const times = Array.from({ length: 10 }, () => {
      const begunMs = performance.now();
      nodes.map(read);
      return performance.now() - begunMs;
    });
    return Math.min(...times);
  };
  expect(best(decodeInstance)).toBeLessThan(4 * best(({ data }) => decodePlace(data)));
});
