/**
 * The disk port in memory, with what goes wrong with a real one. A power loss keeps, loses or tears what was
 * not synced; names created, renamed or removed without `syncDirectory` may be back as they were; a failed
 * sync leaves bytes that can be read and never become durable; reads and writes may go astray as its
 * `faults` say. After `crash` or `kill` whoever held the disk is gone: none of its calls settles any more.
 */
import { assert } from '../lib/assert.js';
import type { Disk, DiskFile, Random } from '../lib/environment.js';

/** `sync`: the part of a write that makes it durable. */
export type DiskOperation = keyof Disk | keyof DiskFile | 'sync';

export interface DiskSpan {
  readonly name: string;
  readonly offset: number;
  readonly length: number;
}

/** Asked whenever it could strike. */
export interface DiskFaults {
  /** An error makes that operation fail. A write that fails was done in part. */
  fail?(operation: DiskOperation, name: string): Error | undefined;
  /** What a read gives in place of these bytes. */
  misread?(span: DiskSpan, bytes: Uint8Array): Uint8Array | undefined;
  /** Where the device puts these bytes while it says that all is well. */
  misplace?(span: DiskSpan): WriteOffset | undefined;
}

export interface MemoryDiskOptions {
  /** Decides when an operation completes; writes are torn by a crash from their call on. Default: at once. */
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
  /** From now on. */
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

  /** Power loss: every change not made durable is kept, lost or torn, as `random` says. */
  crash(random: Random): void {
    this.#life++;
    for (const change of this.#pendingNames) if (random.below(2) === 0) change(this.#durable);
    this.#pendingNames = [];
    for (const file of this.#files()) file.settle(random);
    this.#seen = new Map(this.#durable);
  }

  /** What the next start would find if the power went now; this one stays as it is. */
  afterPowerLoss(random: Random): MemoryDisk {
    const names = new Map(this.#durable);
    for (const change of this.#pendingNames) if (random.below(2) === 0) change(names);
    const disk = new MemoryDisk();
    for (const [name, file] of names) disk.#durable.set(name, file.afterPowerLoss(random));
    disk.#seen = new Map(disk.#durable);
    return disk;
  }

  /** The process died, the machine did not: everything written stays, as far as the device told the truth. */
  kill(): void {
    this.#life++;
    for (const file of this.#files()) file.evict();
  }

  /** What there is for the next reader, in order. */
  get names(): string[] {
    return [...this.#seen.keys()].sort();
  }

  /** What a file holds, as the next reader would see it. */
  contents(name: string): Uint8Array {
    const file = this.#find(name);
    return file.read(0, file.size);
  }

  /** Changes a file behind its owner's back, durably: for damage. */
  overwrite(name: string, bytes: Uint8Array): void {
    const file = MemoryFile.holding(bytes);
    this.#seen.set(name, file);
    this.#durable.set(name, file);
  }

  /** Deletes a file behind its owner's back, durably. */
  lose(name: string): void {
    this.#seen.delete(name);
    this.#durable.delete(name);
  }

  #files(): Set<MemoryFile> {
    return new Set([...this.#durable.values(), ...this.#seen.values()]);
  }

  /** A file that is there is emptied; its name stays the name of the same file. */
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

  /** Into the page cache, then onto the device: each may fail, and a crash may come between. */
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

/** As far as sectors go that are written whole: no device and no file system stops in the middle of one. */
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
  assert(name !== '', 'a file has a name');
  return Object.assign(new Error(`${code}: ${name}`), { code });
}

/** What a device writes as a whole. */
const SECTOR_BYTES = 512;

type Change =
  | { readonly type: 'write'; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly type: 'truncate'; readonly length: number };

/** Where the device puts a write. */
export type WriteOffset = number | 'nowhere';

interface PendingChange {
  change: Change;
  /** Somewhere else than it says. */
  readonly place: WriteOffset | undefined;
  /** A sync failed over it: no later sync makes it durable. */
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
 * One file of a disk in memory: what its readers see, what would be there after a power loss, and the
 * changes between the two. A device may lie about a write: it says that it is durable, and the bytes are at
 * another place or nowhere. The lie is seen once the page cache is gone, and only a later write that did
 * become durable makes it stand: a lie about the very last one is what nothing on the disk could tell.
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

  /** What would be there after a power loss now; this one stays as it is. */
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

  /** What a sync that begins now would cover. */
  begin(): FileSync {
    const covered = new Set(this.#pending);
    return {
      succeed: () => {
        for (const pending of covered) if (!pending.isLost) this.#keep(pending);
        // What an earlier sync lost does not come over what is durable since.
        this.#pending = this.#pending.filter((one) => !covered.has(one));
      },
      fail: () => {
        for (const pending of covered) pending.isLost = true;
      },
    };
  }

  /** The process is gone, the machine is not: what the page cache alone holds may be dropped from it. */
  evict(): void {
    this.#takeBack();
    if (!this.#isFalse) return;
    this.#isFalse = false;
    this.#seen.copyFrom(this.#durable);
    for (const { change } of this.#pending) this.#seen.apply(change);
  }

  /** Power loss: every change that is not durable is kept, lost or torn. */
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

  /** What an earlier sync failed over never comes back where something newer became durable. */
  #outdo(newer: PendingChange): void {
    const at = this.#pending.indexOf(newer);
    this.#pending = this.#pending.filter((one, i) => {
      if (i >= at || !one.isLost) return true;
      if (one.change.type === 'truncate') return false;
      one.change = outdone(one.change, newer.change);
      return true;
    });
  }

  /** Something came behind it: from now on it is one. */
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

/** Of four writes one is kept, one is lost, one is torn, and of one only the new size of its file is kept. */
function settleWrite(content: Content, write: Write, random: Random): void {
  const end = write.offset + write.bytes.length;
  const fate = random.below(4);
  if (fate === 0) content.apply(write);
  if (fate === 2) tear(content, write, random);
  if (fate === 3 && end > content.size) content.resize(end);
}

/** Each of its sectors for itself. */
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
