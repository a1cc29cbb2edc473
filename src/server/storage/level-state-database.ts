/**
 * Stores checkpoints of the state in LevelDB directories. The checkpoint metadata is the row with
 * the empty key, so rows and metadata change atomically in one batch. Slices of rows are copied
 * into LevelDB's memory as they arrive; the write itself and all reads run on LevelDB's threads.
 * Existing files are verified before LevelDB opens them.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BatchOperation, Level } from 'level';
import { assert } from '../../common/lib/assert.js';
import { renamePath, syncDirectory } from '../../common/lib/fs/atomic-write.js';
import { makeDirectory, PRIVATE_DIR_MODE } from '../../common/lib/fs/directories.js';
import { type Compactable, Compactor } from './level/compactor.js';
import { verifyLevelFiles } from './level/verify-checksums.js';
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

type Database = Level<Uint8Array, Uint8Array> & Compactable;
type LevelSnapshot = ReturnType<Database['snapshot']>;

const META_KEY = new Uint8Array(0);
const FIRST_ROW_KEY = Uint8Array.of(0);
const END_KEY = Uint8Array.of(0xff);
/**
 * Number of rows to read from LevelDB before yielding to the event loop (about one millisecond of
 * work).
 */
const SLICE_ROWS = 1000;
const DAMAGED_PREFIX = 'damaged-';
const DAMAGED_STATE_PREFIX = `${DAMAGED_PREFIX}state-`;
const READ_AHEAD_BYTES = 256 * 1024;

const MISSING_FILE = /No such file or directory|does not exist/;
/** Error codes with which LevelDB reports inconsistent database files. */
const CORRUPTION_CODES: readonly unknown[] = ['LEVEL_CORRUPTION', 'LEVEL_INVALID_ARGUMENT'];

export function createLevelDatabases(directory: string): StateDatabases {
  const resolvePath = (name: string): string => join(directory, name);
  return {
    open: async (name, mode) => {
      if (mode === 'create') await rm(resolvePath(name), { recursive: true, force: true });
      const database = await openLevel(resolvePath(name), mode);
      await syncDirectory(resolvePath(name));
      await syncDirectory(directory);
      return new LevelStateDatabase(resolvePath(name), database);
    },
    list: async () => (await readdir(directory)).filter((name) => name.startsWith('state-')),
    setAside: async (names) => {
      const previouslyDamaged = (await readdir(directory)).filter((name) =>
        name.startsWith(DAMAGED_STATE_PREFIX),
      );
      for (const name of previouslyDamaged)
        await rm(resolvePath(name), { recursive: true, force: true });
      for (const name of names)
        await renamePath(resolvePath(name), resolvePath(`${DAMAGED_PREFIX}${name}`));
      await syncDirectory(directory);
    },
    remove: async (name) => {
      await rm(resolvePath(name), { recursive: true, force: true });
      await syncDirectory(directory);
    },
  };
}

async function openLevel(path: string, mode: 'create' | 'existing'): Promise<Database> {
  if (mode === 'create') await makeDirectory(path, PRIVATE_DIR_MODE);
  // Import LevelDB lazily, so that members with in-memory state never load it.
  const { Level } = await import('level');
  try {
    if (mode === 'existing') await verifyLevelFiles(path);
    const encodings = { keyEncoding: 'view', valueEncoding: 'view' };
    const database = new Level<Uint8Array, Uint8Array>(path, encodings) as Database;
    // Disable compression, so that the verification at startup can parse the table blocks.
    await database.open({ createIfMissing: mode === 'create', compression: false });
    return database;
  } catch (error) {
    throw toOpenError(path, error);
  }
}

function toOpenError(path: string, error: unknown): Error {
  if (error instanceof StateDamage) return error;
  const cause = (error as { readonly cause?: unknown }).cause as NodeJS.ErrnoException | undefined;
  if (cause?.code === 'LEVEL_LOCKED') {
    return new Error(`${path} is in use by another process`, { cause: error });
  }
  if (isCorruptionError(cause)) return new StateDamage(cause?.message, { cause: error });
  return new Error(`cannot open ${path}: ${cause?.message ?? error}`, { cause: error });
}

/**
 * Returns true if a LevelDB error indicates corruption. LevelDB reports a missing file as a generic
 * I/O error, so that case is detected from the message.
 */
function isCorruptionError(error: unknown): boolean {
  const { code, message } = (error ?? {}) as {
    readonly code?: unknown;
    readonly message?: unknown;
  };
  return CORRUPTION_CODES.includes(code) || MISSING_FILE.test(String(message));
}

function rethrowAsStateDamage(error: unknown): never {
  throw isCorruptionError(error)
    ? new StateDamage((error as Error).message, { cause: error })
    : error;
}

class LevelStateDatabase implements StateDatabase {
  readonly #path: string;
  readonly #compactor = new Compactor();
  #database: Database;

  constructor(path: string, database: Database) {
    this.#path = path;
    this.#database = database;
  }

  async view(): Promise<StateView> {
    const database = this.#database;
    const snapshot = database.snapshot();
    const metaBytes = await database.get(META_KEY, { snapshot }).catch(rethrowAsStateDamage);
    return {
      meta: metaBytes === undefined ? undefined : decodeStoredMeta(metaBytes),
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
      let bytes = 0;
      for (;;) {
        const rows = await iterator.nextv(SLICE_ROWS);
        if (rows.length === 0) break;
        for (const row of rows) bytes += row[0].length + row[1].length;
        yield rows;
      }
      // The size of the files would include deleted rows, and raise the limit at every restart.
      this.#compactor.liveBytes = bytes;
    } catch (error) {
      rethrowAsStateDamage(error);
    } finally {
      await iterator.close();
    }
  }

  async write(slices: RowSlices, { durable, meta }: WriteOptions): Promise<void> {
    const batch = this.#database.batch();
    let hasDeletes = false;
    for await (const { puts, deletes } of slices) {
      for (const [key, value] of puts) {
        assert(key.length > 0, 'row key must not be empty');
        batch.put(key, value);
      }
      for (const key of deletes) batch.del(key);
      hasDeletes ||= deletes.length > 0;
    }
    const isLarge = batch.length > SLICE_ROWS;
    if (meta !== undefined) batch.put(META_KEY, encodeStoredMeta(meta));
    await batch.write({ sync: durable });
    if (meta !== undefined && isLarge) await this.#triggerMemtableFlush(meta);
    if (hasDeletes) void this.#compactor.maybeCompact(this.#database);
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
  async #triggerMemtableFlush(meta: CheckpointMeta): Promise<void> {
    const rewriteMeta: BatchOperation<Database, Uint8Array, Uint8Array> = {
      type: 'put',
      key: META_KEY,
      value: encodeStoredMeta(meta),
    };
    await this.#database.batch([rewriteMeta], { sync: true });
  }
}

async function readPage(
  database: Database,
  snapshot: LevelSnapshot,
  range: { readonly after: Uint8Array | undefined; readonly bytesMax: number },
): Promise<RowPage> {
  const start = range.after === undefined ? { gte: FIRST_ROW_KEY } : { gt: range.after };
  const highWaterMarkBytes = Math.min(range.bytesMax, READ_AHEAD_BYTES);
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
        if (bytes > range.bytesMax && rows.length > 0) return { rows, done: false };
        rows.push(row);
      }
    }
  } finally {
    // A closed iterator keeps a native copy of its last rows until a full garbage collection, so
    // sending a checkpoint would hold all of it in memory. An empty read frees the copy.
    iterator.seek(END_KEY);
    await iterator.nextv(1).catch(() => {});
    await iterator.close();
  }
}
