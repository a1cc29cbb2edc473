/**
 * Schema-driven binary codecs for objects. Properties are encoded one after another in schema
 * order. These codecs are for infrequent data; node rows and node writes have hand-written codecs.
 */
import type { MemberId } from '../model/ids.js';
import { type ByteReader, ByteWriter } from './byte-buffer.js';
import type { Field } from './fields.js';

/** Strips the brands from revisions and ids, which are encoded as plain numbers and strings. */
type Plain<Value> = Value extends number
  ? number
  : Value extends MemberId
    ? string
    : Value extends readonly (infer Item)[]
      ? readonly Plain<Item>[]
      : Value;

type Fields<Body, Apart extends PropertyKey = never> = {
  readonly [Name in Exclude<keyof Body, Apart>]-?: Field<Plain<Body[Name]>>;
};

class Properties<Body> implements Field<Body> {
  readonly #all: readonly (Field<unknown> & { readonly name: keyof Body })[];
  readonly #begin: () => Body;

  /**
   * `createObject` returns the initial object, with the properties that are known before decoding.
   */
  constructor(fields: object, begin: () => Body = () => ({}) as Body) {
    const entries = Object.entries(fields) as [keyof Body, Field<unknown>][];
    this.#all = entries.map(([name, field]) => ({ ...field, name }));
    this.#begin = begin;
  }

  readonly write = (writer: ByteWriter, body: Body): void => {
    for (const { name, write } of this.#all) write(writer, body[name]);
  };

  /** Decodes an object. Properties that decode to undefined are omitted. */
  readonly read = (reader: ByteReader): Body => {
    const body = this.#begin();
    for (const { name, read } of this.#all) {
      const value = read(reader);
      if (value !== undefined) body[name] = value as Body[typeof name];
    }
    return body;
  };
}

export function layout<Body>(fields: Fields<Body>): Field<Body> {
  return new Properties<Body>(fields);
}

/**
 * Creates a codec for a tagged union whose discriminant is the property `tag`. A variant is encoded
 * by its index, so the table is append only. A frequent variant can supply a hand-written codec
 * instead of a schema, which is twice as fast.
 */
export function layouts<Tag extends string, Body extends Readonly<Record<Tag, string>>>(
  tag: Tag,
  table: {
    readonly [Kind in Body[Tag]]:
      | Fields<Extract<Body, Readonly<Record<Tag, Kind>>>, Tag>
      | Field<Extract<Body, Readonly<Record<Tag, Kind>>>>;
  },
) {
  const kinds = Object.keys(table) as Body[Tag][];
  const fields = kinds.map((kind) => {
    const given: object = table[kind];
    const isWhole = 'write' in given && typeof given.write === 'function';
    const begin = () => ({ [tag]: kind }) as unknown as Body;
    return isWhole ? (given as Field<Body>) : new Properties<Body>(given, begin);
  });
  return {
    write: (writer: ByteWriter, body: Body): void => {
      const place = kinds.indexOf(body[tag]);
      writer.u8(place);
      fields[place]!.write(writer, body);
    },
    read: (reader: ByteReader, allowed: readonly Body[Tag][] = kinds): Body => {
      const place = reader.u8();
      const kind = kinds[place];
      if (kind === undefined || !allowed.includes(kind)) return reader.fail(`expected one of ${allowed}`);
      return fields[place]!.read(reader);
    },
  };
}

/**
 * Creates a codec for a count-prefixed list. Each item takes at least `bytesEach` bytes. A list
 * with more than `countMax` items is rejected before its items are read.
 */
export function listOf<Item>(
  field: Field<Item>,
  bytesEach = 1,
  countMax = Number.POSITIVE_INFINITY,
): Field<readonly Item[]> {
  return {
    write: (writer, items) => {
      writer.varint(items.length);
      for (const item of items) field.write(writer, item);
    },
    read: (reader) => {
      const count = reader.count(bytesEach);
      if (count > countMax) reader.fail(`more than ${countMax} items`);
      const items: Item[] = [];
      for (let left = count; left > 0; left--) items.push(field.read(reader));
      return items;
    },
  };
}

/**
 * Creates a codec for an optional value: a presence flag, followed by the value if it is present.
 */
export function maybe<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    write: (writer, value) => {
      writer.bool(value !== undefined);
      if (value !== undefined) field.write(writer, value);
    },
    read: (reader) => (reader.bool() ? field.read(reader) : undefined),
  };
}

export function encoded<Value>(field: Field<Value>, value: Value): Uint8Array {
  const writer = new ByteWriter();
  field.write(writer, value);
  return writer.finish();
}
