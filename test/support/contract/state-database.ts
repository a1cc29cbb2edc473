/** Contract tests for `StateDatabase`, run against LevelDB and the in-memory fake. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { asIndex, asMemberId, asTerm } from '../../../src/common/model/id-types.js';
import type {
  CheckpointMeta,
  Row,
  StateDatabase,
  StateDatabases,
} from '../../../src/server/storage/state-database.js';

export interface DatabasesUnderTest {
  readonly databases: StateDatabases;
  readonly dispose: () => Promise<void>;
}

export function createMeta(index: number, digest = `digest ${index}`): CheckpointMeta {
  const voter = { id: asMemberId('0000000000000001'), name: 'a', peerAddress: 'localhost:1' };
  const configuration = { voters: [voter], learners: [] };
  const snapshot = { index: asIndex(index), term: asTerm(1), configuration };
  return { snapshot, digest, time: 1000 + index, formatVersion: 1 };
}

export const createRow = (key: readonly number[], value = key[0]!): Row => [
  Uint8Array.from(key),
  Uint8Array.of(value),
];

export async function collectRows(
  rows: AsyncIterable<readonly Row[]>,
): Promise<(readonly [number[], number[]])[]> {
  const collected: (readonly [number[], number[]])[] = [];
  for await (const slice of rows)
    collected.push(...slice.map(([k, v]): [number[], number[]] => [[...k], [...v]]));
  return collected;
}

export function describeStateDatabases(
  name: string,
  create: () => Promise<DatabasesUnderTest>,
): void {
  describe(`${name} satisfies the StateDatabase contract`, () => {
    let fixture: DatabasesUnderTest;
    let state: StateDatabase;
    beforeEach(async () => {
      fixture = await create();
      state = await fixture.databases.open('state-1', 'create');
    });
    afterEach(async () => {
      await state.close();
      await fixture.dispose();
    });
    const put = (...rows: Row[]): Promise<void> =>
      state.write([{ puts: rows, deletes: [] }], { durable: true });

    it('a new database has no rows and no checkpoint metadata', async () => {
      const view = await state.view();
      expect(view.meta).toBe(undefined);
      expect(await view.read(undefined, 1000)).toEqual({ rows: [], done: true });
      await view.close();
      expect(await collectRows(state.rows())).toEqual([]);
    });

    it('returns rows in byte order of their keys, with a prefix before longer keys', async () => {
      await put(
        createRow([255]),
        createRow([1, 0]),
        createRow([0]),
        createRow([1]),
        createRow([128]),
      );
      const keys = (await collectRows(state.rows())).map(([key]) => key);
      expect(keys).toEqual([[0], [1], [1, 0], [128], [255]]);
    });

    it('writes rows and checkpoint metadata atomically, and retains both after reopening', async () => {
      await put(createRow([1]), createRow([2]));
      const batch = { puts: [createRow([3])], deletes: [Uint8Array.of(1), Uint8Array.of(9)] };
      await state.write([batch], { durable: true, meta: createMeta(7) });
      await state.close();
      state = await fixture.databases.open('state-1', 'existing');
      expect(await collectRows(state.rows())).toEqual([
        [[2], [2]],
        [[3], [3]],
      ]);
      const view = await state.view();
      expect(view.meta).toEqual(createMeta(7));
      await view.close();
    });

    it("copies written rows, so that later changes to the caller's buffers have no effect", async () => {
      const row = createRow([1]);
      await put(row);
      row[0].fill(9);
      row[1].fill(9);
      expect(await collectRows(state.rows())).toEqual([[[1], [1]]]);
    });

    it('a view keeps its snapshot of rows and metadata while the database changes', async () => {
      await state.write([{ puts: [createRow([1]), createRow([2])], deletes: [] }], {
        durable: true,
        meta: createMeta(1),
      });
      const view = await state.view();
      await state.write(
        [{ puts: [createRow([0]), createRow([2], 9)], deletes: [Uint8Array.of(1)] }],
        {
          durable: true,
          meta: createMeta(2),
        },
      );
      expect(view.meta).toEqual(createMeta(1));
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
      await put(...[1, 2, 3, 4, 5].map((key) => createRow([key])));
      const view = await state.view();
      const readKeys = async (after: number | undefined, bytesMax: number) => {
        const key = after === undefined ? undefined : Uint8Array.of(after);
        const page = await view.read(key, bytesMax);
        return [page.rows.map(([k]) => k[0]), page.done];
      };
      expect(await readKeys(undefined, 4)).toEqual([[1, 2], false]);
      expect(await readKeys(2, 4)).toEqual([[3, 4], false]);
      expect(await readKeys(4, 100)).toEqual([[5], true]);
      expect(await readKeys(3, 1)).toEqual([[4], false]);
      await view.close();
    });

    it('writes, reads and deletes more rows than fit in one slice', async () => {
      const rows = Array.from({ length: 2500 }, (_, i) => createRow([i >> 8, i & 255]));
      await put(...rows);
      let slices = 0;
      let count = 0;
      for await (const slice of state.rows()) {
        slices++;
        count += slice.length;
      }
      expect([slices > 1, count]).toEqual([true, 2500]);
      const deletedKeys = rows.slice(0, 2400).map(([key]) => key);
      await state.write([{ puts: [], deletes: deletedKeys }], { durable: true });
      expect((await collectRows(state.rows())).length).toBe(100);
    });

    it('applies a sliced batch atomically, and writes nothing if the slices fail midway', async () => {
      const slices = async function* (isComplete: boolean) {
        for (const key of [1, 2, 3])
          yield { puts: [createRow([key])], deletes: [Uint8Array.of(9)] };
        if (!isComplete) throw new Error('broken off');
      };
      await put(createRow([9]));
      const failedWrite = state.write(slices(false), { durable: true, meta: createMeta(1) });
      await expect(failedWrite).rejects.toThrow('broken off');
      expect(await collectRows(state.rows())).toEqual([[[9], [9]]]);
      await state.write(slices(true), { durable: true, meta: createMeta(1) });
      expect((await collectRows(state.rows())).map(([key]) => key)).toEqual([[1], [2], [3]]);
    });

    it('a non-durable write is visible after settle()', async () => {
      await state.write([{ puts: [createRow([1])], deletes: [] }], { durable: false });
      await state.settle();
      expect(await collectRows(state.rows())).toEqual([[[1], [1]]]);
    });

    it('lists and removes database directories, and empties one that is created again', async () => {
      await put(createRow([1]));
      const other = await fixture.databases.open('state-2', 'create');
      await other.close();
      expect((await fixture.databases.list()).sort()).toEqual(['state-1', 'state-2']);
      await fixture.databases.remove('state-2');
      await state.close();
      state = await fixture.databases.open('state-1', 'create');
      expect(await collectRows(state.rows())).toEqual([]);
      expect(await fixture.databases.list()).toEqual(['state-1']);
    });

    it('setAside() moves database directories so that they are no longer listed', async () => {
      await state.close();
      await fixture.databases.setAside(['state-1']);
      expect(await fixture.databases.list()).toEqual([]);
      for (const name of ['state-2', 'state-3'])
        await (await fixture.databases.open(name, 'create')).close();
      await fixture.databases.setAside(['state-2', 'state-3']);
      expect(await fixture.databases.list()).toEqual([]);
      state = await fixture.databases.open('state-1', 'create');
    });

    it('opening a missing database as existing fails with StateDamage', async () => {
      const opening = fixture.databases.open('state-9', 'existing');
      await expect(opening).rejects.toMatchObject({ name: 'StateDamage' });
    });
  });
}
