/**
 * An independent implementation of ZooKeeper's Jute encoding of numbers, strings and lists. It
 * deliberately shares no code with `src`, because it is used to verify the ZooKeeper adapter.
 */

const NULL = -1;

export class WireWriter {
  readonly #parts: Buffer[] = [];

  byte(value: number): this {
    this.#parts.push(Buffer.of(value & 0xff));
    return this;
  }

  flag(value: boolean): this {
    return this.byte(value ? 1 : 0);
  }

  int(value: number): this {
    const part = Buffer.alloc(4);
    part.writeInt32BE(value | 0);
    this.#parts.push(part);
    return this;
  }

  long(value: bigint): this {
    const part = Buffer.alloc(8);
    part.writeBigInt64BE(BigInt.asIntN(64, value));
    this.#parts.push(part);
    return this;
  }

  buffer(value: Uint8Array | null): this {
    if (value === null) return this.int(NULL);
    this.int(value.length);
    this.#parts.push(Buffer.from(value));
    return this;
  }

  text(value: string | null): this {
    return this.buffer(value === null ? null : Buffer.from(value, 'utf8'));
  }

  list<T>(values: readonly T[] | null, write: (value: T) => void): this {
    this.int(values === null ? NULL : values.length);
    for (const value of values ?? []) write(value);
    return this;
  }

  done(): Buffer {
    return Buffer.concat(this.#parts);
  }
}

/**
 * Reads Jute-encoded values. It throws a plain error on a truncated message, so that the test
 * reports it as a decoding failure.
 */
export class WireReader {
  readonly #bytes: Buffer;
  #offset = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get rest(): number {
    return this.#bytes.length - this.#offset;
  }

  flag(): boolean {
    return this.#take(1).readUInt8() !== 0;
  }

  int(): number {
    return this.#take(4).readInt32BE();
  }

  long(): bigint {
    return this.#take(8).readBigInt64BE();
  }

  buffer(): Buffer | null {
    const length = this.int();
    return length < 0 ? null : this.#take(length);
  }

  text(): string | null {
    return this.buffer()?.toString('utf8') ?? null;
  }

  list<T>(read: () => T): T[] | null {
    const length = this.int();
    return length < 0 ? null : Array.from({ length }, read);
  }

  #take(length: number): Buffer {
    if (length > this.rest) throw new Error(`message is truncated by ${length - this.rest} bytes`);
    this.#offset += length;
    return this.#bytes.subarray(this.#offset - length, this.#offset);
  }
}
