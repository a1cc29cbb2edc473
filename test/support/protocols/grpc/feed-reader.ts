/**
 * A gRPC subscriber on a cached service of its own. The test supplies the service's events and sets
 * the pace at which the subscriber reads.
 */

import type { ServiceState } from '../../../../src/common/catalog/catalog-reader.js';
import type { InstanceChange } from '../../../../src/common/catalog/instance-changes.js';
import { decodeInstances } from '../../../../src/common/catalog/instance-filter.js';
import type { SubscribeResponse } from '../../../../src/common/gen/index.js';
import type { EventBatch } from '../../../../src/common/model/event.js';
import type { InstanceFilter } from '../../../../src/common/model/instance.js';
import { MAX_MEMORY_BUDGETS } from '../../../../src/common/model/memory-budgets.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import { ServiceCacheEntry } from '../../../../src/protocols/api/cache/cache-entries.js';
import { InstanceFeed, RetainedLists } from '../../../../src/protocols/api/cache/instance-feed.js';
import { CATALOG_CACHE_CHANGES_MAX } from '../../../../src/protocols/api/limits.js';
import { encodeUpdate } from '../../../../src/protocols/grpc/subscribe-encoder.js';

const CLUSTER_EPOCH = 'c.1';

interface Resumption {
  readonly revision: number;
  /** The changes since then, as read from the event history. */
  readonly missed: readonly InstanceChange[] | undefined;
}

export class FeedReader {
  readonly retainedLists = new RetainedLists(MAX_MEMORY_BUDGETS.retainedLists);
  readonly #entry: ServiceCacheEntry;
  readonly #filter: InstanceFilter | undefined;
  readonly #onMessage: (message: SubscribeResponse) => void;
  #feed: InstanceFeed<Buffer> | undefined;
  /** The number of messages that the subscriber accepts. */
  #capacity = 0;

  constructor(
    service: string,
    filter: InstanceFilter | undefined,
    onMessage: (message: SubscribeResponse) => void,
  ) {
    this.#entry = new ServiceCacheEntry(service, CLUSTER_EPOCH);
    this.#filter = filter;
    this.#onMessage = onMessage;
  }

  /** Loads the cached service, which discards its retained changes. */
  load(nodes: readonly TreeNode[], revision: number): this {
    const instances = decodeInstances(nodes);
    const snapshot = { service: undefined, services: [], childrenRevision: revision };
    this.#entry.replace({ ...snapshot, instances, revision });
    return this;
  }

  /** Subscribes, and reads the first messages. */
  async open(resumption?: Resumption): Promise<this> {
    const getState = () => this.#entry.getState();
    const view = { ready: async () => {}, getState, stop() {} };
    const readFirstState = async (): Promise<ServiceState> =>
      resumption === undefined ? getState() : { ...getState(), since: () => resumption.missed };
    this.#feed = new InstanceFeed<Buffer>(
      { view, readFirstState, retainedLists: this.retainedLists },
      {
        filter: this.#filter,
        appliesRouting: true,
        resumeFrom: resumption && { clusterEpoch: CLUSTER_EPOCH, revision: resumption.revision },
        onChange() {},
        sink: {
          encode: (update, state) => encodeUpdate(update, state, () => 0),
          hasCapacity: () => this.#capacity > 0,
          write: (bytes) => {
            this.#capacity--;
            this.#onMessage(codec('SubscribeResponse').decode(bytes));
          },
        },
      },
    );
    await this.#feed.open();
    this.pull();
    return this;
  }

  apply({ events, revision }: EventBatch, hasCapacity = true): void {
    const changes = events.map((node) => ({ ...node, node }));
    this.#entry.apply(changes, revision);
    this.pull(hasCapacity ? Number.POSITIVE_INFINITY : 0);
    this.#entry.compact(CATALOG_CACHE_CHANGES_MAX);
  }

  /** Reads up to `count` messages; by default, all of them. */
  pull(count = Number.POSITIVE_INFINITY): void {
    this.#capacity = count;
    this.#feed!.flush();
  }
}
