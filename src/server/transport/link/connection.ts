/**
 * A connection between two members, inbound or outbound. It sends and receives frames, responds to
 * pings, and reports its closure exactly once, with a reason. Sends are written synchronously
 * unless the peer applies backpressure.
 */
import type { Socket } from 'node:net';
import {
  decodeHello,
  decodePeerMessages,
  encodeHello,
} from '../../../common/codec/peer-messages.js';
import type { PeerHello, PeerMessage } from '../../../common/model/peer-messages.js';
import { PEER_PROGRESS_INTERVAL_MS } from '../limits.js';
import type { Traffic } from '../transport.js';
import {
  type CloseReason,
  decodeAck,
  decodeEnd,
  encodeEnd,
  FragmentReassembler,
  type Frame,
  FrameReader,
  PREFACE,
} from './frame.js';
import { LinkWriter } from './link-writer.js';

export interface ConnectionCloseInfo extends CloseReason {
  /**
   * True if the peer or its operating system closed the connection: by reset, EOF or an `end`
   * frame.
   */
  readonly byPeer: boolean;
}

interface PeerConnectionEvents {
  /**
   * Validates the peer's hello. Returns the reason to reject the peer, or undefined to accept it.
   */
  hello(hello: PeerHello): string | undefined;
  messages(messages: readonly PeerMessage[]): void;
  /** Called repeatedly while the bytes of a message arrive slowly. */
  receiving(): void;
  /** Called when the peer responds to a ping. */
  pong(): void;
  /** Called exactly once, as the last event, when the connection closes. */
  ended(closeInfo: ConnectionCloseInfo): void;
}

/** Time allowed for the final frames to be flushed and for the peer to close its side. */
const CLOSE_GRACE_MS = 100;

export class PeerConnection {
  readonly #socket: Socket;
  readonly #events: PeerConnectionEvents;
  readonly #linkReader: LinkReader;
  readonly writer: LinkWriter;
  #isEnded = false;
  #readAtMs = performance.now();
  /** The time of the next progress report, or undefined if no message is incomplete. */
  #progressDueMs: number | undefined;

  constructor(socket: Socket, events: PeerConnectionEvents) {
    this.#socket = socket;
    this.#events = events;
    this.writer = new LinkWriter({
      write: (frames, onWritten) => void socket.write(frames, onWritten),
    });
    this.#linkReader = new LinkReader({
      hello: (hello) => events.hello(hello),
      // An earlier frame in the same chunk may already have closed the link.
      messages: (messages) => this.#isEnded || events.messages(messages),
      ping: () => this.writer.sendControlFrame('pong'),
      pong: () => events.pong(),
      onAck: (bytes) => this.writer.onAck(bytes),
      end: (closeReason) => this.#destroy({ ...closeReason, byPeer: true }),
    });
    socket.setNoDelay(true);
    socket.write(PREFACE);
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', ({ message }) => this.#onConnectionLost(message));
    socket.on('close', () => this.#onConnectionLost('closed by the peer'));
    socket.resume();
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** The time at which the peer's last bytes arrived. */
  get readAtMs(): number {
    return this.#readAtMs;
  }

  get traffic(): Traffic {
    return { sent: this.writer.sentBytes, received: this.#linkReader.receivedBytes };
  }

  hello(localHello: PeerHello): void {
    this.writer.hello(encodeHello(localHello));
  }

  /**
   * Closes gracefully: sends the reason and flushes what was written. Resolves when the socket has
   * closed.
   */
  end(reason: string, isRefused = false): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    const socket = this.#socket;
    const socketClosed = new Promise<void>((resolve) => {
      socket.once('close', () => resolve());
    });
    socket.end(encodeEnd({ reason, isRefused }));
    const timer = setTimeout(() => socket.destroy(), CLOSE_GRACE_MS);
    void socketClosed.then(() => clearTimeout(timer));
    this.#finish({ reason, isRefused, byPeer: false });
    return socketClosed;
  }

  /** Destroys the connection without sending an `end` frame, because the peer is unresponsive. */
  abort(reason: string): void {
    this.#destroy({ reason, isRefused: false, byPeer: false });
  }

  #read(chunk: Buffer): void {
    if (this.#isEnded) return;
    this.#readAtMs = performance.now();
    const protocolError = this.#linkReader.push(chunk);
    if (protocolError !== undefined) return void this.end(protocolError, true);
    this.writer.onBytesRead(this.#linkReader.receivedBytes);
    if (this.#linkReader.hasPartialMessage) this.#reportProgress();
    else this.#progressDueMs = undefined;
  }

  /**
   * On a slow link, pings and heartbeats wait behind bulk data for longer than their timeouts. The
   * bytes of that data then show both members that the other is alive.
   */
  #reportProgress(): void {
    const dueMs = this.#progressDueMs;
    if (this.#isEnded || (dueMs !== undefined && this.#readAtMs < dueMs)) return;
    this.#progressDueMs = this.#readAtMs + PEER_PROGRESS_INTERVAL_MS;
    if (dueMs === undefined) return;
    this.writer.sendControlFrame('ack');
    this.#events.receiving();
  }

  #onConnectionLost(reason: string): void {
    this.#finish({ reason, isRefused: false, byPeer: true });
  }

  #destroy(closeInfo: ConnectionCloseInfo): void {
    this.#socket.destroy();
    this.#finish(closeInfo);
  }

  #finish(closeInfo: ConnectionCloseInfo): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.writer.close();
    this.#events.ended(closeInfo);
  }
}

