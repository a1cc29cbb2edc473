/**
 * gRPC server reflection, which lets tools such as grpcurl work without Rollcall's .proto files.
 * Unlike the standard reflection library, it also finds well-known types by file name. Descriptors
 * are built lazily on the first request, and by hand, because protobufjs merges files by package
 * and uses relative type names.
 */

import { status } from '@grpc/grpc-js';
import descriptor from 'protobufjs/ext/descriptor/index.js';
import { DESCRIPTORS } from '../../common/gen/descriptors.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import { loadSchema } from '../../common/rpc/protobuf-schema.js';
import { toCallStatus } from '../grpc-common/error-status.js';
import { MalformedRequest, withSafeDecoders } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';

export interface ReflectionRequest {
  readonly host: string;
  readonly fileByFilename: string | undefined;
  readonly fileContainingSymbol: string | undefined;
  readonly allExtensionNumbersOfType: string | undefined;
  readonly listServices: string | undefined;
  readonly messageRequest?: string;
}

export interface ReflectionResponse {
  readonly validHost: string;
  readonly originalRequest: ReflectionRequest;
  readonly fileDescriptorResponse: { readonly fileDescriptorProto: readonly Uint8Array[] };
  readonly listServicesResponse: { readonly service: readonly { readonly name: string }[] };
  readonly errorResponse: { readonly errorCode: number; readonly errorMessage: string };
}

type Reflection = {
  readonly ServerReflectionInfo: Method<ReflectionRequest, ReflectionResponse>;
};

/**
 * Returns the reflection service under both its v1 name and the v1alpha name that older tools use.
 * The messages are identical.
 */
export function reflectionServices(): readonly Reflection[] {
  const name = 'grpc.reflection.v1.ServerReflection';
  const v1Service = withSafeDecoders(loadSchema('grpc.reflection.v1').service<Reflection>(name));
  const path = '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo';
  return [v1Service, { ServerReflectionInfo: { ...v1Service.ServerReflectionInfo, path } }];
}

/**
 * Maximum number of buffered responses across all clients, about 25 MB. Tools send one request at a
 * time, so they stay far below it.
 */
const BUFFERED_RESPONSES_MAX = 256;
const SLOW_CLIENTS_ERROR = new RollcallError(
  'OVERLOADED',
  'too many responses are buffered for clients that are not reading them',
);
let totalBuffered = 0;

type Call = ServerCall<ReflectionRequest | MalformedRequest, Outgoing<ReflectionResponse>>;

/**
 * Handles a reflection stream. It needs no authentication and a response can be a thousand times
 * larger than its request, so only a few responses are buffered for slow clients.
 */
export function handleReflection(call: Call): void {
  let callBuffered = 0;
  const addBuffered = (delta: number): void => {
    callBuffered += delta;
    totalBuffered += delta;
  };
  call.on('data', (request: ReflectionRequest | MalformedRequest) => {
    if (request instanceof MalformedRequest)
      return void call.emit('error', toCallStatus(request.error));
    if (totalBuffered >= BUFFERED_RESPONSES_MAX)
      return void call.emit('error', toCallStatus(SLOW_CLIENTS_ERROR));
    addBuffered(1);
    // Decrement the buffered response count once the write completes, unless the call was aborted:
    // its 'close' handler has then already reset the count.
    call.write(buildResponse(request), () => callBuffered > 0 && addBuffered(-1));
  });
  call.on('end', () => call.end());
  call.once('close', () => addBuffered(-callBuffered));
}

export function buildResponse(request: ReflectionRequest): Outgoing<ReflectionResponse> {
  const envelope = { validHost: request.host, originalRequest: request };
  return { ...envelope, ...(lookUpRequest(request) ?? notFound(request)) };
}

