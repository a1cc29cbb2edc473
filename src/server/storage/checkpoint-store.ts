/**
 * Manages the directories that hold checkpoints of the state. A pointer file names the current
 * directory; at most one other exists while a snapshot is being installed. The pointer moves only
 * to a directory that has been flushed and verified. The Raft log also records which directory it
 * needs, so a switch that a crash interrupted is completed at startup.
 */
import { assert } from '../../common/lib/assert.js';
import type { Disk } from '../../common/lib/environment.js';
import { getStringField, readStoredJson, writeStoredJson } from './checksummed-json-file.js';
import {
  type CheckpointMeta,
  type Row,
  type RowSlices,
  StateDamage,
  type StateDatabase,
  type StateDatabases,
  type StateView,
} from './state-database.js';

export type { CheckpointMeta, Row, RowPage } from './state-database.js';

export interface LoadedCheckpoint {
  readonly meta: CheckpointMeta;
  /**
   * The rows in key order. They can be iterated only once. The reader must compare their digest
   * with the one in `meta`.
   */
  readonly rows: AsyncIterable<readonly Row[]>;
}

/**
 * A consistent snapshot of the last checkpoint, for transfer to a lagging member. Later saves do
 * not affect it.
 */
export type CheckpointSnapshot = StateView & { readonly meta: CheckpointMeta };

/**
 * Computes the digest of checkpoint rows, which are added in key order. The state machine supplies
 * the implementation.
 */
export interface RowDigest {
  add(rows: readonly Row[]): void;
  finish(): string;
}

const POINTER_FILE = 'current-state.json';
const STATE_DIR_PATTERN = /^state-(\d+)$/;

/**
 * Opens the checkpoint store. If the state cannot be opened, it is quarantined, the store starts
 * empty, and `damage` describes the error.
 */
export async function openCheckpointStore(
  disk: Disk,
  databases: StateDatabases,
  neededByLog: string | undefined,
): Promise<{ readonly store: CheckpointStore; readonly damage: string | undefined }> {
  const pointer = await readPointer(disk);
  const targetDirectory = pickNewerDirectory(pointer.directory, neededByLog);
  const openResult =
    targetDirectory === undefined ? undefined : await openExisting(databases, targetDirectory);
  if (pointer.damage !== undefined) await quarantineOthers(databases, targetDirectory);
  const directory =
    openResult?.database === undefined
      ? await nextDirectoryName(databases, targetDirectory)
      : (targetDirectory as string);
  const database = openResult?.database ?? (await databases.open(directory, 'create'));
  if (directory !== pointer.directory) await writePointer(disk, directory);
  await removeOthers(databases, directory);
  const store = new CheckpointStore(disk, databases, { directory, database });
  return { store, damage: openResult?.damage ?? pointer.damage };
}

async function openExisting(
  databases: StateDatabases,
  name: string,
): Promise<{ readonly database?: StateDatabase; readonly damage?: string }> {
  if (!(await databases.list()).includes(name)) return { damage: `${name} is missing` };
  try {
    return { database: await databases.open(name, 'existing') };
  } catch (error) {
    if (!(error instanceof StateDamage)) throw error;
    await databases.setAside([name]);
    return { damage: `${name}: ${error.message}` };
  }
}

async function readPointer(
  disk: Disk,
): Promise<{ readonly directory: string | undefined; readonly damage: string | undefined }> {
  const storedJson = await readStoredJson(disk, POINTER_FILE);
  if (storedJson.type === 'missing') return { directory: undefined, damage: undefined };
  const directory =
    storedJson.type === 'value' ? getStringField(storedJson.value, 'directory') : undefined;
  if (directory !== undefined && STATE_DIR_PATTERN.test(directory))
    return { directory, damage: undefined };
  return { directory: undefined, damage: `${POINTER_FILE} is damaged` };
}

function writePointer(disk: Disk, directory: string): Promise<void> {
  return writeStoredJson(disk, POINTER_FILE, { directory });
}

function parseDirectoryNumber(name: string | undefined): number {
  return Number(STATE_DIR_PATTERN.exec(name ?? '')?.[1] ?? 0);
}

function pickNewerDirectory(a: string | undefined, b: string | undefined): string | undefined {
  return parseDirectoryNumber(b) > parseDirectoryNumber(a) ? b : a;
}

async function nextDirectoryName(
  databases: StateDatabases,
  previousDirectory: string | undefined,
): Promise<string> {
  const numbers = [...(await databases.list()), previousDirectory].map(parseDirectoryNumber);
  return `state-${Math.max(...numbers) + 1}`;
}

/**
 * Quarantines all other state directories when the pointer file is damaged, because any of them may
 * have been the current one.
 */
async function quarantineOthers(
  databases: StateDatabases,
  directoryToKeep: string | undefined,
): Promise<void> {
  const otherDirectories = (await databases.list()).filter((name) => name !== directoryToKeep);
  if (otherDirectories.length > 0) await databases.setAside(otherDirectories);
}

/** Removes the state directories that a crash left behind during an install or a switch. */
async function removeOthers(databases: StateDatabases, directoryToKeep: string): Promise<void> {
  for (const name of await databases.list()) {
    if (name !== directoryToKeep && STATE_DIR_PATTERN.test(name)) await databases.remove(name);
  }
}

interface StateDirectory {
  readonly directory: string;
  readonly database: StateDatabase;
}

/** Stores a member's checkpoints. Create it with `openCheckpointStore`. */
export class CheckpointStore {
  readonly #disk: Disk;
  readonly #databases: StateDatabases;
  #current: StateDirectory;
  #install: CheckpointInstall | undefined;

  constructor(disk: Disk, databases: StateDatabases, currentDirectory: StateDirectory) {
    this.#disk = disk;
    this.#databases = databases;
    this.#current = currentDirectory;
  }

