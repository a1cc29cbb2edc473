/**
 * Stores checkpoints of the state in LevelDB directories. The checkpoint metadata is the row with
 * the empty key, so rows and metadata change atomically in one batch. Slices of rows are copied
 * into LevelDB's memory as they arrive; the write itself and all reads run on LevelDB's threads.
 * Existing files are verified before LevelDB opens them.
 */
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BatchOperation, Level } from 'level';
import { assert } from '../lib/assert.js';
import { syncDirectory } from '../lib/fs/atomic-write.js';
import { makeDirectory, PRIVATE_FOLDER } from '../lib/fs/directories.js';
import { verifyLevelFiles } from './level/verify.js';
import {
  type CheckpointMeta,
  decodeStoredMeta,
  encodeStoredMeta,
  type Row,
  type RowPage,
  type RowSlices,
  StateDamage,
  type StateDatabase,
  type StateDatabases,
  type StateView,
  type WriteOptions,
} from './state-database.js';

type Database = Level<Uint8Array, Uint8Array>;
type View = ReturnType<Database['snapshot']>;

const META_KEY = new Uint8Array(0);
const FIRST_ROW_KEY = Uint8Array.of(0);
/**
 * Number of rows to read from LevelDB before yielding to the event loop (about one millisecond of
 * work).
 */
const SLICE_ROWS = 1000;
const ASIDE = 'damaged-';
const STATE_ASIDE = `${ASIDE}state-`;
const READ_AHEAD_BYTES = 256 * 1024;

const MISSING_FILE = /No such file or directory|does not exist/;
/** Error codes with which LevelDB reports inconsistent database files. */
const DAMAGE_CODES: readonly unknown[] = ['LEVEL_CORRUPTION', 'LEVEL_INVALID_ARGUMENT'];

export function createLevelDatabases(directory: string): StateDatabases {
  const at = (name: string): string => join(directory, name);
  return {
    open: async (name, mode) => {
      if (mode === 'create') await rm(at(name), { recursive: true, force: true });
      const database = await openLevel(at(name), mode);
      await syncDirectory(at(name));
      await syncDirectory(directory);
      return new LevelStateDatabase(at(name), database);
    },
    list: async () => (await readdir(directory)).filter((name) => name.startsWith('state-')),
    setAside: async (names) => {
      const before = (await readdir(directory)).filter((name) => name.startsWith(STATE_ASIDE));
      for (const name of before) await rm(at(name), { recursive: true, force: true });
      for (const name of names) await rename(at(name), at(`${ASIDE}${name}`));
      await syncDirectory(directory);
    },
    remove: async (name) => {
      await rm(at(name), { recursive: true, force: true });
      await syncDirectory(directory);
    },
  };
}

async function openLevel(path: string, mode: 'create' | 'existing'): Promise<Database> {
  if (mode === 'create') await makeDirectory(path, PRIVATE_FOLDER);
  // Import LevelDB lazily, so that members with in-memory state never load it.
  const { Level } = await import('level');
  try {
    if (mode === 'existing') await verifyLevelFiles(path);
    const database: Database = new Level(path, { keyEncoding: 'view', valueEncoding: 'view' });
    // Disable compression, so that the verification at startup can parse the table blocks.
    await database.open({ createIfMissing: mode === 'create', compression: false });
    return database;
  } catch (error) {
    throw explain(path, error);
  }
}

function explain(path: string, error: unknown): Error {
  if (error instanceof StateDamage) return error;
  const cause = (error as { readonly cause?: unknown }).cause as NodeJS.ErrnoException | undefined;
  if (cause?.code === 'LEVEL_LOCKED') {
    return new Error(`${path} is in use by another process`, { cause: error });
  }
  if (isDamage(cause)) return new StateDamage(cause?.message, { cause: error });
  return new Error(`cannot open ${path}: ${cause?.message ?? error}`, { cause: error });
}

