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
function parse(text, at) {
  const lineEnd = text.indexOf('\r\n', at);
  if (lineEnd < 0) return undefined;
  const line = text.slice(at + 1, lineEnd);
  const end = lineEnd + 2;
  if (text[at] === '$') return parseBulk(text, Number(line), end);
  if (text[at] === '*') return parseArray(text, Number(line), end);
  if (text[at] === '-') return { value: new Error(line), end };
  return { value: text[at] === ':' ? Number(line) : line, end };
}

function parseBulk(text, length, at) {
  if (length < 0) return { value: null, end: at };
  const end = at + length + 2;
  return text.length < end ? undefined : { value: text.slice(at, at + length), end };
}

function parseArray(text, length, at) {
  const value = [];
  let end = at;
  for (let i = 0; i < length; i++) {
    const item = parse(text, end);
    if (item === undefined) return undefined;
    value.push(item.value);
    ({ end } = item);
  }
  return { value, end };
}

export class Redis {
  #socket;
  #waiting = [];
  #text = '';
  #isClosed = false;
  /** Resolves when either side has closed the connection. */
  closed;

  constructor(socket) {
    this.#socket = socket.setNoDelay(true).setEncoding('latin1');
    socket.on('data', (text) => this.#read(text));
    socket.on('error', () => undefined);
    this.closed = new Promise((resolve) => socket.once('close', resolve)).then(() => {
      this.#isClosed = true;
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('connection lost'));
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
    const reply = new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
    this.#socket.write(`*${args.length}\r\n${parts.join('')}`);
    return reply.finally(() => clearTimeout(timer));
  }

  close() {
    this.#socket.destroy();
  }

  #read(text) {
    this.#text += text;
    let at = 0;
    for (let reply = parse(this.#text, at); reply !== undefined; reply = parse(this.#text, at)) {
      at = reply.end;
      const { resolve, reject } = this.#waiting.shift();
      if (reply.value instanceof Error) reject(reply.value);
      else resolve(reply.value);
    }
    this.#text = this.#text.slice(at);
  }
}
