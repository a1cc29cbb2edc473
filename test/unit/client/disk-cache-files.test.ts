/**
 * Tests the format and the files of the disk cache. A read returns either a complete list exactly
 * as written, or nothing.
 */
import { readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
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
import { withRollout } from '../../../src/common/catalog/rollout.js';
import { DISK_CACHE_FILES_MAX } from '../../../src/common/model/client-limits.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type { Instance } from '../../../src/common/model/instance.js';
import { toAdapterExtension } from '../../../src/common/model/instance-extension.js';
import { INITIAL_ROLLOUT } from '../../support/builders/rollouts.js';
import {
  CACHE_KEY,
  cachedInstanceList,
  createCacheDir,
  instance,
  instances,
} from '../../support/client/disk-cache-setup.js';

const encodeToBuffer = (cachedList: CachedInstanceList, subject: CacheKey = CACHE_KEY): Buffer =>
  Buffer.concat([...encodeCacheFile(subject, cachedList)]);

function decodeFully(bytes: Buffer, subject: CacheKey = CACHE_KEY): DecodeResult {
  const decoding = decodeCacheFile(subject, bytes);
  for (let step = decoding.next(); ; step = decoding.next()) if (step.done) return step.value;
}

describe('the disk cache format', () => {
  test('protocol data and the revision of the node round-trip through the disk cache format', () => {
    const withData = (id: string, protocolData: object): Instance => {
      const { revision } = instance(id);
      const extension = toAdapterExtension({ checks: [], maintenance: [], revision }, protocolData);
      return { ...instance(id), extension, nodeRevision: asRevision(1) };
    };
    const list = [withData('a', { protocol: 'consul', json: '{"id":\t"a"}\n' }), withData('b', {})];
    const cachedList = { ...cachedInstanceList(), instances: list };
    expect(decodeFully(encodeToBuffer(cachedList))).toEqual({ cachedList });
  });

  test('an instance list round-trips through the disk cache format', () => {
    const override = { action: 'drain', actor: 'ada', reason: 'x\t\n', until: 7 } as const;
    const drained: Instance = {
      ...instance('d'),
      state: 'DRAINING',
      reasons: ['drained'],
      overridden: true,
      revision: asRevision(12),
      override: { ...override, revision: asRevision(12) },
    };
    const settings = { policy: 'p2c', minimumHealthy: 5, fields: { a: 'b' } };
    const fullList = cachedInstanceList({
      settings: {
        ...settings,
        version: 3,
        revision: 4,
        release: { ...withRollout({}, INITIAL_ROLLOUT), version: 2, revision: 5 },
      },
      instances: [...instances('ab'), drained],
    });
    expect(decodeFully(encodeToBuffer(fullList))).toEqual({ cachedList: fullList });
    expect(decodeFully(encodeToBuffer(cachedInstanceList({ instances: [] })))).toEqual({
      cachedList: cachedInstanceList({ instances: [] }),
    });
  });

  test('the disk cache preserves whether an instance had timed out or was restored from a backup', () => {
    const timedOut: Instance = { ...instance('a'), suspect: true };
    const restored: Instance = { ...instance('b'), suspect: true, reasons: ['restored'] };
    const cachedList = cachedInstanceList({ instances: [timedOut, restored, instance('c')] });
    expect(decodeFully(encodeToBuffer(cachedList))).toEqual({ cachedList });
  });

  test('a cache file is rejected if any byte is changed, missing or appended', () => {
    const text = encodeToBuffer(cachedInstanceList());
    for (let i = 0; i < text.length; i++) {
      const corrupted = Buffer.from(text);
      corrupted[i]! ^= 1 << (i % 8);
      expect(decodeFully(corrupted).rejectReason).toBeDefined();
      expect(decodeFully(text.subarray(0, i)).rejectReason).toBeDefined();
    }
    expect(
      decodeFully(Buffer.concat([text, Buffer.from('\n')])).rejectReason,
    ).toMatchInlineSnapshot(`"the file is corrupt: checksum mismatch"`);
  });

  test('random bytes are rejected as a cache file', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (bytes) => {
        expect(decodeFully(Buffer.from(bytes)).rejectReason).toBeDefined();
      }),
    );
  });

  test('a cache file with a newer format version is rejected with that reason', () => {
    const newerFormatText = encodeToBuffer(cachedInstanceList())
      .toString()
      .replace('cache 1\n', 'cache 2\n');
    expect(decodeFully(Buffer.from(newerFormatText)).rejectReason).toMatchInlineSnapshot(
      `"the file has format version 2, which is newer than this client supports"`,
    );
  });

  test('a cache file for another service or filter is rejected with that reason', () => {
    const filter = { zone: 'z', tags: { b: '1', a: '2' } };
    const text = encodeToBuffer(cachedInstanceList(), { service: 's', filter });
    const equivalentFilter = { zone: 'z', states: [], tags: { a: '2', b: '1' } };
    expect(decodeFully(text, { service: 's', filter: equivalentFilter }).cachedList).toBeDefined();
    for (const subject of [
      CACHE_KEY,
      { service: 't', filter },
      { service: 's', filter: { zone: 'z' } },
    ]) {
      expect(decodeFully(text, subject).rejectReason).toMatchSnapshot();
    }
  });

  test('a large cached list is encoded and decoded incrementally', () => {
    const manyInstances = Array.from({ length: 2_000 }, (_, i) => ({
      ...instance('a'),
      id: `i${i}`,
    }));
    expect(
      [...encodeCacheFile(CACHE_KEY, cachedInstanceList({ instances: manyInstances }))].length,
    ).toBe(22);
    const decoding = decodeCacheFile(
      CACHE_KEY,
      encodeToBuffer(cachedInstanceList({ instances: manyInstances })),
    );
    let yieldCount = 0;
    while (!decoding.next().done) yieldCount++;
    expect(yieldCount).toBeGreaterThan(10);
  });
});

