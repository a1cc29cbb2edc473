/** One client's use of a shared view, with the authorization of its token. */

import type { CatalogState, CatalogWaitOptions } from '../../common/catalog/catalog-reader.js';
import { SERVICES_ROOT, servicePath } from '../../common/codec/instance.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import type { ViewSubscription } from '../../protocols/api/cache/materializer.js';
import { CACHE_TTL_MS } from './cached-reader.js';
import type { Lease } from './pool.js';
import type { SharedView } from './shared-view.js';
import type { Grant, TokenAuthorizer } from './token-authorizer.js';

const AUTHORIZATION_TIMEOUT_MS = 5_000;
const CATCH_UP_TIMEOUT_MS = 5_000;

export interface ReaderOptions<State extends object> {
  readonly time: Time;
  readonly view: Lease<SharedView<State>>;
  /** Undefined for a client without a token. */
  readonly authorizer: Lease<TokenAuthorizer> | undefined;
  /** The node that the client must be allowed to read. */
  readonly path: string;
  readonly onChange?: (() => void) | undefined;
  /** Set if the lookup names a region. */
  readonly region?: RegionScope<State> | undefined;
}

export interface RegionScope<State> {
  /** Returns the view's state as the lookup reads it. Throws if the region cannot be read. */
  apply(state: State): State;
  /** Fetches what `apply` needs to know about imports. Never rejects. */
  refresh?(state: State | undefined): Promise<unknown>;
}

