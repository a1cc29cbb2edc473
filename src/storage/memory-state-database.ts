/**
 * In-memory implementation of `StateDatabases` that models a power loss. Durable batches survive, a
 * prefix of the other batches survives, and calls on a database opened before the crash never
 * settle. The checkpoint metadata is stored as bytes in the row with the empty key, so that tests
 * can corrupt it too.
 */
import { assert } from '../lib/assert.js';
import type { Random } from '../lib/environment.js';
import {
  type CheckpointMeta,
  decodeStoredMeta,
  encodeStoredMeta,
  type Row,
  type RowSlice,
  type RowSlices,
  StateDamage,
  type StateDatabase,
  type StateDatabases,
  type StateView,
  type WriteOptions,
} from './state-database.js';

export type StateOperation = keyof StateDatabases | keyof StateDatabase;

/** Fault injection hooks. The database calls them at every point where the fault could occur. */
export interface StateFaults {
  /**
   * Returns an error to make the operation fail. The rows of a failed write may still have been
   * stored.
   */
  fail?(operation: StateOperation, name: string): Error | undefined;
  /** Returns corrupted rows for a read to return instead of the real ones. */
  misread?(name: string, rows: readonly Row[]): readonly Row[] | undefined;
}

export interface MemoryStateOptions {
  /** Controls when each operation completes. By default, operations complete immediately. */
  readonly schedule?: (operation: StateOperation, complete: () => void) => void;
}

const SLICE_ROWS = 1000;
const META_KEY = '';

/**
 * A table of rows, indexed by their key as a Latin-1 string so that string order equals byte order.
 */
class Image {
  readonly #rows = new Map<string, Row>();
  #sorted: readonly string[] | undefined;

  static holding(rows: readonly Row[]): Image {
    const image = new Image();
    image.apply({ puts: rows, deletes: [] });
    return image;
  }

  get meta(): Uint8Array | undefined {
    return this.#rows.get(META_KEY)?.[1];
  }

  apply({ puts, deletes }: RowSlice): void {
    for (const [key, value] of puts) this.#rows.set(textOf(key), [key.slice(), value.slice()]);
    for (const key of deletes) this.#rows.delete(textOf(key));
    this.#sorted = undefined;
  }

  /** Returns all rows in key order. The metadata row, if present, comes first. */
  all(): Row[] {
    this.#sorted ??= [...this.#rows.keys()].sort();
    return this.#sorted.map((key) => this.#rows.get(key)!);
  }

  sorted(): Row[] {
    return this.all().filter(([key]) => key.length > 0);
  }
}

interface PendingBatch {
  /** The rows to put and delete, including the metadata row. */
  readonly batch: RowSlice;
  isSeen: boolean;
}

interface Directory {
  readonly durable: Image;
  readonly seen: Image;
  pending: PendingBatch[];
  isDamaged: boolean;
}

export class MemoryStateDatabases implements StateDatabases {
  /** The active fault injection hooks. Tests may replace them at any time. */
  faults: StateFaults = {};
  readonly #options: MemoryStateOptions;
  readonly #directories = new Map<string, Directory>();
  #life = 0;

  constructor(options: MemoryStateOptions = {}) {
    this.#options = options;
  }

