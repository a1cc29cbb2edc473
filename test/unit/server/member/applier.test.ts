/** Tests how a member steps through log batches, and the metadata that it tracks for them. */
import { expect, test } from 'vitest';
import { FIRST_VERSION } from '../../../../src/common/model/cluster-version.js';
import { asIndex, asTerm } from '../../../../src/common/model/id-types.js';
import { Applier, type ApplierDeps } from '../../../../src/server/member/replica/log-applier.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { create, encodeEntry } from '../../../support/state/driver.js';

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

test('a step ends after an entry that changes a thousand nodes, and the next step continues with the following entry', () => {
  const tree = new Tree();
  const ignore = () => undefined;
  const deps = {
    state: { tree },
    originQueue: { applied: 0 },
    watches: { publish: ignore },
    sessions: { onActive: ignore },
    indexes: { onApplied: ignore },
    leaderDuties: { eventsApplied: ignore },
    onLeaderCommandApplied: ignore,
  } as unknown as ApplierDeps;
  const configuration = { voters: [], learners: [] };
  const applier = new Applier(deps, { term: asTerm(1), configuration, time: 0 }, FIRST_VERSION);
  const operations = Array.from({ length: 1_000 }, (_, i) => create(`/n${i}`));
  const entries = [
    encodeEntry({ kind: 'transact', guards: [], operations }),
    encodeEntry(create('/a')),
    encodeEntry(create('/b')),
  ];
  const offsets = new Uint32Array(entries.length + 1);
  for (const [i, entry] of entries.entries()) offsets[i + 1] = offsets[i]! + entry.length;
  const payload = { count: entries.length, offsets, bytes: Buffer.concat(entries) };
  applier.add([{ kind: 'command', term: asTerm(1), first: asIndex(1), time: 0, ...payload }]);
  applier.step();
  expect([tree.revision, applier.hasMore]).toEqual([1, true]);
  applier.step();
  expect([tree.revision, applier.hasMore]).toEqual([3, false]);
  expect(tree.stat('/a')?.createRevision).toBe(2);
});
