/**
 * The service watches of one ADS stream, with the last state of each. There is one for each resource
 * name, so that the budget also bounds the names that differ only by their port.
 */
import { CLIENT_BYTES, type ClientMemory } from '../../common/admission/client-memory.js';
import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import type { Time } from '../../common/lib/environment.js';
import { overloadedError, RollcallError } from '../../common/model/errors.js';
import type { ServiceWatch, XdsBackend, XdsClient } from './backend.js';

interface Options {
  readonly backend: XdsBackend;
  readonly time: Time;
  readonly memory: ClientMemory;
  readonly client: XdsClient;
  readonly quotaKey: string;
  /** Called when a state may have changed. */
  readonly onChange: () => void;
  /** Called when the watch of a service has failed. It has no state from then on. */
  readonly onError: (error: unknown, service: string) => void;
}

interface Entry {
  readonly service: string;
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

  /** Watches exactly these resource names. */
  set(serviceByName: ReadonlyMap<string, string>): void {
    for (const name of this.#entries.keys()) if (!serviceByName.has(name)) this.#stop(name);
    for (const [name, service] of serviceByName)
      if (!this.#entries.has(name)) this.#start(name, service);
  }

  /** Returns undefined while the state is loading, and once the watch has failed. */
  getState(name: string): ServiceState | undefined {
    const entry = this.#entries.get(name);
    if (entry === undefined || !entry.isReady || !entry.hasChanged) return entry?.state;
    entry.hasChanged = false;
    try {
      entry.state = entry.watch.getState();
    } catch (error) {
      // A view that was closed can be loaded again, which must not end the stream.
      const wasClosed = error instanceof RollcallError && error.code === 'UNAVAILABLE';
      if (wasClosed && entry.state !== undefined) this.#restart(name, entry);
      else this.#fail(name, entry, error);
    }
    return entry.state;
  }

  /** Reads all states again, because their revisions advance without a notification. */
  invalidate(): void {
    for (const entry of this.#entries.values()) entry.hasChanged = true;
  }

  get services(): ReadonlySet<string> {
    return new Set([...this.#entries.values()].map(({ service }) => service));
  }

  close(): void {
    this.set(new Map());
  }

  #start(name: string, service: string): void {
    const { backend, memory, client, quotaKey, onChange } = this.#options;
    if (!memory.admits(quotaKey)) throw overloadedError(memory.describeRejection(quotaKey));
    let entry: Entry | undefined;
    const isActive = () => entry !== undefined && this.#entries.get(name) === entry;
    const watch = backend.watchService(service, client, () => {
      if (!isActive()) return;
      entry!.hasChanged = true;
      onChange();
    });
    entry = { service, watch, isReady: false, hasChanged: true, state: undefined };
    this.#entries.set(name, entry);
    this.#count(1);
    watch.ready().then(
      () => {
        entry.isReady = true;
        if (isActive()) onChange();
      },
      (error: unknown) => isActive() && this.#fail(name, entry, error),
    );
  }

  #fail(name: string, entry: Entry, error: unknown): void {
    entry.state = undefined;
    this.#stop(name);
    this.#options.onError(error, entry.service);
  }

  #stop(name: string): void {
    const { watch } = this.#entries.get(name)!;
    this.#entries.delete(name);
    this.#count(-1);
    watch.stop();
  }

  /** Replaces a watch later, because the member's API must not be called from its callbacks. */
  #restart(name: string, entry: Entry): void {
    entry.isReady = false;
    entry.state = undefined;
    this.#options.time.defer(() => {
      if (this.#entries.get(name) !== entry) return;
      try {
        this.#stop(name);
        this.#start(name, entry.service);
      } catch (error) {
        this.#options.onError(error, entry.service);
      }
    });
  }

  #count(delta: number): void {
    const { memory, quotaKey } = this.#options;
    memory.add(quotaKey, delta * CLIENT_BYTES.xdsWatch);
  }
}
