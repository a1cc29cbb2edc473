/**
 * A minimal gRPC client for load generators: one streaming call at a time on its own TCP
 * connection. It implements only the HTTP/2 that such a call needs, and does not decode headers or messages. A
 * process can therefore run thousands of them on the cores that it shares with the members.
 */
import { connect } from 'node:net';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 };
const FLAG = { ack: 1, endStream: 1, endHeaders: 4 };
const SETTINGS_INITIAL_WINDOW_SIZE = 4;
const FRAME_HEADER_BYTES = 9;
const FRAME_BYTES_MAX = 16_384;
const MESSAGE_HEADER_BYTES = 5;
const CONNECTION_ID = 0;
const CANCEL = Buffer.from([0, 0, 0, 8]);
const DEFAULT_WINDOW_BYTES = 65_535;
const RECEIVE_WINDOW_BYTES = 16 * 1024 * 1024;
const EMPTY = Buffer.alloc(0);

/** All connections read into this buffer, so that a read allocates nothing. */
const readBuffer = Buffer.allocUnsafe(256 * 1024);

export class GrpcStream {
  #socket;
  #onMessage;
  /** The start of an incomplete HTTP/2 frame, and that of an incomplete gRPC message. */
  #partialFrame = EMPTY;
  #partialMessage = EMPTY;
  /** Request bytes that wait for the server's flow-control windows. */
  #unsent = EMPTY;
  #streamId = 1;
  #connectionWindow = DEFAULT_WINDOW_BYTES;
  #streamWindow = DEFAULT_WINDOW_BYTES;
  #initialSendWindow = DEFAULT_WINDOW_BYTES;
  #unacknowledgedBytes = 0;
  #isEnding = false;
  #onReady;
  #headerBlock;
  #hasStarted = false;

