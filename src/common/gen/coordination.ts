/** Generated from proto/rollcall/v1/coordination.proto by scripts/proto.mjs: do not edit. */
import type { ErrorDetail } from './errors.js';

/** A participant's message about its keys. Every field is optional. */
export interface ShareRequest {
  /**
   * Replaces the keys that the participant is willing to own. A new stream starts without any, so
   * set it in the first message.
   */
  readonly offer: KeyOffer | undefined;
  /**
   * Keys that no longer run, and that the client will never run again with that token. Only this
   * releases a key while the session lives.
   */
  readonly stopped: readonly KeyToken[];
  /** Replaces the keys that are reported to operators as failing. It changes no owner. */
  readonly failing: KeyFailures | undefined;
  /** If nonzero, a number that `ShareResponse.applied` repeats. It must increase. */
  readonly sequence: number;
}

export interface KeyOffer {
  /**
   * At most 10000 keys of 1 to 255 bytes, and 1 MiB in all when percent-encoded. Offer none to hand
   * all keys over.
   */
  readonly keys: readonly string[];
}

export interface KeyToken {
  readonly key: string;
  /** Increases with each new owner of the key. */
  readonly fencingToken: number;
}

export interface KeyFailures {
  /** The first 100 are recorded. */
  readonly keys: readonly KeyFailure[];
}

export interface KeyFailure {
  readonly key: string;
  /** The first 256 bytes are recorded. */
  readonly error: string;
}

export interface ShareResponse {
  /**
   * True in the first response of a stream, which names all of the participant's keys. A key and
   * token that it does not name is lost.
   */
  readonly isComplete: boolean;
  /**
   * Keys to run. A token that the client has already started is not started again: it keeps
   * running, or the client confirms again that it has stopped.
   */
  readonly start: readonly KeyToken[];
  /** Keys to stop and then to confirm in `stopped`, even if they never ran. Their next owners wait. */
  readonly stop: readonly KeyToken[];
  /** Like `stop`, but an operator has deleted their nodes, so their next owners do not wait. */
  readonly lost: readonly KeyToken[];
  /**
   * If nonzero, the offer and the confirmations up to this `sequence` are stored, and all stops that
   * follow from a shorter list have been sent.
   */
  readonly applied: number;
  /**
   * Why the member cannot write the participant's nodes, such as a quota. It keeps trying, and sends
   * a response without an error when it succeeds.
   */
  readonly error: ErrorDetail | undefined;
}
