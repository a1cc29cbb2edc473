import { readdirSync } from 'node:fs';
import * as fc from 'fast-check';
import protobuf from 'protobufjs';
import { describe, expect, it } from 'vitest';
import { PROTOS } from '../../../../src/common/gen/protos.js';
import { XDS_PROTOS } from '../../../../src/common/gen/xds-protos.js';
import { asMessage } from '../../../../src/common/rpc/message-types.js';
import { fromStatMessage, toStatMessage } from '../../../../src/common/rpc/proto-conversions.js';
import { toJson } from '../../../../src/common/rpc/proto-json.js';
import { listMessageTypes, loadSchema } from '../../../../src/common/rpc/protobuf-schema.js';
import { MessageWriter } from '../../../../src/common/rpc/protobuf-writer.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';

/** The types as protobufjs alone loads them from the .proto files. */
const reference = new protobuf.Root();
reference.resolvePath = (_origin, target) => `${process.cwd()}/proto/${target}`;
const files = readdirSync('proto', { recursive: true, encoding: 'utf8' });
reference.loadSync(files.filter((name) => name.endsWith('.proto'))).resolveAll();

const encodeByReference = (type: protobuf.Type, message: object) =>
  Buffer.from(type.encode(message).finish());

/** The numbers on both sides of each length of a varint, and any others. */
const unsigned = (bits: number) =>
  fc.oneof(
    fc.constantFrom(0, 2 ** bits - 1, 2 ** 31 - 1, 2 ** 31),
    fc
      .tuple(fc.integer({ min: 1, max: Math.floor(bits / 7) }), fc.nat(1))
      .map(([bytes, less]) => 128 ** bytes - less),
    fc.integer({ min: 0, max: 2 ** bits - 1 }),
  );

const SCALARS: Record<string, fc.Arbitrary<unknown>> = {
  uint32: unsigned(32),
  uint64: unsigned(53),
  int32: fc.integer(),
  sint32: fc.integer(),
  bool: fc.boolean(),
  double: fc.double({ noNaN: true }),
  string: fc.oneof(
    fc.string({ maxLength: 140, size: 'max' }),
    fc.string({ unit: 'binary', maxLength: 60, size: 'max' }),
    fc.string({ maxLength: 2 }),
  ),
  bytes: fc.uint8Array({ maxLength: 200, size: 'max' }),
};

function createMessages(type: protobuf.Type, depth: number): fc.Arbitrary<object> {
  const createValues = ({ resolvedType, type: name }: protobuf.Field) => {
    if (resolvedType instanceof protobuf.Enum) return fc.integer({ min: -1, max: 200 });
    if (resolvedType === null) return SCALARS[name] ?? expect.fail(`no values of type ${name}`);
    return depth === 0 ? fc.constant({}) : createMessages(resolvedType as protobuf.Type, depth - 1);
  };
  const fields = type.fieldsArray.map((field) => {
    // Its zeros are omitted, which another test shows.
    const values = type.name === 'Stat' ? createValues(field).filter(Boolean) : createValues(field);
    if (field.map) return [field.name, fc.dictionary(fc.string(), values, { maxKeys: 2 })];
    return [field.name, field.repeated ? fc.array(values, { maxLength: 2 }) : values];
  });
  return fc.record(Object.fromEntries(fields), { requiredKeys: [] });
}

