/**
 * In-memory implementation of `Disk`, with fault injection that models a real disk:
 *
 * - A power loss keeps, loses or tears each write that was not synced.
 * - A create, rename or remove without `syncDirectory` may be undone by a power loss.
 * - A failed sync leaves bytes that are readable but never become durable.
 * - Reads can be corrupted and writes misdirected, as configured in `faults`.
 *
 * After `crash` or `kill`, pending calls and calls on old file handles never settle, as if their
 * process had died.
 */
import { assert } from '../lib/assert.js';
import type { Disk, DiskFile, Random } from '../lib/environment.js';

/**
 * A disk operation that can be delayed or failed. `sync` is the part of a write that makes it
 * durable.
 */
export type DiskOperation = keyof Disk | keyof DiskFile | 'sync';

export interface DiskSpan {
  readonly name: string;
  readonly offset: number;
  readonly length: number;
}

/** Fault injection hooks. The disk calls them at every point where the fault could occur. */
export interface DiskFaults {
  /** Returns an error to make the operation fail. A failed write is still applied partially. */
  fail?(operation: DiskOperation, name: string): Error | undefined;
  /** Returns corrupted bytes for a read to return instead of the real ones. */
  misread?(span: DiskSpan, bytes: Uint8Array): Uint8Array | undefined;
  /** Returns the wrong location for a misdirected write. The device still reports success. */
  misplace?(span: DiskSpan): WriteOffset | undefined;
}

export interface MemoryDiskOptions {
  /**
   * Controls when each operation completes; by default, immediately. A crash can tear a write at
   * any time after it was called.
   */
  readonly schedule?: (operation: DiskOperation, complete: () => void) => void;
  readonly faults?: DiskFaults;
}

type Names = Map<string, MemoryFile>;
type NameChange = (names: Names) => void;

interface Opened {
  readonly file: MemoryFile;
  readonly name: string;
  readonly life: number;
}

export class MemoryDisk implements Disk {
  /** The active fault injection hooks. Tests may replace them at any time. */
  faults: DiskFaults;
  readonly #schedule: (operation: DiskOperation, complete: () => void) => void;
  #seen: Names = new Map();
  #durable: Names = new Map();
  #pendingNames: NameChange[] = [];
  #life = 0;

  constructor(options: MemoryDiskOptions = {}) {
    this.#schedule = options.schedule ?? ((_, complete) => queueMicrotask(complete));
    this.faults = options.faults ?? {};
  }