const NOT_READY_FRAME = encodeEnd({ reason: 'the member is not ready', isRefused: false });

/**
 * Closes an inbound connection with an `end` frame. By default it says that the member is not
 * ready, and the peer dials again.
 */
export function rejectConnection(socket: Socket, closeReason: Uint8Array = NOT_READY_FRAME): void {
  socket.on('error', () => {});
  socket.end(Buffer.concat([PREFACE, closeReason]));
  socket.resume();
}

export interface LinkReaderHandler extends Omit<PeerConnectionEvents, 'ended' | 'receiving'> {
  ping(): void;
  /** Called when the peer acknowledges having read `bytes` bytes in total. */
  onAck(bytes: number): void;
  /** Called when the peer closes the link with an `end` frame. */
  end(closeReason: CloseReason): void;
}

/**
 * Parses the inbound stream of a link: the hello first, then messages. Malformed or out-of-order
 * input closes the link with a reason. Nothing is delivered before the hello is accepted.
 */
export class LinkReader {
  readonly #handler: LinkReaderHandler;
  readonly #frameReader = new FrameReader((frame) => this.#handleFrame(frame));
  readonly #reassembler = new FragmentReassembler();
  #hasReceivedHello = false;
  receivedBytes = 0;

  constructor(handler: LinkReaderHandler) {
    this.#handler = handler;
  }

  /** True if a part of a message has arrived, after the hello. */
  get hasPartialMessage(): boolean {
    const isPartial = this.#frameReader.hasPartialFrame || this.#reassembler.hasPartialPayload;
    return isPartial && this.#hasReceivedHello;
  }

  /** Consumes received bytes. Returns an error if the link must be closed, otherwise undefined. */
  push(chunk: Uint8Array): string | undefined {
    this.receivedBytes += chunk.length;
    return this.#frameReader.push(chunk);
  }

  #handleFrame({ kind, payload }: Frame): string | undefined {
    if (kind === 'end') {
      this.#handler.end(decodeEnd(payload));
      return 'the peer closed the link';
    }
    if (this.#hasReceivedHello !== (kind !== 'hello'))
      return 'hello must be the first frame and must be sent only once';
    switch (kind) {
      case 'hello':
        return this.#handleHello(payload);
      case 'messages':
        return this.#handleMessages(payload);
      case 'fragment':
      case 'lastFragment':
        return this.#handleFragment(payload, kind === 'lastFragment');
      case 'ack':
        return void this.#handler.onAck(decodeAck(payload));
      case 'introduction':
      case 'proof':
        return 'unexpected peer authentication frame';
      default:
        return void this.#handler[kind]();
    }
  }

  #handleHello(payload: Uint8Array): string | undefined {
    const hello = decodeHello(payload);
    if (hello === undefined) return 'malformed hello frame';
    this.#hasReceivedHello = true;
    return this.#handler.hello(hello);
  }

  #handleFragment(payload: Uint8Array, isLast: boolean): string | undefined {
    const reassembledPayload = this.#reassembler.push(payload, isLast);
    if (reassembledPayload === 'tooLong') return 'message too long';
    return reassembledPayload === undefined ? undefined : this.#handleMessages(reassembledPayload);
  }

  #handleMessages(payload: Uint8Array): string | undefined {
    const messages = decodePeerMessages(payload);
    if (messages === undefined) return 'malformed messages frame';
    const releaseError = validateSenderRelease(messages);
    if (releaseError === undefined) this.#handler.messages(messages);
    return releaseError;
  }
}

/** The newest cluster version that release 0.2.0 supports. */
const OLDEST_PEER_VERSION = 14;

/**
 * Returns an error for a member from before 0.2.0, beside which a drain would not wait for all
 * pollers. Its hello has the same peer protocol version as that of 0.2.0, so only its status
 * identifies it. Missing lags are no proof, because an outdated member omits them when it exits.
 */
function validateSenderRelease(messages: readonly PeerMessage[]): string | undefined {
  for (const message of messages) {
    if (message.type !== 'status' || message.readerLags !== undefined) continue;
    if (message.maxSupportedVersion < OLDEST_PEER_VERSION)
      return `${message.name} runs ${message.version}, which cannot run beside this release: upgrade all members to 0.2.0 first`;
  }
  return undefined;
}
