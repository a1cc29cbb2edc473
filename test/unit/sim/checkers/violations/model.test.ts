/**
 * Compares the checkers' reference model with the production tree, over random histories of all
 * commands.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { SampleHistoryBuilder } from '../../../../sim/checkers/fixtures/sample.js';
import { checkHistory } from '../../../../sim/checkers/index.js';
import { propertyRuns } from '../../../../support/runner/property-runs.js';
import { create, set } from '../../../../support/state/driver.js';
import { anyScript } from '../../../server/state/script-generators.js';

it("the checkers' reference model agrees with the production tree on every entry of a random history", async () => {
  await fc.assert(
    fc.property(anyScript, (script) => {
      const sample = new SampleHistoryBuilder();
      for (const { body, asking } of script)
        sample.apply(withCurrentReapFields(body, sample), asking);
      expect(checkHistory(sample.history())).toEqual([]);
    }),
    { numRuns: propertyRuns(300) },
  );
});

it('the reference model accepts a transaction that is denied access to a node it has just created', () => {
  const sample = new SampleHistoryBuilder();
  const acl = [{ scheme: 'digest', id: 'ann', permissions: 31 }];
  const operations = [create('/b', { acl }), set('/b')];
  const { outcome } = sample.apply(
    { kind: 'transact', guards: [], operations },
    { identities: [] },
  );
  expect(outcome).toMatchObject({ type: 'refused', code: 'DENIED' });
  expect(checkHistory(sample.history())).toEqual([]);
});

/**
 * Fills a reap command with the node's current revisions and counters, as the leader would propose
 * it.
 */
function withCurrentReapFields(body: CommandBody, { driver }: SampleHistoryBuilder): CommandBody {
  const stat = body.kind === 'reap' ? driver.tree.get(body.path)?.stat : undefined;
  if (body.kind !== 'reap' || stat === undefined || body.createCount === 2) return body;
  const { createRevision, modifyRevision, createCount } = stat;
  return { ...body, createRevision, modifyRevision, createCount };
}
