/**
 * The standard gRPC health service. Its messages are the plain objects that grpc-js and related
 * packages expect. It uses protobufjs directly, because proto-loader would more than double the
 * number of packages that the SDK installs. The schema is embedded in the code, so no .proto file
 * is read at run time.
 */
import type { MethodDefinition, ServiceDefinition } from '@grpc/grpc-js';
import type protobuf from 'protobufjs';
import { ProtoPackage } from './proto-package.js';

const HEALTH_PACKAGE = 'grpc.health.v1';
const HEALTH_SERVICE_NAME = 'grpc.health.v1.Health';

let cachedDefinition: ServiceDefinition | undefined;

/** Returns the `grpc.health.v1.Health` service definition, with enum values as strings. */
export function healthService(): ServiceDefinition {
  cachedDefinition ??= loadHealthService();
  return cachedDefinition;
}

function loadHealthService(): ServiceDefinition {
  const root = new ProtoPackage(HEALTH_PACKAGE).loadAll().resolveAll() as protobuf.Root;
  const { methodsArray } = root.lookupService(HEALTH_SERVICE_NAME);
  return Object.fromEntries(methodsArray.map((method) => [method.name, defineMethod(method)]));
}

function defineMethod(method: protobuf.Method): MethodDefinition<object, object> {
  const request = method.resolvedRequestType!;
  const response = method.resolvedResponseType!;
  return {
    path: `/${HEALTH_SERVICE_NAME}/${method.name}`,
    originalName: method.name.toLowerCase(),
    requestStream: method.requestStream === true,
    responseStream: method.responseStream === true,
    requestSerialize: (message) => encode(request, message),
    requestDeserialize: (bytes) => decode(request, bytes),
    responseSerialize: (message) => encode(response, message),
    responseDeserialize: (bytes) => decode(response, bytes),
  };
}

function encode(type: protobuf.Type, message: object): Buffer {
  return type.encode(type.fromObject(message)).finish() as Buffer;
}

function decode(type: protobuf.Type, bytes: Buffer): object {
  return type.toObject(type.decode(bytes), { enums: String, defaults: true });
}
