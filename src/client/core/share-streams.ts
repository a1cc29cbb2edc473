/**
 * The streams of a session's group participants, which its session stream carries. Nothing is
 * resent: after a reconnection, each participant starts again by sending its whole state.
 */

import type * as wire from '../../common/gen/index.js';
import type { RollcallError } from '../../common/model/errors.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import type { OperationMessage } from './operation.js';

export interface ShareListener {
  /** Returns the next message, if there is one. */
  takeRequest(): Outgoing<wire.ShareRequest> | undefined;
  onResponse(response: wire.ShareResponse): void;
  /** Called when the member has not accepted a message. */
  onRejected(error: RollcallError): void;
  /** Called when the member's end is gone, so that the next message starts a new stream. */
  onDetached(): void;
}

export interface ShareStream {
  /** Announces that `takeRequest` has a message. */
  flush(): void;
  close(): void;
}

/** The participant's node, with its full path. */
export interface ShareTarget {
  readonly path: string;
  readonly createRevision: number;
}

interface Entry {
  readonly target: ShareTarget;
  /** Undefined once the stream is closed. */
  listener: ShareListener | undefined;
}

const toKey = ({ path, createRevision }: ShareTarget): string => `${createRevision} ${path}`;

export class ShareStreams {
  readonly #onChanged: () => void;
  readonly #entries = new Map<string, Entry>();
  /** The streams that may have a message. */
  readonly #due = new Set<Entry>();
  /** The streams of the messages without a response, by operation ID. */
  readonly #inFlight = new Map<number, Entry>();

  constructor(onChanged: () => void) {
    this.#onChanged = onChanged;
  }

  get isAwaitingResponse(): boolean {
    return this.#inFlight.size > 0;
  }

  /** A participant has one stream at a time. */
  open(target: ShareTarget, listener: ShareListener): ShareStream {
    const entry: Entry = { target, listener };
    const flush = (): void => {
      this.#due.add(entry);
      this.#onChanged();
    };
    this.#entries.set(toKey(target), entry);
    flush();
    const close = (): void => {
      entry.listener = undefined;
      this.#entries.delete(toKey(target));
      flush();
    };
    return { flush, close };
  }

  /** Returns one message. It needs a frame of its own, because it may hold a long list. */
  takeMessage(takeId: () => number): OperationMessage | undefined {
    for (const entry of this.#due) {
      const request = entry.listener?.takeRequest();
      if (request === undefined) this.#due.delete(entry);
      if (request === undefined && entry.listener !== undefined) continue;
      const id = takeId();
      this.#inFlight.set(id, entry);
      return { id, seq: 0, timeoutMs: 0, share: { ...entry.target, request } };
    }
    return undefined;
  }

  /** Returns false if the response is to another kind of operation. */
  onResponse({ id, error }: wire.OperationResponse, endpoint: string | undefined): boolean {
    const entry = this.#inFlight.get(id);
    if (error !== undefined) entry?.listener?.onRejected(fromErrorDetail(error, endpoint));
    return this.#inFlight.delete(id);
  }

  onItem(item: wire.StreamShareResponse): void {
    if (item.response !== undefined)
      this.#entries.get(toKey(item))?.listener?.onResponse(item.response);
  }

  onDetached(): void {
    this.#inFlight.clear();
    this.#due.clear();
    for (const entry of this.#entries.values()) {
      this.#due.add(entry);
      entry.listener?.onDetached();
    }
  }
}