export class ViewReader<State extends { readonly lastChangeRevision: number }>
  implements ViewSubscription<State>
{
  readonly view: SharedView<State>;
  readonly #options: ReaderOptions<State>;
  readonly #grants = new Map<string, Lease<Grant>>();
  readonly #waiters = new Set<() => void>();
  readonly #stopRefreshing: Cancel | undefined;
  readonly #onChange = (): void => {
    for (const waiter of [...this.#waiters]) waiter();
    this.#options.onChange?.();
  };

  constructor(options: ReaderOptions<State>) {
    this.#options = options;
    this.view = options.view.resource;
    this.view.restartIfEnded();
    this.view.listeners.add(this.#onChange);
    const refresh = options.region?.refresh;
    this.#stopRefreshing =
      refresh &&
      options.time.every(CACHE_TTL_MS, async () => {
        await refresh(undefined);
        if (this.view.listeners.has(this.#onChange)) this.#onChange();
      });
    try {
      this.requestGrant(options.path);
    } catch (error) {
      this.stop();
      throw error;
    }
  }

  async ready(): Promise<void> {
    await this.#waitUntil(() => this.view.isReady);
    const { region } = this.#options;
    if (region?.refresh) await region.refresh(this.view.lastState);
    await this.awaitGrants();
  }

  getState(): State {
    const denial = this.getDenial(this.#options.path);
    if (denial !== undefined) throw denial;
    return this.getViewState();
  }

  /** Returns the state once the view is ready and the token is authorized. */
  async read(): Promise<State> {
    await this.ready();
    return this.getState();
  }

  protected getViewState(): State {
    const state = this.view.getState();
    return this.#options.region?.apply(state) ?? state;
  }

  /** Resolves when the state differs from the client's, reads fail, or the wait ends. */
  async waitForChange({ after, waitMs, signal }: CatalogWaitOptions): Promise<void> {
    const hasChanged = () => {
      try {
        return this.getState().lastChangeRevision !== after;
      } catch {
        return true;
      }
    };
    await this.#waitUntil(hasChanged, waitMs, signal);
  }

  /** Returns the state once it has reached `revision`. Rejects with BEHIND if that takes too long. */
  async readAtLeast(revision: number): Promise<State> {
    const isReached = () => this.getState().lastChangeRevision >= revision;
    const dueMs = this.#options.time.nowMs() + CATCH_UP_TIMEOUT_MS;
    while (!isReached()) {
      const waitMs = dueMs - this.#options.time.nowMs();
      const text = `the agent has not yet caught up with revision ${revision}: retry the request`;
      if (waitMs <= 0) throw new RollcallError('BEHIND', text);
      await this.waitForChange({ after: this.getState().lastChangeRevision, waitMs });
    }
    return this.getState();
  }

  stop(): void {
    this.#stopRefreshing?.();
    this.view.listeners.delete(this.#onChange);
    for (const { resource, release } of this.#grants.values()) {
      resource.listeners.delete(this.#onChange);
      release();
    }
    this.#options.authorizer?.release();
    this.#options.view.release();
  }

  protected requestGrant(path: string): void {
    const { authorizer } = this.#options;
    if (authorizer === undefined || this.#grants.has(path)) return;
    const lease = authorizer.resource.acquire(path);
    lease.resource.listeners.add(this.#onChange);
    this.#grants.set(path, lease);
  }

  protected getDenial(path: string): RollcallError | undefined {
    return this.#grants.get(path)?.resource.denial;
  }

  protected isGranted(path: string): boolean {
    return this.#grants.has(path) && this.getDenial(path) === undefined;
  }

  /**
   * Waits for the cluster's decisions. While the cluster is unreachable, a token that it has not
   * rejected reads what a client without a token may read.
   */
  protected async awaitGrants(): Promise<void> {
    const isDecided = () =>
      [...this.#grants.values()].every(({ resource }) => !resource.isPending) ||
      !this.view.isCurrent;
    await this.#waitUntil(isDecided, AUTHORIZATION_TIMEOUT_MS);
    if (isDecided()) return;
    const text = `the cluster did not authorize the token within ${AUTHORIZATION_TIMEOUT_MS} ms: retry`;
    throw new RollcallError('UNAVAILABLE', text);
  }

  async #waitUntil(isDone: () => boolean, waitMs?: number, signal?: AbortSignal): Promise<void> {
    if (isDone() || signal?.aborted) return;
    let finish = (): void => {};
    const promise = new Promise<void>((resolve) => {
      finish = () => resolve();
    });
    const waiter = () => isDone() && finish();
    const cancelTimer = waitMs === undefined ? undefined : this.#options.time.after(waitMs, finish);
    this.#waiters.add(waiter);
    signal?.addEventListener('abort', finish);
    await promise;
    cancelTimer?.();
    this.#waiters.delete(waiter);
    signal?.removeEventListener('abort', finish);
  }
}

/** Reads all services. A token that may not read all of them is authorized for each. */
export class CatalogViewReader extends ViewReader<CatalogState> {
  readonly #allowsEmpty: boolean;

  constructor(options: ReaderOptions<CatalogState>, allowsEmpty: boolean) {
    super(options);
    this.#allowsEmpty = allowsEmpty;
  }

  /**
   * Returns the state whose services were authorized. A newer one could have a further service, and
   * a client that got its revision without that service would never be notified of it.
   */
  override async read(): Promise<CatalogState> {
    await this.ready();
    if (!this.#isRestricted) return super.getState();
    const state = this.getViewState();
    for (const name of state.services.keys()) this.requestGrant(servicePath(name));
    await this.awaitGrants();
    return this.#isRestricted ? this.#selectGranted(state) : super.getState();
  }

  override getState(): CatalogState {
    return this.#isRestricted ? this.#selectGranted(this.getViewState()) : super.getState();
  }

  #selectGranted(state: CatalogState): CatalogState {
    const services = new Map(
      [...state.services].filter(([name]) => this.isGranted(servicePath(name))),
    );
    // An empty list would suggest that the services are gone.
    if (!this.#allowsEmpty && services.size === 0 && state.services.size > 0)
      throw this.getDenial(SERVICES_ROOT);
    return { ...state, services };
  }

  get #isRestricted(): boolean {
    return this.getDenial(SERVICES_ROOT)?.code === 'DENIED';
  }
}