  /** The name of the current state directory. */
  get directory(): string {
    return this.#current.directory;
  }

  /**
   * Loads the current checkpoint, if any. Rejects with `StateDamage` if there are rows but no
   * checkpoint metadata.
   */
  async load(): Promise<LoadedCheckpoint | undefined> {
    const { database } = this.#current;
    const view = await database.view();
    try {
      if (view.meta !== undefined) return { meta: view.meta, rows: database.rows() };
      const { rows } = await view.read(undefined, 1);
      if (rows.length > 0) throw new StateDamage('the checkpoint metadata is missing');
      return undefined;
    } finally {
      await view.close();
    }
  }

  /**
   * Durably saves an incremental checkpoint: the rows changed since the last one, and the new
   * metadata.
   */
  save(meta: CheckpointMeta, changes: RowSlices): Promise<void> {
    return this.#current.database.write(changes, { durable: true, meta });
  }

  async openSnapshot(): Promise<CheckpointSnapshot | undefined> {
    const view = await this.#current.database.view();
    if (view.meta !== undefined) return view as CheckpointSnapshot;
    await view.close();
    return undefined;
  }

  /**
   * Starts installing a fetched checkpoint into a new directory. Only one install may run at a
   * time.
   */
  async beginInstall(meta: CheckpointMeta): Promise<CheckpointInstall> {
    assert(this.#install === undefined, 'only one install may run at a time');
    const name = await nextDirectoryName(this.#databases, this.directory);
    const database = await this.#databases.open(name, 'create');
    const install = new CheckpointInstall(name, meta, {
      database,
      switchTo: () => this.#switchTo({ directory: name, database }),
      abort: ({ keep }) => this.#abort({ directory: name, database }, keep),
    });
    this.#install = install;
    return install;
  }

  /**
   * Quarantines the current state, which must not be used, and leaves the store empty. A non-empty
   * state is kept for later inspection.
   */
  async setAside(): Promise<void> {
    assert(this.#install === undefined, 'cannot quarantine the state during an install');
    const previousState = this.#current;
    if (await this.#isEmpty()) return;
    const directory = await nextDirectoryName(this.#databases, previousState.directory);
    await previousState.database.close();
    await this.#databases.setAside([previousState.directory]);
    const database = await this.#databases.open(directory, 'create');
    await writePointer(this.#disk, directory);
    this.#current = { directory, database };
  }

  async #isEmpty(): Promise<boolean> {
    try {
      return (await this.load()) === undefined;
    } catch (error) {
      if (error instanceof StateDamage) return false;
      throw error;
    }
  }

  async close(): Promise<void> {
    await this.#install?.abort();
    await this.#current.database.close();
  }

  async #switchTo(newState: StateDirectory): Promise<void> {
    const previousState = this.#current;
    await writePointer(this.#disk, newState.directory);
    this.#current = newState;
    this.#install = undefined;
    await previousState.database.close();
    await this.#databases.remove(previousState.directory);
  }

  /**
   * Aborts a snapshot install. Its directory is kept if it was already verified, because the Raft
   * log may refer to it. The next startup then either switches to it or deletes it.
   */
  async #abort(abortedInstall: StateDirectory, keepDirectory: boolean): Promise<void> {
    this.#install = undefined;
    await abortedInstall.database.close();
    if (keepDirectory) return;
    await this.#databases.remove(abortedInstall.directory);
  }
}

interface InstallDeps {
  readonly database: StateDatabase;
  readonly switchTo: () => Promise<void>;
  readonly abort: (options: { readonly keep: boolean }) => Promise<void>;
}

/**
 * The installation of one checkpoint fetched from another member. Call `add` for all rows, then
 * `finish`. Then reset the Raft log to refer to the new directory (`name`), and call `switchTo`.
 */
export class CheckpointInstall {
  /** The name of the new state directory. `LogStore.reset` records it. */
  readonly name: string;
  readonly #meta: CheckpointMeta;
  readonly #deps: InstallDeps;
  #phase: 'adding' | 'verified' | 'closed' = 'adding';

  constructor(name: string, meta: CheckpointMeta, deps: InstallDeps) {
    this.name = name;
    this.#meta = meta;
    this.#deps = deps;
  }

  add(rows: readonly Row[]): Promise<void> {
    assert(this.#phase === 'adding', 'rows must be added before finish()');
    return this.#deps.database.write([{ puts: rows, deletes: [] }], { durable: false });
  }

  /**
   * Makes the checkpoint durable and verifies it by reading it back. Returns false if the digest
   * differs from the announced one. Without `digest`, verification is skipped; this is for a data
   * directory that a member will read in full when it first starts.
   */
  async finish(digest?: RowDigest): Promise<boolean> {
    assert(this.#phase === 'adding', 'finish() must be called only once');
    await this.#deps.database.write([], { durable: true, meta: this.#meta });
    const isVerified = digest === undefined || (await this.#verifyDigest(digest));
    if (isVerified) this.#phase = 'verified';
    return isVerified;
  }

  async #verifyDigest(digest: RowDigest): Promise<boolean> {
    const { database } = this.#deps;
    await database.settle();
    for await (const rows of database.rows()) digest.add(rows);
    return digest.finish() === this.#meta.digest;
  }

  switchTo(): Promise<void> {
    assert(this.#phase === 'verified', 'only a verified checkpoint can become current');
    this.#phase = 'closed';
    return this.#deps.switchTo();
  }

  async abort(): Promise<void> {
    if (this.#phase === 'closed') return;
    const mayBeReferencedByLog = this.#phase === 'verified';
    this.#phase = 'closed';
    await this.#deps.abort({ keep: mayBeReferencedByLog });
  }
}