  open(name: string, mode: 'create' | 'existing'): Promise<StateDatabase> {
    return this.#perform('open', name, () => {
      if (mode === 'create') this.#directories.set(name, directoryOf([]));
      const directory = this.#directories.get(name);
      if (directory === undefined || directory.isDamaged) throw new StateDamage('unreadable');
      flush(directory);
      const life = this.#life;
      return new MemoryStateDatabase(directory, {
        perform: (operation, effect) => this.#perform(operation, name, effect, life),
        misread: (rows) => this.faults.misread?.(name, rows) ?? rows,
      });
    });
  }

  list(): Promise<string[]> {
    return this.#perform('list', '', () => this.names);
  }

  setAside(names: readonly string[]): Promise<void> {
    return this.#perform('setAside', names[0] ?? '', () => {
      for (const name of names) this.#directories.delete(name);
    });
  }

  remove(name: string): Promise<void> {
    return this.#perform('remove', name, () => {
      this.#directories.delete(name);
    });
  }

  crash(random: Random): void {
    this.#life++;
    for (const [name, { durable, pending, isDamaged }] of this.#directories) {
      const kept = pending.slice(0, random.below(pending.length + 1));
      for (const { batch } of kept) durable.apply(batch);
      this.#directories.set(name, { ...directoryOf(durable.all()), isDamaged });
    }
  }

  /**
   * Simulates a process crash without a power loss. Completed writes survive, and writes in
   * progress are lost.
   */
  kill(): void {
    this.#life++;
    for (const directory of this.#directories.values())
      directory.pending = directory.pending.filter(({ isSeen }) => isSeen);
  }

  /** The sorted names of the state directories that currently exist. */
  get names(): string[] {
    return [...this.#directories.keys()].sort();
  }

  /**
   * Returns a directory's rows as a reader would currently see them. The row with the empty key
   * holds the checkpoint metadata.
   */
  contents(name: string): Row[] {
    return this.#find(name).seen.all();
  }

  /**
   * Durably replaces a directory's rows outside the normal API, to simulate corruption. A database
   * that is already open keeps the old rows.
   */
  overwrite(name: string, rows: readonly Row[]): void {
    this.#directories.set(name, directoryOf(rows));
  }

  /** Marks a directory as corrupt, so that opening it fails. */
  damage(name: string): void {
    this.#find(name).isDamaged = true;
  }

  #find(name: string): Directory {
    const directory = this.#directories.get(name);
    assert(directory !== undefined, 'the state directory must exist');
    return directory;
  }

  #perform<T>(
    operation: StateOperation,
    name: string,
    effect: () => T,
    life = this.#life,
  ): Promise<T> {
    const schedule = this.#options.schedule ?? ((_, complete) => queueMicrotask(complete));
    return new Promise((resolve, reject) => {
      if (life !== this.#life) return;
      schedule(operation, () => {
        if (life !== this.#life) return;
        try {
          const error = this.faults.fail?.(operation, name);
          if (error !== undefined) throw error;
          resolve(effect());
        } catch (error) {
          reject(error);
        }
      });
    });
  }
}

interface Host {
  perform<T>(operation: StateOperation, effect: () => T): Promise<T>;
  misread(rows: readonly Row[]): readonly Row[];
}

class MemoryStateDatabase implements StateDatabase {
  readonly #directory: Directory;
  readonly #host: Host;

  constructor(directory: Directory, host: Host) {
    this.#directory = directory;
    this.#host = host;
  }

  view(): Promise<StateView> {
    return this.#host.perform('view', () => createView(this.#directory.seen, this.#host));
  }

  async *rows(): AsyncIterable<readonly Row[]> {
    const { perform, misread } = this.#host;
    const sorted = await perform('rows', () => this.#directory.seen.sorted());
    for (let i = 0; i < sorted.length; i += SLICE_ROWS) {
      yield await perform('rows', () => misread(sorted.slice(i, i + SLICE_ROWS)));
    }
  }

  async write(slices: RowSlices, options: WriteOptions): Promise<void> {
    const pending = { batch: await gather(slices, options.meta), isSeen: false };
    this.#directory.pending.push(pending);
    return this.#host.perform('write', () => {
      this.#directory.seen.apply(pending.batch);
      pending.isSeen = true;
      if (options.durable) flush(this.#directory);
    });
  }

  settle(): Promise<void> {
    return this.#host.perform('settle', () => flush(this.#directory));
  }

  close(): Promise<void> {
    return this.#host.perform('close', () => {});
  }
}

/** Makes all completed writes of a directory durable, as reopening a real database does. */
function flush(directory: Directory): void {
  for (const { batch, isSeen } of directory.pending) if (isSeen) directory.durable.apply(batch);
  directory.pending = directory.pending.filter(({ isSeen }) => !isSeen);
}

function createView(image: Image, { perform, misread }: Host): StateView {
  const rows = image.sorted();
  let isClosed = false;
  return {
    meta: image.meta && decodeStoredMeta(image.meta),
    read: (after, bytesMax) =>
      perform('view', () => {
        assert(!isClosed, 'cannot read from a closed view');
        const from = after === undefined ? '' : textOf(after);
        const start = rows.findIndex(([key]) => textOf(key) > from);
        if (start < 0) return { rows: [], done: true };
        const count = countWithin(rows, start, bytesMax);
        const page = misread(rows.slice(start, start + count));
        return { rows: page, done: start + count === rows.length };
      }),
    close: () =>
      perform('view', () => {
        isClosed = true;
      }),
  };
}

function countWithin(rows: readonly Row[], start: number, bytesMax: number): number {
  let bytes = 0;
  let count = 0;
  for (const [key, value] of rows.slice(start)) {
    bytes += key.length + value.length;
    if (bytes > bytesMax && count > 0) break;
    count++;
  }
  return count;
}

function directoryOf(rows: readonly Row[]): Directory {
  const [durable, seen] = [Image.holding(rows), Image.holding(rows)];
  return { durable, seen, pending: [], isDamaged: false };
}

async function gather(slices: RowSlices, meta: CheckpointMeta | undefined): Promise<RowSlice> {
  const puts: Row[] = [];
  const deletes: Uint8Array[] = [];
  for await (const slice of slices) {
    for (const [key, value] of slice.puts) {
      assert(key.length > 0, 'row key must not be empty');
      puts.push([key.slice(), value.slice()]);
    }
    for (const key of slice.deletes) deletes.push(key.slice());
  }
  if (meta !== undefined) puts.push([new Uint8Array(0), encodeStoredMeta(meta)]);
  return { puts, deletes };
}

function textOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
}
