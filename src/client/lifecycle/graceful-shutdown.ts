/**
 * Graceful shutdown of an application server, whether it is triggered by the application, a
 * framework, another signal handler or Rollcall. It runs once, in this order:
 *
 * 1. Responses begin to signal that their connection will close (`ServerDrainer.begin`).
 * 2. Every registration becomes DRAINING and waits for its callers, and after a signal for the
 *    client's `Handovers`. The server still accepts requests, and the application's calls that
 *    would close it are deferred.
 * 3. The server accepts its listen backlog, and stops listening (`ServerDrainer.finish`). It stops
 *    earlier only if another server in this process needs the port.
 * 4. The registrations are removed when the last connection has closed, or after one second.
 * 5. The framework that owns the server closes, once the last request has been served.
 *
 * A close by the application runs steps 1 to 4. `end` also runs step 5, and destroys the
 * connections that are still open when the timeout has passed since step 3.
 */
import type { Time } from '../../common/lib/environment.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { startTimer, withTimeout } from '../../common/lib/time/timeout.js';
import { DRAIN_WAIT_MS_MIN } from '../../common/model/limits.js';
import { DRAIN_IDLE_MS_MAX } from './limits.js';

/**
 * A service registration that takes part in its server's graceful shutdown: it is first marked as
 * draining and later removed.
 */
export interface ShutdownParticipant {
  /**
   * Announces that the server is draining. Resolves, in bounded time, when callers have been
   * notified or cannot be.
   */
  announceDraining(): Promise<unknown>;
  /** Deregisters the instance, so that no more callers are routed to it. */
  remove(): Promise<void>;
  /** Time that active requests get to finish. The longest of all participants applies. */
  readonly timeoutMs: number;
  /** Requests are not aborted sooner than this after the shutdown has begun. Default: 0. */
  readonly minTotalMs?: number;
}

/** Drains and closes one kind of server. */
export interface ServerDrainer {
  /**
   * Starts draining: responses signal that the connection will close, but all requests are still
   * served.
   */
  begin(): void;
  /** Accepts the connections in the listen backlog, which closing the listener would reset. */
  acceptBacklog?(timeoutMs: number): Promise<void>;
  /**
   * Stops accepting connections. Resolves when the last connection has closed or `forceClose` was
   * called. An idle connection is kept for at least `quietMs`. Calls `onOnlyStreams` if only
   * upgraded connections and event streams are left.
   */
  finish(quietMs: number, onOnlyStreams: () => void): Promise<void>;
  /** Destroys the connections that are still open. */
  forceClose(): void;
  /** Removes the drainer's hooks and leaves the server running. */
  detach(): void;
  /** Closes the framework that owns the server, after the server has drained. */
  closeApplication?(): Promise<void>;
}

export interface ServerDrainerHooks {
  /** Call this when other code closes the server. That close call is deferred until `finish`. */
  readonly onCloseCalled: () => void;
  /**
   * Call this when another server in this process needs the port. The server then stops listening
   * immediately, even if its clients have not been notified.
   */
  readonly onPortNeeded: () => void;
  /** Resolves when the server has been deregistered. */
  readonly deregistered: Promise<void>;
  /**
   * Resolves when the server has drained, or at the latest when its idle connections have expired.
   * Closing the application may be what ends the remaining requests.
   */
  readonly waitForCallers: () => Promise<unknown>;
}

/** Maximum time that a server stays registered after it has stopped listening. */
const DEREGISTER_DELAY_MS_MAX = 1_000;
/**
 * Maximum time that closing a server waits for deregistration, in case the cluster is unreachable.
 */
const DEREGISTER_WAIT_MS_MAX = 250;

export class GracefulShutdown {
  readonly #drainer: ServerDrainer;
  readonly #time: Time;
  readonly #participants = new Set<ShutdownParticipant>();
  readonly #stopped = Promise.withResolvers<void>();
  readonly #deregistered = Promise.withResolvers<void>();
  readonly #drained = Promise.withResolvers<void>();
  #ended: Promise<void> | undefined;
  #finished: Promise<void> | undefined;
  #completed: Promise<void> | undefined;
  #timeoutMs = 0;
  #earliestAbortAtMs = 0;
  #isDetached = false;

