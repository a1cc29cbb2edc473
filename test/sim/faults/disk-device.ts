/**
 * Disk fault injector for one member. Each fault is armed once and triggers once, on the first
 * matching operation. A callback reports each triggered fault, so that faults are counted when they
 * occur rather than when they are armed.
 */
import type {
  DiskFaults,
  DiskOperation,
  DiskSpan,
  WriteOffset,
} from '../../../src/storage/memory-disk.js';
import type { StateFaults, StateOperation } from '../../../src/storage/memory-state-database.js';
import type { Row } from '../../../src/storage/state-database.js';
import type { SimMember } from '../sim-member.js';

/** An injected file system error. */
export class DiskError extends Error {
  override readonly name = 'DiskError';
  readonly code: string;

  constructor(code: string, what: string) {
    super(`${code}: ${what}`);
    this.code = code;
  }
}

/** Returns true if the error, or any error in its `cause` chain, is an injected disk error. */
export function isDiskError(error: unknown): boolean {
  for (let one = error; one instanceof Error; one = one.cause)
    if (one instanceof DiskError) return true;
  return false;
}

export interface Failing {
  readonly kind: string;
  readonly at: 'disk' | 'states';
  readonly operation: DiskOperation | StateOperation;
}

/**
 * Returns the corrupted bytes to deliver instead, or undefined to leave the fault armed for a later
 * read.
 */
export type Misread = (span: DiskSpan, bytes: Uint8Array) => Uint8Array | undefined;
export type MisreadRows = (rows: readonly Row[]) => readonly Row[] | undefined;
export type Misplace = (span: DiskSpan) => WriteOffset | undefined;

export class DiskDevice {
  readonly #struck: (kind: string) => void;
  #isFull = false;
  #failing: Failing | undefined;
  #misread: { readonly kind: string; readonly how: Misread } | undefined;
  #misreadRows: { readonly kind: string; readonly how: MisreadRows } | undefined;
  #misplace: { readonly kind: string; readonly how: Misplace } | undefined;

  constructor({ machine }: SimMember, struck: (kind: string) => void) {
    this.#struck = struck;
    const disk: DiskFaults = {
      fail: (operation, name) => this.#fail('disk', operation, name),
      misread: (span, bytes) => this.#read(span, bytes),
      misplace: (span) => this.#place(span),
    };
    const states: StateFaults = {
      fail: (operation, name) => this.#fail('states', operation, name),
      misread: (_, rows) => this.#readRows(rows),
    };
    machine.disk.faults = disk;
    machine.states.faults = states;
  }

  /** True if no fault is armed. */
  get isCalm(): boolean {
    const { length } = [this.#failing, this.#misread, this.#misreadRows, this.#misplace].filter(
      (armed) => armed !== undefined,
    );
    return length === 0 && !this.#isFull;
  }

  calm(): void {
    this.#isFull = false;
    this.#failing = this.#misread = this.#misreadRows = this.#misplace = undefined;
  }

  /** Disarms the read faults that were meant for startup and matched no operation. */
  passStart(): void {
    this.#misread = this.#misreadRows = undefined;
    if (this.#failing?.operation === 'read' || this.#failing?.operation === 'rows')
      this.#failing = undefined;
  }

  fill(): void {
    this.#isFull = true;
  }

  failNext(failing: Failing): void {
    this.#failing = failing;
  }

  misreadNext(kind: string, how: Misread): void {
    this.#misread = { kind, how };
  }

  misreadRowsNext(kind: string, how: MisreadRows): void {
    this.#misreadRows = { kind, how };
  }

  misplaceNext(kind: string, how: Misplace): void {
    this.#misplace = { kind, how };
  }

  #fail(at: Failing['at'], operation: Failing['operation'], name: string): Error | undefined {
    if (this.#isFull && operation === 'write') {
      this.#struck('full');
      return new DiskError('ENOSPC', name);
    }
    const armed = this.#failing;
    if (armed?.at !== at || armed.operation !== operation) return undefined;
    this.#failing = undefined;
    this.#struck(armed.kind);
    return new DiskError('EIO', `${operation} of ${name}`);
  }

  #read(span: DiskSpan, bytes: Uint8Array): Uint8Array | undefined {
    const given = this.#misread?.how(span, bytes);
    if (given === undefined || isSame(given, bytes)) return undefined;
    this.#struck(this.#misread!.kind);
    this.#misread = undefined;
    return given;
  }

  #readRows(rows: readonly Row[]): readonly Row[] | undefined {
    const given = this.#misreadRows?.how(rows);
    if (given === undefined) return undefined;
    this.#struck(this.#misreadRows!.kind);
    this.#misreadRows = undefined;
    return given;
  }

  #place(span: DiskSpan): WriteOffset | undefined {
    const place = this.#misplace?.how(span);
    if (place === undefined || place === span.offset) return undefined;
    this.#struck(this.#misplace!.kind);
    this.#misplace = undefined;
    return place;
  }
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
