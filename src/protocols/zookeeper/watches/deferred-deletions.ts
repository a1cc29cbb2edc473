/**
 * The watch events of one connection for instances that have left a service's list while others
 * have entered it. Caches such as Curator's drop a node at its event, but add one only when they
 * have read it, so their list would be empty in between.
 *
 * While its event is deferred, the client can still read such an instance. Invariant: the event
 * precedes any later event for its path, and any response that shows the instance's return or end.
 */
import type { Cancel, Time } from '../../../common/lib/environment.js';
import { parentPath } from '../../../common/model/path.js';
import { DELETION_DELAY_MS_MAX } from '../limits.js';

interface Replacement<Event> {
  readonly events: readonly Event[];
  readonly paths: ReadonlySet<string>;
  readonly cancelTimer: Cancel;
}

export interface DeferredDeletionsDeps<Event> {
  readonly time: Pick<Time, 'after'>;
  /** Returns whether the node exists, and the client's list omits it. */
  isOmitted(path: string): boolean;
  /** Receives the events that must be sent next. */
  release(events: readonly Event[]): void;
  /** Called after a timer has released events, because no request will cause their delivery. */
  onTimeout(): void;
}

export class DeferredDeletions<Event extends { readonly path: string }> {
  /** By the path of the service. */
  readonly #replacements = new Map<string, Replacement<Event>>();
  readonly #deps: DeferredDeletionsDeps<Event>;

  constructor(deps: DeferredDeletionsDeps<Event>) {
    this.#deps = deps;
  }

  /** Defers the events until the client has read another instance of the service. */
  add(servicePath: string, events: readonly Event[]): void {
    if (events.length === 0) return;
    this.#release(servicePath);
    const cancelTimer = this.#deps.time.after(DELETION_DELAY_MS_MAX, () => {
      this.#release(servicePath);
      this.#deps.onTimeout();
    });
    const paths = new Set(events.map(({ path }) => path));
    this.#replacements.set(servicePath, { events, paths, cancelTimer });
  }

  has(path: string): boolean {
    if (this.#replacements.size === 0) return false;
    return this.#replacements.get(parentPath(path) ?? '')?.paths.has(path) === true;
  }

  beforeEvent(path: string): void {
    if (this.has(path)) this.#release(parentPath(path)!);
  }

  beforeResponse(path: string): void {
    if (this.#replacements.size === 0) return;
    const shown = this.has(path) ? [path] : (this.#replacements.get(path)?.paths ?? []);
    for (const deferred of shown)
      if (!this.#deps.isOmitted(deferred)) return this.#release(parentPath(deferred)!);
  }

  /** Must follow each response that has a node's data. */
  afterRead(path: string): void {
    if (this.#replacements.size > 0 && !this.has(path)) this.#release(parentPath(path) ?? '');
  }

  /** Drops the events. A client learns of the deletions when it restores its watches or its cache. */
  close(): void {
    for (const { cancelTimer } of this.#replacements.values()) cancelTimer();
    this.#replacements.clear();
  }

  #release(servicePath: string): void {
    const replacement = this.#replacements.get(servicePath);
    if (replacement === undefined) return;
    this.#replacements.delete(servicePath);
    replacement.cancelTimer();
    this.#deps.release(replacement.events);
  }
}
