/**
 * Tests the format and the files of the disk cache. A read returns either a complete list exactly
 * as written, or nothing.
 */
import { readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type CachedInstanceList,
  CacheFileStore,
  type CacheKey,
  type DecodeResult,
  decodeCacheFile,
  encodeCacheFile,
  getCacheFileName,
} from '../../../src/client/discovery/disk-cache.js';
import { DISK_CACHE_FILES_MAX } from '../../../src/model/client-limits.js';
import { asRevision } from '../../../src/model/ids.js';
import type { Instance } from '../../../src/model/instance.js';
import {
  CACHE_KEY,
  cachedInstanceList,
  createCacheDir,
  instance,
  instances,
} from '../../support/client/saved-setup.js';

const textOf = (saved: CachedInstanceList, subject: CacheKey = CACHE_KEY): Buffer =>
  Buffer.concat([...encodeCacheFile(subject, saved)]);

function decoded(bytes: Buffer, subject: CacheKey = CACHE_KEY): DecodeResult {
  const decoding = decodeCacheFile(subject, bytes);
  for (let step = decoding.next(); ; step = decoding.next()) if (step.done) return step.value;
}

describe('the disk cache format', () => {
  test('an instance list round-trips through the disk cache format', () => {
    const override = { action: 'drain', actor: 'ada', reason: 'x\t\n', until: 7 } as const;
    const drained: Instance = {
      ...instance('d'),
      state: 'DRAINING',
      overridden: true,
      revision: asRevision(12),
      override: { ...override, revision: asRevision(12) },
    };
    const settings = { policy: 'p2c', minimumHealthy: 5, fields: { a: 'b' } };
    const whole = cachedInstanceList({
      settings: { ...settings, version: 3, revision: 4 },
      instances: [...instances('ab'), drained],
    });
    expect(decoded(textOf(whole))).toEqual({ cachedList: whole });
    expect(decoded(textOf(cachedInstanceList({ instances: [] })))).toEqual({
      cachedList: cachedInstanceList({ instances: [] }),
    });
  });

  test('the disk cache format preserves the suspect and restored flags', () => {
    const timedOut: Instance = { ...instance('a'), suspect: true };
    const restored: Instance = { ...instance('b'), suspect: true, restored: true };
    const saved = cachedInstanceList({ instances: [timedOut, restored, instance('c')] });
    expect(decoded(textOf(saved))).toEqual({ cachedList: saved });
  });

  test('a cache file is rejected if any byte is changed, missing or appended', () => {
    const text = textOf(cachedInstanceList());
    for (let i = 0; i < text.length; i++) {
      const other = Buffer.from(text);
      other[i]! ^= 1 << (i % 8);
      expect(decoded(other).rejectReason).toBeDefined();
      expect(decoded(text.subarray(0, i)).rejectReason).toBeDefined();
    }
    expect(decoded(Buffer.concat([text, Buffer.from('\n')])).rejectReason).toMatchInlineSnapshot(
      `"the file is corrupt: checksum mismatch"`,
    );
  });

  test('random bytes are rejected as a cache file', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (bytes) => {
        expect(decoded(Buffer.from(bytes)).rejectReason).toBeDefined();
      }),
    );
  });

  test('a cache file with a newer format version is rejected with that reason', () => {
    const later = textOf(cachedInstanceList()).toString().replace('roll 1\n', 'roll 2\n');
    expect(decoded(Buffer.from(later)).rejectReason).toMatchInlineSnapshot(
      `"the file has format version 2, which is newer than this client supports"`,
    );
  });

  test('a cache file for another service or filter is rejected with that reason', () => {
    const filter = { zone: 'z', tags: { b: '1', a: '2' } };
    const text = textOf(cachedInstanceList(), { service: 's', filter });
    const same = { zone: 'z', states: [], tags: { a: '2', b: '1' } };
    expect(decoded(text, { service: 's', filter: same }).cachedList).toBeDefined();
    for (const subject of [
      CACHE_KEY,
      { service: 't', filter },
      { service: 's', filter: { zone: 'z' } },
    ]) {
      expect(decoded(text, subject).rejectReason).toMatchSnapshot();
    }
  });

  test('a large cached list is encoded and decoded incrementally', () => {
    const many = Array.from({ length: 2_000 }, (_, i) => ({ ...instance('a'), id: `i${i}` }));
    expect([...encodeCacheFile(CACHE_KEY, cachedInstanceList({ instances: many }))].length).toBe(
      22,
    );
    const decoding = decodeCacheFile(CACHE_KEY, textOf(cachedInstanceList({ instances: many })));
    let turns = 0;
    while (!decoding.next().done) turns++;
    expect(turns).toBeGreaterThan(10);
  });
});

