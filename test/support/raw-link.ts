/**
 * A raw peer link for tests: sends frames to a member's peer port that no real member would send,
 * and reports how the connection ends.
 */
import { connect, type Socket } from 'node:net';
import { encodeHello, PEER_PROTOCOL_VERSION } from '../../src/codec/peer.js';
import type { PeerHello, PeerMessage } from '../../src/model/peer-messages.js';
import {
  decodeEnd,
  type EndWord,
  encodeFrame,
  type FrameKind,
  FrameReader,
  PREFACE,
} from '../../src/transport/link/frame.js';
import { encodePayloads } from '../../src/transport/transport.js';

/** The close reason reported if the connection closes without an `end` frame. */
export const WORDLESS: EndWord = { reason: '', isRefused: false };

export class RawLink {
  readonly kinds: FrameKind[] = [];
  /** The reason why the peer closed the link. Undefined while it is open. */
  end: EndWord | undefined;
  readonly ended: Promise<EndWord>;
  readonly #socket: Socket;

  /**
   * `address` is a HOST:PORT to dial, or an accepted socket. If `repliesToPings` is true, pings are
   * answered as a live member would.
   */
  constructor(address: string | Socket, answers = true) {
    const [host, port] = typeof address === 'string' ? address.split(':') : [];
    const socket = typeof address === 'string' ? connect(Number(port), host) : address;
    const reader = new FrameReader(({ kind, payload }) => {
      this.kinds.push(kind);
      if (kind === 'end') this.end = decodeEnd(payload);
      if (kind === 'ping' && answers) this.say(encodeFrame('pong'));
      return undefined;
    });
    this.#socket = socket;
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => reader.push(chunk));
    this.ended = new Promise((resolve) => {
      socket.on('close', () => {
        this.end ??= WORDLESS;
        resolve(this.end);
      });
    });
    socket.write(PREFACE);
  }

  say(...frames: readonly Uint8Array[]): void {
    for (const frame of frames) this.#socket.write(frame);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  close(): void {
    this.#socket.destroy();
  }
}

type Said = Pick<PeerHello, 'history' | 'memberId'> & Partial<PeerHello>;

export function helloFrame(hello: Said): Buffer {
  const rest = { name: 'b', protocolVersion: PEER_PROTOCOL_VERSION, proof: '' };
  return encodeFrame('hello', [encodeHello({ ...rest, ...hello })]);
}

export function messageFrames(messages: readonly PeerMessage[]): Buffer[] {
  return encodePayloads(messages).map(({ bytes }) => encodeFrame('messages', [bytes]));
}
