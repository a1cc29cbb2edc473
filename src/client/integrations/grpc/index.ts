/**
 * Public entry point of `rollcall/grpc`, with explicitly listed exports. Importing it opens no
 * connections and registers nothing.
 *
 * @module rollcall/grpc
 */
export type { HealthOptions } from './health.js';
export { installResolver, type ResolverOptions } from './resolver.js';
export { createGrpcTarget, type GrpcServerLike } from './server-target.js';
export type { GrpcLibrary, ServiceEndpoint } from './shared-discovery.js';
