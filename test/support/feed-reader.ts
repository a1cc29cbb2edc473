/** Decodes the messages that a gRPC subscriber would receive, at a pace that the test controls. */

import { RollFeed } from '../../src/api/subscription-buffer.js';
import type { SubscribeResponse } from '../../src/gen/index.js';
import type { InstanceFilter } from '../../src/model/instance.js';
import { InstanceBytes } from '../../src/protocols/grpc/instance-bytes.js';
import { RollBytes } from '../../src/protocols/grpc/subscribe-encoder.js';
import { codec } from '../../src/rpc/definitions.js';
import type { Delivery } from '../../src/server/service.js';

export class FeedReader {
  readonly feed: RollFeed<Buffer>;
  readonly #read: (message: SubscribeResponse) => void;

  /** `path` is the tree path of the service. */
  constructor(
    path: string,
    filter: InstanceFilter | undefined,
    read: (message: SubscribeResponse) => void,
  ) {
    this.feed = new RollFeed(path, new RollBytes(path, filter, new InstanceBytes()));
    this.#read = read;
  }

  give(delivery: Delivery, hasRoom = true): void {
    for (const bytes of this.feed.take(delivery, hasRoom))
      this.#read(codec('SubscribeResponse').decode(bytes));
  }

  /** Reads up to `count` buffered messages; by default, all of them. */
  pull(count = Number.POSITIVE_INFINITY): void {
    for (let i = 0; i < count; i++) {
      const bytes = this.feed.next();
      if (bytes === undefined) return;
      this.#read(codec('SubscribeResponse').decode(bytes));
    }
  }
}
