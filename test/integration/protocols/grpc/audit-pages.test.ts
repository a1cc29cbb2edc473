/**
 * Tests that the whole audit log can be read within the default maximum message size of gRPC
 * clients.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  harness = await Harness.start();
});
afterAll(() => harness.stop());

const { Cluster, Tree } = services;

test('audit entries with maximum-length fields are paginated within the default gRPC message size, with none missing', async () => {
  const longText = 'w'.repeat(1_000);
  const path = `/${Array.from({ length: 16 }, () => 'p'.repeat(250)).join('/')}`;
  await harness.call(Tree.SetQuota, {
    path: '/',
    maxNodes: 1_000_000,
    actor: 'op',
    reason: 'first',
  });
  let currentPath = '';
  for (const part of path.split('/').slice(1)) {
    currentPath = `${currentPath}/${part}`;
    await harness.call(Tree.Create, { path: currentPath });
  }
  const quotaValues = Array.from({ length: 800 }, (_, i) => i + 1);
  for (let batchStart = 0; batchStart < quotaValues.length; batchStart += 200)
    await Promise.all(
      quotaValues
        .slice(batchStart, batchStart + 200)
        .map((maxNodes) =>
          harness.call(Tree.SetQuota, { path, maxNodes, actor: longText, reason: longText }),
        ),
    );
  const revisions: number[] = [];
  let before = 0;
  do {
    const page = await harness.call(Cluster.Audit, { before });
    revisions.push(...page.entries.map(({ revision }) => revision));
    before = page.nextBefore;
  } while (before > 0);
  expect(new Set(revisions).size).toBe(801);
  expect(revisions).toEqual([...revisions].sort((a, b) => b - a));
});
