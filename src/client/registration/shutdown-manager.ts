/**
 * Ties the registrations of a client to the graceful shutdown of their servers, and to signals.
 *
 * Invariant: a server closes only after the callers of all its registrations have been notified.
 * A client may register 100,000 ports, so it subscribes to signals once, and creates the shutdown
 * of a port only when it begins.
 */
import type { Time } from '../../common/lib/environment.js';
import { GracefulShutdown } from '../lifecycle/graceful-shutdown.js';
import type { Handovers } from '../lifecycle/handovers.js';
import { PortDrainer } from '../lifecycle/port-drainer.js';
import { getGracefulShutdown } from '../lifecycle/server-drainer.js';
import type { SignalSubscriber } from '../lifecycle/signals.js';
import type * as api from '../types.js';
import {
  PORT_WAIT_MS_DEFAULT,
  SHUTDOWN_TIMEOUT_MS_DEFAULT,
  SHUTDOWN_TOTAL_MS_MIN,
} from './limits.js';
import type { ServiceRegistration } from './registration.js';
import type { ResolvedTarget } from './resolve-target.js';

export interface ShutdownManagerDeps {
  readonly time: Time;
  readonly log: api.ClientLogger;
  readonly handovers: Handovers;
  /** The client's own deadline for the functions that run under its locks. */
  readonly shutdownTimeoutMs?: number | undefined;
  /** Called when the event loop is empty after a signal. */
  onBeforeExit(): void;
  /** Subscribes to SIGTERM and SIGINT, and returns a function that unsubscribes. */
  readonly onShutdownSignal?: (subscriber: SignalSubscriber) => () => void;
  /**
   * Closes the client. Called once a signal has ended all its registrations, if the application
   * does not handle the signal itself.
   */
  close(): Promise<void>;
}

interface Binding extends Omit<ResolvedTarget, 'fields' | 'defaults'> {
  readonly registration: ServiceRegistration;
  readonly close: (() => unknown) | undefined;
  readonly timeoutMs: number | undefined;
  readonly isStatic: boolean | undefined;
  readonly monitor: { stop(): void } | undefined;
  shutdown?: GracefulShutdown | undefined;
  leaveShutdown?: () => void;
  done?: Promise<void>;
}

export class ShutdownManager {
  readonly #deps: ShutdownManagerDeps;
  /** Includes ended registrations, because `shutdown()` still has to close their servers. */
  readonly #bindings = new WeakMap<ServiceRegistration, Binding>();
  readonly #registrations: ReadonlySet<ServiceRegistration>;
  readonly #signalBindings = new Set<Binding>();
  #unsubscribe: (() => void) | undefined;
  /** The longest `shutdownTimeoutMs` that any registration has set. */
  #longestTimeoutMs: number | undefined;

  constructor(deps: ShutdownManagerDeps, registrations: ReadonlySet<ServiceRegistration>) {
    this.#deps = deps;
    this.#registrations = registrations;
  }

  add(
    registration: ServiceRegistration,
    { server, adapter, boundAddress, boundPort }: ResolvedTarget,
    { close, shutdownTimeoutMs: timeoutMs, signals, static: isStatic }: api.RegisterOptions,
    monitor: Binding['monitor'],
  ): void {
    const binding = {
      registration,
      server,
      adapter,
      boundAddress,
      boundPort,
      close,
      timeoutMs,
      isStatic,
      monitor,
    };
    this.#bindings.set(registration, binding);
    if (timeoutMs !== undefined)
      this.#longestTimeoutMs = Math.max(this.#longestTimeoutMs ?? 0, timeoutMs);
    const shutdown = getServerShutdown(binding);
    if (shutdown !== undefined) this.#join(binding, shutdown);
    if (signals === false || isStatic === true) return;
    this.#signalBindings.add(binding);
    this.#unsubscribe ??= this.#subscribe();
  }

