import { loadFileDescriptorSetFromBuffer } from '@grpc/proto-loader';
import { expect, it } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import {
  buildResponse,
  type ReflectionRequest,
} from '../../../../src/protocols/grpc/reflection.js';

const EMPTY_REQUEST: ReflectionRequest = {
  host: '',
  fileByFilename: undefined,
  fileContainingSymbol: undefined,
  allExtensionNumbersOfType: undefined,
  listServices: undefined,
};

const queryByFile = (name: string) =>
  buildResponse({ ...EMPTY_REQUEST, fileByFilename: name, messageRequest: 'fileByFilename' });
const queryBySymbol = (name: string) =>
  buildResponse({
    ...EMPTY_REQUEST,
    fileContainingSymbol: name,
    messageRequest: 'fileContainingSymbol',
  });

/** Loads the file descriptors with an independent protobuf library. */
function loadDescriptors(files: readonly Uint8Array[]) {
  const set = Buffer.concat(
    files.flatMap((file) => {
      const length: number[] = [];
      let rest = file.length;
      for (; rest >= 0x80; rest >>>= 7) length.push((rest & 0x7f) | 0x80);
      return [Buffer.from([0x0a, ...length, rest]), file];
    }),
  );
  return loadFileDescriptorSetFromBuffer(set, { keepCase: false, longs: Number });
}

function getDescriptorFiles(response: ReturnType<typeof buildResponse>): readonly Uint8Array[] {
  return response.fileDescriptorResponse!.fileDescriptorProto! as readonly Uint8Array[];
}

it('gRPC reflection lists all services', () => {
  const { listServicesResponse } = buildResponse({
    ...EMPTY_REQUEST,
    listServices: '',
    messageRequest: 'listServices',
  });
  expect(listServicesResponse!.service!.map((service) => service!.name)).toEqual([
    'grpc.health.v1.Health',
    'grpc.reflection.v1.ServerReflection',
    'rollcall.v1.Access',
    'rollcall.v1.Catalog',
    'rollcall.v1.Cluster',
    'rollcall.v1.Coordination',
    'rollcall.v1.Sessions',
    'rollcall.v1.Tree',
  ]);
});

it('a client built from the reflection descriptors produces requests that the server decodes correctly', () => {
  const loaded = loadDescriptors(getDescriptorFiles(queryBySymbol('rollcall.v1.Sessions.Stream')));
  const service = loaded['rollcall.v1.Sessions'] as unknown as Record<
    string,
    { path: string; requestSerialize(message: object): Buffer; responseStream: boolean }
  >;
  expect(service.Stream).toMatchObject({
    path: services.Sessions.Stream.path,
    responseStream: true,
  });
  const register = { service: 'web', tags: { a: 'b' }, ports: { m: 1 }, weight: 0 };
  // The library represents a map in its wire form, as a list of entries.
  const entries = { tags: [{ key: 'a', value: 'b' }], ports: [{ key: 'm', value: 1 }] };
  const wireForm = { ...register, ...entries };
  const bytes = service.Stream!.requestSerialize({
    acked_seq: 3,
    operations: [{ id: 1, register: wireForm }],
  });
  const decoded = services.Sessions.Stream.requestDeserialize(bytes);
  expect(decoded).toMatchObject({ ackedSeq: 3, operations: [{ id: 1, register }] });
});

it('gRPC reflection returns a file by name with all its imports, including well-known types', () => {
  expect(getDescriptorFiles(queryByFile('rollcall/v1/sessions.proto'))).toHaveLength(7);
  for (const name of ['timestamp', 'struct', 'any', 'duration', 'empty', 'wrappers']) {
    const files = getDescriptorFiles(queryByFile(`google/protobuf/${name}.proto`));
    expect(files).toHaveLength(1);
    expect(Buffer.from(files[0]!).includes(`google/protobuf/${name}.proto`)).toBe(true);
  }
  expect(
    loadDescriptors(getDescriptorFiles(queryByFile('grpc/health/v1/health.proto'))),
  ).toHaveProperty(['grpc.health.v1.Health']);
});

it('gRPC reflection returns NOT_FOUND for unknown files and symbols, and UNIMPLEMENTED for extensions', () => {
  expect(queryByFile('nowhere.proto').errorResponse).toMatchObject({ errorCode: 5 });
  expect(queryBySymbol('rollcall.v1.Nothing').errorResponse).toMatchObject({ errorCode: 5 });
  const extensions = { ...EMPTY_REQUEST, messageRequest: 'allExtensionNumbersOfType' };
  expect(buildResponse(extensions).errorResponse).toMatchObject({ errorCode: 12 });
});
