/**
 * `rollcall/servers`: servers that join the roll when they listen and leave it without losing a request.
 * Importing it opens nothing and loads no framework.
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
} from './apps.js';
export { serve } from './serve.js';