  /**
   * Connects; the first message starts the call. `onReady` is called when the server has accepted
   * the connection. The buffer passed to `onMessage` is valid only during that callback. `onClose`
   * is called once, when the call or its connection ends.
   */
  constructor(address, path, { onReady = undefined, onMessage, onClose }) {
    const [host, port] = address.split(':');
    const onread = { buffer: readBuffer, callback: (length) => this.#onRead(length) };
    this.#onMessage = onMessage;
    this.#onReady = onReady;
    this.#headerBlock = encodeHeaders(address, path);
    this.#socket = connect({ host, port: Number(port), noDelay: true, onread });
    this.#socket.on('error', () => {}).on('close', onClose);
    this.#socket.write(encodePreface());
  }

  send(message) {
    this.#socket.cork();
    if (!this.#hasStarted) this.#writeFrame(FRAME.headers, FLAG.endHeaders, this.#headerBlock);
    this.#hasStarted = true;
    const header = Buffer.alloc(MESSAGE_HEADER_BYTES);
    header.writeUInt32BE(message.length, 1);
    this.#unsent = Buffer.concat([this.#unsent, header, message]);
    this.#flush();
    this.#socket.uncork();
  }

  /** Sends the only request of a server-streaming call. */
  sendLast(message) {
    this.#isEnding = true;
    this.send(message);
  }

  /** Cancels the call. The next message starts another on the same connection. */
  restart() {
    this.#writeFrame(FRAME.reset, 0, CANCEL);
    this.#streamId += 2;
    this.#streamWindow = this.#initialSendWindow;
    this.#hasStarted = false;
    this.#unsent = EMPTY;
  }

  close() {
    this.#socket.destroy();
  }

  #writeFrame(type, flags, payload) {
    this.#socket.write(encodeFrame(type, flags, this.#streamId, payload));
  }

  #flush() {
    for (;;) {
      const window = Math.min(this.#connectionWindow, this.#streamWindow);
      const length = Math.min(this.#unsent.length, FRAME_BYTES_MAX, window);
      if (length <= 0) return;
      const flags = this.#isEnding && length === this.#unsent.length ? FLAG.endStream : 0;
      this.#writeFrame(FRAME.data, flags, this.#unsent.subarray(0, length));
      this.#unsent = this.#unsent.subarray(length);
      this.#connectionWindow -= length;
      this.#streamWindow -= length;
    }
  }

  /** Handles the bytes of one read. Returns true, because false would pause the socket. */
  #onRead(length) {
    const bytes = append(this.#partialFrame, readBuffer.subarray(0, length));
    let offset = 0;
    while (offset + FRAME_HEADER_BYTES <= bytes.length && !this.#socket.destroyed) {
      const end = offset + FRAME_HEADER_BYTES + bytes.readUIntBE(offset, 3);
      if (end > bytes.length) break;
      const payload = bytes.subarray(offset + FRAME_HEADER_BYTES, end);
      this.#onFrame(bytes[offset + 3], bytes[offset + 4], bytes.readUInt32BE(offset + 5), payload);
      offset = end;
    }
    this.#partialFrame = copyRest(bytes, offset);
    return true;
  }

  #onFrame(type, flags, streamId, payload) {
    if (streamId !== CONNECTION_ID && streamId !== this.#streamId) return;
    if (type === FRAME.data) this.#onData(payload);
    else if (type === FRAME.reset || (type === FRAME.headers && flags & FLAG.endStream))
      this.close();
    else if (type === FRAME.ping && !(flags & FLAG.ack))
      this.#socket.write(encodeFrame(FRAME.ping, FLAG.ack, CONNECTION_ID, payload));
    else if (type === FRAME.settings && !(flags & FLAG.ack)) this.#onSettings(payload);
    else if (type === FRAME.windowUpdate) {
      if (streamId === CONNECTION_ID) this.#connectionWindow += payload.readUInt32BE(0);
      else this.#streamWindow += payload.readUInt32BE(0);
      this.#flush();
    }
  }

  #onSettings(payload) {
    for (let offset = 0; offset < payload.length; offset += 6) {
      if (payload.readUInt16BE(offset) !== SETTINGS_INITIAL_WINDOW_SIZE) continue;
      const initialWindow = payload.readUInt32BE(offset + 2);
      this.#streamWindow += initialWindow - this.#initialSendWindow;
      this.#initialSendWindow = initialWindow;
    }
    this.#socket.write(encodeFrame(FRAME.settings, FLAG.ack, CONNECTION_ID, EMPTY));
    this.#flush();
    const onReady = this.#onReady;
    this.#onReady = undefined;
    onReady?.();
  }

  #onData(payload) {
    const bytes = append(this.#partialMessage, payload);
    let offset = 0;
    while (offset + MESSAGE_HEADER_BYTES <= bytes.length && !this.#socket.destroyed) {
      const end = offset + MESSAGE_HEADER_BYTES + bytes.readUInt32BE(offset + 1);
      if (end > bytes.length) break;
      this.#onMessage(bytes.subarray(offset + MESSAGE_HEADER_BYTES, end));
      offset = end;
    }
    this.#partialMessage = copyRest(bytes, offset);
    this.#unacknowledgedBytes += payload.length;
    if (this.#unacknowledgedBytes < RECEIVE_WINDOW_BYTES / 2) return;
    for (const streamId of [CONNECTION_ID, this.#streamId])
      this.#socket.write(encodeWindowUpdate(streamId, this.#unacknowledgedBytes));
    this.#unacknowledgedBytes = 0;
  }
}

function append(partial, chunk) {
  return partial.length === 0 ? chunk : Buffer.concat([partial, chunk]);
}

function copyRest(bytes, offset) {
  return offset === bytes.length ? EMPTY : Buffer.from(bytes.subarray(offset));
}

/** Encodes the connection preface and the receive windows. */
function encodePreface() {
  const settings = Buffer.alloc(6);
  settings.writeUInt16BE(SETTINGS_INITIAL_WINDOW_SIZE, 0);
  settings.writeUInt32BE(RECEIVE_WINDOW_BYTES, 2);
  return Buffer.concat([
    PREFACE,
    encodeFrame(FRAME.settings, 0, CONNECTION_ID, settings),
    encodeWindowUpdate(CONNECTION_ID, RECEIVE_WINDOW_BYTES - DEFAULT_WINDOW_BYTES),
  ]);
}

function encodeHeaders(address, path) {
  const headers = Object.entries({
    ':method': 'POST',
    ':scheme': 'http',
    ':path': path,
    ':authority': address,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  return Buffer.concat(headers.map(encodeHeader));
}

/** Encodes an HPACK literal without indexing. Name and value must be shorter than 127 bytes. */
function encodeHeader([name, value]) {
  const withLength = (text) => `${String.fromCharCode(text.length)}${text}`;
  return Buffer.from(`\0${withLength(name)}${withLength(value)}`, 'latin1');
}

function encodeWindowUpdate(streamId, increment) {
  const payload = Buffer.alloc(4);
  payload.writeUInt32BE(increment);
  return encodeFrame(FRAME.windowUpdate, 0, streamId, payload);
}

function encodeFrame(type, flags, streamId, payload) {
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length);
  frame.writeUIntBE(payload.length, 0, 3);
  frame[3] = type;
  frame[4] = flags;
  frame.writeUInt32BE(streamId, 5);
  frame.set(payload, FRAME_HEADER_BYTES);
  return frame;
}
