/** A raw HTTP/2 client for sending frames, valid or malformed, that no library would send. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/** RFC 9113 section 6; ORIGIN is RFC 8336. */
export const FRAME_TYPES = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
  origin: 12,
} as const;

export const END_HEADERS = 4;
export const END_STREAM = 1;

export interface RawFrame {
  readonly type: keyof typeof FRAME_TYPES;
  readonly flags?: number;
  readonly stream?: number;
  readonly payload?: Buffer;
}

export function encodeRawFrame({ type, flags = 0, stream = 0, payload }: RawFrame): Buffer {
  const body = payload ?? Buffer.alloc(0);
  const header = Buffer.alloc(9);
  header.writeUIntBE(body.length, 0, 3);
  header[3] = FRAME_TYPES[type];
  header[4] = flags;
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, body]);
}

/** Encodes headers in the simplest HPACK form: literal fields without indexing. */
export function encodeHeaderBlock(fields: Readonly<Record<string, string>>): Buffer {
  const encodeString = (value: string) =>
    Buffer.concat([encodeLength(value.length), Buffer.from(value)]);
  const parts = Object.entries(fields).flatMap(([name, value]) => [
    Buffer.from([0]),
    encodeString(name),
    encodeString(value),
  ]);
  return Buffer.concat(parts);
}

/** Encodes an HPACK integer with a 7-bit prefix (RFC 7541 section 5.1). */
function encodeLength(value: number): Buffer {
  if (value < 127) return Buffer.from([value]);
  const bytes = [127];
  for (let rest = value - 127; ; rest >>>= 7) {
    bytes.push(rest > 127 ? (rest & 127) | 128 : rest);
    if (rest <= 127) return Buffer.from(bytes);
  }
}

export const GRPC_HEADERS = {
  ':method': 'POST',
  ':scheme': 'http',
  ':path': '/rollcall.v1.Tree/Get',
  ':authority': 'x',
  'content-type': 'application/grpc',
  te: 'trailers',
} as const;

export interface RawConnection {
  readonly socket: Socket;
  readonly isClosed: boolean;
  /**
   * Sends bytes, waiting while there is backpressure. Returns false if the peer has closed the
   * connection or does not read.
   */
  send(bytes: Buffer): Promise<boolean>;
}

/**
 * Connects and sends the connection preface and SETTINGS. Everything that the server sends is
 * discarded.
 */
export async function openRawHttp2(address: string): Promise<RawConnection> {
  const colon = address.lastIndexOf(':');
  const socket = connect(Number(address.slice(colon + 1)), address.slice(0, colon));
  socket.on('error', () => {});
  socket.resume();
  await once(socket, 'connect');
  socket.write(PREFACE);
  socket.write(encodeRawFrame({ type: 'settings' }));
  return {
    socket,
    get isClosed() {
      return socket.destroyed;
    },
    send: (bytes) => sendAll(socket, bytes),
  };
}

/** How long to wait for the peer to read before concluding that it has stopped reading. */
const DRAIN_TIMEOUT_MS = 2_000;

async function sendAll(socket: Socket, bytes: Buffer): Promise<boolean> {
  if (socket.destroyed) return false;
  if (socket.write(bytes)) return true;
  const closed = once(socket, 'close').catch(() => undefined);
  const drained = once(socket, 'drain').catch(() => undefined);
  await Promise.race([drained, closed, sleep(DRAIN_TIMEOUT_MS, undefined, { ref: false })]);
  return !socket.destroyed && socket.writableLength === 0;
}
