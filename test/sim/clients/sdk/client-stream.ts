/**
 * The client side of one session stream on a simulated connection, with the same bytes and limits
 * as on a real one.
 */

import { CONNECTION_LOST, STATUS, toCallError } from '../../../../src/client/core/call-status.js';
import type { ChannelStream, StreamHandler } from '../../../../src/client/core/channel.js';
import type { EpochTracker } from '../../../../src/client/core/grpc-channel.js';
import type * as wire from '../../../../src/common/gen/index.js';
import type { Time } from '../../../../src/common/lib/environment.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import type { CallStatus } from '../../../../src/protocols/grpc-common/error-status.js';
import type { ReportViolation } from '../../interfaces.js';
import type { Link } from '../net/link.js';
import type { MemberEnd } from './member-end.js';
import type { StreamTap } from './tap.js';
import { createEpochMetadata, toClientStatus } from './unary-call.js';

/**
 * How long to wait for the member to confirm a half-close before cancelling the stream, as on a real
 * connection.
 */
export const CLOSE_TIMEOUT_MS = 500;
/** Number of unflushed messages at which `send` signals backpressure. */
const HIGH_WATER_MARK = 16;

interface ClientStreamDeps {
  readonly id: number;
  readonly endpoint: string;
  readonly handler: StreamHandler;
  readonly time: Time;
  readonly tap: StreamTap;
  readonly onFinished: () => void;
  /** The cluster epoch that the client expects this stream to be served by. */
  readonly history: string;
  readonly epochTracker: EpochTracker;
  readonly reportViolation: ReportViolation;
}

export class ClientStream implements ChannelStream {
  readonly #deps: ClientStreamDeps;
  #link: Link<MemberEnd> | undefined;
  /** Encoded messages that were sent before the connection was established. */
  #queuedBeforeConnect: Buffer[] = [];
  #unflushedCount = 0;
  #isFull = false;
  #isClosed = false;
  #isFinished = false;

  constructor(deps: ClientStreamDeps) {
    this.#deps = deps;
  }

  begin(link: Link<MemberEnd>): void {
    const { id, handler, tap, history, epochTracker, reportViolation } = this.#deps;
    const { path, responseDeserialize } = services.Sessions.Stream;
    this.#link = link;
    const end = {
      message: (bytes: Buffer) => {
        if (this.#isClosed) return;
        const frame = responseDeserialize(bytes);
        if (history !== '' && frame.clusterEpoch !== '' && frame.clusterEpoch !== history)
          reportViolation(
            `H2: a stream that expected cluster epoch ${history} is served by ${frame.clusterEpoch}`,
          );
        tap.received(frame);
        epochTracker.record(frame.clusterEpoch);
        handler.onFrame(frame);
      },
      ended: (status: CallStatus | undefined) => this.#onEnded(status),
    };
    const callInit = {
      path,
      timeoutMs: Number.POSITIVE_INFINITY,
      metadata: createEpochMetadata(history),
      end,
    };
    link.toMember(0, (member) => member.begin(id, callInit));
    for (const bytes of this.#queuedBeforeConnect.splice(0)) this.#write(link, bytes);
    if (this.#isClosed) this.#halfClose(link);
  }

  send(frame: Outgoing<wire.StreamRequest>): boolean {
    if (this.#isClosed) return true;
    this.#deps.tap.sent(frame);
    const bytes = services.Sessions.Stream.requestSerialize(frame);
    this.#unflushedCount++;
    if (this.#link === undefined) this.#queuedBeforeConnect.push(bytes);
    else this.#write(this.#link, bytes);
    this.#isFull = this.#unflushedCount >= HIGH_WATER_MARK;
    return !this.#isFull;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#deps.tap.closed();
    if (this.#link === undefined) return this.#finish();
    this.#halfClose(this.#link);
  }

  lost(): void {
    this.#onEnded(CONNECTION_LOST as CallStatus);
  }

  cut(): void {
    this.#deps.tap.lost();
  }

  #write(link: Link<MemberEnd>, bytes: Buffer): void {
    const { id } = this.#deps;
    link.toMember(
      bytes.length,
      (member) => member.message(id, bytes),
      () => this.#onFlushed(),
    );
  }

  #onFlushed(): void {
    this.#unflushedCount--;
    if (!this.#isFull || this.#unflushedCount > 0 || this.#isClosed) return;
    this.#isFull = false;
    this.#deps.handler.onDrain();
  }

  /** Half-closes the stream, and cancels it if the member does not confirm in time. */
  #halfClose(link: Link<MemberEnd>): void {
    const { id, time } = this.#deps;
    link.toMember(0, (member) => member.halfClose(id));
    time.after(CLOSE_TIMEOUT_MS, () => {
      if (this.#isFinished) return;
      link.toMember(0, (member) => member.cancel(id));
      this.#finish();
    });
  }

  #onEnded(status: CallStatus | undefined): void {
    const { endpoint, handler, tap, epochTracker } = this.#deps;
    const clientStatus = toClientStatus(status ?? { code: STATUS.ok, details: '' });
    epochTracker.recordFromHeaders(clientStatus.trailers);
    this.#finish();
    if (this.#isClosed) return;
    this.#isClosed = true;
    tap.lost();
    handler.onEnd(toCallError(clientStatus, endpoint));
  }

  #finish(): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#deps.onFinished();
  }
}