describe('the protobuf encoder', () => {
  const packages = [PROTOS, XDS_PROTOS].flatMap((protos) =>
    Object.keys(protos).map((name) => [name, protos] as const),
  );

  it.each(packages)(
    'produces the bytes of protobufjs for every message of %s',
    async (name, protos) => {
      const schema = loadSchema(name, protos);
      const types = listMessageTypes(reference.lookup(name) as protobuf.Namespace);
      expect(types).not.toEqual([]);
      for (const type of types) {
        const { encode, measure } = schema.codec<object>(type.fullName.slice(1));
        const isEqual = (message: object) => {
          const expected = encodeByReference(type, message);
          return encode(message).equals(expected) && measure(message) === expected.length;
        };
        await fc.assert(fc.property(createMessages(type, 1), isEqual), { numRuns: 8 });
      }
    },
  );

  it('produces the bytes of protobufjs for every value of each scalar type', async () => {
    for (const [name, values] of Object.entries(SCALARS)) {
      const write = (writer: object, value: unknown) => (writer as never)[name](value);
      const isEqual = (value: unknown) =>
        write(new MessageWriter(), value)
          .take()
          .equals(write(new protobuf.Writer(), value).finish());
      await fc.assert(fc.property(values, isEqual), { numRuns: 300 });
    }
  });

  it('produces the bytes of protobufjs for nested messages with lengths of every size', () => {
    const type = reference.lookupType('rollcall.v1.StreamResponse');
    const limits = [128, 4096, 16_384].flatMap((limit) =>
      Array.from({ length: 24 }, (_, less) => limit - less),
    );
    for (const length of [0, ...limits, 2 ** 20, 2 ** 21, 3_000_000, 1]) {
      const node = { data: Buffer.alloc(length, 7), nullData: false };
      const message = { items: [{ response: { get: { node, revision: 1 } } }] };
      const isEqual = codec('StreamResponse')
        .encode(message)
        .equals(encodeByReference(type, message));
      expect(isEqual, `${length} bytes`).toBe(true);
    }
  });

  it('copies a nested message that is already encoded', () => {
    const instances = [{ id: 'a' }, {}, { id: 'b'.repeat(300) }];
    const encoded = instances.map((it) => asMessage<object>(codec('Instance').encode(it)));
    const { encode } = codec('InstancesResponse');
    expect(encode({ instances: encoded })).toEqual(encode({ instances }));
    // This makes protobufjs replace the functions of both types.
    toJson('InstancesResponse', { instances });
    expect(encode({ instances: encoded })).toEqual(encode({ instances }));
  });

  it('omits the zeros of a stat', () => {
    const stat = { ...toStatMessage(fromStatMessage(undefined)), version: 1 };
    expect(codec('Stat').encode(stat)).toEqual(codec('Stat').encode({ version: 1 }));
  });

  it('does not write the defaults that a decoded message inherits', () => {
    const { encode, decode } = codec('Node');
    expect(encode(decode(encode({ path: '/a' })))).toEqual(encode({ path: '/a' }));
  });

  it('never changes the bytes of an earlier message', () => {
    for (const length of [10, 3_000_000]) {
      const encode = (fill: number) => codec('Node').encode({ data: Buffer.alloc(length, fill) });
      const [first] = [encode(1), encode(2)];
      expect(Buffer.alloc(length, 1).equals(codec('Node').decode(first).data)).toBe(true);
    }
  });

  it('leaves nothing of a message that cannot be encoded', () => {
    const invalid = { items: [{ touched: 2 }, { response: { get: { node: { path: 5 } } } }] };
    const { append, encode } = codec('StreamResponse');
    const writer = new MessageWriter();
    append({ items: [{ touched: 1 }] }, writer);
    expect(() => append(invalid as never, writer)).toThrow(TypeError);
    expect(() => encode(invalid as never)).toThrow(TypeError);
    append({ items: [{ touched: 3 }] }, writer);
    expect(writer.take()).toEqual(encode({ items: [{ touched: 1 }, { touched: 3 }] }));
  });

  it('replaces a lone surrogate in a string of any length', () => {
    const { encode, decode } = codec('Instance');
    for (const prefix of ['', 'a'.repeat(200)])
      expect(decode(encode({ zone: `${prefix}\ud83d!` })).zone).toBe(`${prefix}\ufffd!`);
  });

  it.each([
    [2 ** 60, Number.MAX_SAFE_INTEGER],
    [-1, 0],
    [1_800_000_000_000.5, 1_800_000_000_000],
    [Number.NaN, 0],
    [Infinity, 0],
  ])('writes the 64-bit number %d as %d, which a reader accepts', (registeredAt, expected) => {
    const { encode, decode } = codec('Instance');
    expect(decode(encode({ registeredAt })).registeredAt).toBe(expected);
  });
});