describe('disk cache files', () => {
  test('a cache file name is safe and unique for any service name', async () => {
    const name = fc.string({ minLength: 1, maxLength: 255, unit: 'grapheme' });
    await fc.assert(
      fc.property(name, name, (a, b) => {
        expect(getCacheFileName({ service: a })).toMatch(
          /^[a-z0-9_-]{1,60}\.[0-9a-f]{16}\.instances$/,
        );
        expect(getCacheFileName({ service: a }) === getCacheFileName({ service: b })).toBe(a === b);
      }),
    );
    expect(getCacheFileName({ service: 'Web' })).not.toBe(getCacheFileName({ service: 'web' }));
    expect(getCacheFileName({ service: '../..' })).toMatch(/^_\.[0-9a-f]{16}\.instances$/);
  });

  test('a reader always sees one complete cache file, even with concurrent writers', async () => {
    const dir = createCacheDir();
    const files = [new CacheFileStore(dir), new CacheFileStore(dir)];
    const [small, large] = [
      cachedInstanceList(),
      cachedInstanceList({ instances: instances('abcdefghijklmnop') }),
    ];
    await files[0]!.write(CACHE_KEY, small);
    let isDone = false;
    const writing = Promise.all(
      files.map(async (writer, i) => {
        for (let n = 0; n < 15; n++)
          await writer.write(CACHE_KEY, (i + n) % 2 === 0 ? small : large);
      }),
    ).finally(() => {
      isDone = true;
    });
    while (!isDone) {
      const readResult = await new CacheFileStore(dir).read(CACHE_KEY);
      expect([3, 16]).toContain(readResult?.cachedList?.instances.length);
    }
    await writing;
    expect(readdirSync(dir)).toEqual([getCacheFileName(CACHE_KEY)]);
  });

  test('an oversized list is not written, and the outdated cache file is removed', async () => {
    const dir = createCacheDir();
    const files = new CacheFileStore(dir);
    await files.write(CACHE_KEY, cachedInstanceList());
    const tags = { text: 'x'.repeat(100_000) };
    const manyInstances = Array.from({ length: 200 }, (_, i) => ({
      ...instance('a'),
      id: `i${i}`,
      tags,
    }));
    await expect(
      files.write(CACHE_KEY, cachedInstanceList({ instances: manyInstances })),
    ).rejects.toThrow(RangeError);
    expect(readdirSync(dir)).toEqual([]);
  });

  // An agent would take `primary.db` for a service in an outage, and no longer for a tag of `db`.
  test('a name that was looked up without a result is not listed as a service', async () => {
    const files = new CacheFileStore(createCacheDir());
    await files.write({ service: 'db' }, cachedInstanceList());
    await files.write({ service: 'primary.db' }, { ...cachedInstanceList(), instances: [] });
    expect(await files.listServices()).toEqual(['db']);
  });

  test('cleanup removes old unfinished cache files and nothing else', async () => {
    const dir = createCacheDir();
    const files = new CacheFileStore(dir);
    const [staleTempFile, recentTempFile] = ['7-aa', '8-bb'].map(
      (tag) => `${getCacheFileName(CACHE_KEY)}.unfinished-${tag}`,
    );
    for (const name of [staleTempFile!, recentTempFile!, 'notes.tmp', 'other.instances']) {
      writeFileSync(join(dir, name), 'x');
      if (name !== recentTempFile) utimesSync(join(dir, name), 1, 1);
    }
    await files.cleanUp(Date.now());
    expect(readdirSync(dir).sort()).toEqual(
      [recentTempFile, 'notes.tmp', 'other.instances'].sort(),
    );
  });

  test('cleanup evicts the oldest cache files when there are too many', async () => {
    const dir = createCacheDir();
    const names = Array.from({ length: DISK_CACHE_FILES_MAX }, (_, i) =>
      getCacheFileName({ service: `s${i}` }),
    );
    for (const name of names) writeFileSync(join(dir, name), '');
    for (const name of names.slice(7, 9)) utimesSync(join(dir, name), 1, 1);
    const files = new CacheFileStore(dir);
    for (const service of ['one', 'two']) await files.write({ service }, cachedInstanceList());
    await files.cleanUp(Date.now());
    const remainingFiles = new Set(readdirSync(dir));
    expect(remainingFiles.size).toBe(DISK_CACHE_FILES_MAX);
    expect(names.filter((name) => !remainingFiles.has(name))).toEqual(names.slice(7, 9));
  });
});

test('a cache file is human-readable text', async () => {
  const dir = createCacheDir();
  await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList({ instances: instances('a') }));
  const lines = readFileSync(join(dir, getCacheFileName(CACHE_KEY)), 'utf8').split('\n');
  expect(lines[0]).toBe('rollcall instance cache 1');
  expect(JSON.parse(lines[1]!)).toMatchObject({ service: 's', revision: 9, instances: 1 });
  expect(lines[2]).toContain('"address":"127.0.0.1"');
});
