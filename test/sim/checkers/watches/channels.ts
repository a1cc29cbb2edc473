/**
 * The events that a watch should receive: the ground truth filtered by path and scope, computed
 * once for all watches with the same path and scope.
 */
import type { EventBatch } from '../../../../src/common/model/event.js';
import type { History, WatchRecord } from '../history.js';
import { isInWatchScope } from '../model/equal.js';
import { countPrefix } from '../revision-windows.js';

const channelCache = new WeakMap<History, Map<string, Channel>>();

export function getChannel(history: History, watch: WatchRecord): Channel {
  const channels = channelCache.get(history) ?? new Map<string, Channel>();
  channelCache.set(history, channels);
  const key = `${watch.scope}:${watch.path}`;
  const channel = channels.get(key) ?? new Channel(history, watch);
  channels.set(key, channel);
  return channel;
}

export class Channel {
  /** The matching events of each revision that has any. */
  readonly batches: readonly EventBatch[];
  readonly #from: number;
  readonly #byRevision: ReadonlyMap<number, EventBatch>;

  constructor({ truth }: History, watch: WatchRecord) {
    this.#from = truth.from;
    this.batches = truth.batches.flatMap(({ revision, events }) => {
      const matchingEvents = events.filter(({ path }) => isInWatchScope(watch, path));
      return matchingEvents.length === 0 ? [] : [{ revision, events: matchingEvents }];
    });
    this.#byRevision = new Map(this.batches.map((batch) => [batch.revision as number, batch]));
  }

  at(revision: number): EventBatch | undefined {
    return this.#byRevision.get(revision);
  }

  /**
   * Returns the first batch strictly between two revisions. Revisions before the start of the
   * ground truth are ignored.
   */
  between(after: number, before: number): EventBatch | undefined {
    const position = Math.max(after, this.#from);
    const next = this.batches[countPrefix(this.batches, ({ revision }) => revision <= position)];
    return next !== undefined && next.revision < before ? next : undefined;
  }
}
