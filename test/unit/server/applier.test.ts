/** Tests the metadata that a member tracks for the log batches that it applies. */
import { expect, test } from 'vitest';
import { asIndex, asTerm } from '../../../src/model/id-types.js';
import { Applier, type ApplierDeps } from '../../../src/server/replica/log-applier.js';
import { Tree } from '../../../src/state/state-machine.js';

test('the timestamp of the applied state does not go backwards when the first entry after an installed snapshot has no timestamp', () => {
  const tree = new Tree();
  const deps = { state: { tree } } as ApplierDeps;
  const configuration = { voters: [], learners: [] };
  const snapshotPosition = { term: asTerm(1), configuration, time: 1_790_000_000_000 };
  const applier = new Applier(deps, snapshotPosition, 1);
  const emptyEntry = { count: 1, offsets: new Uint32Array(2), bytes: new Uint8Array(0) };
  applier.add([{ kind: 'noop', term: asTerm(2), first: asIndex(1), time: 0, ...emptyEntry }]);
  applier.step();
  expect(applier.meta).toMatchObject({ index: 1, term: 2 });
  expect(applier.time).toBe(1_790_000_000_000);
});
