/** Test harness with one member and its HTTP listener, queried as an untyped REST client would. */

import type { Time } from '../../../../src/lib/environment.js';
import { openHttpDoor } from '../../../../src/protocols/http/server.js';
import { Harness } from '../grpc/harness.js';

/** Longer than the interval at which an event stream checks access and sends a keep-alive. */
export const KEEP_ALIVE_MS = 6_000;

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  // biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
  readonly body: any;
}

export class HttpHarness {
  readonly harness: Harness;
  readonly base: string;

  private constructor(harness: Harness) {
    this.harness = harness;
    this.base = `http://${harness.member.doors[1]!.address}`;
  }

  static async start({ time }: { readonly time?: Time } = {}): Promise<HttpHarness> {
    return new HttpHarness(await Harness.start({ further: [openHttpDoor], time }));
  }

  stop(): Promise<void> {
    return this.harness.stop();
  }

  /** Sends a request. `path` is relative to /api/v1. */
  async ask(path: string, options: RequestInit = {}): Promise<Answer> {
    const response = await fetch(`${this.base}/api/v1${path}`, options);
    const said = await response.text();
    const isJson = response.headers.get('content-type')?.includes('json') === true;
    const body = isJson ? JSON.parse(said) : said;
    return { status: response.status, headers: response.headers, body };
  }

  /** Opens a stream of server-sent events. */
  async follow(path: string, headers: Record<string, string> = {}): Promise<Events> {
    const away = new AbortController();
    const accept = 'text/event-stream';
    const options = { headers: { accept, ...headers }, signal: away.signal };
    const response = await fetch(`${this.base}/api/v1${path}`, options);
    if (response.status !== 200) throw new Error(await response.text());
    return new Events(response, away);
  }

  put(path: string, body: object | string, headers: Record<string, string> = {}): Promise<Answer> {
    const sent = typeof body === 'string' ? body : JSON.stringify(body);
    return this.ask(path, { method: 'PUT', body: sent, headers });
  }

  delete(path: string, headers: Record<string, string> = {}): Promise<Answer> {
    return this.ask(path, { method: 'DELETE', headers });
  }
}

export interface ServerEvent {
  readonly id: string;
  readonly event: string;
  // biome-ignore lint/suspicious/noExplicitAny: untyped JSON, as a real client sees it.
  readonly data: any;
}

/** Parses server-sent events as an EventSource does. */
export class Events {
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #away: AbortController;
  readonly #decoder = new TextDecoder();
  #text = '';
  /** The last event id, which a reconnecting client sends as `Last-Event-ID`. */
  lastId = '';
  /** The number of keep-alive comments received. */
  signsOfLife = 0;

  constructor(response: Response, away: AbortController) {
    this.#chunks = response.body![Symbol.asyncIterator]();
    this.#away = away;
  }

  /**
   * Returns the next event, or the next one with the given name. Returns undefined when the stream
   * has ended.
   */
  async next(event?: string): Promise<ServerEvent | undefined> {
    for (;;) {
      const end = this.#text.indexOf('\n\n');
      if (end < 0) {
        const { value, done } = await this.#read();
        if (done === true) return undefined;
        this.#text += this.#decoder.decode(value, { stream: true });
        continue;
      }
      const found = this.#take(this.#text.slice(0, end));
      this.#text = this.#text.slice(end + 2);
      if (found !== undefined && (event ?? found.event) === found.event) return found;
    }
  }

  close(): void {
    this.#away.abort();
  }

  /** Reads the next chunk. A stream that the test has closed counts as ended. */
  async #read(): Promise<IteratorResult<Uint8Array>> {
    try {
      return await this.#chunks.next();
    } catch (error) {
      if (!this.#away.signal.aborted) throw error;
      return { value: undefined, done: true };
    }
  }

  #take(block: string): ServerEvent | undefined {
    const fields = new Map<string, string>();
    for (const line of block.split('\n')) {
      const [, name = '', value = ''] = /^(\w*): ?(.*)$/.exec(line) ?? [];
      fields.set(name, value);
    }
    this.lastId = fields.get('id') ?? this.lastId;
    if (fields.has('')) this.signsOfLife++;
    const data = fields.get('data');
    if (data === undefined) return undefined;
    return { id: this.lastId, event: fields.get('event') ?? 'message', data: JSON.parse(data) };
  }
}
