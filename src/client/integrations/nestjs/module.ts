/** The NestJS module. It provides one client and the views of services, and registers servers. */
// biome-ignore-all lint/complexity/noStaticOnlyClass: Nest identifies a module by its class.
import { Inject } from '@nestjs/common';
import { HttpAdapterHost, ModulesContainer } from '@nestjs/core';
import { check } from '../../../common/model/check-options.js';
import { type Client, connect } from '../../index.js';
import type {
  NestDynamicModule,
  RollcallModuleAsyncOptions,
  RollcallModuleOptions,
} from './options.js';
import { RollcallServersModule, ServerRegistrar } from './server-registrar.js';

/** The injection token of the `Client`. */
export const ROLLCALL_CLIENT = 'rollcall:client';
const OPTIONS = 'rollcall:options';

/** Returns the injection token of a service's `Discovery`. */
export function getDiscoveryToken(service: string): string {
  return `rollcall:discovery:${service}`;
}

/** Injects the `Client`. */
export function InjectRollcall(): PropertyDecorator & ParameterDecorator {
  return Inject(ROLLCALL_CLIENT);
}

/** Injects the `Discovery` of a service that the module lists in `RollcallModule.forFeature`. */
export function InjectDiscovery(service: string): PropertyDecorator & ParameterDecorator {
  return Inject(getDiscoveryToken(service));
}

/**
 * Connects a Nest application to Rollcall. Its servers drain before any provider is destroyed.
 *
 * @example
 * ```ts
 * const imports = [RollcallModule.forRoot({ http: { service: 'web' } })];
 * ```
 */
export class RollcallModule {
  /** Provides the client to all modules, and registers the servers. Import it once. */
  static forRoot(options: RollcallModuleOptions = {}): NestDynamicModule {
    return RollcallModule.forRootAsync({ useFactory: () => options });
  }

  /** Like `forRoot`, with options that depend on other providers. */
  static forRootAsync({
    imports = [],
    inject = [],
    useFactory,
  }: RollcallModuleAsyncOptions): NestDynamicModule {
    check('useFactory', typeof useFactory === 'function', 'a function that returns the options');
    const registrar = {
      provide: ServerRegistrar,
      inject: [ROLLCALL_CLIENT, OPTIONS, HttpAdapterHost, ModulesContainer],
      useFactory: (...deps: ConstructorParameters<typeof ServerRegistrar>) =>
        new ServerRegistrar(...deps),
    };
    const definition = {
      module: RollcallModule,
      global: true,
      imports: [...imports, { module: RollcallServersModule, providers: [registrar] }],
      providers: [
        { provide: OPTIONS, inject, useFactory },
        { provide: ROLLCALL_CLIENT, inject: [OPTIONS], useFactory: createClient },
        {
          provide: 'rollcall:shutdown',
          inject: [ROLLCALL_CLIENT],
          // This is the last hook, so providers can still use the client while they are destroyed.
          useFactory: (client: Client) => ({ onApplicationShutdown: () => client.close() }),
        },
      ],
      exports: [ROLLCALL_CLIENT, OPTIONS],
    };
    return definition;
  }

  /** Provides the `Discovery` of each service to the importing module. */
  static forFeature(services: readonly string[]): NestDynamicModule {
    check('services', Array.isArray(services), 'an array of service names');
    const providers = services.map((service) => ({
      provide: getDiscoveryToken(service),
      inject: [ROLLCALL_CLIENT],
      useFactory: (client: Client) => client.discover(service),
    }));
    const definition = { module: RollcallModule, providers, exports: providers };
    return definition;
  }
}

function createClient({ endpoints, http, grpc, ...options }: RollcallModuleOptions): Client {
  return connect(endpoints, options);
}
