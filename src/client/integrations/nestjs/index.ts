/**
 * Public entry point of `rollcall/nestjs`, with explicitly listed exports. It requires NestJS.
 *
 * @module rollcall/nestjs
 */
export {
  getDiscoveryToken,
  InjectDiscovery,
  InjectRollcall,
  ROLLCALL_CLIENT,
  RollcallModule,
} from './module.js';
export type {
  NestDynamicModule,
  RollcallModuleAsyncOptions,
  RollcallModuleOptions,
} from './options.js';
