/** Tests the code cache of the packaged CLI, and the loader that uses it. */
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { describe, expect, it, vi } from 'vitest';
import { ChunkLoader } from '../../../src/cli/launcher/chunk-loader.js';
import { CODE_CACHES_MAX, CodeCache } from '../../../src/cli/launcher/code-cache.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const SOURCE = Buffer.from('exports.value = 1;');
const CODE = Buffer.from('compiled code');
const OTHER_UID = 54_321;

const open = (home: string, installDir = '/opt/rollcall') =>
  CodeCache.open(installDir, { HOME: home });

/** Returns a home directory whose cache has one entry, and the entry's directory. */
function createPopulatedHome() {
  const home = temporaryDirectory();
  open(home)!.write('a.js', crc32(SOURCE), () => CODE);
  const parent = join(home, '.cache', 'rollcall', 'code');
  return { home, parent, dir: join(parent, readdirSync(parent)[0]!) };
}

describe('CodeCache', () => {
  it('returns the stored code, from files that only their owner can access', () => {
    const { home, dir } = createPopulatedHome();
    expect(open(home)!.read('a.js', crc32(SOURCE))).toEqual(CODE);
    expect(readdirSync(dir)).toEqual(['a.js.cache']);
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    expect(statSync(join(dir, 'a.js.cache')).mode & 0o777).toBe(0o600);
  });

  it('returns nothing for another source of the same length, which V8 would accept', () => {
    const { home } = createPopulatedHome();
    expect(open(home)!.read('a.js', crc32('exports.value = 2;'))).toBeUndefined();
  });

  it('returns nothing for another version of Node.js', () => {
    const { home } = createPopulatedHome();
    const version = vi.spyOn(process, 'version', 'get').mockReturnValue('v99.0.0');
    const cache = open(home)!;
    version.mockRestore();
    expect(cache.read('a.js', crc32(SOURCE))).toBeUndefined();
  });

  it.each([0, 2, 10])('returns nothing from a file that was truncated to %i bytes', (length) => {
    const { home, dir } = createPopulatedHome();
    const path = join(dir, 'a.js.cache');
    writeFileSync(path, readFileSync(path).subarray(0, length));
    expect(open(home)!.read('a.js', crc32(SOURCE))).toBeUndefined();
  });

  it.each([
    ['dir', 0o770],
    ['dir', 0o1777],
    ['parent', 0o707],
    ['home', 0o777],
  ] as const)(
    'is not used if its %s directory has mode %i, which lets others write',
    (at, mode) => {
      const paths = createPopulatedHome();
      chmodSync(paths[at], mode);
      expect(open(paths.home)).toBeUndefined();
    },
  );

  it('is not used through a link to a directory that others can replace', () => {
    const [{ home: shared }, home] = [createPopulatedHome(), temporaryDirectory()];
    symlinkSync(join(shared, '.cache'), join(home, '.cache'));
    expect(open(home)).toBeDefined();
    chmodSync(shared, 0o777);
    expect(open(home)).toBeUndefined();
  });

  it('is not used in the home directory of another user', () => {
    const { home } = createPopulatedHome();
    const geteuid = vi.spyOn(process, 'geteuid').mockReturnValue(OTHER_UID);
    const cache = open(home);
    geteuid.mockRestore();
    expect(cache).toBeUndefined();
  });

  it('is not used without a home directory, or with NODE_DISABLE_COMPILE_CACHE', () => {
    const env = { HOME: temporaryDirectory(), NODE_DISABLE_COMPILE_CACHE: '1' };
    expect(CodeCache.open('/opt/rollcall', env)).toBeUndefined();
    expect(CodeCache.open('/opt/rollcall', {})).toBeUndefined();
  });

  it('ignores a write that fails', () => {
    const home = temporaryDirectory();
    const cache = open(home)!;
    writeFileSync(join(home, '.cache'), 'not a directory');
    cache.write('a.js', crc32(SOURCE), () => CODE);
    expect(cache.read('a.js', crc32(SOURCE))).toBeUndefined();
  });

  it('keeps a limited number of installations', () => {
    const { home, parent } = createPopulatedHome();
    for (let i = 0; i < 2 * CODE_CACHES_MAX; i++)
      open(home, `/opt/${i}`)!.write('a.js', crc32(SOURCE), () => CODE);
    expect(readdirSync(parent)).toHaveLength(CODE_CACHES_MAX);
  });

  it('evicts only its own entries from a directory that has other files', () => {
    const [home, target] = [temporaryDirectory(), temporaryDirectory()];
    mkdirSync(join(home, '.cache', 'rollcall'), { recursive: true, mode: 0o700 });
    symlinkSync(target, join(home, '.cache', 'rollcall', 'code'));
    const names = ['documents', 'cafe', '20240101'];
    for (const name of names) {
      mkdirSync(join(target, name));
      utimesSync(join(target, name), 0, 0);
    }
    for (let i = 0; i < 2 * CODE_CACHES_MAX; i++)
      open(home, `/opt/${i}`)!.write('a.js', crc32(SOURCE), () => CODE);
    expect(readdirSync(target)).toEqual(expect.arrayContaining(names));
    expect(readdirSync(target)).toHaveLength(names.length + CODE_CACHES_MAX);
  });
});

describe('ChunkLoader', () => {
  /** Runs a chunk as a new process would. Returns its exports and the chunks that were stored. */
  function run(home: string, chunk: string) {
    const cache = open(home)!;
    const write = vi.spyOn(cache, 'write');
    const loader = new ChunkLoader(join(home, 'chunks'), cache);
    const exports = loader.require(chunk);
    loader.updateCache();
    return { exports, stored: write.mock.calls.map(([name]) => name) };
  }

  function install(): string {
    const home = temporaryDirectory();
    mkdirSync(join(home, 'chunks'));
    writeFileSync(join(home, 'chunks', 'shared.js'), SOURCE);
    for (const name of ['a.js', 'b.js'])
      writeFileSync(join(home, 'chunks', name), 'module.exports = require("./shared.js");');
    return home;
  }

  it('stores the loaded chunks on the first run of each command, and nothing afterwards', () => {
    const home = install();
    expect(run(home, './a.js')).toEqual({ exports: { value: 1 }, stored: ['a.js', 'shared.js'] });
    expect(run(home, './a.js')).toEqual({ exports: { value: 1 }, stored: [] });
    expect(run(home, './b.js').stored).toEqual(['b.js', 'shared.js']);
  });

  it('runs the new code of a chunk that has changed', () => {
    const home = install();
    run(home, './a.js');
    writeFileSync(join(home, 'chunks', 'shared.js'), 'exports.value = 2;');
    expect(run(home, './a.js').exports).toEqual({ value: 2 });
  });
});
