/** The agent's clients and sessions: one for each identity that has registered an instance. */
import type { InternalClient } from '../../client/api/internal.js';
import type { StoredSession } from '../../client/index.js';
import { equalJitterDelayMs } from '../../lib/backoff.js';
import { systemRandom } from '../../lib/system-random.js';
import { sleep } from '../../lib/time/timeout.js';
import { isRollcallError } from '../../model/errors.js';
import { formatAgentLabel } from '../../model/session.js';
import type { AgentContext } from '../context.js';
import {
  AUTH_POLL_MS,
  type DesiredInstance,
  InstanceSync,
  type InstanceSyncDeps,
  isRefusal,
  RETRY_BACKOFF,
  toRollcallError,
} from './instance-sync.js';
import type { StateFiles } from './state-files.js';

export interface SessionFile {
  /** Undefined stands for the agent's own credentials. */
  readonly token: string | undefined;
  readonly session: StoredSession;
}

/** The session of one identity. */
export class IdentitySession {
  readonly #context: AgentContext;
  readonly #files: StateFiles<SessionFile>;
  readonly #token: string | undefined;
  readonly #client: InternalClient;
  readonly #sessionOptions: InstanceSyncDeps['sessionOptions'];
  readonly #syncs = new Set<InstanceSync>();
  readonly #closeController = new AbortController();
  /** True while the session may have instances of an earlier run that no longer exist. */
  #needsPruning: boolean;
  #isStoreReleased = false;

  constructor(
    context: AgentContext,
    files: StateFiles<SessionFile>,
    { token, session: stored }: { readonly token: string | undefined; session?: StoredSession },
  ) {
    const { host, sessionTimeoutMs } = context.settings;
    this.#context = context;
    this.#files = files;
    this.#token = token;
    this.#sessionOptions = { sessionTimeoutMs, graceMs: 0 };
    this.#needsPruning = stored !== undefined;
    let current = stored;
    const save = async (session: StoredSession | undefined): Promise<void> => {
      current = session;
      if (!this.#isStoreReleased) await files.tryWrite(token ?? '', session && { token, session });
    };
    const sessionStore = { load: () => current, save };
    this.#client = context.connect({ token, sessionStore, label: formatAgentLabel(host) });
    if (token !== undefined) void this.#detectRevocation();
  }

  /** The agent's own session is always open, so that `rollcall hosts` lists the agent. */
  get isUnused(): boolean {
    return this.#token !== undefined && this.#syncs.size === 0 && !this.#needsPruning;
  }

  add(
    desired: DesiredInstance,
    listener: Pick<InstanceSyncDeps, 'onError' | 'onEnded'>,
    predecessor: Promise<void> | undefined,
  ): InstanceSync {
    const deps = {
      ...listener,
      time: this.#context.time,
      client: this.#client,
      sessionOptions: this.#sessionOptions,
    };
    const sync = new InstanceSync(deps, desired, predecessor);
    this.#syncs.add(sync);
    return sync;
  }

  async remove(sync: InstanceSync): Promise<void> {
    await sync.remove();
    this.#syncs.delete(sync);
  }

  /** Deregisters the instances of an earlier run, once all current ones have been adopted. */
  async prune(): Promise<void> {
    const { signal } = this.#closeController;
    if (!this.#needsPruning && this.#token !== undefined) return;
    for (let attempts = 0; !signal.aborted && !(await this.#tryPrune()); attempts++) {
      const delayMs = equalJitterDelayMs(RETRY_BACKOFF, attempts, systemRandom);
      await sleep(this.#context.time, delayMs, signal);
    }
    this.#needsPruning = false;
  }

  /** Drains the instances, deregisters them and closes the session. */
  async leave(): Promise<void> {
    this.#closeController.abort();
    await Promise.all([...this.#syncs].map((sync) => sync.remove({ drain: true })));
    await this.#client.close();
  }

  /** Closes an unused session. Its file is given up at once, because a successor may need it. */
  async close(): Promise<void> {
    this.#closeController.abort();
    this.#isStoreReleased = true;
    await Promise.all([this.#files.tryWrite(this.#token ?? '', undefined), this.#client.close()]);
  }

  /** Disconnects, and leaves the session and its instances for the next run. */
  async detach(): Promise<void> {
    this.#closeController.abort();
    // The client goes first, because it would roll back a registration that is aborted.
    const detached = this.#client.detach();
    for (const sync of this.#syncs) sync.stop();
    await detached;
  }

  async #tryPrune(): Promise<boolean> {
    if ([...this.#syncs].some(({ isPending }) => isPending)) return false;
    try {
      await this.#client.pruneResumed(this.#sessionOptions);
      return true;
    } catch (error) {
      // The cluster itself removes the instances of a token that it refuses.
      return this.#token !== undefined && isRefusal(toRollcallError(error));
    }
  }

  /**
   * A member closes the connections of a revoked token. A registration would notice that only after
   * the session timeout.
   */
  async #detectRevocation(): Promise<void> {
    const { signal } = this.#closeController;
    for await (const state of this.#client.states()) {
      for (let isDegraded = state === 'DEGRADED'; isDegraded && !signal.aborted; ) {
        await this.#client.ready().catch((error) => {
          if (!isRollcallError(error, 'UNAUTHENTICATED')) return;
          for (const sync of this.#syncs) sync.reportError(error);
        });
        isDegraded = this.#client.state === 'DEGRADED';
        if (isDegraded) await sleep(this.#context.time, AUTH_POLL_MS, signal);
      }
    }
  }
}

export class Sessions {
  readonly #context: AgentContext;
  readonly #files: StateFiles<SessionFile>;
  /** By token. */
  readonly #sessions = new Map<string | undefined, IdentitySession>();
  readonly #closing = new Set<Promise<void>>();
  #isStopped = false;

  constructor(
    context: AgentContext,
    files: StateFiles<SessionFile>,
    stored: readonly SessionFile[],
  ) {
    this.#context = context;
    this.#files = files;
    for (const file of stored)
      this.#sessions.set(file.token, new IdentitySession(context, files, file));
    this.get(undefined);
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** Throws if the token cannot be sent to the cluster. */
  get(token: string | undefined): IdentitySession {
    const session =
      this.#sessions.get(token) ?? new IdentitySession(this.#context, this.#files, { token });
    this.#sessions.set(token, session);
    return session;
  }

  prune(): void {
    for (const [token, session] of this.#sessions)
      void session.prune().then(() => this.closeIfUnused(token));
  }

  closeIfUnused(token: string | undefined): void {
    const session = this.#sessions.get(token);
    if (this.#isStopped || session?.isUnused !== true) return;
    this.#sessions.delete(token);
    const closing = session.close().finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }

  async stop(mode: 'leave' | 'detach'): Promise<void> {
    this.#isStopped = true;
    const stopping = [...this.#sessions.values()].map((session) => session[mode]());
    await Promise.all([...stopping, ...this.#closing]);
    await this.#files.flush();
  }
}
