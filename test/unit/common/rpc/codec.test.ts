import protobuf from 'protobufjs';
import { describe, expect, it } from 'vitest';
import { toPlainMessage } from '../../../../src/common/rpc/protobuf-schema.js';
import { codec, schema, services } from '../../../../src/common/rpc/service-definitions.js';

/** The `Long` class, with a proper type. protobufjs declares it only as an untyped constructor. */
const { Long } = protobuf.util as unknown as { readonly Long: LongClass };

interface LongClass {
  fromString(text: string, unsigned: boolean): object;
  isLong(value: unknown): boolean;
}

const loadUnpatchedRoot = () => {
  const root = new protobuf.Root();
  root.resolvePath = (_origin, target) => `${process.cwd()}/proto/${target}`;
  return root.loadSync('rollcall/v1/sessions.proto');
};

describe('message codecs', () => {
  it('64-bit protobuf fields decode to plain numbers up to 2^53 − 1', () => {
    for (const revision of [1, 127, 128, 2 ** 32, Number.MAX_SAFE_INTEGER]) {
      const bytes = codec('DeleteResponse').encode({ revision });
      expect(codec('DeleteResponse').decode(bytes).revision).toBe(revision);
    }
  });

  it('decoding rejects a 64-bit value above 2^53 − 1 with a RangeError', () => {
    const type = loadUnpatchedRoot().lookupType('rollcall.v1.DeleteResponse');
    const aboveSafeInteger = Long.fromString('9007199254740992', true);
    const maxUint64 = Long.fromString('18446744073709551615', true);
    for (const revision of [aboveSafeInteger, maxUint64]) {
      const bytes = type.encode(type.create({ revision })).finish();
      expect(() => codec('DeleteResponse').decode(bytes)).toThrow(RangeError);
    }
  });

  it('absent protobuf fields decode to their defaults, and to undefined for messages and oneofs', () => {
    const stat = codec('Stat').decode(new Uint8Array());
    expect(stat.createRevision).toBe(0);
    expect(stat.version).toBe(0);
    expect(codec('Node').decode(new Uint8Array()).stat).toBeUndefined();
    expect(codec('SetRequest').decode(new Uint8Array()).version).toBeUndefined();
    expect(codec('WatchResponse').decode(new Uint8Array()).bookmark).toBeUndefined();
    expect(codec('ListResponse').decode(new Uint8Array()).nodes).toEqual([]);
    expect(codec('Instance').decode(new Uint8Array()).tags).toEqual({});
  });

  it('a decoded oneof reports which field is set, even when its value is zero', () => {
    const bytes = codec('StreamOperation').encode({ id: 3, unwatch: 0 });
    const operation = codec('StreamOperation').decode(bytes);
    expect(operation.operation).toBe('unwatch');
    expect(operation.unwatch).toBe(0);
    const guard = codec('Guard').decode(codec('Guard').encode({ path: '/a', exists: false }));
    expect(guard.exists).toBe(false);
    expect(guard.version).toBeUndefined();
  });

  it('encode passes a Buffer through unchanged, so that one encoding serves many streams', () => {
    const bytes = Buffer.from([1, 2, 3]);
    expect(codec('StreamResponse').encode(bytes)).toBe(bytes);
    expect(services.Sessions.Stream.responseSerialize(bytes)).toBe(bytes);
  });

  it('map keys such as __proto__ are decoded as plain data', () => {
    const tags = JSON.parse('{"__proto__":"x","constructor":"y"}');
    const decoded = codec('Instance').decode(codec('Instance').encode({ tags }));
    expect(Object.keys(decoded.tags).sort()).toEqual(['__proto__', 'constructor']);
    expect(({} as Record<string, unknown>).x).toBeUndefined();
  });

  it('loading the schema does not change the behavior of protobufjs for other users', () => {
    schema();
    const type = loadUnpatchedRoot().lookupType('rollcall.v1.DeleteResponse');
    const decoded = type.decode(type.encode(type.create({ revision: 7 })).finish());
    const { revision } = decoded as unknown as { revision: unknown };
    expect(Long.isLong(revision)).toBe(true);
  });
});

describe('service definitions', () => {
  it('gRPC service definitions have the paths and streaming flags of the proto files', () => {
    expect(services.Tree.Set.path).toBe('/rollcall.v1.Tree/Set');
    expect(services.Tree.Watch).toMatchObject({ requestStream: false, responseStream: true });
    expect(services.Sessions.Stream).toMatchObject({ requestStream: true, responseStream: true });
    expect(Object.keys(services.Catalog)).toEqual([
      'Services',
      'Instances',
      'Subscribe',
      'Register',
      'Deregister',
      'GetService',
      'SetService',
      'SetSplit',
      'ChangeRollout',
      'SetOverride',
      'RemoveOverride',
      'Overrides',
      'Hosts',
      'DrainHost',
      'UndrainHost',
      'RemoveHost',
      'PreviewDrain',
      'Regions',
      'AddRegion',
      'RemoveRegion',
      'Suspects',
      'Explain',
      'DropSuspects',
      'Promote',
      'ResetPrimary',
      'Departures',
      'RegisterStream',
      'SetState',
      'ReportCheck',
      'CloseRegistration',
      'AnswerPing',
      'RegisterTtl',
      'DeregisterTtl',
    ]);
  });
});

describe('converting a decoded message to a plain object', () => {
  it('a plain copy of a message has omitted fields as own properties, also in nested messages', () => {
    const { decode, encode } = codec('QuotasResponse');
    const received = decode(encode({ quotas: [{ path: '/a', nodes: 2 }] }));
    expect({ ...received }).not.toHaveProperty('revision');
    const quota = { path: '/a', maxNodes: 0, maxBytes: 0, nodes: 2, bytes: 0 };
    expect({ ...toPlainMessage(received) }).toStrictEqual({ quotas: [quota], revision: 0 });
  });
});
