/**
 * The standard gRPC health service, loaded with proto-loader so that its messages are the plain
 * objects that grpc-js and related packages expect. The schema is embedded in the code, so no
 * .proto file is read at run time.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { assert } from '../lib/assert.js';
import { loadRoot } from './schema.js';

const FILE = 'grpc/health/v1/health.proto';
const NAME = 'grpc.health.v1.Health';

let health: ServiceDefinition | undefined;

/** Returns the `grpc.health.v1.Health` service definition, with enum values as strings. */
export function healthService(): ServiceDefinition {
  health ??= load();
  return health;
}

function load(): ServiceDefinition {
  const found = fromJSON(loadRoot([FILE]).toJSON(), { enums: String, defaults: true })[NAME];
  assert(found !== undefined, `${FILE} has no ${NAME}`);
  return found as ServiceDefinition;
}
