/**
 * Keeps the registry in step with the labeled containers of an engine. The list and the events say
 * which containers to inspect. An instance changes only on the engine's statement about that
 * container, so an error, a timeout or an empty list deregisters nothing.
 */
import { runPeriodically } from '../../common/health/check-loop.js';
import { isRollcallError, messageWithoutCode } from '../../common/model/errors.js';
import type { AgentContext } from '../context.js';
import type { ContainerServices } from '../registry/container-services.js';
import {
  describeCrash,
  getName,
  hasEnded,
  isOneOff,
  isRunning,
  toService,
} from './container-definition.js';
import {
  type Container,
  type ContainerEvent,
  EngineClient,
  SERVICE_LABEL,
} from './engine-client.js';
import {
  CONTAINERS_MAX,
  INSPECT_INTERVAL_MS,
  INSPECTIONS_MAX,
  LIST_INTERVAL_MS,
  STOPPING_MS_MAX,
  TOKEN_INTERVAL_MS,
} from './limits.js';

export interface ContainerWatcherDeps
  extends Pick<AgentContext, 'settings' | 'time' | 'logger' | 'connect'> {
  readonly socketPath: string;
  readonly services: ContainerServices;
  /** Returns the token to register with, which is never empty, or throws. */
  readToken(): string;
}

interface WatchedContainer {
  readonly id: string;
  /** The Unix time in milliseconds at which the engine last sent each signal. */
  readonly signalTimes: Map<number, number>;
  /** The result of the last successful inspection, and the container's exit if one has followed. */
  details?: Container | undefined;
  isListed?: boolean;
  /** The number of lists after which it is inspected again. */
  listsUntilDue: number;
  /** Why it cannot be registered. */
  rejection?: string | undefined;
}

export class ContainerWatcher {
  readonly #deps: ContainerWatcherDeps;
  readonly #engine: EngineClient;
  readonly #containers = new Map<string, WatchedContainer>();
  readonly #queue = new Set<WatchedContainer>();
  readonly #inspecting = new Set<WatchedContainer>();
  /** The descriptions of the requests whose last attempt failed. */
  readonly #failures = new Set<string>();
  readonly #controller = new AbortController();
  #token: string;
  #isTokenUnusable = false;