  open(name: string, mode: 'create' | 'existing'): Promise<DiskFile> {
    return this.#run('open', name, () => {
      const file = mode === 'create' ? this.#create(name) : this.#find(name);
      return this.#handle({ file, name, life: this.#life });
    });
  }

  list(): Promise<string[]> {
    return this.#run('list', '', () => this.names);
  }

  exists(name: string): Promise<boolean> {
    return this.#run('exists', name, () => this.#seen.has(name));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run('rename', from, () => {
      const file = this.#find(from);
      this.#changeNames((names) => {
        names.delete(from);
        names.set(to, file);
      });
    });
  }

  remove(name: string): Promise<void> {
    return this.#run('remove', name, () => {
      this.#find(name);
      this.#changeNames((names) => names.delete(name));
    });
  }

  syncDirectory(): Promise<void> {
    const covered = [...this.#pendingNames];
    return this.#run('syncDirectory', '', () => {
      for (const change of covered) change(this.#durable);
      this.#pendingNames = this.#pendingNames.filter((change) => !covered.includes(change));
    });
  }

  /**
   * Simulates a power loss. Each change that is not durable is kept, lost or torn, as chosen by
   * `random`.
   */
  crash(random: Random): void {
    this.#life++;
    for (const change of this.#pendingNames) if (random.below(2) === 0) change(this.#durable);
    this.#pendingNames = [];
    for (const file of this.#files()) file.settle(random);
    this.#seen = new Map(this.#durable);
  }

  /** Returns a copy of the disk as it would be after a power loss now. This disk is unchanged. */
  afterPowerLoss(random: Random): MemoryDisk {
    const names = new Map(this.#durable);
    for (const change of this.#pendingNames) if (random.below(2) === 0) change(names);
    const disk = new MemoryDisk();
    for (const [name, file] of names) disk.#durable.set(name, file.afterPowerLoss(random));
    disk.#seen = new Map(disk.#durable);
    return disk;
  }

  /**
   * Simulates a process crash without a power loss. All writes survive, except those that the
   * device misdirected.
   */
  kill(): void {
    this.#life++;
    for (const file of this.#files()) file.evict();
  }

  /** The sorted names of the files that are currently visible. */
  get names(): string[] {
    return [...this.#seen.keys()].sort();
  }

  /** Returns the content of a file as a reader would currently see it. */
  contents(name: string): Uint8Array {
    const file = this.#find(name);
    return file.read(0, file.size);
  }

  /** Durably replaces a file's content outside the normal API, to simulate corruption. */
  overwrite(name: string, bytes: Uint8Array): void {
    const file = MemoryFile.holding(bytes);
    this.#seen.set(name, file);
    this.#durable.set(name, file);
  }

  /** Durably deletes a file outside the normal API, to simulate data loss. */
  lose(name: string): void {
    this.#seen.delete(name);
    this.#durable.delete(name);
  }

  #files(): Set<MemoryFile> {
    return new Set([...this.#durable.values(), ...this.#seen.values()]);
  }

  /**
   * Creates a file. An existing file is truncated instead, and its name keeps referring to the same
   * file object.
   */
  #create(name: string): MemoryFile {
    const old = this.#seen.get(name);
    if (old !== undefined) {
      old.change({ type: 'truncate', length: 0 });
      return old;
    }
    const file = new MemoryFile();
    this.#changeNames((names) => names.set(name, file));
    return file;
  }

  #find(name: string): MemoryFile {
    const file = this.#seen.get(name);
    if (file === undefined) throw fileError('ENOENT', name);
    return file;
  }

  #changeNames(change: NameChange): void {
    change(this.#seen);
    this.#pendingNames.push(change);
  }

  #handle(opened: Opened): DiskFile {
    const { file, name, life } = opened;
    return {
      write: (offset, parts) => this.#write(opened, offset, joined(parts)),
      read: (offset, length) =>
        this.#run('read', name, () => this.#read(opened, offset, length), life),
      size: () => this.#run('size', name, () => file.size, life),
      truncate: (length) => {
        if (!this.#isDead(life)) file.change({ type: 'truncate', length });
        return this.#run('truncate', name, () => {}, life);
      },
      close: () => this.#run('close', name, () => {}, life),
    };
  }

  #read({ file, name }: Opened, offset: number, length: number): Uint8Array {
    const bytes = file.read(offset, length);
    const span = { name, offset, length: bytes.length };
    return this.faults.misread?.(span, bytes) ?? bytes;
  }

  /**
   * Writes to the page cache and then syncs to the device. Either step can fail, and a crash can
   * occur between them.
   */
  async #write(opened: Opened, offset: number, bytes: Uint8Array): Promise<void> {
    await this.#put(opened, offset, bytes);
    await this.#sync(opened);
  }

  #put({ file, name, life }: Opened, offset: number, bytes: Uint8Array): Promise<void> {
    if (this.#isDead(life)) return new Promise(() => {});
    const error = this.faults.fail?.('write', name);
    const done =
      error === undefined ? bytes : bytes.subarray(0, wholeSectors(offset, bytes.length >> 1));
    const change: Change = { type: 'write', offset, bytes: done };
    file.change(change, this.faults.misplace?.({ name, offset, length: done.length }));
    return this.#perform('write', { life, fault: () => error, effect: () => {} });
  }

  #sync({ file, name, life }: Opened): Promise<void> {
    const sync = file.begin();
    const fault = (): Error | undefined => {
      const error = this.faults.fail?.('sync', name);
      if (error !== undefined) sync.fail();
      return error;
    };
    return this.#perform('sync', { life, fault, effect: () => sync.succeed() });
  }

  #run<T>(operation: DiskOperation, name: string, effect: () => T, life = this.#life): Promise<T> {
    const fault = () => this.faults.fail?.(operation, name);
    return this.#perform(operation, { life, fault, effect });
  }

  #perform<T>(
    operation: DiskOperation,
    work: { life: number; fault: () => Error | undefined; effect: () => T },
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#isDead(work.life)) return;
      this.#schedule(operation, () => {
        if (this.#isDead(work.life)) return;
        const error = work.fault();
        if (error !== undefined) return reject(error);
        try {
          resolve(work.effect());
        } catch (thrown) {
          reject(thrown);
        }
      });
    });
  }

  #isDead(life: number): boolean {
    return life !== this.#life;
  }
}

