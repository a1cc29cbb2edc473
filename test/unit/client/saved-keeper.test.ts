import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { fileName, RollFiles } from '../../../src/client/discovery/disk-cache.js';
import { keeping, newFolder, roll, SUBJECT, source } from '../../support/client/saved-setup.js';
import { until } from '../../support/drill.js';

describe('a client', () => {
  test('writes what is new, and again only after five seconds', async () => {
    const folder = newFolder();
    const { keeper, time, read } = keeping(folder);
    const { source: kept, asked } = source(roll());
    const place = keeper.open(asked);
    place.note();
    await time.advance(0);
    await until(async () => (await read())?.revision === 9, 'it is written');
    kept.kept = roll({ revision: 10 });
    for (let i = 0; i < 100; i++) place.note();
    await time.advance(4_000);
    expect(kept.taken).toBe(1);
    await time.advance(1_000);
    await until(async () => {
      // The disk may have been busy with the first writing until now.
      await time.advance(0);
      return (await read())?.revision === 10;
    }, 'it is written again');
    expect(kept.taken).toBe(2);
    await keeper.close();
  });

  test('writes what it knows at the end, and what a view knew when it ended', async () => {
    const { keeper, read } = keeping(newFolder());
    const { source: kept, asked } = source(roll());
    const place = keeper.open(asked);
    place.note();
    kept.kept = roll({ revision: 11 });
    place.end();
    kept.kept = roll({ revision: 12 });
    await keeper.close();
    expect(await read()).toEqual(roll({ revision: 11 }));
  });

  test('keeps the time when its list was last current, though nothing changes', async () => {
    const { keeper, time, read } = keeping(newFolder());
    const { source: kept, asked } = source(roll());
    keeper.open(asked).note();
    await time.advance(0);
    await until(read, 'it is written');
    kept.kept = roll({ currentAt: 1_700_000_300_000 });
    await time.advance(300_000);
    await until(async () => {
      // The first write may have ended only now, and the next waits for its time.
      await time.advance(0);
      return (await read())?.currentAt === 1_700_000_300_000;
    }, 'it is refreshed');
    await keeper.close();
  });

  test('writes nothing where there is nothing to be believed', async () => {
    const folder = newFolder();
    const { keeper } = keeping(folder);
    keeper.open(source(undefined).asked).note();
    await keeper.close();
    expect(readdirSync(folder)).toEqual([]);
  });

  test.each([
    [
      'a later revision of its cluster',
      { revision: 10, currentAt: 5 },
      { revision: 9, currentAt: 7 },
    ],
    ['a later time of the same revision', { currentAt: 7 }, { currentAt: 5 }],
    [
      'a later time, of another cluster',
      { clusterEpoch: 'c2.1', revision: 1, currentAt: 7 },
      { currentAt: 5 },
    ],
  ])('does not write over what another process has written: %s', async (_, theirs, ours) => {
    const folder = newFolder();
    await new RollFiles(folder).write(SUBJECT, roll(theirs));
    const { keeper, read } = keeping(folder);
    keeper.open(source(roll(ours)).asked).note();
    await keeper.close();
    expect(await read()).toEqual(roll(theirs));
  });

  test.each([
    ['an earlier revision', { revision: 8, currentAt: 7 }],
    [
      'a higher revision of another cluster, earlier',
      { clusterEpoch: 'c2.1', revision: 99, currentAt: 1 },
    ],
    ['a time that has not come', { clusterEpoch: '', currentAt: 4_000_000_000_000 }],
  ])('writes over what is older: %s', async (_, theirs) => {
    const folder = newFolder();
    await new RollFiles(folder).write(SUBJECT, roll(theirs));
    const { keeper, read } = keeping(folder);
    keeper.open(source(roll({ currentAt: 5 })).asked).note();
    await keeper.close();
    expect(await read()).toEqual(roll({ currentAt: 5 }));
  });

  test('writes over what is damaged, with a word when it would have read it', async () => {
    const folder = newFolder();
    writeFileSync(join(folder, fileName(SUBJECT)), 'rollcall saved roll 1\n{}\nsha256 0\n');
    const { keeper, log, read } = keeping(folder);
    const place = keeper.open(source(roll()).asked);
    expect(await place.load()).toBeUndefined();
    expect(log.lines).toMatchInlineSnapshot(`
      [
        "warn the saved list of a service is not used: it is damaged: wrong checksum",
      ]
    `);
    place.note();
    await keeper.close();
    expect(await read()).toEqual(roll());
  });

  test('says once that a folder cannot be written, and tries again later', async () => {
    const folder = newFolder();
    const taken = join(folder, 'taken');
    writeFileSync(taken, '');
    const { keeper, time, log, read } = keeping(taken);
    const { source: kept, asked } = source(roll());
    const place = keeper.open(asked);
    await until(async () => {
      place.note();
      await time.advance(60_000);
      return kept.taken === 3;
    }, 'it was tried again');
    expect(log.lines).toMatchInlineSnapshot(`
      [
        "warn last known instances cannot be saved",
      ]
    `);
    rmSync(taken);
    await keeper.close();
    expect(await read()).toEqual(roll());
  });

  test('that closes while a write fails tries once more', async () => {
    const folder = newFolder();
    const taken = join(folder, 'taken');
    writeFileSync(taken, '');
    const { keeper, time, read } = keeping(taken);
    const { source: kept, asked } = source(roll());
    keeper.open(asked).note();
    await time.advance(0);
    expect(kept.taken).toBe(1);
    const closed = keeper.close();
    rmSync(taken);
    await closed;
    expect(await read()).toEqual(roll());
  });

  test('uses no list of a cluster that is not the one it knows', async () => {
    const folder = newFolder();
    await new RollFiles(folder).write(SUBJECT, roll({ clusterEpoch: 'c2.1' }));
    const { keeper, log } = keeping(folder);
    expect(await keeper.open(source(undefined).asked).load()).toBeUndefined();
    expect(log.lines.at(-1)).toMatchInlineSnapshot(
      `"warn the saved list of a service is not used: it is of another cluster"`,
    );
    await keeper.close();
    const unsure = keeping(folder, { history: '' }).keeper;
    expect((await unsure.open(source(undefined).asked).load())?.clusterEpoch).toBe('c2.1');
    await unsure.close();
  });
});
