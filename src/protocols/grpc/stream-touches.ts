/**
 * The Touch RPC, which carries a heartbeat of a session stream and its acknowledgement in a call of
 * their own. On the stream they would wait behind a large message, which on a slow link can take
 * longer than the session's timeout.
 */

import type { TouchRequest } from '../../common/gen/index.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Attachment } from '../../server/member/member-api.js';
import { toCallStatus } from '../grpc-common/error-status.js';
import { getIdentities } from '../grpc-common/principal.js';
import type { AnyReply } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';

/** The attached streams of each connection, by session. */
const getStreams = memoizeWeak((_connection: object) => new Map<number, StreamTouches>());

/** The side of a session stream that the Touch RPC uses. At most one call waits for it. */
export class StreamTouches {
  readonly #stream: ServerCall<unknown, never>;
  readonly #attachment: Attachment;
  #session = 0;
  #waiting: { readonly number: number; readonly reply: AnyReply } | undefined;

  constructor(stream: ServerCall<unknown, never>, attachment: Attachment) {
    this.#stream = stream;
    this.#attachment = attachment;
  }

  /** Handles the RPC. Only the client of a stream may keep its session alive. */
  static handle(call: ServerCall<TouchRequest>, reply: AnyReply): void {
    const { session, touch: number } = call.request;
    const target = getStreams(call.connection).get(session);
    if (target === undefined || !hasSameIdentities(call, target.#stream)) {
      const text = `session ${session} is not attached to a stream of this client's connection: send the touch on its stream`;
      return reply(toCallStatus(new RollcallError('NO_SESSION', text)));
    }
    target.#reject('a later touch has replaced this one');
    target.#waiting = { number, reply };
    target.#attachment.submit([{ type: 'touch', number }]);
  }

  onAttached(session: number): void {
    this.onDetached();
    this.#session = session;
    getStreams(this.#stream.connection).set(session, this);
  }

  onAcknowledged(number: number): void {
    if (this.#waiting?.number !== number) return;
    this.#waiting.reply(null, {});
    this.#waiting = undefined;
  }

  onDetached(): void {
    if (this.#session === 0) return;
    this.#reject('the session has left its stream');
    const streams = getStreams(this.#stream.connection);
    if (streams.get(this.#session) === this) streams.delete(this.#session);
  }

  #reject(text: string): void {
    this.#waiting?.reply(toCallStatus(new RollcallError('ABORTED', text)));
    this.#waiting = undefined;
  }
}

function hasSameIdentities(a: ServerCall<unknown, never>, b: ServerCall<unknown, never>): boolean {
  return JSON.stringify(getIdentities(a)) === JSON.stringify(getIdentities(b));
}
