/**
 * `rollcall/servers`: runs servers that register when they start listening and deregister without
 * losing a request. Importing it has no side effects and loads no framework.
 */
export type {
  App,
  ExpressLike,
  FastifyLike,
  GrpcServerLike,
  HonoLike,
  HttpServerLike,
  RunningServer,
  ServeOptions,
} from './app-types.js';
export { serve } from './serve.js';
