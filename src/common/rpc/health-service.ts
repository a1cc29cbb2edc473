/**
 * The standard gRPC health service, loaded with proto-loader so that its messages are the plain
 * objects that grpc-js and related packages expect. The schema is embedded in the code, so no
 * .proto file is read at run time.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { assert } from '../lib/assert.js';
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
  const definition = fromJSON(new ProtoPackage(HEALTH_PACKAGE).loadAll().toJSON(), {
    enums: String,
    defaults: true,
  })[HEALTH_SERVICE_NAME];
  assert(definition !== undefined, `${HEALTH_PACKAGE} has no ${HEALTH_SERVICE_NAME}`);
  return definition as ServiceDefinition;
}
