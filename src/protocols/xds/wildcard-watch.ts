/**
 * The services of one stream's wildcard subscriptions: those that have instances and that the client
 * may read. A client deletes a cluster that a response leaves out, so a service stays listed for a
 * minute after its last instance, which covers a restart and a restore.
 */
import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import { HOSTS_SERVICE } from '../../common/model/host-checks.js';
import { RESTORED_SESSION_MS } from '../../common/model/limits.js';
import type { XdsBackend, XdsClient } from './backend.js';
import { RESOURCE_NAMES_MAX, WILDCARD_INTERVAL_MS, WILDCARD_WAIT_MS } from './limits.js';

interface Options {
  readonly backend: XdsBackend;
  readonly time: Time;
  readonly client: XdsClient;
  /** Called after every read of the catalog. */
  readonly onRead: (haveServicesChanged: boolean) => void;
  readonly onError: (error: unknown) => void;
}

export class WildcardWatch {
  /** The result of the last read. Undefined until the first has completed. */
  catalog: CatalogState | undefined;
  readonly #options: Options;
  /** The listed services, each with the time since which the catalog has lacked it, if it does. */
  readonly #absentSinceMs = new Map<string, number | undefined>();
  /** The services whose watch was denied, until the catalog has them again. */
  readonly #denied = new Set<string>();
  /** Aborted to make the current or the next read return without waiting. */
  #wait = new AbortController();
  #cancelTimer: Cancel | undefined;
  #isClosed = false;

  constructor(options: Options) {
    this.#options = options;
    void this.#read();
  }

  get services(): readonly string[] {
    return [...this.#absentSinceMs.keys()];
  }

  isDenied(service: string): boolean {
    return this.#denied.has(service);
  }

  /**
   * Records a denial. Only the next read removes the service, because that read fails if the whole
   * token was revoked, and the client then keeps its clusters. Returns false if there are too many.
   */
  tryRecordDenial(service: string): boolean {
    if (this.#denied.size >= RESOURCE_NAMES_MAX) return false;
    this.#denied.add(service);
    this.refresh();
    return true;
  }

  /** Reads the catalog again even if it does not change. */
  refresh(): void {
    this.#wait.abort();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
    this.#wait.abort();
  }

  async #read(): Promise<void> {
    const { backend, time, client, onRead, onError } = this.#options;
    try {
      const catalog = await backend.waitForCatalog(client, {
        after: this.catalog?.lastChangeRevision ?? 0,
        waitMs: WILDCARD_WAIT_MS,
        signal: this.#wait.signal,
        allowsEmpty: true,
      });
      if (this.#isClosed) return;
      this.#wait = new AbortController();
      this.#cancelTimer = time.after(WILDCARD_INTERVAL_MS, () => void this.#read());
      onRead(this.#apply(catalog));
    } catch (error) {
      if (!this.#isClosed) onError(error);
    }
  }

  /** Returns whether the listed or the denied services have changed. */
  #apply(catalog: CatalogState): boolean {
    const { services } = catalog;
    if (services.size > RESOURCE_NAMES_MAX)
      throw new RollcallError(
        'QUOTA_EXCEEDED',
        `the wildcard matches ${services.size} services, and the limit is ${RESOURCE_NAMES_MAX}: use a token that reads fewer, or name the clusters`,
      );
    this.catalog = catalog;
    const listed = this.#absentSinceMs;
    const nowMs = this.#options.time.nowMs();
    let hasChanged = false;
    for (const service of services.keys()) {
      if (this.#denied.delete(service)) hasChanged = true;
      if (service === HOSTS_SERVICE) continue;
      if (!listed.has(service)) hasChanged = true;
      listed.set(service, undefined);
    }
    for (const [service, sinceMs = nowMs] of listed) {
      if (services.has(service)) continue;
      const isExpired = nowMs - sinceMs >= RESTORED_SESSION_MS;
      if (isExpired || this.isDenied(service) || listed.size > RESOURCE_NAMES_MAX) {
        listed.delete(service);
        hasChanged = true;
      } else listed.set(service, sinceMs);
    }
    return hasChanged;
  }
}
