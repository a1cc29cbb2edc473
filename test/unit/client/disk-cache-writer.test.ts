import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { CacheFileStore, getCacheFileName } from '../../../src/client/discovery/disk-cache.js';
import {
  CACHE_KEY,
  cachedInstanceList,
  createCacheDir,
  createDiskCache,
  createListSource,
} from '../../support/client/disk-cache-setup.js';
import { until } from '../../support/fault-injection/drill.js';

describe('writing the disk cache', () => {
  test('the disk cache writes a changed list at once, and then at most every five seconds', async () => {
    const dir = createCacheDir();
    const { diskCache, time, read } = createDiskCache(dir);
    const { source: listSource, saveRequest } = createListSource(cachedInstanceList());
    const cacheEntry = diskCache.open(saveRequest);
    cacheEntry.markDirty();
    await time.advance(0);
    await until(async () => (await read())?.revision === 9, 'the cache file is written');
    listSource.current = cachedInstanceList({ revision: 10 });
    for (let i = 0; i < 100; i++) cacheEntry.markDirty();
    await time.advance(4_000);
    expect(listSource.readCount).toBe(1);
    await time.advance(1_000);
    await until(async () => {
      // The first write may have been in progress until now.
      await time.advance(0);
      return (await read())?.revision === 10;
    }, 'the cache file is rewritten');
    expect(listSource.readCount).toBe(2);
    await diskCache.close();
  });

  test("on close, the disk cache writes each service's instance list as it was when the client stopped watching it", async () => {
    const { diskCache, read } = createDiskCache(createCacheDir());
    const { source: listSource, saveRequest } = createListSource(cachedInstanceList());
    const cacheEntry = diskCache.open(saveRequest);
    cacheEntry.markDirty();
    listSource.current = cachedInstanceList({ revision: 11 });
    cacheEntry.end();
    listSource.current = cachedInstanceList({ revision: 12 });
    await diskCache.close();
    expect(await read()).toEqual(cachedInstanceList({ revision: 11 }));
  });

  test('the disk cache periodically refreshes the timestamp of an unchanged list', async () => {
    const { diskCache, time, read } = createDiskCache(createCacheDir());
    const { source: listSource, saveRequest } = createListSource(cachedInstanceList());
    diskCache.open(saveRequest).markDirty();
    await time.advance(0);
    await until(read, 'the cache file is written');
    listSource.current = cachedInstanceList({ currentAt: 1_700_000_300_000 });
    await time.advance(300_000);
    await until(async () => {
      // The first write may have finished only now, and the next one waits for its timer.
      await time.advance(0);
      return (await read())?.currentAt === 1_700_000_300_000;
    }, 'the cache file is refreshed');
    await diskCache.close();
  });

  test('the disk cache writes nothing for a service whose instance list is not yet known', async () => {
    const dir = createCacheDir();
    const { diskCache } = createDiskCache(dir);
    diskCache.open(createListSource(undefined).saveRequest).markDirty();
    await diskCache.close();
    expect(readdirSync(dir)).toEqual([]);
  });

  test.each([
    [
      'a later revision of the same cluster',
      { revision: 10, currentAt: 5 },
      { revision: 9, currentAt: 7 },
    ],
    ['the same revision with a later timestamp', { currentAt: 7 }, { currentAt: 5 }],
    [
      'a different cluster with a later timestamp',
      { clusterEpoch: 'c2.1', revision: 1, currentAt: 7 },
      { currentAt: 5 },
    ],
  ])(
    'the disk cache does not overwrite a newer file from another process: %s',
    async (_, existingFields, newFields) => {
      const dir = createCacheDir();
      await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList(existingFields));
      const { diskCache, read } = createDiskCache(dir);
      diskCache.open(createListSource(cachedInstanceList(newFields)).saveRequest).markDirty();
      await diskCache.close();
      expect(await read()).toEqual(cachedInstanceList(existingFields));
    },
  );

  test.each([
    ['an earlier revision', { revision: 8, currentAt: 7 }],
    [
      'a higher revision of a different cluster with an earlier timestamp',
      { clusterEpoch: 'c2.1', revision: 99, currentAt: 1 },
    ],
    ['a timestamp in the future', { clusterEpoch: '', currentAt: 4_000_000_000_000 }],
  ])('the disk cache overwrites an outdated file: %s', async (_, existingFields) => {
    const dir = createCacheDir();
    await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList(existingFields));
    const { diskCache, read } = createDiskCache(dir);
    diskCache.open(createListSource(cachedInstanceList({ currentAt: 5 })).saveRequest).markDirty();
    await diskCache.close();
    expect(await read()).toEqual(cachedInstanceList({ currentAt: 5 }));
  });

  test('the disk cache logs a warning when it loads a corrupt file, and overwrites it', async () => {
    const dir = createCacheDir();
    writeFileSync(
      join(dir, getCacheFileName(CACHE_KEY)),
      'rollcall instance cache 1\n{}\nsha256 0\n',
    );
    const { diskCache, log, read } = createDiskCache(dir);
    const cacheEntry = diskCache.open(createListSource(cachedInstanceList()).saveRequest);
    expect(await cacheEntry.load()).toBeUndefined();
    expect(log.lines).toMatchInlineSnapshot(`
      [
        "warn ignoring the cached instance list of a service: the file is corrupt: checksum mismatch",
      ]
    `);
    cacheEntry.markDirty();
    await diskCache.close();
    expect(await read()).toEqual(cachedInstanceList());
  });

  test('the disk cache warns once about an unwritable directory and keeps retrying', async () => {
    const dir = createCacheDir();
    const blockingFile = join(dir, 'taken');
    writeFileSync(blockingFile, '');
    const { diskCache, time, log, read } = createDiskCache(blockingFile);
    const { source: listSource, saveRequest } = createListSource(cachedInstanceList());
    const cacheEntry = diskCache.open(saveRequest);
    await until(async () => {
      cacheEntry.markDirty();
      await time.advance(60_000);
      return listSource.readCount === 3;
    }, 'the write was retried');
    expect(log.lines).toMatchInlineSnapshot(`
      [
        "warn failed to write the instance list to the disk cache",
      ]
    `);
    rmSync(blockingFile);
    await diskCache.close();
    expect(await read()).toEqual(cachedInstanceList());
  });

  test('the disk cache retries a failing write once more on close', async () => {
    const dir = createCacheDir();
    const blockingFile = join(dir, 'taken');
    writeFileSync(blockingFile, '');
    const { diskCache, time, read } = createDiskCache(blockingFile);
    const { source: listSource, saveRequest } = createListSource(cachedInstanceList());
    diskCache.open(saveRequest).markDirty();
    await time.advance(0);
    expect(listSource.readCount).toBe(1);
    const closing = diskCache.close();
    rmSync(blockingFile);
    await closing;
    expect(await read()).toEqual(cachedInstanceList());
  });

  test('the disk cache ignores a list from a different cluster, unless the cluster is not yet known', async () => {
    const dir = createCacheDir();
    await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList({ clusterEpoch: 'c2.1' }));
    const { diskCache, log } = createDiskCache(dir);
    expect(await diskCache.open(createListSource(undefined).saveRequest).load()).toBeUndefined();
    expect(log.lines.at(-1)).toMatchInlineSnapshot(
      `"warn ignoring the cached instance list of a service: the file belongs to a different cluster"`,
    );
    await diskCache.close();
    const cacheWithoutEpoch = createDiskCache(dir, { history: '' }).diskCache;
    expect(
      (await cacheWithoutEpoch.open(createListSource(undefined).saveRequest).load())?.clusterEpoch,
    ).toBe('c2.1');
    await cacheWithoutEpoch.close();
  });
});