/**
 * Shortens a partial write so that it ends on a sector boundary, because devices and file systems
 * write sectors atomically.
 */
function wholeSectors(offset: number, length: number): number {
  return Math.max(0, length - ((offset + length) % SECTOR_BYTES));
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}

function fileError(code: string, name: string): Error {
  assert(name !== '', 'file name must not be empty');
  return Object.assign(new Error(`${code}: ${name}`), { code });
}

/** Size of a sector, the unit that a device writes atomically. */
const SECTOR_BYTES = 512;

type Change =
  | { readonly type: 'write'; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly type: 'truncate'; readonly length: number };

/** The offset at which a misdirected write lands, or `nowhere` if the device drops it. */
export type WriteOffset = number | 'nowhere';

interface PendingChange {
  change: Change;
  /** Where the device actually puts this write, if it is misdirected. */
  readonly place: WriteOffset | undefined;
  /** Whether a sync that covered this change failed. If so, no later sync makes it durable. */
  isLost: boolean;
}

class Content {
  bytes = new Uint8Array(0);
  size = 0;

  apply(change: Change): void {
    if (change.type === 'write') this.#write(change.offset, change.bytes);
    else this.resize(change.length);
  }

  read(offset: number, length: number): Uint8Array {
    const start = Math.min(offset, this.size);
    return this.bytes.slice(start, Math.min(start + length, this.size));
  }

  copyFrom(other: Content): void {
    this.bytes = other.bytes.slice(0, other.size);
    this.size = other.size;
  }

  resize(size: number): void {
    if (size > this.bytes.length) {
      const grown = new Uint8Array(Math.max(size, this.bytes.length * 2));
      grown.set(this.bytes.subarray(0, this.size));
      this.bytes = grown;
    }
    if (size < this.size) this.bytes.fill(0, size, this.size);
    this.size = size;
  }

  #write(offset: number, bytes: Uint8Array): void {
    const end = offset + bytes.length;
    if (end > this.size) this.resize(end);
    this.bytes.set(bytes, offset);
  }
}

/**
 * One file of the in-memory disk. It tracks the visible content, the durable content, and the
 * pending changes between the two.
 *
 * A write can be misdirected: the device reports it as durable but puts the bytes elsewhere or
 * nowhere. The damage becomes visible once the page cache is dropped. It takes effect only if a
 * later write becomes durable, because nothing on the disk could reveal that the very last write
 * was misdirected.
 */
class MemoryFile {
  readonly #seen = new Content();
  readonly #durable = new Content();
  #pending: PendingChange[] = [];
  #lie: PendingChange | undefined;
  #isFalse = false;

  static holding(bytes: Uint8Array): MemoryFile {
    const file = new MemoryFile();
    file.#durable.apply({ type: 'write', offset: 0, bytes });
    file.#seen.copyFrom(file.#durable);
    return file;
  }

  /** Returns a copy of the file as it would be after a power loss now. This file is unchanged. */
  afterPowerLoss(random: Random): MemoryFile {
    const file = new MemoryFile();
    file.#durable.copyFrom(this.#durable);
    file.#pending = [...this.#pending];
    file.#lie = this.#lie;
    file.settle(random);
    return file;
  }

  get size(): number {
    return this.#seen.size;
  }

  read(offset: number, length: number): Uint8Array {
    return this.#seen.read(offset, length);
  }

  change(change: Change, place?: WriteOffset): void {
    this.#seen.apply(change);
    this.#pending.push({ change, place, isLost: false });
  }

