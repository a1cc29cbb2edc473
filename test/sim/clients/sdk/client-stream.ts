/**
 * The client side of one session stream on a simulated connection, with the same bytes and limits
 * as over grpc-js.
 */
import type { ChannelStream, StreamHandler } from '../../../../src/client/core/channel.js';
import {
  createEpochMetadata,
  type EpochTracker,
  streamEndedError,
  toStreamError,
} from '../../../../src/client/core/grpc-channel.js';
import type * as wire from '../../../../src/gen/index.js';
import type { Time } from '../../../../src/lib/environment.js';
import type { CallStatus } from '../../../../src/protocols/grpc/status.js';
import { services } from '../../../../src/rpc/definitions.js';
import type { Outgoing } from '../../../../src/rpc/message-types.js';
import type { Problem } from '../../parts.js';
import type { Link } from '../net/link.js';
import { DROPPED } from './asked-call.js';
import type { MemberEnd } from './member-end.js';
import type { StreamTap } from './tap.js';

/**
 * How long to wait for the member to confirm a half-close before cancelling the stream, as over
 * grpc-js.
 */
export const END_MS_MAX = 500;
/** Number of unflushed messages at which `send` signals backpressure. */
const FRAMES_WAITING_MAX = 16;

interface StreamTerms {
  readonly id: number;
  readonly endpoint: string;
  readonly handler: StreamHandler;
  readonly time: Time;
  readonly tap: StreamTap;
  readonly over: () => void;
  /** The cluster epoch that the client expects this stream to be served by. */
  readonly history: string;
  readonly told: EpochTracker;
  readonly problem: Problem;
}

export class ClientStream implements ChannelStream {
  readonly #terms: StreamTerms;
  #link: Link<MemberEnd> | undefined;
  /** Encoded messages that were sent before the connection was established. */
  #early: Buffer[] = [];
  #waiting = 0;
  #isFull = false;
  #isClosed = false;
  #isOver = false;

  constructor(terms: StreamTerms) {
    this.#terms = terms;
  }

  begin(link: Link<MemberEnd>): void {
    const { id, handler, tap, history, told, problem } = this.#terms;
    const { path, responseDeserialize } = services.Sessions.Stream;
    this.#link = link;
    const end = {
      message: (bytes: Buffer) => {
        if (this.#isClosed) return;
        const frame = responseDeserialize(bytes);
        if (history !== '' && frame.clusterEpoch !== '' && frame.clusterEpoch !== history)
          problem(`H2: a stream that expected cluster epoch ${clusterEpoch} is served by ${frame.clusterEpoch}`);
        tap.received(frame);
        told.record(frame.clusterEpoch);
        handler.onFrame(frame);
      },
      ended: (status: CallStatus | undefined) => this.#ended(status),
    };
    const begun = {
      path,
      timeoutMs: Number.POSITIVE_INFINITY,
      metadata: createEpochMetadata(history),
      end,
    };
    link.toMember(0, (member) => member.begin(id, begun));
    for (const bytes of this.#early.splice(0)) this.#write(link, bytes);
    if (this.#isClosed) this.#halfClose(link);
  }

  send(frame: Outgoing<wire.StreamRequest>): boolean {
    if (this.#isClosed) return true;
    this.#terms.tap.sent(frame);
    const bytes = services.Sessions.Stream.requestSerialize(frame);
    this.#waiting++;
    if (this.#link === undefined) this.#early.push(bytes);
    else this.#write(this.#link, bytes);
    this.#isFull = this.#waiting >= FRAMES_WAITING_MAX;
    return !this.#isFull;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#terms.tap.closed();
    if (this.#link === undefined) return this.#over();
    this.#halfClose(this.#link);
  }

  lost(): void {
    this.#ended(DROPPED as CallStatus);
  }

  cut(): void {
    this.#terms.tap.lost();
  }

  #write(link: Link<MemberEnd>, bytes: Buffer): void {
    const { id } = this.#terms;
    link.toMember(
      bytes.length,
      (member) => member.message(id, bytes),
      () => this.#taken(),
    );
  }

  #taken(): void {
    this.#waiting--;
    if (!this.#isFull || this.#waiting > 0 || this.#isClosed) return;
    this.#isFull = false;
    this.#terms.handler.onDrain();
  }

  /** Half-closes the stream, and cancels it if the member does not confirm in time. */
  #halfClose(link: Link<MemberEnd>): void {
    const { id, time } = this.#terms;
    link.toMember(0, (member) => member.halfClose(id));
    time.after(END_MS_MAX, () => {
      if (this.#isOver) return;
      link.toMember(0, (member) => member.cancel(id));
      this.#over();
    });
  }

  #ended(status: CallStatus | undefined): void {
    const { endpoint, handler, tap, told } = this.#terms;
    told.recordFromMetadata(status?.metadata);
    this.#over();
    if (this.#isClosed) return;
    this.#isClosed = true;
    tap.lost();
    handler.onEnd(
      status === undefined ? streamEndedError(endpoint) : toStreamError(status as never, endpoint),
    );
  }

  #over(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#terms.over();
  }
}
