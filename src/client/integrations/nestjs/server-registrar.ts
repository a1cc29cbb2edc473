/**
 * Registers the servers of a Nest application. Nest has no hook after `listen` or before
 * `onModuleDestroy`, so this provider intercepts its adapters and reorders its own module.
 *
 * Invariants: a server registers only after it listens and all providers have started, and it
 * finishes its requests before any provider is destroyed. WebSockets and event streams are not
 * awaited, because the providers end them.
 */
import { Logger } from '@nestjs/common';
import type { HttpAdapterHost, ModulesContainer } from '@nestjs/core';
import { check } from '../../../common/model/check-options.js';
import type { Client, Registration } from '../../index.js';
import { intercept } from '../../lifecycle/intercept.js';
import { findGracefulShutdown } from '../../lifecycle/server-drainer.js';
import { createGrpcTarget, type GrpcServerLike } from '../grpc/server-target.js';
import type { RollcallModuleOptions } from './options.js';

/** The module that contains only the registrar. */
export class RollcallServersModule {}

/** A transport of `@nestjs/microservices`. In that for gRPC, `grpcClient` is the server. */
interface Transport {
  readonly url?: unknown;
  readonly grpcClient: GrpcServerLike;
}

/** Registers a server, and returns it with its registration. */
type Register = () => readonly [server: object, registration: Promise<Registration>];

export class ServerRegistrar {
  readonly #client: Client;
  readonly #options: RollcallModuleOptions;
  readonly #adapterHost: HttpAdapterHost;
  readonly #registrations: ReturnType<Register>[] = [];
  /** A hybrid application starts its microservices before its providers. */
  readonly #deferred: Register[] = [];
  #phase: 'starting' | 'running' | 'stopping' = 'starting';
  #hasGrpcTransport = false;

  constructor(
    client: Client,
    options: RollcallModuleOptions,
    adapterHost: HttpAdapterHost,
    modules: ModulesContainer,
  ) {
    this.#client = client;
    this.#options = options;
    this.#adapterHost = adapterHost;
    // Nest starts modules by descending distance from the root, and destroys them in reverse.
    for (const module of modules.values())
      if (module.metatype === RollcallServersModule) module.distance = -1;
    if (options.grpc !== undefined) this.#watchTransports(modules, options.grpc);
  }

  async onApplicationBootstrap(): Promise<void> {
    if (this.#phase !== 'starting') return;
    this.#phase = 'running';
    const { http, grpc } = this.#options;
    const { httpAdapter } = this.#adapterHost;
    if (http !== undefined && httpAdapter) {
      const { service, ...options } = http;
      this.#registerOnListen(httpAdapter, () => {
        const server = httpAdapter.getHttpServer();
        return [server, this.#client.register(service, server, options)];
      });
      // With `return503OnClosing`, Nest rejects requests from this call on.
      if ('beforeClose' in httpAdapter) this.#drainBefore(httpAdapter, 'beforeClose');
    }
    // These are not errors, because scripts and tests load the same module without servers.
    if (http !== undefined && !httpAdapter)
      Logger.warn(`${http.service} is not registered: there is no HTTP server`, 'Rollcall');
    if (grpc !== undefined && !this.#hasGrpcTransport)
      Logger.warn(
        `${grpc.service} is not registered yet: no gRPC microservice has port ${grpc.port} in its url`,
        'Rollcall',
      );
    await Promise.all(this.#deferred.splice(0).map((register) => this.#register(register)));
  }

  async onModuleDestroy(): Promise<void> {
    this.#phase = 'stopping';
    const shutdowns = this.#registrations.map(async ([server, pending]) => {
      // `listen` has already reported a failed registration.
      const registration = await pending.catch(() => undefined);
      // An error must not keep Nest from destroying the providers.
      const shutdown = registration
        ?.shutdown()
        .catch((error: unknown) =>
          Logger.warn(`the shutdown of ${registration.service} failed: ${error}`, 'Rollcall'),
        );
      await Promise.race([shutdown, findGracefulShutdown(server)?.drained ?? shutdown]);
    });
    await Promise.all(shutdowns);
  }

  #watchTransports(
    modules: ModulesContainer,
    { service, port, ...options }: NonNullable<RollcallModuleOptions['grpc']>,
  ): void {
    check('grpc.port', Number.isInteger(port) && port > 0, "the port in the microservice's url");
    const transports = modules.getRpcTargetRegistry?.<Transport>();
    check('grpc', transports !== undefined, 'omitted with this version of Nest; upgrade to 11.2');
    transports.subscribe((transport) => {
      if (!String(transport.url).endsWith(`:${port}`)) return;
      this.#hasGrpcTransport = true;
      this.#registerOnListen(transport, () => [
        transport.grpcClient,
        this.#client.register(service, createGrpcTarget(transport.grpcClient, port), options),
      ]);
      // The `close()` of a microservice closes its transport before it runs any hook.
      this.#drainBefore(transport, 'close');
    });
  }

  /** Makes `listen` wait for the registration, and fail with its error. */
  #registerOnListen(adapter: object, register: Register): void {
    intercept(adapter, 'listen', (listen, args) => {
      const done = args.at(-1);
      if (typeof done !== 'function') return listen(...args);
      return listen(...args.slice(0, -1), (...results: unknown[]) => {
        if (results[0]) done(...results);
        else
          this.#register(register).then(
            () => done(...results),
            (error: unknown) => done(error),
          );
      });
    });
  }

  async #register(register: Register): Promise<void> {
    if (this.#phase === 'starting') this.#deferred.push(register);
    if (this.#phase !== 'running') return;
    const [server, registration] = register();
    this.#registrations.push([server, registration]);
    await registration;
  }

  #drainBefore(adapter: object, method: string): void {
    intercept(adapter, method, (callOriginal, args) =>
      this.onModuleDestroy().then(() => callOriginal(...args)),
    );
  }
}
