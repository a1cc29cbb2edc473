/**
 * On-disk cache of the code that V8 has compiled for the CLI, with one file per chunk. V8 runs
 * cached code without validating it, so the cache is used only where no other user can write, and
 * each file starts with a checksum of its code and of the source. The cache is optional: after any
 * file system error, the CLI compiles its source.
 */
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { cachedDataVersionTag } from 'node:v8';
import { crc32 } from 'node:zlib';

/** Maximum number of cached combinations of an installation and a Node.js version. */
export const CODE_CACHES_MAX = 4;
/** Starts the name of every cache directory, so that eviction deletes nothing else. */
const DIR_PREFIX = 'v8-code-';
const CHECKSUM_BYTES = 4;
const WRITABLE_BY_OTHERS = 0o022;
const STICKY = 0o1000;
const ROOT_UID = 0;

export class CodeCache {
  readonly #dir: string;
  readonly #versionTag = cachedDataVersionTag();

  private constructor(dir: string) {
    this.#dir = dir;
  }

  /**
   * Opens the cache of the CLI that is installed in `installDir`. Returns undefined if the cache is
   * disabled or has no safe directory. On Windows, file modes do not show who may write.
   */
  static open(installDir: string, env: NodeJS.ProcessEnv): CodeCache | undefined {
    const cacheHome = env.XDG_CACHE_HOME || join(env.HOME ?? '', '.cache');
    const uid = process.geteuid?.();
    if (env.NODE_DISABLE_COMPILE_CACHE || uid === undefined || !isAbsolute(cacheHome))
      return undefined;
    const key = crc32(`${process.version} ${cachedDataVersionTag()} ${installDir}`).toString(16);
    const path = join(cacheHome, 'rollcall', 'code', DIR_PREFIX + key);
    const dir = attempt(() =>
      hasTrustedOwners(path, uid) ? resolveSafeDir(path, uid) : undefined,
    );
    return dir === undefined ? undefined : new CodeCache(dir);
  }

  /** Returns the code that was stored for the source with this CRC-32, unless its file is damaged. */
  read(name: string, sourceCrc: number): Buffer | undefined {
    return attempt(() => {
      const file = readFileSync(this.#toPath(name));
      const code = file.subarray(CHECKSUM_BYTES);
      return computeChecksum(sourceCrc, code).equals(file.subarray(0, CHECKSUM_BYTES))
        ? code
        : undefined;
    });
  }

  /** Stores the code of a chunk. Concurrent readers see the old file or the new one. */
  write(name: string, sourceCrc: number, serialize: () => Buffer): void {
    // A member changes V8's flags as it runs, and other commands could not use its code.
    if (cachedDataVersionTag() !== this.#versionTag) return;
    const temporaryPath = `${this.#toPath(name)}.${process.pid}`;
    attempt(() => {
      if (mkdirSync(this.#dir, { recursive: true, mode: 0o700 })) evictOldest(dirname(this.#dir));
      const code = serialize();
      const file = Buffer.concat([computeChecksum(sourceCrc, code), code]);
      writeFileSync(temporaryPath, file, { flag: 'wx', mode: 0o600 });
      renameSync(temporaryPath, this.#toPath(name));
    });
    attempt(() => rmSync(temporaryPath, { force: true }));
  }

  #toPath(name: string): string {
    return join(this.#dir, `${name}.cache`);
  }
}

function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

function computeChecksum(sourceCrc: number, code: Buffer): Buffer {
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(crc32(code, sourceCrc));
  return checksum;
}

/**
 * Returns whether every existing part of the path, including links, belongs to the user or to root.
 * Otherwise another user could redirect it, as when root runs the CLI with that user's HOME.
 */
function hasTrustedOwners(path: string, uid: number): boolean {
  const owner = lstatSync(path, { throwIfNoEntry: false })?.uid ?? uid;
  const parent = dirname(path);
  return (
    (owner === uid || owner === ROOT_UID) && (parent === path || hasTrustedOwners(parent, uid))
  );
}

/**
 * Returns the real path of a directory, which need not exist yet, or undefined if another user
 * could create, replace or write to it.
 */
function resolveSafeDir(path: string, uid: number): string | undefined {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) {
    const parent = resolveSafeDir(dirname(path), uid);
    return parent && join(parent, basename(path));
  }
  const realPath = realpathSync.native(path);
  const { uid: owner, mode } = lstatSync(realPath);
  const isPrivate = owner === uid && (mode & WRITABLE_BY_OTHERS) === 0;
  return isPrivate && hasSafeAncestors(realPath, uid) ? realPath : undefined;
}

/** In a sticky directory, such as /tmp, others can add entries but cannot replace existing ones. */
function hasSafeAncestors(path: string, uid: number): boolean {
  const parent = dirname(path);
  if (parent === path) return true;
  const { uid: owner, mode } = lstatSync(parent);
  const isProtected = (mode & WRITABLE_BY_OTHERS) === 0 || (mode & STICKY) !== 0;
  return (owner === uid || owner === ROOT_UID) && isProtected && hasSafeAncestors(parent, uid);
}

function evictOldest(dir: string): void {
  const caches = readdirSync(dir)
    .filter((name) => name.startsWith(DIR_PREFIX))
    .map((name) => ({ path: join(dir, name), writtenMs: lstatSync(join(dir, name)).mtimeMs }))
    .sort((a, b) => b.writtenMs - a.writtenMs);
  for (const { path } of caches.slice(CODE_CACHES_MAX)) rmSync(path, { recursive: true });
}
