/**
 * The Touch RPC, which carries a heartbeat of a session stream and its acknowledgement in a call of
 * their own. On the stream they would wait behind a large message, which on a slow link can take
 * longer than the session's timeout. The secret identifies the stream, because a proxy may give
 * each call its own connection.
 */

import type { TouchRequest } from '../../common/gen/index.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Attachment } from '../../server/member/member-api.js';
import { hashSecret } from '../api/session-operations.js';
import { toCallStatus } from '../grpc-common/error-status.js';
import type { AnyHandler, AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { GrpcContext } from './adapter-context.js';

/** The streams of a member that have a session, by the hash of its secret. */
const getStreams = memoizeWeak((_context: GrpcContext) => new Map<string, StreamTouches>());

const toKey = (secretHash: Uint8Array): string => Buffer.from(secretHash).toString('base64');

export function createTouchHandler(context: GrpcContext): AnyHandler {
  return (call, reply) => {
    const { secret, touch } = call.request as TouchRequest;
    const secretHash = hashSecret(secret);
    if (secretHash instanceof RollcallError) return reply!(toCallStatus(secretHash));
    const stream = getStreams(context).get(toKey(secretHash));
    if (stream !== undefined) return stream.submit(touch, reply!);
    const text = 'no stream of this member has a session with that secret: try another member';
    return reply!(toCallStatus(new RollcallError('NO_SESSION', text)));
  };
}

/** The side of a session stream that the Touch RPC uses. At most one call waits for it. */
export class StreamTouches {
  readonly #streams: Map<string, StreamTouches>;
  readonly #attachment: Attachment;
  #key: string | undefined;
  #waiting: { readonly number: number; readonly reply: AnyReply } | undefined;

  constructor(context: GrpcContext, attachment: Attachment) {
    this.#streams = getStreams(context);
    this.#attachment = attachment;
  }

  submit(number: number, reply: AnyReply): void {
    this.#reject('a later touch has replaced this one');
    this.#waiting = { number, reply };
    this.#attachment.submit([{ type: 'touch', number }]);
  }

  onAttached(secretHash: Uint8Array): void {
    this.onDetached();
    this.#key = toKey(secretHash);
    this.#streams.set(this.#key, this);
  }

  onAcknowledged(number: number): void {
    if (this.#waiting?.number !== number) return;
    this.#waiting.reply(null, {});
    this.#waiting = undefined;
  }

  onDetached(): void {
    this.#reject('the session has left its stream');
    if (this.#key !== undefined && this.#streams.get(this.#key) === this)
      this.#streams.delete(this.#key);
  }

  #reject(text: string): void {
    this.#waiting?.reply(toCallStatus(new RollcallError('ABORTED', text)));
    this.#waiting = undefined;
  }
}
