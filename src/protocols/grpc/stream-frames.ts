/** Batches the items of a session stream into StreamResponse frames. */

import type * as wire from '../../common/gen/index.js';
import { asMessage, type Outgoing } from '../../common/rpc/message-types.js';
import { MessageWriter } from '../../common/rpc/protobuf-writer.js';
import { codec } from '../../common/rpc/service-definitions.js';

/**
 * Size at which a stream frame is finished and a new one started. It is well below gRPC's default 4
 * MiB receive limit, so the item that crosses the threshold always fits.
 */
const FRAME_BYTES = 512 * 1024;
const NO_FRAMES: readonly Buffer[] = [];
const frameCodec = codec('StreamResponse');

/**
 * The writer that no stream is using. A stream borrows it only until it takes its frames, so that
 * idle streams hold no buffer, which can be as large as the largest frame they ever sent.
 */
let idleWriter: MessageWriter | undefined;

export class StreamFrames {
  #borrowedWriter: MessageWriter | undefined;
  #frames: Buffer[] = [];

  add(item: Outgoing<wire.StreamItem>): void {
    if (this.#borrowedWriter === undefined) {
      this.#borrowedWriter = idleWriter ?? new MessageWriter();
      idleWriter = undefined;
    }
    const writer = this.#borrowedWriter;
    frameCodec.append({ items: [item] }, writer);
    if (writer.length >= FRAME_BYTES) this.#frames.push(writer.take());
  }

  /** Adds a WatchResponse, which is encoded once for all watchers, for the watch with this ID. */
  addWatch(id: number, response: Buffer): void {
    this.add({ watch: { id, response: asMessage<wire.WatchResponse>(response) } });
  }

  /** Returns and clears the frames added since the last call, in order. There is usually one. */
  take(): readonly Buffer[] {
    const writer = this.#borrowedWriter;
    if (writer === undefined) return NO_FRAMES;
    const frames = this.#frames;
    if (writer.length > 0) frames.push(writer.take());
    this.#frames = [];
    this.#borrowedWriter = undefined;
    idleWriter = writer;
    return frames;
  }
}