  /** Leaves the server of an ended registration running, unless its shutdown has begun. */
  readonly remove = (registration: ServiceRegistration): void => {
    const binding = this.#bindings.get(registration)!;
    binding.monitor?.stop();
    binding.leaveShutdown?.();
    if (binding.shutdown?.hasBegun === false) binding.shutdown = undefined;
    this.#signalBindings.delete(binding);
    if (this.#signalBindings.size > 0) return;
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
  };

  /** True if a registration is left that a signal shuts down. */
  get handlesSignals(): boolean {
    return this.#signalBindings.size > 0;
  }

  /** Time that the functions under the client's locks get to return in a shutdown. */
  get functionTimeoutMs(): number {
    return this.#deps.shutdownTimeoutMs ?? this.#longestTimeoutMs ?? SHUTDOWN_TIMEOUT_MS_DEFAULT;
  }

  isShutdownRequested(registration: ServiceRegistration): boolean {
    return this.#bindings.get(registration)!.done !== undefined;
  }

  readonly shutDown = (registration: ServiceRegistration): Promise<void> => {
    const binding = this.#bindings.get(registration)!;
    binding.done ??= this.#run(binding);
    return binding.done;
  };

  async #run(binding: Binding): Promise<void> {
    if (binding.shutdown === undefined && binding.server?.listening === false) return;
    if (!this.#registrations.has(binding.registration))
      binding.shutdown ??= this.#findShutdownByClose(binding);
    if (binding.shutdown?.hasBegun !== true) {
      const group = canClose(binding) ? this.#findGroup(binding) : [binding];
      const closeFunctions = new Set(group.flatMap(({ close }) => close ?? []));
      const shutdown =
        getServerShutdown(binding) ??
        new GracefulShutdown(() => new PortDrainer(closeFunctions), this.#deps.time);
      for (const other of group) if (other.shutdown === undefined) this.#join(other, shutdown);
    }
    await binding.shutdown!.end();
  }

  /** Returns the running shutdown that calls the binding's `close`, if any. */
  #findShutdownByClose({ close }: Binding): GracefulShutdown | undefined {
    if (close === undefined) return undefined;
    return [...this.#registrations]
      .map((registration) => this.#bindings.get(registration)!)
      .find((other) => other.close === close && other.shutdown !== undefined)?.shutdown;
  }

  /** Returns the binding, and the port registrations that lose their server when it closes. */
  #findGroup(binding: Binding): Binding[] {
    const ports = [...this.#registrations]
      .map((registration) => this.#bindings.get(registration)!)
      .filter(({ shutdown }) => shutdown === undefined);
    const { close } = binding;
    const owners = [binding, ...ports.filter((other) => close && other.close === close)];
    const addresses = new Map(owners.map((owner) => [owner.boundPort, owner.boundAddress]));
    const sharers = ports.filter(
      (other) =>
        addresses.has(other.boundPort) &&
        [undefined, addresses.get(other.boundPort)].includes(other.boundAddress) &&
        // The shutdown of a server object would not call the function.
        (close !== undefined || other.close === undefined),
    );
    // A static instance is deregistered only at its own request.
    return [...owners, ...sharers].filter((other) => other === binding || !other.isStatic);
  }

  #subscribe(): (() => void) | undefined {
    return this.#deps.onShutdownSignal?.({
      shutDown: async () => {
        this.#deps.handovers.begin();
        // A port without `close` comes last, because it may join the shutdown of its server.
        const bindings = [...this.#signalBindings].sort((a, b) => +canClose(b) - +canClose(a));
        const shutdowns = bindings.map(({ registration }) =>
          this.shutDown(registration).catch((error: unknown) => {
            const { service, id } = registration;
            this.#deps.log.error({ service, id, error }, 'the graceful shutdown failed');
          }),
        );
        await Promise.all(shutdowns);
      },
      releaseResources: async () => {
        if (this.#registrations.size === 0) await this.#deps.close();
      },
      onBeforeExit: () => this.#deps.onBeforeExit(),
    });
  }

  #join(binding: Binding, shutdown: GracefulShutdown): void {
    const { registration, monitor, timeoutMs } = binding;
    binding.shutdown = shutdown;
    binding.leaveShutdown = shutdown.add({
      announceDraining: () => {
        // A probe of the closing server would report the instance as DOWN.
        monitor?.stop();
        const handedOver = this.#deps.handovers.waitUntilDone(this.functionTimeoutMs);
        return Promise.allSettled([registration.announceDrain(), handedOver]);
      },
      remove: () => registration.close(),
      timeoutMs:
        timeoutMs ?? (canClose(binding) ? SHUTDOWN_TIMEOUT_MS_DEFAULT : PORT_WAIT_MS_DEFAULT),
      minTotalMs: timeoutMs === undefined && canClose(binding) ? SHUTDOWN_TOTAL_MS_MIN : 0,
    });
  }
}

function canClose({ server, adapter, close }: Binding): boolean {
  return (server ?? adapter ?? close) !== undefined;
}

function getServerShutdown({ server, adapter }: Binding): GracefulShutdown | undefined {
  return server === undefined ? adapter?.getShutdown() : getGracefulShutdown(server);
}