  /** Starts a sync that covers the changes pending at this moment. */
  begin(): FileSync {
    const covered = new Set(this.#pending);
    return {
      succeed: () => {
        for (const pending of covered) if (!pending.isLost) this.#keep(pending);
        // Drop the covered changes, including those lost by an earlier sync, so that they cannot
        // overwrite newer durable data.
        this.#pending = this.#pending.filter((one) => !covered.has(one));
      },
      fail: () => {
        for (const pending of covered) pending.isLost = true;
      },
    };
  }

  /**
   * Simulates dropping the page cache after a process crash, which exposes any misdirected writes.
   */
  evict(): void {
    this.#takeBack();
    if (!this.#isFalse) return;
    this.#isFalse = false;
    this.#seen.copyFrom(this.#durable);
    for (const { change } of this.#pending) this.#seen.apply(change);
  }

  /** Simulates a power loss. Each change that is not durable is kept, lost or torn. */
  settle(random: Random): void {
    this.#takeBack();
    for (const { change } of this.#pending) {
      if (change.type === 'write') settleWrite(this.#durable, change, random);
      else if (random.below(2) === 0) this.#durable.apply(change);
    }
    this.#pending = [];
    this.#isFalse = false;
    this.#seen.copyFrom(this.#durable);
  }

  #keep(pending: PendingChange): void {
    this.#tell();
    this.#outdo(pending);
    if (pending.place === undefined) this.#durable.apply(pending.change);
    else this.#lie = pending;
  }

  /**
   * Ensures that a change lost by a failed sync cannot reappear over the range where `newer` has
   * become durable.
   */
  #outdo(newer: PendingChange): void {
    const at = this.#pending.indexOf(newer);
    this.#pending = this.#pending.filter((one, i) => {
      if (i >= at || !one.isLost) return true;
      if (one.change.type === 'truncate') return false;
      one.change = outdone(one.change, newer.change);
      return true;
    });
  }

  /**
   * Makes the pending misdirected write take effect, now that a later change has become durable.
   */
  #tell(): void {
    const lie = this.#lie;
    this.#lie = undefined;
    if (lie === undefined || lie.change.type !== 'write') return;
    this.#isFalse = true;
    const { place, change } = lie;
    if (typeof place === 'number') this.#durable.apply({ ...change, offset: place });
  }

  #takeBack(): void {
    if (this.#lie !== undefined) this.#durable.apply(this.#lie.change);
    this.#lie = undefined;
  }
}

interface FileSync {
  succeed(): void;
  fail(): void;
}

type Write = Extract<Change, { readonly type: 'write' }>;

function outdone({ offset, bytes }: Write, newer: Change): Write {
  if (newer.type === 'truncate')
    return { type: 'write', offset, bytes: bytes.slice(0, Math.max(0, newer.length - offset)) };
  const from = Math.max(offset, newer.offset);
  const to = Math.min(offset + bytes.length, newer.offset + newer.bytes.length);
  const both = bytes.slice();
  if (from < to)
    both.set(newer.bytes.subarray(from - newer.offset, to - newer.offset), from - offset);
  return { type: 'write', offset, bytes: both };
}

/**
 * Applies a write interrupted by a power loss. With equal probability it is kept, lost, torn, or
 * only extends the file size.
 */
function settleWrite(content: Content, write: Write, random: Random): void {
  const end = write.offset + write.bytes.length;
  const fate = random.below(4);
  if (fate === 0) content.apply(write);
  if (fate === 2) tear(content, write, random);
  if (fate === 3 && end > content.size) content.resize(end);
}

/** Applies a torn write: each of its sectors is independently kept or lost. */
function tear(content: Content, { offset, bytes }: Write, random: Random): void {
  let start = 0;
  while (start < bytes.length) {
    const end = Math.min(bytes.length, start + SECTOR_BYTES - ((offset + start) % SECTOR_BYTES));
    if (random.below(2) === 0) {
      content.apply({ type: 'write', offset: offset + start, bytes: bytes.subarray(start, end) });
    }
    start = end;
  }
}