  /** Starts to watch, without waiting for the engine. */
  constructor(deps: ContainerWatcherDeps) {
    this.#deps = deps;
    this.#token = deps.readToken();
    this.#engine = new EngineClient(deps.socketPath, deps.time);
    const schedule = { time: deps.time, getIntervalMs: () => LIST_INTERVAL_MS };
    void runPeriodically(() => this.#watchEvents(), schedule, this.#controller.signal);
    void runPeriodically(() => this.#list(), schedule, this.#controller.signal);
    const tokenSchedule = { time: deps.time, getIntervalMs: () => TOKEN_INTERVAL_MS };
    void runPeriodically(() => this.#refreshToken(), tokenSchedule, this.#controller.signal);
  }

  get isEngineUnreadable(): boolean {
    return this.#failures.size > 0;
  }

  get hasInvalidContainer(): boolean {
    return [...this.#containers.values()].some(({ rejection }) => rejection !== undefined);
  }

  /** Stops watching, and leaves the instances as they are. */
  close(): void {
    this.#controller.abort();
    this.#engine.close();
    this.#failures.clear();
    this.#containers.clear();
  }

  async #list(): Promise<void> {
    await this.#attempt('list the containers', async () => {
      const listed = new Set(await this.#engine.list());
      for (const id of [...this.#deps.services.ids, ...listed]) this.#watch(id);
      for (const container of this.#containers.values()) {
        const isListed = listed.has(container.id);
        if (this.#deps.services.needsInspection(container.id)) container.listsUntilDue = 0;
        if (--container.listsUntilDue > 0 && container.isListed === isListed) continue;
        container.isListed = isListed;
        container.listsUntilDue = INSPECT_INTERVAL_MS / LIST_INTERVAL_MS;
        this.#queue.add(container);
      }
      this.#startInspections();
      if (listed.size > CONTAINERS_MAX)
        throw new Error(`${listed.size} are labeled, and only ${CONTAINERS_MAX} are registered`);
    });
  }

  /** Past events show the stops that began while the agent was not connected. */
  async #watchEvents(): Promise<void> {
    const request = 'watch the events';
    await this.#attempt(request, async () => {
      const events = await this.#engine.openEvents(this.#deps.time.wallMs() - STOPPING_MS_MAX);
      this.#failures.delete(request);
      for (const container of this.#containers.values()) container.listsUntilDue = 0;
      for await (const event of events) this.#onEvent(event);
    });
  }

  #onEvent({ Type, Action, Actor, timeNano }: ContainerEvent): void {
    if (Action.startsWith('exec')) return;
    // The actor of `connect` and `disconnect` is the network in Docker, and the container in Podman.
    const id = (Type === 'network' && Actor.Attributes.container) || Actor.ID;
    const container =
      SERVICE_LABEL in Actor.Attributes ? this.#watch(id) : this.#containers.get(id);
    if (container === undefined) return;
    if (Action === 'start') container.signalTimes.clear();
    if (Action === 'kill' && Actor.Attributes.signal !== undefined) {
      container.signalTimes.set(Number(Actor.Attributes.signal), timeNano / 1e6);
      const { details, signalTimes } = container;
      // The details may be old, so they can end an instance but not confirm it.
      if (details !== undefined && !isRunning(details, signalTimes, this.#deps.time.wallMs()))
        void this.#apply(container);
    }
    // Docker gives the address to the next container, which would pass this one's port check.
    const { details } = container;
    if (Action === 'die' && details && timeNano / 1e6 > Date.parse(details.State.StartedAt)) {
      const ExitCode = Number(Actor.Attributes.exitCode ?? 0);
      container.details = { ...details, State: { ...details.State, Status: 'exited', ExitCode } };
      void this.#apply(container);
    }
    // It is inspected now and after the next list, because an event may precede its change.
    container.listsUntilDue = 0;
    this.#queue.add(container);
    this.#startInspections();
  }

  #watch(id: string): WatchedContainer | undefined {
    if (!this.#containers.has(id) && this.#containers.size < CONTAINERS_MAX)
      this.#containers.set(id, { id, signalTimes: new Map(), listsUntilDue: 0 });
    return this.#containers.get(id);
  }

  /** A container has one inspection at a time, so an old result never replaces a newer one. */
  #startInspections(): void {
    for (const container of this.#queue) {
      if (this.#inspecting.size >= INSPECTIONS_MAX || this.#controller.signal.aborted) return;
      if (this.#inspecting.has(container)) continue;
      this.#queue.delete(container);
      this.#inspecting.add(container);
      void this.#inspect(container).then(() => {
        this.#inspecting.delete(container);
        this.#startInspections();
      });
    }
  }

  async #inspect(container: WatchedContainer): Promise<void> {
    const { id } = container;
    const isRead = await this.#attempt(`inspect the container ${id}`, async () => {
      container.details = await this.#engine.inspect(id);
    });
    if (!isRead) {
      container.listsUntilDue = 0;
      return;
    }
    await this.#apply(container);
    if (hasEnded(container.details) && !this.#queue.has(container)) this.#containers.delete(id);
  }

  async #apply(container: WatchedContainer): Promise<void> {
    const { services, settings, time, socketPath } = this.#deps;
    const { id, details, signalTimes } = container;
    try {
      if (
        details !== undefined &&
        !isOneOff(details) &&
        isRunning(details, signalTimes, time.wallMs())
      ) {
        const service = toService(details, settings);
        await services.set(id, { ...service, file: socketPath, token: this.#token });
      } else
        await services.remove(id, details && describeCrash(details, signalTimes, time.wallMs()));
      container.rejection = undefined;
    } catch (error) {
      this.#logRejection(container, error as Error);
      // A container may have lost its port or its network. If the registry is busy, the next
      // inspection retries.
      if (isRollcallError(error, 'INVALID_ARGUMENT')) await services.remove(id).catch(() => {});
    }
  }

  #logRejection(container: WatchedContainer, error: Error): void {
    const rejection = isRollcallError(error) ? messageWithoutCode(error) : error.message;
    if (rejection === container.rejection || this.#controller.signal.aborted) return;
    container.rejection = rejection;
    const name = container.details === undefined ? container.id : getName(container.details);
    this.#deps.logger.error(
      { event: 'agent.container_invalid', container: name },
      `cannot register the container ${name}: ${rejection}`,
    );
  }

  /** The cluster must know a new token first, because a wrong one would deregister all instances. */
  async #refreshToken(): Promise<void> {
    try {
      const token = this.#deps.readToken();
      if (token !== this.#token) {
        const client = this.#deps.connect({ token });
        await client.admin.access
          .explain({ verb: 'read', path: '/' })
          .finally(() => client.close());
        this.#token = token;
        for (const container of this.#containers.values()) container.listsUntilDue = 0;
      }
      this.#isTokenUnusable = false;
    } catch (error) {
      const text = `cannot use --containers-token-file, so its last token stays in use: ${(error as Error).message}`;
      if (!this.#isTokenUnusable) this.#deps.logger.warn({ event: 'agent.config_invalid' }, text);
      this.#isTokenUnusable = true;
    }
  }

  /** Returns whether the request succeeded. It logs only the first of consecutive failures. */
  async #attempt(request: string, run: () => Promise<void>): Promise<boolean> {
    try {
      await run();
      this.#failures.delete(request);
      return true;
    } catch (error) {
      if (this.#failures.has(request) || this.#controller.signal.aborted) return false;
      this.#failures.add(request);
      this.#deps.logger.warn(
        { event: 'agent.engine_unreadable' },
        `cannot ${request} at ${this.#deps.socketPath}, and will retry: ${(error as Error).message}; check that the engine runs, and that the agent's user may open its socket`,
      );
      return false;
    }
  }
}
