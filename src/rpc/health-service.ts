/**
 * A service that is not ours alone, in the form that grpc-js and its companions know: plain objects, made by their own
 * loader. From the schema that the code carries, so that no file is looked for at run time.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { assert } from '../lib/assert.js';
import { loadRoot } from './schema.js';

const FILE = 'grpc/health/v1/health.proto';
const NAME = 'grpc.health.v1.Health';

let health: ServiceDefinition | undefined;

/** `grpc.health.v1.Health`, with its enums as text. */
export function healthService(): ServiceDefinition {
  health ??= load();
  return health;
}

function load(): ServiceDefinition {
  const found = fromJSON(loadRoot([FILE]).toJSON(), { enums: String, defaults: true })[NAME];
  assert(found !== undefined, `${FILE} has no ${NAME}`);
  return found as ServiceDefinition;
}