  constructor(
    createDrainer: (hooks: ServerDrainerHooks) => ServerDrainer,
    time: Time = systemTime,
  ) {
    this.#time = time;
    this.#drainer = createDrainer({
      // Only `end` has a caller to whom it can report an error.
      onCloseCalled: () => void this.#begin().catch(() => undefined),
      onPortNeeded: () => void this.#finish(),
      deregistered: this.#deregistered.promise,
      waitForCallers: () =>
        this.#deregistered.promise.then(() => withTimeout(time, DRAIN_IDLE_MS_MAX, this.drained)),
    });
  }

  /**
   * Resolves when the server is deregistered and has served its last request. Upgraded connections
   * and event streams may still be open, because the application's shutdown hooks end them.
   */
  get drained(): Promise<void> {
    return this.#deregistered.promise.then(() => this.#drained.promise);
  }

  get hasBegun(): boolean {
    return this.#ended !== undefined;
  }

  /** False once the shutdown has begun, or its last participant has left. */
  get acceptsParticipants(): boolean {
    return !this.hasBegun && !this.#isDetached;
  }

  /** Adds a participant. Returns a function that removes it. */
  add(participant: ShutdownParticipant): () => void {
    this.#participants.add(participant);
    return () => {
      const wasRegistered = this.#participants.delete(participant);
      if (!wasRegistered || this.#participants.size > 0 || this.hasBegun) return;
      this.#isDetached = true;
      this.#drainer.detach();
    };
  }

  /**
   * Shuts the server down and resolves when that is complete. Connections that are still open at
   * the timeout are destroyed. Rejects, after the last step, if closing or deregistering failed.
   */
  end(): Promise<void> {
    this.#completed ??= this.#complete();
    return this.#completed;
  }

  async #complete(): Promise<void> {
    const shutdownPromise = this.#begin();
    await this.#stopped.promise;
    const waitMs = Math.max(this.#timeoutMs, this.#earliestAbortAtMs - this.#time.nowMs());
    const cancel = startTimer(this.#time, waitMs, () => this.#drainer.forceClose());
    const closePromise = this.drained.then(async () => {
      const closed = this.#drainer.closeApplication?.();
      if (closed !== undefined) await withTimeout(this.#time, this.#timeoutMs, closed);
    });
    const results = await Promise.allSettled([closePromise, shutdownPromise.finally(cancel)]);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  #begin(): Promise<void> {
    this.#ended ??= this.#runShutdown();
    return this.#ended;
  }

  async #runShutdown(): Promise<void> {
    const participants = [...this.#participants];
    this.#timeoutMs = participants.reduce((max, { timeoutMs }) => Math.max(max, timeoutMs), 0);
    const minTotalMs = participants.reduce((max, it) => Math.max(max, it.minTotalMs ?? 0), 0);
    this.#earliestAbortAtMs = this.#time.nowMs() + minTotalMs;
    this.#drainer.begin();
    await Promise.allSettled(participants.map((participant) => participant.announceDraining()));
    await this.#drainer.acceptBacklog?.(DRAIN_WAIT_MS_MIN);
    const connectionsClosedPromise = Promise.allSettled([this.#finish()]);
    this.#stopped.resolve();
    await withTimeout(this.#time, DEREGISTER_DELAY_MS_MAX, connectionsClosedPromise);
    const deregistrationPromise = Promise.allSettled(
      participants.map((participant) => participant.remove()),
    );
    await withTimeout(this.#time, DEREGISTER_WAIT_MS_MAX, deregistrationPromise);
    this.#deregistered.resolve();
    const results = await Promise.all([connectionsClosedPromise, deregistrationPromise]);
    for (const result of results.flat()) if (result.status === 'rejected') throw result.reason;
  }

  #finish(): Promise<void> {
    const { resolve } = this.#drained;
    this.#finished ??= this.#drainer.finish(DRAIN_WAIT_MS_MIN, resolve).finally(resolve);
    return this.#finished;
  }
}
