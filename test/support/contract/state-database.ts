/** Contract tests for `StateDatabase`, run against LevelDB and the in-memory fake. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { asIndex, asMemberId, asTerm } from '../../../src/model/ids.js';
import type {
  CheckpointMeta,
  Row,
  StateDatabase,
  StateDatabases,
} from '../../../src/storage/state-database.js';

export interface DatabasesUnderTest {
  readonly databases: StateDatabases;
  readonly dispose: () => Promise<void>;
}

export function metaAt(index: number, digest = `digest ${index}`): CheckpointMeta {
  const voter = { id: asMemberId('0000000000000001'), name: 'a', peerAddress: 'localhost:1' };
  const configuration = { voters: [voter], learners: [] };
  const snapshot = { index: asIndex(index), term: asTerm(1), configuration };
  return { snapshot, digest, time: 1000 + index, formatVersion: 1 };
}

export const rowOf = (key: readonly number[], value = key[0]!): Row => [
  Uint8Array.from(key),
  Uint8Array.of(value),
];

export async function collect(
  rows: AsyncIterable<readonly Row[]>,
): Promise<(readonly [number[], number[]])[]> {
  const all: (readonly [number[], number[]])[] = [];
  for await (const slice of rows)
    all.push(...slice.map(([k, v]): [number[], number[]] => [[...k], [...v]]));
  return all;
}

export function describeStateDatabases(
  name: string,
  create: () => Promise<DatabasesUnderTest>,
): void {
  describe(`${name} satisfies the StateDatabase contract`, () => {
    let made: DatabasesUnderTest;
    let state: StateDatabase;
    beforeEach(async () => {
      made = await create();
      state = await made.databases.open('state-1', 'create');
    });
    afterEach(async () => {
      await state.close();
      await made.dispose();
    });
    const put = (...rows: Row[]): Promise<void> =>
      state.write([{ puts: rows, deletes: [] }], { durable: true });

    it('a new database has no rows and no checkpoint metadata', async () => {
      const view = await state.view();
      expect(view.meta).toBe(undefined);
      expect(await view.read(undefined, 1000)).toEqual({ rows: [], done: true });
      await view.close();
      expect(await collect(state.rows())).toEqual([]);
    });

    it('returns rows in byte order of their keys, with a prefix before longer keys', async () => {
      await put(rowOf([255]), rowOf([1, 0]), rowOf([0]), rowOf([1]), rowOf([128]));
      const keys = (await collect(state.rows())).map(([key]) => key);
      expect(keys).toEqual([[0], [1], [1, 0], [128], [255]]);
    });

    it('writes rows and checkpoint metadata atomically, and retains both after reopening', async () => {
      await put(rowOf([1]), rowOf([2]));
      const batch = { puts: [rowOf([3])], deletes: [Uint8Array.of(1), Uint8Array.of(9)] };
      await state.write([batch], { durable: true, meta: metaAt(7) });
      await state.close();
      state = await made.databases.open('state-1', 'existing');
      expect(await collect(state.rows())).toEqual([
        [[2], [2]],
        [[3], [3]],
      ]);
      const view = await state.view();
      expect(view.meta).toEqual(metaAt(7));
      await view.close();
    });

    it("copies written rows, so that later changes to the caller's buffers have no effect", async () => {
      const row = rowOf([1]);
      await put(row);
      row[0].fill(9);
      row[1].fill(9);
      expect(await collect(state.rows())).toEqual([[[1], [1]]]);
    });

    it('a view keeps its snapshot of rows and metadata while the database changes', async () => {
      await state.write([{ puts: [rowOf([1]), rowOf([2])], deletes: [] }], {
        durable: true,
        meta: metaAt(1),
      });
      const view = await state.view();
      await state.write([{ puts: [rowOf([0]), rowOf([2], 9)], deletes: [Uint8Array.of(1)] }], {
        durable: true,
        meta: metaAt(2),
      });
      expect(view.meta).toEqual(metaAt(1));
      const { rows, done } = await view.read(undefined, 1000);
      expect([rows.map(([k, v]) => [k[0], v[0]]), done]).toEqual([
        [
          [1, 1],
          [2, 2],
        ],
        true,
      ]);
      await view.close();
    });

    it('reads a view in pages after any key, with at least one row per page', async () => {
      await put(...[1, 2, 3, 4, 5].map((key) => rowOf([key])));
      const view = await state.view();
      const keysOf = async (after: number | undefined, bytesMax: number) => {
        const key = after === undefined ? undefined : Uint8Array.of(after);
        const page = await view.read(key, bytesMax);
        return [page.rows.map(([k]) => k[0]), page.done];
      };
      expect(await keysOf(undefined, 4)).toEqual([[1, 2], false]);
      expect(await keysOf(2, 4)).toEqual([[3, 4], false]);
      expect(await keysOf(4, 100)).toEqual([[5], true]);
      expect(await keysOf(3, 1)).toEqual([[4], false]);
      await view.close();
    });

    it('writes, reads and deletes more rows than fit in one slice', async () => {
      const rows = Array.from({ length: 2500 }, (_, i) => rowOf([i >> 8, i & 255]));
      await put(...rows);
      let slices = 0;
      let count = 0;
      for await (const slice of state.rows()) {
        slices++;
        count += slice.length;
      }
      expect([slices > 1, count]).toEqual([true, 2500]);
      const gone = rows.slice(0, 2400).map(([key]) => key);
      await state.write([{ puts: [], deletes: gone }], { durable: true });
      expect((await collect(state.rows())).length).toBe(100);
    });

    it('applies a sliced batch atomically, and writes nothing if the slices fail midway', async () => {
      const slices = async function* (isWhole: boolean) {
        for (const key of [1, 2, 3]) yield { puts: [rowOf([key])], deletes: [Uint8Array.of(9)] };
        if (!isWhole) throw new Error('broken off');
      };
      await put(rowOf([9]));
      const broken = state.write(slices(false), { durable: true, meta: metaAt(1) });
      await expect(broken).rejects.toThrow('broken off');
      expect(await collect(state.rows())).toEqual([[[9], [9]]]);
      await state.write(slices(true), { durable: true, meta: metaAt(1) });
      expect((await collect(state.rows())).map(([key]) => key)).toEqual([[1], [2], [3]]);
    });

    it('a non-durable write is visible after settle()', async () => {
      await state.write([{ puts: [rowOf([1])], deletes: [] }], { durable: false });
      await state.settle();
      expect(await collect(state.rows())).toEqual([[[1], [1]]]);
    });

    it('lists and removes database directories, and empties one that is created again', async () => {
      await put(rowOf([1]));
      const other = await made.databases.open('state-2', 'create');
      await other.close();
      expect((await made.databases.list()).sort()).toEqual(['state-1', 'state-2']);
      await made.databases.remove('state-2');
      await state.close();
      state = await made.databases.open('state-1', 'create');
      expect(await collect(state.rows())).toEqual([]);
      expect(await made.databases.list()).toEqual(['state-1']);
    });

    it('setAside() moves database directories so that they are no longer listed', async () => {
      await state.close();
      await made.databases.setAside(['state-1']);
      expect(await made.databases.list()).toEqual([]);
      for (const name of ['state-2', 'state-3'])
        await (await made.databases.open(name, 'create')).close();
      await made.databases.setAside(['state-2', 'state-3']);
      expect(await made.databases.list()).toEqual([]);
      state = await made.databases.open('state-1', 'create');
    });

    it('opening a missing database as existing fails with StateDamage', async () => {
      const opening = made.databases.open('state-9', 'existing');
      await expect(opening).rejects.toMatchObject({ name: 'StateDamage' });
    });
  });
}
