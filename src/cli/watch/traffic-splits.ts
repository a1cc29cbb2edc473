/**
 * Watches the traffic split of a service. A change to the split changes the service's endpoints
 * without changing its instances.
 */
import { isDeepStrictEqual } from 'node:util';
import { readSettingsView } from '../../catalog/service-view.js';
import { parseSplit } from '../../catalog/traffic-split.js';
import type { Client } from '../../client/index.js';
import { servicePath } from '../../codec/instance.js';
import type { Split } from '../../model/split.js';

export interface SplitChange {
  readonly event: {
    readonly type: 'split';
    readonly time: number;
    readonly revision: number;
    readonly resync?: false;
    readonly more?: false;
  };
  /** The service's split, or undefined if it has none. */
  readonly split: Split | undefined;
}

/** Yields the current split, then every change to it. Ends when `signal` aborts. */
export async function* watchSplitChanges(
  client: Pick<Client, 'watch'>,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<SplitChange, void, undefined> {
  let lastChange: SplitChange | undefined;
  for await (const event of client.watch(servicePath(service), { signal })) {
    if (event.type !== 'snapshot' && event.type !== 'change') continue;
    // If the service was deleted, using its last settings is harmless, because it has no instances
    // either.
    const node = event.type === 'snapshot' ? event.nodes[0] : event.changes.at(-1)?.node;
    const split = parseSplit(readSettingsView(node));
    if (lastChange !== undefined && isDeepStrictEqual(lastChange.split, split)) continue;
    lastChange = { event: { type: 'split', time: Date.now(), revision: event.revision }, split };
    yield lastChange;
  }
}

interface HasRevision {
  readonly event: { readonly revision: number };
}

/**
 * Merges two streams, reading one element of each ahead. When both have one ready, the lower
 * revision comes first, so a slow reader sees the order of the log. Ends when either ends.
 */
export async function* mergeByRevision<T extends HasRevision>(
  ...sources: readonly [AsyncIterator<T, void>, AsyncIterator<T, void>]
): AsyncGenerator<T, void, undefined> {
  const readyValues = new Map<AsyncIterator<T, void>, T>();
  let endedRead: Promise<unknown> | undefined;
  // Use a wake-up callback instead of `Promise.race`, because every race would leak a handler on
  // the pending promise of an idle stream.
  let wake = (): void => {};
  const read = async (source: AsyncIterator<T, void>): Promise<void> => {
    const pendingRead = source.next();
    const result = await pendingRead.catch(() => undefined);
    if (result === undefined || result.done) endedRead ??= pendingRead;
    else readyValues.set(source, result.value);
    wake();
  };
  for (const source of sources) void read(source);
  while (endedRead === undefined) {
    const [earliestEntry] = [...readyValues].sort(
      ([, a], [, b]) => a.event.revision - b.event.revision,
    );
    if (earliestEntry === undefined) {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
      continue;
    }
    const [source, value] = earliestEntry;
    readyValues.delete(source);
    void read(source);
    yield value;
  }
  await endedRead;
}
