/** Loads the CommonJS chunks of the bundled CLI, with their cached code if there is any. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import type { CodeCache } from './code-cache.js';

interface Chunk {
  /** The CRC-32 of the source. Keeping the source itself would cost a member 2 MB. */
  readonly sourceCrc: number;
  readonly script: Script;
  readonly module: { exports: unknown };
}

export class ChunkLoader {
  readonly #dir: string;
  readonly #cache: CodeCache | undefined;
  readonly #requirePackage: (id: string) => unknown;
  readonly #chunks = new Map<string, Chunk>();
  #hasCacheMiss = false;

  constructor(dir: string, cache: CodeCache | undefined) {
    this.#dir = dir;
    this.#cache = cache;
    this.#requirePackage = createRequire(join(dir, 'main.js'));
  }

  /** The `require` of the chunks. Node.js loads built-in modules and packages. */
  readonly require = (id: string): unknown => {
    if (!id.startsWith('./')) return this.#requirePackage(id);
    const name = basename(id);
    return (this.#chunks.get(name) ?? this.#load(name)).module.exports;
  };

  /**
   * Stores the code of all loaded chunks if any was missing from the cache. That is the case the
   * first time each command runs, so a shared chunk accumulates the functions of every command.
   */
  updateCache(): void {
    if (!this.#hasCacheMiss) return;
    for (const [name, { sourceCrc, script }] of this.#chunks)
      this.#cache?.write(name, sourceCrc, () => script.createCachedData());
  }

  #load(name: string): Chunk {
    const filename = join(this.#dir, name);
    const source = readFileSync(filename);
    const sourceCrc = crc32(source);
    const cachedData = this.#cache?.read(name, sourceCrc);
    const wrapper = `(function (exports, require, module, __filename, __dirname) {${source}\n})`;
    const script = new Script(wrapper, { filename, cachedData });
    this.#hasCacheMiss ||= script.cachedDataRejected !== false;
    const module = { exports: {} };
    const chunk = { sourceCrc, script, module };
    // Register the chunk before it runs, because chunks may require each other.
    this.#chunks.set(name, chunk);
    try {
      script.runInThisContext()(module.exports, this.require, module, filename, this.#dir);
    } catch (error) {
      this.#chunks.delete(name);
      throw error;
    }
    return chunk;
  }
}