describe('disk cache files', () => {
  test('a cache file name is safe and unique for any service name', () => {
    const name = fc.string({ minLength: 1, maxLength: 255, unit: 'grapheme' });
    fc.assert(
      fc.property(name, name, (a, b) => {
        expect(getCacheFileName({ service: a })).toMatch(/^[a-z0-9_-]{1,60}\.[0-9a-f]{16}\.roll$/);
        expect(getCacheFileName({ service: a }) === getCacheFileName({ service: b })).toBe(a === b);
      }),
    );
    expect(getCacheFileName({ service: 'Web' })).not.toBe(getCacheFileName({ service: 'web' }));
    expect(getCacheFileName({ service: '../..' })).toMatch(/^_\.[0-9a-f]{16}\.roll$/);
  });

  test('a reader always sees one complete cache file, even with concurrent writers', async () => {
    const folder = createCacheDir();
    const files = [new CacheFileStore(folder), new CacheFileStore(folder)];
    const [small, large] = [
      cachedInstanceList(),
      cachedInstanceList({ instances: instances('abcdefghijklmnop') }),
    ];
    await files[0]!.write(CACHE_KEY, small);
    let isOver = false;
    const writing = Promise.all(
      files.map(async (each, i) => {
        for (let n = 0; n < 15; n++) await each.write(CACHE_KEY, (i + n) % 2 === 0 ? small : large);
      }),
    ).finally(() => {
      isOver = true;
    });
    while (!isOver) {
      const found = await new CacheFileStore(folder).read(CACHE_KEY);
      expect([3, 16]).toContain(found?.cachedList?.instances.length);
    }
    await writing;
    expect(readdirSync(folder)).toEqual([getCacheFileName(CACHE_KEY)]);
  });

  test('an oversized list is not written, and the previous cache file stays intact', async () => {
    const folder = createCacheDir();
    const files = new CacheFileStore(folder);
    await files.write(CACHE_KEY, cachedInstanceList());
    const tags = { text: 'x'.repeat(100_000) };
    const many = Array.from({ length: 200 }, (_, i) => ({ ...instance('a'), id: `i${i}`, tags }));
    await expect(files.write(CACHE_KEY, cachedInstanceList({ instances: many }))).rejects.toThrow(
      RangeError,
    );
    expect((await files.read(CACHE_KEY))?.cachedList).toEqual(cachedInstanceList());
    expect(readdirSync(folder).length).toBe(1);
  });

  test('cleanup removes old unfinished cache files and nothing else', async () => {
    const folder = createCacheDir();
    const files = new CacheFileStore(folder);
    const [old, fresh] = ['7-aa', '8-bb'].map(
      (tag) => `${getCacheFileName(CACHE_KEY)}.unfinished-${tag}`,
    );
    for (const name of [old!, fresh!, 'notes.tmp', 'other.roll']) {
      writeFileSync(join(folder, name), 'x');
      if (name !== fresh) utimesSync(join(folder, name), 1, 1);
    }
    await files.cleanUp(Date.now());
    expect(readdirSync(folder).sort()).toEqual([fresh, 'notes.tmp', 'other.roll'].sort());
  });

  test('cleanup evicts the oldest cache files when there are too many', async () => {
    const folder = createCacheDir();
    const names = Array.from({ length: DISK_CACHE_FILES_MAX }, (_, i) =>
      getCacheFileName({ service: `s${i}` }),
    );
    for (const name of names) writeFileSync(join(folder, name), '');
    for (const name of names.slice(7, 9)) utimesSync(join(folder, name), 1, 1);
    const files = new CacheFileStore(folder);
    for (const service of ['one', 'two']) await files.write({ service }, cachedInstanceList());
    await files.cleanUp(Date.now());
    const left = new Set(readdirSync(folder));
    expect(left.size).toBe(DISK_CACHE_FILES_MAX);
    expect(names.filter((name) => !left.has(name))).toEqual(names.slice(7, 9));
  });
});

test('a cache file is human-readable text', async () => {
  const folder = createCacheDir();
  await new CacheFileStore(folder).write(
    CACHE_KEY,
    cachedInstanceList({ instances: instances('a') }),
  );
  const lines = readFileSync(join(folder, getCacheFileName(CACHE_KEY)), 'utf8').split('\n');
  expect(lines[0]).toBe('rollcall saved roll 1');
  expect(JSON.parse(lines[1]!)).toMatchObject({ service: 's', revision: 9, instances: 1 });
  expect(lines[2]).toContain('"address":"127.0.0.1"');
});
