/** The service watches of one ADS stream, with the last state of each. */
import type { SharedBudget } from '../../admission/fair-share.js';
import type { ServiceState } from '../../catalog/catalog-reader.js';
import type { Time } from '../../lib/environment.js';
import { overloadedError, RollcallError } from '../../model/errors.js';
import type { ServiceWatch, XdsBackend, XdsClient } from './backend.js';

interface Options {
  readonly backend: XdsBackend;
  readonly time: Time;
  /** The count of watches across all streams. */
  readonly budget: SharedBudget;
  readonly client: XdsClient;
  readonly quotaKey: string;
  /** Called when a state may have changed. */
  readonly onChange: () => void;
  readonly onError: (error: unknown) => void;
}

interface Entry {
  readonly watch: ServiceWatch;
  isReady: boolean;
  hasChanged: boolean;
  state: ServiceState | undefined;
}

export class ServiceWatches {
  readonly #options: Options;
  readonly #entries = new Map<string, Entry>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Watches exactly these services. */
  set(services: ReadonlySet<string>): void {
    for (const service of this.#entries.keys()) if (!services.has(service)) this.#stop(service);
    for (const service of services) if (!this.#entries.has(service)) this.#start(service);
  }

  /** Returns undefined while the state is loading. Throws if the watch has failed. */
  getState(service: string): ServiceState | undefined {
    const entry = this.#entries.get(service);
    if (entry === undefined || !entry.isReady || !entry.hasChanged) return entry?.state;
    entry.hasChanged = false;
    try {
      entry.state = entry.watch.getState();
    } catch (error) {
      // A member closes its views when the access rules change, which must not end the stream.
      const wasClosed = error instanceof RollcallError && error.code === 'UNAVAILABLE';
      if (!wasClosed || entry.state === undefined) throw error;
      this.#restart(service, entry);
    }
    return entry.state;
  }

  /** Reads all states again, because their revisions advance without a notification. */
  invalidate(): void {
    for (const entry of this.#entries.values()) entry.hasChanged = true;
  }

  get services(): ReadonlySet<string> {
    return new Set(this.#entries.keys());
  }

  close(): void {
    this.set(new Set());
  }

  #start(service: string): void {
    const { backend, budget, client, quotaKey, onChange, onError } = this.#options;
    if (budget.usageByKey.get(quotaKey) >= budget.share)
      throw overloadedError('this client subscribes to too many services: subscribe to fewer');
    let entry: Entry | undefined;
    const isActive = () => entry !== undefined && this.#entries.get(service) === entry;
    const watch = backend.watchService(service, client, () => {
      if (!isActive()) return;
      entry!.hasChanged = true;
      onChange();
    });
    entry = { watch, isReady: false, hasChanged: true, state: undefined };
    this.#entries.set(service, entry);
    this.#count(1);
    watch.ready().then(
      () => {
        entry.isReady = true;
        if (isActive()) onChange();
      },
      (error: unknown) => isActive() && onError(error),
    );
  }

  #stop(service: string): void {
    const { watch } = this.#entries.get(service)!;
    this.#entries.delete(service);
    this.#count(-1);
    watch.stop();
  }

  /** Replaces a watch later, because the member's API must not be called from its callbacks. */
  #restart(service: string, entry: Entry): void {
    entry.isReady = false;
    entry.state = undefined;
    this.#options.time.defer(() => {
      if (this.#entries.get(service) !== entry) return;
      try {
        this.#stop(service);
        this.#start(service);
      } catch (error) {
        this.#options.onError(error);
      }
    });
  }

  #count(delta: number): void {
    const { budget, quotaKey } = this.#options;
    budget.used += delta;
    budget.usageByKey.add(quotaKey, delta);
  }
}
