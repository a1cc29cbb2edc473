/** Decodes the messages that a gRPC subscriber would receive, at a pace that the test controls. */

import { SubscriptionBuffer } from '../../src/api/subscription-buffer.js';
import type { SubscribeResponse } from '../../src/gen/index.js';
import type { InstanceFilter } from '../../src/model/instance.js';
import { EncodedInstanceCache } from '../../src/protocols/grpc/encoded-instance-cache.js';
import { SubscribeEncoder } from '../../src/protocols/grpc/subscribe-encoder.js';
import { codec } from '../../src/rpc/service-definitions.js';
import type { Delivery } from '../../src/server/member-api.js';

export class FeedReader {
  readonly feed: SubscriptionBuffer<Buffer>;
  readonly #onMessage: (message: SubscribeResponse) => void;

  /** `path` is the tree path of the service. */
  constructor(
    path: string,
    filter: InstanceFilter | undefined,
    onMessage: (message: SubscribeResponse) => void,
  ) {
    this.feed = new SubscriptionBuffer(
      path,
      new SubscribeEncoder(path, filter, new EncodedInstanceCache()),
    );
    this.#onMessage = onMessage;
  }

  deliver(delivery: Delivery, hasCapacity = true): void {
    for (const bytes of this.feed.push(delivery, hasCapacity))
      this.#onMessage(codec('SubscribeResponse').decode(bytes));
  }

  /** Reads up to `count` buffered messages; by default, all of them. */
  pull(count = Number.POSITIVE_INFINITY): void {
    for (let i = 0; i < count; i++) {
      const bytes = this.feed.next();
      if (bytes === undefined) return;
      this.#onMessage(codec('SubscribeResponse').decode(bytes));
    }
  }
}
