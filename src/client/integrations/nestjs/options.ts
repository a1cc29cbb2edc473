/** Public types of `rollcall/nestjs`. They are structural, so they fit every version of Nest. */
import type { ClientOptions, RegisterOptions } from '../../index.js';

/** The options of `connect`, and the servers to register. */
export interface RollcallModuleOptions extends ClientOptions {
  /** Member addresses as HOST:PORT. Default: detected from the environment. */
  readonly endpoints?: string | readonly string[] | undefined;
  /** Registers the HTTP server during `app.listen()`. */
  readonly http?: (Omit<RegisterOptions, 'close'> & { readonly service: string }) | undefined;
  /** Registers the gRPC microservice whose `url` has this port, once it listens. */
  readonly grpc?:
    | (Omit<RegisterOptions, 'close'> & { readonly service: string; readonly port: number })
    | undefined;
}

/** The argument of `RollcallModule.forRootAsync`. */
export interface RollcallModuleAsyncOptions {
  /** The modules that export the providers in `inject`. */
  readonly imports?: readonly unknown[] | undefined;
  /** The tokens of the arguments of `useFactory`. */
  readonly inject?: readonly unknown[] | undefined;
  readonly useFactory: (
    ...providers: never[]
  ) => RollcallModuleOptions | Promise<RollcallModuleOptions>;
}

/** A `DynamicModule` of Nest, for the `imports` of a module. */
export interface NestDynamicModule {
  readonly module: new () => object;
}