/**
 * Returns true if a LevelDB error indicates corruption. LevelDB reports a missing file as a generic
 * I/O error, so that case is detected from the message.
 */
function isDamage(error: unknown): boolean {
  const { code, message } = (error ?? {}) as {
    readonly code?: unknown;
    readonly message?: unknown;
  };
  return DAMAGE_CODES.includes(code) || MISSING_FILE.test(String(message));
}

function throwDamage(error: unknown): never {
  throw isDamage(error) ? new StateDamage((error as Error).message, { cause: error }) : error;
}

class LevelStateDatabase implements StateDatabase {
  readonly #path: string;
  #database: Database;

  constructor(path: string, database: Database) {
    this.#path = path;
    this.#database = database;
  }

  async view(): Promise<StateView> {
    const database = this.#database;
    const snapshot = database.snapshot();
    const stored = await database.get(META_KEY, { snapshot }).catch(throwDamage);
    return {
      meta: stored === undefined ? undefined : decodeStoredMeta(stored),
      read: (after, bytesMax) => readPage(database, snapshot, { after, bytesMax }),
      close: () => snapshot.close(),
    };
  }

  async *rows(): AsyncIterable<readonly Row[]> {
    const iterator = this.#database.iterator({
      gte: FIRST_ROW_KEY,
      highWaterMarkBytes: READ_AHEAD_BYTES,
      fillCache: false,
    });
    try {
      for (;;) {
        const rows = await iterator.nextv(SLICE_ROWS);
        if (rows.length === 0) return;
        yield rows;
      }
    } catch (error) {
      throwDamage(error);
    } finally {
      await iterator.close();
    }
  }

  async write(slices: RowSlices, { durable, meta }: WriteOptions): Promise<void> {
    const chain = this.#database.batch();
    for await (const { puts, deletes } of slices) {
      for (const [key, value] of puts) {
        assert(key.length > 0, 'row key must not be empty');
        chain.put(key, value);
      }
      for (const key of deletes) chain.del(key);
    }
    const isLarge = chain.length > SLICE_ROWS;
    if (meta !== undefined) chain.put(META_KEY, encodeStoredMeta(meta));
    await chain.write({ sync: durable });
    if (meta !== undefined && isLarge) await this.#moveOutOfLog(meta);
  }

  async settle(): Promise<void> {
    await this.#database.close();
    this.#database = await openLevel(this.#path, 'existing');
    await syncDirectory(this.#path);
  }

  close(): Promise<void> {
    return this.#database.close();
  }

  /**
   * Rewrites the metadata row to trigger a flush. LevelDB starts to move a large batch from its log
   * to sorted tables only on the next write; until then, a restart would have to replay the whole
   * batch.
   */
  async #moveOutOfLog(meta: CheckpointMeta): Promise<void> {
    const again: BatchOperation<Database, Uint8Array, Uint8Array> = {
      type: 'put',
      key: META_KEY,
      value: encodeStoredMeta(meta),
    };
    await this.#database.batch([again], { sync: true });
  }
}

async function readPage(
  database: Database,
  snapshot: View,
  from: { readonly after: Uint8Array | undefined; readonly bytesMax: number },
): Promise<RowPage> {
  const start = from.after === undefined ? { gte: FIRST_ROW_KEY } : { gt: from.after };
  const highWaterMarkBytes = Math.min(from.bytesMax, READ_AHEAD_BYTES);
  const iterator = database.iterator({ ...start, snapshot, highWaterMarkBytes, fillCache: false });
  const rows: Row[] = [];
  let bytes = 0;
  try {
    for (;;) {
      // Read rows in batches, because one promise per row would cost more than the rows themselves.
      const slice = await iterator.nextv(SLICE_ROWS);
      if (slice.length === 0) return { rows, done: true };
      for (const row of slice) {
        bytes += row[0].length + row[1].length;
        if (bytes > from.bytesMax && rows.length > 0) return { rows, done: false };
        rows.push(row);
      }
    }
  } finally {
    await iterator.close();
  }
}
