/**
 * Minimal Redis client: a single RESP2 connection with pipelined commands and in-order replies. It
 * does not reconnect.
 */
import { once } from 'node:events';
import { connect } from 'node:net';

/**
 * Parses the reply that starts at `offset`. Returns its value and end offset, or undefined if the
 * reply is incomplete.
 */
function parseReply(text, offset) {
  const lineEnd = text.indexOf('\r\n', offset);
  if (lineEnd < 0) return undefined;
  const line = text.slice(offset + 1, lineEnd);
  const end = lineEnd + 2;
  if (text[offset] === '$') return parseBulk(text, Number(line), end);
  if (text[offset] === '*') return parseArray(text, Number(line), end);
  if (text[offset] === '-') return { value: new Error(line), end };
  return { value: text[offset] === ':' ? Number(line) : line, end };
}

function parseBulk(text, length, offset) {
  if (length < 0) return { value: null, end: offset };
  const end = offset + length + 2;
  return text.length < end ? undefined : { value: text.slice(offset, offset + length), end };
}

function parseArray(text, length, offset) {
  const value = [];
  let end = offset;
  for (let i = 0; i < length; i++) {
    const item = parseReply(text, end);
    if (item === undefined) return undefined;
    value.push(item.value);
    ({ end } = item);
  }
  return { value, end };
}

export class Redis {
  #socket;
  #pendingCalls = [];
  #buffer = '';
  #isClosed = false;
  /** Resolves when either side has closed the connection. */
  closed;

  constructor(socket) {
    this.#socket = socket.setNoDelay(true).setEncoding('latin1');
    socket.on('data', (text) => this.#read(text));
    socket.on('error', () => undefined);
    this.closed = new Promise((resolve) => socket.once('close', resolve)).then(() => {
      this.#isClosed = true;
      for (const { reject } of this.#pendingCalls.splice(0)) reject(new Error('connection lost'));
    });
  }

  static async connect(port, host = '127.0.0.1') {
    const socket = connect(port, host);
    await once(socket, 'connect');
    return new Redis(socket);
  }

  /**
   * Sends a command and resolves with the reply. Rejects on an error reply. Closes the connection
   * if the server does not reply in time.
   */
  call(args, timeoutMs = 2_000) {
    if (this.#isClosed) return Promise.reject(new Error('connection lost'));
    const parts = args.map((arg) => `$${Buffer.byteLength(`${arg}`)}\r\n${arg}\r\n`);
    const timer = setTimeout(() => this.close(), timeoutMs);
    const reply = new Promise((resolve, reject) => this.#pendingCalls.push({ resolve, reject }));
    this.#socket.write(`*${args.length}\r\n${parts.join('')}`);
    return reply.finally(() => clearTimeout(timer));
  }

  close() {
    this.#socket.destroy();
  }

  #read(text) {
    this.#buffer += text;
    let offset = 0;
    for (
      let reply = parseReply(this.#buffer, offset);
      reply !== undefined;
      reply = parseReply(this.#buffer, offset)
    ) {
      offset = reply.end;
      const { resolve, reject } = this.#pendingCalls.shift();
      if (reply.value instanceof Error) reject(reply.value);
      else resolve(reply.value);
    }
    this.#buffer = this.#buffer.slice(offset);
  }
}
