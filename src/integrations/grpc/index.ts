/** The public surface of `rollcall/grpc`, listed by hand. Importing it opens and registers nothing. */
export type { HealthOptions } from './health.js';
export { installResolver, type ResolverOptions } from './install.js';
export type { GrpcLibrary, ServiceEndpoint } from './shared-discovery.js';