function lookUpRequest(request: ReflectionRequest): Outgoing<ReflectionResponse> | undefined {
  const { byName, bySymbol, services } = getDescriptorIndex();
  switch (request.messageRequest) {
    case 'listServices':
      return { listServicesResponse: { service: services.map((name) => ({ name })) } };
    case 'fileByFilename':
      return withImports(byName.get(request.fileByFilename!));
    case 'fileContainingSymbol':
      return withImports(bySymbol.get(request.fileContainingSymbol!));
    default:
      return undefined;
  }
}

function notFound({ messageRequest }: ReflectionRequest): Outgoing<ReflectionResponse> {
  const isFileLookup = messageRequest?.startsWith('file') === true;
  const errorCode = isFileLookup ? status.NOT_FOUND : status.UNIMPLEMENTED;
  return {
    errorResponse: { errorCode, errorMessage: isFileLookup ? 'not found' : 'not supported' },
  };
}

/** Returns the file's descriptor, followed by those of its transitive imports. */
function withImports(file: DescribedFile | undefined): Outgoing<ReflectionResponse> | undefined {
  if (file === undefined) return undefined;
  const { byName } = getDescriptorIndex();
  const neededFiles = new Set([file]);
  for (const neededFile of neededFiles) {
    for (const name of neededFile.imports) {
      const importedFile = byName.get(name);
      if (importedFile !== undefined) neededFiles.add(importedFile);
    }
  }
  const fileDescriptorProto = [...neededFiles].map(({ bytes }) => bytes);
  return { fileDescriptorResponse: { fileDescriptorProto } };
}

interface DescriptorIndex {
  readonly byName: ReadonlyMap<string, DescribedFile>;
  readonly bySymbol: ReadonlyMap<string, DescribedFile>;
  readonly services: readonly string[];
}

let cachedIndex: DescriptorIndex | undefined;

function getDescriptorIndex(): DescriptorIndex {
  cachedIndex ??= buildIndex(DESCRIPTORS.map(decodeFile));
  return cachedIndex;
}

function buildIndex(files: readonly DescribedFile[]): DescriptorIndex {
  const bySymbol = new Map(
    files.flatMap((file) => file.symbols.map((symbol) => [symbol, file] as const)),
  );
  const byName = new Map(files.map((file) => [file.name, file]));
  return { byName, bySymbol, services: files.flatMap(({ services }) => services).sort() };
}

interface DescribedFile {
  readonly name: string;
  readonly imports: readonly string[];
  /** Full names of everything declared: services, methods, messages, fields, enums. */
  readonly symbols: readonly string[];
  readonly services: readonly string[];
  readonly bytes: Buffer;
}

/** A declaration in a FileDescriptorProto, with the fields that list its members. */
interface Declaration {
  readonly name: string;
  readonly messageType?: readonly Declaration[];
  readonly nestedType?: readonly Declaration[];
  readonly enumType?: readonly Declaration[];
  readonly field?: readonly Declaration[];
  readonly service?: readonly Declaration[];
  readonly method?: readonly Declaration[];
}

interface FileDescriptor extends Declaration {
  readonly package: string;
  readonly dependency: readonly string[];
  readonly service: readonly Declaration[];
}

const MEMBERS = ['messageType', 'nestedType', 'enumType', 'field', 'service', 'method'] as const;

function decodeFile(base64: string): DescribedFile {
  const bytes = Buffer.from(base64, 'base64');
  const file = descriptor.FileDescriptorProto.decode(bytes) as unknown as FileDescriptor;
  const services = file.service.map(({ name }) => `${file.package}.${name}`);
  const symbols = listSymbols(file.package, file);
  return { name: file.name, imports: file.dependency, symbols, services, bytes };
}

/** Returns the full names of all declarations inside `parent`, whose full name is `scope`. */
function listSymbols(scope: string, parent: Declaration): string[] {
  return MEMBERS.flatMap((kind) => parent[kind] ?? []).flatMap((member) => {
    const name = `${scope}.${member.name}`;
    return [name, ...listSymbols(name, member)];
  });
}
